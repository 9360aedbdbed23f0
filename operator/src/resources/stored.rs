//! Reconciles gates, exceptions and limits. The condition tells what the rule does.

use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use roadstead_api::resource::Resource;
use roadstead_api::stored::{Stored, StoredKind};
use roadstead_types::time::Time;

use super::document::{Found, ReconciledKind, read_spec, refused};
use super::reconcile::Reconciliation;
use super::{ReconcileError, Reconciled};
use crate::crd::document::Document;
use crate::registry::admin_client::AdminClient;

impl<K: StoredKind> ReconciledKind for Stored<K> {
    async fn apply(
        reconciliation: &mut Reconciliation<'_, Document<Self>>,
        admin_client: &AdminClient,
    ) -> Result<Reconciled, ReconcileError> {
        let name = reconciliation.object.name_any();
        let wanted = read_spec::<K>(&reconciliation.object.spec, &[])?;
        wanted.validate().map_err(refused)?;

        let before = admin_client.call(Self::get(&name)).await?;
        let stored = before.as_ref().map(|before| &before.spec);

        let wanted = wanted.complete(stored).map_err(refused)?;
        let found = Found::compare(stored, &wanted);
        reconciliation.put_document(admin_client, found, (&wanted, &wanted)).await?;
        let summary = wanted.summary(Time(Timestamp::now().as_millisecond().unsigned_abs()));
        Ok(Reconciled::new(format!("the {} {name} is applied: {summary}", K::NOUN)))
    }
}
