//! Tables of test cases for the plan: the observed state, and the step, refusal or wait that must follow. Each kind of
//! step has a file of its own. [`simulation`] runs the plan against a model until nothing is left to do.

#![allow(clippy::unwrap_used, reason = "a test")]

mod bootstrap;
mod grow;
mod hold;
mod model;
mod replace;
mod roll;
mod shrink;
mod simulation;
mod volumes;

use roadstead_protocol::feature_level::{INITIAL_LEVEL, OLDEST_SERVED_LEVEL, RELEASED_LEVEL};
use roadstead_protocol::rpc::messages::{Member, NodeStatus};

use super::view::Unschedulable;
use super::*;
use crate::kubernetes::names::MAX_INDEX_NODES;

const CLUSTER: &str = "01ours";
const END: u64 = 1000;
const GIB: u64 = 1 << 30;
/// A feature level at which no registry serves.
pub(crate) const BELOW_SERVED: u32 = OLDEST_SERVED_LEVEL - 1;

fn addresses() -> Vec<String> {
    (0..MAX_INDEX_NODES).map(|ordinal| format!("r-index-{ordinal}.r-index.ns.svc:5001")).collect()
}

fn address(ordinal: u32) -> String {
    addresses()[ordinal as usize].clone()
}

/// The ID of the first node at an ordinal.
fn id(ordinal: u32) -> u64 {
    100 + u64::from(ordinal)
}

/// The ID of the node that starts on an empty volume at an ordinal.
fn new_id(ordinal: u32) -> u64 {
    200 + u64::from(ordinal)
}

fn uid(ordinal: u32) -> String {
    format!("pod-{ordinal}")
}

fn claim_uid(ordinal: u32) -> String {
    format!("claim-{ordinal}")
}

/// A node without a cluster.
pub(crate) fn empty_node(id: u64, ordinal: u32) -> NodeStatus {
    NodeStatus {
        id,
        name: address(ordinal),
        cluster: None,
        epoch: None,
        leader: None,
        term: 0,
        end: 0,
        applied: 0,
        members: Vec::new(),
        level: OLDEST_SERVED_LEVEL,
        level_in_force: OLDEST_SERVED_LEVEL,
        wall: 0,
        version: "1".into(),
        sums: Vec::new(),
        acknowledged: None,
        seen: Vec::new(),
        time_paused: false,
        has_space: true,
        lacks_reserve: false,
        archive_error: None,
        raise_error: None,
        encryption_keys: None,
        matched: Vec::new(),
        disk: None,
        lacks_quorum: false,
    }
}

/// The observed state of an index. By default, everything is healthy.
#[derive(Clone)]
struct TestIndex {
    view: IndexState,
    leader: Option<u64>,
    /// Members to which the leader has not replicated anything yet.
    new_learners: Vec<u64>,
}

/// An index of this many healthy voters. The last one is the leader.
fn index(nodes: u32) -> TestIndex {
    let mut seen = TestIndex {
        view: IndexState {
            wanted: nodes,
            cluster: Some(CLUSTER.into()),
            is_bootstrapped: true,
            template: "new".into(),
            replicas: nodes,
            size: 10 * GIB,
            statefulset_size: 10 * GIB,
            enables_levels: true,
            addresses: addresses(),
            ..IndexState::default()
        },
        leader: Some(id(nodes - 1)),
        new_learners: Vec::new(),
    };
    for ordinal in 0..nodes {
        seen = seen.pod_with(ordinal, empty_node(id(ordinal), ordinal)).claim(ordinal);
    }
    let members = (0..nodes).map(|ordinal| Member { id: id(ordinal), name: address(ordinal), voter: true });
    let members: Vec<_> = members.collect();
    seen.each(|status| {
        status.cluster = Some(CLUSTER.into());
        status.epoch = Some(1);
        status.members.clone_from(&members);
        (status.end, status.applied, status.term) = (END, END, 3);
    })
}

/// The pods of a Registry that was just created.
fn fresh(nodes: u32) -> TestIndex {
    let mut seen =
        index(nodes).each(|status| *status = NodeStatus { name: status.name.clone(), ..empty_node(status.id, 0) });
    (seen.view.cluster, seen.view.is_bootstrapped, seen.leader) = (None, false, None);
    seen
}

impl TestIndex {
    fn with(mut self, change: impl FnOnce(&mut IndexState)) -> Self {
        change(&mut self.view);
        self
    }

    fn each(mut self, change: impl Fn(&mut NodeStatus)) -> Self {
        for pod in &mut self.view.pods {
            if let NodeReply::Status(status) = &mut pod.reply {
                change(status);
            }
        }
        self
    }

    fn pod(self, ordinal: u32, change: impl FnOnce(&mut Pod)) -> Self {
        self.with(|view| change(view.pods.iter_mut().find(|pod| pod.ordinal == ordinal).unwrap()))
    }

    fn node(self, ordinal: u32, change: impl FnOnce(&mut NodeStatus)) -> Self {
        self.pod(ordinal, |pod| match &mut pod.reply {
            NodeReply::Status(status) => change(status),
            NodeReply::Missing(why) => panic!("node {ordinal} has no status: {why}"),
        })
    }

    fn pod_with(self, ordinal: u32, status: NodeStatus) -> Self {
        self.with(|view| {
            view.pods.push(Pod {
                ordinal,
                uid: uid(ordinal),
                ready: true,
                template: Some("new".into()),
                reply: NodeReply::Status(Box::new(status)),
                ..Pod::default()
            });
            view.pods.sort_by_key(|pod| pod.ordinal);
            view.replicas = view.replicas.max(ordinal + 1);
        })
    }

    fn claim(self, ordinal: u32) -> Self {
        let size = 10 * GIB;
        self.with(|view| {
            let uid = claim_uid(ordinal);
            let class = Some("standard".to_owned());
            let claim = Claim {
                ordinal,
                uid,
                requested: size,
                capacity: size,
                class,
                can_expand: Some(true),
                ..Claim::default()
            };
            view.claims.push(claim);
            view.claims.sort_by_key(|claim| claim.ordinal);
        })
    }

    fn claims_can_expand(self, can: Option<bool>) -> Self {
        self.with(|view| view.claims.iter_mut().for_each(|claim| claim.can_expand = can))
    }

    fn claim_as(self, ordinal: u32, change: impl FnOnce(&mut Claim)) -> Self {
        self.with(|view| change(view.claims.iter_mut().find(|claim| claim.ordinal == ordinal).unwrap()))
    }

    fn wanted(self, nodes: u32) -> Self {
        self.with(|view| view.wanted = nodes)
    }

    fn led_by(mut self, ordinal: u32) -> Self {
        self.leader = Some(id(ordinal));
        self
    }

    fn without_leader(mut self) -> Self {
        self.leader = None;
        self
    }

    /// The node does not answer, and its pod is not ready.
    fn down(self, ordinal: u32) -> Self {
        self.pod(ordinal, |pod| {
            pod.reply = NodeReply::Missing("connection refused".into());
            pod.ready = false;
        })
    }

    /// The node answers again, and its pod is not ready.
    fn node_again(self, ordinal: u32) -> Self {
        let status = self.view.pods.iter().find_map(Pod::node_status).unwrap().clone();
        self.pod(ordinal, |pod| {
            pod.reply = NodeReply::Status(Box::new(NodeStatus { id: id(ordinal), name: address(ordinal), ..status }));
        })
    }

    fn unready(self, ordinal: u32) -> Self {
        self.pod(ordinal, |pod| pod.ready = false)
    }

    fn stopping(self, ordinal: u32) -> Self {
        self.pod(ordinal, |pod| pod.terminating = true)
    }

    fn behind(self, ordinal: u32) -> Self {
        self.node(ordinal, |status| status.applied = END / 2)
    }

    fn old(self, ordinals: &[u32]) -> Self {
        ordinals.iter().fold(self, |seen, ordinal| seen.pod(*ordinal, |pod| pod.template = Some("old".into())))
    }

    /// The pod does not exist.
    fn absent(self, ordinal: u32) -> Self {
        self.with(|view| view.pods.retain(|pod| pod.ordinal != ordinal))
    }

    /// The volume of a pod is empty, so its node has a new ID. Creates the pod if it does not exist.
    fn empty(self, ordinal: u32) -> Self {
        let is_new = self.view.pod(ordinal).is_none();
        let seen = if is_new { self.pod_with(ordinal, empty_node(0, ordinal)).claim(ordinal) } else { self };
        seen.pod(ordinal, |pod| pod.reply = NodeReply::Status(Box::new(empty_node(new_id(ordinal), ordinal))))
    }

    /// The Kubernetes node with the pod's volume no longer exists.
    fn lost(self, ordinal: u32) -> Self {
        self.down(ordinal).pod(ordinal, |pod| {
            pod.unplaced = Some(Unschedulable {
                reason: "the Kubernetes node m with its volume no longer exists".into(),
                is_lost: true,
            });
        })
    }

    /// All members report the node with this ID as a member.
    fn member(self, id: u64, ordinal: u32, voter: bool) -> Self {
        self.each(|status| {
            if !status.members.is_empty() {
                status.members.push(Member { id, name: address(ordinal), voter });
            }
        })
    }

    /// The remaining members no longer report the node with this ID.
    fn left(self, gone: u64) -> Self {
        self.each(|status| {
            if status.id != gone {
                status.members.retain(|member| member.id != gone);
            }
        })
    }

    /// The removed node knows it, too.
    fn left_everywhere(self, gone: u64) -> Self {
        self.each(|status| status.members.retain(|member| member.id != gone))
    }

    /// The node on the empty volume of a pod is a learner without data.
    fn learner(mut self, ordinal: u32) -> Self {
        let learner = new_id(ordinal);
        self.new_learners.push(learner);
        let seen = self.empty(ordinal).member(learner, ordinal, false);
        seen.node(ordinal, |status| status.cluster = Some(CLUSTER.into()))
    }

    /// That learner has caught up and follows the leader.
    fn caught_up(mut self, ordinal: u32) -> Self {
        self.new_learners.retain(|learner| *learner != new_id(ordinal));
        let members = self.view.pods.iter().filter_map(Pod::node_status).find(|status| Some(status.id) == self.leader);
        let members = members.unwrap().members.clone();
        self.node(ordinal, |status| {
            status.members = members;
            (status.end, status.applied, status.term) = (END, END, 3);
        })
    }

    fn view(&self) -> IndexState {
        let leader = self.leader;
        let seen = self.clone().each(|status| {
            if !status.members.is_empty() {
                status.leader = leader;
            }
            if Some(status.id) == leader {
                let has = |member: &Member| (member.id, if self.new_learners.contains(&member.id) { 0 } else { END });
                status.matched = status.members.iter().map(has).collect();
            }
        });
        seen.view
    }
}

/// The expected result of a plan.
#[derive(Clone, Debug, PartialEq)]
enum Expected {
    Step(Step),
    /// No step: this guard refuses.
    Refused(&'static str),
    /// No step: the plan waits, with this text in its message.
    Waits(&'static str),
    Nothing,
}

type Rows = Vec<(&'static str, TestIndex, Expected)>;

fn check(rows: Rows) {
    for (what, seen, expected) in rows {
        let plan = plan(&seen.view());
        let is_expected = match &expected {
            Expected::Step(step) => plan.step.as_ref() == Some(step),
            Expected::Refused(guard) => {
                plan.step.is_none() && plan.refused.iter().any(|(_, refusal)| refusal.guard == *guard)
            }
            Expected::Waits(text) => plan.step.is_none() && plan.waiting.iter().any(|waiting| waiting.contains(text)),
            Expected::Nothing => plan.is_empty(),
        };
        assert!(is_expected, "{what}: expected {expected:?}, and the plan is {plan:#?}");
    }
}

fn restart(ordinal: u32) -> Expected {
    Expected::Step(Step::Restart { ordinal, uid: uid(ordinal), reason: "its template has changed".into() })
}

/// A restart because the pod does not run.
fn restart_broken(ordinal: u32) -> Expected {
    let reason = "it does not run, and its template has changed".into();
    Expected::Step(Step::Restart { ordinal, uid: uid(ordinal), reason })
}

fn add(ordinal: u32) -> Expected {
    Expected::Step(Step::Add { ordinal })
}

fn promote(ordinal: u32, replace: Option<u64>) -> Expected {
    Expected::Step(Step::Promote { ordinal, id: new_id(ordinal), replace })
}

fn remove(ordinal: u32) -> Expected {
    remove_id(id(ordinal), ordinal)
}

fn remove_id(id: u64, ordinal: u32) -> Expected {
    Expected::Step(Step::Remove { id, name: address(ordinal) })
}

fn transfer(ordinal: u32) -> Expected {
    Expected::Step(Step::TransferLeadership { ordinal })
}

/// Deletes a volume, and with `pod` also the pod that uses it.
fn delete_claim(ordinal: u32, pod: bool) -> Expected {
    Expected::Step(Step::DeleteClaim { ordinal, uid: claim_uid(ordinal), pod: pod.then(|| uid(ordinal)) })
}

#[test]
fn an_index_in_the_desired_state_does_not_change() {
    for nodes in [1, 3, 5] {
        check(vec![("desired state", index(nodes), Expected::Nothing)]);
        assert_eq!(index_replicas(&index(nodes).view()), nodes);
    }
}

#[test]
fn a_refusal_names_its_guard_and_the_refused_step() {
    let plan = plan(&index(3).old(&[0]).behind(1).view());
    let (action, refusal) = plan.refused.first().unwrap();
    assert_eq!(action, "restart the pod of index node 0");
    assert_eq!(refusal.to_string(), "index node 1 lags behind the leader (all_caught_up)");
}

#[test]
fn a_refused_step_does_not_block_later_parts() {
    // The volume cannot be expanded, but pods can be restarted.
    let seen = index(3).old(&[0]).with(|view| view.size = 20 * GIB).claims_can_expand(Some(false));
    let plan = plan(&seen.view());
    assert_eq!(plan.refused.len(), 1);
    assert!(matches!(plan.step, Some(Step::Restart { ordinal: 0, .. })), "{plan:?}");
}

#[test]
fn the_leader_needs_a_majority_that_follows_it_in_the_same_term() {
    let leader = |seen: TestIndex| seen.view().leader().map(|status| status.id);
    assert_eq!(leader(index(3)), Some(id(2)));
    assert_eq!(leader(index(3).down(0)), Some(id(2)), "two of three follow");
    assert_eq!(leader(index(3).down(0).down(1)), None, "one of three follows");
    assert_eq!(leader(index(3).down(2)), None, "the leader does not respond");
    let view = index(3).node(0, |status| status.term = 2).node(1, |status| status.term = 2).view();
    assert_eq!(view.leader(), None, "the others have an earlier term");
    assert_eq!(leader(index(3).node(2, |status| status.cluster = Some("01other".into()))), None);
    // A learner does not count towards the majority.
    assert_eq!(leader(index(3).learner(3).caught_up(3).down(0).down(1)), None);
}

#[test]
fn outdated_nodes_do_not_determine_the_leader() {
    // Node 0 still considers itself the leader of an earlier term.
    let mut view = index(3).view();
    if let NodeReply::Status(status) = &mut view.pods[0].reply {
        (status.leader, status.term) = (Some(id(0)), 2);
    }
    assert_eq!(view.leader().unwrap().id, id(2));
    assert!(view.check_health(&view.members()[0].clone()).unwrap_err().contains("does not follow"));
}

#[test]
fn only_ordinals_with_certificates_have_an_address() {
    let view = index(5).view();
    assert_eq!(view.ordinal_of(&address(4)), Some(4));
    assert_eq!(view.ordinal_of("elsewhere:5001"), None);
    assert_eq!(view.member_of(7), None);
}
