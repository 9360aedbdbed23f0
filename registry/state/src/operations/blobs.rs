//! Commits and mounts blobs.

use crate::command_error::CommandError;
use crate::entry::Entry;
use crate::features::objects;
use crate::features::replications::local_changes::is_by_replication;
use crate::operations::uploads;
use crate::records::blobs::{self, Blob};
use crate::records::links;
use crate::records::uploads::UploadState;
use crate::tables::{Records, RecordsError, Transaction};
use crate::{features, operations};
use roadstead_protocol::command::{CommitBlob, MountBlob, Outcome, Refusal};
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;

/// Whether the repository links the blob and its bytes are undamaged.
fn has_intact_blob(records: &dyn Records, name: &RepositoryName, digest: &Digest) -> Result<bool, RecordsError> {
    Ok(links::served(records, name, digest)?.is_some()
        && blobs::get(records, digest)?.is_some_and(|blob| !blob.damaged))
}

pub fn commit(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    commit: &CommitBlob,
) -> Result<Outcome, CommandError> {
    let mut segments = Vec::new();
    if let Some(finished) = &commit.upload {
        match uploads::get_unexpired(transaction, entry.time, &commit.repository, &finished.upload, finished.expires)? {
            None if finished.expected_offset == 0 => {}
            None => return Err(Refusal::OffsetMismatch { offset: 0 }.into()),
            Some(upload) => match &upload.state {
                // A retry: the client did not get the reply to the first request. The segment of this one is not needed.
                UploadState::Finished(digest)
                    if *digest == commit.digest && has_intact_blob(transaction, &commit.repository, digest)? =>
                {
                    objects::condemn(transaction, entry, commit.segment.as_slice())?;
                    operations::links::add_or_renew(transaction, entry, &commit.repository, digest, commit.size)?;
                    return Ok(Outcome::Blob { known: true });
                }
                UploadState::Finished(_) | UploadState::Cancelled => return Err(Refusal::UploadUnknown.into()),
                UploadState::Open if upload.offset != finished.expected_offset => {
                    return Err(Refusal::OffsetMismatch { offset: upload.offset }.into());
                }
                UploadState::Open => segments = uploads::take_segments(transaction, &finished.upload, &upload)?,
            },
        }
    }

    if let Some(segment) = &commit.segment {
        objects::check_new(transaction, segment)?;
        segments.push(segment.clone());
    }
    if segments.iter().map(|segment| segment.length).sum::<u64>() != commit.size {
        return Err(Refusal::Outdated.into());
    }

    if let Some(finished) = &commit.upload {
        uploads::end(transaction, &commit.repository, finished, UploadState::Finished(commit.digest))?;
    }

    let blob = Blob { size: commit.size, segments, damaged: false, is_mirrored: false };
    let known = features::blobs::store(transaction, entry, &commit.digest, blob)?;
    operations::links::add_or_renew(transaction, entry, &commit.repository, &commit.digest, commit.size)?;
    Ok(Outcome::Blob { known })
}

pub fn mount(transaction: &mut Transaction<'_>, entry: &Entry<'_>, mount: &MountBlob) -> Result<Outcome, CommandError> {
    let blob = blobs::get(transaction, &mount.digest)?.ok_or(Refusal::MountSourceUnknown)?;
    for from in std::iter::once(&mount.repository).chain(&mount.from) {
        // A replication has asked its source for the blob.
        if let Some(link) = links::get(transaction, from, &mount.digest)?
            && (!link.is_withheld || is_by_replication(transaction, entry, &mount.repository)?)
        {
            // Otherwise the source would count or serve it again.
            if !link.is_set_aside && !link.is_withheld {
                operations::links::add_or_renew(transaction, entry, from, &mount.digest, blob.size)?;
            }
            operations::links::add_or_renew(transaction, entry, &mount.repository, &mount.digest, blob.size)?;
            return Ok(Outcome::Mounted { from: from.clone() });
        }
    }
    Err(Refusal::MountSourceUnknown.into())
}
