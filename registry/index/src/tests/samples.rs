//! Backward compatibility of stored formats: `testdata/` has a sample of each format of each released version, and all must be readable.
//!
//! A sample is never changed. `ROADSTEAD_WRITE_SAMPLES=1 cargo test --workspace --lib samples` writes missing samples
//! and leaves the others unchanged. When a format changes in a compatible way (a field is added), raise
//! `SAMPLE_VERSION`, so that the new form gets samples of its own next to the old ones.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::archive::layout::SegmentName;
use crate::archive::segment as archived;
use crate::archive::segment::SegmentBuilder;
use crate::raft::frame;
use crate::raft::types::{EntryContent, Members, StateMetadata, StoredEntry, StoredVote};
use crate::snapshot::{SnapshotDecoder, SnapshotEncoder, SnapshotHeader};
use crate::state::query::Query;
use crate::state::records::backups::BackupPin;
use crate::state::tables::MemoryRecords;
use crate::state::tables::checksums::StateChecksums;
use roadstead_protocol::access::messages::{
    AccessChange, GetAccount, GetFirstAdministratorStatus, GetToken, ListAudit, ListIssuers, ListKeys, ListPolicies,
    ListQuotas,
};
use roadstead_protocol::access::quota::Quota;
use roadstead_protocol::command::{
    BlobLink, Bootstrap, CancelUpload, CloseDay, Command, CommitBlob, Condition, DeleteManifest, DeleteTag, Expire,
    FinishedUpload, ForgetBackup, ForgetObjects, GcSettings, HashState, ManifestPart, MarkDamaged, MountBlob, Outcome,
    PinBackup, Proposal, PutManifest, RaiseLevel, RecordUpload, Refusal, ReplaceSegments, Reply, RequestId,
    StoredSnapshot, UploadId,
};
use roadstead_protocol::feature_level::SCALE_LEVEL;
use roadstead_protocol::query::{Cluster, GetManifest, GetStatus, GetUpload, Lookup, Upload};
use roadstead_protocol::rpc::messages;
use roadstead_protocol::rpc::volume_progress::Position;
use roadstead_types::checksum::Checksums;
use roadstead_types::digest::{Algorithm, Digest};
use roadstead_types::object_key::ObjectKey;
use roadstead_types::reference::Reference;
use roadstead_types::segment::{Segment, SegmentLocation};
use roadstead_types::time::Time;

mod access;
mod changes;
mod damage;
mod delegation;
mod deletions;
mod first_level;
mod followed;
mod histories;
mod level_12;
mod managed_by;
mod mirrors;
mod people;
mod queries;
mod replay;
mod replications;
mod resources;
mod scans;
mod sessions;
mod teams;
mod uploads;

use access::{access_commands, audit_commands, issuer_commands};
use changes::{change_commands, change_entries};
use first_level::commands;
use mirrors::{mirror_commands, mirror_entries};
use people::{people_commands, people_entries};
use replay::{assert_same_records, checksum, state};
use resources::{all_entries, resource_commands};
use sessions::{session_commands, session_entries};

/// The version of the samples that are written now.
const SAMPLE_VERSION: &str = "v1";

fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../testdata")
}

/// Reads the sample `name`. If it is missing and writing samples is enabled, creates it with `content`.
fn sample(name: &str, content: &[u8]) -> Vec<u8> {
    let file = directory().join(name);
    if !file.exists() && std::env::var_os("ROADSTEAD_WRITE_SAMPLES").is_some() {
        fs::write(&file, content).unwrap();
    }
    fs::read(&file).unwrap_or_else(|error| panic!("{}: {error}; see the top of this file", file.display()))
}

fn samples_of(kind: &str) -> Vec<(String, Vec<u8>)> {
    let mut found: Vec<_> = fs::read_dir(directory())
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter_map(|path| Some((path.file_name()?.to_str()?.to_owned(), path)))
        .filter(|(name, _)| name.starts_with(kind))
        .map(|(name, path)| (name, fs::read(path).unwrap()))
        .collect();
    found.sort();
    found
}

const TIME: Time = Time(1_767_225_600_000);

fn segment(place: SegmentLocation) -> Segment {
    Segment { length: 5, sums: Checksums::of(b"hello"), place }
}

fn object(name: &str) -> ObjectKey {
    ObjectKey(format!("blobs/c/1/20260101/{name}"))
}

/// The entries of the first and the second level.
fn access_entries() -> Vec<(String, StoredEntry)> {
    followed(entries(), access_commands())
}

/// The entries of the first three levels.
fn issuer_entries() -> Vec<(String, StoredEntry)> {
    followed(access_entries(), issuer_commands())
}

/// The entries of the first four levels.
fn audit_entries() -> Vec<(String, StoredEntry)> {
    followed(issuer_entries(), audit_commands())
}

/// The entries of the first five levels.
fn scale_entries() -> Vec<(String, StoredEntry)> {
    followed(audit_entries(), scale_commands())
}

/// Commands whose records have another form from [`SCALE_LEVEL`] on.
fn scale_commands() -> Vec<Command> {
    let record = |number: u64| RecordUpload {
        repository: "team/app".parse().unwrap(),
        upload: UploadId("01019b76daa80000cafe".into()),
        expected_offset: 5 * number,
        segment: segment(SegmentLocation::Object(object(&format!("chunk-{number}")))),
        hash: HashState { algorithm: Algorithm::Sha256, length: 5 * (number + 1), state: Bytes::new(), sum: 0 },
        expires: TIME.after(86_400_000),
    };
    let quota = Quota { repositories: "team/**".parse().unwrap(), bytes: Some(1 << 30), tags: None };
    vec![
        Command::RaiseLevel(RaiseLevel { level: SCALE_LEVEL }),
        Command::RecordUpload(record(0)),
        Command::RecordUpload(record(1)),
        Command::Access(Box::new(AccessChange::PutQuota { name: "scale".into(), quota })),
    ]
}

fn followed(mut all: Vec<(String, StoredEntry)>, commands: Vec<Command>) -> Vec<(String, StoredEntry)> {
    let next = all.last().map_or(0, |(_, entry)| entry.position.index + 1);
    all.extend(commands_from(next, commands));
    all
}

fn entries() -> Vec<(String, StoredEntry)> {
    let position = |index| Position { term: 1, node: 1, index };
    let members = Members {
        since: None,
        voters: vec![[1, 2].into(), [1, 2, 3].into()],
        nodes: (1..=3).map(|id| (id, format!("node-{id}:5001"))).collect(),
    };
    let mut entries = vec![
        ("blank".to_owned(), StoredEntry::new(position(0), EntryContent::Blank)),
        ("members".to_owned(), StoredEntry::new(position(1), EntryContent::Members(members))),
    ];
    entries.extend(commands_from(2, commands()));
    entries
}

fn commands_from(first: u64, commands: Vec<Command>) -> Vec<(String, StoredEntry)> {
    let entry = |(command, index): (Command, u64)| {
        let name = format!("{index:02}-{}", command.traits().name);
        let request = RequestId::new(TIME, u128::from(index) << 64);
        let proposal = Proposal { time: TIME.after(index), request, who: Some("me".into()), command };
        let position = Position { term: 1, node: 1, index };
        (name, StoredEntry::new(position, EntryContent::Command(proposal)))
    };
    commands.into_iter().zip(first..).map(entry).collect()
}

/// Checks that all samples of a format can be decoded, and that the newest sample equals what is written now.
fn check<T: Serialize + DeserializeOwned + PartialEq + std::fmt::Debug>(kind: &str, value: &T) {
    let now = rmp_serde::to_vec_named(value).unwrap();
    let newest = sample(&format!("{kind}-{SAMPLE_VERSION}.msgpack"), &now);
    assert_eq!(messages::decode::<T>(&newest).unwrap(), *value);
    assert_eq!(newest, now, "the format of {kind} has changed: raise SAMPLE_VERSION");
    for (name, bytes) in samples_of(&format!("{kind}-v")) {
        messages::decode::<T>(&bytes).unwrap_or_else(|error| panic!("{name}: {error}"));
    }
}

#[test]
fn bootstraps_with_a_level_of_all_released_versions_can_be_read() {
    let Command::Bootstrap(plain) = commands().remove(0) else { panic!("the first command is the bootstrap") };
    check("command-bootstrap", &Command::Bootstrap(Bootstrap { level: Some(11), ..plain }));
}

#[test]
fn entries_of_all_released_versions_can_be_read() {
    let mut before = 0;
    for (name, entry) in all_entries() {
        let (now, sum) = frame::encode_frame(&entry, before).unwrap();
        let newest = sample(&format!("entry-{SAMPLE_VERSION}-{name}.frame"), &now);
        let read = frame::decode_frame(&newest).unwrap();
        assert_eq!((&read.entry, read.sum, read.before), (&entry, sum, before), "{name}");
        assert_eq!(newest, now, "the format of {name} has changed: raise SAMPLE_VERSION");
        before = sum;
    }
    let all = samples_of("entry-v");
    assert!(all.len() >= all_entries().len());
    for (name, bytes) in all {
        frame::decode_frame(&bytes).unwrap_or_else(|error| panic!("{name}: {error}"));
    }
}

#[test]
fn every_command_has_a_sample() {
    let all: Vec<_> = commands()
        .into_iter()
        .chain(access_commands())
        .chain(change_commands(0))
        .chain(session_commands(0))
        .chain(people_commands())
        .chain(mirror_commands())
        .chain(resource_commands(0))
        .collect();
    let names: std::collections::BTreeSet<_> = all.iter().map(|command| command.traits().name).collect();
    // Adjust the number when you add a command; `Command::name` must list it, too.
    assert_eq!(names.len(), 19 + 14 + 7 + 3 + 2 + 13 + 12, "{names:?}");
    assert!(all.iter().any(|command| matches!(command, Command::OnBehalf(_))));
}

#[test]
fn stored_raft_metadata_and_replies_of_all_released_versions_can_be_read() {
    let position = Position { term: 3, node: 1, index: 70 };
    let members = Members { since: Some(position), voters: vec![[1].into()], nodes: [(1, "self".into())].into() };
    let applied = StateMetadata { position: Some(position), members: members.clone(), ..StateMetadata::default() };
    check("applied", &applied);
    check("applied-installed", &StateMetadata { installed: Some(70), ..applied.clone() });
    check("applied-removed", &StateMetadata { removed: std::collections::BTreeSet::from([3, 9]), ..applied });
    let sums: StateChecksums = serde_json::from_str(r#"{"now":18446744073709551615,"marks":[[60,1],[70,2]]}"#).unwrap();
    check("applied-sums", &StateMetadata { position: Some(position), sums, ..StateMetadata::default() });
    check("position", &position);
    check("vote", &StoredVote { term: 3, node: 1, committed: true });
    check::<Reply>("reply-done", &Ok(Outcome::Manifest { existed: false }));
    check::<Reply>("reply-refused", &Err(Refusal::ConditionFailed { current: Some(Digest::of(b"x")) }));
}

#[test]
fn archived_segments_of_all_released_versions_can_be_read() {
    for (kind, entries) in [
        ("segment", entries()),
        ("segment-access", access_entries()),
        ("segment-issuers", issuer_entries()),
        ("segment-audit", audit_entries()),
        ("segment-scale", scale_entries()),
        ("segment-changes", change_entries()),
        ("segment-sessions", session_entries()),
        ("segment-people", people_entries()),
        ("segment-mirrors", mirror_entries()),
        ("segment-upkeep", all_entries()),
    ] {
        for (file, read) in segments(kind, &entries) {
            assert_eq!(read.len(), entries.len(), "{file}");
        }
    }
}

/// Checks that the newest sample segment of a kind has exactly these entries. Returns the entries of all samples of this kind.
fn segments(kind: &str, entries: &[(String, StoredEntry)]) -> Vec<(String, Vec<StoredEntry>)> {
    let mut builder = SegmentBuilder::new(0, 0);
    for (_, entry) in entries {
        builder.push(entry).unwrap();
    }
    let (name, now) = builder.finish("c", 1).unwrap();
    let newest = sample(&format!("{kind}-{SAMPLE_VERSION}.bin"), &now);
    assert!(newest == now, "the format of {kind} has changed: raise SAMPLE_VERSION");
    let read = |(file, bytes): (String, Vec<u8>)| {
        let name = SegmentName { length: bytes.len() as u64, ..name };
        let read = archived::decode(&bytes, &name, "c").unwrap_or_else(|error| panic!("{file}: {error}"));
        (file, read)
    };
    samples_of(&format!("{kind}-v")).into_iter().map(read).collect()
}

#[test]
fn backup_and_cluster_records_of_all_released_versions_can_be_read() {
    let snapshot = StoredSnapshot { position: 22, term: 1, id: "01abc".into(), length: 4711, sum: 7 };
    let (position, time, epoch) = (20, TIME, 1);
    check("backup-begun", &BackupPin { position, time, epoch, keep_until: None, snapshot: None });
    check("backup", &BackupPin { position, time, epoch, keep_until: Some(TIME), snapshot: Some(snapshot) });
    let upload_key = Bytes::from_static(&[7; 32]);
    check("cluster", &Cluster { id: "c".into(), epoch: 1, upload_key: upload_key.clone(), owned: vec![], claim: None });
    let claim = Some("01abc".into());
    check("cluster-restored", &Cluster { id: "c".into(), epoch: 3, upload_key, owned: vec![1, 2], claim });
}

/// Writes a sample snapshot of the state after these entries, if it is missing, and checks that they still leave its records.
/// Returns the records of all samples of this kind.
fn snapshots(kind: &str, header: &SnapshotHeader, entries: Vec<(String, StoredEntry)>) -> Vec<(String, MemoryRecords)> {
    let mut encoder = SnapshotEncoder::new(Vec::new(), header).unwrap();
    let today = state(entries.iter().map(|(_, entry)| entry));
    for ((table, key), value) in today.all() {
        encoder.record(*table, key, value).unwrap();
    }
    let (now, _) = encoder.finish().unwrap();
    sample(&format!("{kind}-{SAMPLE_VERSION}.bin"), &now);

    let read = |(name, bytes): (String, Vec<u8>)| {
        let mut decoder = SnapshotDecoder::new(&bytes[..]).unwrap_or_else(|error| panic!("{name}: {error}"));
        assert_eq!(decoder.header(), header, "{name}");
        let mut records = MemoryRecords::default();
        while let Some(read) = decoder.records().unwrap_or_else(|error| panic!("{name}: {error}")) {
            records.write(read.into_iter().map(|(table, key, value)| ((table, key.to_vec()), Some(value))));
        }
        assert_same_records(&name, &records, &today);
        (name, records)
    };
    let all = samples_of(&format!("{kind}-v")).into_iter().map(read).collect();

    // A member of the previous release would take one with another checksum for diverged.
    let sum = format!("{:?}\n", checksum(entries.iter().map(|(_, entry)| entry)));
    let stored = sample(&format!("checksum-{kind}-{SAMPLE_VERSION}.txt"), sum.as_bytes());
    assert_eq!(String::from_utf8_lossy(&stored), sum, "`apply` has changed the checksum of {kind}");

    all
}

fn header(position: u64, level: u32) -> SnapshotHeader {
    let draft = roadstead_protocol::feature_level::draft_of(level);
    SnapshotHeader { cluster: "c".into(), position, applied: Bytes::from_static(b"opaque"), level, draft }
}
