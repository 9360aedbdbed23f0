//! Pods are restarted one at a time, and only when it is safe.

use super::super::guards::{no_member_joining, quorum_kept_without};
use super::*;

#[test]
fn the_leader_is_restarted_last() {
    check(vec![
        ("all are old", index(3).led_by(0).old(&[0, 1, 2]), restart(1)),
        ("one is new", index(3).led_by(0).old(&[0, 2]), restart(2)),
        ("the leader is left", index(3).led_by(0).old(&[0]), transfer(0)),
        ("the leadership was transferred", index(3).led_by(1).old(&[0]), restart(0)),
        ("all are new", index(3).led_by(0), Expected::Nothing),
    ]);
}

#[test]
fn the_successor_is_a_healthy_voter_that_stays_and_has_most_free_space() {
    let below_floor = |status: &mut NodeStatus| status.has_space = false;
    let below_reserve = |status: &mut NodeStatus| (status.has_space, status.lacks_reserve) = (false, true);
    for (what, index, expected) in [
        ("all are healthy", index(3), Some(0)),
        ("one is down", index(3).down(0), Some(1)),
        ("one is full", index(3).node(0, below_floor), Some(1)),
        ("both are full", index(3).node(0, below_reserve).node(1, below_floor), Some(1)),
        ("the one with space leaves", index(3).wanted(1).node(0, below_floor), Some(0)),
        ("none is healthy", index(3).behind(0).stopping(1), None),
    ] {
        assert_eq!(index.view().successor(), expected.map(id), "{what}");
    }
}

#[test]
fn the_leader_stays_until_clients_can_resolve_the_other_pods() {
    let just_started = |pod: &mut Pod| pod.has_new_address = true;
    check(vec![
        ("a follower is new", index(3).led_by(0).old(&[0]).pod(2, just_started), Expected::Waits("DNS")),
        ("only the leader is new", index(3).led_by(0).old(&[0]).pod(0, just_started), transfer(0)),
        ("followers do not wait", index(3).led_by(0).old(&[0, 2]).pod(1, just_started), restart(2)),
    ]);
}

#[test]
fn a_single_node_is_restarted_although_it_is_the_leader() {
    check(vec![("a single node", index(1).old(&[0]), restart(0))]);
}

#[test]
fn pods_are_restarted_one_at_a_time() {
    let guard = Expected::Refused("one_pod_at_a_time");
    let old = || index(3).led_by(0).old(&[0, 2]);
    check(vec![
        ("the previous one is stopping", old().stopping(1), guard.clone()),
        ("the previous one does not exist", old().absent(1), guard.clone()),
        ("the previous one does not respond yet", old().down(1), guard.clone()),
        ("the previous one is not ready yet", old().unready(1), guard),
        ("it is already stopping", old().stopping(2), Expected::Waits("the pod of index node 2 to restart")),
    ]);
}

#[test]
fn no_pod_is_restarted_while_the_index_is_unhealthy() {
    let old = || index(3).led_by(0).old(&[0, 1, 2]);
    check(vec![
        ("no leader", old().without_leader(), Expected::Refused("has_leader")),
        ("another is behind", old().behind(2), Expected::Refused("all_caught_up")),
        ("another one does not respond", old().pod(2, unreachable), Expected::Refused("one_pod_at_a_time")),
    ]);
    // While a node joins, all others are needed. `promote` acts first, and the guard is the second line of defense.
    let joining = index(3).learner(1).caught_up(1).view();
    assert_eq!(no_member_joining(&joining, None).unwrap_err().guard, "no_member_joining");
    assert!(no_member_joining(&joining, Some(1)).is_ok() && no_member_joining(&index(3).view(), None).is_ok());
}

/// The pod is ready, but the operator cannot reach it.
fn unreachable(pod: &mut Pod) {
    pod.reply = NodeReply::Missing("timeout".into());
}

#[test]
fn an_unready_pod_is_restarted_first() {
    check(vec![("the last one is not ready", index(3).led_by(0).old(&[0, 1, 2]).unready(2), restart(2))]);
}

#[test]
fn a_broken_outdated_pod_is_restarted_first_and_without_a_quorum() {
    check(vec![
        ("with a quorum", index(3).led_by(0).old(&[1, 2]).down(2), restart_broken(2)),
        ("without one", index(3).old(&[0, 1]).down(0).down(1), restart_broken(0)),
        ("before the bootstrap", fresh(3).old(&[1]).down(1), restart_broken(1)),
        ("all at once before the bootstrap", fresh(3).down(0).old(&[1, 2]).down(1).down(2), restart_broken(1)),
        ("before a lost volume is deleted", index(3).led_by(0).lost(1).old(&[2]).down(2), restart_broken(2)),
        (
            "it is already stopping",
            index(3).led_by(0).old(&[2]).down(2).stopping(2),
            Expected::Waits("the pod of index node 2 to restart"),
        ),
        ("it already has the new template", index(3).led_by(0).down(2), Expected::Nothing),
        ("it is ready, but the operator cannot reach it", index(3).old(&[0]).pod(0, unreachable), restart(0)),
    ]);
}

#[test]
fn a_faulty_template_does_not_reach_a_pod_that_is_down_for_a_moment() {
    // Node 1 has the faulty template. Node 2 comes back by itself from the old one.
    let guard = Expected::Refused("new_pods_answer");
    let faulty = || index(3).led_by(0).old(&[0, 2]).down(1).down(2);
    check(vec![
        ("no leader", faulty(), guard.clone()),
        ("of five, with a leader", index(5).led_by(0).old(&[0, 2, 3, 4]).down(1).down(2), guard.clone()),
        ("its pod is only starting", faulty().pod(1, |pod| pod.terminating = true), guard),
        // The new template works, but its pod needs the other one to become ready.
        ("the new one answers", faulty().node_again(1).without_leader(), restart_broken(2)),
    ]);
}

#[test]
fn a_faulty_template_stops_at_the_first_pod_and_its_fix_rolls_out() {
    // The first pod of the faulty template never becomes ready.
    let faulty = index(3).led_by(0).old(&[0, 2]).unready(1);
    check(vec![("a faulty template", faulty, Expected::Refused("one_pod_at_a_time"))]);
    // Then the template changes again: all pods are outdated, and the broken one comes first.
    let fix = || index(3).led_by(0).old(&[0, 1, 2]);
    check(vec![
        ("it does not run", fix().down(1), restart_broken(1)),
        ("it runs and is not ready", fix().unready(1), restart(1)),
        // All are unready for a reason that the new template fixes.
        ("all are unready, but healthy", fix().unready(0).unready(1).unready(2), restart(1)),
        ("one is fixed", index(3).led_by(0).old(&[0, 2]).unready(0).unready(2), restart(2)),
    ]);
}

#[test]
fn a_rollout_of_five_nodes_waits_while_one_is_unhealthy() {
    check(vec![
        (
            "another one does not respond",
            index(5).led_by(0).old(&[0, 1, 2, 3, 4]).pod(4, unreachable),
            Expected::Refused("one_pod_at_a_time"),
        ),
        ("one is behind", index(5).led_by(0).old(&[1]).behind(4), Expected::Refused("all_caught_up")),
    ]);
}

#[test]
fn a_learner_is_promoted_before_pods_are_restarted() {
    check(vec![
        ("it catches up", index(3).learner(1).old(&[0, 2]), Expected::Waits("index node 1 is catching up")),
        ("it has caught up", index(3).learner(1).caught_up(1).old(&[0, 2]), promote(1, Some(id(1)))),
    ]);
}

#[test]
fn pods_are_restarted_freely_before_the_bootstrap() {
    // Nodes of two clusters: only a new template may fix this.
    let other = |status: &mut NodeStatus| status.cluster = Some("01other".into());
    let seen = fresh(3).with(|view| view.cluster = Some(CLUSTER.into())).node(0, other).old(&[0, 1, 2]);
    check(vec![("not bootstrapped", seen, restart(0))]);
}

#[test]
fn only_members_count_for_the_majority() {
    let view = index(3).empty(3).view();
    assert!(quorum_kept_without(&view, 3).is_ok(), "it is no member");
    assert!(quorum_kept_without(&view, 0).is_ok(), "two of three stay");
    assert_eq!(quorum_kept_without(&index(3).behind(1).view(), 0).unwrap_err().guard, "quorum_kept_without");
    assert!(quorum_kept_without(&index(3).behind(1).view(), 1).is_ok(), "the unhealthy one itself");
    assert!(quorum_kept_without(&index(5).behind(1).view(), 0).is_ok(), "three of five stay");
    assert!(quorum_kept_without(&index(2).led_by(0).view(), 1).is_err(), "two need both");
    assert!(quorum_kept_without(&index(1).view(), 0).is_ok(), "a single node must stop for a moment");
}

#[test]
fn nodes_without_a_leader_get_the_new_template() {
    let old = || index(3).old(&[0, 1, 2]).without_leader().unready(0).unready(1).unready(2);
    let leaderless = || old().with(|view| view.is_leaderless = true);
    let with_new_first_pod = |seen: TestIndex| seen.pod(0, |pod| pod.template = Some("new".into()));
    check(vec![
        ("an election may be in progress", old(), Expected::Refused("has_leader")),
        ("no leader for long", leaderless(), restart_broken(0)),
        ("the first has the new template, and answers", with_new_first_pod(leaderless()), restart_broken(1)),
        (
            "the first has the new template, and does not answer",
            with_new_first_pod(leaderless()).down(0),
            Expected::Refused("new_pods_answer"),
        ),
    ]);
}
