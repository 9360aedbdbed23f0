//! Reconciles `RegistryPreload`: makes Kubernetes nodes pull images before Pods need them.
//!
//! One loop serves all preloads, since they take turns on each node. It watches the cluster (`cluster`) and the registries (`tags`),
//! lets `plan` decide, and `controller` creates the Pods (`pod`) and writes the `status`, of which the registry gets a `report`.

mod cluster;
mod controller;
mod image_names;
mod node;
mod plan;
mod pod;
mod preload;
mod progress;
mod reason;
mod report;
mod robot;
mod spec;
mod status;
mod tags;

use std::fmt::Debug;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::{self, LocalBoxStream};
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::core::DeserializeGuard;
use kube::runtime::WatchStreamExt;
use kube::runtime::controller::Error::QueueError;
use kube::runtime::watcher::{self, Config, Event};
use kube::{Api, Resource};
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use crate::crd::RegistryPreload;
use crate::kubernetes::names::PRELOAD_LABEL;
use crate::kubernetes::requests::{WATCH_PAGE_SIZE, api};
use crate::runtime::operator::{BLOCKED_RETRY, ControllerError, Operator};
use crate::runtime::watch_errors::WatchErrors;
use controller::Controller;
pub use spec::Settings;
use tags::Found;

/// The least time between two passes, in which changes gather.
const PASS_PAUSE: Duration = Duration::from_millis(100);
const PASS_TIMEOUT: Duration = Duration::from_mins(2);
/// The Pods of a large cluster change all the time, so they wait longer for a pass.
const WORKLOAD_DELAY: Duration = Duration::from_secs(2);
const WORKLOAD_PAGE_SIZE: u32 = 200;

enum Change {
    /// With the number of its watch.
    Preload(usize, Box<Event<DeserializeGuard<RegistryPreload>>>),
    Node(Box<Event<Node>>),
    Workload(Box<Event<Pod>>),
    Pull(Box<Event<Pod>>),
    Tags(Found),
    Error(Box<watcher::Error>),
}

fn watch<K>(
    api: Api<K>,
    config: Config,
    change: impl Fn(Box<Event<K>>) -> Change + 'static,
) -> LocalBoxStream<'static, Change>
where
    K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
{
    let events = watcher::watcher(api, config).default_backoff();
    events
        .map(move |result| match result {
            Ok(event) => change(Box::new(event)),
            Err(error) => Change::Error(Box::new(error)),
        })
        .boxed_local()
}

/// Runs as long as the operator. Without `settings`, it watches only the preloads, and reports that they are not enabled. An empty list
/// of namespaces means all.
pub async fn run(operator: Operator, settings: Option<Settings>, namespaces: &[String]) {
    let client = operator.client.clone();
    let errors = WatchErrors::new("preloads", &operator.metrics);
    let pages = || Config::default().page_size(WATCH_PAGE_SIZE);
    let watched: Vec<Option<&String>> =
        if namespaces.is_empty() { vec![None] } else { namespaces.iter().map(Some).collect() };

    let (sender, found) = futures::channel::mpsc::unbounded();
    let mut streams = vec![found.map(Change::Tags).boxed_local()];
    for (number, namespace) in watched.iter().copied().enumerate() {
        let preloads = api::<DeserializeGuard<RegistryPreload>>(&client, namespace);
        streams.push(watch(preloads, pages(), move |event| Change::Preload(number, event)));
    }

    if let Some(settings) = &settings {
        let workloads = Config::default()
            .page_size(WORKLOAD_PAGE_SIZE)
            .labels(&format!("!{PRELOAD_LABEL}"))
            .fields("status.phase!=Succeeded,status.phase!=Failed");
        let pulls = Api::<Pod>::namespaced(client.clone(), &settings.namespace);
        streams.push(watch(Api::<Node>::all(client.clone()), pages(), Change::Node));
        streams.push(watch(Api::<Pod>::all(client.clone()), workloads, Change::Workload));
        streams.push(watch(pulls, pages().labels(PRELOAD_LABEL), Change::Pull));
    }

    let mut changes = stream::select_all(streams);
    let mut controller = Controller::new(operator, settings, watched.len(), sender);
    let mut due = Instant::now();
    loop {
        tokio::select! {
            Some(change) = changes.next() => {
                let delay = if matches!(change, Change::Workload(_)) { WORKLOAD_DELAY } else { PASS_PAUSE };
                if let Change::Error(error) = change {
                    errors.report::<ControllerError>(Some(QueueError(*error)));
                } else if controller.observe(change) {
                    due = due.min(Instant::now() + delay);
                }
            }
            () = tokio::time::sleep_until(due) => {
                let pause = tokio::time::timeout(PASS_TIMEOUT, Box::pin(controller.pass())).await;
                due = Instant::now() + pause.unwrap_or(BLOCKED_RETRY);
            }
        }
    }
}

#[cfg(test)]
mod tests;
