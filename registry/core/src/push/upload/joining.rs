//! Makes room in an upload that has the most segments, by copying some small ones into one object.
//!
//! The registry could ask for larger chunks instead, with `OCI-Chunk-Min-Length`. But regctl obeys that even against its own setting
//! (`scheme/reg/blob.go` in regclient), and it falls back to small chunks just when a proxy refuses large requests.

use std::cmp::Reverse;
use std::ops::Range;

use super::super::merge_segments::write_as_one;
use super::super::upload_id::SignedUploadId;
use super::open_upload::{OpenUpload, submit};
use super::{PushError, cancel_refused, find};
use crate::request_context::RequestContext;
use roadstead_protocol::command::{Command, JoinSegments};
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;
use roadstead_types::repository_name::RepositoryName;

/// The limits of one join, for which a chunk has to wait.
pub const MAX_JOINED_SEGMENTS: usize = 64;
const MAX_JOINED_BYTES: u64 = 128 << 20;

/// Joins segments, so that the upload can take at least one more.
pub async fn make_room(
    context: &RequestContext,
    repository: &RepositoryName,
    upload: &SignedUploadId,
) -> Result<(), PushError> {
    if context.level().await? < RELEASE_0_5_LEVEL {
        return Err(PushError::TooManyChunks);
    }

    let app = &context.app;
    let state = find(context, repository, upload, false).await?;
    let target = OpenUpload::open(context, repository, upload, state)?;
    let lengths: Vec<_> = target.segments.iter().map(|segment| segment.length).collect();
    let max_bytes = MAX_JOINED_BYTES.min(app.store.max_object_bytes());
    let run = best_run(&lengths, max_bytes).ok_or(PushError::TooManyChunks)?;

    let offset = lengths[..run.start].iter().sum();
    let Some((key, segment)) = write_as_one(&app.index, &app.cache, &target.segments[run]).await? else {
        tracing::warn!(%repository, "canceled an upload, because the store has lost or damaged one of its chunks");
        cancel_refused(&target).await;
        return Err(PushError::UploadUnknown);
    };

    let join = JoinSegments { repository: repository.clone(), upload: upload.id.clone(), offset, segment };
    submit(context, Command::JoinSegments(join), Some(key)).await.map(drop)
}

/// The consecutive segments whose join makes the most room, and among those copies the fewest bytes. `None` if no two fit together.
fn best_run(lengths: &[u64], max_bytes: u64) -> Option<Range<usize>> {
    let longest_from = |start: usize| {
        let mut run = start..start;
        let mut bytes: u64 = 0;
        for length in lengths[start..].iter().take(MAX_JOINED_SEGMENTS) {
            if bytes + length > max_bytes {
                break;
            }
            bytes += length;
            run.end += 1;
        }
        (run, bytes)
    };

    let (run, _) = (0..lengths.len()).map(longest_from).max_by_key(|(run, bytes)| (run.len(), Reverse(*bytes)))?;
    (run.len() > 1).then_some(run)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_most_and_smallest_segments_that_fit_are_joined() {
        assert_eq!(best_run(&[5, 5, 20, 3, 3, 3, 20, 2, 2, 2], 10), Some(7..10));
        assert_eq!(best_run(&[1; 100], 1000).map(|run| run.len()), Some(MAX_JOINED_SEGMENTS));
        assert_eq!(best_run(&[6, 6, 20, 6], 10), None);
    }
}
