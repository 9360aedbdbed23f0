//! Records in the registry which object manages an account or a policy. The status of an object is lost when it is applied again or
//! restored into another cluster; this record stays with the data.
//!
//! It has no UID, and a namespace only for the object of a team: a restore may choose another namespace for the Registry. The operator
//! writes it in its own name, also for a team.

use kube::ResourceExt;
use roadstead_protocol::access::managed_by::ManagedBy;

use super::reconcile::Reconciliation;
use super::{AccessResource, ReconcileError};
use crate::registry::admin_client::AdminClient;
use roadstead_api::managed_by::{DeleteManagedBy, GetManagedBy, ManagedKind, PutManagedBy};

impl<K: AccessResource> Reconciliation<'_, K> {
    fn as_manager(&self) -> ManagedBy {
        let namespace = if self.is_of_team() { format!("{}/", self.namespace()) } else { String::new() };
        let object = format!("{}/{namespace}{}", K::kind(&()), self.object.name_any());
        ManagedBy { object, checksum: K::recorded_checksum(&self.status) }
    }

    pub(super) fn is_recorded_manager(&self) -> bool {
        self.managed_by.as_ref().is_some_and(|recorded| recorded.object == self.as_manager().object)
    }

    pub(super) async fn read_managed_by(
        &self,
        admin_client: &AdminClient,
    ) -> Result<Option<ManagedBy>, ReconcileError> {
        let name = self.name();
        admin_client.for_team(None).call(GetManagedBy { kind: ManagedKind(K::KIND), name }).await
    }

    pub(super) async fn write_managed_by(&self, admin_client: &AdminClient) -> Result<(), ReconcileError> {
        let wanted = self.as_manager();
        if self.managed_by.as_ref() == Some(&wanted) {
            return Ok(());
        }

        let name = self.name();
        admin_client.for_team(None).send(PutManagedBy { kind: ManagedKind(K::KIND), name }, &wanted).await
    }

    /// Removes a record that no deletion in the registry takes with it.
    pub(super) async fn delete_managed_by(&self, admin_client: Option<&AdminClient>) -> Result<(), ReconcileError> {
        let Some(admin_client) = admin_client else { return Ok(()) };
        let name = self.name();
        admin_client.for_team(None).call(DeleteManagedBy { kind: ManagedKind(K::KIND), name }).await.map(drop)
    }
}
