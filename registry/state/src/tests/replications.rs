//! Replications: their leases, local changes, and the order of copied tags.

mod following;
mod keeping;

use std::collections::BTreeMap;

use super::changes::undo;
use super::dice::{Dice, seeds};
use super::retention::{change, put_retention, retention};
use super::*;
use crate::tables::scan_prefix;
use roadstead_api::replications::ReplicationBody;
use roadstead_config::input::document;
use roadstead_protocol::access::messages::AccessChange;
use roadstead_protocol::replication::{
    Backlog, CopiedTag, CopyState, GetCopies, Holder, ListMisses, ListReplications, Miss, ReplicationCommand, Report,
    Task,
};
use roadstead_protocol::resource::{ReplicationChange, ResourceChange};
use roadstead_types::reference::Reference;

pub(super) fn manage(name: &str, wanted: ReplicationChange) -> Command {
    change(ResourceChange::Replication { name: name.into(), change: wanted })
}

pub(super) fn define(name: &str, yaml: &str) -> Command {
    let body: ReplicationBody = document::read(&format!("{{from: {{url: old.test}}, {yaml}}}")).unwrap();
    manage(name, ReplicationChange::Put(Box::new(body.parse().unwrap())))
}

pub(super) fn work(command: ReplicationCommand) -> Command {
    Command::Replication(Box::new(command))
}

pub(super) fn holder(id: u64) -> Holder {
    Holder { name: "old".into(), id }
}

pub(super) fn claim(world: &World, id: u64) -> Command {
    let revision = world.ask(ListReplications::default())[0].1.revision;
    work(ReplicationCommand::Claim {
        holder: holder(id),
        revision,
        milliseconds: 15_000,
        running: BTreeMap::new(),
        backlog: Backlog::default(),
    })
}

fn world(yaml: &str) -> World {
    let mut world = World::new();
    world.ok(define("old", yaml));
    world.ok(claim(&world, 1));
    world
}

fn state(world: &World, text: &str) -> CopyState {
    world.ask(GetCopies { repository: name("a"), references: vec![Reference::Tag(tag(text))] }).states[0]
}

/// Stores a new image. Returns it with the command that would tag it.
fn stage(world: &mut World, text: &str, pushed: Option<Time>) -> (Digest, Command) {
    let digest = world.push_image("a", &world.position.to_be_bytes(), &[]);
    let tags = vec![CopiedTag { tag: tag(text), digest, pushed, restored: false, before: state(world, text).digest() }];
    (digest, work(ReplicationCommand::CopyTags { holder: Some(holder(1)), repository: name("a"), tags }))
}

fn copy(world: &mut World, text: &str, pushed: Option<Time>) -> Digest {
    let (digest, command) = stage(world, text, pushed);
    world.ok(command);
    digest
}

#[test]
fn a_former_holder_of_the_lease_sets_no_tag() {
    let mut world = world("");
    let (_, late) = stage(&mut world, "v1", None);
    assert_eq!(world.refused(claim(&world, 2)), Refusal::Outdated);
    world.later(15_000);
    world.ok(claim(&world, 2));
    assert_eq!(world.refused(late), Refusal::Outdated);
    let renewal = claim(&world, 2);
    world.ok(define("old", "tags: [v2]"));
    assert_eq!(world.refused(renewal), Refusal::Outdated);
}

#[test]
fn a_repository_has_one_replication_and_a_later_one_of_the_same_source_takes_its_tags_over() {
    let mut world = world("repositories: [a, 'team/**']");
    world.refused(define("other", "repositories: [a]"));
    world.ok(define("other", "into: vendor"));
    let digest = copy(&mut world, "v1", None);
    world.ok(manage("old", ReplicationChange::Delete));
    world.ok(define("other", ""));
    assert_eq!(state(&world, "v1"), CopyState::Copied(digest));
}

#[test]
fn a_local_change_wins_in_any_order_with_copies_and_its_record_goes_with_the_replication() {
    for seed in seeds(30) {
        let (mut world, mut dice) = (world("pushes: allow"), Dice(seed));
        let (mut local, mut staged) = (BTreeMap::new(), Vec::new());
        for step in 0..80_u8 {
            let text = dice.pick(&["a", "b", "c", "d", "e", "f"]);
            match dice.below(8) {
                0 => drop(local.insert(text, Some(world.push_image("a", &[step], &[text])))),
                1 if world.run(delete_tag("a", text, None)).is_ok() => drop(local.insert(text, None)),
                2..5 if !staged.is_empty() => drop(world.ok(staged.swap_remove(dice.below(staged.len())))),
                _ => staged.push(stage(&mut world, text, None).1),
            }
            assert!(
                local.iter().all(|(text, digest)| state(&world, text).digest() == *digest),
                "seed {seed}, step {step}"
            );
        }
        world.ok(manage("old", ReplicationChange::Delete));
        while world.expire() > 0 {}
        let mut left = scan_prefix(&world.records, Table::Replications, &[], 2).unwrap();
        // Its source stays, for a later replication of the same name.
        left.retain(|(key, _)| key[0] != b's');
        assert_eq!(left, [], "seed {seed}");
    }
}

#[test]
fn a_tag_follows_again_after_its_deletion_is_undone_until_it_is_write_once() {
    let mut world = world("");
    copy(&mut world, "v1", None);
    world.ok(delete_tag("a", "v1", None));
    world.ok(undo(world.position));
    let moved = copy(&mut world, "v1", None);
    assert_eq!(state(&world, "v1"), CopyState::Copied(moved));
    let policy = document::read("writeOnce: [{repositories: [a], tags: ['v*']}]").unwrap();
    world.ok(Command::Access(Box::new(AccessChange::PutPolicy { name: "releases".into(), policy })));
    copy(&mut world, "v1", None);
    assert_eq!(state(&world, "v1"), CopyState::WriteOnce(moved));
}

#[test]
fn retention_keeps_the_newest_by_their_pushes_in_any_order_of_arrival_and_all_without_a_time() {
    for seed in seeds(10) {
        let (mut world, mut dice, mut numbers) = (world("pushes: allow"), Dice(seed), (10..30).collect::<Vec<_>>());
        let began = world.now;
        world.push_tags("a", "early");
        world.later(1000);
        world.push_tags("a", "late");
        copy(&mut world, "timeless", None);
        while !numbers.is_empty() {
            let number = numbers.swap_remove(dice.below(numbers.len()));
            copy(&mut world, &number.to_string(), Some(began.after(number)));
        }
        world.ok(put_retention("all", retention("remove: [{tags: ['*'], beyondNewest: 7}]")));
        world.pass();
        assert_eq!(world.tags("a").join(" "), "24 25 26 27 28 29 late timeless", "seed {seed}");
    }
}

#[test]
fn a_replication_does_not_finish_while_an_image_that_a_client_got_is_not_copied() {
    let mut world = world("onMiss: fetch");
    world.ok(manage("old", ReplicationChange::Request { task: Task::Finish, accepts_missing: false }));
    let report = Report { request: Some(world.position), ..Report::default() };
    let report =
        work(ReplicationCommand::Report { holder: holder(1), task: Task::Finish, report, differences: Vec::new() });
    for number in [1, 2, 3, 3] {
        let (digest, tag) = (Digest::of(&[number]), Some(tag("latest")));
        world.ok(work(ReplicationCommand::AddMiss { name: "old".into(), repository: name("a"), digest, tag }));
    }
    let page = |last| Some(world.ask(ListMisses { name: "old".into(), last })).filter(|page| !page.is_empty());
    let misses: Vec<_> = std::iter::successors(page(None), |earlier| page(earlier.last().cloned())).flatten().collect();
    assert_eq!(misses.len(), 4, "each image that the tag has had, and the tag");
    for has_failed in [true, false] {
        for miss in misses.clone() {
            assert_eq!(world.refused(report.clone()), Refusal::Outdated);
            world.ok(work(ReplicationCommand::SettleMiss { holder: holder(1), miss: Miss { has_failed, ..miss } }));
        }
    }
    world.ok(report);
    world.ok(define("old", "onMiss: fetch"));
    world.push_tags("a", "ours");
}

#[test]
fn a_manifest_that_expires_before_its_tag_is_set_does_not_count_as_deleted() {
    let mut world = world("");
    world.ok(Command::SetGcSettings(GcSettings { untagged: Some(1000), ..GcSettings::default() }));
    world.expire();
    let (digest, late) = stage(&mut world, "v1", None);
    world.later(2000);
    world.expire();
    assert_eq!(world.refused(late), Refusal::ManifestUnknown);
    assert_eq!(
        world.ask(GetCopies { repository: name("a"), references: vec![Reference::Digest(digest)] }).states,
        [CopyState::Absent]
    );
}
