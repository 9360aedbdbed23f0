//! Reconciles a RegistryQuota: a quota with the same name in the registry.

use kube::ResourceExt;

use super::document::{Found, document_fields, read_spec, refused};
use super::index_client::AdminClient;
use super::reconcile::Reconciliation;
use super::{AccessResource, ReconcileError, Reconciled};
use crate::crd::RegistryQuota;
use crate::crd::quantity;
use roadstead_api::quotas::{QuotaBody, Quotas};
use roadstead_api::resource::Resource;

impl AccessResource for RegistryQuota {
    document_fields!(Quotas);

    async fn apply(
        reconciliation: &mut Reconciliation<'_, Self>,
        admin_client: &AdminClient,
    ) -> Result<Reconciled, ReconcileError> {
        let (name, spec) = (reconciliation.object.name_any(), &reconciliation.object.spec);
        let bytes =
            spec.bytes.value().map(|size| quantity::size(size).map_err(|why| refused(format!("spec.bytes: {why}"))));
        let wanted = QuotaBody { bytes: bytes.transpose()?, ..read_spec(spec, &["bytes"])? };
        // Versions before 0.3 return only the list.
        let listed = admin_client.call(Quotas::list()).await?.into_iter().flat_map(|listed| listed.0);
        let found = listed.into_iter().find(|quota| quota.name == name).map(Quotas::spec);
        reconciliation
            .put_document::<Quotas>(admin_client, Found::compare(found.as_ref(), &wanted), (&wanted, &wanted))
            .await?;
        Ok(Reconciled::new(format!("the quota {name} is applied")))
    }

    async fn remove(
        reconciliation: &mut Reconciliation<'_, Self>,
        admin_client: Option<&AdminClient>,
    ) -> Result<(), ReconcileError> {
        reconciliation.delete_document::<Quotas>(admin_client).await
    }
}
