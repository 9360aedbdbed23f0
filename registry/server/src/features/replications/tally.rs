//! Counts what the concurrent copies of a task find, and keeps the first differences.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use roadstead_protocol::gate::GateRefusal;
use roadstead_protocol::replication::{Difference, MAX_DIFFERENCES, TagCounts};

const MAX_TEXT_CHARS: usize = 500;

#[derive(Debug, Default)]
pub struct Tally(Mutex<(TagCounts, BTreeSet<Difference>)>, Mutex<Option<GateRefusal>>);

impl Tally {
    fn lock(&self) -> MutexGuard<'_, (TagCounts, BTreeSet<Difference>)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn add(&self, equal: u64, copied: u64) {
        let (counts, _) = &mut *self.lock();
        counts.equal += equal;
        counts.copied += copied;
    }

    pub fn missing(&self, image: &str, reason: &dyn ToString) {
        self.differs(false, image, &reason.to_string());
    }

    pub fn conflict(&self, image: &str, reason: &str) {
        self.differs(true, image, reason);
    }

    fn differs(&self, conflict: bool, image: &str, reason: &str) {
        let [image, reason] = [image, reason].map(|text| text.chars().take(MAX_TEXT_CHARS).collect());
        let (counts, differences) = &mut *self.lock();
        if differences.insert(Difference { conflict, image, reason }) {
            *(if conflict { &mut counts.conflicts } else { &mut counts.missing }) += 1;
        }
        if differences.len() > MAX_DIFFERENCES {
            differences.pop_last();
        }
    }

    /// Keeps one of the refusals of gates. A final one replaces one that waits.
    pub fn gated(&self, refusal: GateRefusal) {
        let mut kept = self.1.lock().unwrap_or_else(PoisonError::into_inner);
        if kept.as_ref().is_none_or(|kept| kept.is_waiting) {
            *kept = Some(refusal);
        }
    }

    pub fn take_gated(&self) -> Option<GateRefusal> {
        self.1.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    pub fn counts(&self) -> TagCounts {
        self.lock().0
    }

    pub fn take(&self) -> (TagCounts, Vec<Difference>) {
        let (counts, differences) = std::mem::take(&mut *self.lock());
        (counts, differences.into_iter().collect())
    }
}
