//! Reads all workloads of the cluster, in pages, since a cluster may have many thousands of pods.

use std::fmt::Debug;

use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, StatefulSet};
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, ListParams};
use kube::{Client, Resource};
use serde::de::DeserializeOwned;

use super::images::UsedImages;

const WORKLOAD_PAGE_SIZE: u32 = 200;

/// Visits all objects of a kind.
async fn visit_all<K>(client: &Client, mut visit: impl FnMut(&K)) -> Result<(), kube::Error>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned,
{
    let api = Api::<K>::all(client.clone());
    let mut parameters = ListParams::default().limit(WORKLOAD_PAGE_SIZE);
    loop {
        let page = api.list(&parameters).await?;
        page.items.iter().for_each(&mut visit);
        match page.metadata.continue_.filter(|token| !token.is_empty()) {
            Some(token) => parameters = parameters.continue_token(&token),
            None => return Ok(()),
        }
    }
}

/// Finds the images that the workloads of the cluster use.
pub async fn collect(client: &Client) -> Result<UsedImages, kube::Error> {
    let mut images = UsedImages::default();
    visit_all::<Pod>(client, |pod| images.add_pod(pod)).await?;
    visit_all::<Deployment>(client, |workload| {
        let spec = workload.spec.as_ref().and_then(|spec| spec.template.spec.as_ref());
        images.add_template("Deployment", &workload.metadata, spec);
    })
    .await?;
    visit_all::<StatefulSet>(client, |workload| {
        let spec = workload.spec.as_ref().and_then(|spec| spec.template.spec.as_ref());
        images.add_template("StatefulSet", &workload.metadata, spec);
    })
    .await?;
    visit_all::<DaemonSet>(client, |workload| {
        let spec = workload.spec.as_ref().and_then(|spec| spec.template.spec.as_ref());
        images.add_template("DaemonSet", &workload.metadata, spec);
    })
    .await?;
    visit_all::<CronJob>(client, |workload| {
        let template = workload.spec.as_ref().and_then(|spec| spec.job_template.spec.as_ref());
        images.add_template("CronJob", &workload.metadata, template.and_then(|job| job.template.spec.as_ref()));
    })
    .await?;
    visit_all::<Job>(client, |workload| {
        let spec =
            workload.spec.as_ref().filter(|_| !is_finished(workload)).and_then(|spec| spec.template.spec.as_ref());
        images.add_template("Job", &workload.metadata, spec);
    })
    .await?;
    Ok(images)
}

/// A finished Job stays for its logs, and never starts its image again. `completionTime` would miss those that failed
/// (Kubernetes API reference, `JobStatus`).
fn is_finished(job: &Job) -> bool {
    let mut conditions = job.status.iter().flat_map(|status| status.conditions.iter().flatten());
    conditions.any(|condition| matches!(condition.type_.as_str(), "Complete" | "Failed") && condition.status == "True")
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_job_uses_its_image_until_it_has_completed_or_failed() {
        for (kind, status, expected) in [
            ("Complete", "True", true),
            ("Failed", "True", true),
            ("Failed", "False", false),
            ("Suspended", "True", false),
        ] {
            let job = serde_json::json!({ "status": { "conditions": [{ "type": kind, "status": status }] } });
            assert_eq!(is_finished(&serde_json::from_value(job).unwrap()), expected, "{kind}={status}");
        }
    }
}
