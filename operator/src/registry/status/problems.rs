//! The problems of a registry, which are shown in conditions and events. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use kube::ResourceExt;
use serde_json::Value;

use super::advice::{for_rejected_pods, why_pod_waits};
use super::conditions::quorum;
use super::workloads::{pods_of_clients, replica_failure, workload};
use super::{Findings, exposure, restore, storage};
use crate::crd::Registry;
use crate::kubernetes::names::{Component, Names};
use crate::kubernetes::pod_state::{is_ready, killed_for_memory};
use crate::registry::observe::{Class, Observed, is_unprovisioned};
use crate::registry::plan::IndexState;
use crate::registry::plan::hold::Hold;
use crate::runtime::problem::Problem;

// Within these times a state is no problem, so a normal rollout causes no warnings.
/// Pods restart one after the other.
const RESTART_GRACE: Duration = Duration::from_mins(2);
/// The index elects a leader.
const ELECTION_GRACE: Duration = Duration::from_secs(20);
/// The scheduler places a pod.
const SCHEDULING_GRACE: Duration = Duration::from_secs(10);

/// All problems, the most severe first.
pub fn problems(registry: &Registry, observed: &Observed, found: &Findings<'_>) -> Vec<Problem> {
    let if_it_lasts = |grace_period: Duration, reason: &str, why: Option<String>| {
        why.map(|why| Problem::of_reason(reason, why).with_grace_period(grace_period))
    };

    let mut problems: Vec<Problem> =
        found.validation_errors.iter().map(|problem| Problem::new(problem.reason, problem.message.clone())).collect();
    problems.extend(found.hold.as_ref().map(held_back));
    problems.extend(if_it_lasts(SCHEDULING_GRACE, "ClaimMissing", storage::missing_claim(registry, observed)));
    problems.extend(if_it_lasts(RESTART_GRACE, "ClaimNotBound", storage::unbound_claim(observed)));

    problems.extend(found.view.and_then(lost_quorum));
    problems.extend(storage::failure(registry, observed).map(|(pod, why)| {
        Problem::without_numbers("StoreFails", "", &why, format!("{pod} cannot use the object storage: {why}"))
            .with_grace_period(ELECTION_GRACE)
    }));

    problems.extend(if_it_lasts(ELECTION_GRACE, "IndexDiskSlow", slow_disks(observed)));
    problems.extend(if_it_lasts(SCHEDULING_GRACE, "FailedCreate", rejected_pods(registry, observed)));
    problems.extend(if_it_lasts(RESTART_GRACE, "NodesUnwell", found.view.and_then(unhealthy_nodes)));
    problems.extend(
        missing_storage_class(observed)
            .map(|why| Problem::new("StorageClassMissing", why).with_grace_period(SCHEDULING_GRACE)),
    );
    problems.extend(if_it_lasts(SCHEDULING_GRACE, "ProvisioningFailed", missing_volume(observed)));

    problems.extend(found.failed.iter().map(|why| Problem::of_error("ApplyFailed", why)));
    let certificates = found.certificates.as_ref().err();
    problems.extend(certificates.map(|why| Problem::of_error("CertificatesFailed", why)));
    problems.extend(found.unusable_trust.iter().map(|why| Problem::new("TrustUnreadable", why)));

    problems.extend(found.plan.refused.iter().map(|(action, refusal)| {
        let what = format!("{action} {}", refusal.guard);
        let problem = Problem::without_numbers("Refused", &what, &refusal.why, format!("cannot {action}: {refusal}"));
        if refusal.is_temporary { problem.with_grace_period(RESTART_GRACE) } else { problem }
    }));
    problems.extend(
        found.step_failed.iter().map(|(step, why)| Problem::without_numbers("StepFailed", step, why, why.clone())),
    );

    if let (true, Err(why)) = (registry.spec.configures_nodes(), &found.may_configure_nodes) {
        problems.push(Problem::new("NodesNotAllowed", why));
    }
    problems.extend(observed.mirror_problems.values().next().map(|why| {
        Problem::without_numbers("MirrorsRefused", "", why, format!("spec.mirrors is not in force: {why}"))
            .with_grace_period(ELECTION_GRACE)
    }));
    problems.extend(observed.login_problems.values().next().map(|why| {
        Problem::without_numbers("LoginsFail", "", why, format!("spec.access does not work: {why}"))
            .with_grace_period(ELECTION_GRACE)
    }));

    problems.extend(restore::why_skipped(registry, found).map(|why| Problem::new("NothingRestored", why)));
    problems.extend(found.missing_kinds.iter().map(|why| Problem::new("KindMissing", why)));

    let killed = observed.pods.iter().filter_map(|pod| Some((pod.name_any(), killed_for_memory(pod, observed.at)?)));
    problems.extend(killed.take(1).map(|(pod, why)| Problem::of_reason("OOMKilled", format!("{pod}: {why}"))));
    problems.extend(if_it_lasts(SCHEDULING_GRACE, "PodsUnwell", unready_pods(registry, observed)));
    problems.extend(exposure::problems(registry, observed));

    problems
}

fn held_back(hold: &Hold) -> Problem {
    let problem = Problem::new(hold.reason(), hold.message());
    if hold.is_temporary() { problem.with_grace_period(RESTART_GRACE) } else { problem }
}

/// A claim whose storage class does not exist, so that no volume is provisioned.
fn missing_storage_class(observed: &Observed) -> Option<String> {
    observed.claims.iter().filter(|claim| is_unprovisioned(claim)).find_map(|claim| {
        let name = claim.name_any();
        let class = claim.spec.as_ref().and_then(|spec| spec.storage_class_name.as_ref());
        let fields = "storageClassName of the volume in the spec";
        match class {
            Some(class) if observed.classes.get(class) == Some(&Class::Missing) => Some(format!(
                "the PersistentVolumeClaim {name} asks for the StorageClass {class}, which does not exist: correct {fields}, or create the class"
            )),
            Some(_) => None,
            None => Some(format!(
                "the PersistentVolumeClaim {name} has no StorageClass, and the cluster has no default class: set {fields}"
            )),
        }
    })
}

/// A claim whose class exists but provisions no volume, with the message of the provisioner.
fn missing_volume(observed: &Observed) -> Option<String> {
    let unprovisioned = observed.claims.iter().filter(|claim| is_unprovisioned(claim)).map(ResourceExt::name_any);
    unprovisioned.into_iter().find_map(|claim| {
        let event = observed.events.get(&("PersistentVolumeClaim".to_owned(), claim.clone()))?;
        Some(format!("the PersistentVolumeClaim {claim} has no volume: {event}"))
    })
}

/// Why the pods of a workload are not created: a quota or an admission rule rejects them. A Deployment reports it in a
/// condition, a StatefulSet in an event.
fn rejected_pods(registry: &Registry, observed: &Observed) -> Option<String> {
    let names = Names::of(registry);
    let deployment_failure = || {
        let live = workload(registry, observed)?;
        let failure = replica_failure(&live)?;
        let field_of = |key: &str| failure[key].as_str().unwrap_or_default().to_owned();
        Some((names.registry(), "spec.pods", format!("{}: {}", field_of("reason"), field_of("message"))))
    };

    let set = names.stateful_set(registry);
    let set_failure = || {
        let event = observed.events.get(&("StatefulSet".to_owned(), set.clone()))?;
        let field = if registry.spec.is_single() { "spec.pods" } else { "spec.index.pods" };
        event.starts_with("Failed").then(|| (set.clone(), field, event.clone()))
    };

    let (workload, field, why) = set_failure().or_else(deployment_failure)?;
    let solution = for_rejected_pods(&why, field).map(|advice| format!("; {advice}")).unwrap_or_default();
    Some(format!("pods of {workload} cannot be created: {why}{solution}"))
}

/// A bootstrapped cluster without a leader.
fn lost_quorum(view: &IndexState) -> Option<Problem> {
    if !view.is_bootstrapped || view.leader().is_some() {
        return None;
    }
    let quorum = quorum(view);
    Some(Problem::of_reason(&quorum.reason, quorum.message).with_grace_period(ELECTION_GRACE))
}

fn slow_disks(observed: &Observed) -> Option<String> {
    let reports: Vec<_> = observed.slow_disks.iter().map(|(pod, why)| format!("{pod}: {why}")).collect();
    (!reports.is_empty()).then(|| format!("{}; give the index faster volumes", reports.join("; ")))
}

/// Desired index nodes that are not healthy.
fn unhealthy_nodes(view: &IndexState) -> Option<String> {
    if !view.is_bootstrapped || view.leader().is_none() {
        return None; // `lost_quorum` reports this
    }
    let why = |ordinal: u32| match view.member_of(ordinal) {
        Some(member) => view.check_health(member).err(),
        None => Some(format!("index node {ordinal} is not a member yet")),
    };
    let all: Vec<String> = (0..view.wanted).filter_map(why).collect();
    (!all.is_empty()).then(|| all.join("; "))
}

/// Why pods do not run, or why a new revision of the pods that serve clients does not become ready.
fn unready_pods(registry: &Registry, observed: &Observed) -> Option<String> {
    let live = workload(registry, observed)?;
    let names = Names::of(registry);
    let pods = pods_of_clients(registry, observed).into_iter().chain(observed.pods_of(&names, Component::Index));

    let mut why: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for pod in pods.filter(|pod| !is_ready(pod)) {
        let event = || observed.events.get(&("Pod".to_owned(), pod.name_any())).cloned();
        if let Some(reason) = why_pod_waits(pod).or_else(event) {
            why.entry(reason).or_default().push(pod.name_any());
        }
    }
    let why = why.into_iter().map(|(why, pods)| format!("{}: {why}", pods.join(", ")));

    let conditions = live.pointer("/status/conditions").and_then(Value::as_array);
    let is_late = conditions
        .into_iter()
        .flatten()
        .any(|condition| condition["type"] == "Progressing" && condition["reason"] == "ProgressDeadlineExceeded");
    let late_rollout =
        is_late.then(|| "the new revision of the pods that serve clients does not become ready".to_owned());

    let all: Vec<String> = late_rollout.into_iter().chain(why).collect();
    (!all.is_empty()).then(|| all.join("; "))
}
