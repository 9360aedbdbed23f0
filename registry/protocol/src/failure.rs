//! [`FailureReason`]: the name of a cause, for programs. Code branches on a reason, never on the wording of a message.

use serde::{Deserialize, Serialize};

/// Why something has failed. Errors of the API, `/readyz` and calls between processes give a cause the same name.
///
/// The names are public, and listed in `docs/reference/failure-reasons.md`. Add to them, but never change one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, strum::VariantArray)]
pub enum FailureReason {
    /// The process has not finished its start.
    Starting,
    /// The process is shutting down.
    Ending,
    /// The volume of an index node belongs to no cluster yet.
    NoCluster,
    /// An index node knows that the cluster has no quorum.
    NoQuorum,
    /// A call found no place in a queue of the index.
    IndexOverloaded,
    /// The disk of an index node needs long for each write.
    IndexDiskSlow,
    /// The index does not answer, and no other reason says why.
    IndexUnavailable,
    /// The volume of the index has too little free space.
    IndexFull,
    /// A learner lags too far behind to become a voter.
    NotCaughtUp,
    /// The store fails or does not answer.
    StoreUnavailable,
    /// The store lacks the object `OWNER`, or is still searched for lost blobs.
    StoreMissing,
    /// Another registry owns the store now.
    StoreReplaced,
    /// The directory of the store is not the same in all processes.
    StoreNotShared,
    /// The store can be read, but rejects writes.
    StoreNotWritable,
    /// The store has no space left.
    StoreFull,
    /// The registry has `storage.read_only`.
    ReadOnly,
    /// The caller lacks a permission.
    PermissionDenied,
    /// The request would move or delete a write-once tag.
    WriteOnce,
    /// A gate does not admit the image.
    GateRefused,
    /// The request would exceed a quota.
    QuotaExceeded,
    /// The sender gave no reason, or one that this version does not know. Treat it as the general case.
    #[default]
    #[serde(other)]
    Unknown,
}

impl FailureReason {
    pub const fn is_unknown(&self) -> bool {
        matches!(self, Self::Unknown)
    }
}

/// A reason for programs, and a message for people.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    /// Between processes, the key `reason` belongs to the message.
    #[serde(rename = "code", default, skip_serializing_if = "FailureReason::is_unknown")]
    pub reason: FailureReason,
    #[serde(rename = "reason")]
    pub message: String,
}

impl Failure {
    pub fn new(reason: FailureReason, message: impl Into<String>) -> Self {
        Self { reason, message: message.into() }
    }

    /// Peers that know no reasons compare the whole message.
    pub fn no_quorum() -> Self {
        Self::new(FailureReason::NoQuorum, "there is no quorum")
    }

    /// Peers that know no reasons search the message for its first three words.
    pub fn overloaded(why: &str) -> Self {
        Self::new(FailureReason::IndexOverloaded, format!("it is overloaded: {why}"))
    }

    pub fn slow_disk(node: &str) -> Self {
        Self::new(FailureReason::IndexDiskSlow, format!("the disk of {node} is slow"))
    }

    pub fn ending() -> Self {
        Self::new(FailureReason::Ending, "the process is shutting down")
    }

    pub fn index_unavailable(message: impl ToString) -> Self {
        Self::new(FailureReason::IndexUnavailable, message.to_string())
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test")]
mod tests {
    use serde_json::json;
    use strum::VariantArray;

    use super::*;
    use crate::rpc::messages::{Fault, decode, encode};

    /// A fault as a peer without reasons declares it.
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum PlainFault {
        Unavailable { reason: String },
        Refused { reason: String },
    }

    #[test]
    fn a_peer_without_reasons_finds_the_words_that_it_looks_for() {
        let received = |fault: Fault| decode::<PlainFault>(&encode(&fault).unwrap()).unwrap();
        let unavailable = |text: &str| PlainFault::Unavailable { reason: text.to_owned() };

        assert_eq!(received(Fault::Unavailable(Failure::no_quorum())), unavailable("there is no quorum"));
        assert_eq!(received(Fault::Unavailable(Failure::overloaded("a"))), unavailable("it is overloaded: a"));

        let refusal = Fault::Refused(Failure::new(FailureReason::NotCaughtUp, "b"));
        assert_eq!(received(refusal), PlainFault::Refused { reason: "b".to_owned() });
    }

    #[test]
    fn a_missing_or_newer_reason_is_unknown_whatever_the_message_says() {
        let message = Failure::no_quorum().message;
        let plain = encode(&PlainFault::Unavailable { reason: message.clone() });
        let newer = encode(&json!({ "Unavailable": { "reason": message, "code": "NotInventedYet" } }));

        let expected = Fault::Unavailable(Failure::new(FailureReason::Unknown, message));
        for sent in [plain, newer] {
            assert_eq!(decode::<Fault>(&sent.unwrap()).unwrap(), expected);
        }
    }

    #[test]
    fn each_reason_reaches_a_peer_and_is_in_the_reference() {
        let reference = include_str!("../../../docs/reference/failure-reasons.md");
        for reason in FailureReason::VARIANTS.iter().filter(|reason| !reason.is_unknown()) {
            let fault = Fault::Unavailable(Failure::new(*reason, "a"));
            assert_eq!(decode::<Fault>(&encode(&fault).unwrap()).unwrap(), fault);

            let name = serde_json::to_value(reason).unwrap();
            assert!(reference.contains(&format!("| `{}` |", name.as_str().unwrap())), "{name}");
        }
    }
}
