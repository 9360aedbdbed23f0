//! Deletes orphans: accounts, policies and other definitions whose objects were deleted while their Registry did not exist. The volumes and
//! backups of a Registry outlive it, so they would come back with it. While it exists, finalizers prevent that.

mod kinds;

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::StreamExt;
use kube::api::DynamicObject;
use kube::core::PartialObjectMeta;
use kube::runtime::controller::{Action, Controller};
use kube::runtime::events::EventType;
use kube::runtime::{Config, watcher};
use kube::{Api, ResourceExt};
use roadstead_api::managed_by::{ListManagedBy, ManagedKind};
use roadstead_protocol::access::managed_by::ManagedBy;
use roadstead_protocol::access::team::named_in;

use self::kinds::{Ending, ManagingKind};
use super::leader_lookup::{self, AdminClientCache, Unavailable};
use super::membership::RegistryRef;
use super::{EVENT_ACTION, ReconcileError};
use crate::crd::Registry;
use crate::kubernetes::error_text::error_text;
use crate::kubernetes::requests::{WATCH_PAGE_SIZE, api, list_summaries};
use crate::registry::admin_client::AdminClient;
use crate::runtime::clock::now;
use crate::runtime::operator::{ControllerError, Operator};
use crate::runtime::per_object::PerObject;
use crate::runtime::problem::Problem;
use crate::runtime::shutdown;
use crate::runtime::watch_errors::WatchErrors;

/// How long a Registry is ready before its orphans are deleted. Some tools apply the other objects only then.
const APPLY_GRACE: Duration = Duration::from_secs(30);
/// The time between two searches, which also find objects whose finalizer was removed by hand.
const SEARCH_INTERVAL: Duration = Duration::from_mins(10);
const SEARCH_TIMEOUT: Duration = Duration::from_mins(2);

/// Something in a registry that an object manages.
struct Managed<'k> {
    kind: &'k ManagingKind,
    name: String,
    /// Its object, such as `RegistryUser/alice`.
    object: String,
    has_object: bool,
}

/// Deletes the orphans of a registry. One that cannot be deleted does not keep the others.
pub(super) async fn delete_orphans(
    operator: &Operator,
    registry: &Registry,
    admin_client: &AdminClient,
) -> Result<(), ReconcileError> {
    let kinds = ManagingKind::all();
    let mut managed = Vec::new();
    for kind in &kinds {
        managed.extend(list_managed(operator, registry, admin_client, kind).await?);
    }
    if is_still_set_up(registry, &managed) {
        return Ok(());
    }

    let mut result = Ok(());
    for Managed { kind, name, object, .. } in managed.into_iter().filter(|managed| !managed.has_object) {
        match (kind.end)(admin_client, name.clone()).await {
            Ok(Ending::GuardStays) => {
                let message = format!(
                    "{object} no longer exists, but the restrictions of {}/{name} stay in force: apply the object, or delete that in the registry",
                    kind.plural
                );
                operator.warn_once(registry, EVENT_ACTION, &[Problem::new("GuardStays", message)]).await;
            }
            Ok(Ending::Deleted) => {
                let note = format!("{}/{name} in the registry, since {object} no longer exists", kind.plural);
                operator.publish_event(registry, EVENT_ACTION, EventType::Normal, "Deleted", &note).await;
            }
            Err(error) => {
                let message = format!(
                    "could not delete {}/{name}, although {object} no longer exists: {}",
                    kind.plural, error.message
                );
                result = Err(ReconcileError::new("OrphanStays", message));
            }
        }
    }
    result
}

/// Whether a restored Registry cannot be expected to have its objects: it is a copy, or none of them was applied in this namespace yet.
/// That ends when `spec.bootstrap` is removed. Pure.
fn is_still_set_up(registry: &Registry, managed: &[Managed<'_>]) -> bool {
    let Some(bootstrap) = &registry.spec.bootstrap else { return false };
    !bootstrap.take_over || !managed.iter().any(|managed| managed.has_object)
}

async fn list_managed<'k>(
    operator: &Operator,
    registry: &Registry,
    admin_client: &AdminClient,
    kind: &'k ManagingKind,
) -> Result<Vec<Managed<'k>>, ReconcileError> {
    // The records are read first, so an object that is created meanwhile does not look deleted.
    let records = admin_client.call(ListManagedBy { kind: ManagedKind(kind.plural) }).await?;
    let Some(records) = records.map(|records| records.managed).filter(|records| !records.is_empty()) else {
        return Ok(Vec::new());
    };

    let namespace = registry.namespace().unwrap_or_default();
    let api = Api::<DynamicObject>::namespaced_with(operator.client.clone(), &namespace, &kind.resource);
    let title = |object: DynamicObject| {
        let named = RegistryRef::of(&namespace, object.data["spec"]["registry"].as_str().unwrap_or_default());
        let is_of_registry = !named.is_elsewhere() && named.name == registry.name_any();
        is_of_registry.then(|| format!("{}/{}", kind.resource.kind, object.name_any()))
    };
    let objects = list_summaries(&api, title).await;
    let objects =
        objects.map_err(|error| ReconcileError::api(&format!("list the {}", kind.resource.plural), &error))?;

    let mut managed = Vec::new();
    for (name, ManagedBy { object, .. }) in records {
        let has_object = match of_team(&object) {
            None => objects.contains(&object),
            Some((namespace, own)) => {
                let api = Api::<DynamicObject>::namespaced_with(operator.client.clone(), namespace, &kind.resource);
                !matches!(api.get_metadata_opt(own).await, Ok(None))
            }
        };
        managed.push(Managed { kind, name, object, has_object });
    }
    Ok(managed)
}

/// The namespace and the name in a record such as `RegistryRobot/shop/ci`, which only the objects of teams have.
fn of_team(object: &str) -> Option<(&str, &str)> {
    object.split_once('/')?.1.split_once('/')
}

/// Ends what the objects of one namespace have made for a team.
pub(super) async fn end_objects_from(
    admin_client: &AdminClient,
    team: &str,
    namespace: &str,
) -> Result<(), ReconcileError> {
    for kind in ManagingKind::all().iter().filter(|kind| kind.serves_teams) {
        let records = admin_client.call(ListManagedBy { kind: ManagedKind(kind.plural) }).await?;
        for (name, by) in records.map(|records| records.managed).unwrap_or_default() {
            if named_in(&name) == Some(team) && of_team(&by.object).is_some_and(|(from, _)| from == namespace) {
                (kind.end)(admin_client, name).await?;
            }
        }
    }
    Ok(())
}

/// When the orphans of a Registry are searched for.
#[derive(Clone, Copy, Debug, Default)]
struct Schedule {
    generation: Option<i64>,
    /// `None` until the Registry is ready.
    due: Option<Instant>,
}

struct Context {
    operator: Operator,
    admin_clients: AdminClientCache,
    schedules: PerObject<Schedule>,
}

type Watched = PartialObjectMeta<Registry>;

/// Runs until the process is asked to stop.
pub(super) async fn run(operator: &Operator, admin_clients: &AdminClientCache, namespace: Option<&String>) {
    let errors = WatchErrors::new("registries", &operator.metrics);
    let context =
        Context { operator: operator.clone(), admin_clients: admin_clients.clone(), schedules: PerObject::default() };
    let retry = |watched: Arc<Watched>, error: &ControllerError, _| {
        let error = error_text(error);
        tracing::warn!(
            registry = watched.name_any(),
            namespace = watched.namespace(),
            error,
            "could not search for orphans"
        );
        Action::requeue(APPLY_GRACE)
    };

    Controller::new(api::<Watched>(&operator.client, namespace), watcher::Config::default().page_size(WATCH_PAGE_SIZE))
        .with_config(Config::default().concurrency(4))
        .graceful_shutdown_on(shutdown::requested())
        .run(reconcile, retry, Arc::new(context))
        .for_each(|result| {
            errors.report(result.err());
            std::future::ready(())
        })
        .await;
}

async fn reconcile(watched: Arc<Watched>, context: Arc<Context>) -> Result<Action, ControllerError> {
    let uid = watched.uid().unwrap_or_default();
    let generation = watched.metadata.generation;
    let schedule = context.schedules.with(&uid, now(), |schedule| *schedule);
    let due = schedule.due.filter(|_| schedule.generation == generation);
    if let Some(due) = due.filter(|due| now() < *due) {
        return Ok(Action::requeue(due - now()));
    }

    // The watch reports the status with which a Registry becomes ready.
    let registry = context.operator.read(&watched).await?;
    let Some(registry) = registry.filter(|registry| registry.is_condition_true("Ready")) else {
        return Ok(Action::await_change());
    };

    let wait = match due {
        Some(_) => tokio::time::timeout(SEARCH_TIMEOUT, search(&context, &registry)).await.unwrap_or(APPLY_GRACE),
        None => APPLY_GRACE,
    };
    context.schedules.with(&uid, now(), |schedule| *schedule = Schedule { generation, due: Some(now() + wait) });
    Ok(Action::requeue(wait))
}

/// Deletes the orphans, and returns the time until the next search.
async fn search(context: &Context, registry: &Registry) -> Duration {
    let Context { operator, admin_clients, .. } = context;
    let namespace = registry.namespace().unwrap_or_default();
    let admin_client = match leader_lookup::connect(operator, admin_clients, &namespace, &registry.name_any()).await {
        Ok(admin_client) => admin_client,
        Err(Unavailable::Temporary(_)) => return APPLY_GRACE,
        Err(Unavailable::Gone(_)) => return SEARCH_INTERVAL,
    };

    let Err(error) = delete_orphans(operator, registry, &admin_client).await else { return SEARCH_INTERVAL };
    if error.reason != "RegistryNotReady" {
        operator.warn_once(registry, EVENT_ACTION, &[Problem::of_error(error.reason, &error.message)]).await;
    }
    APPLY_GRACE
}
