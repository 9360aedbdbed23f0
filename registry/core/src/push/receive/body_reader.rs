//! Splits a body into buffers.
//!
//! A fast body gets buffers of a MiB, as long as their total is below a limit. They are the chunks of the object, so the store and the
//! cache keep them without a copy. A slow body gets small buffers, so that thousands of slow uploads use little memory.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http_body::Body;
use http_body_util::BodyExt;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::{BodyEnd, RequestBody};
use roadstead_store::buffer_pool::PooledBuffer;
use roadstead_types::checksum::CHUNK_BYTES;

/// The size of a buffer when no large one is available.
const SMALL_BUFFER_BYTES: usize = 64 << 10;
/// How long a buffer is filled, although the hash and the store wait for it. That is enough for a whole chunk from 50 MB/s on.
const FILL_TIME: Duration = Duration::from_millis(20);
/// Limits the buffers of a MiB of all bodies together. A body that gets none continues with smaller ones, so it never waits.
static LARGE_BUFFERS: Semaphore = Semaphore::const_new(64);

/// A body, split into buffers of up to a MiB.
#[derive(Debug)]
pub struct BodyReader {
    body: RequestBody,
    /// The part of the last frame that did not fit into the last buffer.
    rest: Bytes,
    /// The length of the object, and the number of bytes that still fit into it.
    length: u64,
    room: u64,
    /// See [`Self::limit_next_object`].
    next_limit: Option<u64>,
    deadline: Option<Instant>,
}

#[derive(Clone)]
pub(super) struct Buffer {
    pub bytes: Bytes,
    /// The permit of a large buffer, held until it is hashed and stored.
    _permit: Option<Arc<SemaphorePermit<'static>>>,
}

/// A buffer. If the body or the object ended with it, also how.
pub(super) struct FilledBuffer {
    pub buffer: Buffer,
    pub ending: Option<BodyEnd>,
}

impl BodyReader {
    pub const fn new(body: RequestBody) -> Self {
        Self { body, rest: Bytes::new(), length: 0, room: 0, next_limit: None, deadline: None }
    }

    /// Ends the next object after this many bytes, or with the first buffer after the deadline.
    pub const fn limit_next_object(&mut self, bytes: u64, deadline: Instant) {
        (self.next_limit, self.deadline) = (Some(bytes), Some(deadline));
    }

    /// How much of the body is known to follow.
    pub(super) fn min_bytes_left(&self) -> u64 {
        self.body.size_hint().lower().saturating_add(self.rest.len() as u64)
    }

    pub(super) fn begin_object(&mut self, max_bytes: u64) {
        (self.length, self.room) = (0, max_bytes.min(self.next_limit.take().unwrap_or(u64::MAX)));
    }

    /// Fills a buffer, at most to the end of a chunk, the object or the body. Stops earlier if the buffer has `enough` bytes, no more are
    /// available right now, `is_wanted` is cancelled, and [`FILL_TIME`] is over.
    pub(super) async fn fill(&mut self, enough: usize, is_wanted: &CancellationToken) -> FilledBuffer {
        let most = self.room.min(CHUNK_BYTES as u64 - self.length % CHUNK_BYTES as u64) as usize;
        let filled = self.fill_within(enough, most, is_wanted).await;
        let length = filled.buffer.bytes.len() as u64;
        let is_late = self.deadline.is_some_and(|at| at <= Instant::now());
        (self.length, self.room) = (self.length + length, if is_late { 0 } else { self.room - length });
        filled
    }

    async fn fill_within(&mut self, enough: usize, most: usize, is_wanted: &CancellationToken) -> FilledBuffer {
        if most == 0 {
            return FilledBuffer { buffer: Buffer { bytes: Bytes::new(), _permit: None }, ending: Some(BodyEnd::Full) };
        }

        let size = SMALL_BUFFER_BYTES.max(enough).min(most);
        let mut small = BytesMut::new();
        let due = Instant::now() + FILL_TIME;
        let is_due = || async move {
            is_wanted.cancelled().await;
            tokio::time::sleep_until(due).await;
        };
        let ending = self.take(size, enough, is_due(), |piece| small.extend_from_slice(piece)).await;

        let may_grow = ending.is_none() && small.len() == size && size < most;
        let Some(permit) = may_grow.then(|| LARGE_BUFFERS.try_acquire().ok()).flatten() else {
            return FilledBuffer { buffer: Buffer { bytes: small.freeze(), _permit: None }, ending };
        };

        // A body that is about to end would leave a large buffer mostly empty, and be copied into it and out again.
        let left = self.body.size_hint().upper().and_then(|bytes| self.rest.len().checked_add(bytes.try_into().ok()?));
        if let Some(left) = left.filter(|left| size.saturating_add(*left) <= CHUNK_BYTES / 2) {
            small.reserve(left);
            let ending = self.take(most - size, 0, is_due(), |piece| small.extend_from_slice(piece)).await;
            return FilledBuffer { buffer: Buffer { bytes: small.freeze(), _permit: Some(Arc::new(permit)) }, ending };
        }

        let mut large = PooledBuffer::acquire();
        let mut filled = 0;
        let mut append = |piece: &[u8]| {
            large.as_mut()[filled..filled + piece.len()].copy_from_slice(piece);
            filled += piece.len();
        };
        append(&small);
        let ending = self.take(most - size, 0, is_due(), append).await;

        // A buffer that is mostly empty returns to the pool at once.
        let bytes = if filled > CHUNK_BYTES / 2 {
            large.share(filled)
        } else {
            Bytes::copy_from_slice(&large.as_mut()[..filled])
        };
        FilledBuffer { buffer: Buffer { bytes, _permit: Some(Arc::new(permit)) }, ending }
    }

    /// Passes at most `most` bytes to `to`. It stops earlier as [`Self::fill`] does.
    async fn take(
        &mut self,
        most: usize,
        enough: usize,
        is_due: impl Future<Output = ()>,
        mut to: impl FnMut(&[u8]),
    ) -> Option<BodyEnd> {
        let mut taken = 0;
        let mut is_due = std::pin::pin!(is_due);

        loop {
            let piece = self.rest.split_to(self.rest.len().min(most - taken));
            to(&piece);
            taken += piece.len();
            if taken == most {
                return None;
            }

            let next = tokio::select! {
                biased;
                next = self.body.frame() => next,
                () = &mut is_due, if taken >= enough => return None,
            };
            match next {
                Some(Ok(frame)) => self.rest = frame.into_data().unwrap_or_default(),
                Some(Err(error)) => return Some(BodyEnd::Broken(error)),
                None => return Some(BodyEnd::Complete),
            }
        }
    }
}
