//! Imports the storage directory of distribution. A second run sends only the layers that are still missing.

use std::path::Path;

use anyhow::anyhow;

use super::import_repository::{Importer, Wanted};
use super::layer_check::{Effort, LayerCheck};
use super::storage::{Storage, StoredRepository};
use super::{ImportArgs, begin_report};
use crate::Failure;
use roadstead_protocol::access::policy::Role;
use roadstead_protocol::copy_error::CopyResult;
use roadstead_upstream::copy::tally::Tally;

pub fn run(arguments: &ImportArgs, directory: &Path) -> Result<(), Failure> {
    arguments.refuse_tag()?;
    let storage = Storage::open(directory)?;
    let (mut names, skipped) = storage.repositories();
    if let Some(owner) = storage.owner_of_tags(&names).filter(|_| !arguments.force) {
        let why = format!(
            "this seems to be the storage of {owner}, whose tags are in its database; use `roadstead replication`, or add --force"
        );
        return Err(anyhow!(why).into());
    }

    let all: Vec<_> = names.iter().chain(skipped.iter().map(|(name, _)| name)).map(String::as_str).collect();
    let tally =
        begin_report(&arguments.repository, &all, &format!("{} has no repository that matches", directory.display()))?;

    // Any repository can be below a directory that is skipped.
    let may_be_selected = |name: &str| {
        let leads_there = |pattern: &str| {
            pattern.starts_with(name) || name.starts_with(pattern.split('*').next().unwrap_or_default())
        };
        arguments.selects(name) || arguments.repository.iter().any(|pattern| leads_there(pattern.as_str()))
    };
    for (name, error) in skipped.iter().filter(|(name, _)| may_be_selected(name)) {
        tally.unseen(name, error);
    }

    names.retain(|name| arguments.selects(name));
    arguments.api.run_transfer(Role::Admin, |client| async move {
        let repositories = names.iter().map(|name| {
            let local = arguments.local_name(name);
            let source = Box::new(storage.repository(name));
            let wanted = list(&source, &local, &tally);
            (local, source, wanted)
        });
        Importer::new(&client, &tally, arguments.overwrite)?.all(repositories).await?;

        // As in a move by a replication, a tag in conflict is newer than that of the old registry, and is no failure.
        arguments.report(&tally)?.check("import")
    })
}

fn list(source: &StoredRepository<'_>, name: &str, tally: &Tally) -> CopyResult<Wanted> {
    let mut wanted = Wanted { digests: source.revisions()?.into_iter().collect(), ..Wanted::default() };
    for text in source.tag_names()? {
        wanted.tags.extend(source.tag(&text).inspect_err(|error| tally.missing(&format!("{name}:{text}"), error)));
    }

    // A move keeps all that the old registry had. The copy of an unreadable manifest fails with the reason.
    let layer_check = LayerCheck::new(Effort::SmallLayers);
    for manifest in wanted.digests.iter().filter_map(|digest| source.read_manifest(*digest).ok()) {
        if let Some(mismatch) = layer_check.mismatch(source, &manifest.bytes) {
            tally.note(&mismatch.of(format!("{name}@{}", manifest.digest)));
        }
    }
    Ok(wanted)
}
