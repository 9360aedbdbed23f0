//! How the orphans of each kind end. Whatever grants or deletes something ends. Whatever protects something stays: its object may only be
//! late, and a moment without it can cost an image.

use futures::future::BoxFuture;
use kube::api::ApiResource;
use roadstead_api::accounts::DeleteAccount;
use roadstead_api::exceptions::Exception;
use roadstead_api::gates::Gate;
use roadstead_api::issuers::Issuers;
use roadstead_api::limits::Limit;
use roadstead_api::policies::Policies;
use roadstead_api::quotas::Quotas;
use roadstead_api::replications::Replications;
use roadstead_api::resource::Resource;
use roadstead_api::retention::{RetentionBody, Retentions};
use roadstead_api::stored::Stored;
use roadstead_api::teams::Teams;
use roadstead_api::webhooks::Webhooks;
use roadstead_protocol::access::messages::AccountKind;
use roadstead_protocol::access::policy::{Policy, Rule, Verbs};
use roadstead_protocol::retention::Mode;

use crate::crd::document::Document;
use crate::crd::{RegistryPolicy, RegistryRetention, RegistryRobot, RegistryUser};
use crate::registry::admin_client::AdminClient;
use crate::resources::document::ReconciledKind;
use crate::resources::{AccessResource, ReconcileError};

/// What has become of an orphan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    Deleted,
    /// Only what it protects is still in force.
    GuardStays,
}

type End = for<'a> fn(&'a AdminClient, String) -> BoxFuture<'a, Result<Ending, ReconcileError>>;

/// A kind of object that manages something in a registry. A release is none: its record only keeps it from being made twice.
pub struct ManagingKind {
    pub resource: ApiResource,
    /// Its plural in the API of the registry.
    pub plural: &'static str,
    pub serves_teams: bool,
    pub end: End,
}

impl ManagingKind {
    pub fn all() -> [Self; 12] {
        [
            Self::of::<RegistryRobot>(|client, name| Box::pin(delete_account(client, AccountKind::Robot, name))),
            Self::of::<RegistryUser>(|client, name| Box::pin(delete_account(client, AccountKind::User, name))),
            Self::deleted::<Issuers>(),
            Self::deleted::<Webhooks>(),
            Self::deleted::<Replications>(),
            Self::deleted::<Stored<Exception>>(),
            Self::deleted::<Stored<Limit>>(),
            Self::deleted::<Quotas>(),
            Self::deleted::<Teams>(),
            Self::of::<RegistryPolicy>(|client, name| Box::pin(narrow::<Policies>(client, name, guard_of_policy))),
            Self::of::<RegistryRetention>(|client, name| {
                Box::pin(narrow::<Retentions>(client, name, guard_of_retention))
            }),
            Self::of::<Document<Stored<Gate>>>(|_, _| Box::pin(async { Ok(Ending::GuardStays) })),
        ]
    }

    fn of<K: AccessResource>(end: End) -> Self {
        Self { resource: ApiResource::erase::<K>(&()), plural: K::KIND, serves_teams: K::SERVES_TEAMS, end }
    }

    fn deleted<R: ReconciledKind>() -> Self {
        Self::of::<Document<R>>(|client, name| Box::pin(delete::<R>(client, name)))
    }
}

async fn delete_account(admin_client: &AdminClient, kind: AccountKind, name: String) -> Result<Ending, ReconcileError> {
    admin_client.call(DeleteAccount { kind, name }).await.map(|_| Ending::Deleted)
}

async fn delete<R: Resource>(admin_client: &AdminClient, name: String) -> Result<Ending, ReconcileError> {
    admin_client.call(R::delete(&name)).await.map(|_| Ending::Deleted)
}

/// Reduces a document to the part that protects something, or deletes it if it has none.
async fn narrow<R: Resource<Spec: Clone + PartialEq>>(
    admin_client: &AdminClient,
    name: String,
    guard_of: fn(R::Spec) -> Option<R::Spec>,
) -> Result<Ending, ReconcileError> {
    let stored = admin_client.call(R::get(&name)).await?.map(R::spec);
    let Some(guard) = stored.clone().and_then(guard_of) else { return delete::<R>(admin_client, name).await };

    if stored.as_ref() != Some(&guard) {
        admin_client.send(R::put(&name), &guard).await?;
    }
    Ok(Ending::GuardStays)
}

fn guard_of_policy(policy: Policy) -> Option<Policy> {
    let denying = policy.rules.into_iter().filter(|rule| !rule.deny.is_empty());
    let rules: Vec<_> = denying.map(|rule| Rule { role: None, allow: Verbs::NONE, ..rule }).collect();
    let is_guard = !rules.is_empty() || !policy.write_once.is_empty();
    is_guard.then_some(Policy { rules, ..policy })
}

/// The tags of `keep` are protected from all retention policies, also by one that only reports.
fn guard_of_retention(retention: RetentionBody) -> Option<RetentionBody> {
    (!retention.keep.is_empty()).then_some(RetentionBody { mode: Mode::Report, ..retention })
}
