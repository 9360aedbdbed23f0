//! `roadstead export` and `roadstead import`. They run the copier in the command, and reach the registry as a client does.

mod archive;
mod conflicts;
mod docker_archive;
mod docker_list;
mod export;
mod folder;
mod image_indexes;
mod image_layout;
mod image_names;
mod import_export;
mod import_images;
mod import_repository;
mod import_storage;
mod layer_check;
mod layout;
mod refusals;
mod registry;
mod split_archive;
mod storage;
mod unpacking;
mod volumes;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{anyhow, ensure};
use clap::Args;
use serde::Serialize;

use super::replications::print_report;
use crate::Failure;
use crate::api::ApiArgs;
use crate::terminal::Progress;
pub(crate) use export::{ExportArgs, run as export};
use folder::Folder;
use image_names::Destination;
use roadstead_protocol::access::pattern::{Pattern, matches_any};
use roadstead_protocol::access::policy::Role;
use roadstead_protocol::copy_error::{CopyError, CopyResult};
use roadstead_protocol::delta::Savings;
use roadstead_types::digest::Digest;
use roadstead_types::manifest::{self, ManifestError, OCI_IMAGE, OCI_INDEX};
use roadstead_upstream::api::DownloadedManifest;
use roadstead_upstream::copy::tally::{Summary, Tally, unmatched};

const CONCURRENT_IMAGES: usize = 8;

#[derive(Debug, Args)]
pub(crate) struct ImportArgs {
    /// An export or all its volumes, an OCI layout, a tar file of either or of `docker save`, or the root directory of distribution's
    /// storage, such as /var/lib/registry. `-` reads a tar file from standard input. Of a split tar file, name all parts.
    #[arg(required = true, value_name = "PATH")]
    directories: Vec<PathBuf>,
    /// Only the repositories that match, such as 'team/**', by their names before --into. Can be repeated.
    #[arg(long, value_name = "PATTERN")]
    repository: Vec<Pattern>,
    /// Put this prefix before the names of the repositories. It is the repository of images that have none, and REPOSITORY:TAG names the
    /// only image of an archive.
    #[arg(long, value_name = "PREFIX")]
    into: Option<Destination>,
    /// With `follow`, delete the tags and signatures of earlier exports that this one lacks.
    #[arg(long, value_parser = ["keep", "follow"], default_value = "keep")]
    deletions: String,
    /// Where to write what the registry has of an export, for `roadstead export --since`.
    #[arg(long, value_name = "FILE", default_value = "roadstead-receipt.json")]
    receipt: PathBuf,
    /// Also read an export that is older than the last one or is from a restored registry, a storage of Harbor or GitLab, or
    /// the images of an archive whose layers contradict their configuration.
    #[arg(long)]
    force: bool,
    /// Move the tags that exist here with another image. Without it they stay, and the import of an archive or an export fails.
    #[arg(long)]
    overwrite: bool,
    /// Also import what a mirror has fetched with its account. Only the policies of this registry protect it.
    #[arg(long)]
    allow_private: bool,
    #[command(flatten)]
    api: ApiArgs,
}

#[derive(Serialize)]
struct Imported {
    #[serde(flatten)]
    summary: Summary,
    deleted: u64,
    #[serde(skip_serializing_if = "Savings::is_empty")]
    savings: Savings,
}

pub(crate) fn import(arguments: &ImportArgs) -> Result<(), Failure> {
    let folders = Folder::open_all(&arguments.directories)?;
    if let Some(export) = volumes::Export::open(&folders)? {
        arguments.refuse_tag()?;
        return arguments.api.run_transfer(Role::Admin, |client| async move {
            Box::pin(import_export::run(arguments, &export, &client)).await
        });
    }

    match folders.as_slice() {
        _ if arguments.deletions == "follow" => {
            let why = format!(
                "found no export, which --deletions follow needs; name the directories that have {}",
                layout::VOLUME_FILE
            );
            Err(anyhow!(why).into())
        }
        [folder] if folder.is_archive() || image_layout::find(folder).is_some() => {
            import_images::run(arguments, folder)
        }
        [_] => import_storage::run(arguments, &arguments.directories[0]),
        _ => Err(anyhow!(
            "found no export; name the directories that have {}, or import one archive after the other",
            layout::VOLUME_FILE
        )
        .into()),
    }
}

impl ImportArgs {
    fn local_name(&self, name: &str) -> String {
        self.into.as_ref().map_or_else(|| name.to_owned(), |into| format!("{}/{name}", into.repository))
    }

    fn selects(&self, name: &str) -> bool {
        self.repository.is_empty() || matches_any(&self.repository, name)
    }

    fn refuse_tag(&self) -> anyhow::Result<()> {
        let has_tag = self.into.as_ref().is_some_and(|into| into.tag.is_some());
        ensure!(!has_tag, "--into takes a tag only for a layout or an archive with one image; name a prefix");
        Ok(())
    }

    /// Prints the report of an import that deletes nothing.
    fn report(&self, tally: &Tally) -> anyhow::Result<Summary> {
        let imported = Imported { summary: tally.take(), deleted: 0, savings: Savings::default() };
        self.api.print(&imported, |imported| print_summary(&imported.summary))?;
        Ok(imported.summary)
    }
}

fn print_savings(savings: Savings) {
    if !savings.is_empty() {
        crate::terminal::print_line(&format!("deltas: {savings}"));
    }
}

fn print_summary(summary: &Summary) {
    print_report(summary.counts, Some(&summary.coverage), &summary.differences);
}

/// Begins a report with the patterns that match none of the names. Fails if nothing is left to copy.
fn begin_report(patterns: &[Pattern], names: &[&str], no_match: &str) -> anyhow::Result<Tally> {
    let tally = Tally::default();
    let left = unmatched(patterns, names).map(Pattern::as_str).collect::<Vec<_>>();
    let has_match = if patterns.is_empty() { !names.is_empty() } else { left.len() < patterns.len() };
    ensure!(has_match, "{}", format!("{no_match} {}", left.join(" or ")).trim_end());
    for pattern in &left {
        tally.unseen(pattern, &no_match);
    }
    Ok(tally)
}

async fn with_progress<T>(text: impl Fn() -> String, work: impl Future<Output = T>) -> T {
    let progress = Progress::start();
    let mut work = Box::pin(work);
    loop {
        match tokio::time::timeout(Duration::from_millis(200), &mut work).await {
            Ok(result) => return result,
            Err(_) => progress.show(&text()),
        }
    }
}

/// A file has no media type, and OCI does not require one in the manifest.
fn parse_manifest(digest: Digest, bytes: bytes::Bytes) -> CopyResult<DownloadedManifest> {
    if Digest::with_algorithm(digest.algorithm(), &bytes) != digest {
        return Err(CopyError::Unusable(format!("the manifest {digest} is damaged at the source")));
    }

    let parsed = match manifest::parse(None, &bytes) {
        Err(ManifestError::NoType) => {
            manifest::parse(Some(OCI_IMAGE), &bytes).or_else(|_| manifest::parse(Some(OCI_INDEX), &bytes))
        }
        parsed => parsed,
    };

    Ok(DownloadedManifest {
        digest,
        parsed: parsed.map_err(|error| CopyError::Unusable(error.to_string()))?,
        bytes,
        limit: None,
    })
}
