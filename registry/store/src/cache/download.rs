//! One download: sends the chunks of a range in order, and claims the next ones as its window allows.

use std::ops::Range;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::holders::Held;
use super::layout::{CHUNK, Layout, Place};
use super::planner::{self, Need};
use super::window::{INITIAL_CHUNKS, REQUEST_CHUNKS};
use super::{Shared, lock};
use crate::blob_reader::ReadError;
use roadstead_fair::Share;
use roadstead_types::segment::Segment;

/// The size of a copy for the connection, if no chunk can be lent.
const COPY_BYTES: usize = 32 << 10;
/// How many pieces a connection has at once. It would buffer more, outside of the budget.
const MAX_PIECES: usize = 2;
/// How far ahead the cache is filled for a client that reads a blob in consecutive ranges.
const PREFETCH_CHUNKS: usize = 48;

pub(super) fn start(
    shared: Arc<Shared>,
    segments: Vec<Segment>,
    range: Range<u64>,
) -> BoxStream<'static, Result<Bytes, ReadError>> {
    let layout = Layout::new(segments);
    let range = range.start..range.end.min(layout.bytes);
    if range.is_empty() {
        return stream::empty().boxed();
    }

    let share = Share::current().for_bytes(layout.bytes);
    let download = Download {
        held: shared.holders.add(),
        shared,
        end_chunk: layout.locate(range.end - 1).0 + 1,
        layout,
        range,
        pieces: Arc::new(Semaphore::new(MAX_PIECES)),
        is_sequential: None,
    };

    let next = move |download: Option<Download>| async move {
        let Some(mut download) = download else { return Ok(None) };
        let bytes = share.scope(download.next()).await?;
        // A connection does not ask for the end of a body whose length it knows.
        Ok(Some((bytes, (!download.range.is_empty()).then_some(download))))
    };
    stream::try_unfold(Some(download), next).boxed()
}

struct Download {
    shared: Arc<Shared>,
    layout: Layout,
    /// What is left to send.
    range: Range<u64>,
    end_chunk: usize,
    held: Arc<Mutex<Held>>,
    pieces: Arc<Semaphore>,
    /// See [`Self::follows_a_read`]. `None` before the first chunk.
    is_sequential: Option<bool>,
}

/// Bytes that a connection has, with the permits for them.
struct Piece {
    bytes: Bytes,
    _permits: [Option<OwnedSemaphorePermit>; 2],
}

impl AsRef<[u8]> for Piece {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Download {
    async fn next(&mut self) -> Result<Bytes, ReadError> {
        let turn = Arc::clone(&self.pieces).acquire_owned().await.ok();
        let (number, offset) = self.layout.locate(self.range.start);
        let chunk = self.chunk(number).await?;

        let loan = self.shared.buffer.try_lend();
        let left = self.range.end - self.range.start;
        let length = left.min((chunk.len() - offset) as u64) as usize;
        let bytes = match loan {
            Some(_) => chunk.slice(offset..offset + length),
            None => Bytes::copy_from_slice(&chunk[offset..offset + length.min(COPY_BYTES)]),
        };

        self.range.start += bytes.len() as u64;
        self.shared.metrics.sent.inc_by(bytes.len() as u64);

        if offset + bytes.len() == chunk.len() {
            let mut held = lock(&self.held);
            held.claims.pop_front();
            let ready = held.claims.iter().take_while(|claim| claim.slot.result().is_some()).count();
            let all = held.claims.len();
            held.window.advance(ready, all);
            drop(held);
            // The sent chunks have freed memory for a prefetch.
            if self.is_sequential == Some(true) && (self.end_chunk - number - 1).is_multiple_of(REQUEST_CHUNKS) {
                self.prefetch(self.end_chunk, number + 1, REQUEST_CHUNKS);
            }
        }

        Ok(Bytes::from_owner(Piece { bytes, _permits: [turn, loan] }))
    }

    /// Waits for the chunk that is sent next.
    async fn chunk(&mut self, number: usize) -> Result<Bytes, ReadError> {
        // A failure of the read-ahead may be long ago, so that chunk gets another attempt.
        let mut is_failure_current = false;
        loop {
            let finished = {
                let mut held = lock(&self.held);
                held.idle_since = None;
                is_failure_current |= held.claims.is_empty();
                self.claim_ahead(&mut held, number);

                if self.is_sequential.is_none() {
                    let is_sequential = self.follows_a_read(number);
                    self.is_sequential = Some(is_sequential);
                    if is_sequential {
                        self.prefetch(
                            self.end_chunk.min(number + INITIAL_CHUNKS),
                            number,
                            held.allowance(self.shared.buffer.chunks),
                        );
                    }
                }

                let slot = Arc::clone(&held.claims[0].slot);
                match slot.result() {
                    Some(Ok(bytes)) => return Ok(bytes.clone()),
                    Some(Err(failure)) if is_failure_current => return Err(failure.clone().into()),
                    Some(Err(_)) => held.claims.clear(),
                    None => {}
                }
                slot.finished()
            };

            is_failure_current = true;
            finished.await;
        }
    }

    /// Afterwards `held` begins with the chunk `number`.
    fn claim_ahead(&self, held: &mut Held, number: usize) {
        if self.shared.store.is_throttled() {
            held.window.shrink();
        }

        let next = number + held.claims.len();
        let wanted = held.window.wanted(held.claims.len(), self.end_chunk - next);
        if wanted > 0 {
            self.shared.holders.activate(held);
            let need = if held.claims.is_empty() { Need::Now } else { Need::Soon };
            let all = held.allowance(self.shared.buffer.chunks);
            // Less than a whole request is worth it only if the allowance has no room for two.
            let allowance = Some(all.saturating_sub(held.own()))
                .filter(|free| *free >= wanted.min(REQUEST_CHUNKS) || all < 2 * REQUEST_CHUNKS);
            let claims = planner::claim(&self.shared, &self.layout, next..next + wanted, need, allowance.unwrap_or(0));

            if claims.len() < wanted {
                // Idle downloads give up their memory and their allowance.
                self.shared.buffer.shortage().notify_one();
            }
            held.claims.extend(claims);
        }
    }

    /// A large range that follows a chunk which was just read belongs to a client that reads the whole blob in parts, as containerd does
    /// with `concurrent_layer_fetch_buffer`.
    fn follows_a_read(&self, first: usize) -> bool {
        let before = first.checked_sub(1).filter(|_| self.end_chunk - first >= REQUEST_CHUNKS);
        let Some(Place::Object(before)) = before.map(|number| self.layout.place(number)) else { return false };
        self.shared.has(&before.id) || self.shared.buffer.slots().get(&before.id).is_some()
    }

    /// The parts of such a client are too short for a window to grow, so the cache is filled for the next ones: with at most `allowance`
    /// chunks from `start` on, not too far ahead of the chunk `current`.
    fn prefetch(&self, start: usize, current: usize, allowance: usize) {
        if self.shared.store.is_throttled() {
            return;
        }
        let ahead = PREFETCH_CHUNKS.min((self.shared.capacity() / CHUNK / 4) as usize);
        let chunks = start..self.layout.chunks.min(start.min(current + INITIAL_CHUNKS) + ahead);
        planner::claim(&self.shared, &self.layout, chunks, Need::Later, allowance);
    }
}

impl Drop for Download {
    fn drop(&mut self) {
        self.shared.holders.remove(&self.held);
    }
}
