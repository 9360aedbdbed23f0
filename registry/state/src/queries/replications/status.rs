//! Queries about replications, their progress and their copies.

use std::collections::{BTreeMap, BTreeSet};

use crate::features::replications::local_changes;
use crate::features::replications::scopes::scope_of;
use crate::features::{mirrors, quotas};
use crate::queries::query::Query;
use crate::records::events::{Change, Event};
use crate::records::listing::MAX_SCANNED_RECORDS;
use crate::records::{blobs, deleted, links, manifests, replications, tag_history};
use crate::tables::{Records, RecordsError, Table, decode, keys, prefix_end, scan_keys, scan_map};
use roadstead_protocol::access::pattern::matches_any;
use roadstead_protocol::command::Refusal;
use roadstead_protocol::replication::{
    CheckRoom, Copies, Difference, FindDeleted, GetCopies, InventoryItem, IsWithheld, ListDifferences, ListEmptied,
    ListMisses, ListReplications, ListUploads, Miss, Phase, ReplicationRecord,
};
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;

impl Query for ListReplications {
    type Answer = Vec<(String, ReplicationRecord)>;
    const NAME: &'static str = "list_replications";

    fn accepts_stale(&self) -> bool {
        self.allow_stale
    }

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let Some(name) = &self.only else { return replications::all(records) };
        Ok(Vec::from_iter(replications::get(records, name)?.map(|record| (name.clone(), record))))
    }
}

impl Query for ListDifferences {
    type Answer = Vec<Difference>;
    const NAME: &'static str = "list_differences";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        replications::differences(records, &self.name, self.task)
    }
}

impl Query for ListUploads {
    type Answer = BTreeMap<String, String>;
    const NAME: &'static str = "list_replication_uploads";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        replications::uploads(records, &self.name)
    }
}

impl Query for ListMisses {
    type Answer = Vec<Miss>;
    const NAME: &'static str = "list_misses";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        replications::misses(records, &self.name, self.last.as_ref())
    }
}

impl Query for ListEmptied {
    type Answer = Vec<RepositoryName>;
    const NAME: &'static str = "list_emptied";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let mut from = Vec::new();
        let mut names = Vec::new();
        loop {
            let next = scan_keys(records, Table::History, (&from, &[]), 1)?;
            let Some((name, _)) = next.first().and_then(|key| keys::after_repository(key)) else { return Ok(names) };
            from = prefix_end(&keys::repository(&name));

            if matches_any(&self.repositories, name.as_str())
                && manifests::digests(records, &name, 1)?.is_empty()
                && mirrors::definitions::push_refusal(records, &name)?.is_none()
            {
                names.push(name);
            }
        }
    }
}

/// The manifests whose deletion is among the latest events. Nothing else remains of one that was deleted for good.
fn latest_deletions(records: &dyn Records) -> Result<BTreeSet<(RepositoryName, Digest)>, RecordsError> {
    let found = scan_map(records, Table::Events, (&[], &[]), true, MAX_SCANNED_RECORDS, |_, value| {
        let Event { repository, change, .. } = decode(Table::Events, value)?;
        Ok(if let Change::ManifestDeleted { digest } = change { Some((repository, digest)) } else { None })
    })?;
    Ok(found.into_iter().flatten().collect())
}

impl Query for FindDeleted {
    type Answer = Vec<InventoryItem>;
    const NAME: &'static str = "find_deleted";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let latest = latest_deletions(records)?;
        let mut found = Vec::new();
        for item @ InventoryItem { repository, tag, digest, .. } in &self.items {
            let is_deleted = match tag {
                Some(tag) => tag_history::list(records, repository, tag, 1)?
                    .pop()
                    .is_some_and(|change| change.digest.is_none() && change.before == Some(*digest)),
                None if manifests::get(records, repository, digest)?.is_some() => false,
                None => {
                    latest.contains(&(repository.clone(), *digest))
                        || deleted::get(records, repository, digest)?.is_some()
                }
            };
            found.extend(is_deleted.then(|| item.clone()));
        }
        Ok(found)
    }
}

impl Query for IsWithheld {
    type Answer = bool;
    const NAME: &'static str = "is_withheld";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        Ok(links::get(records, &self.repository, &self.digest)?.is_some_and(|link| link.is_withheld)
            && blobs::get(records, &self.digest)?.is_some_and(|blob| !blob.damaged))
    }
}

impl Query for CheckRoom {
    type Answer = Option<Refusal>;
    const NAME: &'static str = "check_room";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        quotas::refusal_of_blob(records, &self.repository, &self.digest, self.size)
    }
}

impl Query for GetCopies {
    type Answer = Copies;
    const NAME: &'static str = "get_copies";

    fn is_scan(&self) -> bool {
        self.references.len() > 1
    }

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let scope = scope_of(records, &self.repository)?;
        let state = |reference| local_changes::state(records, scope.as_ref(), &self.repository, reference);
        let states = self.references.iter().map(state).collect::<Result<_, _>>()?;
        let record = scope
            .as_ref()
            .filter(|scope| scope.follows_deletions)
            .map(|scope| replications::get(records, &scope.name))
            .transpose()?;
        let has_diverged = record.flatten().is_some_and(|record| record.phase() == Some(Phase::Diverged));
        Ok(Copies { replication: scope.filter(|_| !has_diverged).map(|scope| scope.name), states })
    }
}
