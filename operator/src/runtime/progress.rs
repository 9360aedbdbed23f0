//! The conditions `Reconciling` and `Stalled` of all kinds, by which Helm and Flux decide whether a change has succeeded. Pure.
//!
//! They follow kstatus (<https://github.com/kubernetes-sigs/cli-utils/tree/master/pkg/kstatus>): an object is in progress while its
//! `observedGeneration` is behind, `Reconciling` is true or `Ready` is not, and has failed while `Stalled` is true. Helm gives up on a
//! failed object at once, and may roll back. So a cause that can end without a change of the spec is given time first.

use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use super::condition::ConditionDraft;

/// Time for the other objects of the same change to be applied.
pub const SETTLE_TIME: Duration = Duration::from_mins(1);
/// The default `progressDeadlineSeconds` of a Deployment: time for a new node, a load balancer or a certificate.
pub const PROGRESS_DEADLINE: Duration = Duration::from_mins(10);
pub const NEVER: Duration = Duration::MAX;

/// Why an object does not do what its spec says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unfinished {
    pub reason: String,
    pub message: String,
    /// The object is `Stalled` when the reason has lasted this long in one generation.
    pub stalls_after: Duration,
}

impl Unfinished {
    pub fn new(reason: &str, message: impl Into<String>) -> Self {
        Self { reason: reason.into(), message: message.into(), stalls_after: stalls_after(reason) }
    }
}

/// How long a reason may last before the object is `Stalled`.
pub fn stalls_after(reason: &str) -> Duration {
    match reason {
        // Only a person can end these.
        "InvalidSettings" | "ForbiddenEndpoint" | "ForbiddenPods" | "InvalidSchedule" | "Refused" | "Exists"
        | "NameTaken" | "NotPossible" | "Braked" | "Suspended" | "Gone" | "NotReadable" => Duration::ZERO,
        // Another object is missing or in the way.
        "FailedCreate"
        | "ApplyFailed"
        | "StorageClassMissing"
        | "ClaimMissing"
        | "ClaimNotShared"
        | "IngressClassMissing"
        | "KindMissing"
        | "HostnameTaken"
        | "NothingRestored"
        | "NodesNotAllowed"
        | "MirrorsRefused"
        | "MirrorsClosed"
        | "RegistryMissing"
        | "NotSupported"
        | "ImageTooOld"
        | "ForeignSecret"
        | "NamespaceMissing"
        | "NoConsent"
        | "NotInTeam"
        | "PullSecretFails"
        | "SecretTaken" => SETTLE_TIME,
        // Work is under way, or it is the Registry that has to report a failure.
        "Working" | "Writing" | "RegistryNotReady" | "Paused" => NEVER,
        _ => PROGRESS_DEADLINE,
    }
}

/// `Reconciling` and `Stalled`, of which at most one is true. The transition time of `Reconciling` is when its reason began in this
/// generation. So a corrected spec gets its full time, although the old Pods still fail.
pub fn conditions(
    unfinished: Option<&Unfinished>,
    before: &[Condition],
    generation: Option<i64>,
    now: &Time,
) -> [Condition; 2] {
    let absent = |kind: &'static str| ConditionDraft::new(kind, "False", "Fine", "").since(before, generation, now);
    let Some(Unfinished { reason, message, stalls_after }) = unfinished else {
        return [absent("Reconciling"), absent("Stalled")];
    };

    let is_same = |found: &&Condition| {
        ["Reconciling", "Stalled"].contains(&found.type_.as_str())
            && found.status == "True"
            && found.reason == *reason
            && found.observed_generation == generation
    };
    let same: Vec<Condition> = before.iter().filter(is_same).cloned().collect();
    let present = |kind: &'static str| ConditionDraft::new(kind, "True", reason, message).since(&same, generation, now);

    let reconciling = present("Reconciling");
    let lasted = Duration::try_from(now.0.duration_since(reconciling.last_transition_time.0)).unwrap_or_default();
    let was_stalled = same.iter().any(|found| found.type_ == "Stalled");
    if *stalls_after != NEVER && (was_stalled || lasted >= *stalls_after) {
        let stopped = ConditionDraft::new("Reconciling", "False", reason, "");
        [stopped.since(before, generation, now), present("Stalled")]
    } else {
        [reconciling, absent("Stalled")]
    }
}

/// All conditions of a kind whose `Ready` is true only while it does what its spec says. `Ok` has the reason and the message.
pub fn with_ready(
    result: Result<(&str, &str), &Unfinished>,
    before: &[Condition],
    generation: Option<i64>,
    now: &Time,
) -> Vec<Condition> {
    let ready = match result {
        Ok((reason, message)) => ConditionDraft::new("Ready", "True", reason, message),
        Err(unfinished) => ConditionDraft::new("Ready", "False", &unfinished.reason, &unfinished.message),
    };
    let others = conditions(result.err(), before, generation, now);
    std::iter::once(ready.since(before, generation, now)).chain(others).collect()
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test")]
mod tests {
    use k8s_openapi::jiff::Timestamp;

    use super::*;

    #[test]
    fn an_object_stalls_when_one_reason_has_lasted_in_one_generation() {
        let mut before = Vec::new();
        for (what, second, generation, reason, expected) in [
            ("a mistake in the spec", 0, 1, Some("InvalidSettings"), "Stalled"),
            ("it is corrected", 1, 2, Some("Working"), "Reconciling"),
            ("a long rollout", 5000, 2, Some("Working"), "Reconciling"),
            ("a quota begins to refuse", 5001, 2, Some("FailedCreate"), "Reconciling"),
            ("it may still end", 5060, 2, Some("FailedCreate"), "Reconciling"),
            ("it lasts", 5061, 2, Some("FailedCreate"), "Stalled"),
            ("it stays", 5062, 2, Some("FailedCreate"), "Stalled"),
            ("a new spec has not taken effect yet", 5063, 3, Some("FailedCreate"), "Reconciling"),
            ("it has", 5064, 3, None, "Ready"),
        ] {
            let unfinished = reason.map(|reason| Unfinished::new(reason, "why"));
            let now = Time(Timestamp::from_second(second).unwrap());
            before = with_ready(unfinished.as_ref().map_or(Ok(("Applied", "")), Err), &before, Some(generation), &now);
            let present: Vec<_> = before.iter().filter(|one| one.status == "True").map(|one| &one.type_).collect();
            assert_eq!(present, [expected], "{what}");
        }
    }
}
