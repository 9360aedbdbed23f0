//! Reconciles a RegistryRelease. It is made once for each spec, so the operator does not revert a later push or an undo.

use kube::ResourceExt;
use roadstead_api::images::OverrideWriteOnce;
use roadstead_api::releases::{Release, ReleaseBody};
use serde_json::json;

use super::document::read_spec;
use super::reconcile::{Reconciliation, applied};
use super::{AccessResource, ReconcileError, Reconciled};
use crate::crd::RegistryRelease;
use crate::crd::access::DocumentStatus;
use crate::registry::admin_client::AdminClient;

impl AccessResource for RegistryRelease {
    type Status = DocumentStatus;
    const KIND: &str = "releases";
    const SERVES_TEAMS: bool = true;

    fn registry(&self) -> &str {
        &self.spec.registry
    }

    fn status(&self) -> Option<&DocumentStatus> {
        self.status.as_ref()
    }

    fn recorded_checksum(status: &Self::Status) -> Option<String> {
        status.applied.as_ref()?.sum.clone()
    }

    async fn apply(
        reconciliation: &mut Reconciliation<'_, Self>,
        admin_client: &AdminClient,
    ) -> Result<Reconciled, ReconcileError> {
        let spec = &reconciliation.object.spec;
        let name = spec.name.clone().unwrap_or_else(|| reconciliation.object.name_any());
        let release: ReleaseBody = read_spec(&json!({ "name": name, "moves": spec.moves }), &[])?;

        // An object that is applied again has no status.
        let recorded = reconciliation.managed_by.as_ref().filter(|_| reconciliation.status.applied.is_none());
        let was_made = recorded.is_some_and(|recorded| recorded.checksum == applied(&name, &release).sum);
        if !was_made && !reconciliation.is_applied(&name, &release) {
            // If the reply is lost, the next attempt finds the release in place.
            let changes = admin_client.send(Release { write_once: OverrideWriteOnce(false) }, &release).await?;
            reconciliation.status.position =
                changes.positions.first().and_then(|position| i64::try_from(*position).ok());
            reconciliation.publish_about("Released", "release", &name).await;
        }

        reconciliation.record_applied(&name, &release);
        Ok(Reconciled::new(format!("the release {name} was made")))
    }

    async fn remove(
        reconciliation: &mut Reconciliation<'_, Self>,
        admin_client: Option<&AdminClient>,
    ) -> Result<(), ReconcileError> {
        reconciliation.delete_managed_by(admin_client).await
    }
}
