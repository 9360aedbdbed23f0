//! `roadstead import`: copies the storage directory of distribution. A second run sends only the layers that are still missing.

mod directory;
mod remote_target;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{anyhow, bail, ensure};
use clap::Args;
use futures::{StreamExt, stream};
use serde::Serialize;

use super::cli::print_differences;
use super::copier::{Copier, CopyError, CopyResult};
use super::tally::Tally;
use crate::cli::Failure;
use crate::cli::api::{ApiArgs, ApiClient, has_status};
use crate::cli::terminal::{Progress, escape_invisible};
use crate::display_size::display_size;
use directory::{Storage, StoredRepository};
use remote_target::{RemoteTarget, Uploads};
use roadstead_api::replications::{ImportTags, ImportedTag, TagImport};
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::changes::MAX_TAG_MOVES;
use roadstead_protocol::replication::{Difference, TagCounts};
use roadstead_protocol::retention::{attached_to, matches_any};
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::rfc3339;

const CONCURRENT_IMAGES: usize = 8;

#[derive(Debug, Args)]
pub(crate) struct ImportArgs {
    /// The root directory of the storage, such as /var/lib/registry.
    directory: PathBuf,
    /// Only the repositories that match, such as 'team/**'. Can be repeated.
    #[arg(long, value_name = "PATTERN")]
    repository: Vec<Pattern>,
    /// Put this prefix before the names of the repositories.
    #[arg(long, value_name = "PREFIX")]
    into: Option<RepositoryName>,
    /// Also read a storage that seems to be Harbor's, whose tags are incomplete and outdated.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    api: ApiArgs,
}

#[derive(Serialize)]
struct Imported {
    counts: TagCounts,
    differences: Vec<Difference>,
}

pub(crate) fn run(arguments: &ImportArgs) -> Result<(), Failure> {
    let ImportArgs { directory, repository: patterns, into, force, api } = arguments;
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
        let ApiClient::Http(remote) = &client else {
            bail!("an import pushes as a client does; name the registry with --url")
        };
        let (tally, uploads) = (Tally::default(), Uploads::new(remote));
        let progress = Progress::start();
        for (number, name) in names.iter().enumerate() {
            let local = into.as_ref().map_or_else(|| name.clone(), |prefix| format!("{prefix}/{name}"));
            let mut work = Box::pin(async {
                let repository = local.parse().map_err(|error| CopyError::Unusable(format!("{error}")))?;
                import(&client, &storage.repository(name), &RemoteTarget { uploads: &uploads, repository }, &tally)
                    .await
            });
            loop {
                match tokio::time::timeout(Duration::from_millis(200), &mut work).await {
                    Ok(Err(CopyError::Stopped(why))) => bail!("could not import {local}: {}", escape_invisible(&why)),
                    Ok(Err(error)) => break tally.missing(&local, &error),
                    Ok(Ok(())) => break,
                    Err(_) => progress.show(&format!(
                        "{number} of {} repositories, {} sent",
                        names.len(),
                        display_size(uploads.sent())
                    )),
                }
            }
        }
        drop(progress);
        let (counts, differences) = tally.take();
        api.print(&Imported { counts, differences }, |imported| print_differences(counts, &imported.differences))?;
        ensure!(counts.missing == 0, "the import is incomplete: {} missing", counts.missing);
        Ok(())
    })
}

/// Sets the tags after all manifests are there, those of signatures first.
async fn import(
    client: &ApiClient,
    source: &StoredRepository<'_>,
    target: &RemoteTarget<'_>,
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
