//! The custom resources of Roadstead, as users write them. Defaults and rules are part of the schema, so the API server
//! rejects invalid objects. [`crate::registry::validate`] checks what a schema rule cannot express. `roadstead-operator crd`
//! prints the definitions.
//!
//! These are stable formats: fields may be added, never changed.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::CustomResourceExt;
use roadstead_api::exceptions::Exception;
use roadstead_api::gates::Gate;
use roadstead_api::issuers::Issuers;
use roadstead_api::limits::Limit;
use roadstead_api::policies::Policies;
use roadstead_api::quotas::Quotas;
use roadstead_api::replications::Replications;
use roadstead_api::retention::Retentions;
use roadstead_api::stored::Stored;
use roadstead_api::teams::Teams;
use roadstead_api::webhooks::Webhooks;

pub mod access;
pub mod backup;
pub mod cache;
pub mod document;
mod documents;
pub mod exposure;
pub mod identities;
pub mod index;
pub mod mirrors;
pub mod no_value;
pub mod nodes;
pub mod pods;
pub mod preload;
pub mod quantity;
pub mod reference;
pub mod registry;
pub mod release;
pub mod robot;
pub mod scanning;
pub mod schema;
#[cfg(test)]
mod spellings_test;
pub mod status;
pub mod storage;
pub mod tls;
pub mod user;

pub use backup::{RegistryBackup, RegistryBackupSpec, RegistryBackupStatus};
use document::{Document, DocumentKind};
pub use preload::{RegistryPreload, RegistryPreloadStatus};
pub use registry::{Registry, RegistrySpec};
pub use release::RegistryRelease;
pub use robot::{RegistryRobot, RegistryRobotSpec, RegistryRobotStatus};
pub use status::RegistryStatus;
pub use user::{RegistryUser, RegistryUserSpec, RegistryUserStatus};

pub type RegistryIssuer = Document<Issuers>;
pub type RegistryPolicy = Document<Policies>;
pub type RegistryQuota = Document<Quotas>;
pub type RegistryReplication = Document<Replications>;
pub type RegistryRetention = Document<Retentions>;
pub type RegistryTeam = Document<Teams>;
pub type RegistryWebhook = Document<Webhooks>;

/// The API group, which is also the prefix of the operator's labels and annotations.
pub const GROUP: &str = "roadstead.dev";
/// The API version of all custom resources.
pub const API_VERSION: &str = "roadstead.dev/v1alpha1";

/// The operator needs this many of [`all`], from the first on. It works without the others, which may not be installed.
pub const REQUIRED_KINDS: usize = 5;

/// Every custom resource definition, in the order of the documentation.
pub fn all() -> Vec<CustomResourceDefinition> {
    vec![
        Registry::crd(),
        RegistryBackup::crd(),
        RegistryUser::crd(),
        RegistryRobot::crd(),
        of_document::<Policies>(),
        of_document::<Teams>(),
        of_document::<Quotas>(),
        of_document::<Issuers>(),
        of_document::<Retentions>(),
        of_document::<Webhooks>(),
        RegistryRelease::crd(),
        of_document::<Replications>(),
        of_document::<Stored<Exception>>(),
        of_document::<Stored<Gate>>(),
        of_document::<Stored<Limit>>(),
        RegistryPreload::crd(),
    ]
}

#[allow(clippy::expect_used, reason = "it depends only on types, and `make check` generates all definitions")]
fn of_document<R: DocumentKind>() -> CustomResourceDefinition {
    serde_json::from_value(document::definition::<R>()).expect("the schema is not that of a custom resource")
}
