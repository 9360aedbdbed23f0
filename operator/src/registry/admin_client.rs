//! A client of the admin API of a registry.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use k8s_openapi::jiff::Timestamp;
use roadstead_api::call;
use roadstead_api::endpoint::{Document, Endpoint};
use roadstead_protocol::access::team;
use roadstead_protocol::rpc::client::{CallError, Peer};
use roadstead_protocol::rpc::dial::Dialer;
use roadstead_protocol::rpc::messages::{ApiCall, ApiReply, NodeStatus, TeamCall};
use roadstead_protocol::rpc::paths::{API_RPC_PATH, TEAM_API_RPC_PATH};

use super::certificates::rotation;
use super::observe::{Observed, index_nodes};
use super::plan::{self, IndexState, inputs};
use crate::crd::Registry;
use crate::kubernetes::names::Names;
use crate::runtime::reconcile_error::ReconcileError;

/// The time limit of a call. A call may have to hash a password.
const API_TIMEOUT: Duration = Duration::from_secs(20);
/// The maximum size of a response. All policies together have at most 1 MiB.
const MAX_RESPONSE_BYTES: usize = 4 << 20;

/// The transport of a call, which may be for the namespace of a team.
pub type Transport = dyn Fn(Option<String>, ApiCall) -> BoxFuture<'static, Result<ApiReply, CallError>> + Send + Sync;

/// A connection to the admin API of one registry. Clones share it.
#[derive(Clone)]
pub struct AdminClient {
    transport: Arc<Transport>,
    /// The host name that clients use.
    pub hostname: String,
    /// The epoch of the index, which a restore changes.
    pub epoch: Option<u64>,
    /// Whether a change of the Registry is under way.
    pub is_changing: bool,
    /// The team whose namespace asks. The registry then allows only what that team may do.
    team: Option<String>,
    /// A call got no reply, so the next caller must look for the leader again.
    broken: Arc<AtomicBool>,
}

impl fmt::Debug for AdminClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AdminClient").field("hostname", &self.hostname).finish_non_exhaustive()
    }
}

impl AdminClient {
    /// Connects to the leader.
    pub fn to_leader(leader: &NodeStatus, dialer: Arc<dyn Dialer>, hostname: &str) -> Self {
        let peer = Peer::with_answer_limit(&leader.name, dialer, MAX_RESPONSE_BYTES);
        let transport = move |team: Option<String>, call: ApiCall| -> BoxFuture<'static, Result<ApiReply, CallError>> {
            let peer = peer.clone();
            Box::pin(async move {
                match team {
                    None => peer.call(API_RPC_PATH, &call, API_TIMEOUT).await,
                    Some(team) => peer.call(TEAM_API_RPC_PATH, &TeamCall { team, call }, API_TIMEOUT).await,
                }
            })
        };
        Self::new(Arc::new(transport), hostname).with_epoch(leader.epoch)
    }

    pub fn new(transport: Arc<Transport>, hostname: &str) -> Self {
        Self {
            transport,
            hostname: hostname.to_owned(),
            epoch: None,
            is_changing: false,
            team: None,
            broken: Arc::default(),
        }
    }

    #[must_use]
    pub fn with_epoch(self, epoch: Option<u64>) -> Self {
        Self { epoch, ..self }
    }

    #[must_use]
    pub fn with_changing(self, is_changing: bool) -> Self {
        Self { is_changing, ..self }
    }

    /// The same connection for a team, or with `None` for the operator itself.
    #[must_use]
    pub fn for_team(&self, team: Option<String>) -> Self {
        Self { team, ..self.clone() }
    }

    pub fn team(&self) -> Option<&str> {
        self.team.as_deref()
    }

    /// The name in the registry of what an object calls `name`.
    pub fn full_name(&self, name: &str) -> String {
        self.team.as_ref().map_or_else(|| name.to_owned(), |team| team::object_name(team, name))
    }

    pub fn is_broken(&self) -> bool {
        self.broken.load(Ordering::Relaxed)
    }

    /// The status and the body of a response, unless the registry has failed.
    async fn exchange<E: Endpoint>(&self, request: &E, body: &E::Body) -> Result<ApiReply, ReconcileError> {
        let call = call::encode(request, body).map_err(|error| ReconcileError::new("Refused", error.to_string()))?;
        match (self.transport)(self.team.clone(), call).await {
            Ok(reply) if reply.status < 500 => Ok(reply),
            Ok(reply) => Err(ReconcileError::new(
                "RegistryNotReady",
                format!("the registry is unavailable: {}", message(&reply)),
            )),
            Err(error) => {
                self.broken.store(true, Ordering::Relaxed);
                Err(ReconcileError::new("RegistryNotReady", format!("could not reach the registry: {error}")))
            }
        }
    }

    pub async fn send<E: Endpoint>(&self, request: E, body: &E::Body) -> Result<E::Response, ReconcileError> {
        read(&self.exchange(&request, body).await?)
    }

    /// Reads or deletes something. `None` means that it does not exist.
    pub async fn call<E: Endpoint<Body = ()>>(&self, request: E) -> Result<Option<E::Response>, ReconcileError> {
        let reply = self.exchange(&request, &()).await?;
        if reply.status == 404 { Ok(None) } else { read(&reply).map(Some) }
    }
}

/// Finds the leader among the observed pods of an index, and the way to call it.
pub async fn find_leader(
    registry: &Registry,
    observed: &Observed,
) -> Result<(NodeStatus, Arc<dyn Dialer>), ReconcileError> {
    let names = Names::of(registry);
    let identity = rotation::identity(registry, observed, Timestamp::now().as_second());
    let identity = identity.map_err(|why| ReconcileError::new("CertificatesFailed", why))?;
    let dialer = index_nodes::dialer(registry, &observed.pods, identity);
    let statuses = index_nodes::statuses(registry, observed, &dialer).await;
    if registry.spec.is_single() {
        let view = inputs::single(registry, observed, &statuses);
        return Ok((view.leader().cloned().ok_or_else(|| unreachable_pod(&names, &view))?, dialer));
    }
    let view = inputs::view(registry, observed, &statuses, "", Timestamp::now());
    let why = || format!("the index of {} has no leader that a majority of its nodes follows", names.name);
    Ok((view.leader().cloned().ok_or_else(|| ReconcileError::new("NoLeader", why()))?, dialer))
}

/// Why the pod of a Registry on `storage.claim` does not answer.
fn unreachable_pod(names: &Names, view: &IndexState) -> ReconcileError {
    let why = view.pods.first().map_or(Some("it does not exist"), plan::Pod::why_no_status).unwrap_or("it is starting");
    let message = format!("could not reach the pod {}-0: {why}; see the conditions of the Registry", names.name);
    ReconcileError::new("RegistryNotReady", message)
}

fn read<D: Document>(reply: &ApiReply) -> Result<D, ReconcileError> {
    if reply.status >= 300 {
        return Err(ReconcileError::new("Refused", message(reply)));
    }
    D::from_bytes(&reply.body).map_err(|error| {
        ReconcileError::new("RegistryNotReady", format!("could not read the response of the registry: {error}"))
    })
}

/// The error message of the registry.
fn message(ApiReply { status, body }: &ApiReply) -> String {
    call::error_message(body).unwrap_or_else(|| format!("{status}: {}", String::from_utf8_lossy(body)))
}
