//! Carries out the plans of all preloads: creates and deletes Pods, and reports.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::channel::mpsc::UnboundedSender;
use futures::{StreamExt, stream};
use k8s_openapi::api::core::v1::{Pod, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use kube::api::{ListParams, PostParams};
use kube::runtime::events::EventType;
use kube::{Api, ResourceExt};
use tokio::task::JoinHandle;

use super::cluster::{Cluster, Table, Workload};
use super::node::Node;
use super::plan::plan;
use super::pod::{self, PullPod, Start};
use super::preload::{Preload, Preloads};
use super::reason::{Failure, Reason};
use super::report::{Reporter, report_of};
use super::spec::Settings;
use super::status::{self, PRELOADED, Summary, WORKING};
use super::tags::{Found, TagWatch};
use super::{Change, PASS_PAUSE, robot};
use crate::crd::preload::ImageStatus;
use crate::crd::{RegistryPreload, RegistryPreloadStatus};
use crate::kubernetes::error_text::error_text;
use crate::kubernetes::names::PRELOAD_LABEL;
use crate::kubernetes::requests::with_uid;
use crate::resources::leader_lookup::AdminClientCache;
use crate::runtime::clock::now;
use crate::runtime::operator::{Operator, RESYNC_INTERVAL};
use crate::runtime::problem::Problem;

const EVENT_ACTION: &str = "Preload";
const CONCURRENT_REQUESTS: usize = 16;
/// The time until the next pass while something waits for its time.
const TICK: Duration = Duration::from_secs(1);
/// A status is written at most this often, unless an image is new or has another state.
const STATUS_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct Controller {
    operator: Operator,
    settings: Option<Settings>,
    admin_clients: AdminClientCache,
    /// One table for each watched namespace.
    objects: Vec<Table<RegistryPreload>>,
    cluster: Cluster,
    preloads: Preloads,
    /// The task of each valid preload that follows its tags, by UID.
    tag_watches: BTreeMap<String, JoinHandle<()>>,
    found: UnboundedSender<Found>,
    /// One for each preload that has its robot, by UID.
    reporters: BTreeMap<String, Reporter>,
    /// Whether there may be pull secrets that no preload needs.
    has_orphans: bool,
    /// The tasks that each delete such a pull secret and its robot, by the name of the Secret.
    deletions: BTreeMap<String, JoinHandle<()>>,
}

impl Controller {
    pub fn new(operator: Operator, settings: Option<Settings>, watches: usize, found: UnboundedSender<Found>) -> Self {
        Self {
            operator,
            settings,
            admin_clients: AdminClientCache::default(),
            objects: (0..watches).map(|_| Table::default()).collect(),
            cluster: Cluster::default(),
            preloads: Preloads::new(),
            tag_watches: BTreeMap::new(),
            found,
            reporters: BTreeMap::new(),
            has_orphans: true,
            deletions: BTreeMap::new(),
        }
    }

    /// Returns whether the change needs a pass.
    pub fn observe(&mut self, change: Change) -> bool {
        match change {
            Change::Preload(watch, event) => self.objects[watch].apply(*event, |guarded| {
                let object = guarded.0.inspect_err(|error| tracing::warn!(%error, "could not read a preload")).ok()?;
                object.metadata.deletion_timestamp.is_none().then_some(object)
            }),
            Change::Node(event) => self.cluster.nodes.apply(*event, |node| Some(Node::of(node))),
            Change::Workload(event) => self.cluster.workloads.apply(*event, Workload::of),
            Change::Pull(event) => self.cluster.pulls.apply(*event, |pod| Some(PullPod::of(&pod))),
            Change::Tags(Found { preload, generation, source }) => match self.preloads.get_mut(&preload) {
                Some(known)
                    if known.object.metadata.generation == generation && known.source.as_ref() != Some(&source) =>
                {
                    known.source = Some(source);
                    true
                }
                _ => false,
            },
            Change::Error(_) => false,
        }
    }

    /// Returns the time until the next pass, if nothing changes.
    pub async fn pass(&mut self) -> Duration {
        // With a part of the objects, it would delete Pods and Secrets that are needed.
        if !self.objects.iter().all(|table| table.is_listed) || (self.settings.is_some() && !self.cluster.is_listed()) {
            return RESYNC_INTERVAL;
        }

        self.track_objects();
        let mut plan = plan(&self.cluster, &mut self.preloads, now());
        let mut pause = if plan.has_pause { TICK } else { RESYNC_INTERVAL };

        if let Some(namespace) = self.settings.as_ref().map(|settings| settings.namespace.clone()) {
            let pods = Api::<Pod>::namespaced(self.operator.client.clone(), &namespace);
            if !plan.start.is_empty() || !plan.delete.is_empty() {
                pause = TICK;
            }

            self.create(&pods, &plan.start).await;
            if self.delete(&pods, &plan.delete).await {
                pause = PASS_PAUSE;
            }

            if self.has_orphans {
                match self.delete_orphans(&namespace).await {
                    Ok(()) => self.has_orphans = false,
                    Err(error) => {
                        tracing::warn!(error = error_text(&error), "could not list the pull secrets of preloads");
                    }
                }
            }
        }

        for (uid, preload) in &mut self.preloads {
            if !report(&self.operator, preload, plan.summaries.remove(uid)).await {
                pause = pause.min(TICK);
            }
        }

        self.update_reporters();
        pause
    }

    /// The registry gets what the status says.
    fn update_reporters(&mut self) {
        self.reporters.retain(|uid, _| self.preloads.contains_key(uid));
        for (uid, preload) in &self.preloads {
            let Some((spec, _)) = preload.inputs() else { continue };
            let report = report_of(&spec.tags, &preload.written.images);
            if let Some(reporter) = self.reporters.get(uid) {
                reporter.update(report);
            } else {
                let reporter =
                    Reporter::start(self.operator.clone(), self.admin_clients.clone(), preload.object.clone(), report);
                self.reporters.insert(uid.clone(), reporter);
            }
        }
    }

    /// Makes `preloads` and their tasks match the objects.
    fn track_objects(&mut self) {
        let mut deleted = std::mem::take(&mut self.preloads);
        let settings = self.settings.as_ref();
        for (uid, object) in self.objects.iter().flat_map(Table::rows) {
            let mut preload = deleted.remove(uid).unwrap_or_else(|| Preload::new(object.clone(), settings));
            if preload.object.metadata.generation != object.metadata.generation {
                preload.change(object.clone(), settings);
                if let Some(task) = self.tag_watches.remove(uid) {
                    task.abort();
                }
            }

            if let (Ok(spec), Some(settings)) = (&preload.spec, settings)
                && !self.tag_watches.contains_key(uid)
            {
                let watch = TagWatch {
                    operator: self.operator.clone(),
                    admin_clients: self.admin_clients.clone(),
                    secrets: Api::namespaced(self.operator.client.clone(), &settings.namespace),
                    object: object.clone(),
                    spec: spec.clone(),
                    found: self.found.clone(),
                };
                self.tag_watches.insert(uid.clone(), tokio::spawn(watch.run()));
            }

            self.preloads.insert(uid.clone(), preload);
        }

        for (uid, Preload { object, .. }) in deleted {
            self.operator.metrics.forget_preload(&object.namespace().unwrap_or_default(), &object.name_any());
            self.has_orphans = true;
            if let Some(task) = self.tag_watches.remove(&uid) {
                task.abort();
            }
        }
    }

    async fn create(&mut self, pods: &Api<Pod>, starts: &[Start]) {
        let Some(settings) = &self.settings else { return };
        let preloads = &self.preloads;
        let requests = starts.iter().filter_map(|start| {
            let (spec, source) = preloads.get(&start.preload)?.inputs()?;
            let pod = pod::build(start, spec, source, settings);
            Some(async move { (start, create_pod(pods, pod).await) })
        });
        let results: Vec<_> = stream::iter(requests).buffer_unordered(CONCURRENT_REQUESTS).collect().await;

        for (start, result) in results {
            match result {
                // The next pass must count it, even if the watch lags behind.
                Ok((uid, pod)) => {
                    self.cluster.pulls.insert(uid, pod);
                }
                Err(error) => {
                    self.operator.metrics.preload_pulls.with_label_values(&["failed"]).inc();
                    if let Some(preload) = self.preloads.get_mut(&start.preload) {
                        let progress = preload.progress.entry(start.image.name()).or_default();
                        let failure = Failure { reason: Reason::FailedCreate, cause: error_text(&error) };
                        progress.fail(start.key, failure, now());
                    }
                }
            }
        }
    }

    /// Returns whether a node has become free.
    async fn delete(&mut self, pods: &Api<Pod>, unwanted: &[(String, PullPod)]) -> bool {
        let requests = unwanted.iter().map(|(uid, pod)| async move {
            // Nothing runs in the Pod, and a dead node would never confirm its end.
            (uid, pod, pods.delete(&pod.name, &with_uid(uid).grace_period(0)).await.map(drop))
        });
        let results: Vec<_> = stream::iter(requests).buffer_unordered(CONCURRENT_REQUESTS).collect().await;

        let mut is_any_gone = false;
        for (uid, pod, result) in results {
            match result {
                Ok(()) => {
                    let result = match pod.outcome {
                        Some(Ok(())) => "done",
                        Some(Err(_)) => "failed",
                        None => "canceled",
                    };
                    self.operator.metrics.preload_pulls.with_label_values(&[result]).inc();
                }
                // It is gone, or another Pod has its name.
                Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => {}
                Err(error) => {
                    tracing::warn!(pod = pod.name, error = error_text(&error), "could not delete the Pod of a preload");
                    continue;
                }
            }

            is_any_gone |= self.cluster.pulls.remove(uid);
        }

        is_any_gone
    }

    async fn delete_orphans(&mut self, namespace: &str) -> kube::Result<()> {
        self.deletions.retain(|_, task| !task.is_finished());
        let secrets = Api::<Secret>::namespaced(self.operator.client.clone(), namespace);
        for secret in secrets.list_metadata(&ListParams::default().labels(PRELOAD_LABEL)).await?.items {
            if !secret.labels().get(PRELOAD_LABEL).is_some_and(|uid| self.preloads.contains_key(uid)) {
                self.deletions.entry(secret.name_any()).or_insert_with(|| {
                    tokio::spawn(robot::delete_with_secret(self.operator.clone(), self.admin_clients.clone(), secret))
                });
            }
        }
        Ok(())
    }
}

async fn create_pod(pods: &Api<Pod>, pod: serde_json::Value) -> kube::Result<(String, PullPod)> {
    let pod: Pod = serde_json::from_value(pod).map_err(kube::Error::SerdeError)?;
    let created = pods.create(&PostParams::default(), &pod).await?;
    Ok((created.uid().unwrap_or_default(), PullPod::of(&created)))
}

/// Updates the metrics and the status, and publishes events. Returns whether the API server has the current status.
async fn report(operator: &Operator, preload: &mut Preload, summary: Option<Summary>) -> bool {
    let status = status::status(preload, summary, &Time(Timestamp::now()));
    let object = &preload.object;
    let before = &preload.written;

    let sum = |count: fn(&ImageStatus) -> i32| status.images.iter().map(|image| i64::from(count(image))).sum::<i64>();
    let nodes = [sum(|image| image.desired_nodes), sum(|image| image.preloaded_nodes)];
    operator.metrics.preload(&object.namespace().unwrap_or_default(), &object.name_any(), nodes);

    if status == *before {
        return true;
    }
    let is_known =
        |image: &ImageStatus| before.images.iter().any(|old| old.image == image.image && old.state == image.state);
    let is_urgent = !status.images.iter().all(is_known);
    if !is_urgent && preload.written_at.is_some_and(|at| now() < at + STATUS_INTERVAL) {
        return false;
    }

    preload.written_at = Some(now());
    if let Err(error) = operator.write_status(object, &status).await {
        tracing::warn!(name = object.name_any(), error = error_text(&error), "could not write the status of a preload");
        return false;
    }

    for image in &status.images {
        if image.state == PRELOADED && image.desired_nodes > 0 && !is_known(image) {
            operator.publish_event(object, EVENT_ACTION, EventType::Normal, PRELOADED, &status::sentence(image)).await;
        }
    }
    operator.warn_once(object, EVENT_ACTION, problem(&status).as_slice()).await;

    preload.written = status;
    true
}

fn problem(status: &RegistryPreloadStatus) -> Option<Problem> {
    let ready = status.conditions.iter().find(|condition| condition.type_ == "Ready")?;
    (ready.status != "True" && ready.reason != WORKING)
        .then(|| Problem::of_reason(&ready.reason, ready.message.clone()))
}
