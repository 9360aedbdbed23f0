//! Replications: their definitions, and what a change here means for a replicated repository.

pub mod attachments;
pub mod definitions;
pub mod followed_objects;
pub mod local_changes;
pub mod offered;
pub mod origins;
pub mod scopes;
pub mod targets;
