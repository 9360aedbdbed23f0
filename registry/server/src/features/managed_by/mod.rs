//! Which Kubernetes object manages an account, a policy or another resource.

mod api;
