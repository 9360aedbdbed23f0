//! Mirrors: pushes into them, late checks of tags, and helpers for the tests of fills and eviction.

mod eviction;
mod fills;
mod without_upstream;

use super::*;
use roadstead_api::mirrors::MirrorBody;
use roadstead_protocol::access::messages::AccessChange;
use roadstead_protocol::changes::{MountManifest, MoveTags, TagMove, Undo};
use roadstead_protocol::command::MountBlob;
use roadstead_protocol::feature_level::{MIRRORS_LEVEL, RELEASE_0_4_LEVEL, RELEASE_0_5_LEVEL, RESTORE_LEVEL};
use roadstead_protocol::mirror::{
    CacheFillLease, CacheFillState, CheckTag, ClaimFill, FetchedManifest, FinishFill, GetCacheFill, ListMirrors,
    ListUnconfirmedTags, Mirror, MirrorCommand, MirrorManagedBy, MirrorUsage, TagAtUpstream, Vanished,
};
use roadstead_protocol::query::{GetManifest, Manifest};
use roadstead_types::reference::Reference;

const APP: &str = "a.io/app";
const DAY: u64 = 24 * HOUR;
const LEASE_MS: u64 = 15_000;

pub(super) fn define(change: impl FnOnce(&mut Mirror)) -> Command {
    define_as("a.io", change)
}

pub(super) fn define_as(name: &str, change: impl FnOnce(&mut Mirror)) -> Command {
    let mut mirror = Box::new(MirrorBody::default().parse("a.io").unwrap());
    change(&mut mirror);
    Command::Access(Box::new(AccessChange::PutMirror {
        name: name.into(),
        mirror,
        managed_by: MirrorManagedBy::Administrator,
    }))
}

fn mirror(command: MirrorCommand) -> Command {
    Command::Mirror(Box::new(command))
}

fn lease(repository: &str, content: &[u8], holder: u64) -> CacheFillLease {
    CacheFillLease { repository: name(repository), digest: Digest::of(content), holder }
}

fn claim(lease: &CacheFillLease) -> Command {
    mirror(MirrorCommand::ClaimFill(ClaimFill { lease: lease.clone(), duration: LEASE_MS }))
}

fn finish_fill(lease: &CacheFillLease, segment: Segment) -> Command {
    mirror(MirrorCommand::FinishFill(FinishFill { lease: lease.clone(), segment }))
}

pub(super) fn image_of(repository: &str, layer: &[u8]) -> PutManifest {
    manifest(repository, &layer[..layer.len().min(16)], &[(Digest::of(layer), layer.len())], &[], &[])
}

impl World {
    /// A world with the mirror `a.io`, and an undo window.
    fn mirroring(change: impl FnOnce(&mut Mirror)) -> Self {
        Self::mirroring_at(INITIAL_LEVEL, change)
    }

    fn mirroring_at(level: u32, change: impl FnOnce(&mut Mirror)) -> Self {
        let mut world = Self::at(level);
        world.ok(Command::SetGcSettings(GcSettings { undo: 3 * DAY, untagged: Some(HOUR), ..GcSettings::default() }));
        world.ok(define(change));
        world
    }

    fn find(&self, repository: &str, reference: Reference) -> Option<Manifest> {
        let query = GetManifest {
            repository: name(repository),
            reference,
            bytes: false,
            cached_digest: None,
            allow_stale: false,
        };
        self.ask(query).into_option()
    }

    fn has(&self, digest: Digest) -> bool {
        self.find(APP, Reference::Digest(digest)).is_some()
    }

    /// A request for a tag that begins now.
    fn asked(&self, repository: &str, text: &str) -> TagAtUpstream {
        let check = self.find(repository, Reference::Tag(tag(text))).and_then(|found| found.fetched?.check);
        TagAtUpstream { tag: tag(text), revision: check.map_or(0, |check| check.revision), time: self.now }
    }

    /// Fetches a manifest, under a tag unless that is empty.
    pub(super) fn fetch(&mut self, manifest: PutManifest, tag: &str) -> Digest {
        let (digest, tag) = (manifest.digest, (!tag.is_empty()).then(|| self.asked(manifest.repository.as_str(), tag)));
        self.ok(mirror(MirrorCommand::PutManifest(Box::new(FetchedManifest { manifest, tag, is_restricted: false }))));
        digest
    }

    /// Fetches an image with its layer, which becomes an object.
    fn fetch_image(&mut self, layer: &[u8], tag: &str) -> Digest {
        let digest = self.fetch(image_of(APP, layer), tag);
        let (lease, key) = (lease(APP, layer, 1), object(self.now, self.position.into()));
        assert_eq!(self.ok(claim(&lease)), Outcome::Done);
        self.ok(finish_fill(&lease, stored(layer, &key)));
        digest
    }

    fn fill(&self, lease: &CacheFillLease) -> CacheFillState {
        self.ask(GetCacheFill { repository: lease.repository.clone(), digest: lease.digest, known: None })
    }

    fn usage(&self) -> MirrorUsage {
        self.ask(ListMirrors { now: self.now })[0].usage
    }
}

#[test]
fn mirrors_need_their_feature_level() {
    let mut world = World::at(RESTORE_LEVEL);
    for command in [define(|_| {}), claim(&lease(APP, b"", 1))] {
        assert_eq!(world.refused(command), Refusal::LevelNotInForce { needed: MIRRORS_LEVEL, in_force: RESTORE_LEVEL });
    }
}

#[test]
fn every_way_to_push_into_a_mirror_is_refused_in_the_entry() {
    let mut world = World::mirroring(|mirror| mirror.from.clear());
    let earlier = world.push_image(APP, b"earlier", &["earlier"]);
    let delete = roadstead_protocol::changes::DeleteImages {
        repository: name(APP),
        digest: None,
        now: false,
        overrides_write_once: false,
    };
    world.ok(Command::DeleteImages(delete));
    let deletion = world.position;
    world.ok(define(|_| {}));
    let (own, fetched, blob) =
        (world.push_image("own", b"own", &["t"]), world.fetch_image(b"fetched", "t"), Digest::of(b"own"));
    let point = |to| {
        let moves = vec![TagMove {
            repository: name(APP),
            tag: tag("u"),
            to: Some(to),
            condition: None,
            unchanged_since: None,
        }];
        Command::MoveTags(MoveTags { moves, partial: true, cause: None, overrides_write_once: false })
    };
    for command in [
        record(APP, "u", 0, inline(b"own")),
        commit(APP, blob, Some(inline(b"own"))),
        Command::MountBlob(MountBlob { repository: name(APP), digest: blob, from: vec![name("own")] }),
        put(manifest(APP, b"", &[], &[], &["t"])),
        Command::MountManifest(MountManifest { repository: name(APP), from: name("own"), digest: own }),
        point(fetched),
        point(earlier),
        Command::Undo(Undo { position: deletion, repository: None, overrides_write_once: false }),
    ] {
        assert_eq!(world.refused(command.clone()), Refusal::Mirrored { mirror: "a.io".into() }, "{command:?}");
    }
    world.push_image("a.io", b"not below it", &["t"]);
}

#[test]
fn a_late_answer_of_the_upstream_never_moves_a_tag_back() {
    let mut world = World::mirroring(|mirror| mirror.vanished = Vanished::Follow);
    let first_request = world.asked(APP, "t");
    let old = world.fetch(image_of(APP, b"old"), "t");
    let second_request = world.asked(APP, "t");
    let new = world.fetch(image_of(APP, b"new"), "t");
    for late in [first_request, second_request] {
        let manifest =
            FetchedManifest { manifest: image_of(APP, b"older"), tag: Some(late.clone()), is_restricted: false };
        let check = |digest| MirrorCommand::CheckTag(CheckTag { repository: name(APP), tag: late.clone(), digest });
        for command in [MirrorCommand::PutManifest(Box::new(manifest)), check(Some(old)), check(None)] {
            assert_eq!(world.refused(mirror(command)), Refusal::Outdated);
        }
    }
    assert_eq!(world.find(APP, Reference::Tag(tag("t"))).unwrap().digest, new);
}

#[test]
fn a_withdrawn_tag_is_deleted_only_within_two_weeks_after_its_image_was_first_seen() {
    for (age, is_kept) in [(0, false), (14 * DAY - HOUR, false), (14 * DAY, true)] {
        let mut world = World::mirroring(|_| {});
        world.ok(define(|mirror| mirror.vanished = Vanished::Recent));
        let image = world.fetch(image_of(APP, b"layer"), "old");
        world.now = world.now.after(age);
        world.fetch(image_of(APP, b"layer"), "old");
        world.fetch(image_of(APP, b"layer"), "alias");
        let hijacked = world.fetch(image_of(APP, b"hijacked"), "new");

        // It does not matter how late the mirror notices.
        world.now = world.now.after(20 * DAY);
        for text in ["old", "alias", "new"] {
            let check = CheckTag { repository: name(APP), tag: world.asked(APP, text), digest: None };
            world.ok(mirror(MirrorCommand::CheckTag(check)));
        }

        let has_tags = ["old", "alias", "new"].map(|text| world.find(APP, Reference::Tag(tag(text))).is_some());
        assert_eq!(has_tags, [is_kept, is_kept, false], "{age}");
        assert!([image, hijacked].iter().all(|digest| world.find(APP, Reference::Digest(*digest)).is_some()));
    }
}

#[test]
fn a_tag_needs_a_confirmation_from_the_age_of_two_weeks_until_it_has_one() {
    let mut world = World::mirroring(|_| {});
    let due = |world: &World| {
        let mut found = Vec::new();
        let mut last = None;
        loop {
            let page = world.ask(ListUnconfirmedTags { mirror: "a.io".into(), last, now: world.now });
            found.extend(page.tags.into_iter().map(|(_, tag)| tag.to_string()));
            last = page.next;
            if last.is_none() {
                return found;
            }
        }
    };
    for number in 0..120 {
        world.fetch(image_of(APP, b"layer"), &format!("v{number}"));
    }

    world.now = world.now.after(14 * DAY - HOUR);
    assert!(due(&world).is_empty());
    world.now = world.now.after(HOUR);
    assert_eq!(due(&world).len(), 120);

    world.fetch(image_of(APP, b"layer"), "v7");
    let left = due(&world);
    assert!(left.len() == 119 && !left.contains(&"v7".to_owned()));
}

#[test]
fn a_mirror_that_deletes_recent_tags_needs_its_feature_level_and_is_the_default_only_there() {
    let mut world = World::mirroring_at(RELEASE_0_4_LEVEL, |_| {});

    let refusal = world.refused(define(|mirror| mirror.vanished = Vanished::Recent));

    assert_eq!(refusal, Refusal::LevelNotInForce { needed: RELEASE_0_5_LEVEL, in_force: RELEASE_0_4_LEVEL });
    assert_eq!(
        [RELEASE_0_4_LEVEL, RELEASE_0_5_LEVEL].map(|level| Vanished::omitted(None, level)),
        [Vanished::Keep, Vanished::Recent]
    );
}
