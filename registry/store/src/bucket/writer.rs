//! Writes an object. A small one needs a single put. A larger one becomes a multipart upload, whose parts are sent in parallel while the
//! next one is filled.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use tokio::task::JoinSet;

use super::{Bucket, Operation, Upload, completion};
use crate::upload_memory::{MemoryReservation, PartBuffer};
use crate::{BoxError, ObjectWriter, StoreError};
use roadstead_fair::in_current_share;
use roadstead_types::object_key::ObjectKey;

/// The bounds of the number of parts of one object that are sent in parallel. Within them the memory budget decides.
const MIN_PARALLEL_PARTS: u64 = 4;
const MAX_PARALLEL_PARTS: u64 = 32;
/// The number while the store throttles requests.
const THROTTLED_PARALLEL_PARTS: u64 = 2;
/// The parts of the budget that one object leaves free: the one that it fills, and one for other uploads.
const SPARE_PARTS: u64 = 2;
/// How long an aborted upload waits for the parts in transit.
const ABORT_WAIT_TIMEOUT: Duration = Duration::from_secs(5);
/// The size of the pieces in which a part is passed to the connection. They show the progress of a slow upload.
const BODY_PIECE_BYTES: usize = 64 << 10;

/// An object that is being written.
pub struct Writer {
    bucket: Bucket,
    key: ObjectKey,
    /// The part that is being filled.
    part: PartBuffer,
    /// The number of bytes in this part and in all parts before it.
    length: u64,
    multipart: Option<Multipart>,
    failed: bool,
}

struct Multipart {
    upload: Upload,
    parts: u32,
    /// Each part ends with its index and its id.
    running: JoinSet<Result<(u32, String), StoreError>>,
    done: Vec<(u32, String)>,
}

impl Writer {
    pub(super) fn new(bucket: Bucket, key: ObjectKey) -> Self {
        let part = bucket.budget.new_part(bucket.transfers.part_bytes);
        Self { bucket, key, part, length: 0, multipart: None, failed: false }
    }

    async fn append(&mut self, mut bytes: Bytes) -> Result<(), StoreError> {
        let part_bytes = self.bucket.transfers.part_bytes;
        loop {
            let room = part_bytes - self.part.len();
            let piece = bytes.split_to(bytes.len().min(room as usize));
            self.length += piece.len() as u64;
            let pushed = self.part.push(piece).await;
            pushed.map_err(|error| self.failure(error))?;

            if self.part.len() == part_bytes {
                self.send_part().await?;
            }
            if bytes.is_empty() {
                return Ok(());
            }
        }
    }

    fn failure(&self, source: impl Into<BoxError>) -> StoreError {
        Operation::Write.failed(&self.key, source)
    }

    /// Returns the content of the part in small pieces, without a copy, and begins an empty one.
    fn filled(&mut self) -> Result<(Vec<Bytes>, MemoryReservation), StoreError> {
        let successor = self.part.successor();
        let part = std::mem::replace(&mut self.part, successor);
        let (buffers, reservation) = part.take().map_err(|error| self.failure(error))?;
        let pieces = buffers.iter().flat_map(|all| all.chunks(BODY_PIECE_BYTES).map(|piece| all.slice_ref(piece)));
        Ok((pieces.collect(), reservation))
    }

    /// Starts to send the filled part. Waits while too many parts are in transit.
    async fn send_part(&mut self) -> Result<(), StoreError> {
        let service = Arc::clone(&self.bucket.service);
        if self.multipart.as_ref().is_some_and(|multipart| multipart.parts >= service.max_parts()) {
            let section = self.bucket.transfers.section;
            return Err(self.failure(format!("the object has the maximum number of parts; raise {section}.part_bytes")));
        }

        let (pieces, reservation) = self.filled()?;
        let multipart = match &mut self.multipart {
            Some(multipart) => multipart,
            empty => {
                let upload = Upload { key: self.key.clone(), id: service.create_upload(&self.key).await? };
                empty.insert(Multipart { upload, parts: 0, running: JoinSet::new(), done: Vec::new() })
            }
        };

        while multipart.running.len() as u64 >= parallel_parts(&self.bucket) {
            multipart.wait().await?;
        }

        let index = multipart.parts;
        let upload = multipart.upload.clone();
        multipart.parts += 1;
        multipart.running.spawn(in_current_share(async move {
            let sent = service.put_part(&upload, index, &pieces).await;
            drop((pieces, reservation));
            Ok((index, sent?))
        }));
        Ok(())
    }

    /// Sends the whole object in one call.
    async fn put(&mut self) -> Result<(), StoreError> {
        let (pieces, _reservation) = self.filled()?;
        self.bucket.service.put(&self.key, &pieces).await
    }

    async fn complete(&mut self) -> Result<(), StoreError> {
        if !self.part.is_empty() {
            self.send_part().await?;
        }
        let Some(multipart) = &mut self.multipart else { return Ok(()) };
        while !multipart.running.is_empty() {
            multipart.wait().await?;
        }
        multipart.done.sort();
        let parts: Vec<_> = multipart.done.drain(..).map(|(_, id)| id).collect();
        completion::complete(&self.bucket, &multipart.upload, &parts, self.length).await
    }

    fn abort_upload(&mut self) -> Option<impl Future<Output = ()> + Send + 'static> {
        let Multipart { upload, mut running, .. } = self.multipart.take()?;
        let service = Arc::clone(&self.bucket.service);
        Some(async move {
            // A part that arrives after the abort may restore the upload, so the parts in transit end first.
            let ended = async { while running.join_next().await.is_some() {} };
            if tokio::time::timeout(ABORT_WAIT_TIMEOUT, ended).await.is_err() {
                running.shutdown().await;
            }
            if let Err(error) = service.abort_upload(&upload).await {
                tracing::debug!(key = %upload.key, %error, "could not abort an upload to the store; it will be aborted later");
            }
        })
    }
}

/// How many parts of one object may be in transit now.
fn parallel_parts(bucket: &Bucket) -> u64 {
    if bucket.throttle.is_active() {
        return THROTTLED_PARALLEL_PARTS;
    }
    let in_budget = (bucket.budget.total() / bucket.transfers.part_bytes).saturating_sub(SPARE_PARTS);
    in_budget.clamp(MIN_PARALLEL_PARTS, MAX_PARALLEL_PARTS)
}

impl Multipart {
    /// Waits until one part is stored.
    async fn wait(&mut self) -> Result<(), StoreError> {
        if let Some(joined) = self.running.join_next().await {
            self.done.push(joined.map_err(|error| Operation::Write.failed(&self.upload.key, error))??);
        }
        Ok(())
    }
}

#[async_trait]
impl ObjectWriter for Writer {
    async fn write(&mut self, bytes: Bytes) -> Result<(), StoreError> {
        // Later data must never hide a failed part.
        if self.failed {
            return Err(self.failure("an earlier write failed"));
        }
        let result = self.append(bytes).await;
        self.failed = result.is_err();
        result
    }

    async fn finish(mut self: Box<Self>) -> Result<(), StoreError> {
        let result = if self.failed {
            Err(self.failure("an earlier write failed"))
        } else if self.multipart.is_some() {
            self.complete().await
        } else {
            self.put().await
        };

        match result {
            Ok(()) => {
                self.multipart = None;
                Ok(())
            }
            Err(error) => {
                if let Some(abort) = self.abort_upload() {
                    abort.await;
                }
                Err(error)
            }
        }
    }

    async fn abort(mut self: Box<Self>) {
        if let Some(abort) = self.abort_upload() {
            abort.await;
        }
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        if let (Some(abort), Ok(runtime)) = (self.abort_upload(), tokio::runtime::Handle::try_current()) {
            runtime.spawn(abort);
        }
    }
}
