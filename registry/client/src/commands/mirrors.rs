//! `roadstead mirror`: manages the mirrors of other registries.

use std::path::PathBuf;

use anyhow::anyhow;
use clap::{Args, Subcommand};

use crate::Failure;
use crate::api::ApiClient;
use crate::api::files::{display_name, read_document};
use crate::connection_test::TestArgs;
use crate::resource::{NoArgs, ResourceCommand, ResourceCommands};
use crate::table::print_table;
use crate::terminal::print_line;
use roadstead_api::mirrors::{CheckMirror, MirrorBody, Mirrors, NamedMirror, check_name};
use roadstead_api::resource::Resource;
use roadstead_types::display::display_size;

#[derive(Debug, Subcommand)]
pub(crate) enum MirrorCommand {
    #[command(flatten)]
    Common(ResourceCommand<Mirrors>),
    /// Check that a registry answers at each upstream. Credentials are not checked.
    Check(TestArgs),
}

pub(crate) fn run(verb: MirrorCommand) -> Result<(), Failure> {
    match verb {
        MirrorCommand::Common(verb) => verb.run(),
        MirrorCommand::Check(test) => test.run::<Mirrors>(
            |file| Mirrors::read(&test.name, &ApplyArgs { file: Some(file) }),
            async |client, body| Ok(client.send(CheckMirror { name: test.name.clone() }, &body).await?.upstreams),
        ),
    }
}

#[derive(Debug, Args)]
pub(crate) struct ApplyArgs {
    /// The definition, in YAML or JSON; `-` reads stdin. Without it, the mirror has the default settings.
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
}

impl ResourceCommands for Mirrors {
    const LIST: &str = "List the mirrors with their size and their traffic";
    const APPLY: &str = "Create a mirror, or replace its definition";
    const NAME: Option<&str> = Some("The first part of the names of its repositories, such as docker.io");

    type ApplyArgs = ApplyArgs;
    type DeleteArgs = NoArgs;

    fn read(name: &str, ApplyArgs { file }: &ApplyArgs) -> anyhow::Result<MirrorBody> {
        check_name(name).map_err(|why| anyhow!(why))?;
        let Some(file) = file else {
            // No host has such a name.
            let is_file = matches!(name.rsplit_once('.'), Some((_, "yaml" | "yml" | "json")));
            anyhow::ensure!(!is_file, "the name of the mirror is missing; use `roadstead mirror apply NAME {name}`");
            return Ok(MirrorBody::default());
        };
        let body: MirrorBody = read_document(file, Some(name), &format!("roadstead mirror delete {name}"))?;
        // The parsed form has no private key, which a file with CA certificates may contain.
        let parsed = body.parse(name).map_err(|why| anyhow!("{}: {why}", display_name(file)))?;
        // The registry chooses an omitted `vanished`.
        Ok(MirrorBody { vanished: body.vanished, ..MirrorBody::of(&parsed) })
    }

    fn print_list(mirrors: &[NamedMirror]) {
        let row = |mirror: &NamedMirror| {
            // Without an upstream, its repositories are ordinary ones, which it does not count.
            let counted = |number: String| if mirror.upstreams().is_empty() { "-".into() } else { number };
            [
                mirror.name.clone(),
                if mirror.deleted { "(deleted)".into() } else { mirror.managed_by.clone() },
                counted(display_size(mirror.stored_bytes)),
                counted(mirror.hits.to_string()),
                counted(mirror.misses.to_string()),
                counted(display_size(mirror.served_bytes)),
                counted(display_size(mirror.upstream_bytes)),
                mirror.pulls_left(),
                Some(mirror.upstreams()).filter(|from| !from.is_empty()).unwrap_or_else(|| "-".into()),
            ]
        };

        let headings = ["NAME", "MANAGED BY", "STORED", "HITS", "MISSES", "SERVED", "DOWNLOADED", "PULLS LEFT", "FROM"];
        print_table(
            headings,
            &["STORED", "HITS", "MISSES", "SERVED", "DOWNLOADED", "PULLS LEFT"],
            mirrors.iter().map(row),
        );
        for NamedMirror { name, savings, .. } in mirrors.iter().filter(|mirror| !mirror.savings.is_empty()) {
            print_line(&format!("deltas of {name}: {savings}"));
        }
    }

    fn print_applied(mirror: &NamedMirror) {
        let name = &mirror.name;
        let from = mirror.upstreams();
        print_line(&if from.is_empty() {
            format!("mirror {name}: it has no upstream; push images under {name}/")
        } else if mirror.definition.routes.is_empty() {
            format!("mirror {name}: images under {name}/ come from {from}")
        } else {
            format!("mirror {name}: it serves {} by the routes {from}", mirror.definition.hosts.join(", "))
        });
    }

    async fn apply(
        client: &ApiClient,
        name: &str,
        body: &MirrorBody,
        arguments: &ApplyArgs,
    ) -> anyhow::Result<NamedMirror> {
        // The defaults would silently replace its settings.
        if arguments.file.is_none()
            && let Ok(before) = client.call(Self::get(name)).await
            && !before.deleted
            && before.managed_by == "administrator"
            && (MirrorBody { vanished: None, ..before.definition }).parse(name) != body.parse(name)
        {
            anyhow::bail!("the mirror {name} exists with other settings; to replace them, name a file");
        }
        client.send(Self::put(name), body).await
    }
}
