//! A part being filled: its buffers, its reserved memory, and how long it has received nothing. The writers of [`crate::bucket`] use it.
//! Its content is discarded if others need the memory.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;

use super::{MemoryReservation, UploadMemory, Wanted};
use crate::lock;
use roadstead_fair::{SMALL_BYTES, Share};
use roadstead_types::checksum::CHUNK_BYTES;

/// The part received nothing for too long while others waited for memory, and its content was discarded.
#[derive(Debug, thiserror::Error)]
#[error("the upload sent no data for too long while others waited for memory")]
pub struct PartEvicted;

/// Bytes that are collected and then sent to the store together.
#[derive(Debug)]
pub struct PartBuffer {
    budget: UploadMemory,
    number: u64,
    length: u64,
    capacity: u64,
    share: Share,
    /// Whether its object begins with it.
    is_first: bool,
    buffers: Arc<Mutex<Buffers>>,
}

#[derive(Debug, Default)]
pub(super) struct Buffers {
    pieces: Vec<Bytes>,
    reservation: MemoryReservation,
    /// Since when the part has memory and does not ask for more.
    idle_since: Option<Instant>,
    evicted: bool,
}

impl Buffers {
    /// How long the part has received nothing. `None` means that it has no memory, or waits for more.
    pub(super) fn idle(&self) -> Option<Duration> {
        (!self.reservation.is_empty()).then_some(self.idle_since?.elapsed())
    }

    pub(super) fn evict(&mut self) {
        *self = Self { evicted: true, ..Self::default() };
    }
}

impl PartBuffer {
    pub(super) fn new(budget: &UploadMemory, capacity: u64, share: Share, is_first: bool) -> Self {
        let buffers = Arc::default();
        let number = budget.register(&buffers);
        Self { budget: budget.clone(), number, length: 0, capacity, share, is_first, buffers }
    }

    /// Creates the empty part that follows this one in its object.
    #[must_use]
    pub fn successor(&self) -> Self {
        Self::new(&self.budget, self.capacity, self.share, false)
    }

    /// The number of bytes in the part.
    pub const fn len(&self) -> u64 {
        self.length
    }

    pub const fn is_empty(&self) -> bool {
        self.length == 0
    }

    /// Adds bytes. Waits until there is memory for them.
    pub async fn push(&mut self, bytes: Bytes) -> Result<(), PartEvicted> {
        let length = self.length + bytes.len() as u64;
        let (missing, rest) = {
            let mut buffers = lock(&self.buffers);
            if buffers.evicted {
                return Err(PartEvicted);
            }
            buffers.idle_since = None;
            (buffers.reservation.missing(length), buffers.reservation.missing(self.capacity.max(length)))
        };

        let more = if missing == 0 {
            MemoryReservation::default()
        } else {
            let is_small = self.is_first && length <= SMALL_BYTES;
            let wanted = Wanted { share: self.share, bytes: missing, rest, has_begun: !self.is_empty(), is_small };
            self.budget.reserve(wanted).await
        };

        let mut buffers = lock(&self.buffers);
        if buffers.evicted {
            return Err(PartEvicted);
        }

        buffers.reservation.extend(more);
        match bytes.len() {
            0 => {}
            // A short piece may keep a whole buffer alive, which the budget does not count.
            1..CHUNK_BYTES => buffers.pieces.push(Bytes::copy_from_slice(&bytes)),
            _ => buffers.pieces.push(bytes),
        }

        buffers.idle_since = Some(Instant::now());
        self.length = length;
        Ok(())
    }

    /// Returns the content, with the reservation to hold until it is stored.
    pub fn take(self) -> Result<(Vec<Bytes>, MemoryReservation), PartEvicted> {
        let mut buffers = lock(&self.buffers);
        if buffers.evicted {
            return Err(PartEvicted);
        }
        buffers.idle_since = None;
        buffers.reservation.shrink_to(self.length);
        Ok((std::mem::take(&mut buffers.pieces), std::mem::take(&mut buffers.reservation)))
    }
}

impl Drop for PartBuffer {
    fn drop(&mut self) {
        self.budget.forget(self.number);
    }
}
