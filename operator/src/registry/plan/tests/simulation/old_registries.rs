//! The ways from an old image or a low feature level to this release.

use super::*;
use crate::registry::plan::hold::{IMAGE_TOO_OLD, LEVEL_TOO_LOW};

const OLD: Template = Template { number: BELOW_SERVED, kind: PodBehavior::Good };
const PREVIOUS: Template = Template { number: OLDEST_SERVED_LEVEL, kind: PodBehavior::Good };
const CURRENT: Template = Template { number: INITIAL_LEVEL, kind: PodBehavior::Good };

impl Run {
    /// A cluster at a low level, at the moment when the operator is upgraded.
    fn of_old_cluster(nodes: u32, template: Template, is_manual: bool) -> Self {
        let mut run = Self::new(nodes);
        run.run_until_done();
        run.log.clear();

        let model = &mut run.model;
        model.level = BELOW_SERVED;
        model.is_manual = is_manual;
        model.set.as_mut().unwrap().template = template;
        for pod in model.pods.values_mut() {
            pod.template = template;
        }

        model.template = CURRENT;
        run
    }

    fn set_image(&mut self, image: Option<Template>) {
        self.model.is_pinned = image.is_some();
        self.model.template = image.unwrap_or(CURRENT);
        self.hold = None;
    }

    fn run_for_a_while(&mut self) {
        for _ in 0..MAX_PASSES {
            self.reconcile();
        }
    }

    /// Ends all processes, which do not come back with their image.
    fn break_all_pods(&mut self) {
        for pod in self.model.pods.values_mut() {
            pod.phase = Phase::Starting;
            pod.template.kind = PodBehavior::Crashes;
        }
    }

    fn check_all_serve(&self, template: Template) {
        let model = &self.model;
        let all_serve = model.pods.iter().all(|(ordinal, pod)| pod.template == template && model.is_ready(*ordinal));
        if !all_serve || model.set.as_ref().unwrap().template != template {
            self.fail(&format!("not all pods serve with {template:?}"));
        }
    }

    /// Checks that nothing was changed, whatever fails meanwhile.
    fn check_left_running(&mut self, template: Template, reason: &str, failures: Vec<Event>) {
        self.reconcile();
        self.run_through(failures);
        self.model.end_failures();
        self.run_for_a_while();

        self.check_all_serve(template);
        assert!(!self.log.contains("step Some"), "{}", self.log);
        assert_eq!(self.hold.as_ref().map(Hold::reason), Some(reason));
        assert_eq!(self.model.level, BELOW_SERVED);
    }

    fn run_through(&mut self, failures: Vec<Event>) {
        for failure in failures {
            self.apply_event(failure);
            self.reconcile();
        }
    }
}

/// Failures that need no repair, and end before pods count as down.
fn failures() -> impl Strategy<Value = Vec<Event>> {
    let failure = prop_oneof![
        Just(Event::Nothing),
        Just(Event::InterruptStep),
        (1..400_u64).prop_map(Event::Write),
        (0..3_u32).prop_map(Event::Crash),
        (0..3_u32).prop_map(Event::Evict),
        (0..3_u32).prop_map(Event::Mute),
        (0..3_u32).prop_map(Event::Slow),
        (0..3_u32).prop_map(Event::Elect),
    ];
    prop::collection::vec(failure, 0..RESTART_PASSES)
}

fn sizes() -> impl Strategy<Value = u32> {
    prop_oneof![Just(1_u32), Just(3), Just(5)]
}

proptest! {
    #![proptest_config(settings())]

    #[test]
    fn the_previous_release_is_raised_and_upgraded_without_help(nodes in sizes(), failures in failures()) {
        let mut run = Run::of_old_cluster(nodes, PREVIOUS, false);
        run.run_through(failures);
        run.run_until_done();
    }

    #[test]
    fn in_manual_mode_the_upgrade_waits_for_the_raise(nodes in sizes(), failures in failures()) {
        let mut run = Run::of_old_cluster(nodes, PREVIOUS, true);
        run.check_left_running(PREVIOUS, LEVEL_TOO_LOW, failures);

        run.model.level = OLDEST_SERVED_LEVEL;
        run.run_until_done();
    }

    #[test]
    fn an_older_release_is_left_running_until_it_gets_the_previous_one(
        nodes in sizes(),
        is_pinned in any::<bool>(),
        while_held in failures(),
        while_rolling in failures(),
    ) {
        let mut run = Run::of_old_cluster(nodes, OLD, false);
        run.set_image(is_pinned.then_some(OLD));
        run.check_left_running(OLD, IMAGE_TOO_OLD, while_held);

        run.set_image(Some(PREVIOUS));
        run.run_through(while_rolling);
        run.run_until_done();

        run.set_image(None);
        run.run_until_done();
    }
}

#[test]
fn no_pod_is_restarted_before_the_raise() {
    let mut run = Run::of_old_cluster(3, PREVIOUS, false);
    run.run_until_done();
    assert!(run.log.find("EnableLevel").unwrap() < run.log.find("Restart").unwrap(), "{}", run.log);
}

#[test]
fn an_unknown_image_that_skips_a_release_stops_at_the_first_pod() {
    let mut run = Run::of_old_cluster(3, OLD, false);
    run.set_image(Some(CURRENT));
    run.run_for_a_while();
    assert_eq!(run.model.pods.values().filter(|pod| pod.template == CURRENT).count(), 1);
    assert!(run.model.has_majority());

    run.set_image(Some(PREVIOUS));
    run.run_until_done();
}

#[test]
fn a_pod_that_got_this_release_before_the_raise_goes_back() {
    let mut run = Run::of_old_cluster(3, PREVIOUS, true);
    run.model.set.as_mut().unwrap().template = CURRENT;
    run.model.pods.remove(&1);
    run.model.pass_time();

    run.run_for_a_while();
    run.check_all_serve(PREVIOUS);
}

#[test]
fn pods_that_are_all_down_start_with_this_release() {
    for nodes in [1, 3, 5] {
        for template in [OLD, PREVIOUS] {
            let mut run = Run::of_old_cluster(nodes, template, true);
            run.reconcile();
            run.break_all_pods();
            run.run_until_done();
        }
    }
}

#[test]
fn a_lost_volume_is_replaced_although_no_pod_is_ready_before_the_raise() {
    let mut run = Run::of_old_cluster(3, OLD, true);
    run.model.lose(1);
    run.break_all_pods();
    run.run_until_done();
}

#[test]
fn a_restore_of_old_data_grows_to_its_size() {
    let mut run = Run::of_old_cluster(1, OLD, true);
    run.model.recreate_registry();
    run.model.wanted = 3;
    run.run_until_done();
}
