//! Access control: callers, permissions, policies, quotas and issuers. Pure: the index decides with these functions, in the view that
//! answers a query and in the log entry that applies a command.

pub mod account;
pub mod authorize;
pub mod compiled;
pub mod delegation;
pub mod denial;
pub mod directory;
pub mod issuer;
pub mod managed_area;
pub mod managed_by;
pub mod messages;
pub mod pattern_index;
pub mod protections;
pub mod quota;
pub mod team;
pub mod unknown_names;
pub mod visibility;

pub use crate::permission::{caller, groups, pattern, policy, secret};
