//! A node that detects a fault of its own volume: it reports the reason and stops, and does not start again with that volume.

use std::fs;

use fjall::{Database, KeyspaceCreateOptions, PersistMode};

use super::{image, open, tag};
use crate::metrics::IndexMetrics;
use crate::raft::quarantine::{QuarantineReason, set_aside};
use crate::raft::rollback_detection::check_rollback;
use crate::{Index, IndexOptions, OpenError};

async fn error_of(directory: &std::path::Path) -> OpenError {
    let options = IndexOptions { directory: directory.to_owned(), min_free_bytes: 0 };
    let metrics = IndexMetrics::register(&prometheus::Registry::new()).unwrap();
    Index::open(&options, metrics).await.unwrap_err()
}

fn is_damage(error: &OpenError) -> bool {
    matches!(error, OpenError::Node(error) if error.is_damage())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_refuses_its_volume_reports_why_and_does_not_start_again() {
    let directory = tempfile::tempdir().unwrap();
    let volume = directory.path().join("index");
    let index = open(&volume).await;
    index.submit(None, image(1).0).await.unwrap();
    assert_eq!(index.health().unwrap().stopped, None);
    index.local().unwrap().node().halt().quarantine(QuarantineReason::Diverged, "at entry 7".into());
    assert!(index.health().unwrap().stopped.unwrap().contains("at entry 7"));
    index.close().await.unwrap();
    drop(index);
    super::damage::wait_until_unlocked(&volume).await;
    for _ in 0..2 {
        let error = error_of(&volume).await;
        assert!(is_damage(&error) && error.to_string().contains("at entry 7"), "{error}");
    }
    let aside = set_aside(&volume).unwrap();
    let index = open(&volume).await;
    assert_eq!(tag(&index, 1).await, None, "it starts with an empty state");
    assert!(fs::read_dir(aside).unwrap().count() > 3, "the old files are kept for analysis");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_reads_a_damaged_entry_stops() {
    let directory = tempfile::tempdir().unwrap();
    let index = open(directory.path()).await;
    for number in 0..10 {
        index.submit(None, image(number).0).await.unwrap();
    }
    index.close().await.unwrap();
    drop(index);
    super::damage::wait_until_unlocked(directory.path()).await;
    {
        let database = Database::builder(directory.path().join("log")).open().unwrap();
        let entries = database.keyspace("entries", KeyspaceCreateOptions::default).unwrap();
        let key = 5_u64.to_be_bytes();
        let mut bad = entries.get(key).unwrap().unwrap().to_vec();
        *bad.last_mut().unwrap() ^= 1;
        entries.insert(key, bad).unwrap();
        database.persist(PersistMode::SyncAll).unwrap();
    }
    // The state has already applied this entry, so a start does not read it.
    let index = open(directory.path()).await;
    let node = index.local().unwrap().node().clone();
    assert_eq!(index.health().unwrap().stopped, None);
    assert!(node.entry(4).is_ok() && node.entry(5).is_err());
    let reason = index.health().unwrap().stopped.unwrap();
    assert!(reason.contains("damaged") && reason.contains("checksum"), "{reason}");
    drop((index, node));
    super::damage::wait_until_unlocked(directory.path()).await;
    assert!(is_damage(&error_of(directory.path()).await));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_checksums_of_a_state_are_the_same_after_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let index = open(directory.path()).await;
    for number in 0..5 {
        index.submit(None, image(number).0).await.unwrap();
    }
    let sums = index.local().unwrap().node().state_checksums();
    let volume = index.local().unwrap().node().volume_progress().unwrap();
    assert!(!sums.is_empty(), "the initial membership entry adds a mark");
    index.close().await.unwrap();
    drop(index);
    let index = open(directory.path()).await;
    let node = index.local().unwrap().node();
    assert_eq!(node.state_checksums(), sums);
    let now = node.volume_progress().unwrap();
    assert!(now.generation.number > volume.generation.number);
    assert_eq!(check_rollback(&volume, &now), Ok(()));
    assert!(check_rollback(&now, &volume).is_err());
}
