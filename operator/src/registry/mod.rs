//! The controller of the custom resource `Registry`.

pub mod admin_client;
mod anonymous_default;
pub mod build;
pub mod certificates;
pub mod controller;
mod encryption_key;
pub mod execute;
pub mod first_admin;
pub mod history;
pub mod hostnames;
mod mirror_access;
pub mod observe;
pub mod plan;
pub mod quick_check;
pub mod reconcile;
pub mod requeue;
pub mod rollout_queue;
pub mod scanning;
pub mod secret_refs;
pub mod status;
pub mod validate;
