//! The conditions of a Registry. Each one describes the observed state, not the desired one. Pure.

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::Value;

use super::advice::why_pod_waits;
use super::spread::spread;
use super::workloads::{pods_of_clients, workload};
use super::{ConditionDraft, Findings, restore, scanning, storage};
use crate::crd::Registry;
use crate::kubernetes::names::{Component, Names};
use crate::nodes::objects;
use crate::registry::certificates::{copies, in_use};
use crate::registry::observe::Observed;
use crate::registry::plan::{self, IndexState};
use crate::runtime::problem::Problem;

/// Reasons of problems that explain why a registry does not start. `Ready` shows them instead of the missing pods.
const ROOT_CAUSE_REASONS: [&str; 9] = [
    "ImageTooOld",
    "ClaimMissing",
    "StoreFails",
    "FailedCreate",
    "StorageClassMissing",
    "ProvisioningFailed",
    "ClaimNotBound",
    "ApplyFailed",
    "CertificatesFailed",
];

/// Further input for the conditions.
#[derive(Clone, Copy, Debug)]
pub struct ConditionContext<'a> {
    /// The ready and the desired number of pods that serve clients.
    pub ready: i32,
    pub wanted: i32,
    pub now: &'a Time,
}

/// All conditions, in the order in which they are shown.
pub fn all(
    registry: &Registry,
    observed: &Observed,
    found: &Findings<'_>,
    context: &ConditionContext<'_>,
) -> Vec<ConditionDraft> {
    let quorum = found.view.map(quorum);
    let mut conditions = vec![
        ready(registry, observed, found, quorum.as_ref(), context),
        progressing(registry, observed, found, context.now),
        match found.problems.first() {
            Some(Problem { reason, .. }) => {
                let all: Vec<&str> = found.problems.iter().map(|problem| problem.message.as_str()).collect();
                ConditionDraft::new("Degraded", "True", reason, all.join("; "))
            }
            None => ConditionDraft::new("Degraded", "False", "Fine", ""),
        },
    ];

    conditions.extend(quorum);
    conditions.extend(spread(registry, observed));
    conditions.push(storage_reachable(registry, observed));
    conditions.push(certificates(registry, found, context.now.0.as_second()));
    conditions.extend(ca_copies(registry, found, context.now.0.as_second()));
    if registry.spec.configures_nodes() {
        conditions.push(nodes(observed, found));
    }
    conditions.extend(scanning::condition(registry, observed, found));
    conditions.extend(restore::condition(registry, found, context.ready > 0));

    conditions.push(if registry.spec.paused {
        ConditionDraft::new(
            "Paused",
            "True",
            "Paused",
            "spec.paused is set: the operator updates the status, but changes nothing else",
        )
    } else {
        ConditionDraft::new("Paused", "False", "Running", "")
    });

    conditions
}

/// The problem that explains the others, even if it is recent.
pub(super) fn root_cause<'a>(found: &'a Findings<'_>) -> Option<&'a Problem> {
    let all = || found.problems.iter().chain(&found.recent_problems);
    ROOT_CAUSE_REASONS.into_iter().find_map(|cause| all().find(|problem| problem.reason == cause))
}

/// `Ready` depends on what serves clients. An invalid spec does not affect a registry that was built from an earlier
/// one.
fn ready(
    registry: &Registry,
    observed: &Observed,
    found: &Findings<'_>,
    quorum: Option<&ConditionDraft>,
    &ConditionContext { ready, wanted, .. }: &ConditionContext<'_>,
) -> ConditionDraft {
    let kind = "Ready";
    let lost = quorum.filter(|quorum| quorum.status != "True");
    let is_bootstrapped = lost.is_none_or(|quorum| quorum.reason != "NotBegun");
    let is_built = is_bootstrapped && (lost.is_some() || ready > 0);
    // A bootstrapped registry without a leader is not ready, whatever the state of the bucket.
    let cause = root_cause(found).filter(|cause| lost.is_none() || !is_bootstrapped || cause.reason != "StoreFails");
    let count = format!("{ready} of {wanted} pods that serve clients are ready");

    match (found.validation_errors.first(), lost) {
        (Some(problem), _) if !is_built => ConditionDraft::new(kind, "False", problem.reason, &problem.message),
        (_, Some(quorum)) => match cause {
            Some(cause) => {
                ConditionDraft::new(kind, "False", &cause.reason, format!("{}; {}", cause.message, quorum.message))
            }
            None => ConditionDraft::new(kind, "False", &quorum.reason, &quorum.message),
        },
        _ if let (true, Some(cause)) = (ready < wanted.min(1), cause) => {
            ConditionDraft::new(kind, "False", &cause.reason, format!("{}; {count}", cause.message))
        }
        _ if ready < wanted.min(1) => {
            let why = pods_of_clients(registry, observed).into_iter().find_map(why_pod_waits);
            let why = why.map(|why| format!(": {why}")).unwrap_or_default();
            ConditionDraft::new(kind, "False", "NoPodsReady", format!("{count}{why}"))
        }
        _ if ready < wanted => ConditionDraft::new(kind, "True", "SomePodsReady", count),
        _ => ConditionDraft::new(kind, "True", "Serving", format!("{ready} of {wanted} pods serve clients")),
    }
}

fn progressing(registry: &Registry, observed: &Observed, found: &Findings<'_>, now: &Time) -> ConditionDraft {
    let kind = "Progressing";

    let steps = found.plan.step.iter().map(ToString::to_string).chain(found.plan.waiting.iter().cloned());
    let changed = found.is_changed.then(|| "objects were updated to match the spec".to_owned());
    let recent = found.recent_problems.iter().map(|problem| problem.message.clone());
    let rollout = describe_rollout(registry, observed).or_else(|| describe_stopping_pod(registry, observed, now));
    let all: Vec<String> = steps.chain(rollout).chain(recent).chain(changed).collect();

    let mismatch = |reason: &str, why: &str| {
        ConditionDraft::new(kind, "False", reason, format!("the registry does not match its spec: {why}"))
    };
    let blocked = "changes are blocked until this is fixed";
    match (found.validation_errors.first(), &found.certificates) {
        _ if registry.spec.paused => {
            ConditionDraft::new(kind, "False", "Paused", "changes are paused: spec.paused is set")
        }
        (Some(problem), _) => {
            ConditionDraft::new(kind, "False", problem.reason, format!("{blocked}: {}", problem.message))
        }
        (None, Err(why)) => ConditionDraft::new(kind, "False", "CertificatesFailed", format!("{blocked}: {why}")),
        _ if !all.is_empty() => ConditionDraft::new(kind, "True", "Working", all.join("; ")),
        _ => match (&found.waits_for_turn, found.problems.first()) {
            (Some(why), _) => ConditionDraft::new(kind, "False", "WaitsForTurn", why),
            (None, Some(problem)) => mismatch(&problem.reason, &problem.message),
            (None, None) => match registry.spec.configures_nodes().then(|| nodes(observed, found)) {
                Some(nodes) if nodes.status == "False" => mismatch(&nodes.reason, &nodes.message),
                _ => ConditionDraft::new(kind, "False", "AtRest", "the registry matches its spec"),
            },
        },
    }
}

/// `CertificatesValid` depends on the certificates in use.
fn certificates(registry: &Registry, found: &Findings<'_>, now: i64) -> ConditionDraft {
    let kind = "CertificatesValid";
    match (&found.certificates, in_use::check_expiry(&found.certificates_in_use, now)) {
        (Err(why), _) => ConditionDraft::new(kind, "False", "Failed", why),
        (_, Err((reason, why))) => {
            let paused =
                if registry.spec.paused { ": certificates are not renewed while spec.paused is set" } else { "" };
            ConditionDraft::new(kind, "False", reason, format!("{why}{paused}"))
        }
        (Ok(Some(why)), Ok(())) => ConditionDraft::new(kind, "True", "Renewing", why),
        (Ok(None), Ok(())) => ConditionDraft::new(kind, "True", "Valid", ""),
    }
}

/// `CaCopiesValid` exists if the CA for clients is the operator's. It cannot know who has copied it, so this is no reason to be unhealthy.
pub fn ca_copies(registry: &Registry, found: &Findings<'_>, now: i64) -> Option<ConditionDraft> {
    let kind = "CaCopiesValid";
    let until = found.copies_valid_until?;
    let time = in_use::format_time(until);
    let map = Names::of(registry).ca_config_map();
    Some(if now + copies::NOTICE_SECONDS < until {
        ConditionDraft::new(kind, "True", "Valid", format!("copies of the current CA work until {time}"))
    } else {
        let message = format!(
            "older copies of the CA stop working at {time}: copy the ConfigMap {map} again to clients, and to nodes without an agent"
        );
        ConditionDraft::new(kind, "False", "ReplaceCopies", message)
    })
}

fn nodes(observed: &Observed, found: &Findings<'_>) -> ConditionDraft {
    let kind = "NodesTrust";
    if let Err(why) = &found.may_configure_nodes {
        return ConditionDraft::new(kind, "False", "NotAllowed", why);
    }
    if found.are_mirrors_closed {
        let message = "nodes go around spec.nodes.mirrors, since they pull from mirrors without a login: create a RegistryPolicy that lets the \
                       subject anonymous pull the repositories of the mirrors";
        return ConditionDraft::new(kind, "False", "MirrorsClosed", message);
    }

    let status = objects::status(&observed.reports);
    match status.failing.first() {
        Some(node) => ConditionDraft::new(
            kind,
            "False",
            "NodesFail",
            format!("{} Kubernetes nodes are configured; {}: {}", status.trusting, node.name, node.message),
        ),
        None if observed.outdated_agents > 0 => ConditionDraft::new(
            kind,
            "Unknown",
            "Updating",
            format!("{} Kubernetes nodes do not have the latest spec.nodes yet", observed.outdated_agents),
        ),
        None if observed.reports.is_empty() => {
            ConditionDraft::new(kind, "Unknown", "NothingReported", "no Kubernetes node has reported yet")
        }
        None => ConditionDraft::new(
            kind,
            "True",
            "NodesTold",
            format!("{} Kubernetes nodes are configured to pull from the registry", status.trusting),
        ),
    }
}

/// `StorageReachable` depends on the reports of all pods that answer.
fn storage_reachable(registry: &Registry, observed: &Observed) -> ConditionDraft {
    let kind = "StorageReachable";
    match storage::failure(registry, observed) {
        Some((pod, store)) => ConditionDraft::new(kind, "False", "StoreFails", format!("{pod}: {store}")),
        None if observed.stores.is_empty() => {
            ConditionDraft::new(kind, "Unknown", "NobodyAnswers", "no pod has reported on the object storage yet")
        }
        None => ConditionDraft::new(kind, "True", "StoreAnswers", ""),
    }
}

pub(super) fn quorum(view: &IndexState) -> ConditionDraft {
    let kind = "QuorumAvailable";
    if let Some(leader) = view.leader() {
        let voters: Vec<_> = leader.members.iter().filter(|member| member.voter).collect();
        let healthy = voters.iter().filter(|member| view.check_health(member).is_ok()).count();
        return ConditionDraft::new(
            kind,
            "True",
            "LeaderFollowed",
            format!("{healthy} of {} voters are healthy", voters.len()),
        );
    }

    if !view.is_bootstrapped {
        return ConditionDraft::new(kind, "False", "NotBegun", "the index is not bootstrapped yet");
    }

    if view.pods.iter().all(|pod| pod.node_status().is_none()) {
        let why = view.pods.iter().find_map(plan::Pod::why_no_status);
        return ConditionDraft::new(
            kind,
            "Unknown",
            "NobodyAnswers",
            format!("no index node answers: {}", why.unwrap_or("there are no pods")),
        );
    }

    let unresponsive: Vec<String> = view
        .pods
        .iter()
        .filter_map(|pod| Some(format!("index node {}: {}", pod.ordinal, pod.why_no_status()?)))
        .collect();
    let why = if unresponsive.is_empty() { String::new() } else { format!(": {}", unresponsive.join("; ")) };
    ConditionDraft::new(
        kind,
        "False",
        "NoLeader",
        format!("the index has no quorum: there is no leader that a majority of its nodes follows{why}"),
    )
}

/// Describes the rollout of the pods that serve clients, if one is in progress.
fn describe_rollout(registry: &Registry, observed: &Observed) -> Option<String> {
    let live = workload(registry, observed)?;
    let number = |pointer: &str| live.pointer(pointer).and_then(Value::as_i64).unwrap_or_default();
    let wanted = number("/spec/replicas");
    let available = number("/status/availableReplicas");
    let total = number("/status/replicas");

    // A StatefulSet stops counting updated pods when all are updated.
    let revision = |name: &str| live.pointer(&format!("/status/{name}Revision"));
    let is_one_revision = registry.spec.is_single() && revision("current") == revision("update");
    let updated = if is_one_revision { total } else { number("/status/updatedReplicas") };

    let is_observed = number("/metadata/generation") == number("/status/observedGeneration");
    let is_complete = is_observed && updated == wanted && available == wanted && total == wanted;
    (!is_complete)
        .then(|| format!("pods that serve clients: {updated} of {wanted} are up to date, {available} available"))
}

/// A terminating pod still answers with its old settings, although its Deployment no longer counts it. Its `deletionTimestamp` is the end
/// of its grace period, after which only a pod on a lost node remains.
fn describe_stopping_pod(registry: &Registry, observed: &Observed, now: &Time) -> Option<String> {
    let names = Names::of(registry);
    let is_stopping = |pod: &&Pod| pod.metadata.deletion_timestamp.as_ref().is_some_and(|end| end > now);
    let pod = observed.pods_of(&names, Component::Registry).find(is_stopping)?;
    Some(format!("pods that serve clients: {} is stopping", pod.metadata.name.as_ref()?))
}
