//! Watches Registries and their objects, and reconciles a Registry after every change.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use k8s_openapi::api::apps::v1::{Deployment, StatefulSet};
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Secret, Service};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::ResourceExt;
use kube::core::PartialObjectMeta;
use kube::runtime::controller::{Action, Controller};
use kube::runtime::reflector::ObjectRef;
use kube::runtime::{Config, watcher};

use super::build::OperatorConfig;
use super::history::History;
use super::rollout_queue::RolloutQueue;
use crate::crd::Registry;
use crate::kubernetes::error_text::error_text;
use crate::kubernetes::names::REGISTRY_LABEL;
use crate::kubernetes::requests::{WATCH_PAGE_SIZE, api};
use crate::runtime::clock::now;
use crate::runtime::namespace_limit::busy_retry;
use crate::runtime::operator::{BLOCKED_RETRY, ControllerError, Operator, RESYNC_INTERVAL, remove_metrics_of_deleted};
use crate::runtime::problem::Problem;
use crate::runtime::shutdown;
use crate::runtime::watch_errors::WatchErrors;

/// The action of events about a Registry.
pub(super) const EVENT_ACTION: &str = "Reconcile";
/// The maximum time between two failing reconciliations.
pub(super) const MAX_FAILURE_RETRY: Duration = Duration::from_mins(1);

const RECONCILIATION_TIMEOUT: Duration = Duration::from_mins(2);
const MAX_CONCURRENT_RECONCILIATIONS: u16 = 32;
/// How often the operator checks after its start whether every Registry was reconciled.
const STARTUP_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The controller only watches the metadata of Registries, to save memory. Each reconciliation reads the whole object.
pub(super) type Watched = PartialObjectMeta<Registry>;

/// Reconciles Registries. Clones share everything.
#[derive(Clone)]
#[allow(missing_debug_implementations, reason = "a client of the API server has none")]
pub struct Reconciler {
    pub operator: Operator,
    pub rollouts: Arc<RolloutQueue>,
    pub(super) settings: OperatorConfig,
    pub(super) history: History,
}

impl Reconciler {
    pub fn new(operator: Operator, settings: OperatorConfig) -> Self {
        let rollouts = Arc::new(RolloutQueue::new(now()));
        Self { operator, rollouts, settings, history: History::default() }
    }
}

/// Runs until SIGTERM, for one namespace or for all.
pub async fn run(reconciler: Reconciler, namespace: Option<String>) {
    let client = reconciler.operator.client.clone();
    let watched_namespace = namespace.as_ref();
    let unlabeled = watcher::Config::default().page_size(WATCH_PAGE_SIZE);
    let labeled = unlabeled.clone().labels(REGISTRY_LABEL);
    let metrics = reconciler.operator.metrics.clone();
    let errors = WatchErrors::new("registries", &metrics);
    let controller = Controller::new(api::<Watched>(&client, watched_namespace), unlabeled);

    let rollouts = Arc::clone(&reconciler.rollouts);
    let store = controller.store();
    let startup = async {
        if store.wait_until_ready().await.is_ok() {
            while !store.state().iter().all(|registry| rollouts.was_reconciled(&registry.uid().unwrap_or_default())) {
                tokio::time::sleep(STARTUP_POLL_INTERVAL).await;
            }
            rollouts.complete_watch();
        }
        std::future::pending::<()>().await;
    };

    let metrics_cleanup =
        remove_metrics_of_deleted(controller.store(), |exists| metrics.retain_registries(exists), namespace.clone());

    let config = Config::default().debounce(Duration::from_millis(100)).concurrency(MAX_CONCURRENT_RECONCILIATIONS);
    let reconciliations = controller
        .with_config(config)
        .owns(api::<StatefulSet>(&client, watched_namespace), labeled.clone())
        .owns(api::<Deployment>(&client, watched_namespace), labeled.clone())
        .owns(api::<Service>(&client, watched_namespace), labeled.clone())
        .owns(api::<ConfigMap>(&client, watched_namespace), labeled.clone())
        // Some Secrets have no owner, since they outlive the Registry.
        .watches(api::<PartialObjectMeta<Secret>>(&client, watched_namespace), labeled.clone(), labeled_registry)
        .owns(api::<NetworkPolicy>(&client, watched_namespace), labeled.clone())
        .owns(api::<PodDisruptionBudget>(&client, watched_namespace), labeled.clone())
        .watches(api::<PartialObjectMeta<Pod>>(&client, watched_namespace), labeled, labeled_registry)
        .reconcile_all_on(reconciler.rollouts.freed())
        .graceful_shutdown_on(shutdown::requested())
        .run(reconcile, error_policy, Arc::new(reconciler))
        .for_each(|result| {
            errors.report(result.err());
            std::future::ready(())
        });

    tokio::select! { () = reconciliations => {}, () = metrics_cleanup => {}, () = startup => {} }
}

/// The Registry that the label of an object names.
#[allow(clippy::needless_pass_by_value, reason = "the controller passes the object")]
fn labeled_registry(object: impl ResourceExt) -> Option<ObjectRef<Watched>> {
    let name = object.labels().get(REGISTRY_LABEL)?;
    Some(ObjectRef::new(name).within(&object.namespace()?))
}

async fn reconcile(watched: Arc<Watched>, reconciler: Arc<Reconciler>) -> Result<Action, ControllerError> {
    let operator = &reconciler.operator;
    let Some(_slot) = operator.namespace_limit.acquire(&watched.namespace().unwrap_or_default()) else {
        return Ok(Action::requeue(busy_retry()));
    };

    let started = now();
    let reconciliation = tokio::time::timeout(RECONCILIATION_TIMEOUT, Box::pin(reconciler.reconcile(&watched))).await;
    let result = reconciliation.unwrap_or(Err(ControllerError::TimedOut));

    let uid = watched.uid().unwrap_or_default();
    reconciler.rollouts.note_reconciled(&uid);
    let label = if result.is_ok() { "done" } else { "failed" };
    operator.metrics.reconciliations.with_label_values(&[label]).observe(started.elapsed().as_secs_f64());

    if let Err(error) = &result {
        // Without a result there is no status to write: only an event can tell users.
        operator.warn_once(&*watched, EVENT_ACTION, &[Problem::of_error("LookFailed", &error_text(error))]).await;
    }
    result
}

fn error_policy(watched: Arc<Watched>, error: &ControllerError, reconciler: Arc<Reconciler>) -> Action {
    let operator = &reconciler.operator;
    let registry = watched.name_any();
    let namespace = watched.namespace();
    tracing::warn!(registry, namespace, error = error_text(error), "could not reconcile a Registry");
    let min = if matches!(error, ControllerError::Unreadable(_)) { RESYNC_INTERVAL } else { BLOCKED_RETRY };
    let uid = watched.uid().unwrap_or_default();
    Action::requeue(operator.backoff.delay(&uid, Some(error_text(error)), min, MAX_FAILURE_RETRY, now()))
}
