//! Reads what a pod says in `/readyz`. Pure.

use serde::Deserialize;

use super::pod_metrics::rejects_writes;
use crate::kubernetes::stable_text::stable_text;
use roadstead_protocol::failure::{Failure, FailureReason};

const NOT_WRITABLE: &str = "the storage can be read, but rejects every write (the log of the pod has the response): grant the permissions \
                         in the guide of this storage, such as s3:PutObject on S3";

/// The state of the object storage, as one pod sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoreState {
    Usable,
    Starting,
    Failing(Failure),
}

impl StoreState {
    pub const fn failure(&self) -> Option<&Failure> {
        match self {
            Self::Failing(failure) => Some(failure),
            Self::Usable | Self::Starting => None,
        }
    }
}

/// The fields of `/readyz` that the operator uses.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct PodReadiness {
    /// `ok`, `starting`, or the message of a problem.
    store: Option<String>,
    index: Option<String>,
    reasons: Reasons,
    mirrors: Option<String>,
    logins: Option<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Reasons {
    store: FailureReason,
    index: FailureReason,
}

impl PodReadiness {
    /// A response that is no report says nothing.
    pub fn parse(response: &str) -> Self {
        serde_json::from_str(response).unwrap_or_default()
    }

    /// Readiness only covers reads, so failing writes are detected from the metrics.
    pub fn store(&self, metrics: &str) -> Option<StoreState> {
        Some(match self.store.as_deref()? {
            "ok" | "starting" if rejects_writes(metrics) => {
                StoreState::Failing(Failure::new(FailureReason::StoreNotWritable, NOT_WRITABLE))
            }
            "ok" => StoreState::Usable,
            "starting" => StoreState::Starting,
            message => StoreState::Failing(Failure::new(self.reasons.store, stable_text(message))),
        })
    }

    /// Which disk of the index is slow: that of this pod, or one that its commands wait for.
    pub fn slow_disk(&self) -> Option<String> {
        self.index.clone().filter(|_| self.reasons.index == FailureReason::IndexDiskSlow)
    }

    /// Why the mirrors of the spec are not in force.
    pub fn mirrors_problem(&self) -> Option<String> {
        self.mirrors.as_deref().map(stable_text)
    }

    /// Why logins through Kubernetes or LDAP fail.
    pub fn logins_problem(&self) -> Option<String> {
        self.logins.as_deref().map(stable_text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failing(reason: FailureReason, message: &str) -> StoreState {
        StoreState::Failing(Failure::new(reason, message))
    }

    #[test]
    fn a_store_fails_also_if_the_reason_is_missing_or_unknown() {
        for (response, expected) in [
            (r#"{"store":"ok"}"#, Some(StoreState::Usable)),
            (r#"{"store":"starting"}"#, Some(StoreState::Starting)),
            (
                r#"{"store":"a","reasons":{"store":"StoreNotShared"}}"#,
                Some(failing(FailureReason::StoreNotShared, "a")),
            ),
            (r#"{"store":"a","reasons":{"store":"NotInventedYet"}}"#, Some(failing(FailureReason::Unknown, "a"))),
            (r#"{"store":"a is not shared"}"#, Some(failing(FailureReason::Unknown, "a is not shared"))),
            ("not ready", None),
        ] {
            assert_eq!(PodReadiness::parse(response).store(""), expected, "{response}");
        }
    }

    #[test]
    fn a_ready_pod_can_have_a_problem_with_its_mirrors() {
        let readiness = PodReadiness::parse(r#"{"ready":true,"mirrors":"it is taken"}"#);
        assert_eq!(readiness.mirrors_problem().as_deref(), Some("it is taken"));
        assert_eq!(readiness.logins_problem(), None);
    }

    #[test]
    fn a_slow_disk_is_known_by_its_reason() {
        let slow_disk =
            |reason| PodReadiness::parse(&format!(r#"{{"index":"a","reasons":{{"index":"{reason}"}}}}"#)).slow_disk();
        assert_eq!(["IndexDiskSlow", "NoQuorum"].map(slow_disk), [Some("a".to_owned()), None]);
    }

    #[test]
    fn a_read_only_bucket_is_reported() {
        let call = |operation: &str, result: &str, count: u32| {
            format!("roadstead_store_calls_total{{operation=\"{operation}\",result=\"{result}\"}} {count}\n")
        };
        let read = call("read", "ok", 7);

        for (what, store, metrics, expected) in [
            ("nothing was written", "ok", read.clone(), None),
            ("every write is rejected", "ok", read.clone() + &call("finish", "unavailable", 3), Some(NOT_WRITABLE)),
            ("one write failed", "ok", read + &call("finish", "unavailable", 1) + &call("finish", "ok", 5), None),
            ("reads fail, too", "403", call("read", "unavailable", 2) + &call("create", "unavailable", 1), Some("403")),
        ] {
            let state = PodReadiness::parse(&format!(r#"{{"store":"{store}"}}"#)).store(&metrics);
            let message = state.as_ref().map(|state| state.failure().map(|failure| failure.message.as_str()));
            assert_eq!(message, Some(expected), "{what}");
        }
    }
}
