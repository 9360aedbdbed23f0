//! Reconciles a RegistryIssuer: a trusted issuer with the same name in the registry.

use kube::ResourceExt;
use roadstead_api::issuers::Issuers;
use roadstead_api::resource::Resource;
use roadstead_config::input::pem;
use roadstead_protocol::access::issuer::Issuer;

use super::document::{Found, ReconciledKind, read_spec, refused};
use super::reconcile::Reconciliation;
use super::{ReconcileError, Reconciled};
use crate::crd::RegistryIssuer;
use crate::registry::admin_client::AdminClient;

impl ReconciledKind for Issuers {
    async fn apply(
        reconciliation: &mut Reconciliation<'_, RegistryIssuer>,
        admin_client: &AdminClient,
    ) -> Result<Reconciled, ReconcileError> {
        let mut wanted: Issuer = read_spec(&reconciliation.object.spec, &[])?;
        // In the form that the registry stores.
        let ca = wanted.ca.map(|ca| pem::inline_certificates(&ca).map_err(|why| refused(format!("spec.ca: {why}"))));
        wanted.ca = ca.transpose()?;
        let found = admin_client.call(Self::get(&reconciliation.object.name_any())).await?.map(Self::spec);

        let stored = wanted.clone().into_stored();
        let found = Found::compare(found.map(Issuer::into_stored).as_ref(), &stored);
        reconciliation.put_document(admin_client, found, (&wanted, &stored)).await?;
        Ok(Reconciled::new(format!("the issuer {} is trusted", reconciliation.object.name_any())))
    }
}
