//! Imports an OCI layout or an archive of Docker. All its files are checked before anything is sent.

use anyhow::anyhow;

use super::folder::Folder;
use super::image_layout::ImageLayout;
use super::image_names::Naming;
use super::import_repository::{Importer, Wanted};
use super::{ImportArgs, begin_report, conflicts};
use crate::Failure;
use roadstead_protocol::access::policy::Role;

pub fn run(arguments: &ImportArgs, folder: &Folder) -> Result<(), Failure> {
    let is_one_image = arguments.into.as_ref().is_some_and(|into| into.tag.is_some());
    let mut layout = ImageLayout::open(folder, is_one_image)?;
    let names: Vec<_> =
        layout.listed.iter().map(|image| image.name.repository.as_deref().unwrap_or_default()).collect();
    let tally = begin_report(&arguments.repository, &names, "the archive has no repository that matches")?;

    let relations = layout.check()?;
    for note in &layout.notes {
        tally.note(note);
    }

    let naming = Naming { listed: &layout.listed, relations: &relations, into: arguments.into.as_ref(), tally: &tally };
    let plan = naming.plan(|name| arguments.selects(name)).map_err(|why| anyhow!(why))?;

    let selected = naming.with_children(plan.values().flat_map(Wanted::all_digests));
    for digest in selected.into_iter().filter(|digest| relations.contains_key(digest)) {
        let Some(mismatch) = layout.mismatch(&layout.read_manifest(digest).map_err(|error| anyhow!(error))?) else {
            continue;
        };
        let why = mismatch.of(digest);
        if arguments.force {
            tally.note(&why);
        } else {
            layout.refused.insert(digest, format!("{why}; build or save it again, or add --force"));
        }
    }

    arguments.api.run_transfer(Role::Admin, |client| async move {
        let importer = Importer::new(&client, &tally, arguments.overwrite)?;
        let repositories = plan.into_iter().map(|(name, wanted)| (name, &layout, Ok(wanted)));
        importer.all(repositories).await?;

        let summary = arguments.report(&tally)?;
        conflicts::check(&summary, summary.counts.conflicts)
    })
}
