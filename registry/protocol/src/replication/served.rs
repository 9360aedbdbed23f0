//! What a copy needs to know before it follows a deletion: whether its own clients use the image, and whether the source has deleted it
//! only because it looked unused there.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::InventoryItem;
use roadstead_types::reference::{Reference, Tag};
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// Returns a [`ServedItem`] for each of some tags and manifests that is here, and that clients or workloads have used.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListServed {
    /// At most [`super::MAX_COMMITTED_ITEMS`].
    pub items: Vec<InventoryItem>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ServedItem {
    pub item: InventoryItem,
    /// Until when its last pull or run counts.
    pub used: Option<Time>,
    pub is_running: bool,
    /// For a manifest: its tags that a replication has copied.
    pub tags: Vec<Tag>,
}

/// Returns the [`Expiry`] of a deleted tag or manifest.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetExpiry {
    pub repository: RepositoryName,
    pub reference: Reference,
    /// The log position of the deletion. `None` means the last one.
    pub position: Option<u64>,
}

/// Whether a use would have prevented a deletion.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Expiry {
    /// For how many milliseconds a use keeps the item under the rules of this registry. With 0, only a workload that runs it does.
    /// Absent if a client has deleted the item.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idle_for: Option<u64>,
}

impl ServedItem {
    /// Whether a rule that waits `idle_for` milliseconds after a use would keep it.
    pub fn is_in_use(&self, idle_for: u64, now: Time) -> bool {
        self.is_running || (idle_for > 0 && self.used.is_some_and(|used| now.0.saturating_sub(used.0) < idle_for))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use roadstead_types::digest::Digest;

    #[test]
    fn a_use_counts_as_long_as_the_rule_of_the_source_says_and_a_workload_always() {
        let item = InventoryItem::new("app".parse().unwrap(), None, Digest::of(b""));
        let pulled = ServedItem { item, used: Some(Time(1000)), is_running: false, tags: Vec::new() };

        assert_eq!([900, 1499, 1500].map(|now| pulled.is_in_use(500, Time(now))), [true, true, false]);
        assert!(!pulled.is_in_use(0, Time(900)));
        assert!(ServedItem { is_running: true, ..pulled }.is_in_use(0, Time(9000)));
    }
}
