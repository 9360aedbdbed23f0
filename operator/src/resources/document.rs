//! Reconciles the custom resource of a [`Resource`]: one named document in the registry, which is put as a whole.

use kube::ResourceExt;
use roadstead_api::patterns::{HasPatterns, PatternCheck};
#[cfg(doc)]
use roadstead_api::resource::Resource;
use roadstead_api::webhooks::DeliveryStatus;
use roadstead_config::input::document;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::reconcile::Reconciliation;
use super::{AccessResource, Ownership, ReconcileError, Reconciled};
use crate::crd::access::{Applied, DocumentStatus};
use crate::crd::document::{Document, DocumentKind};
use crate::registry::admin_client::AdminClient;

/// A new value makes the registry attempt failed events again.
pub const RESEND_ANNOTATION: &str = "roadstead.dev/resend";

/// What is particular to the reconciler of a kind. See [`AccessResource`].
pub trait ReconciledKind: DocumentKind {
    fn forget_secrets(_status: &mut DocumentStatus) {}

    fn apply(
        reconciliation: &mut Reconciliation<'_, Document<Self>>,
        admin_client: &AdminClient,
    ) -> impl Future<Output = Result<Reconciled, ReconcileError>> + Send;

    fn remove(
        reconciliation: &mut Reconciliation<'_, Document<Self>>,
        admin_client: Option<&AdminClient>,
    ) -> impl Future<Output = Result<(), ReconcileError>> + Send {
        reconciliation.delete_document(admin_client)
    }
}

impl<R: ReconciledKind> AccessResource for Document<R> {
    type Status = DocumentStatus;
    const KIND: &str = R::PLURAL;
    const SERVES_TEAMS: bool = R::SERVES_TEAMS;

    fn registry(&self) -> &str {
        &self.spec.registry
    }

    fn status(&self) -> Option<&DocumentStatus> {
        self.status.as_ref()
    }

    fn forget_secrets(status: &mut DocumentStatus) {
        R::forget_secrets(status);
    }

    async fn apply(
        reconciliation: &mut Reconciliation<'_, Self>,
        admin_client: &AdminClient,
    ) -> Result<Reconciled, ReconcileError> {
        R::apply(reconciliation, admin_client).await
    }

    async fn remove(
        reconciliation: &mut Reconciliation<'_, Self>,
        admin_client: Option<&AdminClient>,
    ) -> Result<(), ReconcileError> {
        R::remove(reconciliation, admin_client).await
    }
}

/// How the document in the registry compares with that of the object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    Nothing,
    Same,
    Other,
}

impl Found {
    pub fn compare<T: PartialEq>(found: Option<&T>, wanted: &T) -> Self {
        found.map_or(Self::Nothing, |found| if found == wanted { Self::Same } else { Self::Other })
    }
}

pub fn refused(why: impl Into<String>) -> ReconcileError {
    ReconcileError::new("Refused", why)
}

/// The registry checks patterns too, but its index nodes do not know its host name.
pub fn check_patterns(admin_client: &AdminClient, spec: &(impl HasPatterns + ?Sized)) -> Result<(), ReconcileError> {
    let flaws = PatternCheck::default().with_hosts([&admin_client.hostname]).flaws(spec);
    if flaws.is_empty() { Ok(()) } else { Err(refused(flaws.join("; "))) }
}

/// Parses a spec, without the fields that only the object has. Pure.
pub fn read_spec<T: DeserializeOwned>(spec: &impl Serialize, own_fields: &[&str]) -> Result<T, ReconcileError> {
    let mut value = serde_json::to_value(spec).map_err(|error| refused(error.to_string()))?;
    if let Some(fields) = value.as_object_mut() {
        fields.retain(|name, _| name != "registry" && !own_fields.contains(&name.as_str()));
    }
    document::read(&value.to_string()).map_err(|error| refused(error.to_string()))
}

impl<R: ReconciledKind> Reconciliation<'_, Document<R>> {
    /// Makes the registry have the document. `version` stands for its content in the status, so it must have no secret.
    pub(super) async fn put_document(
        &mut self,
        admin_client: &AdminClient,
        found: Found,
        (wanted, version): (&R::Spec, &(impl Serialize + Sync)),
    ) -> Result<(), ReconcileError> {
        let name = self.name();
        self.claim(&name, found).await?;
        // The registry does not return secrets, so only the record tells whether they have changed.
        if found != Found::Same || !self.is_applied(&name, version) {
            check_patterns(admin_client, wanted)?;
            admin_client.send(R::put(&name), wanted).await?;
            self.publish_put(&name, found, version).await;
        }
        self.record_applied(&name, version);
        Ok(())
    }

    /// Records the name of the document, unless the registry has one that this object does not manage.
    pub(super) async fn claim(&mut self, name: &str, found: Found) -> Result<(), ReconcileError> {
        if self.ownership(name, found != Found::Nothing, found == Found::Same) == Ownership::Unmanaged {
            return Err(self.already_exists(R::NOUN, name));
        }
        self.record_name(name).await
    }

    pub(super) async fn publish_put(&mut self, name: &str, found: Found, version: &impl Serialize) {
        if found == Found::Nothing {
            self.publish_about("Created", R::NOUN, name).await;
        } else {
            self.record_updated(R::NOUN, name, version).await;
        }
    }

    /// Deletes the document that this object has put.
    pub(super) async fn delete_document(&self, admin_client: Option<&AdminClient>) -> Result<(), ReconcileError> {
        // Without a checksum, the creation was never confirmed. If it was refused, a document of this name is not that of the object.
        let is_refused =
            self.status.conditions.iter().any(|ready| matches!(ready.reason.as_str(), "Refused" | "Exists"));
        if let (Some(admin_client), Some(Applied { name, sum })) = (admin_client, &self.status.applied)
            && (sum.is_some() || !is_refused)
            && admin_client.call(R::delete(&self.name())).await?.is_some()
        {
            self.publish_about("Deleted", R::NOUN, name).await;
        }
        Ok(())
    }

    /// Whether an annotation has a new value. It is recorded first, so that no request is acted on twice.
    pub(super) async fn take_request(&mut self, annotation: &str) -> Result<bool, ReconcileError> {
        let value = self.object.annotations().get(annotation);
        if value.is_none() || value == self.status.request.as_ref() {
            return Ok(false);
        }
        self.status.request = value.cloned();
        self.save_status().await.map(|()| true)
    }

    /// The error for events that do not arrive.
    pub(super) fn check_deliveries(&self, status: &DeliveryStatus) -> Result<(), ReconcileError> {
        let Some(why) = status.problem_or_failures() else { return Ok(()) };
        let command = self.annotate_command(RESEND_ANNOTATION);
        Err(ReconcileError::new("DeliveryFailing", format!("{why}: fix the receiver, then run {command}")))
    }

    /// The command that gives an annotation a new value.
    pub(super) fn annotate_command(&self, annotation: &str) -> String {
        let namespace = self.namespace();
        let kind = R::KIND.to_lowercase();
        let name = self.object.name_any();
        format!("kubectl -n {namespace} annotate --overwrite {kind} {name} {annotation}=$(date +%s)")
    }
}
