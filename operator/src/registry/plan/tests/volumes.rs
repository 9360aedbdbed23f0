//! Expansion of volumes, and feature levels.

use super::*;

/// The desired volume size has doubled.
fn larger(nodes: u32) -> TestIndex {
    index(nodes).with(|view| view.size = 20 * GIB)
}

fn is_large(claim: &mut Claim) {
    claim.requested = 20 * GIB;
}

fn expand(ordinal: u32) -> Expected {
    Expected::Step(Step::Expand { ordinal })
}

#[test]
fn each_claim_is_expanded_before_the_stateful_set_is_recreated() {
    let first = larger(3).claim_as(0, is_large);
    let all = || larger(3).claim_as(0, is_large).claim_as(1, is_large).claim_as(2, is_large);
    check(vec![
        ("the first", larger(3), expand(0)),
        ("the next", first.clone(), expand(1)),
        ("terminating claims are skipped", first.claim_as(1, |claim| claim.terminating = true), expand(2)),
        ("the StatefulSet", all(), Expected::Step(Step::RecreateStatefulSet)),
        ("the StatefulSet is being recreated", all().with(|view| view.statefulset_size = 0), Expected::Nothing),
        ("the StatefulSet was recreated", all().with(|view| view.statefulset_size = 20 * GIB), Expected::Nothing),
        ("larger claims do not change", index(3).claim_as(0, is_large), Expected::Nothing),
    ]);
}

#[test]
fn volumes_only_grow_if_their_class_allows_it() {
    let with = |can: Option<bool>| larger(3).claims_can_expand(can);
    check(vec![
        ("not allowed", with(Some(false)), Expected::Refused("class_allows_expansion")),
        ("unknown", with(None), Expected::Refused("class_allows_expansion")),
    ]);
    let why = |can| plan(&with(can).view()).refused[0].1.why.clone();
    assert_ne!(why(Some(false)), why(None));
}

#[test]
fn a_volume_size_can_be_reduced_until_it_was_applied() {
    let large = |seen: TestIndex| seen.claim_as(0, is_large).claim_as(1, is_large).claim_as(2, is_large);
    let refused = Expected::Refused("volumes_never_shrink");
    check(vec![
        ("no claim was expanded", index(3), Expected::Nothing),
        ("one claim was expanded", index(3).claim_as(0, is_large), Expected::Nothing),
        (
            "all claims and the StatefulSet were changed",
            large(index(3).with(|view| view.statefulset_size = 20 * GIB)),
            refused,
        ),
        (
            "the larger claims are terminating",
            large(index(1).claim(1).claim(2).with(|view| view.statefulset_size = 20 * GIB))
                .with(|view| view.claims.iter_mut().for_each(|claim| claim.terminating = true)),
            Expected::Step(Step::RecreateStatefulSet),
        ),
    ]);
}

/// A claim without a volume, whose storage class does not exist.
fn misspelled(claim: &mut Claim) {
    (claim.is_unprovisioned, claim.class, claim.class_is_missing) = (true, Some("fsat".into()), true);
    claim.version = "7".into();
}

#[test]
fn a_claim_without_a_volume_is_recreated_for_another_class() {
    let seen = || fresh(1).down(0).claim_as(0, misspelled).with(|view| view.set_class = Some("fsat".into()));
    let with_classes = |seen: TestIndex, class: Option<&str>, set: Option<&str>| {
        seen.with(|view| (view.class, view.set_class) = (class.map(str::to_owned), set.map(str::to_owned)))
    };
    let recreate_claim = |class: Option<&str>| {
        let (uid, pod) = (claim_uid(0), seen().view.pod(0).map(|pod| pod.uid.clone()));
        Expected::Step(Step::RecreateClaim {
            ordinal: 0,
            uid,
            version: "7".into(),
            pod,
            class: class.map(str::to_owned),
        })
    };
    let provisioned = |claim: &mut Claim| claim.is_unprovisioned = false;
    check(vec![
        (
            "the class was corrected",
            with_classes(seen(), Some("fast"), Some("fsat")),
            Expected::Step(Step::RecreateStatefulSet),
        ),
        (
            "the StatefulSet has the new class",
            with_classes(seen(), Some("fast"), Some("fast")),
            recreate_claim(Some("fast")),
        ),
        (
            "the StatefulSet is being recreated",
            with_classes(seen(), Some("fast"), None).with(|view| view.statefulset_size = 0),
            recreate_claim(Some("fast")),
        ),
        ("the default class", with_classes(seen(), None, None), recreate_claim(None)),
        (
            "the default class, before the StatefulSet has it",
            with_classes(seen(), None, Some("fsat")),
            Expected::Step(Step::RecreateStatefulSet),
        ),
        (
            "the claim is terminating",
            with_classes(seen(), Some("fast"), Some("fast")).claim_as(0, |claim| claim.terminating = true),
            Expected::Waits("node 0"),
        ),
        (
            "the claim has a volume now",
            with_classes(seen(), Some("fast"), Some("fast")).claim_as(0, provisioned),
            Expected::Waits("node 0"),
        ),
        (
            "the claim has the desired class",
            with_classes(seen(), Some("fsat"), Some("fsat")),
            Expected::Waits("node 0"),
        ),
    ]);
}

#[test]
fn only_new_volumes_get_a_new_class() {
    let with_classes =
        |set: &str| index(3).with(|view| (view.class, view.set_class) = (Some("fast".into()), Some(set.to_owned())));
    check(vec![
        ("the StatefulSet changes first", with_classes("standard"), Expected::Step(Step::RecreateStatefulSet)),
        ("then the difference is reported", with_classes("fast"), Expected::Refused("volumes_keep_their_class")),
        ("the default matches any class", index(3), Expected::Nothing),
    ]);
}

#[test]
fn a_stateful_set_without_claims_is_recreated() {
    let seen = larger(3).with(|view| view.claims.clear());
    check(vec![("no claims", seen, Expected::Step(Step::RecreateStatefulSet))]);
}

#[test]
fn volumes_grow_even_if_a_node_is_down() {
    check(vec![("the node may be down because its volume is full", larger(3).down(1), expand(0))]);
}

#[test]
fn a_registry_on_a_claim_only_expands_its_volume() {
    let only = || IndexState { size: 20 * GIB, statefulset_size: 10 * GIB, ..index(1).view() };
    let alone = |change: &dyn Fn(&mut IndexState)| {
        // The operator does not query the node of such a Registry.
        let mut view = IndexState { pods: Vec::new(), cluster: None, is_bootstrapped: false, wanted: 0, ..only() };
        change(&mut view);
        plan_single(&view)
    };
    let step = |step| Plan { step: Some(step), ..Plan::default() };
    assert_eq!(alone(&|_| {}), step(Step::Expand { ordinal: 0 }));
    assert_eq!(alone(&|view| view.claims[0].requested = 20 * GIB), step(Step::RecreateStatefulSet));
    assert!(alone(&|view| (view.claims[0].requested, view.statefulset_size) = (20 * GIB, 20 * GIB)).is_empty());
    assert!(alone(&|view| (view.size, view.claims[0].requested) = (10 * GIB, 50 * GIB)).is_empty(), "enlarged by hand");
    let refused = alone(&|view| view.claims[0].can_expand = Some(false)).refused;
    assert_eq!(refused[0].1.guard, "class_allows_expansion");
}

/// A level of a later release.
const LATER_LEVEL: u32 = INITIAL_LEVEL + 1;

/// Every node supports a level above the enabled one.
fn newer(nodes: u32) -> TestIndex {
    index(nodes).each(|status| status.level = LATER_LEVEL)
}

fn enable_level() -> Expected {
    Expected::Step(Step::EnableLevel { level: LATER_LEVEL })
}

#[test]
fn a_feature_level_is_enabled_once_every_node_supports_it() {
    check(vec![
        ("all support it", newer(3), enable_level()),
        ("a single node", newer(1), enable_level()),
        (
            "one does not",
            newer(3).node(0, |status| status.level = OLDEST_SERVED_LEVEL),
            Expected::Refused("all_know_the_level"),
        ),
        (
            "only one does",
            index(3).node(0, |status| status.level = LATER_LEVEL),
            Expected::Refused("all_know_the_level"),
        ),
        ("one does not respond", newer(3).down(0), Expected::Refused("all_caught_up")),
        ("one is behind", newer(3).behind(0), Expected::Refused("all_caught_up")),
        ("already enabled", newer(3).each(|status| status.level_in_force = LATER_LEVEL), Expected::Nothing),
        ("no leader", newer(3).without_leader(), Expected::Nothing),
    ]);
}

#[test]
fn this_build_is_not_raised_beyond_the_released_level() {
    let raised = index(3).each(|status| (status.level, status.level_in_force) = (INITIAL_LEVEL, RELEASED_LEVEL));
    check(vec![("the released level is in force", raised, Expected::Nothing)]);
}

#[test]
fn a_level_that_is_too_low_is_raised_by_the_operator_only_for_the_previous_release() {
    let low = || index(3).each(|status| status.level_in_force = BELOW_SERVED);
    let current = || low().each(|status| status.level = INITIAL_LEVEL);
    let manual = |view: &mut IndexState| view.enables_levels = false;
    let failing = |status: &mut NodeStatus| status.raise_error = Some("the store fails".into());
    check(vec![
        ("the previous release", low(), Expected::Step(Step::EnableLevel { level: OLDEST_SERVED_LEVEL })),
        ("the same in manual mode", low().with(manual), Expected::Nothing),
        ("this release", current(), Expected::Waits("to raise its feature level")),
        ("the same in manual mode", current().with(manual).each(failing), Expected::Waits("the store fails")),
    ]);
}

#[test]
fn levels_are_not_enabled_automatically_in_manual_mode() {
    check(vec![("manual mode", newer(3).with(|view| view.enables_levels = false), Expected::Nothing)]);
}

#[test]
fn no_level_is_enabled_while_a_node_joins_or_pods_are_outdated() {
    check(vec![
        ("a learner catches up", newer(3).learner(1), Expected::Waits("index node 1 is catching up")),
        ("pods are old", newer(3).led_by(0).old(&[1]), restart(1)),
    ]);
}
