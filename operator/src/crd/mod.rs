//! The custom resources of Roadstead, as users write them. Defaults and rules are part of the schema, so the API server
//! rejects invalid objects. [`crate::registry::validate`] checks what a schema rule cannot express. `roadstead-operator crd`
//! prints the definitions.
//!
//! These are stable formats: fields may be added, never changed.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::CustomResourceExt;

pub mod access;
pub mod backup;
pub mod cache;
pub mod exposure;
pub mod identities;
pub mod index;
pub mod issuer;
pub mod mirrors;
pub mod no_value;
pub mod nodes;
pub mod pods;
pub mod policy;
pub mod quantity;
pub mod quota;
pub mod reference;
pub mod registry;
pub mod release;
pub mod retention;
pub mod robot;
pub mod schema;
#[cfg(test)]
mod spellings_test;
pub mod status;
pub mod storage;
pub mod tls;
pub mod user;
pub mod webhook;

pub use backup::{RegistryBackup, RegistryBackupSpec, RegistryBackupStatus};
pub use issuer::RegistryIssuer;
pub use policy::{RegistryPolicy, RegistryPolicySpec, RegistryPolicyStatus};
pub use quota::RegistryQuota;
pub use registry::{Registry, RegistrySpec};
pub use release::RegistryRelease;
pub use retention::RegistryRetention;
pub use robot::{RegistryRobot, RegistryRobotSpec, RegistryRobotStatus};
pub use status::RegistryStatus;
pub use user::{RegistryUser, RegistryUserSpec, RegistryUserStatus};
pub use webhook::RegistryWebhook;

/// The API group, which is also the prefix of the operator's labels and annotations.
pub const GROUP: &str = "roadstead.dev";
/// The API version of all custom resources.
pub const API_VERSION: &str = "roadstead.dev/v1alpha1";

/// Every custom resource definition, in the order of the documentation.
pub fn all() -> Vec<CustomResourceDefinition> {
    let later = [
        RegistryQuota::crd(),
        RegistryIssuer::crd(),
        RegistryRetention::crd(),
        RegistryWebhook::crd(),
        RegistryRelease::crd(),
    ];
    required().into_iter().chain(later).collect()
}

/// The definitions of the first release. The operator works without the later ones, which an upgrade may not have installed.
pub fn required() -> [CustomResourceDefinition; 5] {
    [Registry::crd(), RegistryBackup::crd(), RegistryUser::crd(), RegistryRobot::crd(), RegistryPolicy::crd()]
}
