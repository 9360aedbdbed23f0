//! Imports the storage directory of distribution. A second run sends only the layers that are still missing.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{anyhow, bail, ensure};
use futures::{StreamExt, stream};

use super::super::cli::print_differences;
use super::super::copier::{Copier, CopyError, CopyResult};
use super::super::tally::Tally;
use super::registry::{Registry, RemoteRepository};
use super::storage::{Storage, StoredRepository};
use super::{CONCURRENT_IMAGES, ImportArgs, Imported, with_progress};
use crate::cli::Failure;
use crate::cli::api::{ApiClient, has_status};
use crate::cli::terminal::escape_invisible;
use crate::display_size::display_size;
use roadstead_api::replications::{ImportTags, ImportedTag, TagImport};
use roadstead_protocol::access::pattern::matches_any;
use roadstead_protocol::changes::MAX_TAG_MOVES;
use roadstead_protocol::replication::Difference;
use roadstead_protocol::retention::attached_to;
use roadstead_types::time::rfc3339;

pub fn run(arguments: &ImportArgs, directory: &Path) -> Result<(), Failure> {
    let ImportArgs { repository: patterns, force, api, .. } = arguments;
    let storage = Storage::open(directory)?;
    let mut names = storage.repositories()?;
    if !force && storage.seems_to_be_harbors(&names) {
        let why = "this seems to be the storage of Harbor, whose tags are in its database; use `roadstead replication`, or add --force";
        return Err(anyhow!(why).into());
    }
    names.retain(|name| patterns.is_empty() || matches_any(patterns, name));
    if names.is_empty() {
        return Err(anyhow!("{} has no repository that matches", directory.display()).into());
    }
    api.run(|client| async move {
        let (tally, registry, done) = (Tally::default(), Registry::new(&client)?, std::cell::Cell::new(0));
        let text = || format!("{} of {} repositories, {} sent", done.get(), names.len(), display_size(registry.sent()));
        with_progress(text, async {
            for name in &names {
                let local = arguments.local_name(name);
                let result = match local.parse() {
                    Ok(local) => import(&client, &storage.repository(name), &registry.repository(&local), &tally).await,
                    Err(error) => Err(CopyError::Unusable(format!("{error}"))),
                };
                match result {
                    Err(CopyError::Stopped(why)) => bail!("could not import {local}: {}", escape_invisible(&why)),
                    Err(error) => tally.missing(&local, &error),
                    Ok(()) => {}
                }
                done.update(|done| done + 1);
            }
            Ok(())
        })
        .await?;
        let (counts, differences) = tally.take();
        api.print(&Imported { counts, deleted: 0, differences }, |imported| {
            print_differences(counts, &imported.differences);
        })?;
        ensure!(counts.missing == 0, "the import is incomplete: {} missing", counts.missing);
        Ok(())
    })
}

/// Sets the tags after all manifests are there, those of signatures first.
async fn import(
    client: &ApiClient,
    source: &StoredRepository<'_>,
    target: &RemoteRepository<'_>,
    tally: &Tally,
) -> CopyResult {
    let name = &target.repository;
    let set_tags = async |tags: TagImport| {
        let imported = client.send(ImportTags { repository: name.clone() }, &tags).await.map_err(|error| {
            let is_about_repository = has_status(&error, 403) || has_status(&error, 404);
            if is_about_repository {
                CopyError::Refused(error.to_string())
            } else {
                CopyError::Stopped(format!("{error:#}"))
            }
        })?;
        tally.add(
            ((tags.tags.len() - imported.conflicts.len()) as u64).saturating_sub(imported.copied),
            imported.copied,
        );
        for Difference { image, reason, .. } in &imported.conflicts {
            tally.conflict(image, reason);
        }
        CopyResult::Ok(())
    };
    // Checks the login, the permission and the feature level before anything is sent.
    set_tags(TagImport::default()).await?;
    let mut tags = Vec::new();
    for text in source.tag_names()? {
        tags.extend(source.tag(&text).inspect_err(|error| tally.missing(&format!("{name}:{text}"), error)));
    }
    let digests: BTreeSet<_> = source.revisions()?.into_iter().chain(tags.iter().map(|link| link.digest)).collect();
    let copies = stream::iter(digests)
        .map(|digest| async move { (digest, Copier::new(source, target).image(digest, None).await) });
    let mut copies = copies.buffer_unordered(CONCURRENT_IMAGES);
    while let Some((digest, result)) = copies.next().await {
        match result {
            Ok(_) => {}
            Err(error @ (CopyError::Stopped(_) | CopyError::Refused(_))) => return Err(error),
            Err(error) => {
                let lost = tags.extract_if(.., |link| link.digest == digest);
                if lost.inspect(|link| tally.missing(&format!("{name}:{}", link.tag), &error)).count() == 0 {
                    tally.missing(&format!("{name}@{digest}"), &error);
                }
            }
        }
    }
    tags.sort_by_key(|link| attached_to(&link.tag).is_none());
    for links in tags.chunks(MAX_TAG_MOVES) {
        let tags = links.iter().map(|link| {
            (link.tag.to_string(), ImportedTag { digest: link.digest.to_string(), pushed: link.pushed.map(rfc3339) })
        });
        set_tags(TagImport { tags: tags.collect() }).await?;
    }
    Ok(())
}
