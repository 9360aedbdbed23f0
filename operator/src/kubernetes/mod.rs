//! Access to Kubernetes for all controllers: names and labels, objects and how they are applied, events, the state of
//! pods, and messages without secrets. Uses the custom resources, but no controller.

pub mod api_discovery;
pub mod apply;
pub mod error_text;
pub mod events;
pub mod names;
pub mod object;
pub mod pod_state;
pub mod rbac;
pub mod redact;
pub mod requests;
pub mod stable_text;
