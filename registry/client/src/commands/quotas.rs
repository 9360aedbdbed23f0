//! `roadstead quota`: limits how much groups of repositories can store.

use anyhow::anyhow;
use clap::Subcommand;
use serde::Deserialize;

use crate::Failure;
use crate::api::files::{display_name, read_document};
use crate::api::{ApiArgs, is_not_found};
use crate::resource::{FileArg, NoArgs, ResourceCommand, ResourceCommands};
use crate::table::print_rows;
use roadstead_api::quotas::{NamedQuota, QuotaBody, Quotas};
use roadstead_api::resource::Resource;
use roadstead_config::input::document::{Definition, InKubernetes, not_null};
use roadstead_config::input::quantities;
use roadstead_types::display::display_size;

#[derive(Debug, Subcommand)]
pub(crate) enum QuotaCommand {
    /// Create or change a quota. A limit without an option keeps its value. Existing content is counted in the background.
    Set {
        name: String,
        /// The repositories that share the quota: names, with `*` for one component, and `**` at the end for everything
        /// below. Each value of `*` has its own quota.
        repositories: String,
        /// The maximum size of all blobs and manifests, each digest counted once, such as 500MB or 10GiB, or `unlimited`.
        #[arg(long, value_name = "SIZE", value_parser = |text: &str| Maximum::parse(text, size))]
        bytes: Option<Maximum>,
        /// The maximum number of tags, or `unlimited`.
        #[arg(long, value_name = "NUMBER", value_parser = |text: &str| Maximum::parse(text, str::parse))]
        tags: Option<Maximum>,
        #[command(flatten)]
        api: ApiArgs,
    },
    #[command(flatten)]
    Common(ResourceCommand<Quotas>),
}

/// A limit in an option. `None` is unlimited.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Maximum(Option<u64>);

impl Maximum {
    fn parse<E>(text: &str, number: impl Fn(&str) -> Result<u64, E>) -> Result<Self, E> {
        (text != "unlimited").then(|| number(text)).transpose().map(Self)
    }
}

pub(crate) fn run(verb: QuotaCommand) -> Result<(), Failure> {
    match verb {
        QuotaCommand::Common(verb) => verb.run(),
        QuotaCommand::Set { name, repositories, bytes, tags, ref api } => api.run(|client| async move {
            let stored = match client.call(Quotas::get(&name)).await {
                Err(error) if is_not_found(&error) => None,
                stored => Some(stored?),
            };
            let bytes = bytes.map_or_else(|| stored.as_ref()?.bytes, |maximum| maximum.0);
            let tags = tags.map_or_else(|| stored.as_ref()?.tags, |maximum| maximum.0);

            let applied = client.send(Quotas::put(&name), &QuotaBody { repositories, bytes, tags }).await?;
            api.print(&applied, Quotas::print_applied)
        }),
    }
}

/// A quota in a file. A limit without a value is refused, as in a RegistryQuota.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct QuotaFile {
    repositories: String,
    #[serde(default, deserialize_with = "not_null")]
    bytes: Option<String>,
    #[serde(default, deserialize_with = "not_null")]
    tags: Option<u64>,
}

impl Definition for QuotaFile {
    const KIND: InKubernetes = InKubernetes::Spec("RegistryQuota");
}

impl ResourceCommands for Quotas {
    const LIST: &str = "List quotas and their usage";
    const APPLY: &str = "Create a quota, or replace it, from a YAML or JSON file with repositories, bytes and tags";

    type ApplyArgs = FileArg;
    type DeleteArgs = NoArgs;

    fn read(name: &str, FileArg { file }: &FileArg) -> anyhow::Result<QuotaBody> {
        let QuotaFile { repositories, bytes, tags } =
            read_document(file, Some(name), &format!("roadstead quota delete {name}"))?;
        let bytes =
            bytes.as_deref().map(size).transpose().map_err(|why| anyhow!("{}: bytes: {why}", display_name(file)))?;
        Ok(QuotaBody { repositories, bytes, tags })
    }

    fn print_list(objects: &[NamedQuota]) {
        print_rows(["NAME", "REPOSITORIES", "SIZE", "TAGS", "STATUS"], objects.iter().flat_map(rows));
    }

    fn print_applied(quota: &NamedQuota) {
        Self::print_list(std::slice::from_ref(quota));
    }
}

/// The limits, and below them what each share uses.
fn rows(quota: &NamedQuota) -> impl Iterator<Item = [String; 5]> {
    let limit = |limit: Option<String>| limit.map_or("unlimited".to_owned(), |limit| format!("at most {limit}"));
    let status = if quota.counted { "enforced" } else { "still counting; not enforced yet" };
    let limits = [
        quota.name.clone(),
        [std::slice::from_ref(&quota.repositories), &quota.further_repositories].concat().join(", "),
        limit(quota.bytes.map(display_size)),
        limit(quota.tags.map(|tags| tags.to_string())),
        status.to_owned(),
    ];

    let shares = quota.shares.iter().map(|share| {
        [String::new(), share.share.clone(), display_size(share.bytes), share.tags.to_string(), String::new()]
    });
    std::iter::once(limits).chain(shares)
}

/// Parses a number of bytes, or a size with a unit.
fn size(text: &str) -> Result<u64, String> {
    quantities::parse_bytes(text).ok_or_else(|| format!("{text:?} is not a size; write it as 500MB or 10GiB"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_has_a_unit_or_is_bytes() {
        for (text, bytes) in [
            ("0", 0),
            ("12", 12),
            ("5kB", 5000),
            ("1.5GB", 1_500_000_000),
            ("2MB", 2_000_000),
            ("10GiB", 10 << 30),
            ("1Ti", 1 << 40),
            ("3 MiB", 3 << 20),
        ] {
            assert_eq!(size(text), Ok(bytes), "{text}");
        }
        for text in ["", "GiB", "1.500GB", "-1", "5 apples", "99999999999TB"] {
            assert!(size(text).is_err(), "{text}");
        }
    }
}
