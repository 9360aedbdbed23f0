//! What the holder of a lease does: it receives a blob from the upstream like the body of a push, in segments. While one segment arrives,
//! the one before it is made durable and recorded.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, stream};
use http_body::Frame;
use http_body_util::StreamBody;
use tokio::time::Instant;

use super::MirrorError;
use super::blob_request::Audience;
use super::progress::TransferError;
use super::transfer::Transfer;
use super::upstream_body::UpstreamBody;
use roadstead_core::app::request_metrics::GaugeGuard;
use roadstead_core::push::fail_points::fail_point;
use roadstead_core::push::receive::{self, BodyEnd, BodyReader, ReceivedBody, RequestBody};
use roadstead_core::push::{merge_segments, upload};
use roadstead_index::IndexError;
use roadstead_protocol::command::{HashState, Outcome, Refusal};
use roadstead_protocol::mirror::{CacheFillLease, FinishFill, MirrorCommand, RecordFill};
use roadstead_protocol::resumable_hash::{Hasher, UploadHashes};
use roadstead_store::cache::Origin;
use roadstead_types::segment::Segment;
use roadstead_upstream::UpstreamError;

/// Segments have 1, 4, 16 and then 64 MiB, so that readers in other processes begin early.
const FIRST_SEGMENT_BYTES: u64 = 1 << 20;
pub const MAX_SEGMENT_BYTES: u64 = 64 << 20;
/// On a slow line, a segment ends after this time. It grows with the number of segments, which all go into one record.
const SEGMENT_TIME: Duration = Duration::from_secs(5);
const SEGMENTS_PER_TIME_STEP: usize = 250;

#[derive(Debug)]
pub struct Download<'t> {
    pub transfer: &'t Transfer,
    pub lease: CacheFillLease,
    pub audience: Audience,
}

/// What is known about the body that [`BodyReader`] consumes.
#[derive(Debug, Default)]
struct BodyStatus {
    source: String,
    error: Option<TransferError>,
}

/// Why a download has ended early.
struct Abort {
    error: TransferError,
    /// Whether the recorded segments are useless.
    discard: bool,
}

impl From<TransferError> for Abort {
    fn from(error: TransferError) -> Self {
        Self { error, discard: false }
    }
}

impl Download<'_> {
    /// Continues after the recorded segments, whose hash is `hash`.
    pub async fn run(self, hash: Option<HashState>) -> Result<(), TransferError> {
        let _running = GaugeGuard::new(&self.transfer.repository.mirror.counters.downloads);
        fail_point("mirror::fill::after_claim");
        let result = tokio::select! {
            result = Box::pin(self.receive_all(hash)) => result,
            never = self.renew() => match never {},
        };
        self.transfer.repository.report_savings().await;
        let Err(Abort { error, discard }) = result else { return Ok(()) };
        tracing::info!(repository = %self.lease.repository, digest = %self.lease.digest, %error, "a download has ended early");
        self.transfer.release(&self.lease, discard).await;
        Err(error)
    }

    fn record_command(&self, segment: Option<(Segment, HashState)>) -> MirrorCommand {
        let duration = self.transfer.lease_duration().as_millis() as u64;
        MirrorCommand::RecordFill(RecordFill { lease: self.lease.clone(), duration, segment })
    }

    /// Renews the lease however slow the line is. If the lease is lost, the next segment is refused.
    async fn renew(&self) -> std::convert::Infallible {
        loop {
            tokio::time::sleep(self.transfer.lease_duration() / 3).await;
            drop(self.transfer.repository.submit(self.record_command(None)).await);
        }
    }

    /// The body from the upstream. Its bytes also go to the readers of this process. It ends early when the process stops.
    fn reader(&self, body: UpstreamBody, status: Arc<Mutex<BodyStatus>>) -> BodyReader {
        let transfers = self.transfer.transfers();
        let shared = (self.transfer.progress.clone(), transfers.memory.clone(), status);
        let frames = stream::unfold((body, shared), |(mut body, shared)| async move {
            let offset = body.offset;
            let (progress, memory, status) = &shared;
            let next = body.next().await;

            let mut status_now = status.lock().unwrap_or_else(PoisonError::into_inner);
            status_now.source.clone_from(&body.source);
            status_now.error = next.as_ref().err().cloned();
            drop(status_now);

            let bytes = next.ok()??;
            if progress.receiver_count() > 0 {
                // A copy, since a frame keeps the whole buffer of its connection alive.
                progress.send_modify(|progress| progress.recent.add(offset, Bytes::copy_from_slice(&bytes), memory));
            }
            Some((Ok(Frame::data(bytes)), (body, shared)))
        });

        let frames = frames.take_until(transfers.stopping.clone().cancelled_owned()).fuse();
        BodyReader::new(RequestBody::new(StreamBody::new(frames)))
    }

    async fn receive_all(&self, hash: Option<HashState>) -> Result<(), Abort> {
        let Transfer { digest, size, .. } = self.transfer;
        let damaged = |_| Abort { error: TransferError::Interrupted, discard: true };
        let mut hasher =
            hash.as_ref().map_or_else(|| Ok(Hasher::new(digest.algorithm())), Hasher::restore).map_err(damaged)?;

        let body = UpstreamBody::open(self.transfer, self.audience, hasher.length()).await?;
        let status = Arc::new(Mutex::default());
        let mut reader = self.reader(body, Arc::clone(&status));

        let mut previous = None;
        loop {
            let (received, recorded) = tokio::join!(self.receive(&mut reader, hasher), self.record(previous.take()));
            let received = received?;
            if let Err(abort) = recorded {
                received.discard().await;
                return Err(abort);
            }

            hasher = received.hashes.upload.clone();
            let status = || status.lock().unwrap_or_else(PoisonError::into_inner);
            if hasher.length() == *size {
                let source = status().source.clone();
                return self.finish(received, &source).await;
            }
            if !matches!(received.ending, BodyEnd::Full) {
                self.record(Some(received)).await?;
                return Err(status().error.take().unwrap_or(TransferError::Interrupted).into());
            }

            previous = Some(received);
        }
    }

    async fn receive(&self, reader: &mut BodyReader, hasher: Hasher) -> Result<ReceivedBody, Abort> {
        let app = self.transfer.repository.app();
        let size = self.transfer.size;
        let offset = hasher.length();
        let bytes =
            offset.saturating_mul(3).saturating_add(FIRST_SEGMENT_BYTES).min(MAX_SEGMENT_BYTES).min(size - offset);
        let steps = self.transfer.progress.borrow().segment_count() / SEGMENTS_PER_TIME_STEP;
        let inline = if size <= app.config.blobs.inline_limit { size } else { 0 };

        // A blob stays in the index only if its end is seen, which takes room for one more byte.
        reader.limit_next_object(bytes.max(inline + 1), Instant::now() + SEGMENT_TIME * (1 + steps as u32));

        let key = upload::new_key(&app.index).map_err(|error| self.store_failure(error))?;
        let received =
            receive::receive(&app.cache, Origin::Mirror, key, inline, UploadHashes::new(hasher), reader).await;
        received.map_err(|error| self.store_failure(error))
    }

    fn store_failure(&self, error: impl Into<anyhow::Error>) -> Abort {
        let error = format!("{:#}", error.into());
        tracing::warn!(digest = %self.lease.digest, error, "could not store a blob of a mirror; blobs are passed through");
        self.transfer.transfers().set_store_failing(true);
        Abort { error: TransferError::NotStored, discard: true }
    }

    async fn keep(&self, received: ReceivedBody) -> Result<Option<Segment>, Abort> {
        fail_point("mirror::fill::before_keep");
        let segment = received.keep().await.map_err(|error| self.store_failure(error))?;
        fail_point("mirror::fill::after_keep");
        Ok(segment)
    }

    /// Submits a command that names a new segment. Deletes its object if the index has certainly not applied the command.
    async fn submit(&self, command: MirrorCommand, segment: &Segment) -> Result<Outcome, Abort> {
        let error = match self.transfer.repository.submit(command).await {
            Ok(outcome) => return Ok(outcome),
            Err(error) => error,
        };
        if let Some(key) = upload::object_key(segment).filter(|_| error.had_no_effect()) {
            drop(self.transfer.repository.app().store.delete(&key).await); // otherwise it is an orphan
        }
        Err(match error {
            IndexError::Refused { refusal: Refusal::QuotaExceeded { .. }, .. } | IndexError::Full { .. } => {
                Abort { error: TransferError::NotStored, discard: true }
            }
            IndexError::Refused { .. } => TransferError::Interrupted.into(),
            error => TransferError::from(MirrorError::from(error)).into(),
        })
    }

    async fn record(&self, received: Option<ReceivedBody>) -> Result<(), Abort> {
        let Some(received) = received else { return Ok(()) };
        let hash = received.hashes.upload.save();
        let Some(segment) = self.keep(received).await? else { return Ok(()) };
        self.submit(self.record_command(Some((segment.clone(), hash))), &segment).await?;
        fail_point("mirror::fill::after_record");
        self.transfer.progress.send_modify(|progress| progress.add_segments([segment]));
        Ok(())
    }

    async fn finish(&self, received: ReceivedBody, source: &str) -> Result<(), Abort> {
        let Transfer { repository, digest, size, progress } = self.transfer;
        if received.hashes.upload.digest().ok() != Some(*digest) {
            received.discard().await;
            tracing::warn!(upstream = source, repository = %repository.name, %digest, "an upstream has sent a blob with wrong bytes");
            repository.mirror.sources.record_wrong_blob(source, *digest);
            return Err(Abort { error: TransferError::Failed(UpstreamError::wrong_blob().into()), discard: true });
        }
        let committed = self.commit(received).await;
        // Only now, so that a client that has the whole blob can count on the cache. If that has failed, the bytes are still right.
        progress.send_modify(|progress| {
            progress.set_verified();
            if let Ok(segment) = &committed {
                progress.add_last_segment(segment.clone());
            }
        });
        committed?;
        self.transfer.transfers().set_store_failing(false);
        let app = repository.app();
        let segments = progress.borrow().segment_count();
        // Clients are redirected only to a blob that is one object.
        if app.config.blobs.redirect && segments > 1 {
            merge_segments::start(app, &repository.name, *digest, *size);
        } else {
            merge_segments::start_if_many(app, &repository.name, *digest, *size, segments);
        }
        Ok(())
    }

    async fn commit(&self, received: ReceivedBody) -> Result<Segment, Abort> {
        let segment = self.keep(received).await?.ok_or(TransferError::Interrupted)?;
        let finish = FinishFill { lease: self.lease.clone(), segment: segment.clone() };
        fail_point("mirror::fill::before_finish");
        self.submit(MirrorCommand::FinishFill(finish), &segment).await?;
        fail_point("mirror::fill::after_finish");
        Ok(segment)
    }
}
