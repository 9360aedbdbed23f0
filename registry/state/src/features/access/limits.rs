//! How many groups, tokens, policies and quotas there may be. The entry checks it, so all members must know the same limits.

use crate::records::settings;
use crate::tables::{Records, RecordsError};
use roadstead_protocol::feature_level::SCALE_LEVEL;

/// The most groups of an account.
const MAX_GROUPS: usize = 1000;
/// The most tokens of an account.
const MAX_TOKENS: usize = 1000;
const MAX_POLICIES: u64 = 5000;
/// The most bytes of all policies together. Each index node keeps them in memory.
const MAX_POLICY_BYTES: u64 = 8 << 20;
const MAX_QUOTAS: u64 = 2000;

#[derive(Clone, Copy, Debug)]
pub struct AccessLimits {
    pub groups: usize,
    pub tokens: usize,
    pub policies: u64,
    pub policy_bytes: u64,
    pub quotas: u64,
}

const CURRENT: AccessLimits = AccessLimits {
    groups: MAX_GROUPS,
    tokens: MAX_TOKENS,
    policies: MAX_POLICIES,
    policy_bytes: MAX_POLICY_BYTES,
    quotas: MAX_QUOTAS,
};

const BELOW_SCALE_LEVEL: AccessLimits =
    AccessLimits { groups: 200, tokens: 100, policies: 1000, policy_bytes: 1 << 20, quotas: 100 };

/// The limits at the feature level in force.
pub fn in_force(records: &dyn Records) -> Result<AccessLimits, RecordsError> {
    Ok(if settings::level(records)? >= SCALE_LEVEL { CURRENT } else { BELOW_SCALE_LEVEL })
}
