//! Creates, updates and deletes the objects of a registry. Unchanged objects are skipped, so a registry that matches
//! its spec causes no writes.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::Secret;
use kube::api::{DynamicObject, ObjectMeta, Patch, PatchParams, ValidationDirective};
use kube::core::Status;
use kube::{Api, Client, ResourceExt};
use roadstead_types::digest::sha256_hex;
use serde_json::Value;

use crate::crd::Registry;
use crate::kubernetes::api_discovery::InstalledApis;
use crate::kubernetes::names::{FIELD_MANAGER, Names, REGISTRY_LABEL};
use crate::kubernetes::object::{KINDS, Kind, Object, includes, to_json};
use crate::kubernetes::requests::with_uid;

/// The annotation on each object with the checksum of its desired state.
const APPLIED_ANNOTATION: &str = "roadstead.dev/applied";
/// The annotation of cert-manager on a Secret with the name of the Certificate.
const CERT_MANAGER_ANNOTATION: &str = "cert-manager.io/certificate-name";
/// Objects that were not reconciled for this long are removed from the cache.
const APPLIED_OBJECT_TTL: Duration = Duration::from_hours(1);

/// A change of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// `Created`, `Updated` or `Deleted`.
    pub reason: &'static str,
    pub kind: &'static str,
    pub name: String,
}

/// Why an object could not be applied.
#[derive(Debug, thiserror::Error)]
pub enum ApplyError {
    #[error("could not {verb} the {kind} {name}")]
    Request { verb: &'static str, kind: &'static str, name: String, source: kube::Error },
    #[error("the {kind} {name} already exists and belongs to another owner: delete or rename it")]
    Foreign { kind: &'static str, name: String },
    #[error(
        "the {kind} {name} belongs to the Registry {registry}, but this one needs it too: give one of them another name"
    )]
    Taken { kind: &'static str, name: String, registry: String },
}

/// The objects of a registry that the API server has.
#[derive(Clone, Copy, Debug)]
pub struct Live<'a> {
    /// All but Secrets, by kind and name.
    pub objects: &'a BTreeMap<(Kind, String), DynamicObject>,
    pub secrets: &'a BTreeMap<String, Secret>,
}

/// Applies objects, and caches the result of each, since the API server may normalize values.
#[allow(missing_debug_implementations, reason = "a client of the API server has none")]
pub struct Applier {
    client: Client,
    /// The cached results by the UID of the object.
    applied: Mutex<HashMap<String, AppliedObject>>,
}

/// The result of applying an object: the checksum of the desired state, the resulting generation, and the time of the
/// last use.
struct AppliedObject {
    sum: String,
    version: String,
    seen: Instant,
}

impl Applier {
    pub fn new(client: Client) -> Self {
        Self { client, applied: Mutex::default() }
    }

    /// Applies objects that differ, and deletes objects that are no longer desired. Stops at the first failure.
    pub async fn apply(
        &self,
        registry: &Registry,
        wanted: &[Object],
        observed: &Live<'_>,
        installed_apis: &InstalledApis,
    ) -> Result<Vec<Change>, ApplyError> {
        let mut changes = Vec::new();
        for kind in KINDS.into_iter().filter(|kind| installed_apis.has(*kind)) {
            for object in wanted.iter().filter(|object| object.kind == kind) {
                changes.extend(self.apply_object(registry, object, observed).await?);
            }
        }

        for ((kind, name), live) in observed.objects {
            let is_wanted = wanted.iter().any(|object| object.kind == *kind && object.name == *name);
            if !is_wanted && kind.prunable {
                changes.extend(self.delete(registry, *kind, &live.metadata).await?);
            }
        }

        Ok(changes)
    }

    /// Deletes an object if the Registry owns it. Other controllers copy labels to their objects: cert-manager does so from an Ingress.
    pub async fn delete(
        &self,
        registry: &Registry,
        kind: Kind,
        live: &ObjectMeta,
    ) -> Result<Option<Change>, ApplyError> {
        let mut owners = live.owner_references.iter().flatten();
        let is_ours =
            owners.any(|owner| owner.controller == Some(true) && Some(&owner.uid) == registry.metadata.uid.as_ref());
        if !is_ours || live.deletion_timestamp.is_some() {
            return Ok(None);
        }

        let api = self.api(&Names::of(registry).namespace, kind);
        let name = live.name.clone().unwrap_or_default();
        match api.delete(&name, &with_uid(live.uid.as_deref().unwrap_or_default())).await {
            Ok(_) => Ok(Some(Change { reason: "Deleted", kind: kind.kind, name })),
            Err(kube::Error::Api(status)) if status.code == 404 || status.code == 409 => Ok(None),
            Err(source) => Err(ApplyError::Request { verb: "delete", kind: kind.kind, name, source }),
        }
    }

    async fn apply_object(
        &self,
        registry: &Registry,
        object: &Object,
        observed: &Live<'_>,
    ) -> Result<Option<Change>, ApplyError> {
        let ours = registry.metadata.uid.as_deref();
        let (live, owner) = if object.kind.kind == "Secret" {
            let live = observed.secrets.get(&object.name);
            (live.map(to_json), live.and_then(owner))
        } else {
            let live = observed.objects.get(&(object.kind, object.name.clone()));
            (live.map(to_json), live.and_then(owner))
        };

        // An object without an owner is adopted if it has the operator's label.
        let is_foreign = if live.is_some() {
            owner.is_some() && owner != ours
        } else {
            self.is_foreign(registry, object, observed).await?
        };
        if is_foreign {
            return Err(ApplyError::Foreign { kind: object.kind.kind, name: object.name.clone() });
        }

        self.put(&Names::of(registry).namespace, object, live).await
    }

    /// Applies an object if the live one differs.
    pub async fn put(
        &self,
        namespace: &str,
        object: &Object,
        live: Option<Value>,
    ) -> Result<Option<Change>, ApplyError> {
        let object = &with_checksum(object);
        let kind = object.kind;
        if let Some(live) = &live
            && (includes(live, &without_type(&object.value)) || self.is_known(live, &object.value))
        {
            return Ok(None);
        }

        let mut params = PatchParams::apply(FIELD_MANAGER).force();
        params.field_validation = Some(ValidationDirective::Strict);
        let api = self.api(namespace, kind);
        let mut applied = if live.as_ref().is_some_and(has_nonblocking_owner) {
            api.patch(&object.name, &params, &Patch::Apply(&without_blocking(&object.value))).await
        } else {
            api.patch(&object.name, &params, &Patch::Apply(&object.value)).await
        };
        if matches!(&applied, Err(kube::Error::Api(status)) if is_unknown_to_admission(status)) {
            applied = api.patch(&object.name, &params, &Patch::Apply(&without_blocking(&object.value))).await;
        }
        let applied = applied.map_err(|source| failed("apply", object, source))?;

        let uid = applied.uid().unwrap_or_default();
        let version = applied.resource_version().unwrap_or_default();
        let before = live.as_ref().and_then(|live| live.pointer("/metadata/resourceVersion")).and_then(Value::as_str);
        let is_same = before == Some(version.as_str());

        let now = Instant::now();
        let mut cache = self.applied.lock().unwrap_or_else(PoisonError::into_inner);
        cache.retain(|_, applied| now.saturating_duration_since(applied.seen) < APPLIED_OBJECT_TTL);
        cache.insert(
            uid,
            AppliedObject { sum: checksum_of(&object.value), version: generation(&to_json(&applied)), seen: now },
        );
        drop(cache);

        let reason = if live.is_some() { "Updated" } else { "Created" };
        Ok((!is_same).then(|| Change { reason, kind: kind.kind, name: object.name.clone() }))
    }

    /// Whether the object is the unmodified result of applying `wanted`. The API server writes some values in another
    /// form.
    fn is_known(&self, live: &Value, wanted: &Value) -> bool {
        let Some(uid) = live.pointer("/metadata/uid").and_then(Value::as_str) else { return false };
        let mut cache = self.applied.lock().unwrap_or_else(PoisonError::into_inner);
        cache.get_mut(uid).is_some_and(|applied| {
            applied.seen = Instant::now();
            applied.version == generation(live) && applied.sum == checksum_of(wanted)
        })
    }

    /// Whether an object of this name exists without the operator's labels, and belongs to another owner.
    async fn is_foreign(&self, registry: &Registry, object: &Object, observed: &Live<'_>) -> Result<bool, ApplyError> {
        let names = Names::of(registry);
        let ours = registry.metadata.uid.as_deref();
        let Some(live) = self.get(&names.namespace, object).await? else { return Ok(false) };

        // The Registry `a` with plain HTTP and the Registry `a-http` both need the Service `a-http`.
        if let Some(registry) = live.labels().get(REGISTRY_LABEL).filter(|registry| **registry != names.name) {
            let kind = object.kind.kind;
            let name = object.name.clone();
            return Err(ApplyError::Taken { kind, name, registry: registry.clone() });
        }

        // The operator takes over a Secret that cert-manager issued for this Registry.
        let certificate_name = live.annotations().get(CERT_MANAGER_ANNOTATION).filter(|_| object.kind.kind == "Secret");
        let certificate =
            certificate_name.and_then(|name| observed.objects.get(&(Kind::named("Certificate")?, name.clone())));
        if certificate.is_some_and(|certificate| owner(certificate) == ours) {
            return Ok(false);
        }

        // An object without an owner is only adopted if it has the operator's label, and then `observed` would include
        // it.
        Ok(owner(&live).is_none_or(|owner| Some(owner) != ours))
    }

    /// Reads the live object of the same kind and name.
    pub async fn get(&self, namespace: &str, object: &Object) -> Result<Option<DynamicObject>, ApplyError> {
        self.api(namespace, object.kind).get_opt(&object.name).await.map_err(|source| failed("read", object, source))
    }

    fn api(&self, namespace: &str, kind: Kind) -> Api<DynamicObject> {
        Api::namespaced_with(self.client.clone(), namespace, &kind.resource())
    }
}

fn failed(verb: &'static str, object: &Object, source: kube::Error) -> ApplyError {
    ApplyError::Request { verb, kind: object.kind.kind, name: object.name.clone(), source }
}

/// For up to 30 seconds after the installation of a CRD, OwnerReferencesPermissionEnforcement does not know it, and
/// rejects owner references with `blockOwnerDeletion`. Only its text tells that:
/// <https://github.com/Kuadrant/kuadrant-operator/issues/1578>.
fn is_unknown_to_admission(status: &Status) -> bool {
    status.code == 403 && status.message.contains("cannot find RESTMapping")
}

/// Whether an object was created without `blockOwnerDeletion`. It is not added later:
/// OwnerReferencesPermissionEnforcement allows a change of an owner reference only with the permission to delete the
/// object, which the operator does not have for all kinds.
fn has_nonblocking_owner(live: &Value) -> bool {
    let owner = live.pointer("/metadata/ownerReferences/0");
    owner.is_some_and(|owner| owner.get("blockOwnerDeletion") != Some(&Value::Bool(true)))
}

/// The object without `blockOwnerDeletion`.
fn without_blocking(object: &Value) -> Value {
    let mut object = object.clone();
    let owners = object.pointer_mut("/metadata/ownerReferences").and_then(Value::as_array_mut);
    for owner in owners.into_iter().flatten() {
        owner["blockOwnerDeletion"] = Value::Bool(false);
    }
    object
}

/// The UID of the controller that owns an object.
pub fn owner(object: &impl ResourceExt) -> Option<&str> {
    let controller = object.owner_references().iter().find(|owner| owner.controller == Some(true));
    controller.map(|owner| owner.uid.as_str())
}

/// Adds the checksum of the object as an annotation. It makes removed fields visible, since [`includes`] only compares
/// the desired ones.
fn with_checksum(object: &Object) -> Object {
    let mut marked = object.clone();
    let sum = short_checksum(object);
    if let Some(metadata) = marked.value.get_mut("metadata").and_then(Value::as_object_mut) {
        let annotations = metadata.entry("annotations").or_insert_with(|| Value::Object(serde_json::Map::new()));
        annotations[APPLIED_ANNOTATION] = Value::String(sum);
    }
    marked
}

/// Whether `object` is the desired state that was last applied to `live`.
pub fn was_applied(object: &Object, live: &DynamicObject) -> bool {
    live.annotations().get(APPLIED_ANNOTATION) == Some(&short_checksum(object))
}

fn short_checksum(object: &Object) -> String {
    checksum_of(&object.value).chars().take(16).collect()
}

fn checksum_of(value: &Value) -> String {
    sha256_hex(value.to_string().as_bytes())
}

/// The generation, which changes with the spec. Kinds without one use the resource version, which changes with every
/// write.
fn generation(live: &Value) -> String {
    let metadata = live.get("metadata");
    let field = |name: &str| metadata.and_then(|metadata| metadata.get(name)).filter(|value| !value.is_null());
    field("generation").or_else(|| field("resourceVersion")).map(ToString::to_string).unwrap_or_default()
}

/// Objects in a list have no `apiVersion` and `kind`.
fn without_type(value: &Value) -> Value {
    let mut value = value.clone();
    if let Value::Object(fields) = &mut value {
        fields.remove("apiVersion");
        fields.remove("kind");
    }
    value
}

#[cfg(test)]
mod tests;
