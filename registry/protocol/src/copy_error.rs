//! Why something was not copied, and what else that holds back. Pulling, pushing, importing and exporting all decide by [`CopyError::reach`].

use std::fmt::Display;

use crate::command::Refusal;
use crate::gate::GateRefusal;

#[derive(Clone, Debug, thiserror::Error)]
pub enum CopyError {
    #[error("the source lacks the {0}")]
    Lost(String),
    /// What the source has cannot be stored.
    #[error("{0}")]
    Unusable(String),
    /// The other registry refuses this request, and would do so again.
    #[error("{0}")]
    Rejected(String),
    /// Another attempt may succeed.
    #[error("{0}")]
    Failed(String),
    /// A gate has not admitted an image. Its content is here, and its tag is not.
    #[error(transparent)]
    Gated(GateRefusal),
    /// The target takes no more into this repository.
    #[error("{0}")]
    Refused(String),
    /// Nothing else can be copied either.
    #[error("{0}")]
    Stopped(String),
}

pub type CopyResult<T = ()> = Result<T, CopyError>;

/// What a failure holds back. Each includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reach {
    /// Only what has failed. If that is an attachment, its image goes on without it.
    Attachment,
    /// Also the tag that waits for it.
    Tag,
    Repository,
    OtherSide,
}

impl CopyError {
    pub fn lost(kind: &str, name: impl Display) -> Self {
        Self::Lost(format!("{kind} {name}"))
    }

    pub const fn reach(&self) -> Reach {
        match self {
            Self::Lost(_) | Self::Unusable(_) | Self::Rejected(_) => Reach::Attachment,
            Self::Failed(_) | Self::Gated(_) => Reach::Tag,
            Self::Refused(_) => Reach::Repository,
            Self::Stopped(_) => Reach::OtherSide,
        }
    }

    /// Whether another attempt would fail too.
    pub fn is_permanent(&self) -> bool {
        self.reach() == Reach::Attachment
    }
}

impl From<Refusal> for CopyError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::QuotaExceeded { .. } | Refusal::Mirrored { .. } | Refusal::NameReserved => {
                Self::Refused(refusal.to_string())
            }
            Refusal::Gate(refusal) => Self::Gated(refusal),
            refusal => Self::Failed(refusal.to_string()),
        }
    }
}
