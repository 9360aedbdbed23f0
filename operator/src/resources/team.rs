//! Reconciles a RegistryTeam: a team with the same name in the registry, and the namespaces that serve themselves in it.

pub(super) mod consent;
mod namespaces;

use std::time::Duration;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::ResourceExt;
use roadstead_api::resource::Resource;
use roadstead_api::teams::{NamedTeam, TeamBody, Teams};
use serde_json::Value;

use super::document::{Found, ReconciledKind, read_spec, refused};
use super::reconcile::Reconciliation;
use super::{Ownership, ReconcileError, Reconciled};
use crate::crd::access::QuotaUsage;
use crate::crd::document::DocumentSpec;
use crate::crd::{RegistryTeam, quantity};
use crate::registry::admin_client::AdminClient;

/// How soon the usage is read while existing content is counted.
const COUNTING_TIME: Duration = Duration::from_secs(5);

impl ReconciledKind for Teams {
    async fn apply(
        reconciliation: &mut Reconciliation<'_, RegistryTeam>,
        admin_client: &AdminClient,
    ) -> Result<Reconciled, ReconcileError> {
        let name = reconciliation.name();
        let before = admin_client.call(Self::get(&name)).await?;
        let is_managed = reconciliation.ownership(&name, before.is_some(), false) == Ownership::Managed;
        let applied = put(reconciliation, admin_client, before.as_ref()).await;

        // A spec that is refused changes nothing: the namespaces go on by the team as the registry has it.
        let in_force = match &applied {
            Ok(definition) => Some(definition),
            Err(_) => before.as_ref().filter(|_| is_managed).map(|before| &before.definition),
        };
        let served = match in_force {
            Some(definition) => namespaces::reconcile(reconciliation, admin_client, definition).await,
            None => Ok(()),
        };
        let definition = applied?;
        reconciliation.status.usage = before.as_ref().filter(|before| before.definition == definition).and_then(usage);
        served?;

        let reconciled = Reconciled::new(match reconciliation.status.namespaces.as_slice() {
            [] => format!("the team {name} is applied"),
            namespaces => format!("the team {name} is applied, and its pull secret is in {}", namespaces.join(", ")),
        });
        let is_counting = definition.quota.is_some() && reconciliation.status.usage.is_none();
        Ok(if is_counting { Reconciled { requeue_after: COUNTING_TIME, ..reconciled } } else { reconciled })
    }

    async fn remove(
        reconciliation: &mut Reconciliation<'_, RegistryTeam>,
        admin_client: Option<&AdminClient>,
    ) -> Result<(), ReconcileError> {
        reconciliation.delete_document(admin_client).await?;
        namespaces::release_all(reconciliation).await
    }
}

/// Makes the registry have the team, and returns it in the form that the registry has.
async fn put(
    reconciliation: &mut Reconciliation<'_, RegistryTeam>,
    admin_client: &AdminClient,
    before: Option<&NamedTeam>,
) -> Result<TeamBody, ReconcileError> {
    let body = read(&reconciliation.object.spec)?;
    let wanted = TeamBody::of(&body.parse(&reconciliation.object.name_any(), true).map_err(refused)?);

    let found = Found::compare(before.map(|before| &before.definition), &wanted);
    reconciliation.put_document(admin_client, found, (&wanted, &wanted)).await?;
    Ok(wanted)
}

/// The size of the quota is a quantity of Kubernetes, as in a RegistryQuota. Pure.
fn read(spec: &DocumentSpec) -> Result<TeamBody, ReconcileError> {
    let mut spec = spec.clone();
    if let Some(bytes) = spec.fields.get_mut("quota").and_then(|quota| quota.get_mut("bytes")) {
        let written = Quantity(bytes.as_str().map_or_else(|| bytes.to_string(), str::to_owned));
        let size = quantity::size(&written).map_err(|why| refused(format!("spec.quota.bytes: {why}")))?;
        *bytes = Value::from(size.to_string());
    }
    read_spec(&spec, &[])
}

fn usage(team: &NamedTeam) -> Option<QuotaUsage> {
    let signed = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
    team.usage.map(|usage| QuotaUsage {
        share: team.definition.repositories.join(", "),
        bytes: signed(usage.bytes),
        tags: signed(usage.tags),
        percent: signed(usage.percent),
    })
}
