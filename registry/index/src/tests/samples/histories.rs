//! Samples that freeze [`RELEASE_0_5_LEVEL`]: the logs that tests applied at its release, each with its checksum.
//!
//! The checksum covers every record that an entry changes, and its reply. To write the sample of a level:
//!
//! ```sh
//! export RECORDED_HISTORIES=$(mktemp -d)
//! cargo test -p roadstead-state --lib
//! cargo test -p roadstead --test it -- TESTS_OF_THE_NEW_FEATURES
//! ROADSTEAD_WRITE_SAMPLES=1 cargo test -p roadstead-index --lib samples::histories
//! ```

use std::collections::BTreeSet;
use std::fs;
use std::mem::discriminant;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::replay::{checksum, state};
use super::{directory, sample};
use crate::metrics::IndexMetrics;
use crate::raft::log::Log;
use crate::raft::types::{EntryContent, StoredEntry};
use crate::state::apply;
use crate::state::tables::{MemoryRecords, Transaction};
use roadstead_protocol::command::Proposal;
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;
use roadstead_protocol::rpc::volume_progress::Position;

/// Longer logs repeat themselves.
const MAX_ENTRIES: usize = 300;
const MAX_ENTRIES_BY_HAND: usize = 60;
/// Tests of limits have huge entries.
const MAX_LOG_BYTES: usize = 256 << 10;
const ZSTD_LEVEL: i32 = 15;

/// The commands that exist only from that level on, or have a field that does.
const COMMANDS_OF_LEVEL_13: &str = "add_mirror_savings add_replication_savings delete_images delete_team encrypt_webhook \
    follow_definitions join_segments mark_intact move_tags put_account put_mirror put_policy put_replication put_session put_team \
    renew_session report_preload report_uses undo";

#[derive(Serialize, Deserialize)]
struct History {
    test: String,
    entries: Vec<StoredEntry>,
    checksum: String,
}

fn checksum_text(entries: &[StoredEntry]) -> String {
    format!("{:?}", checksum(entries))
}

/// The log that a server has left, unless it has lost its beginning.
fn read_log_of_server(directory: &Path) -> Vec<Vec<StoredEntry>> {
    let metrics = IndexMetrics::register(&prometheus::Registry::new()).unwrap();
    let log = Log::open(directory, 0, &metrics).ok();
    log.and_then(|log| log.read_entries(0..MAX_ENTRIES as u64, usize::MAX).ok()?).into_iter().collect()
}

/// The logs of a test of the state machine. It may have run several in turns.
fn read_logs(file: &Path) -> Vec<Vec<StoredEntry>> {
    let bytes = fs::read(file).unwrap();
    let mut rest = &bytes[..];
    let mut logs = Vec::<Vec<StoredEntry>>::new();
    while !rest.is_empty() {
        let (index, proposal): (u64, Proposal) = rmp_serde::from_read(&mut rest).unwrap();
        let entry = StoredEntry::new(Position { term: 1, node: 1, index }, EntryContent::Command(proposal));
        match logs.iter_mut().rfind(|log| log.len() as u64 + 1 == index) {
            Some(log) => log.push(entry),
            None if index == 1 => logs.push(vec![entry]),
            None => {}
        }
    }
    logs
}

/// The length of a log up to its last entry of a new case at this level: another command, reply, or set of changed tables.
fn new_part(log: &[StoredEntry], level: u32, cases: &mut BTreeSet<String>) -> usize {
    let mut records = MemoryRecords::default();
    let mut length = 0;
    for (number, entry) in log.iter().enumerate().take(MAX_ENTRIES) {
        let EntryContent::Command(proposal) = &entry.content else { continue };
        let mut transaction = Transaction::new(&records);
        let reply = apply(&mut transaction, entry.position.index, proposal).unwrap();
        let changes: Vec<_> = transaction.into_changes().collect();

        let tables: BTreeSet<_> = changes.iter().map(|((table, _), value)| (*table, value.is_some())).collect();
        let reply = reply.as_ref().map(discriminant).map_err(discriminant);
        let case = format!("{} {} {reply:?} {tables:?}", proposal.command.traits().name, entry.level);
        records.write(changes);
        if crate::state::level(&records).unwrap() == level && cases.insert(case) {
            length = number + 1;
        }
    }
    length
}

/// The recorded logs that have all cases of a level, as a sample.
fn recorded(level: u32) -> Vec<u8> {
    let recordings = std::env::var_os("RECORDED_HISTORIES").expect("a sample is missing; see the top of this file");
    let mut files: Vec<_> = fs::read_dir(recordings).unwrap().map(|file| file.unwrap().path()).collect();
    files.sort();

    let mut all = Vec::new();
    let mut known = BTreeSet::new();
    for file in files {
        let test = file.file_name().unwrap().to_string_lossy();
        let logs = if file.is_dir() { read_log_of_server(&file) } else { read_logs(&file) };
        for (number, mut entries) in logs.into_iter().enumerate() {
            let length = new_part(&entries, level, &mut known);
            // A test that is written by hand ends with the case that it is about.
            if number > 0 || entries.len() > MAX_ENTRIES_BY_HAND {
                entries.truncate(length);
            }
            all.push(History { test: test.to_string(), checksum: checksum_text(&entries), entries });
        }
    }

    all.retain(|history| rmp_serde::to_vec_named(history).unwrap().len() <= MAX_LOG_BYTES);
    all.retain(|history| crate::state::level(&state(&history.entries)).unwrap() == level);
    zstd::encode_all(&rmp_serde::to_vec_named(&all).unwrap()[..], ZSTD_LEVEL).unwrap()
}

fn stored(level: u32) -> Vec<History> {
    let name = format!("histories-level-{level}.msgpack.zst");
    let new = if directory().join(&name).exists() { Vec::new() } else { recorded(level) };
    rmp_serde::from_slice(&zstd::decode_all(&sample(&name, &new)[..]).unwrap()).unwrap()
}

#[test]
fn the_stored_logs_of_level_13_change_the_same_records_as_at_its_release() {
    let mut names = BTreeSet::new();
    for History { test, entries, checksum } in stored(RELEASE_0_5_LEVEL) {
        assert_eq!(checksum_text(&entries), checksum, "`apply` has changed; put that behind a new level: {test}");

        for entry in entries {
            assert_eq!(StoredEntry::new(entry.position, entry.content.clone()), entry, "its level has changed: {test}");
            let EntryContent::Command(proposal) = entry.content else { continue };
            names.extend((entry.level == RELEASE_0_5_LEVEL).then(|| proposal.command.traits().name));
        }
    }

    for name in COMMANDS_OF_LEVEL_13.split_whitespace() {
        assert!(names.contains(name), "no log has {name}: {names:?}");
    }
}
