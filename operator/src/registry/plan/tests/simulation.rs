//! Runs the plan against a model with random failures until the desired state is reached. On the way, no step may
//! remove the majority, stop more than one pod, or delete a volume that is needed.

mod old_registries;

use std::collections::BTreeSet;
use std::fmt::Write as _;

use proptest::prelude::*;
use proptest::test_runner::Config;

use super::model::{Model, Phase, PodBehavior, Template, name};
use super::*;
use crate::registry::plan::hold::{Hold, Versions, hold};

/// The number of reconciliations within which the plan must finish once failures stop.
const MAX_PASSES: usize = 150;
/// The number of reconciliations after which pods count as down, and not as restarting.
const RESTART_PASSES: usize = 20;
const DEFAULT_CASES: u32 = 300;

/// Failures of the cluster and changes of the spec.
#[derive(Clone, Copy, Debug)]
enum Event {
    /// Only a reconciliation.
    Nothing,
    Want(u32),
    Template(PodBehavior),
    Larger,
    Write(u64),
    Crash(u32),
    /// A pod is evicted by another client.
    Evict(u32),
    /// The operator loses or regains the connection to a pod.
    Mute(u32),
    /// A node stops or resumes replication.
    Slow(u32),
    Wipe(u32),
    LoseNode(u32),
    /// The operator crashes during the next step.
    InterruptStep,
    /// Another node becomes the leader.
    Elect(u32),
    /// The Registry is deleted and recreated; its volumes remain.
    RecreateRegistry,
    /// The same, but one volume is lost.
    RecreateRegistryWithout(u32),
}

fn events() -> impl Strategy<Value = Event> {
    let kinds =
        prop_oneof![3 => Just(PodBehavior::Good), 1 => Just(PodBehavior::Crashes), 1 => Just(PodBehavior::Unready)];
    prop_oneof![
        8 => Just(Event::Nothing),
        3 => prop_oneof![Just(1_u32), Just(3), Just(5)].prop_map(Event::Want),
        2 => kinds.prop_map(Event::Template),
        1 => Just(Event::Larger),
        2 => (1..400_u64).prop_map(Event::Write),
        2 => (0..5_u32).prop_map(Event::Crash),
        1 => (0..5_u32).prop_map(Event::Evict),
        2 => (0..5_u32).prop_map(Event::Mute),
        1 => (0..5_u32).prop_map(Event::Slow),
        1 => (0..5_u32).prop_map(Event::Wipe),
        1 => (0..5_u32).prop_map(Event::LoseNode),
        2 => Just(Event::InterruptStep),
        1 => (0..5_u32).prop_map(Event::Elect),
        1 => Just(Event::RecreateRegistry),
        1 => (0..5_u32).prop_map(Event::RecreateRegistryWithout),
    ]
}

/// One run of the plan against the model.
struct Run {
    model: Model,
    interrupts_step: bool,
    /// Why the last reconciliation held the Registry back.
    hold: Option<Hold>,
    /// The number of reconciliations since a pod was ready.
    unready_passes: usize,
    /// A log of all events and steps, which is printed on failure.
    log: String,
}

impl Run {
    fn new(wanted: u32) -> Self {
        Self { model: Model::new(wanted), interrupts_step: false, hold: None, unready_passes: 0, log: String::new() }
    }

    fn apply_event(&mut self, event: Event) {
        if !matches!(event, Event::Nothing) {
            let _ = writeln!(self.log, "! {event:?}");
        }
        let may_lose = |ordinal| self.may_lose(ordinal);
        match event {
            Event::Want(wanted) => self.model.wanted = wanted,
            Event::Template(kind) => {
                self.model.template = Template { number: self.model.template.number + 1, kind };
            }
            Event::Larger => self.model.size += GIB,
            Event::Write(entries) => self.model.write(entries),
            Event::Crash(ordinal) => {
                if let Some(pod) = self.model.pods.get_mut(&ordinal).filter(|pod| pod.phase == Phase::Running) {
                    pod.phase = Phase::Starting;
                }
            }
            Event::Evict(ordinal) => {
                // The PodDisruptionBudget allows an eviction only when all pods are ready.
                if self.model.pods.keys().all(|ordinal| self.model.is_ready(*ordinal))
                    && let Some(pod) = self.model.pods.get_mut(&ordinal)
                {
                    pod.phase = Phase::Stopping;
                }
            }
            Event::Mute(ordinal) => {
                if let Some(pod) = self.model.pods.get_mut(&ordinal) {
                    pod.is_muted ^= true;
                }
            }
            Event::Slow(ordinal) => {
                if let Some(volume) = self.model.volumes.get_mut(&ordinal) {
                    volume.is_slow ^= true;
                }
            }
            Event::Wipe(ordinal) if may_lose(ordinal) => self.model.wipe(ordinal),
            Event::LoseNode(ordinal) if may_lose(ordinal) => self.model.lose(ordinal),
            Event::RecreateRegistryWithout(ordinal) if may_lose(ordinal) => {
                self.model.recreate_registry_without(ordinal);
            }
            Event::Nothing | Event::Wipe(_) | Event::LoseNode(_) | Event::RecreateRegistryWithout(_) => {}
            Event::InterruptStep => self.interrupts_step = true,
            Event::Elect(ordinal) => self.model.elect_if_healthy(ordinal),
            Event::RecreateRegistry => self.model.recreate_registry(),
        }
    }

    /// Whether the members without this volume are still a majority, so that its loss can be repaired.
    fn may_lose(&self, ordinal: u32) -> bool {
        let model = &self.model;
        let voters = model.voters();
        let healthy = voters.iter().filter(|id| model.ordinal(**id) != Some(ordinal) && model.is_healthy(**id)).count();
        let is_new = model.cluster.is_some() && model.bootstrapped_cluster.is_none();
        model.volumes.contains_key(&ordinal) && (is_new || (model.is_bootstrapped && healthy * 2 > voters.len()))
    }

    /// Decides whether the Registry is held back. Returns whether all its objects stay as they are.
    fn is_frozen(&mut self) -> bool {
        let is_ready = self.model.pods.keys().any(|ordinal| self.model.is_ready(*ordinal));
        self.unready_passes = if is_ready { 0 } else { self.unready_passes + 1 };

        let last_reason = self.hold.as_ref().filter(|hold| !hold.is_temporary()).map(Hold::reason);
        let is_down = self.unready_passes > RESTART_PASSES;
        self.hold = hold(&Versions { last_reason, is_down, ..self.model.versions() });

        let image = self.hold.as_ref().and_then(Hold::image);
        let mut templates = self.model.pods.values().map(|pod| pod.template);
        self.model.held_at = image.and_then(|image| templates.find(|template| name(*template) == image));
        self.hold.is_some() && image.is_none()
    }

    /// Reconciles once. Returns whether nothing was left to do.
    fn reconcile(&mut self) -> bool {
        if self.is_frozen() {
            let _ = writeln!(self.log, "  {:?}", self.hold);
            self.model.pass_time();
            return false;
        }

        let view = self.model.view();
        let (plan, pods) = (plan(&view), index_replicas(&view));
        let _ = writeln!(
            self.log,
            "  {pods} pods, step {:?}, refused {:?}, waiting {:?}",
            plan.step,
            plan.refused.iter().map(|(_, refusal)| refusal.to_string()).collect::<Vec<_>>(),
            plan.waiting
        );
        let is_removed = |ordinal: &u32| *ordinal >= pods && self.model.is_member(*ordinal);
        if let Some(ordinal) = self.model.pods.keys().copied().find(is_removed) {
            self.fail(&format!("the pod of member {ordinal} would be removed"));
        }
        self.model.apply(pods);
        if let Some(step) = &plan.step {
            let needs_leader = matches!(
                step,
                Step::Add { .. }
                    | Step::Promote { .. }
                    | Step::Remove { .. }
                    | Step::TransferLeadership { .. }
                    | Step::EnableLevel { .. }
                    | Step::RecordBootstrap
                    | Step::WriteFirstEntry { .. }
            ) || (matches!(step, Step::DeleteClaim { .. })
                && self.model.bootstrapped_cluster.is_some());
            if needs_leader && view.leader().is_none() {
                self.fail("the members are unknown");
            }
            self.step(step);
        }
        self.model.pass_time();
        plan.is_empty()
    }

    fn step(&mut self, step: &Step) {
        self.check_step(step);
        let (had_majority, voters) = (self.model.has_majority(), self.model.voters());
        self.model.execute(step, std::mem::take(&mut self.interrupts_step));
        let is_alone = voters.len() == 1 && matches!(step, Step::Restart { .. });
        if had_majority && !is_alone && !self.model.has_majority() {
            self.fail("the step took the majority away");
        }
        if self.model.stopped.len() > 1 {
            self.fail(&format!("pods {:?} are down by steps", self.model.stopped));
        }
    }

    /// Fails on steps that are never allowed.
    fn check_step(&self, step: &Step) {
        let model = &self.model;
        match step {
            Step::ChooseCluster { .. } | Step::RecordBootstrap if model.is_bootstrapped => {
                self.fail("the cluster is already bootstrapped")
            }
            Step::Bootstrap { .. } if model.bootstrapped_cluster.is_some() => {
                self.fail("it bootstraps a second cluster")
            }
            Step::WriteFirstEntry { .. } if model.has_first_entry => self.fail("its first entry is written already"),
            Step::Restart { ordinal, .. } => {
                let id = model.volumes.get(ordinal).map(|volume| volume.id);
                let leads = model.leader.is_some() && model.leader == id && model.runs(*ordinal);
                if leads && model.voters().len() > 1 {
                    self.fail("the leader is stopped");
                }
            }
            Step::DeleteClaim { ordinal, .. } => {
                let volume = &model.volumes[ordinal];
                if model.is_member(*ordinal) && !volume.is_lost {
                    self.fail("the volume of a member is deleted");
                }
            }
            _ => {}
        }
    }

    fn fail(&self, why: &str) -> ! {
        panic!("{why}\n{}\n{:#?}", self.log, self.model);
    }

    /// Stops all failures and checks that the plan reaches the desired state.
    fn run_until_done(&mut self) {
        self.interrupts_step = false;
        self.model.end_failures();
        let mut unchanged = 0;
        for _ in 0..MAX_PASSES {
            let before = self.model.clone();
            unchanged = if self.reconcile() && before.equals(&self.model) { unchanged + 1 } else { 0 };
            if unchanged == 3 {
                return self.check_result();
            }
        }
        self.fail("the plan does not finish");
    }

    fn check_result(&self) {
        let model = &self.model;
        let all: BTreeSet<u32> = (0..model.wanted).collect();
        let members: BTreeSet<u32> = model.members.iter().filter_map(|member| model.ordinal(member.id)).collect();
        let level = match model.template.number {
            _ if model.is_manual => OLDEST_SERVED_LEVEL,
            INITIAL_LEVEL => RELEASED_LEVEL,
            other => other,
        };
        let is_desired = members == all
            && model.members.len() == all.len()
            && model.members.iter().all(|member| member.voter && model.is_healthy(member.id))
            && model.pods.keys().copied().eq(all.iter().copied())
            && model.pods.iter().all(|(ordinal, pod)| pod.template == model.template && model.is_ready(*ordinal))
            && model.volumes.keys().copied().eq(all.iter().copied())
            && model.volumes.values().all(|volume| volume.requested >= model.size && !volume.terminating)
            && model.set.as_ref().is_some_and(|set| set.size == model.size && set.replicas == model.wanted)
            && model.level == level;
        if !is_desired {
            self.fail("the result is not the desired state");
        }
    }
}

fn settings() -> Config {
    let cases = std::env::var("PROPTEST_CASES").ok().and_then(|cases| cases.parse().ok());
    Config { cases: cases.unwrap_or(DEFAULT_CASES), failure_persistence: None, ..Config::default() }
}

proptest! {
    #![proptest_config(settings())]

    #[test]
    fn the_plan_is_safe_and_reaches_the_desired_state_after_any_failures(
        wanted in prop_oneof![Just(1_u32), Just(3), Just(5)],
        sequence in prop::collection::vec(events(), 0..60),
    ) {
        let mut run = Run::new(wanted);
        for event in sequence {
            run.apply_event(event);
            run.reconcile();
        }
        run.run_until_done();
    }
}

#[test]
fn an_upgrade_to_this_build_ends_at_the_released_level() {
    let mut run = Run::new(1);
    run.run_until_done();
    run.model.template.number = INITIAL_LEVEL;
    run.run_until_done();
    assert_eq!(run.model.level, RELEASED_LEVEL);
}

#[test]
fn every_step_is_taken_in_a_typical_life_cycle() {
    let mut run = Run::new(1);
    run.run_until_done();
    for event in [
        Event::Want(5),
        Event::Template(PodBehavior::Good),
        Event::Want(3),
        Event::Larger,
        Event::Wipe(0),
        Event::LoseNode(1),
        Event::Want(1),
        Event::Template(PodBehavior::Good),
        Event::RecreateRegistry,
    ] {
        run.apply_event(event);
        run.run_until_done();
    }
    for step in [
        "ChooseCluster",
        "Bootstrap",
        "Add",
        "Promote",
        "Remove",
        "TransferLeadership",
        "Restart",
        "DeleteClaim",
        "Expand",
        "RecreateStatefulSet",
        "EnableLevel",
    ] {
        assert!(run.log.contains(&format!("step Some({step}")), "{step} was never taken: {}", run.log);
    }
}

#[test]
fn a_faulty_template_only_affects_one_pod() {
    for kind in [PodBehavior::Crashes, PodBehavior::Unready] {
        let mut run = Run::new(3);
        run.run_until_done();
        run.apply_event(Event::Template(kind));
        for _ in 0..50 {
            run.reconcile();
        }
        let faulty = run.model.pods.values().filter(|pod| pod.template.kind == kind).count();
        assert_eq!(faulty, 1, "{kind:?}: {}", run.log);
        assert!(run.model.has_majority());
        run.apply_event(Event::Template(PodBehavior::Good));
        run.run_until_done();
        assert!(run.model.pods.values().all(|pod| name(pod.template) == name(run.model.template)));
    }
}
