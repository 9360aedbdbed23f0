//! The state that all controllers share: clients, metrics and limits. Writes statuses and events.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use kube::api::{Patch, PatchParams};
use kube::core::{DeserializeGuard, PartialObjectMeta};
use kube::runtime::events::{Event, EventType, Reporter};
use kube::runtime::reflector::Store;
use kube::{Api, Client, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::backoff::Backoff;
use super::clock::now;
use super::event_dedup::EventDedup;
use super::metrics::Metrics;
use super::namespace_limit::NamespaceLimit;
use super::problem::Problem;
use crate::crd::API_VERSION;
use crate::kubernetes::api_discovery::InstalledApis;
use crate::kubernetes::apply::Applier;
use crate::kubernetes::events::Events;
use crate::kubernetes::names::FIELD_MANAGER;
use crate::kubernetes::requests::ReadError;

/// The time until an object that matches its spec is reconciled again.
pub(crate) const RESYNC_INTERVAL: Duration = Duration::from_secs(30);
/// The time until an object that cannot match its spec is reconciled again.
pub(crate) const BLOCKED_RETRY: Duration = Duration::from_secs(5);

/// How often metrics of deleted objects are removed.
const METRICS_CLEANUP_INTERVAL: Duration = Duration::from_mins(1);

/// The state that all controllers share. Clones share it, too.
#[derive(Clone)]
#[allow(missing_debug_implementations, reason = "a client of the API server has none")]
pub struct Operator {
    pub client: Client,
    pub applier: Arc<Applier>,
    pub events: Arc<Events>,
    pub metrics: Metrics,
    pub event_dedup: EventDedup,
    pub backoff: Backoff,
    pub namespace_limit: NamespaceLimit,
    /// Which optional kinds the API server has.
    pub installed_apis: InstalledApis,
}

/// Why a reconciliation ended early.
#[derive(Debug, thiserror::Error)]
pub enum ControllerError {
    #[error(transparent)]
    Observe(#[from] ReadError),
    #[error("could not list the Registries, to check that the host name is free")]
    Hostnames(#[source] kube::Error),
    #[error("could not write the status")]
    Status(#[source] kube::Error),
    #[error("could not read or delete objects in the namespace for nodes")]
    Nodes(#[source] kube::Error),
    #[error("the API server or the nodes did not answer in time")]
    TimedOut,
    #[error("could not read the object")]
    Read(#[source] kube::Error),
    #[error("could not read the object: {0}")]
    Unreadable(String),
}

impl Operator {
    pub fn new(client: Client, metrics: Metrics, reporter: Reporter) -> Self {
        Self {
            applier: Arc::new(Applier::new(client.clone())),
            events: Arc::new(Events::new(client.clone(), reporter)),
            metrics,
            event_dedup: EventDedup::default(),
            backoff: Backoff::default(),
            namespace_limit: NamespaceLimit::default(),
            installed_apis: InstalledApis::default(),
            client,
        }
    }

    /// Reads the whole object again, since the watch may lag behind the last status update. `None` means that it was deleted.
    pub async fn read<K>(&self, watched: &PartialObjectMeta<K>) -> Result<Option<K>, ControllerError>
    where
        K: Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()> + Clone + Debug + DeserializeOwned,
    {
        let api = Api::<DeserializeGuard<K>>::namespaced(self.client.clone(), &watched.namespace().unwrap_or_default());
        let found = api.get_opt(&watched.name_any()).await.map_err(ControllerError::Read)?;
        let Some(DeserializeGuard(parsed)) = found else { return Ok(None) };
        parsed.map(Some).map_err(|invalid| {
            self.metrics.unreadable_objects.inc();
            ControllerError::Unreadable(invalid.error)
        })
    }

    /// Writes the status of this object, but not of another one that has replaced it under the same name. Returns the
    /// new resource version.
    pub async fn write_status<K, S>(&self, object: &K, status: &S) -> Result<Option<String>, ControllerError>
    where
        K: Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()> + Clone + Debug + DeserializeOwned,
        S: Serialize,
    {
        let api = Api::<K>::namespaced(self.client.clone(), &object.namespace().unwrap_or_default());
        let metadata = json!({ "uid": object.meta().uid });
        let patch = json!({ "apiVersion": API_VERSION, "kind": K::kind(&()), "metadata": metadata, "status": status });
        let params = PatchParams::apply(FIELD_MANAGER).force();
        match api.patch_status(&object.name_any(), &params, &Patch::Apply(patch)).await {
            Ok(object) => Ok(object.resource_version()),
            // The object was deleted in the meantime.
            Err(kube::Error::Api(status)) if status.code == 404 => Ok(None),
            Err(error) => Err(ControllerError::Status(error)),
        }
    }

    /// Publishes an event about an object.
    pub async fn publish_event<K>(&self, object: &K, action: &str, kind: EventType, reason: &str, note: &str)
    where
        K: Resource<DynamicType = ()>,
    {
        let reason = reason.into();
        let note = Some(note.into());
        let action = action.into();
        let event = Event { type_: kind, reason, note, action, secondary: None };
        self.events.publish(event, &object.object_ref(&())).await;
    }

    /// Publishes a warning for each problem that was not reported yet.
    pub async fn warn_once(&self, object: &impl Resource<DynamicType = ()>, action: &str, problems: &[Problem]) {
        for problem in self.event_dedup.unreported(&object.uid().unwrap_or_default(), problems, now()) {
            self.publish_event(object, action, EventType::Warning, &problem.reason, &problem.message).await;
        }
    }
}

/// Removes the metrics of deleted objects, which are not reconciled any more. Runs until the watch ends. `retain`
/// receives a function that returns whether an object exists, by namespace and name.
pub(crate) async fn remove_metrics_of_deleted<K>(
    store: Store<K>,
    retain: impl Fn(&dyn Fn(&str, &str) -> bool),
    namespace: Option<String>,
) where
    K: Resource<DynamicType = ()> + Clone + 'static,
{
    if store.wait_until_ready().await.is_err() {
        return std::future::pending().await; // the watch has ended, and the process does
    }

    loop {
        tokio::time::sleep(METRICS_CLEANUP_INTERVAL).await;

        let existing: BTreeSet<_> =
            store.state().iter().map(|object| (object.namespace().unwrap_or_default(), object.name_any())).collect();
        // Objects of other namespaces are in the stores of other watches.
        let is_watched = |object_namespace: &str| namespace.as_ref().is_none_or(|watched| watched == object_namespace);
        retain(&|namespace, name| {
            !is_watched(namespace) || existing.contains(&(namespace.to_owned(), name.to_owned()))
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kubernetes::error_text::error_text;

    #[test]
    fn an_error_does_not_repeat_its_cause() {
        let error = ControllerError::Status(kube::Error::LinesCodecMaxLineLengthExceeded);
        assert_eq!(error_text(&error).matches("could not").count(), 1);
    }
}
