//! One reconciliation of an object: its records, its status and its events.

use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use kube::api::{Patch, PatchParams};
use kube::runtime::events::EventType;
use kube::{Api, ResourceExt};
use roadstead_protocol::access::managed_by::ManagedBy;
use roadstead_types::digest::sha256_hex;
use serde::Serialize;
use serde_json::json;

use super::leader_lookup::Unavailable;
use super::membership::RegistryRef;
use super::{ADOPT_ANNOTATION, AccessResource, AccessStatus, Ownership, ReconcileError, Reconciled, ownership};
use crate::crd::access::Applied;
use crate::kubernetes::error_text::error_text;
use crate::kubernetes::names::ACCESS_FINALIZER;
use crate::registry::admin_client::AdminClient;
use crate::runtime::operator::{ControllerError, Operator};
use crate::runtime::progress::{self, NEVER};

pub(super) fn applied(name: &str, what: &impl Serialize) -> Applied {
    let sum = sha256_hex(&serde_json::to_vec(what).unwrap_or_default()).chars().take(16).collect();
    Applied { name: name.to_owned(), sum: Some(sum) }
}

/// The state of a reconciliation.
#[allow(missing_debug_implementations, reason = "an operator has none")]
pub struct Reconciliation<'a, K: AccessResource> {
    pub object: &'a K,
    pub operator: &'a Operator,
    pub status: K::Status,
    /// The status as the API server has it.
    written: K::Status,
    /// The object that the registry has recorded as the manager.
    pub(super) managed_by: Option<ManagedBy>,
    /// The name of the account or policy. For the object of a team, it begins with that team once the registry is connected.
    name: String,
    /// Whether the account or policy was found or made to match this object.
    is_confirmed: bool,
}

impl<'a, K: AccessResource> Reconciliation<'a, K> {
    /// A Secret in the namespace of the object.
    pub(super) async fn secret(&self, name: &str) -> Result<Option<Secret>, ReconcileError> {
        let secret = Api::namespaced(self.operator.client.clone(), &self.namespace()).get_opt(name).await;
        secret.map_err(|error| ReconcileError::api(&format!("read the Secret {name}"), &error))
    }

    pub fn new(object: &'a K, operator: &'a Operator) -> Self {
        let status = object.status().cloned().unwrap_or_default();
        Self {
            object,
            operator,
            written: status.clone(),
            status,
            managed_by: None,
            name: object.name_in_registry(),
            is_confirmed: false,
        }
    }

    pub fn name(&self) -> String {
        self.name.clone()
    }

    /// Whether the object is in the namespace of a team, and not in that of its Registry.
    pub fn is_of_team(&self) -> bool {
        RegistryRef::of(&self.namespace(), self.object.registry()).is_elsewhere()
    }

    pub fn namespace(&self) -> String {
        self.object.namespace().unwrap_or_default()
    }

    /// The name of the object for users: `RegistryUser images/alice`.
    pub fn title(&self) -> String {
        format!("{} {}/{}", K::kind(&()), self.namespace(), self.object.name_any())
    }

    /// Creates or updates the account or policy.
    pub(super) async fn apply(
        &mut self,
        admin_client: Result<AdminClient, Unavailable>,
    ) -> Result<Reconciled, ReconcileError> {
        let admin_client = match admin_client {
            Ok(admin_client) => admin_client,
            Err(unavailable) => {
                let error = unavailable.into_error();
                if error.reason != "Paused" {
                    K::apply_without_registry(self).await?;
                }
                return Err(error);
            }
        };
        self.name = admin_client.full_name(&self.object.name_in_registry());
        self.finalizer(true).await?;
        crate::crd::no_value::check(self.object).map_err(|why| ReconcileError::new("Refused", why))?;
        self.managed_by = self.read_managed_by(&admin_client).await?;

        let epoch = admin_client.epoch.map(|epoch| epoch.to_string());
        let earlier = std::mem::replace(self.status.epoch(), epoch.clone());
        if earlier.is_some() && earlier != epoch {
            K::forget_secrets(&mut self.status);
        }

        let result = K::apply(self, &admin_client).await;
        // Also after a later failure, such as that of a pull secret.
        let recorded = if self.is_confirmed { self.write_managed_by(&admin_client).await } else { Ok(()) };
        let result = result.and_then(|reconciled| recorded.map(|()| reconciled));
        // The new settings of the Registry may accept what the old ones refuse.
        result.map_err(|error| if admin_client.is_changing { error.with_time(NEVER) } else { error })
    }

    /// Deletes the account or policy, and releases the object.
    pub(super) async fn delete(
        &mut self,
        admin_client: Result<AdminClient, Unavailable>,
    ) -> Result<(), ReconcileError> {
        match admin_client {
            Ok(admin_client) => {
                self.name = admin_client.full_name(&self.object.name_in_registry());
                K::remove(self, Some(&admin_client)).await?;
            }
            // The accounts were deleted with the registry.
            Err(Unavailable::Gone(_)) => K::remove(self, None).await?,
            Err(Unavailable::Temporary(error)) => return Err(error),
        }
        self.finalizer(false).await
    }

    /// Adds or removes the finalizer, which keeps the object until its account or policy is deleted.
    async fn finalizer(&self, is_wanted: bool) -> Result<(), ReconcileError> {
        let before = self.object.finalizers();
        if before.iter().any(|one| one == ACCESS_FINALIZER) == is_wanted {
            return Ok(());
        }

        let mut wanted: Vec<&str> = before.iter().map(String::as_str).filter(|one| *one != ACCESS_FINALIZER).collect();
        wanted.extend(is_wanted.then_some(ACCESS_FINALIZER));
        // The patch only applies to the version that was read, since others may add finalizers at the same time.
        let version = self.object.resource_version();
        let patch = json!({ "metadata": { "finalizers": wanted, "resourceVersion": version } });

        let api = Api::<K>::namespaced(self.operator.client.clone(), &self.namespace());
        match api.patch(&self.object.name_any(), &PatchParams::default(), &Patch::Merge(patch)).await {
            Ok(_) => Ok(()),
            Err(kube::Error::Api(status)) if status.code == 404 => Ok(()),
            Err(error) => Err(ReconcileError::api("write the finalizer of this object", &error)),
        }
    }

    /// Determines who manages the account or policy `name`.
    pub fn ownership(&self, name: &str, is_there: bool, looks_ours: bool) -> Ownership {
        let adopts = self.object.annotations().get(ADOPT_ANNOTATION).is_some_and(|word| word == "true");
        ownership(is_there, name, self.status.applied(), looks_ours, adopts || self.is_recorded_manager())
    }

    /// The error for an existing account or policy that this object does not manage.
    pub fn already_exists(&self, what: &str, name: &str) -> ReconcileError {
        let message = format!(
            "the registry already has the {what} {name}, which this object does not manage: delete it there, or adopt it with \
             kubectl -n {} annotate {} {} {ADOPT_ANNOTATION}=true",
            self.namespace(),
            K::kind(&()).to_lowercase(),
            self.object.name_any(),
        );
        ReconcileError::new("Exists", message)
    }

    /// Records that this object manages `name`, before the account or policy is created.
    pub async fn record_name(&mut self, name: &str) -> Result<(), ReconcileError> {
        if self.status.applied().is_some_and(|applied| applied.name == name) {
            return Ok(());
        }
        self.status.set_applied(Some(Applied { name: name.to_owned(), sum: None }));
        self.save_status().await
    }

    /// Records that `what` was applied. Returns whether it differs from the previous record.
    pub fn record_applied(&mut self, name: &str, what: &impl Serialize) -> bool {
        self.is_confirmed = true;
        let is_other = !self.is_applied(name, what);
        self.status.set_applied(Some(applied(name, what)));
        is_other
    }

    /// Whether the last record is that of `what`.
    pub fn is_applied(&self, name: &str, what: &impl Serialize) -> bool {
        self.status.applied() == Some(&applied(name, what))
    }

    /// Records that an existing account or policy was updated to `what`, and publishes why: the object has changed, or
    /// someone changed the registry.
    pub async fn record_updated(&mut self, kind: &str, name: &str, what: &impl Serialize) {
        if self.record_applied(name, what) {
            self.publish_about("Changed", kind, name).await;
        } else {
            self.publish_change("Corrected", &format!("the {kind} {name}, which was changed in the registry")).await;
        }
    }

    /// Sets the conditions from the message of a success, or from an error.
    pub(super) fn set_conditions(&mut self, result: Result<&str, &ReconcileError>) {
        let generation = self.object.meta().generation;
        let now = Time(Timestamp::now());
        let result = result.map_err(ReconcileError::unfinished);
        let result = result.as_ref().map(|message| ("Applied", *message));
        self.status
            .set_conditions(generation, progress::with_ready(result, self.written.conditions(), generation, &now));
    }

    /// Saves the records before a change that relies on them.
    pub async fn save_status(&mut self) -> Result<(), ReconcileError> {
        self.write().await.map_err(|error| ReconcileError::new("ApiRefused", error_text(&error)))
    }

    /// Writes the status if it has changed.
    pub(super) async fn write(&mut self) -> Result<(), ControllerError> {
        if self.written == self.status {
            return Ok(());
        }
        self.operator.write_status(self.object, &self.status).await?;
        self.written = self.status.clone();
        Ok(())
    }

    pub async fn publish_event(&self, kind: EventType, reason: &str, note: &str) {
        self.operator.publish_event(self.object, super::EVENT_ACTION, kind, reason, note).await;
    }

    /// Publishes an event for a change of something in the registry, such as the `user` of this name.
    pub async fn publish_about(&self, reason: &str, noun: &str, name: &str) {
        self.publish_change(reason, &format!("the {noun} {name} of {}", self.object.registry())).await;
    }

    /// Publishes an event for a change.
    pub async fn publish_change(&self, reason: &str, note: &str) {
        self.publish_event(EventType::Normal, reason, note).await;
    }
}
