//! The background work of stored resources: each is a follower of events.

use crate::workers::follower::{Defined, Follower, Handled, Undelivered};
use roadstead_api::stored::StoredKind;
use roadstead_index::{Index, IndexError};
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::changes::Event;
use roadstead_protocol::resource::{ListStored, StoredRecord, stored_name};
use roadstead_protocol::worker::Revisions;

/// What a kind does with events. The leader calls it for those in the repositories of [`StoredKind::validate`], and only while the author
/// of the resource has these verbs there.
pub(crate) trait EventHandler: StoredKind {
    /// For how long after its time an event is attempted, before it counts as a failure.
    const RETRY_SECONDS: u64 = 24 * 3600;

    fn wants(&self, event: &Event) -> bool;
    /// Must be safe to repeat. Later events of the repository wait until it has succeeded.
    fn handle(&self, index: &Index, event: &Event) -> impl Future<Output = Result<(), Undelivered>> + Send;
}

pub(super) struct Worker<K> {
    index: Index,
    repositories: Vec<Pattern>,
    /// A newer version may have written a spec that this one cannot read. Its events then fail, and can be attempted again.
    spec: Result<K, String>,
}

impl<K: EventHandler> Follower for Worker<K> {
    const PLURAL: &str = K::PLURAL;
    type Shared = Index;

    fn revision(revisions: &Revisions) -> u64 {
        revisions.stored
    }

    async fn list(index: &Index) -> Result<Vec<Defined<Self>>, IndexError> {
        let define = |(name, StoredRecord { resource, revision, state, .. }): (String, StoredRecord)| {
            let repositories = resource.grants.into_iter().map(|grant| grant.repositories).collect();
            let spec = serde_json::from_str(&resource.spec).map_err(|why| format!("could not read its spec: {why}"));
            let follower = Self { index: index.clone(), repositories, spec };
            Defined { name: stored_name(K::PLURAL, &name), revision, state, follower }
        };
        Ok(index.query(ListStored { kind: K::PLURAL.to_owned() }).await?.into_iter().map(define).collect())
    }

    fn repositories(&self) -> Vec<Pattern> {
        self.repositories.clone()
    }

    fn wants(&self, event: &Event) -> bool {
        self.spec.as_ref().map_or(true, |spec| spec.wants(event))
    }

    fn retry_seconds(&self) -> u64 {
        K::RETRY_SECONDS
    }

    async fn handle(&self, event: &Event) -> Handled {
        self.spec.as_ref().map_err(String::clone)?.handle(&self.index, event).await.map(|()| None)
    }
}
