//! Deleting fails closed where replications and imports meet retention, restores and signatures.

use super::super::changes::has_manifest;
use super::*;
use roadstead_protocol::feature_level::RELEASE_0_3_LEVEL;
use roadstead_protocol::replication::{Checkpoint, Difference, ExportedTags, InventoryItem};
use roadstead_protocol::retention::DAY_MS as DAY;
use roadstead_protocol::uses::UsedImage;

fn import(epoch: u64, force: bool, tags: Vec<InventoryItem>) -> Command {
    let checkpoint = Checkpoint { registry: "outside".into(), epoch, position: 1, time: Time(1) };
    let repositories = vec![name("a")];
    work(ReplicationCommand::ImportExport(ExportedTags { checkpoint, tags, repositories, dry_run: false, force }))
}

#[test]
fn an_export_of_another_epoch_than_the_last_one_needs_force() {
    let mut world = world("into: other");
    world.push_tags("a", "v1");
    world.ok(import(1, false, Vec::new()));
    for epoch in [2, 1] {
        assert!(world.refused(import(epoch, false, Vec::new())).to_string().contains("restored"));
        world.ok(import(epoch, true, Vec::new()));
        world.ok(import(epoch, false, Vec::new()));
    }
}

#[test]
fn a_signature_stays_with_a_needed_image_unless_the_source_has_deleted_it_alone() {
    for (need, subject_deleted, stays) in
        [("tag", true, true), ("workload", true, true), ("none", true, false), ("tag", false, false)]
    {
        let mut world = world("into: other");
        let ((index, platform), signature) = (world.push_index("a", "own"), world.push_image("a", b"sig", &[]));
        let attached = format!("sha256-{}.sig", platform.hex());
        let items = [("v1", index), (&attached, signature)]
            .map(|(text, digest)| InventoryItem::new(name("a"), Some(tag(text)), digest));
        world.ok(import(1, false, items.to_vec()));
        if need != "tag" {
            world.ok(delete_tag("a", "own", None));
        }
        if need == "workload" {
            world.report(&[UsedImage::Digest(index)]);
        }
        world.ok(import(1, false, items.map(|item| InventoryItem { deleted: true, subject_deleted, ..item }).to_vec()));
        assert_eq!(world.tags("a").contains(&attached), stays, "{need}, {subject_deleted}");
        assert_eq!(state(&world, "v1"), CopyState::Absent);
    }
}

#[test]
fn a_replication_knows_of_a_restore_at_any_feature_level() {
    for restored_at in [None, Some(RELEASE_0_3_LEVEL - 1), Some(RELEASE_0_3_LEVEL)] {
        let mut world = World::at(1);
        world.push_tags("a", "v1");
        let pushed = crate::records::settings::time(&world.records).unwrap();
        for level in [RELEASE_0_3_LEVEL - 1, RELEASE_0_3_LEVEL] {
            world.raise(level);
            if restored_at == Some(level) {
                world.begin_epoch(2);
            }
        }
        world.ok(define("old", ""));
        let restored = world.ask(ListReplications::default())[0].1.restored;
        assert_eq!(restored >= Some(pushed), restored_at.is_some(), "{restored_at:?}");
    }
}

/// It pushes, and retention keeps only the newest tag.
fn pushing(more: &str) -> World {
    let mut world = world("");
    world.ok(manage("old", ReplicationChange::Delete));
    let body: ReplicationBody = document::read(&format!("{{to: {{url: old.test}}, {more}}}")).unwrap();
    world.ok(manage("old", ReplicationChange::Put(Box::new(body.parse().unwrap()))));
    world.ok(claim(&world, 1));
    world.ok(put_retention("all", retention("remove: [{tags: ['*'], beyondNewest: 1}]")));
    world
}

fn sync(world: &mut World, conflict: Option<&str>, error: Option<&str>) {
    // Later pushes can have an earlier time.
    let (began, position) = (world.now.after(DAY), error.is_none().then_some(world.position));
    let report = Report { began, position, error: error.map(str::to_owned), ..Report::default() };
    let differences = Vec::from_iter(conflict.map(|image| Difference {
        conflict: true,
        image: image.into(),
        reason: String::new(),
        unseen: false,
    }));
    world.ok(work(ReplicationCommand::Report { holder: holder(1), task: Task::Sync, report, differences }));
}

fn retained(world: &mut World) -> String {
    world.pass();
    world.tags("a").join(" ")
}

#[test]
fn retention_keeps_a_tag_until_a_target_that_would_keep_it_has_caught_up() {
    for (more, waiting) in
        [("", "pr v2 v3"), ("tags: ['v*']", "v2 v3"), ("deletions: follow", "v3"), ("repositories: [b]", "v3")]
    {
        let mut world = pushing(more);
        world.push_tags("a", "v1");
        sync(&mut world, None, None);
        world.push_tags("a", "pr v2 v3");
        assert_eq!(retained(&mut world), waiting, "{more}");
        sync(&mut world, None, None);
        assert_eq!(retained(&mut world), "v3", "{more}");
    }
}

#[test]
fn retention_keeps_a_tag_that_is_or_may_be_in_conflict_at_such_a_target() {
    let mut world = pushing("");
    world.push_tags("a", "v1 v2 v3");
    for (conflict, error, expected) in [
        (Some("a"), None, "v1 v2 v3"),
        (Some("a:v1"), None, "v1 v3"),
        (None, Some("down"), "v1 v3"),
        (Some("ab:v1"), None, "v3"),
    ] {
        sync(&mut world, conflict, error);
        assert_eq!(retained(&mut world), expected);
    }
}

#[test]
fn retention_keeps_untagged_images_while_such_a_target_may_lack_a_signature() {
    let mut world = pushing("");
    world.ok(Command::SetGcSettings(GcSettings { undo: DAY, ..GcSettings::default() }));
    world.ok(put_retention("all", retention("untaggedFor: 1d")));
    let digest = world.push_image("a", b"untagged", &[]);
    for (conflict, error, stays) in
        [(None, Some("down"), true), (Some("a:sha256-1.sig"), None, true), (Some("a:v1"), None, false)]
    {
        sync(&mut world, conflict, error);
        world.pass();
        world.later(2 * DAY);
        world.pass();
        assert_eq!(has_manifest(&world, "a", digest), stays, "{conflict:?}");
    }
}

#[test]
fn nothing_expires_a_referrer_before_a_complete_sync_to_such_a_target_that_began_after_its_push() {
    for (untagged, is_committed_late) in [(None, false), (Some(DAY), false), (None, true), (Some(DAY), true)] {
        let mut world = pushing("");
        world.ok(Command::SetGcSettings(GcSettings { undo: DAY, untagged, ..GcSettings::default() }));
        if untagged.is_none() {
            world.ok(put_retention("all", retention("untaggedFor: 1d")));
        }
        let subject = Some(world.push_image("a", b"untagged", &[]));
        let (before, after) = (world.now.after(HOUR), world.now.after(3 * HOUR));
        world.later(2 * HOUR);
        let referrer = PutManifest { subject, ..manifest("a", b"signature", &[], &[], &[]) };
        world.ok(put(referrer.clone()));
        let uncommitted = Some(world.position - 1);
        // During the second one, the event of the push expires.
        let incomplete = if is_committed_late {
            [(after, uncommitted, 0, true); 2]
        } else {
            [(before, None, 0, true), (after, None, 1, true)]
        };
        for (began, position, missing, stays) in incomplete.into_iter().chain([(after, None, 0, false)]) {
            let mut report = Report { began, position: position.or(Some(world.position)), ..Report::default() };
            report.counts.missing = missing;
            let differences = Vec::new();
            world.ok(work(ReplicationCommand::Report { holder: holder(1), task: Task::Sync, report, differences }));
            for _ in 0..3 {
                world.later(2 * DAY);
                world.expire();
                world.pass();
            }
            assert_eq!(
                has_manifest(&world, "a", referrer.digest),
                stays,
                "{untagged:?}, {began:?}, {position:?}, {missing}"
            );
        }
    }
}

#[test]
fn waiting_periods_begin_again_when_the_source_no_longer_decides_what_is_retained() {
    let endings = [
        manage("old", ReplicationChange::Detach),
        manage("old", ReplicationChange::Delete),
        define("old", "deletions: keep"),
        define("old", "deletions: follow, repositories: [b]"),
    ];
    for ending in endings {
        let mut world = world("deletions: follow");
        world.ok(Command::SetGcSettings(GcSettings { untagged: Some(DAY), ..GcSettings::default() }));
        world.expire();
        world.ok(put_retention("all", retention("remove: [{tags: ['*'], idleFor: 1d}]")));
        copy(&mut world, "v1", None);
        let untagged = world.push_image("a", b"untagged", &[]);
        world.later(2 * DAY);
        world.ok(ending);
        for is_there in [true, false] {
            world.expire();
            world.pass();
            assert_eq!([has_manifest(&world, "a", untagged), world.tags("a") == ["v1"]], [is_there; 2]);
            world.later(DAY);
        }
    }
}
