//! Reconciles the custom resources that describe something in a registry: teams, users, robots, policies, quotas, issuers, retention policies,
//! webhooks, releases, replications, gates and exceptions.
//! There is one controller for each custom resource. The differences are in one file for each, behind the trait
//! [`AccessResource`].

mod document;
mod issuer;
pub mod leader_lookup;
mod managed_by;
pub mod membership;
mod orphans;
pub mod policy;
pub mod pull_secret;
mod quota;
pub mod reconcile;
mod release;
mod replication;
mod retention;
pub mod robot;
mod shared_token;
mod stored;
mod team;
pub mod token_rotation;
pub mod user;
mod webhook;

use std::convert::identity;
use std::fmt::Debug;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;

use crate::crd::document::Document;
use futures::StreamExt;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::core::PartialObjectMeta;
use kube::runtime::controller::{Action, Controller};
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::{Config, PredicateConfig, WatchStreamExt, reflector, watcher};
use kube::{Resource, ResourceExt};
use roadstead_api::exceptions::Exception;
use roadstead_api::gates::Gate;
use roadstead_api::limits::Limit;
use roadstead_api::stored::Stored;
use roadstead_protocol::access::team::split_name;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::crd::access::Applied;
use crate::crd::{
    RegistryIssuer, RegistryPolicy, RegistryQuota, RegistryRelease, RegistryReplication, RegistryRetention,
    RegistryRobot, RegistryTeam, RegistryUser, RegistryWebhook,
};
use crate::kubernetes::error_text::error_text;
use crate::kubernetes::names::{ACCESS_FINALIZER, ROBOT_LABEL};
use crate::kubernetes::requests::{WATCH_PAGE_SIZE, api};
use crate::registry::admin_client::AdminClient;
use crate::runtime::clock::now;
use crate::runtime::namespace_limit::{NamespaceLimit, busy_retry};
use crate::runtime::operator::{BLOCKED_RETRY, ControllerError, Operator, RESYNC_INTERVAL};
use crate::runtime::problem::Problem;
use crate::runtime::reconcile_error::ReconcileError;
use crate::runtime::shutdown;
use crate::runtime::watch_errors::WatchErrors;
use leader_lookup::{AdminClientCache, Unavailable};
use membership::{NOT_IN_TEAM, RegistryRef};
use reconcile::Reconciliation;

/// The annotation on an object that makes it adopt an existing account or policy of its name.
pub const ADOPT_ANNOTATION: &str = "roadstead.dev/adopt";
const EVENT_ACTION: &str = "Access";
/// The time limit of a reconciliation.
const ACCESS_RECONCILE_TIMEOUT: Duration = Duration::from_mins(2);
/// See [`resync_interval`].
const RESYNC_TIME_PER_OBJECT: Duration = Duration::from_millis(400);
const MAX_RESYNC_INTERVAL: Duration = Duration::from_mins(5);

/// A custom resource that manages an account or a policy in a registry.
pub trait AccessResource:
    Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>
    + Clone
    + Debug
    + DeserializeOwned
    + Serialize
    + Send
    + Sync
    + 'static
{
    type Status: AccessStatus;
    /// Its plural in the API of the registry, which is also the value of the label `watch` in metrics.
    const KIND: &str;
    /// Whether the namespace of a team can have such objects.
    const SERVES_TEAMS: bool = false;

    fn registry(&self) -> &str;
    fn status(&self) -> Option<&Self::Status>;
    /// The name of the account or policy, without that of a team.
    fn name_in_registry(&self) -> String {
        self.name_any()
    }
    /// What the registry records about the applied spec, if it cannot be read back from there.
    fn recorded_checksum(_status: &Self::Status) -> Option<String> {
        None
    }
    /// Makes the next `apply` send its secrets again. They cannot be read back, and a restored index may have older ones.
    fn forget_secrets(_status: &mut Self::Status) {}
    /// Creates or updates the account or policy.
    fn apply(
        reconciliation: &mut Reconciliation<'_, Self>,
        admin_client: &AdminClient,
    ) -> impl Future<Output = Result<Reconciled, ReconcileError>> + Send;
    /// Called instead of `apply` while the registry is unreachable. Does what only needs the API server.
    fn apply_without_registry(
        _reconciliation: &mut Reconciliation<'_, Self>,
    ) -> impl Future<Output = Result<(), ReconcileError>> + Send {
        async { Ok(()) }
    }
    /// Deletes the account or policy. `None` means that the registry no longer exists.
    fn remove(
        reconciliation: &mut Reconciliation<'_, Self>,
        admin_client: Option<&AdminClient>,
    ) -> impl Future<Output = Result<(), ReconcileError>> + Send;
}

/// The status of such a custom resource.
pub trait AccessStatus: Clone + Default + Debug + PartialEq + Serialize + Send + Sync + 'static {
    fn conditions(&self) -> &[Condition];
    fn set_conditions(&mut self, generation: Option<i64>, conditions: Vec<Condition>);
    fn applied(&self) -> Option<&Applied>;
    fn set_applied(&mut self, applied: Option<Applied>);
    fn epoch(&mut self) -> &mut Option<String>;
}

macro_rules! access_status {
    ($($status:ty),*) => {$(
        impl AccessStatus for $status {
            fn conditions(&self) -> &[Condition] {
                &self.conditions
            }

            fn set_conditions(&mut self, generation: Option<i64>, conditions: Vec<Condition>) {
                self.observed_generation = generation;
                self.conditions = conditions;
            }

            fn applied(&self) -> Option<&Applied> {
                self.applied.as_ref()
            }

            fn set_applied(&mut self, applied: Option<Applied>) {
                self.applied = applied;
            }

            fn epoch(&mut self) -> &mut Option<String> {
                &mut self.epoch
            }
        }
    )*};
}
access_status!(crate::crd::RegistryUserStatus, crate::crd::RegistryRobotStatus, crate::crd::access::DocumentStatus);

/// The result of a successful reconciliation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reconciled {
    pub message: String,
    /// The maximum time until the next reconciliation.
    pub requeue_after: Duration,
}

impl Reconciled {
    fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), requeue_after: MAX_RESYNC_INTERVAL }
    }
}

/// Who manages an account or policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ownership {
    /// It does not exist, and may be created.
    Absent,
    /// It exists, and this object manages it.
    Managed,
    /// It exists, and this object does not manage it.
    Unmanaged,
}

/// Determines who manages the account or policy `name`. `applied` is the record of the object's last change.
/// `looks_ours`: the existing one equals what the object would create. It decides only after a creation whose reply was lost.
/// `adopts`: the object has the annotation, or the registry has recorded it as the manager. Pure.
pub fn ownership(is_there: bool, name: &str, applied: Option<&Applied>, looks_ours: bool, adopts: bool) -> Ownership {
    let recorded = applied.filter(|applied| applied.name == name);
    let is_ours = recorded.is_some_and(|applied| applied.sum.is_some() || looks_ours);
    match (is_there, is_ours || adopts) {
        (false, _) => Ownership::Absent,
        (true, true) => Ownership::Managed,
        (true, false) => Ownership::Unmanaged,
    }
}

/// What the controllers of these kinds share.
#[derive(Clone)]
struct Context {
    operator: Operator,
    admin_clients: AdminClientCache,
    /// Not that of the operator, so that hundreds of objects do not hold up the Registry in their namespace.
    namespace_limit: NamespaceLimit,
}

/// The context of one controller, and the objects that it watches.
type KindContext<K> = (Context, Store<Watched<K>>);

/// Runs the controllers until the process is asked to stop.
pub async fn run(operator: Operator, namespace: Option<String>) {
    let context =
        Context { operator, admin_clients: AdminClientCache::default(), namespace_limit: NamespaceLimit::default() };
    tokio::join!(
        run_controller::<RegistryUser>(&context, namespace.as_ref(), identity),
        run_controller(&context, namespace.as_ref(), |controller: Controller<Watched<RegistryRobot>>| {
            // A pull secret that is changed or deleted is restored immediately.
            let secrets = api::<PartialObjectMeta<Secret>>(&context.operator.client, namespace.as_ref());
            controller.watches(
                secrets,
                watcher::Config::default().labels(ROBOT_LABEL).page_size(WATCH_PAGE_SIZE),
                |secret| {
                    let (namespace, name) = pull_secret::robot_of(secret.annotations())?;
                    Some(ObjectRef::new(&name).within(&namespace))
                },
            )
        }),
        run_controller::<RegistryPolicy>(&context, namespace.as_ref(), identity),
        Box::pin(run_controller(&context, namespace.as_ref(), |controller: Controller<Watched<RegistryTeam>>| {
            let changes = team::consent::changes(&context.operator, controller.store());
            controller.reconcile_on(changes)
        })),
        Box::pin(run_controller::<RegistryQuota>(&context, namespace.as_ref(), identity)),
        Box::pin(run_controller::<RegistryIssuer>(&context, namespace.as_ref(), identity)),
        Box::pin(run_controller::<RegistryRetention>(&context, namespace.as_ref(), identity)),
        Box::pin(run_controller::<RegistryWebhook>(&context, namespace.as_ref(), identity)),
        Box::pin(run_controller::<RegistryRelease>(&context, namespace.as_ref(), identity)),
        Box::pin(run_controller::<RegistryReplication>(&context, namespace.as_ref(), identity)),
        Box::pin(run_controller::<Document<Stored<Exception>>>(&context, namespace.as_ref(), identity)),
        Box::pin(run_controller::<Document<Stored<Gate>>>(&context, namespace.as_ref(), identity)),
        Box::pin(run_controller::<Document<Stored<Limit>>>(&context, namespace.as_ref(), identity)),
        Box::pin(orphans::run(&context.operator, &context.admin_clients, namespace.as_ref())),
    );
}

/// The controllers only watch the metadata of objects.
type Watched<K> = PartialObjectMeta<K>;

/// A hash without the status and the finalizers, so that what a reconciliation writes does not cause the next one.
#[allow(clippy::unnecessary_wraps, reason = "the signature of a predicate")]
fn what_users_change<K: Resource>(object: &K) -> Option<u64> {
    let meta = object.meta();
    let mut hasher = DefaultHasher::new();
    (meta.generation, meta.deletion_timestamp.is_some(), &meta.labels, &meta.annotations).hash(&mut hasher);
    Some(hasher.finish())
}

async fn run_controller<K: AccessResource>(
    context: &Context,
    namespace: Option<&String>,
    configure: impl FnOnce(Controller<Watched<K>>) -> Controller<Watched<K>>,
) {
    let operator = &context.operator;
    let watches = WatchErrors::new(K::KIND, &operator.metrics);
    let (store, writer) = reflector::store();
    let config = watcher::Config::default().page_size(WATCH_PAGE_SIZE);
    let changes = watcher(api::<Watched<K>>(&operator.client, namespace), config)
        .reflect(writer)
        .applied_objects()
        .predicate_filter(what_users_change, PredicateConfig::default());
    let controller = Controller::for_stream(changes, store);

    let kind_context = Arc::new((context.clone(), controller.store()));
    configure(controller)
        .with_config(Config::default().debounce(Duration::from_millis(100)).concurrency(16))
        .graceful_shutdown_on(shutdown::requested())
        .run(reconcile::<K>, error_policy::<K>, kind_context)
        .for_each(|result| {
            watches.report(result.err());
            std::future::ready(())
        })
        .await;
}

async fn reconcile<K: AccessResource>(
    watched: Arc<Watched<K>>,
    kind_context: Arc<KindContext<K>>,
) -> Result<Action, ControllerError> {
    let (context, objects) = &*kind_context;
    let Some(_slot) = context.namespace_limit.acquire(&watched.namespace().unwrap_or_default()) else {
        return Ok(Action::requeue(busy_retry()));
    };
    tokio::time::timeout(ACCESS_RECONCILE_TIMEOUT, Box::pin(reconcile_object(&watched, context, objects.len())))
        .await
        .unwrap_or(Err(ControllerError::TimedOut))
}

async fn reconcile_object<K: AccessResource>(
    watched: &Watched<K>,
    context: &Context,
    objects_of_kind: usize,
) -> Result<Action, ControllerError> {
    let Context { operator, admin_clients, .. } = context;
    let Some(object) = operator.read(watched).await? else { return Ok(Action::await_change()) };
    let is_deleted = object.meta().deletion_timestamp.is_some();
    if is_deleted && !object.finalizers().iter().any(|one| one == ACCESS_FINALIZER) {
        return Ok(Action::await_change()); // other finalizers hold the object
    }

    let namespace = watched.namespace().unwrap_or_default();
    let registry = RegistryRef::of(&namespace, object.registry());
    let connect = || membership::connect(operator, admin_clients, registry, K::SERVES_TEAMS);
    let admin_client = connect().await;
    let previous_client = admin_client.as_ref().ok().cloned();

    let mut reconciliation = Reconciliation::new(&object, operator);
    let has_left = matches!(&admin_client, Err(Unavailable::Gone(error)) if error.reason == NOT_IN_TEAM);
    let left = if has_left { Box::pin(leave_team(&mut reconciliation, context, registry)).await } else { Ok(()) };

    let result = if let Err(error) = left {
        Err(error)
    } else if is_deleted {
        match reconciliation.delete(admin_client).await {
            Ok(()) => return Ok(Action::await_change()),
            Err(error) => Err(error),
        }
    } else {
        let result = reconciliation.apply(admin_client).await;
        // The leader has changed: retry with the new one instead of reporting an error.
        if result.is_err() && previous_client.is_some_and(|previous_client| previous_client.is_broken()) {
            reconciliation.apply(connect().await).await
        } else {
            result
        }
    };

    let uid = object.uid().unwrap_or_default();
    let now = now();
    let grows_with_teams = K::KIND == RegistryTeam::KIND || registry.is_elsewhere();
    let interval = if grows_with_teams { resync_interval(objects_of_kind) } else { RESYNC_INTERVAL };
    let (min_delay, failure) = match result {
        Ok(Reconciled { message, requeue_after }) => {
            reconciliation.set_conditions(Ok(&message));
            (requeue_after.min(interval), None)
        }
        Err(error) => {
            reconciliation.set_conditions(Err(&error));
            operator.warn_once(&object, EVENT_ACTION, &[Problem::of_error(error.reason, &error.message)]).await;
            (BLOCKED_RETRY, Some(error.message))
        }
    };

    reconciliation.write().await?;
    Ok(Action::requeue(operator.backoff.delay(&uid, failure, min_delay, interval, now)))
}

/// The time until a team, or one of its objects, is looked at again without a change. Each look takes five requests to the API server,
/// so the time grows with their number. Pure.
fn resync_interval(objects_of_kind: usize) -> Duration {
    let objects = u32::try_from(objects_of_kind).unwrap_or(u32::MAX);
    (RESYNC_TIME_PER_OBJECT * objects).clamp(RESYNC_INTERVAL, MAX_RESYNC_INTERVAL)
}

/// Ends what an object has made for a team that its namespace has left. The RegistryTeam does that too, but cannot know of an object that
/// is applied at the same moment.
async fn leave_team<K: AccessResource>(
    reconciliation: &mut Reconciliation<'_, K>,
    Context { operator, admin_clients, .. }: &Context,
    registry: RegistryRef<'_>,
) -> Result<(), ReconcileError> {
    K::remove(reconciliation, None).await?;
    let Some((team, _)) = reconciliation.status.applied().and_then(|applied| split_name(&applied.name)) else {
        return Ok(());
    };

    match leader_lookup::connect(operator, admin_clients, registry.namespace, registry.name).await {
        Ok(admin_client) => orphans::end_objects_from(&admin_client, team, registry.from).await?,
        Err(Unavailable::Gone(_)) => {}
        Err(Unavailable::Temporary(error)) => return Err(error),
    }
    reconciliation.status.set_applied(None);
    Ok(())
}

fn error_policy<K: AccessResource>(
    watched: Arc<Watched<K>>,
    error: &ControllerError,
    context: Arc<KindContext<K>>,
) -> Action {
    let operator = &context.0.operator;
    let name = watched.name_any();
    let namespace = watched.namespace();
    tracing::warn!(kind = %K::kind(&()), name, namespace, error = error_text(error), "could not reconcile an object");
    let uid = watched.uid().unwrap_or_default();
    Action::requeue(operator.backoff.delay(&uid, Some(error_text(error)), BLOCKED_RETRY, RESYNC_INTERVAL, now()))
}

#[cfg(test)]
mod tests;
