//! Imports an OCI layout or an archive of Docker. All its files are checked before anything is sent.

use anyhow::anyhow;

use super::folder::Folder;
use super::image_layout::ImageLayout;
use super::image_names::Naming;
use super::import_repository::Importer;
use super::{ImportArgs, begin_report, conflicts};
use crate::Failure;

pub fn run(arguments: &ImportArgs, folder: &Folder) -> Result<(), Failure> {
    let layout = ImageLayout::open(folder)?;
    let names: Vec<_> =
        layout.listed.iter().map(|image| image.name.repository.as_deref().unwrap_or_default()).collect();
    let tally = begin_report(&arguments.repository, &names, "the archive has no repository that matches")?;
    let naming =
        Naming { listed: &layout.listed, relations: &layout.check()?, into: arguments.into.as_ref(), tally: &tally };
    let plan = naming.plan(|name| arguments.selects(name)).map_err(|why| anyhow!(why))?;
    arguments.api.run(|client| async move {
        let importer = Importer::new(&client, &tally, arguments.overwrite)?;
        let repositories = plan.into_iter().map(|(name, wanted)| (name, &layout, Ok(wanted)));
        importer.all(repositories).await?;

        let summary = arguments.report(&tally)?;
        conflicts::check(&summary, summary.counts.conflicts)
    })
}
