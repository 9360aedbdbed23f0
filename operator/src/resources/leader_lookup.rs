//! Finds the leader of a registry's index. It is cached for a while, since many objects may belong to the same
//! registry.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use kube::{Api, ResourceExt};
use roadstead_protocol::feature_level::OLDEST_SERVED_LEVEL;

use super::ReconcileError;
use crate::crd::Registry;
use crate::kubernetes::error_text::error_text;
use crate::registry::admin_client::{AdminClient, find_leader};
use crate::registry::observe;
use crate::runtime::operator::Operator;

/// How long a leader is cached.
const LEADER_CACHE_TTL: Duration = Duration::from_secs(20);

/// The cached connections by the UID of the Registry. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct AdminClientCache(Arc<Mutex<HashMap<String, (Instant, AdminClient)>>>);

/// Why there is no connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unavailable {
    /// The registry and all its accounts no longer exist.
    Gone(ReconcileError),
    /// The connection is temporarily unavailable.
    Temporary(ReconcileError),
}

impl Unavailable {
    pub fn into_error(self) -> ReconcileError {
        match self {
            Self::Gone(error) | Self::Temporary(error) => error,
        }
    }
}

impl AdminClientCache {
    fn get(&self, uid: &str, hostname: &str, now: Instant) -> Option<AdminClient> {
        let mut admin_clients = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        admin_clients.retain(|_, (found, admin_client)| {
            now.saturating_duration_since(*found) < LEADER_CACHE_TTL && !admin_client.is_broken()
        });
        admin_clients
            .get(uid)
            .filter(|(_, admin_client)| admin_client.hostname == hostname)
            .map(|(_, admin_client)| admin_client.clone())
    }

    fn insert(&self, uid: &str, admin_client: &AdminClient, now: Instant) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(uid.to_owned(), (now, admin_client.clone()));
    }
}

/// The Registry, or why it has no connection regardless of the state of its index. Pure.
fn available(registry: Option<Registry>, namespace: &str, name: &str) -> Result<Registry, Unavailable> {
    let gone = |why: String| Unavailable::Gone(ReconcileError::new("RegistryMissing", why));
    let registry = registry.ok_or_else(|| gone(format!("there is no Registry {name} in the namespace {namespace}")))?;
    if registry.metadata.deletion_timestamp.is_some() {
        return Err(gone(format!("the Registry {name} is being deleted")));
    }
    if registry.spec.paused {
        let message = format!("changes are paused: spec.paused of the Registry {name} is set");
        return Err(Unavailable::Temporary(ReconcileError::new("Paused", message)));
    }
    Ok(registry)
}

/// Objects wait while their registry is below the oldest served level. So does their deletion, since the registry keeps what they made.
fn check_level(name: &str, level: u32) -> Result<(), Unavailable> {
    if level >= OLDEST_SERVED_LEVEL {
        return Ok(());
    }

    let message = format!(
        "the Registry {name} has feature level {level}, but this needs {OLDEST_SERVED_LEVEL}: finish its upgrade, as its conditions say"
    );
    Err(Unavailable::Temporary(ReconcileError::new("NotSupported", message)))
}

/// Connects to a registry.
pub async fn connect(
    operator: &Operator,
    admin_clients: &AdminClientCache,
    namespace: &str,
    name: &str,
) -> Result<AdminClient, Unavailable> {
    let not_ready = |why: String| Unavailable::Temporary(ReconcileError::new("RegistryNotReady", why));
    let registry = Api::<Registry>::namespaced(operator.client.clone(), namespace).get_opt(name).await;
    let registry = registry
        .map_err(|error| Unavailable::Temporary(ReconcileError::api(&format!("read the Registry {name}"), &error)))?;
    let registry = available(registry, namespace, name)?;

    let uid = registry.uid().unwrap_or_default();
    let hostname = &registry.spec.hostname;
    let observed_generation = registry.status.as_ref().and_then(|status| status.observed_generation);
    let is_changing = observed_generation != registry.metadata.generation || registry.is_condition_true("Progressing");
    if let Some(admin_client) = admin_clients.get(&uid, hostname, Instant::now()) {
        return Ok(admin_client.with_changing(is_changing));
    }

    let observed = observe::index(&operator.client, &registry).await;
    let observed = observed.map_err(|error| not_ready(error_text(&error)))?;
    let (leader, dialer) = find_leader(&registry, &observed).await.map_err(|error| not_ready(error.message))?;
    check_level(name, leader.level_in_force)?;

    let admin_client = AdminClient::to_leader(&leader, dialer, hostname);
    admin_clients.insert(&uid, &admin_client, Instant::now());
    Ok(admin_client.with_changing(is_changing))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test")]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn registry(metadata: &Value, spec: &Value) -> Registry {
        let (mut whole, mut named) = (json!({ "hostname": "r.example.com" }), json!({ "name": "images" }));
        whole.as_object_mut().unwrap().extend(spec.as_object().unwrap().clone());
        named.as_object_mut().unwrap().extend(metadata.as_object().unwrap().clone());
        serde_json::from_value(json!({
            "apiVersion": "roadstead.dev/v1alpha1", "kind": "Registry", "metadata": named, "spec": whole,
        }))
        .unwrap()
    }

    #[test]
    fn each_obstacle_has_a_reason() {
        let s3 = json!({ "storage": { "s3": { "bucket": "b" } } });
        let claim = json!({ "storage": { "claim": { "size": "1Gi" } } });
        let paused = json!({ "storage": { "s3": { "bucket": "b" } }, "paused": true });
        let deleted = json!({ "deletionTimestamp": "2026-11-28T12:00:00Z" });
        let cases = vec![
            (None, "RegistryMissing", true),
            (Some(registry(&deleted, &paused)), "RegistryMissing", true),
            (Some(registry(&json!({}), &paused)), "Paused", false),
        ];
        for (registry, reason, is_final) in cases {
            let unavailable = available(registry, "ns", "images").unwrap_err();
            assert_eq!(!matches!(unavailable, Unavailable::Temporary(_)), is_final, "{unavailable:?}");
            assert_eq!(unavailable.into_error().reason, reason);
        }
        for spec in [s3, claim] {
            assert!(available(Some(registry(&json!({}), &spec)), "ns", "images").is_ok());
        }
    }

    #[test]
    fn objects_and_their_deletion_wait_for_a_level_that_is_served() {
        let unavailable = check_level("images", OLDEST_SERVED_LEVEL - 1).unwrap_err();
        assert!(
            matches!(&unavailable, Unavailable::Temporary(error) if error.reason == "NotSupported"),
            "{unavailable:?}"
        );
        assert_eq!(check_level("images", OLDEST_SERVED_LEVEL), Ok(()));
    }

    #[test]
    fn a_connection_is_cached_until_it_expires_or_fails() {
        let (admin_clients, now) = (AdminClientCache::default(), Instant::now());
        let admin_client = AdminClient::new(Arc::new(|_, _| unreachable!("no call is expected")), "r.example.com");
        admin_clients.insert("uid", &admin_client, now);
        assert!(admin_clients.get("uid", "r.example.com", now).is_some());
        assert!(admin_clients.get("uid", "other.example.com", now).is_none(), "clients reach it by another name now");
        assert!(admin_clients.get("other", "r.example.com", now).is_none());
        assert!(admin_clients.get("uid", "r.example.com", now + LEADER_CACHE_TTL).is_none());
    }
}
