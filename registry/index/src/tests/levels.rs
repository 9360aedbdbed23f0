//! Entries and snapshots of newer versions: they are distinguished from damaged ones, reported and left unchanged.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use fjall::{Database, KeyspaceCreateOptions};
use serde::Serialize;

use super::{image, open, tag};
use crate::db::store::StateStore;
use crate::metrics::IndexMetrics;
use crate::raft::frame::{self, FrameError};
use crate::raft::log_reader::LogTail;
use crate::raft::state_dirs::StateDirs;
use crate::raft::types::{EntryContent, StoredEntry};
use crate::snapshot::{self, SnapshotEncoder, SnapshotError, SnapshotHeader};
use crate::state::tables::{OldestTimes, Table};
use crate::{Index, IndexError, IndexOptions};
use roadstead_protocol::command::{Command, RaiseLevel, Refusal, RequestId};
use roadstead_protocol::feature_level::{INITIAL_LEVEL, MAX_SUPPORTED_LEVEL, UnsupportedLevel, draft_of};
use roadstead_protocol::query::GetStatus;
use roadstead_protocol::rpc::volume_progress::Position;
use roadstead_types::time::Time;

#[tokio::test(flavor = "multi_thread")]
async fn a_new_index_has_its_level_from_its_first_command() {
    let directory = tempfile::tempdir().unwrap();
    let index = open(directory.path()).await;
    let LogTail::Entries(entries) = index.local().unwrap().node().entries_after(0, usize::MAX).unwrap() else {
        panic!("the log is cut");
    };
    let commands = entries.iter().filter(|entry| matches!(entry.content, EntryContent::Command(_)));
    assert_eq!(commands.map(|entry| entry.level).collect::<Vec<_>>(), [INITIAL_LEVEL]);
    assert_eq!(index.level().await.unwrap(), INITIAL_LEVEL);
}

/// An entry in a form that a later version may write.
#[derive(Serialize)]
struct Later<C> {
    position: Position,
    #[serde(skip_serializing_if = "Option::is_none")]
    level: Option<u32>,
    content: BTreeMap<&'static str, LaterProposal<C>>,
}

#[derive(Serialize)]
struct LaterProposal<C> {
    time: Time,
    request: RequestId,
    command: C,
}

fn later<C: Serialize>(index: u64, level: Option<u32>, command: C, before: u32) -> Vec<u8> {
    let proposal = LaterProposal { time: Time(1), request: RequestId(1), command };
    let position = Position { term: 1, node: 1, index };
    let entry = Later { position, level, content: BTreeMap::from([("Command", proposal)]) };
    let mut frame = vec![1, 0, 0, 0, 0];
    frame.extend_from_slice(&before.to_le_bytes());
    frame.extend_from_slice(&rmp_serde::to_vec_named(&entry).unwrap());
    let sum = crc32c::crc32c(&frame[5..]);
    frame[1..5].copy_from_slice(&sum.to_le_bytes());
    frame
}

/// An unknown command.
fn unknown() -> BTreeMap<&'static str, BTreeMap<&'static str, u32>> {
    BTreeMap::from([("Teleport", BTreeMap::from([("distance", 7)]))])
}

/// A known command with an unknown field.
fn with_unknown_field() -> BTreeMap<&'static str, BTreeMap<&'static str, u32>> {
    BTreeMap::from([("Expire", BTreeMap::from([("limit", 7), ("gently", 1)]))])
}

#[test]
fn newer_entries_are_distinguished_from_damaged_ones() {
    let newer = |frame: &[u8]| match frame::decode_frame(frame) {
        Err(FrameError::Newer(UnsupportedLevel::Newer { level, .. })) => level,
        other => panic!("{other:?}"),
    };
    assert_eq!(newer(&later(1, Some(MAX_SUPPORTED_LEVEL + 1), unknown(), 0)), MAX_SUPPORTED_LEVEL + 1);
    assert_eq!(newer(&later(1, Some(99), with_unknown_field(), 0)), 99);
    assert!(matches!(frame::decode_frame(&later(1, None, unknown(), 0)), Err(FrameError::Entry(_))));
    assert!(matches!(frame::decode_frame(&later(1, Some(1), unknown(), 0)), Err(FrameError::Entry(_))));
    assert!(frame::decode_frame(&later(1, None, with_unknown_field(), 0)).is_ok());
    let mut damaged = later(1, Some(99), unknown(), 0);
    *damaged.last_mut().unwrap() ^= 1;
    assert!(matches!(frame::decode_frame(&damaged), Err(FrameError::Sum)));
}

fn snapshot_error(level: u32, draft: Option<u32>) -> Option<UnsupportedLevel> {
    let header = SnapshotHeader { cluster: "c".into(), position: 1, applied: bytes::Bytes::new(), level, draft };
    let (bytes, _) = SnapshotEncoder::new(Vec::new(), &header).unwrap().finish().unwrap();
    match snapshot::verify(&bytes[..]) {
        Ok(_) => None,
        Err(SnapshotError::NewerLevel(unsupported)) => Some(unsupported),
        Err(other) => panic!("{other}"),
    }
}

#[test]
fn a_snapshot_of_a_higher_level_is_not_read() {
    let level = MAX_SUPPORTED_LEVEL + 1;
    assert_eq!(snapshot_error(level, None), Some(UnsupportedLevel::Newer { what: "the snapshot", level }));
}

#[test]
fn snapshots_and_entries_of_another_draft_are_not_read() {
    // The releases have stored their levels with these numbers.
    for (level, known) in [(11, 14), (12, 17), (13, 25), (INITIAL_LEVEL, draft_of(INITIAL_LEVEL).unwrap())] {
        let entry_error = |draft| {
            let blank = StoredEntry::new(Position { term: 1, node: 1, index: 1 }, EntryContent::Blank);
            let (frame, _) = frame::encode_frame(&StoredEntry { level, draft, ..blank }, 0).unwrap();
            frame::decode_frame(&frame).err()
        };
        assert_eq!(draft_of(level), Some(known));
        assert!(snapshot_error(level, Some(known)).is_none() && entry_error(Some(known)).is_none());
        for draft in [None, Some(known - 1), Some(known + 1)] {
            assert!(matches!(snapshot_error(level, draft), Some(UnsupportedLevel::OtherDraft { .. })));
            assert!(matches!(entry_error(draft), Some(FrameError::Newer(UnsupportedLevel::OtherDraft { .. }))));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_state_of_another_draft_is_refused_and_opens_again_in_its_own() {
    let directory = tempfile::tempdir().unwrap();
    let index = open(directory.path()).await;
    index.submit(None, image(1).0).await.unwrap();
    index.close().await.unwrap();
    drop(index);
    let set_draft = async |draft: u32| {
        super::damage::wait_until_unlocked(directory.path()).await;
        let store = StateStore::open(&StateDirs::new(directory.path()).current().unwrap()).unwrap();
        let record = ((Table::Settings, b"draft".to_vec()), Some(rmp_serde::to_vec(&draft).unwrap().into()));
        store.write([record], &store.view().applied().unwrap(), OldestTimes::default()).unwrap();
        store.sync().unwrap();
    };
    let own = draft_of(INITIAL_LEVEL).unwrap();
    set_draft(own + 1).await;
    let error = refused(directory.path()).await;
    assert!(error.contains(&format!("draft {} of feature level {INITIAL_LEVEL}", own + 1)), "{error}");
    set_draft(own).await;
    assert_eq!(tag(&open(directory.path()).await, 1).await, Some(image(1).1));
}

async fn refused(directory: &Path) -> String {
    let options = IndexOptions { directory: directory.to_owned(), min_free_bytes: 0 };
    let metrics = IndexMetrics::register(&prometheus::Registry::new()).unwrap();
    Index::open(&options, metrics).await.unwrap_err().to_string()
}

/// The journals of the databases with their content.
fn content(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut all = BTreeMap::new();
    let mut left = vec![directory.to_owned()];
    while let Some(next) = left.pop() {
        for entry in std::fs::read_dir(next).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                left.push(path);
            } else if path.extension().is_some_and(|extension| extension == "jnl") {
                let mut bytes = std::fs::read(&path).unwrap();
                let end = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
                bytes.truncate(end);
                all.insert(path, bytes);
            }
        }
    }
    all
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_finds_a_newer_entry_stops_without_changes() {
    let directory = tempfile::tempdir().unwrap();
    let index = open(directory.path()).await;
    for number in 0..5 {
        index.submit(None, image(number).0).await.unwrap();
    }
    index.close().await.unwrap();
    drop(index);
    drop(open(directory.path()).await);
    super::damage::wait_until_unlocked(directory.path()).await;

    let log = || {
        let database = Database::builder(directory.path().join("log")).open().unwrap();
        let entries = database.keyspace("entries", KeyspaceCreateOptions::default).unwrap();
        (database, entries)
    };
    let last = {
        let (database, entries) = log();
        let (key, value) = entries.last_key_value().unwrap().into_inner().unwrap();
        let last = u64::from_be_bytes((&*key).try_into().unwrap());
        let (sum, _) = frame::checksums(&value).unwrap();
        entries
            .insert((last + 1).to_be_bytes(), later(last + 1, Some(MAX_SUPPORTED_LEVEL + 1), unknown(), sum))
            .unwrap();
        database.persist(fjall::PersistMode::SyncAll).unwrap();
        last
    };
    let before = content(directory.path());
    for _ in 0..2 {
        let error = refused(directory.path()).await;
        assert!(error.contains(&format!("knows level {}", MAX_SUPPORTED_LEVEL + 1)), "{error}");
        assert!(error.contains("nothing is damaged") && !error.to_lowercase().contains("do not start"), "{error}");
    }
    assert_eq!(before, content(directory.path()));
    {
        let (database, entries) = log();
        entries.remove((last + 1).to_be_bytes()).unwrap();
        database.persist(fjall::PersistMode::SyncAll).unwrap();
    }
    let index = open(directory.path()).await;
    assert_eq!(tag(&index, 4).await, Some(image(4).1));
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_above_the_level_in_force_is_proposed() {
    let directory = tempfile::tempdir().unwrap();
    let index = open(directory.path()).await;
    let raise = |level| Command::RaiseLevel(RaiseLevel { level });
    let applied = || index.local().unwrap().node().applied_position();
    let before = applied();
    let error = index.submit(None, raise(MAX_SUPPORTED_LEVEL + 1)).await.unwrap_err();
    assert!(
        matches!(error, IndexError::Refused { refusal: Refusal::LevelUnknown { known: MAX_SUPPORTED_LEVEL, .. }, .. }),
        "{error}"
    );
    assert_eq!(applied(), before, "it was not appended to the log");
    #[cfg(feature = "next-level")]
    {
        let note = || Command::UpgradeProbe(roadstead_protocol::command::UpgradeProbe { text: "x".into() });
        let error = index.submit(None, note()).await.unwrap_err();
        assert!(error.to_string().contains(&format!("level {MAX_SUPPORTED_LEVEL}")), "{error}");
        assert_eq!(applied(), before);
        index.submit(None, raise(MAX_SUPPORTED_LEVEL)).await.unwrap();
        index.submit(None, note()).await.unwrap();
    }
    index.submit(None, raise(MAX_SUPPORTED_LEVEL)).await.unwrap();
    assert_eq!(index.level().await.unwrap(), MAX_SUPPORTED_LEVEL);
    assert_eq!(index.query(GetStatus).await.unwrap().level, MAX_SUPPORTED_LEVEL);
}
