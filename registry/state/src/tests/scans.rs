//! The queue of scans, its leases, and the objects of SBOMs and of the inventory.

mod assessments;

use std::collections::BTreeSet;

use serde_json::json;

use super::changes::{delete, undo};
use super::dice::{Dice, seeds};
use super::repository_admins::delegation::{caller, report, team};
use super::*;
use roadstead_protocol::changes::{EventChange, EventOrder, EventPage, ListEvents};
use roadstead_protocol::feature_level::{RELEASE_0_3_LEVEL, RETENTION_LEVEL};
use roadstead_protocol::scan::queries::{
    GetSbom, GetScanStatus, GetScans, ListRunning, ListSboms, ListUnscanned, LocateImages, NextScans,
};
use roadstead_protocol::scan::{
    Database, ImageCounts, InventoryChange, LEASE_MS, Reading, Rematched, ScanCommand, ScanState,
};
use roadstead_types::finding::FindingCounts;
use roadstead_types::reference::Reference;

pub(super) const LAYER: &str = "application/vnd.oci.image.layer.v1.tar+gzip";

/// A manifest with the configuration of an image and one layer, whose content is `salt`.
pub(super) fn with_layer(repository: &str, salt: &str, kind: &str, tags: &[&str]) -> PutManifest {
    let blob = Digest::of(salt.as_bytes());
    let part = |kind| json!({ "mediaType": kind, "digest": blob, "size": salt.len() });
    let document = json!({ "config": part("application/vnd.oci.image.config.v1+json"), "layers": [part(kind)] });
    let bytes = Bytes::from(document.to_string());
    PutManifest { digest: Digest::of(&bytes), bytes, ..manifest(repository, b"", &[(blob, salt.len())], &[], tags) }
}

pub(super) fn index_of(repository: &str, platforms: &[&PutManifest], tags: &[&str]) -> PutManifest {
    let children: Vec<_> = platforms.iter().map(|child| (child.digest, child.bytes.len())).collect();
    let listed: Vec<_> = children.iter().map(|(digest, size)| json!({ "digest": digest, "size": size })).collect();
    let bytes = Bytes::from(json!({ "manifests": listed }).to_string());
    PutManifest { digest: Digest::of(&bytes), bytes, ..manifest(repository, b"", &[], &children, tags) }
}

pub(super) fn scan(command: ScanCommand) -> Command {
    Command::Scan(Box::new(command))
}

fn inventory(lease: u64, change: InventoryChange) -> Command {
    scan(ScanCommand::Inventory { lease, change })
}

fn switch_base() -> InventoryChange {
    let database = Database { built: Time(START), digest: None };
    InventoryChange::SwitchBase(Rematched { database, disagreements: 0, found: Vec::new(), engine: None })
}

fn scanning() -> World {
    let mut world = team(INITIAL_LEVEL);
    world.ok(scan(ScanCommand::Enable));
    world
}

impl World {
    pub(super) fn push_runnable(&mut self, repository: &str, salt: &str, tags: &[&str]) -> PutManifest {
        self.later(1);
        self.push_blob(repository, salt.as_bytes());
        let image = with_layer(repository, salt, LAYER, tags);
        self.ok(put(image.clone()));
        image
    }

    /// The names of the events about scans and gates.
    pub(super) fn security_events(&self) -> Vec<&'static str> {
        let order = EventOrder::Before(None);
        let all =
            ListEvents { caller: None, order, repositories: Vec::new(), limit: 1000, with_security: true, cause: None };
        let Ok(EventPage::Events { items: events, .. }) = self.ask(all) else { panic!("the events are gone") };
        let name = |change| if let EventChange::Security(event) = change { Some(event.kind.into_str()) } else { None };
        events.into_iter().rev().filter_map(|event| name(event.change)).collect()
    }

    fn queue(&self) -> Vec<Digest> {
        self.ask(NextScans { now: self.now, limit: 100 }).into_iter().map(|(digest, _)| digest).collect()
    }

    fn states(&self, repository: &str, digest: Digest) -> Vec<ScanState> {
        let found = self.ask(GetScans { repository: name(repository), reference: Reference::Digest(digest) });
        found.into_option().unwrap().1.iter().map(|platform| platform.state).collect()
    }

    fn finish_scan(&mut self, digest: Digest, lease: u64) -> Reply {
        let reading =
            Reading::Read { sbom: stored(b"sbom", &object(self.now, self.position.into())), engine: "0.70.0".into() };
        self.run(scan(ScanCommand::Finish { digest, lease, reading }))
    }

    /// Does what a scanner does with an image.
    fn read(&mut self, digest: Digest) {
        if self.ok(scan(ScanCommand::Claim { digest, lease: 1 })) == Outcome::Done {
            self.finish_scan(digest, 1).unwrap();
            self.count(digest, self.now);
        }
    }

    fn count(&mut self, digest: Digest, read: Time) {
        let counts = vec![ImageCounts { digest, read, counts: Some(FindingCounts::default()), assessment: None }];
        for change in
            [InventoryChange::Claim, InventoryChange::Count { counts, is_last: false }, InventoryChange::Release]
        {
            self.ok(inventory(1, change));
        }
    }
}

#[test]
fn nothing_is_stored_about_scans_until_a_scanner_comes_and_then_all_older_images_are_queued() {
    let mut world = team(RETENTION_LEVEL);
    let older: BTreeSet<_> =
        (0..10).map(|at| world.push_runnable(&format!("team/{at}"), &at.to_string(), &[]).digest).collect();
    assert!(world.run(scan(ScanCommand::Enable)).is_err());
    world.raise(RELEASE_0_3_LEVEL);
    world.expire();
    assert!(world.records.all().all(|((table, _), _)| *table != Table::Scans));
    world.ok(scan(ScanCommand::Enable));
    assert!(world.ask(GetScanStatus).is_sweeping && world.queue().len() < older.len());
    world.expire();
    assert!(!world.ask(GetScanStatus).is_sweeping);
    assert_eq!(BTreeSet::from_iter(world.queue()), older);
}

#[test]
fn only_a_scan_that_a_push_or_a_request_has_caused_announces_its_success() {
    let mut world = team(INITIAL_LEVEL);
    let [old, awaited, copied] = ["a", "b", "c"].map(|salt| world.push_runnable("team/app", salt, &[]).digest);
    world.ok(scan(ScanCommand::Enable));
    world.expire();
    world.ok(scan(ScanCommand::Prioritize { digests: vec![awaited] }));
    world.push_runnable("prod/app", "c", &[]);
    let new = world.push_runnable("team/app", "d", &[]).digest;
    let events_of = |world: &mut World, digest| {
        let before = world.security_events().len();
        world.later(1);
        world.read(digest);
        assert_eq!(world.states("team/app", digest), [ScanState::Scanned]);
        world.security_events().len() - before
    };
    assert_eq!([old, awaited, copied, new].map(|digest| events_of(&mut world, digest)), [0, 1, 2, 1]);
    for is_lost in [false, true] {
        world.ok(scan(ScanCommand::Requeue { digests: vec![new], is_lost }));
        assert_eq!(events_of(&mut world, new), 0);
    }
    world.ok(scan(ScanCommand::Request { repository: name("team/app"), digests: vec![old] }));
    assert_eq!(events_of(&mut world, old), 1);
}

#[test]
fn what_is_awaited_comes_first_then_what_runs_then_the_newest_push() {
    let mut world = scanning();
    let [running, awaited, old, new] =
        ["a", "b", "c", "d"].map(|salt| world.push_runnable("team/app", salt, &[]).digest);
    assert_eq!(world.queue(), [new, old, awaited, running]);
    world.ok(report("prod", running));
    world.ok(scan(ScanCommand::Prioritize { digests: vec![awaited] }));
    assert_eq!(world.queue(), [awaited, running, new, old]);
}

#[test]
fn a_new_push_gets_the_next_scanner_with_ten_thousand_images_queued() {
    let mut world = scanning();
    for at in 0..10_000 {
        world.push_runnable("team/old", &at.to_string(), &[]);
    }
    let new = world.push_runnable("team/app", "new", &[]).digest;
    let records = Counting::new(&world.records);
    assert_eq!(NextScans { now: world.now, limit: 1 }.answer(&records).unwrap(), [(new, name("team/app"))]);
    assert!(records.seen.borrow().len() < 5, "the queue was searched");
}

#[test]
fn a_platform_is_read_once_for_all_repositories_and_an_index_is_scanned_only_when_all_platforms_are() {
    let mut world = scanning();
    let [amd, arm] = ["amd", "arm"].map(|salt| world.push_runnable("team/app", salt, &[]));
    let index = index_of("team/app", &[&amd, &arm], &["v1"]);
    world.ok(put(index.clone()));
    world.read(amd.digest);
    assert_eq!(world.states("team/app", index.digest), [ScanState::Scanned, ScanState::Queued]);
    world.push_runnable("prod/app", "amd", &[]);
    assert_eq!(world.states("prod/app", amd.digest), [ScanState::Scanned]);
    assert_eq!(world.queue(), [arm.digest]);
}

#[test]
fn the_image_of_a_dead_scanner_goes_to_another_and_the_late_result_is_refused() {
    let mut world = scanning();
    let digest = world.push_runnable("team/app", "a", &[]).digest;
    world.ok(scan(ScanCommand::Claim { digest, lease: 1 }));
    assert_eq!(world.refused(scan(ScanCommand::Claim { digest, lease: 2 })), Refusal::Outdated);
    assert_eq!(world.queue(), []);
    world.later(LEASE_MS);
    assert_eq!(world.queue(), [digest]);
    world.ok(scan(ScanCommand::Claim { digest, lease: 2 }));
    assert_eq!(world.finish_scan(digest, 1), Err(Refusal::Outdated));
    world.finish_scan(digest, 2).unwrap();
}

#[test]
fn an_image_that_kills_three_scanners_has_failed_and_is_tried_again_soon_and_then_each_day() {
    let mut world = scanning();
    let digest = world.push_runnable("team/app", "a", &[]).digest;
    for pause in [HOUR / 6, 24 * HOUR] {
        for lease in 0..4 {
            world.later(LEASE_MS);
            assert_eq!(world.queue(), [digest]);
            world.ok(scan(ScanCommand::Claim { digest, lease }));
        }
        world.later(pause - 1);
        world.expire();
        assert_eq!((world.states("team/app", digest), world.queue()), (vec![ScanState::Failed], Vec::new()));
        world.later(1);
        world.expire();
    }
    assert_eq!((world.queue(), world.security_events()), (vec![digest], vec!["scan.failed"]));
}

#[test]
fn the_counts_of_a_replaced_sbom_do_not_make_an_image_scanned() {
    let mut world = scanning();
    let digest = world.push_runnable("team/app", "a", &[]).digest;
    world.ok(scan(ScanCommand::Claim { digest, lease: 1 }));
    world.finish_scan(digest, 1).unwrap();
    world.count(digest, world.now.before(1));
    assert_eq!(world.states("team/app", digest), [ScanState::Scanning]);
}

#[test]
fn an_sbom_comes_back_with_an_undo_and_goes_with_the_undo_window() {
    let mut world = scanning();
    let digest = world.push_runnable("team/app", "a", &["v1"]).digest;
    world.read(digest);
    let SegmentLocation::Object(key) = world.ask(GetSbom { digest }).unwrap().sbom.place else { panic!("inline") };
    let mut needed = crate::restore::lost_blobs::NeededObjects::default();
    world.records.all().for_each(|((table, key), value)| needed.read(*table, key, value).unwrap());
    assert_eq!(needed.finish(), [(key.clone(), 4)], "a backup needs it");
    world.ok(delete("team/app", Some(digest)));
    world.ok(undo(world.position));
    assert_eq!(world.states("team/app", digest), [ScanState::Scanned]);
    world.ok(delete("team/app", Some(digest)));
    for _ in 0..3 {
        world.later(100 * HOUR);
        world.expire();
    }
    assert_eq!(world.due_objects(), [key]);
    assert!(world.records.all().all(|((table, _), _)| *table != Table::Scans));
}

#[test]
fn no_answer_names_or_counts_an_image_that_the_caller_cannot_pull() {
    let mut world = scanning();
    let [own, other] = [("team/app", "a"), ("bank/app", "b")].map(|(name, salt)| world.push_runnable(name, salt, &[]));
    world.push_runnable("bank/copy", "a", &[]);
    world.ok(report("one", own.digest));
    world.ok(report("two", other.digest));
    let caller = || Some(caller("olga"));
    let places =
        world.ask(LocateImages { caller: caller(), digests: vec![own.digest, other.digest], limit: 9 }).unwrap();
    assert_eq!(places.iter().map(|place| place.repository.as_str()).collect::<Vec<_>>(), ["team/app"]);
    let running = world.ask(ListRunning { caller: caller(), last: None }).unwrap().images;
    assert_eq!(running.into_values().flat_map(|image| image.repositories).collect::<Vec<_>>(), [name("team/app")]);
    let unscanned = world.ask(ListUnscanned { caller: caller(), limit: 9 }).unwrap();
    assert_eq!((unscanned.scanned, unscanned.images), (None, [(ScanState::Queued, 1)].into()));
    // Anyone can write the digest of a private image into an image index.
    world.read(other.digest);
    let index = PutManifest { sparse: true, ..index_of("team/app", &[&other], &[]) };
    world.ok(put(index.clone()));
    assert_eq!(world.states("team/app", index.digest), [ScanState::Unscanned]);
}

#[test]
fn scanners_that_die_at_any_step_leave_nothing_stuck_and_no_object_without_an_owner() {
    for seed in seeds(12) {
        let (mut dice, mut world, mut written) = (Dice(seed), scanning(), Vec::new());
        for _ in 0..150 {
            let (repository, salt, lease) =
                (dice.pick(&["a/app", "b/app"]), dice.pick(&["1", "2", "3"]), dice.below(2) as u64);
            let (digest, key) =
                (with_layer(repository, salt, LAYER, &[]).digest, object(world.now, world.position.into()));
            let sbom = stored(b"sbom", &key);
            let reading = Reading::Read { sbom: sbom.clone(), engine: String::new() };
            let command = match dice.below(16) {
                0 | 1 => put(world.push_runnable(repository, salt, &[])),
                2 => delete(repository, Some(digest)),
                3..6 => scan(ScanCommand::Claim { digest, lease }),
                6..9 => scan(ScanCommand::Finish { digest, lease, reading }),
                9 => scan(ScanCommand::Finish { digest, lease, reading: Reading::Failed { reason: "no".into() } }),
                10 => scan(ScanCommand::Requeue { digests: vec![digest], is_lost: lease == 0 }),
                11 => inventory(lease, InventoryChange::Claim),
                12 | 13 => inventory(lease, InventoryChange::Stage(sbom.clone())),
                14 => inventory(
                    lease,
                    dice.pick(&[InventoryChange::SwitchRecent, switch_base(), InventoryChange::Release]),
                ),
                _ => scan(ScanCommand::DiscardInventory {
                    revision: dice.pick(&[0, world.ask(GetScanStatus).inventory.revision]),
                }),
            };
            drop(world.run(command));
            written.extend(Some(key).filter(|key| world.is_known(key)));
            world.later(dice.pick(&[1, 1, 1, 1, 1, 1, 1, LEASE_MS]));
        }
        for _ in 0..4 {
            world.later(100 * HOUR);
            world.expire();
            world.queue().into_iter().for_each(|digest| world.read(digest));
        }
        let sboms = world.ask(ListSboms { only_unmatched: false, last: None, limit: 9 }).0;
        for listed in &sboms {
            world.count(listed.digest, listed.read.time);
        }
        let status = world.ask(GetScanStatus);
        assert_eq!(status.images.values().sum::<u64>(), sboms.len() as u64, "seed {seed}: {status:?}");
        assert!(status.images.keys().all(|state| *state == ScanState::Scanned), "seed {seed}: {status:?}");
        let sboms = sboms.into_iter().map(|listed| listed.read.sbom).collect();
        let named = [sboms, status.inventory.base, status.inventory.recent, status.inventory.staged].concat();
        for key in &written {
            let is_named = named.iter().any(|segment| segment.place == SegmentLocation::Object(key.clone()));
            assert_eq!(
                crate::records::objects::is_used(&world.records, key).unwrap(),
                is_named,
                "seed {seed}: {key:?}"
            );
        }
    }
}
