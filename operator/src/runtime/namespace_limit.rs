//! Limits the number of parallel reconciliations for each namespace, so that registries that do not answer cannot block
//! those of other namespaces.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use super::backoff::random_fraction;

/// The maximum number of parallel reconciliations for a namespace. Each holds the observed objects in memory.
const MAX_RECONCILIATIONS_PER_NAMESPACE: usize = 4;

/// The time until an object is reconciled whose namespace has no free slot: about a second. It is random, since objects that all come
/// back at the same moment would get the slots only once a second.
pub fn busy_retry() -> Duration {
    Duration::from_secs_f64(0.5 + random_fraction())
}

/// The number of running reconciliations by namespace. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct NamespaceLimit(Arc<Mutex<HashMap<String, usize>>>);

/// A running reconciliation, until this is dropped.
#[derive(Debug)]
pub struct NamespaceSlot {
    limit: NamespaceLimit,
    namespace: String,
}

impl NamespaceLimit {
    /// Takes a slot for a reconciliation. `None` means that the namespace has no free slot.
    pub fn acquire(&self, namespace: &str) -> Option<NamespaceSlot> {
        let mut running = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let count = running.entry(namespace.to_owned()).or_default();
        (*count < MAX_RECONCILIATIONS_PER_NAMESPACE).then(|| {
            *count += 1;
            NamespaceSlot { limit: self.clone(), namespace: namespace.to_owned() }
        })
    }
}

impl Drop for NamespaceSlot {
    fn drop(&mut self) {
        let mut running = self.limit.0.lock().unwrap_or_else(PoisonError::into_inner);
        let left = running.get(&self.namespace).copied().unwrap_or_default().saturating_sub(1);
        if left == 0 {
            running.remove(&self.namespace);
        } else {
            running.insert(self.namespace.clone(), left);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_that_find_no_slot_come_back_at_different_times() {
        let tenths: std::collections::BTreeSet<_> = (0..300).map(|_| busy_retry().as_millis() / 100).collect();
        assert!(tenths.len() > 5 && tenths.iter().all(|tenth| (5..=15).contains(tenth)), "{tenths:?}");
    }

    #[test]
    fn a_busy_namespace_leaves_the_slots_of_others_free() {
        let limit = NamespaceLimit::default();
        let mut slots: Vec<Option<NamespaceSlot>> =
            (0..MAX_RECONCILIATIONS_PER_NAMESPACE).map(|_| limit.acquire("a")).collect();
        assert!(slots.iter().all(Option::is_some));
        assert!(limit.acquire("a").is_none());
        assert!(limit.acquire("b").is_some());
        slots.pop();
        assert!(limit.acquire("a").is_some(), "one reconciliation has finished");
        drop(slots);
        assert!(
            limit.0.lock().is_ok_and(|running| running.is_empty()),
            "namespaces without reconciliations are dropped"
        );
    }
}
