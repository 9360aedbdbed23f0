//! Journals as a crash or a bad disk leaves them.

#![allow(clippy::unwrap_used, clippy::expect_used)]

use std::fs::{self, File, OpenOptions};
use std::hash::Hasher;
use std::io::{Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use fjall::{Database, Keyspace, KeyspaceCreateOptions, PersistMode};
use xxhash_rust::xxh3::Xxh3;

use super::{
    BATCH_END_TAG, BATCH_START_TAG, BadBatch, JOURNAL_FORMAT, Journal, JournalError, LaterBatches, SEAL_KEY,
    find_bad_batch, journals, remove_interrupted_creation, repair,
};

fn open(directory: &Path) -> (Database, Keyspace) {
    let database = Database::builder(directory).open().unwrap();
    let keyspace = database.keyspace("k", KeyspaceCreateOptions::default).unwrap();
    (database, keyspace)
}

/// Writes batches of two records each and returns where each ends in the journal.
fn written(directory: &Path, batches: u32) -> (PathBuf, Vec<u64>) {
    let (database, keyspace) = open(directory);
    let mut ends = Vec::new();
    for number in 0..batches {
        let mut batch = database.batch();
        batch.insert(&keyspace, number.to_be_bytes(), vec![number as u8 + 1; 3000]);
        // Compressed in the journal.
        batch.insert(&keyspace, [b"large", number.to_be_bytes().as_slice()].concat(), vec![number as u8 + 1; 9000]);
        batch.commit().unwrap();
        database.persist(PersistMode::SyncData).unwrap();
        ends.push(end_of_data(&journals(directory).unwrap()[0]));
    }
    drop(keyspace);
    drop(database);
    (journals(directory).unwrap().pop().unwrap(), ends)
}

fn end_of_data(journal: &Path) -> u64 {
    let mut content = vec![0; 128 << 10];
    let read = File::open(journal).unwrap().read(&mut content).unwrap();
    content[..read].iter().rposition(|byte| *byte != 0).map_or(0, |at| at as u64 + 1)
}

fn overwrite(file: &Path, at: u64, bytes: &[u8]) {
    let mut file = OpenOptions::new().write(true).open(file).unwrap();
    file.seek(SeekFrom::Start(at)).unwrap();
    file.write_all(bytes).unwrap();
}

#[test]
fn a_complete_journal_is_not_changed() {
    let directory = tempfile::tempdir().unwrap();
    let (journal, ends) = written(directory.path(), 5);
    assert!(find_bad_batch(&journal, &mut None).unwrap().is_none());
    assert_eq!(repair(directory.path(), LaterBatches::Refuse).unwrap(), None);
    assert_eq!(end_of_data(&journal), ends[4]);
}

#[test]
fn an_incomplete_last_batch_is_truncated() {
    for missing in [1, 5, 12, 13, 14, 60] {
        let directory = tempfile::tempdir().unwrap();
        let (journal, ends) = written(directory.path(), 5);
        OpenOptions::new().write(true).open(&journal).unwrap().set_len(ends[4] - missing).unwrap();
        let cut = repair(directory.path(), LaterBatches::Refuse).unwrap().unwrap();
        assert_eq!(cut.at, ends[3], "{missing} bytes missing");
        let (_database, keyspace) = open(directory.path());
        assert_eq!(keyspace.len().unwrap(), 8);
    }
}

#[test]
fn a_last_batch_with_a_hole_is_truncated_where_fjall_alone_would_not_open() {
    let directory = tempfile::tempdir().unwrap();
    let (journal, ends) = written(directory.path(), 5);
    overwrite(&journal, ends[3] + 1000, &[0; 4]);
    assert!(Database::builder(directory.path()).open().is_err(), "otherwise this file is not needed");
    assert!(repair(directory.path(), LaterBatches::Refuse).unwrap().is_some());
    let (_database, keyspace) = open(directory.path());
    assert_eq!(keyspace.len().unwrap(), 8);
}

#[test]
fn a_bad_batch_that_is_followed_by_a_good_one_is_damage() {
    let directory = tempfile::tempdir().unwrap();
    let (journal, ends) = written(directory.path(), 5);
    for at in [ends[1], ends[1] + 20, ends[2] - 3] {
        let before = fs::read(&journal).unwrap()[at as usize];
        overwrite(&journal, at, &[before ^ 0x55]);
        let error = repair(directory.path(), LaterBatches::Refuse).unwrap_err();
        assert!(matches!(error, JournalError::Damaged { at, .. } if at == ends[1]), "{error}");
        overwrite(&journal, at, &[before]);
    }
    assert!(find_bad_batch(&journal, &mut None).unwrap().is_none());

    overwrite(&journal, ends[1], b"garbage");
    assert!(matches!(find_bad_batch(&journal, &mut None).unwrap(), Some(BadBatch { good_batch_follows: true, .. })));
    let cut = repair(directory.path(), LaterBatches::Cut).unwrap().unwrap();
    assert_eq!(cut.at, ends[1], "everything that can be recreated is truncated");
    let (_database, keyspace) = open(directory.path());
    assert_eq!(keyspace.len().unwrap(), 4);
}

#[test]
fn a_journal_of_another_version_is_not_touched() {
    let directory = tempfile::tempdir().unwrap();
    let (journal, ends) = written(directory.path(), 2);
    overwrite(&directory.path().join("version"), 3, &[9]);
    overwrite(&journal, ends[0], b"garbage");
    assert_eq!(repair(directory.path(), LaterBatches::Cut).unwrap(), None);
    assert!(end_of_data(&journal) >= ends[1]);
}

#[test]
fn a_database_whose_creation_was_interrupted_is_removed() {
    let directory = tempfile::tempdir().unwrap();
    let new = directory.path().join("new");
    let (_, _) = written(&new, 0);
    fs::remove_file(new.join("version")).unwrap();
    fs::write(new.join("0.jnl"), [0; 100]).unwrap();
    for journal in journals(&new).unwrap() {
        overwrite(&journal, 0, &[0; 4096]);
    }
    // Keyspaces are created after the version.
    fs::remove_dir_all(new.join("keyspaces")).unwrap();
    fs::create_dir(new.join("keyspaces")).unwrap();
    remove_interrupted_creation(&new).unwrap();
    assert!(!new.exists());

    let used = directory.path().join("used");
    written(&used, 1);
    remove_interrupted_creation(&used).unwrap();
    fs::write(used.join("version"), b"").unwrap();
    remove_interrupted_creation(&used).unwrap();
    assert!(used.exists(), "what holds data is never removed");
}

#[test]
fn a_database_whose_journal_is_empty_is_kept_when_its_version_is_lost_or_cannot_be_read() {
    let directory = tempfile::tempdir().unwrap();
    let (journal, _) = written(directory.path(), 1);
    // All data is in tables, as after a journal was flushed and the next one was started.
    overwrite(&journal, 0, &vec![0; 64 << 10]);
    let version = directory.path().join("version");
    fs::write(&version, b"").unwrap();
    remove_interrupted_creation(directory.path()).unwrap();
    assert!(journal.exists(), "there are keyspaces");
    fs::remove_file(&version).unwrap();
    fs::remove_dir_all(directory.path().join("keyspaces")).unwrap();
    fs::create_dir(&version).unwrap();
    assert!(remove_interrupted_creation(directory.path()).is_err());
    assert!(journal.exists(), "its content is not known");
}

/// Content that a client may push: the end of a batch, followed by a complete one without items, whose number may come
/// next.
fn looks_like_a_batch(number: u64) -> Vec<u8> {
    let mut crafted = JOURNAL_FORMAT.to_vec();
    crafted.push(BATCH_START_TAG);
    crafted.extend(0_u32.to_le_bytes());
    crafted.extend(number.to_le_bytes());
    crafted.push(BATCH_END_TAG);
    crafted.extend(Xxh3::new().finish().to_le_bytes());
    crafted.extend(JOURNAL_FORMAT);
    crafted
}

#[test]
fn content_that_looks_like_a_batch_does_not_make_a_torn_batch_into_damage() {
    for (what, zeros) in [("the file ends in it", 0), ("preallocated zeros follow", 1 << 20)] {
        let directory = tempfile::tempdir().unwrap();
        let (database, keyspace) = open(directory.path());
        let mut ends = Vec::new();
        let crafted: Vec<u8> = (0..100).flat_map(looks_like_a_batch).collect();
        for number in 0..3_u8 {
            let mut batch = database.batch();
            batch.insert(&keyspace, [number], crafted.clone());
            batch.insert(&keyspace, [number, 1], [7; 500]);
            batch.commit().unwrap();
            database.persist(PersistMode::SyncData).unwrap();
            ends.push(end_of_data(&journals(directory.path()).unwrap()[0]));
        }
        drop((database, keyspace));
        let journal = journals(directory.path()).unwrap().pop().unwrap();
        assert!(find_bad_batch(&journal, &mut None).unwrap().is_none(), "{what}");
        let file = OpenOptions::new().write(true).open(&journal).unwrap();
        file.set_len(ends[2] - 100).unwrap();
        file.set_len(ends[2] - 100 + zeros).unwrap();
        let found = Journal::open(&journal).unwrap().good_batch_follows(ends[1], None).unwrap();
        assert!(found, "{what}: otherwise this test shows nothing");
        assert_eq!(repair(directory.path(), LaterBatches::Refuse).unwrap().map(|cut| cut.at), Some(ends[1]), "{what}");
        let (_database, keyspace) = open(directory.path());
        assert_eq!(keyspace.len().unwrap(), 4, "{what}");
    }
}

/// Writes batches of a record and a seal, as the log does, and returns where each ends.
fn sealed(directory: &Path, seal: Option<[u8; 16]>, record: &[u8]) -> (PathBuf, Vec<u64>) {
    let (database, keyspace) = open(directory);
    let mut ends = Vec::new();
    for number in 0..3_u8 {
        let mut batch = database.batch();
        batch.insert(&keyspace, [number], record);
        if let Some(seal) = seal {
            batch.insert(&keyspace, SEAL_KEY, seal);
        }
        batch.commit().unwrap();
        database.persist(PersistMode::SyncData).unwrap();
        ends.push(end_of_data(&journals(directory).unwrap()[0]));
    }
    drop((database, keyspace));
    (journals(directory).unwrap().pop().unwrap(), ends)
}

/// A power failure may lose the start of a batch and keep the rest.
#[test]
fn content_that_looks_like_a_batch_is_not_taken_for_one_even_when_its_position_is_lost() {
    let crafted: Vec<u8> = (0..100).flat_map(looks_like_a_batch).collect();
    let repaired = |seal| {
        let directory = tempfile::tempdir().unwrap();
        let (journal, ends) = sealed(directory.path(), seal, &crafted);
        overwrite(&journal, ends[1], &[0; 40]);
        (repair(directory.path(), LaterBatches::Refuse).map(|cut| cut.map(|cut| cut.at)), ends[1])
    };
    assert!(repaired(None).0.is_err(), "otherwise this test shows nothing");
    let (cut, end) = repaired(Some([5; 16]));
    assert_eq!(cut.unwrap(), Some(end));
}

#[test]
fn a_batch_of_the_log_after_a_bad_one_is_recognized_by_its_seal() {
    let directory = tempfile::tempdir().unwrap();
    let (journal, ends) = sealed(directory.path(), Some([5; 16]), &[7; 500]);
    overwrite(&journal, ends[0], &[0; 40]);
    let error = repair(directory.path(), LaterBatches::Refuse).unwrap_err();
    assert!(matches!(error, JournalError::Damaged { at, .. } if at == ends[0]), "{error}");
}

#[test]
fn an_impossible_length_does_not_hide_the_batches_that_follow() {
    let directory = tempfile::tempdir().unwrap();
    let (journal, ends) = written(directory.path(), 5);
    // The length of the first value of the second batch, after the batch's header, its tag and the fields before it.
    overwrite(&journal, ends[0] + 13 + 1 + 16, &[0xff; 4]);
    let bad = find_bad_batch(&journal, &mut None).unwrap().unwrap();
    assert_eq!((bad.at, bad.good_batch_follows), (ends[0], true));
}
