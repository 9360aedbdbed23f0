//! Answers the queries about replications.

use super::{BACKLOG_KIND, all, differences_key, key, local_changes, scope_of};
use crate::db::records::{Records, RecordsError, Table, load};
use crate::state::query::{Query, RepositoryQuery};
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::replication::{
    Backlog, Copies, Difference, GetBacklog, GetCopies, ListDifferences, ListReplications, ReplicationRecord,
};
use roadstead_types::repository_name::RepositoryName;

impl Query for ListReplications {
    type Answer = Vec<(String, ReplicationRecord)>;
    const NAME: &'static str = "list_replications";

    fn accepts_stale(&self) -> bool {
        self.allow_stale
    }

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        all(records)
    }
}

impl Query for ListDifferences {
    type Answer = Vec<Difference>;
    const NAME: &'static str = "list_differences";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        Ok(load(records, Table::Replications, &differences_key(&self.name, self.task))?.unwrap_or_default())
    }
}

impl Query for GetBacklog {
    type Answer = Backlog;
    const NAME: &'static str = "get_backlog";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        Ok(load(records, Table::Replications, &key(BACKLOG_KIND, &self.name))?.unwrap_or_default())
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
        Ok(Copies { replication: scope.map(|scope| scope.name), states })
    }
}

impl RepositoryQuery for GetCopies {
    const AUTHORIZED_NAME: &'static str = "asked_get_copies";

    fn required_permission(&self) -> (Verb, &RepositoryName) {
        (Verb::Pull, &self.repository)
    }
}
