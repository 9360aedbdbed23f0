//! Gives a download the slots of its next chunks. It joins those that exist, and starts to load the others: cached ones alone, and
//! neighbors that are missing in one request.

use std::ops::Range;
use std::sync::Arc;

use super::buffer::{Failure, Loading, Slot};
use super::layout::{Layout, Place};
use super::window::REQUEST_CHUNKS;
use super::{Shared, fetch};
use roadstead_fair::in_current_share;

/// A reference of a download to a slot.
#[derive(Debug)]
pub struct Claim {
    pub slot: Arc<Slot>,
    /// Whether this download has caused the slot. One that it has joined costs no more memory.
    pub is_own: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// The client waits for the first chunk, so that one waits for memory if it must.
    Now,
    Soon,
    /// For later requests: only missing chunks are loaded, into the tiers.
    Later,
}

/// Claims chunks in order, until memory is short or `allowance` of them are new.
pub(super) fn claim(
    shared: &Arc<Shared>,
    layout: &Layout,
    chunks: Range<usize>,
    need: Need,
    mut allowance: usize,
) -> Vec<Claim> {
    let mut claims = Vec::new();
    let mut requests = Vec::<Vec<Loading>>::new();
    let mut single = Vec::new();
    let mut slots = shared.buffer.slots();

    for number in chunks {
        let chunk = match layout.place(number) {
            Place::Object(chunk) => chunk,
            Place::Inline(bytes) => {
                let slot = Arc::<Slot>::default();
                slot.finish(bytes.ok_or(Failure::InlineDamaged));
                claims.push(Claim { slot, is_own: false });
                continue;
            }
        };

        if let Some(slot) = slots.get(&chunk.id) {
            claims.push(Claim { slot, is_own: false });
            continue;
        }
        let is_cached = shared.has(&chunk.id);
        if is_cached && need == Need::Later {
            continue;
        }

        let memory = if allowance > 0 { shared.buffer.try_reserve(&chunk) } else { None };
        let must_wait = memory.is_none();
        if must_wait && !(need == Need::Now && claims.is_empty()) {
            break;
        }
        allowance = allowance.saturating_sub(1);

        let loading = slots.add(chunk, memory);
        claims.push(Claim { slot: Arc::clone(&loading.slot), is_own: true });
        match requests.last_mut() {
            _ if is_cached || must_wait => single.push(loading),
            Some(request) if continues(request, &loading) => request.push(loading),
            _ => requests.push(vec![loading]),
        }
    }
    drop(slots);

    for loading in single {
        tokio::spawn(in_current_share(fetch::load(Arc::clone(shared), loading)));
    }
    for request in requests {
        tokio::spawn(in_current_share(fetch::fetch(Arc::clone(shared), request)));
    }

    claims
}

fn continues(request: &[Loading], next: &Loading) -> bool {
    let next = &next.chunk.id;
    request.len() < REQUEST_CHUNKS
        && request.last().is_some_and(|last| last.chunk.id.key == next.key && last.chunk.id.number + 1 == next.number)
}
