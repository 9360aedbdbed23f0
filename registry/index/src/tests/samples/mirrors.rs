//! Samples of the entries that came with [`MIRRORS_LEVEL`].

use std::collections::BTreeMap;

use bytes::Bytes;

use super::people::people_entries;
use super::{TIME, check, followed, header, snapshots};
use crate::raft::types::StoredEntry;
use crate::state::query::Query;
use roadstead_protocol::access::messages::AccessChange;
use roadstead_protocol::command::{Command, HashState, ManifestPart, PutManifest, RaiseLevel};
use roadstead_protocol::delta::{Deltas, Savings};
use roadstead_protocol::feature_level::MIRRORS_LEVEL;
use roadstead_protocol::mirror::{
    CacheFillLease, CacheFillState, CheckTag, ClaimFill, FetchedManifest, FinishFill, GetCacheFill, GetRestriction,
    ListMirrors, Mirror, MirrorCommand, MirrorManagedBy, MirrorSource, MirrorTraffic, PullLimit, RecordFill,
    TagAtUpstream, TagFreshness, Vanished,
};
use roadstead_protocol::replication::ReplicationCommand;
use roadstead_types::checksum::Checksums;
use roadstead_types::digest::{Algorithm, Digest};
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::segment::{Segment, SegmentLocation};

const URL: &str = "https://registry-1.docker.io";

/// The entries up to this level.
pub fn mirror_entries() -> Vec<(String, StoredEntry)> {
    followed(people_entries(), mirror_commands())
}

fn repository() -> RepositoryName {
    "docker.io/library/app".parse().unwrap()
}

fn definitions() -> Vec<AccessChange> {
    let source = MirrorSource { url: URL.into(), ca: Some("PEM".into()), realms: vec!["a".into()], is_public: false };
    let mirror = Box::new(Mirror {
        routes: Vec::new(),
        from: vec![source],
        aliases: vec!["hub:5000".into()],
        hosts: vec![":5003".into()],
        repositories: vec!["library/*".parse().unwrap()],
        fresh: Some(1000),
        tags: vec![TagFreshness { pattern: "v*".into(), repositories: Vec::new(), fresh: None }],
        stale: None,
        vanished: Vanished::Follow,
        unused: Some(2000),
        bytes: Some(3000),
        deltas: Deltas::Auto,
    });
    let gone = Box::new(Mirror { aliases: Vec::new(), hosts: Vec::new(), ..*mirror.clone() });
    vec![
        AccessChange::PutMirror {
            name: "docker.io".into(),
            mirror,
            managed_by: MirrorManagedBy::Registry("a/b".into()),
        },
        AccessChange::PutMirror { name: "quay.io".into(), mirror: gone, managed_by: MirrorManagedBy::Configuration },
        AccessChange::DeleteMirror { name: "quay.io".into(), managed_by: MirrorManagedBy::Configuration },
    ]
}

/// One command of each kind. The fill of `b` stays unfinished.
pub fn mirror_commands() -> Vec<Command> {
    let bytes = Bytes::from_static(b"{\"fetched\":true}");
    let digest = Digest::of(&bytes);
    let manifest = PutManifest {
        repository: repository(),
        digest,
        media_type: "application/vnd.oci.image.manifest.v1+json".into(),
        bytes,
        artifact_type: None,
        subject: None,
        annotations: BTreeMap::new(),
        blobs: [b"aa", b"bb"].map(|blob| ManifestPart { digest: Digest::of(blob), size: 2 }).into(),
        foreign: Vec::new(),
        children: Vec::new(),
        tags: Vec::new(),
        condition: None,
        sparse: true,
    };
    let asked = |tag: &str| TagAtUpstream { tag: tag.parse().unwrap(), revision: 0, time: TIME };
    let [a, b] =
        [b"aa", b"bb"].map(|blob| CacheFillLease { repository: repository(), digest: Digest::of(blob), holder: 7 });
    let segment = |content: &'static [u8]| Segment {
        length: content.len() as u64,
        place: SegmentLocation::Inline(Bytes::from_static(content)),
        sums: Checksums::of(content),
    };
    let hash = HashState { algorithm: Algorithm::Sha256, length: 1, state: Bytes::from_static(b"state"), sum: 5 };
    let traffic = MirrorTraffic { hits: 1, misses: 2, served_bytes: 3, upstream_bytes: 4 };
    let limit = PullLimit { remaining: 9, limit: 100, is_exceeded: false, until: TIME };
    let commands = [
        MirrorCommand::PutManifest(Box::new(FetchedManifest { manifest, tag: Some(asked("v1")), is_restricted: true })),
        MirrorCommand::CheckTag(CheckTag { repository: repository(), tag: asked("v2"), digest: Some(digest) }),
        MirrorCommand::RecordUse { repository: repository(), digest },
        MirrorCommand::LiftRestriction { repository: repository(), digest: Digest::of(b"another") },
        MirrorCommand::ClaimFill(ClaimFill { lease: a.clone(), duration: 15_000 }),
        MirrorCommand::FinishFill(FinishFill { lease: a, segment: segment(b"aa") }),
        MirrorCommand::ClaimFill(ClaimFill { lease: b.clone(), duration: 15_000 }),
        MirrorCommand::RecordFill(RecordFill {
            lease: b.clone(),
            duration: 15_000,
            segment: Some((segment(b"b"), hash)),
        }),
        MirrorCommand::ReleaseFill { lease: b, discard: false },
        MirrorCommand::Evict { mirror: "docker.io".into() },
        MirrorCommand::AddTraffic { mirror: "docker.io".into(), traffic },
        MirrorCommand::SetLimit { mirror: "docker.io".into(), url: URL.into(), limit },
    ];
    let definitions = definitions().into_iter().map(|change| Command::Access(Box::new(change)));
    let raise = Command::RaiseLevel(RaiseLevel { level: MIRRORS_LEVEL });
    [raise].into_iter().chain(definitions).chain(commands.map(|command| Command::Mirror(Box::new(command)))).collect()
}

#[test]
fn the_record_of_fetched_attachments_stays_readable() {
    let record = MirrorCommand::RecordAttachments { repository: repository(), digest: Digest::of(b"image") };
    check("command-record_attachments", &Command::Mirror(Box::new(record)));
}

#[test]
fn the_choice_of_deltas_and_their_savings_stay_readable() {
    let Some(AccessChange::PutMirror { name, mut mirror, managed_by }) = definitions().into_iter().next() else {
        panic!("the first definition is a mirror")
    };
    mirror.deltas = Deltas::Never;
    check(
        "command-put_mirror-deltas",
        &Command::Access(Box::new(AccessChange::PutMirror { name, mirror, managed_by })),
    );

    let savings = Savings { sent_bytes: 26, restored_bytes: 223 };
    let of_mirror = MirrorCommand::AddSavings { mirror: "docker.io".into(), savings };
    check("command-add_mirror_savings", &Command::Mirror(Box::new(of_mirror)));
    let of_replication = ReplicationCommand::AddSavings { name: "primary".into(), savings };
    check("command-add_replication_savings", &Command::Replication(Box::new(of_replication)));
}

#[test]
fn snapshots_with_mirrors_of_all_released_versions_can_be_read_and_queried() {
    for (name, records) in snapshots("snapshot-mirrors", &header(180, 9), mirror_entries()) {
        let [status] = &ListMirrors { now: TIME }.answer(&records).unwrap()[..] else { panic!("{name}") };
        let usage = status.usage;
        assert_eq!((usage.bytes, usage.reserved_bytes, usage.traffic.misses), (18, 2, 2), "{name}");
        assert_eq!(status.defined.limits[URL].remaining, 9, "{name}");
        assert!(GetRestriction { repository: repository() }.answer(&records).unwrap().is_some(), "{name}");
        let fill = |blob| {
            GetCacheFill { repository: repository(), digest: Digest::of(blob), known: None }.answer(&records).unwrap()
        };
        assert!(matches!(fill(b"aa"), CacheFillState::Stored { size: 2, .. }), "{name}");
        assert!(
            matches!(fill(b"bb"), CacheFillState::Missing { fill: Some(fill), .. } if fill.segments.len() == 1),
            "{name}"
        );
    }
}

#[test]
fn a_mirror_that_deletes_recent_tags_can_be_read() {
    let mut change = definitions().remove(0);
    let AccessChange::PutMirror { mirror, .. } = &mut change else { panic!("the first change defines a mirror") };
    mirror.vanished = Vanished::Recent;
    super::check("command-mirror-recent", &Command::Access(Box::new(change)));
}
