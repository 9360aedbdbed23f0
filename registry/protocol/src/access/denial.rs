//! Why a caller was denied. The caller itself must not learn that, so the answer is only for administrators.

use serde::{Deserialize, Serialize};

use crate::permission::caller::Caller;
use crate::permission::policy::Verb;
use roadstead_types::repository_name::RepositoryName;

/// Explains the first of some permissions that a caller lacks. The answer is `None` if it has them all.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ExplainDenial {
    pub caller: Caller,
    pub verbs: Vec<Verb>,
    pub repository: RepositoryName,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DenialExplanation {
    pub verb: Verb,
    pub cause: DenialCause,
    /// A client that mistypes a name is usually denied too.
    pub has_repository: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DenialCause {
    /// No rule, grant or setting allows it.
    NoGrant,
    /// A rule denies it. Rules are numbered from 1.
    Rule { policy: String, number: usize },
    /// The upstream of the mirror shows the repository only to an account.
    Restricted,
    /// This repository administrator has made the robot or its token, and lacks the permission.
    Author(String),
    /// The account has the permission, but its token does not include it.
    TokenScope,
    /// The credentials were valid once.
    Revoked,
}
