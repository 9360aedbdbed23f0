//! The Kubernetes objects that the operator writes, with only the fields that it manages, and their kinds.

use kube::api::{ApiResource, GroupVersionKind};
use serde_json::Value;

/// A kind of object that the operator creates for registries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Kind {
    pub group: &'static str,
    pub version: &'static str,
    pub kind: &'static str,
    pub plural: &'static str,
    /// Whether the kind belongs to an add-on that the cluster may lack, such as cert-manager.
    pub optional: bool,
    /// Whether objects that are no longer needed are deleted. Objects that every registry always has, and those with private keys or
    /// passwords, are never deleted. Only the Deployment and the Secret of scanners are, by their own code.
    pub prunable: bool,
}

const fn kind(group: &'static str, version: &'static str, kind: &'static str, plural: &'static str) -> Kind {
    Kind { group, version, kind, plural, optional: false, prunable: true }
}

const fn never_pruned(kind: Kind) -> Kind {
    Kind { prunable: false, ..kind }
}

const fn optional(group: &'static str, version: &'static str, kind: &'static str, plural: &'static str) -> Kind {
    Kind { group, version, kind, plural, optional: true, prunable: true }
}

/// The kinds in the order in which they are applied: referenced objects come first.
pub const KINDS: [Kind; 16] = [
    never_pruned(kind("", "v1", "ServiceAccount", "serviceaccounts")),
    never_pruned(kind("", "v1", "Secret", "secrets")),
    kind("", "v1", "ConfigMap", "configmaps"),
    kind("networking.k8s.io", "v1", "NetworkPolicy", "networkpolicies"),
    kind("", "v1", "Service", "services"),
    kind("policy", "v1", "PodDisruptionBudget", "poddisruptionbudgets"),
    never_pruned(kind("apps", "v1", "StatefulSet", "statefulsets")),
    never_pruned(kind("apps", "v1", "Deployment", "deployments")),
    kind("autoscaling", "v2", "HorizontalPodAutoscaler", "horizontalpodautoscalers"),
    optional("traefik.io", "v1alpha1", "ServersTransport", "serverstransports"),
    kind("networking.k8s.io", "v1", "Ingress", "ingresses"),
    optional("route.openshift.io", "v1", "Route", "routes"),
    optional("cert-manager.io", "v1", "Certificate", "certificates"),
    optional("gateway.networking.k8s.io", "v1", "HTTPRoute", "httproutes"),
    optional("gateway.networking.k8s.io", "v1", "BackendTLSPolicy", "backendtlspolicies"),
    never_pruned(optional("monitoring.coreos.com", "v1", "ServiceMonitor", "servicemonitors")),
];

/// The kind of the agents on Kubernetes nodes. It is not in [`KINDS`], since it is not in the namespace of the
/// Registry.
pub const DAEMON_SET: Kind = kind("apps", "v1", "DaemonSet", "daemonsets");

impl Kind {
    pub fn named(name: &str) -> Option<Self> {
        KINDS.into_iter().chain([DAEMON_SET]).find(|kind| kind.kind == name)
    }

    pub fn api_version(&self) -> String {
        if self.group.is_empty() { self.version.into() } else { format!("{}/{}", self.group, self.version) }
    }

    pub fn resource(&self) -> ApiResource {
        ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk(self.group, self.version, self.kind), self.plural)
    }
}

/// The desired state of an object: only the fields that the operator manages.
#[derive(Clone, Debug, PartialEq)]
pub struct Object {
    pub kind: Kind,
    pub name: String,
    pub value: Value,
}

impl Object {
    /// Creates an object from JSON with a `kind` and a name. Only the operator's own code calls this, so an unknown
    /// kind is a bug.
    pub fn new(value: Value) -> Self {
        let text = |pointer: &str| value.pointer(pointer).and_then(Value::as_str).unwrap_or_default().to_owned();
        let name = text("/metadata/name");
        let kind = text("/kind");
        let Some(kind) = Kind::named(&kind) else { unreachable!("{kind} is not in KINDS") };
        Self { kind, name, value }
    }
}

/// Whether `live` has all fields of `wanted`. The API server adds defaults, and other clients add their own fields.
pub fn includes(live: &Value, wanted: &Value) -> bool {
    match (live, wanted) {
        (Value::Object(live), Value::Object(wanted)) => wanted
            .iter()
            .all(|(name, wanted)| live.get(name).map_or_else(|| is_empty(wanted), |live| includes(live, wanted))),
        (Value::Array(live), Value::Array(wanted)) => {
            live.len() == wanted.len() && live.iter().zip(wanted).all(|(live, wanted)| includes(live, wanted))
        }
        (live, wanted) => live == wanted,
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Object(fields) => fields.is_empty(),
        Value::Array(items) => items.is_empty(),
        _ => false,
    }
}

/// Converts a live object to JSON.
pub fn to_json(object: &impl serde::Serialize) -> Value {
    serde_json::to_value(object).unwrap_or(Value::Null)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test")]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::json;

    use super::*;

    #[test]
    fn an_object_matches_if_it_has_all_desired_fields() {
        for (what, live, wanted, is_match) in [
            ("the same", json!({ "a": 1 }), json!({ "a": 1 }), true),
            ("another value", json!({ "a": 1 }), json!({ "a": 2 }), false),
            ("a number and a string", json!({ "a": 1 }), json!({ "a": "1" }), false),
            ("a field of another client", json!({ "a": 1, "b": 2 }), json!({ "a": 1 }), true),
            ("a desired field is missing", json!({ "a": 1 }), json!({ "a": 1, "b": 2 }), false),
            ("a nested default", json!({ "a": { "b": 1, "c": 2 } }), json!({ "a": { "b": 1 } }), true),
            ("a nested difference", json!({ "a": { "b": 1, "c": 2 } }), json!({ "a": { "b": 2 } }), false),
            ("a default in an item", json!({ "a": [{ "b": 1, "c": 2 }] }), json!({ "a": [{ "b": 1 }] }), true),
            ("an item too many", json!({ "a": [1, 2] }), json!({ "a": [1] }), false),
            ("an item too few", json!({ "a": [1] }), json!({ "a": [1, 2] }), false),
            ("another order", json!({ "a": [1, 2] }), json!({ "a": [2, 1] }), false),
            ("all items are gone", json!({ "a": [1] }), json!({ "a": [] }), false),
            ("null equals an absent field", json!({}), json!({ "a": null }), true),
            ("an empty object equals an absent field", json!({}), json!({ "a": {} }), true),
            ("an empty list equals an absent field", json!({}), json!({ "a": [] }), true),
            ("an empty string is a value", json!({}), json!({ "a": "" }), false),
            ("zero is a value", json!({}), json!({ "a": 0 }), false),
            ("false is a value", json!({}), json!({ "a": false }), false),
            ("a list and an object", json!({ "a": [] }), json!({ "a": {} }), false),
            ("an empty object with fields of another client", json!({ "a": { "b": 1 } }), json!({ "a": {} }), true),
        ] {
            assert_eq!(includes(&live, &wanted), is_match, "{what}: {live} {wanted}");
        }
    }

    #[test]
    fn every_kind_is_found_by_its_name() {
        let names: BTreeSet<&str> = KINDS.iter().map(|kind| kind.kind).collect();
        assert_eq!(names.len(), KINDS.len(), "a kind is listed twice");
        for kind in KINDS {
            assert_eq!(Kind::named(kind.kind), Some(kind));
            let resource = kind.resource();
            assert_eq!(resource.api_version, kind.api_version());
            assert_eq!(resource.plural, kind.plural);
            assert!(kind.plural.bytes().all(|byte| byte.is_ascii_lowercase()), "{kind:?}");
        }
        assert_eq!(Kind::named("Service").unwrap().api_version(), "v1");
        assert_eq!(Kind::named("StatefulSet").unwrap().api_version(), "apps/v1");
        assert_eq!(Kind::named("Pod"), None);
    }

    #[test]
    fn objects_with_data_or_keys_and_those_that_always_exist_are_never_pruned() {
        let never_pruned: Vec<&str> = KINDS.iter().filter(|kind| !kind.prunable).map(|kind| kind.kind).collect();
        assert_eq!(never_pruned, ["ServiceAccount", "Secret", "StatefulSet", "Deployment", "ServiceMonitor"]);
        assert!(KINDS.iter().all(|kind| kind.kind != "PersistentVolumeClaim"), "claims are never pruned");
    }

    #[test]
    fn an_object_has_the_kind_and_name_of_its_json() {
        let object = Object::new(json!({ "kind": "Ingress", "metadata": { "name": "r" } }));
        assert_eq!((object.kind.kind, object.name.as_str()), ("Ingress", "r"));
    }
}
