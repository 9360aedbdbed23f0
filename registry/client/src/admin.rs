//! Connects to running processes as an administrator: to the index nodes that the configuration names, to the registry on this machine
//! through the socket in its data directory, or to those sockets in the Pods of a Registry.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::path::{Path, PathBuf};

use crate::kubernetes::{KubernetesRegistry, PodDialer};
use crate::{ConfigArgs, Failure, peers};
use roadstead_config::{Config, Role};
use roadstead_protocol::failure::FailureReason;
use roadstead_protocol::rpc::client::{CallError, Peer};
use roadstead_protocol::rpc::dial::{Dialer, UnixSocketDialer, resolve_nodes};
use roadstead_protocol::rpc::messages::{Fault, Member, NodeStatus};
use roadstead_protocol::rpc::paths::STATUS_PATH;

/// How long a node may take to answer a call.
const ADMIN_CALL_TIMEOUT: Duration = Duration::from_secs(15);
const STATUS_CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// How long to search for the leader, and the pause between two rounds.
const LEADER_SEARCH_TIMEOUT: Duration = Duration::from_secs(15);
const LEADER_SEARCH_INTERVAL: Duration = Duration::from_millis(200);

/// Selects the registry of an administrator, who needs no account.
#[derive(Clone, Debug, clap::Args)]
pub struct AdminArgs {
    /// A Registry in Kubernetes, with the access of kubectl. Without a namespace, that of the kubeconfig is used.
    #[arg(long, value_name = "[NAMESPACE/]NAME")]
    pub kubernetes: Option<KubernetesRegistry>,
    #[command(flatten)]
    pub config: ConfigArgs,
}

impl AdminArgs {
    pub async fn connect(&self) -> Result<AdminClient, Failure> {
        Ok(match &self.kubernetes {
            Some(registry) => AdminClient::in_kubernetes(registry).await?,
            None => AdminClient::new(&self.config.clone().load()?).await?,
        })
    }
}

/// A client of the nodes' administration calls.
pub struct AdminClient {
    dialer: Arc<dyn Dialer>,
    peers: Mutex<BTreeMap<String, Peer>>,
    /// A tunnel also opens to a node that is down. Only a call shows that.
    has_tunnels: bool,
    /// The addresses of the nodes that the configuration names.
    pub names: Vec<String>,
}

impl AdminClient {
    pub async fn new(config: &Config) -> anyhow::Result<Self> {
        if config.cluster.index.is_empty() {
            let dialer = UnixSocketDialer(socket_path(&config.server.data));
            if let Err(error) = dialer.dial("self").await {
                ensure!(
                    cfg!(target_os = "linux"),
                    "a registry on this machine needs Linux; give --url, or run `roadstead login` and leave out --data and --config"
                );
                let data = std::path::absolute(&config.server.data).unwrap_or_else(|_| config.server.data.clone());
                let data = data.display();
                if error.kind() == io::ErrorKind::PermissionDenied {
                    bail!(
                        "could not connect to the registry on {data}: permission denied; run this command as the user that runs the \
                         registry"
                    );
                }
                bail!(
                    "could not connect to a registry on {data}: none is running there; name the data directory of a running one with \
                     --data, or the nodes of a cluster in cluster.index; for a registry elsewhere, most commands take --url, or use that of \
                     `roadstead login` where there is no data directory and no configuration"
                );
            }
            return Ok(Self::of(Arc::new(dialer), vec!["self".into()]));
        }

        let dialer = peers::dialer(config, peers::identity(config)?);
        let names = resolve_nodes(&config.cluster.index, &config.cluster.addresses).await;
        if names.is_empty() {
            bail!(
                "could not resolve any host in cluster.index: {}; check the names, or set cluster.addresses",
                config.cluster.index.join(", ")
            );
        }
        Ok(Self::of(dialer, names))
    }

    /// Like [`Self::new`]. On the host of the leader it uses the socket, since the certificate of a node allows no administration.
    pub async fn preferring_socket(config: &Config) -> anyhow::Result<Self> {
        if config.server.role != Role::Index {
            return Self::new(config).await;
        }

        let local = Self::of(Arc::new(UnixSocketDialer(socket_path(&config.server.data))), vec!["self".into()]);
        let status = local.peer("self").call::<(), NodeStatus>(STATUS_PATH, &(), STATUS_CALL_TIMEOUT).await;
        if status.is_ok_and(|status| status.leader == Some(status.id)) { Ok(local) } else { Self::new(config).await }
    }

    /// [`Self::names`] begins with the leader.
    pub async fn in_kubernetes(registry: &KubernetesRegistry) -> anyhow::Result<Self> {
        let pods = registry.index_pods().await?;
        let mut admin = Self { has_tunnels: true, ..Self::of(Arc::new(PodDialer(registry.clone())), pods) };

        // The members are known by their addresses, and the leader is asked first.
        let NodeStatus { mut members, leader, .. } = admin.call(&admin.names[0], STATUS_PATH, &()).await?;
        if members.iter().any(|member| member.name != "self") {
            members.sort_by_key(|member| Some(member.id) != leader);
            admin.names = members.into_iter().map(|member| member.name).collect();
        }
        Ok(admin)
    }

    fn of(dialer: Arc<dyn Dialer>, names: Vec<String>) -> Self {
        Self { dialer, peers: Mutex::default(), has_tunnels: false, names }
    }

    pub fn peer(&self, name: &str) -> Peer {
        let mut peers = self.peers.lock().unwrap_or_else(PoisonError::into_inner);
        peers.entry(name.to_owned()).or_insert_with(|| Peer::new(name, Arc::clone(&self.dialer))).clone()
    }

    /// A node for a call that must not be repeated once it is sent.
    async fn reach(&self, name: &str) -> Result<Peer, CallError> {
        let peer = self.peer(name);
        if self.has_tunnels
            && let Err(error) = peer.call::<(), NodeStatus>(STATUS_PATH, &(), ADMIN_CALL_TIMEOUT).await
        {
            return Err(CallError::Unreachable { address: name.to_owned(), reason: io::Error::other(error) });
        }
        Ok(peer)
    }

    /// Calls one node.
    pub async fn call<Q: Serialize, A: DeserializeOwned>(
        &self,
        name: &str,
        path: &str,
        message: &Q,
    ) -> anyhow::Result<A> {
        Ok(self.peer(name).call(path, message, ADMIN_CALL_TIMEOUT).await?)
    }

    /// Finds the leader and calls it.
    pub async fn call_leader<Q: Serialize, A: DeserializeOwned>(&self, path: &str, message: &Q) -> anyhow::Result<A> {
        let began = Instant::now();
        // A node's hint about the leader can be outdated. Follow it once, then continue with the next node of the list.
        let mut hint = None;
        let mut at = 0;
        loop {
            let was_hinted = hint.is_some();
            let name = hint.take().unwrap_or_else(|| {
                at += 1;
                self.names[(at - 1) % self.names.len()].clone()
            });
            let call = async { self.reach(&name).await?.call(path, message, ADMIN_CALL_TIMEOUT).await };
            let error = match call.await {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };

            match &error {
                // The only process there is needs no name.
                CallError::Fault { fault: fault @ Fault::Refused(_), .. } if name == "self" => {
                    return Err(fault.clone().into());
                }
                CallError::Fault { fault: Fault::NotLeader { leader: Some(leader) }, .. } if !was_hinted => {
                    hint = Some(leader.clone());
                }
                CallError::Fault { fault: Fault::NotLeader { .. } | Fault::Empty, .. }
                | CallError::Unreachable { .. } => {}
                _ => return Err(error.into()),
            }

            if began.elapsed() > LEADER_SEARCH_TIMEOUT {
                return Err(anyhow::Error::from(error).context(why_no_leader(&self.statuses().await)));
            }
            if at % self.names.len() == 0 {
                tokio::time::sleep(LEADER_SEARCH_INTERVAL).await;
            }
        }
    }

    /// The reason in an error of [`Self::call_leader`].
    pub fn reason_of(error: &anyhow::Error) -> FailureReason {
        let fault = error.downcast_ref().or_else(|| error.downcast_ref::<CallError>()?.fault());
        fault.map_or(FailureReason::Unknown, Fault::reason)
    }

    /// The status of each node, or the reason why it did not answer.
    pub async fn statuses(&self) -> Vec<(String, Result<NodeStatus, String>)> {
        let fetch_status = |name: String| async move {
            let status = self.peer(&name).call::<(), NodeStatus>(STATUS_PATH, &(), STATUS_CALL_TIMEOUT).await;
            (name, status.map_err(|error| error.to_string()))
        };
        let mut statuses = futures::future::join_all(self.names.iter().cloned().map(fetch_status)).await;
        // Also ask members that the configuration does not name.
        let reported = statuses.iter().filter_map(|(_, status)| status.as_ref().ok()).flat_map(|s| &s.members);
        let mut unlisted: BTreeSet<_> = reported.map(|member| member.name.clone()).collect();
        unlisted.retain(|name| name != "self" && !self.names.contains(name));
        statuses.extend(futures::future::join_all(unlisted.into_iter().map(fetch_status)).await);
        statuses
    }

    /// The members of the cluster as the leader knows them.
    pub async fn members(&self) -> anyhow::Result<Vec<Member>> {
        Ok(self.leader_status().await?.members)
    }

    /// The status of the leader.
    pub async fn leader_status(&self) -> anyhow::Result<NodeStatus> {
        let began = Instant::now();
        loop {
            let statuses = self.statuses().await;
            if let Some(status) = claimed_leader(&statuses) {
                return Ok(status.clone());
            }

            if began.elapsed() > LEADER_SEARCH_TIMEOUT {
                let why = why_no_leader(&statuses);
                let reasons: Vec<_> = statuses
                    .into_iter()
                    .map(|(name, status)| match status {
                        Ok(status) if status.cluster.is_none() => format!("{name} belongs to no cluster"),
                        Ok(_) => format!("{name} is not the leader"),
                        Err(error) => error,
                    })
                    .collect();
                bail!("{why}: {}", reasons.join("; "));
            }
            tokio::time::sleep(LEADER_SEARCH_INTERVAL).await;
        }
    }
}

fn why_no_leader(statuses: &[(String, Result<NodeStatus, String>)]) -> &'static str {
    let mut members = statuses
        .iter()
        .filter_map(|(_, status)| status.as_ref().ok())
        .filter(|status| !status.members.is_empty())
        .peekable();
    if members.peek().is_some() && members.all(|status| status.lacks_quorum) {
        "could not find the leader, because the index has no quorum"
    } else {
        "could not find the leader"
    }
}

/// The node that claims to lead in the highest term. One that lost its majority can still believe that it leads.
pub fn claimed_leader(statuses: &[(String, Result<NodeStatus, String>)]) -> Option<&NodeStatus> {
    let answers = statuses.iter().filter_map(|(_, status)| status.as_ref().ok());
    answers.filter(|status| status.leader == Some(status.id)).max_by_key(|status| status.term)
}

/// Finds a member by its id, its address, or the host in its address.
pub fn find_member<'a>(
    members: &'a [Member],
    text: &str,
    fits: impl Fn(&Member) -> bool,
) -> anyhow::Result<&'a Member> {
    let host = |name: &str| name.rsplit_once(':').map_or(name.to_owned(), |(host, _)| host.to_owned());
    let matches = |member: &&Member| {
        fits(member) && (member.id.to_string() == text || member.name == text || host(&member.name) == text)
    };
    let mut matching = members.iter().filter(matches);
    let first =
        matching.next().with_context(|| format!("there is no member {text}; `roadstead index status` lists them"))?;
    match matching.next() {
        None => Ok(first),
        Some(_) => bail!("{text} matches several members; use the id instead"),
    }
}

const ADMIN_SOCKET_NAME: &str = "admin.sock";

/// The path of the socket for administrators in a data directory.
pub fn socket_path(data: &Path) -> PathBuf {
    data.join(ADMIN_SOCKET_NAME)
}
