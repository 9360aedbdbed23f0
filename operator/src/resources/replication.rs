//! Reconciles a RegistryReplication: a replication with the same name in the registry. Its condition tells how far the copy has come.

use std::time::Duration;

use kube::ResourceExt;
use roadstead_api::replications::{
    NamedReplication, ReplicationBody, ReplicationState, Replications, RunReplication, TaskRequest,
};
use roadstead_api::resource::Resource;
use roadstead_protocol::replication::Task;

use super::document::{Found, ReconciledKind, read_spec, refused};
use super::reconcile::Reconciliation;
use super::{ReconcileError, Reconciled};
use crate::crd::RegistryReplication;
use crate::registry::admin_client::AdminClient;

const FINISH_ANNOTATION: &str = "roadstead.dev/finish";
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

impl ReconciledKind for Replications {
    async fn apply(
        reconciliation: &mut Reconciliation<'_, RegistryReplication>,
        admin_client: &AdminClient,
    ) -> Result<Reconciled, ReconcileError> {
        let name = reconciliation.object.name_any();
        let written = read_spec::<ReplicationBody>(&reconciliation.object.spec, &[])?;
        let wanted = ReplicationBody::of(&written.parse().map_err(refused)?);

        let before = admin_client.call(Self::get(&name)).await?;
        let found = Found::compare(before.as_ref().map(|before| &before.definition), &wanted);
        reconciliation.put_document(admin_client, found, (&wanted, &wanted)).await?;
        let Some(mut named) = before.filter(|_| found == Found::Same) else { return Ok(working(&name, "copying")) };

        // A failover is repeated until it has happened.
        let force = reconciliation.object.annotations().get(FINISH_ANNOTATION).is_some_and(|value| value == "force");
        if (force || reconciliation.take_request(FINISH_ANNOTATION).await?) && named.state != ReplicationState::Finished
        {
            admin_client.send(RunReplication { name }, &TaskRequest { force, ..Task::Finish.into() }).await?;
            named.pending.push(Task::Finish);
        }
        condition(&named)
    }
}

fn working(name: &str, what: &str) -> Reconciled {
    Reconciled { message: format!("the replication {name} is {what}"), requeue_after: PROGRESS_INTERVAL }
}

fn condition(named: &NamedReplication) -> Result<Reconciled, ReconcileError> {
    let name = &named.name;
    let last = named.reports.first();
    match (named.state, last.and_then(|report| Some((report.problem()?, report.differences.first())))) {
        (ReplicationState::Finished, _) => Ok(Reconciled::new(format!("the replication {name} is finished"))),
        _ if named.pending.contains(&Task::Finish) => Ok(working(name, "finishing")),
        (ReplicationState::Copying | ReplicationState::Comparing, _) => Ok(working(name, "copying")),
        (ReplicationState::Waiting, _) => Ok(working(name, "waiting for a scan")),
        (ReplicationState::Diverged, _) => Err(ReconcileError::new("Diverged", named.problem().unwrap_or_default())),
        (ReplicationState::Blocked, _) => Err(ReconcileError::new("Blocked", named.problem().unwrap_or_default())),
        _ if named.holding_back().is_some() => {
            Err(ReconcileError::new("Incomplete", named.problem().unwrap_or_default()))
        }
        (ReplicationState::Following, _) if last.is_none_or(|report| report.task != Task::Finish) => {
            Ok(Reconciled::new(format!("the replication {name} is following")))
        }
        (_, Some((why, first))) => {
            let example =
                first.filter(|first| !first.conflict).map(|first| format!("; {}: {}", first.image, first.reason));
            Err(ReconcileError::new("Incomplete", format!("{why}{}", example.unwrap_or_default())))
        }
        (_, None) => Ok(Reconciled::new(format!("the replication {name} is synced"))),
    }
}
