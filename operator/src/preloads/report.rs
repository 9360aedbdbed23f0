//! Tells the registry how far a preload is, so that CI can wait for it without access to Kubernetes.

use std::time::Duration;

use kube::ResourceExt;
use roadstead_api::preloads::ReportPreload;
use roadstead_protocol::preload::{PreloadProgress, PreloadReport};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::robot::robot_name;
use super::status::PRELOADED;
use crate::crd::RegistryPreload;
use crate::crd::preload::ImageStatus;
use crate::resources::leader_lookup::{AdminClientCache, Unavailable};
use crate::resources::membership::{self, RegistryRef};
use crate::runtime::operator::Operator;
use crate::runtime::reconcile_error::ReconcileError;

/// A restored registry has an older report, and one below feature level 13 has refused it.
const REPEAT_INTERVAL: Duration = Duration::from_mins(2);
/// After a failure that may pass.
const RETRY_DELAY: Duration = Duration::from_secs(3);

/// Sends the latest report of one preload, until it is dropped.
pub struct Reporter {
    latest: watch::Sender<PreloadReport>,
    _task: JoinSet<()>,
}

pub fn report_of(tags: &[String], images: &[ImageStatus]) -> PreloadReport {
    let progress = |image: &ImageStatus| PreloadProgress {
        done: image.state == PRELOADED,
        desired_nodes: image.desired_nodes.unsigned_abs(),
        preloaded_nodes: image.preloaded_nodes.unsigned_abs(),
    };
    PreloadReport {
        tags: tags.to_vec(),
        images: images.iter().map(|image| (image.image.clone(), progress(image))).collect(),
    }
}

impl Reporter {
    pub fn start(
        operator: Operator,
        admin_clients: AdminClientCache,
        object: RegistryPreload,
        first: PreloadReport,
    ) -> Self {
        let (latest, mut changes) = watch::channel(first);
        let mut task = JoinSet::new();
        task.spawn(async move {
            loop {
                let report = changes.borrow_and_update().clone();
                let error = Box::pin(send(&operator, &admin_clients, &object, &report)).await.err();
                if let Some(error) = &error {
                    tracing::debug!(
                        name = object.name_any(),
                        error = error.message,
                        "could not report a preload to its registry"
                    );
                }

                let may_pass = error.is_some_and(|error| error.reason != "Refused");
                drop(
                    tokio::time::timeout(if may_pass { RETRY_DELAY } else { REPEAT_INTERVAL }, changes.changed()).await,
                );
            }
        });
        Self { latest, _task: task }
    }

    pub fn update(&self, report: PreloadReport) {
        if *self.latest.borrow() != report {
            self.latest.send_replace(report);
        }
    }
}

async fn send(
    operator: &Operator,
    admin_clients: &AdminClientCache,
    object: &RegistryPreload,
    report: &PreloadReport,
) -> Result<(), ReconcileError> {
    let namespace = object.namespace().unwrap_or_default();
    let named = RegistryRef::of(&namespace, &object.spec.registry);
    let client = membership::connect(operator, admin_clients, named, true).await.map_err(Unavailable::into_error)?;
    client.send(ReportPreload { robot: robot_name(&client, object) }, report).await
}
