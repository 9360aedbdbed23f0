//! The index in this process: a node, its clock, and the read barriers that make reads linearizable.
//!
//! Used by [`super::Index`] in processes that have a node, and by [`super::rpc_server`], which serves it to other
//! processes.

mod ailments;
mod barriers;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use tokio::sync::{Semaphore, mpsc, oneshot};

use super::activity_collector::Collector;
use super::binds::Binds;
use super::clock::{IndexClock, WallClock};
use super::free_space::FreeSpace;
use super::large_commands::LargeCommands;
use super::metrics::IndexMetrics;
use super::raft::{Node, NodeError};
use super::rate_portions::RatePortions;
use super::scans::{self, Scans};
use super::state::is_use;
use super::state::queries::any_query::{AnyAnswer, AnyQuery};
use super::state::query::{Query, typed};
use super::use_gap::UseGap;
use super::{IndexError, unavailable};
use roadstead_protocol::access::directory::{BindReport, BindState};
use roadstead_protocol::command::{Command, Proposal, Reply, RequestId, Traits};
use roadstead_protocol::failure::Failure;
use roadstead_protocol::feature_level::{MAX_SUPPORTED_LEVEL, OLDEST_SERVED_LEVEL};
use roadstead_protocol::query::GetStatus;
use roadstead_protocol::rpc::messages::{Member, NodeStatus};
use roadstead_protocol::rpc::paths::STATUS_PATH;
use roadstead_protocol::worker::WorkerCommand;
use roadstead_types::time::Time;

/// The maximum number of commands in flight, and their approximate maximum size; more commands wait.
const MAX_COMMANDS_IN_FLIGHT: usize = 1024;
const MAX_COMMAND_BYTES_IN_FLIGHT: usize = 32 << 20;
/// The delay before a call is tried again when there is no leader.
const NO_LEADER_RETRY_DELAY: Duration = Duration::from_millis(25);
/// How long a command or a read may take before the client is told that the index is not available.
pub const INDEX_CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// The reason that replaces "full" when an earlier attempt of the command may be in the log. A caller that is told
/// "full" relies on the command having had no effect, and may delete the objects that it names.
pub const DISK_FULL_OUTCOME_UNKNOWN: &str = "it has no space left, and an earlier attempt may have taken effect";
/// Registry processes send their pulls again. After this long without a quorum, some of them may have been stopped with theirs.
const USES_LOST_AFTER: Duration = Duration::from_mins(5);
const MEMBER_STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// The index in this process. Cheap to clone.
#[derive(Clone, Debug)]
pub struct LocalIndex {
    inner: Arc<Inner>,
}

struct Inner {
    node: Node,
    clock: IndexClock,
    metrics: IndexMetrics,
    in_flight: Arc<Semaphore>,
    in_flight_bytes: Arc<Semaphore>,
    large: LargeCommands,
    scans: Scans,
    barrier: mpsc::UnboundedSender<oneshot::Sender<Result<(), String>>>,
    space: FreeSpace,
    gap: UseGap,
    binds: Binds,
    activity: Collector,
    rate_portions: RatePortions,
    archive_error: Mutex<Option<String>>,
    raise_error: Mutex<Option<String>>,
    encryption_keys: OnceLock<Vec<String>>,
    /// Set once the state is at a level that is served. The level never decreases.
    is_served: AtomicBool,
    /// Whether this node is permanently the only voter.
    alone: bool,
    wall: WallClock,
}

impl std::fmt::Debug for Inner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Inner").field("node", &self.node).finish_non_exhaustive()
    }
}

impl LocalIndex {
    pub fn new(
        node: Node,
        metrics: IndexMetrics,
        space: FreeSpace,
        alone: bool,
        wall: WallClock,
    ) -> Result<Self, IndexError> {
        let last = answer_from_state(&node, &GetStatus)?.time;
        let (barrier, waiting) = mpsc::unbounded_channel();
        let inner = Inner {
            node,
            clock: IndexClock::continue_from(last),
            metrics,
            in_flight: Arc::new(Semaphore::new(MAX_COMMANDS_IN_FLIGHT)),
            in_flight_bytes: Arc::new(Semaphore::new(MAX_COMMAND_BYTES_IN_FLIGHT)),
            large: LargeCommands::default(),
            scans: Scans::default(),
            barrier,
            gap: UseGap::open(space.directory()),
            binds: Binds::default(),
            activity: Collector::new(wall()),
            rate_portions: RatePortions::default(),
            archive_error: Mutex::default(),
            raise_error: Mutex::default(),
            encryption_keys: OnceLock::new(),
            is_served: AtomicBool::new(false),
            space,
            alone,
            wall,
        };

        let local = Self { inner: Arc::new(inner) };
        tokio::spawn(ailments::watch_disk(Arc::downgrade(&local.inner)));
        tokio::spawn(barriers::run_barriers(Arc::downgrade(&local.inner), waiting));
        Ok(local)
    }

    pub(super) fn activity(&self) -> &Collector {
        &self.inner.activity
    }

    pub(super) fn report_bind(&self, report: BindReport) -> BindState {
        self.inner.binds.report(report, std::time::Instant::now())
    }

    pub(super) fn rate_portions(&self) -> &RatePortions {
        &self.inner.rate_portions
    }

    /// The status of this node, as far as it knows without asking other members.
    pub fn status(&self, name: &str) -> NodeStatus {
        let node = self.node();
        let health = node.health();
        let (_, matched) = node.replication_progress();
        node.record_follower_progress();

        NodeStatus {
            id: node.id(),
            name: name.to_owned(),
            cluster: node.cluster(),
            epoch: node.epoch(),
            leader: health.leader,
            term: health.term,
            end: health.end,
            applied: health.applied,
            members: node.members(),
            level: MAX_SUPPORTED_LEVEL,
            level_in_force: node.level().unwrap_or_default(),
            wall: self.host_time().0,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            sums: node.state_checksums(),
            acknowledged: node.volume_progress().ok(),
            seen: node.observed_progress().seen(),
            time_paused: self.clock().is_unconfirmed(),
            has_space: self.has_space(),
            lacks_reserve: !self.space().has_reserve(),
            archive_error: self.inner.archive_error.lock().unwrap_or_else(PoisonError::into_inner).clone(),
            raise_error: self.inner.raise_error.lock().unwrap_or_else(PoisonError::into_inner).clone(),
            encryption_keys: self.inner.encryption_keys.get().cloned(),
            matched,
            disk: Some(node.disk()),
            lacks_quorum: self.has_lost_quorum(),
        }
    }

    /// Sets the IDs of the encryption keys that the status names. A process keeps its keys until it ends.
    pub fn report_encryption_keys(&self, ids: Vec<String>) {
        self.inner.encryption_keys.get_or_init(|| ids);
    }

    /// Sets what the status says about the archive.
    pub(crate) fn set_archive_error(&self, error: Option<String>) {
        *self.inner.archive_error.lock().unwrap_or_else(PoisonError::into_inner) = error;
    }

    /// Sets what the status says about the raise of the feature level.
    pub(crate) fn set_raise_error(&self, error: Option<String>) {
        *self.inner.raise_error.lock().unwrap_or_else(PoisonError::into_inner) = error;
    }

    /// The status of a member of the cluster, or why it does not answer.
    pub async fn member_status(&self, member: &Member) -> Result<NodeStatus, String> {
        if member.id == self.node().id() {
            return Ok(self.status(&member.name));
        }
        let peer = self.node().network().peer(&member.name).ok_or("there is no connection to it")?;
        match peer.call::<(), NodeStatus>(STATUS_PATH, &(), MEMBER_STATUS_TIMEOUT).await {
            Ok(status) if status.id == member.id => Ok(status),
            Ok(_) => Err("another node has its address".into()),
            Err(error) => Err(error.to_string()),
        }
    }

    pub fn node(&self) -> &Node {
        &self.inner.node
    }

    pub fn clock(&self) -> &IndexClock {
        &self.inner.clock
    }

    /// Whether the state is at a level that this version serves: see [`crate::old_data`].
    pub fn is_served(&self) -> bool {
        if self.inner.is_served.load(Ordering::Relaxed) {
            return true;
        }

        let is_served = self.node().level().is_ok_and(|level| level >= OLDEST_SERVED_LEVEL);
        self.inner.is_served.fetch_or(is_served, Ordering::Relaxed);
        is_served
    }

    pub(super) fn check_served(&self) -> Result<(), IndexError> {
        if self.is_served() { Ok(()) } else { Err(unavailable("its leader has not raised the level of its data yet")) }
    }

    pub fn has_space(&self) -> bool {
        self.inner.space.is_above_floor()
    }

    /// Whether the log may grow at all, here and on a majority.
    pub fn has_reserve(&self) -> bool {
        self.inner.space.admits(false)
    }

    pub(super) fn space(&self) -> &FreeSpace {
        &self.inner.space
    }

    /// The current index time: on the leader that of its clock, on other nodes the last one that they know of.
    pub fn time(&self) -> Time {
        let inner = &self.inner;
        if inner.node.is_leader() {
            let term = inner.node.health().term;
            return inner.clock.entry_time(term, || inner.node.last_time(), inner.alone, (inner.wall)());
        }
        inner.clock.advance_to(inner.node.last_time());
        inner.clock.now()
    }

    /// The time of this host's clock.
    pub fn host_time(&self) -> Time {
        (self.inner.wall)()
    }

    /// Proposes a command under its request id, and waits until it is applied. Fails at once if this node is not the
    /// leader.
    pub async fn propose(
        &self,
        request: RequestId,
        who: Option<String>,
        command: Command,
    ) -> Result<Result<Reply, NodeError>, IndexError> {
        let inner = &self.inner;
        let Traits { name, bytes, adds_data, .. } = command.traits();

        if !inner.space.admits(adds_data) {
            if is_use(&command) {
                self.extend_use_gap();
            }
            return Err(IndexError::Full { command: name });
        }

        // The log of an isolated leader must not grow by commands that cannot be committed.
        if self.has_lost_quorum() {
            self.turn_away(&command);
            return Ok(Err(NodeError::NoLeader("no majority answers".into())));
        }

        let sets_level = matches!(command, Command::Bootstrap(_) | Command::RaiseLevel(_));
        if !sets_level {
            self.check_served()?;
            if let Some(until) = inner.gap.until()
                && let Err(error) = Box::pin(self.record_gap(until)).await?
            {
                return Ok(Err(error));
            }
        }

        if let Some(refusal) = inner.node.level_refusal(&command).map_err(IndexError::State)? {
            return Ok(Ok(Err(refusal)));
        }

        let bytes = bytes.min(MAX_COMMAND_BYTES_IN_FLIGHT) as u32;
        let number = Arc::clone(&inner.in_flight);
        let size = Arc::clone(&inner.in_flight_bytes);
        let permits = async {
            let large = inner.large.wait(bytes as usize).await;
            (number.acquire_owned().await, size.acquire_many_owned(bytes).await, large)
        };
        let (permits, large) = match tokio::time::timeout(INDEX_CALL_TIMEOUT, permits).await {
            Ok((Ok(one), Ok(bytes), large)) => ((one, bytes), large),
            Ok(_) => return Err(IndexError::Unavailable(Failure::ending())),
            Err(_) => return Err(IndexError::Unavailable(Failure::overloaded("too many commands are in flight"))),
        };

        let timer = inner.metrics.command_seconds.with_label_values(&[name]).start_timer();
        let proposal = Proposal { time: self.time(), request, who, command };
        // The caller may disconnect. The command stays in memory, and keeps its permits, until its result is known.
        let node = inner.node.clone();
        let written = tokio::spawn(async move {
            let written = Box::pin(node.propose(proposal)).await;
            drop(permits);
            if let Some(permit) = large {
                permit.release();
            }
            written
        });

        let written = async { written.await.unwrap_or_else(|error| Err(NodeError::Stopped(error.to_string()))) };
        match tokio::time::timeout(INDEX_CALL_TIMEOUT, written).await {
            Ok(Ok(reply)) => {
                timer.observe_duration();
                let outcome = if reply.is_ok() { "done" } else { "refused" };
                inner.metrics.commands.with_label_values(&[name, outcome]).inc();
                Ok(Ok(reply))
            }
            Ok(Err(error)) => {
                timer.stop_and_discard();
                Ok(Err(error))
            }
            Err(_) => Err(self.explain("a command was not applied in time")),
        }
    }

    /// Remembers that uses up to now may be lost. The index time of a node without a leader can be behind.
    pub(super) fn extend_use_gap(&self) {
        self.inner.gap.extend(self.time().max(self.host_time()));
    }

    /// Called for a command that this node does not propose, because it does not lead a majority.
    pub(super) fn turn_away(&self, command: &Command) {
        let node = self.node();
        if is_use(command) && node.time_since_leader_contact().unwrap_or_else(|| node.uptime()) > USES_LOST_AFTER {
            self.extend_use_gap();
        }
    }

    /// Tells the index that this node has turned away uses. That comes before any entry that might delete what was used.
    async fn record_gap(&self, until: Time) -> Result<Result<(), NodeError>, IndexError> {
        let time = self.time();
        let command = Command::from(WorkerCommand::RecordUseGap { until });
        let proposal = Proposal { time, request: new_request_id(time)?, who: None, command };
        match tokio::time::timeout(INDEX_CALL_TIMEOUT, self.node().propose(proposal)).await {
            Ok(Ok(Ok(_))) => self.inner.gap.close(until),
            Ok(Ok(Err(refusal))) => return Err(unavailable(refusal)),
            Ok(Err(error)) => return Ok(Err(error)),
            Err(_) => return Err(self.explain("a command was not applied in time")),
        }
        Ok(Ok(()))
    }

    /// Proposes a command until a leader takes it. Its request id stays the same, so it is applied only once.
    pub async fn submit(&self, request: RequestId, who: Option<&str>, command: Command) -> Result<Reply, IndexError> {
        let work = async {
            let mut may_have_happened = false;
            loop {
                match self.propose(request, who.map(str::to_owned), command.clone()).await {
                    Ok(Ok(reply)) => return Ok(reply),
                    Ok(Err(NodeError::NoLeader(_))) if !self.has_lost_quorum() => {}
                    Ok(Err(NodeError::Discarded(_))) if !self.has_lost_quorum() => may_have_happened = true,
                    Ok(Err(error)) => return Err(self.explain(&error.to_string())),
                    Err(IndexError::Full { .. }) if may_have_happened => {
                        return Err(unavailable(DISK_FULL_OUTCOME_UNKNOWN));
                    }
                    Err(error) => return Err(error),
                }
                tokio::time::sleep(NO_LEADER_RETRY_DELAY).await;
            }
        };

        match tokio::time::timeout(INDEX_CALL_TIMEOUT, work).await {
            Ok(result) => result,
            Err(_) => Err(self.explain("a command was not applied in time")),
        }
    }

    /// Answers a query from a view that is at least as new as the moment of the call, unless the answer cannot change.
    /// The flag is true if the answer was given without a quorum and may be out of date.
    pub async fn query<Q: Query>(&self, query: Q) -> Result<(Q::Answer, bool), IndexError> {
        self.query_any(query.erase()).await.map(|(answer, stale)| (typed::<Q>(answer), stale))
    }

    pub(crate) async fn query_any(&self, query: Box<dyn AnyQuery>) -> Result<(AnyAnswer, bool), IndexError> {
        let inner = &self.inner;
        let needs = query.needs();
        inner.metrics.reads.inc();

        if !self.is_served() {
            // This node may only be behind.
            self.barrier().await?;
            self.check_served()?;
        }

        if needs.accepts_stale {
            return Ok((answer_any(&inner.node, &*query)?, true));
        }

        if needs.can_be_final && (inner.alone || (!needs.prefers_fresh && inner.node.is_fresh())) {
            let answer = answer_any(&inner.node, &*query)?;
            if query.is_any_final(&answer) {
                return Ok((answer, false));
            }
        }

        #[cfg(feature = "mutants")]
        if super::mutants::is_active(super::mutants::Mutant::StaleRead) {
            return Ok((answer_any(&inner.node, &*query)?, false));
        }

        if let Err(error) = self.barrier().await {
            if needs.can_be_final {
                let answer = answer_any(&inner.node, &*query)?;
                if query.is_any_final(&answer) {
                    return Ok((answer, true));
                }
            }
            return Err(error);
        }

        if needs.is_scan {
            return Ok((inner.scans.answer(&inner.node, query).await?, false));
        }

        Ok((answer_any(&inner.node, &*query)?, false))
    }

    /// Accepts no more commands, and stops the node.
    pub async fn close(&self) -> Result<(), IndexError> {
        self.inner.in_flight.close();
        self.inner.node.stop().await.map_err(|error| unavailable(&error))
    }
}

/// Answers from the current state of the node.
pub fn answer_from_state<Q: Query>(node: &Node, query: &Q) -> Result<Q::Answer, IndexError> {
    answer_any(node, query).map(typed::<Q>)
}

fn answer_any(node: &Node, query: &dyn AnyQuery) -> Result<AnyAnswer, IndexError> {
    scans::checked(node, query.answer_any(&node.view()))
}

/// A new request id for a sender that last saw the index at the time `seen`.
pub(super) fn new_request_id(seen: Time) -> Result<RequestId, IndexError> {
    let random = roadstead_types::random::bytes().map_err(unavailable)?;
    Ok(RequestId::new(seen, u128::from_be_bytes(random)))
}
