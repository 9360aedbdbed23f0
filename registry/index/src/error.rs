//! [`IndexError`]: why a command or a query got no answer.

use crate::StoreProblem;
use crate::state::tables::RecordsError;
use roadstead_protocol::command::Refusal;
use roadstead_protocol::copy_error::CopyError;
use roadstead_protocol::failure::{Failure, FailureReason};
use roadstead_types::message;
use roadstead_types::message::Message;

/// What [`IndexError::ReadOnly`] says.
pub fn read_only_message() -> Message {
    message!(
        "the registry is read-only for maintenance (storage.read_only); try again when an administrator has ended that",
        "registry 因維護而處於唯讀狀態（storage.read_only）；請在管理員結束維護後再試一次"
    )
}

/// Why the index did not answer.
#[derive(Debug, thiserror::Error)]
pub enum IndexError {
    /// The state machine refused the command: nothing was changed.
    #[error("the index refused {command}: {refusal}")]
    Refused { command: &'static str, refusal: Refusal },
    /// No quorum or no index node answered in time. A command that was sent may still take effect.
    #[error("the index is not available: {0}")]
    Unavailable(Failure),
    /// The free space of the node is below the floor, so nothing is added, or below its reserve, so nothing is written.
    #[error("the index has no space left for {command}")]
    Full { command: &'static str },
    /// This process has `storage.read_only`, and has not sent the command.
    #[error("{}", read_only_message())]
    ReadOnly,
    /// This process cannot rely on its store, and has not sent the command.
    #[error("{0}: {cause}", cause = .0.cause())]
    Store(StoreProblem),
    /// The node that was asked runs the previous release, as during a rolling upgrade.
    #[error("the index node does not know the query {query}: it has an older version")]
    Unsupported { query: &'static str },
    /// The state cannot be read: the node needs repair.
    #[error("the index could not read its state")]
    State(#[source] RecordsError),
}

impl IndexError {
    /// The reason why the index has not answered. That of a refusal depends on what its caller may know.
    pub const fn reason(&self) -> FailureReason {
        match self {
            Self::Unavailable(failure) => failure.reason,
            Self::Full { .. } => FailureReason::IndexFull,
            Self::ReadOnly => FailureReason::ReadOnly,
            Self::Store(problem) => problem.reason(),
            _ => FailureReason::IndexUnavailable,
        }
    }

    /// Why the index is unavailable, without internal details. It names the quorum only if an index node has reported its loss.
    pub const fn public_reason(&self) -> &'static str {
        match self.reason() {
            FailureReason::IndexOverloaded => "the index of the registry is overloaded",
            FailureReason::NoQuorum => "the index of the registry has no quorum",
            FailureReason::IndexDiskSlow => "the index of the registry has a slow disk",
            _ => "the index of the registry is busy or cannot be reached",
        }
    }

    pub fn unavailable(message: impl ToString) -> Self {
        Self::Unavailable(Failure::index_unavailable(message))
    }

    /// Whether the command certainly had no effect and never will. Then the objects that it names are not needed.
    pub const fn had_no_effect(&self) -> bool {
        match self {
            // This refusal concerns the last attempt, which came too late or to the wrong node. An earlier one may have
            // taken effect.
            Self::Refused { refusal: Refusal::RequestTooOld | Refusal::LevelNotInForce { .. }, .. }
            | Self::Unavailable { .. }
            | Self::Unsupported { .. }
            | Self::State(_) => false,
            Self::Refused { .. } | Self::Full { .. } | Self::ReadOnly | Self::Store(_) => true,
        }
    }
}

impl From<&IndexError> for Failure {
    fn from(error: &IndexError) -> Self {
        Self::new(error.reason(), error.to_string())
    }
}

impl From<StoreProblem> for IndexError {
    fn from(problem: StoreProblem) -> Self {
        Self::Store(problem)
    }
}

pub(super) fn unavailable(message: impl ToString) -> IndexError {
    IndexError::unavailable(message)
}

impl From<IndexError> for CopyError {
    fn from(error: IndexError) -> Self {
        match error {
            IndexError::Refused { refusal, .. } => refusal.into(),
            IndexError::Full { .. } => Self::Stopped("the index has no space left".into()),
            IndexError::Store(problem) => Self::Stopped(problem.to_string()),
            error => Self::Stopped(error.to_string()),
        }
    }
}
