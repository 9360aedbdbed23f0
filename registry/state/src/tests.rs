//! Tests of the state machine. They apply commands entry by entry, with a simulated clock.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod audit;
mod backups;
mod changes;
mod damaged_blobs;
mod deleting;
mod denials;
mod dice;
mod events;
mod exceptions;
mod gates;
mod image_list;
mod latest;
mod levels;
mod lists;
mod mirrors;
mod permanent;
mod policies;
mod promotions;
mod pushing;
mod quotas;
mod recording;
mod refusals;
mod replications;
mod repository_admins;
mod requests;
mod restoring;
mod retention;
mod scans;
mod sessions;
mod uploads;
mod uses;
mod write_once;

use std::cell::{Cell, RefCell};

use bytes::Bytes;

use crate::apply;
use crate::queries::query::Query;
use crate::tables::checksums::ChecksumChain;
use crate::tables::{MemoryRecords, OldestTimes, Records, RecordsError, Table, Transaction, Visit};
use roadstead_protocol::command::{
    BlobLink, Bootstrap, Command, CommitBlob, Condition, DeleteManifest, DeleteTag, Expire, FinishedUpload, GcSettings,
    HashState, ManifestPart, Outcome, Proposal, PutManifest, RecordUpload, Refusal, Reply, RequestId, UploadId,
};
use roadstead_protocol::feature_level::INITIAL_LEVEL;
use roadstead_protocol::query::{DueObjects, GetStatus, KnownObjects, Status};
use roadstead_types::checksum::Checksums;
use roadstead_types::digest::{Algorithm, Digest};
use roadstead_types::object_key::ObjectKey;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::segment::{Segment, SegmentLocation};
use roadstead_types::time::Time;

/// 2026-01-01.
const START: u64 = 1_767_225_600_000;
const HOUR: u64 = 3_600_000;

/// A state machine, its clock and its log position.
struct World {
    records: MemoryRecords,
    oldest: OldestTimes,
    now: Time,
    position: u64,
}

/// Records the table of each record that a scan visits, and counts lookups and scans.
struct Counting<'r> {
    records: &'r dyn Records,
    seen: RefCell<Vec<Table>>,
    seeks: Cell<usize>,
}

impl<'r> Counting<'r> {
    fn new(records: &'r dyn Records) -> Self {
        Self { records, seen: RefCell::default(), seeks: Cell::new(0) }
    }
}

impl Records for Counting<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, RecordsError> {
        self.seeks.set(self.seeks.get() + usize::from(table != Table::Settings));
        self.records.get(table, key)
    }

    fn scan(
        &self,
        table: Table,
        from: &[u8],
        to: &[u8],
        descending: bool,
        visit: &mut Visit<'_>,
    ) -> Result<(), RecordsError> {
        self.seeks.set(self.seeks.get() + 1);
        self.records.scan(table, from, to, descending, &mut |key, value| {
            self.seen.borrow_mut().push(table);
            visit(key, value)
        })
    }
}

impl World {
    /// A new registry.
    fn new() -> Self {
        Self::at(INITIAL_LEVEL)
    }

    /// A registry at an earlier level, for tests of replay and migration.
    fn at(level: u32) -> Self {
        let mut world = Self::empty();
        let Command::Bootstrap(first) = bootstrap("here") else { unreachable!() };
        world.ok(Command::Bootstrap(Bootstrap { level: Some(level), ..first }));
        world
    }

    #[track_caller]
    fn raise(&mut self, level: u32) {
        assert!(self.status().level < level, "level {level} is in force already");
        self.ok(Command::RaiseLevel(roadstead_protocol::command::RaiseLevel { level }));
    }

    fn with(policy: GcSettings) -> Self {
        let mut world = Self::new();
        world.ok(Command::SetGcSettings(policy));
        world
    }

    fn empty() -> Self {
        Self { records: MemoryRecords::default(), oldest: OldestTimes::default(), now: Time(START), position: 0 }
    }

    fn apply(&mut self, proposal: &Proposal) -> Reply {
        self.position += 1;
        recording::record(self.position, proposal);
        let run = |oldest| {
            let mut transaction = Transaction::continue_from(&self.records, ChecksumChain::default(), oldest);
            let reply = apply(&mut transaction, self.position, proposal).unwrap();
            (reply, transaction.oldest, transaction.into_changes().collect::<Vec<_>>())
        };
        let (reply, oldest, changes) = run(self.oldest);
        let (_, _, without) = run(OldestTimes::default());
        assert!(changes == without, "the cached times of the oldest records change the result");
        self.oldest = oldest;
        self.records.write(changes);
        reply
    }

    fn proposal(&self, command: Command) -> Proposal {
        let request = RequestId::new(self.now, u128::from(self.position + 1) << 64);
        Proposal { time: self.now, request, who: Some("me".into()), command }
    }

    fn run(&mut self, command: Command) -> Reply {
        self.apply(&self.proposal(command))
    }

    fn ok(&mut self, command: Command) -> Outcome {
        self.run(command).unwrap()
    }

    fn refused(&mut self, command: Command) -> Refusal {
        let before = self.content();
        let refusal = self.run(command).unwrap_err();
        assert_eq!(before, self.content(), "a refused command changed something");
        refusal
    }

    /// All records except those that every entry changes: the requests and the clock.
    fn content(&self) -> Vec<(String, Bytes)> {
        self.records
            .all()
            .filter(|((table, key), _)| *table != Table::Requests && key.as_slice() != b"clock")
            .map(|((table, key), value)| (format!("{table:?} {}", String::from_utf8_lossy(key)), value.clone()))
            .collect()
    }

    fn later(&mut self, milliseconds: u64) {
        self.now = self.now.after(milliseconds);
    }

    fn ask<Q: Query>(&self, query: Q) -> Q::Answer {
        query.answer(&self.records).unwrap()
    }

    fn status(&self) -> Status {
        self.ask(GetStatus)
    }

    /// Processes all due items of the expiry queue, and returns their number.
    fn expire(&mut self) -> u32 {
        let mut total = 0;
        loop {
            match self.ok(Command::Expire(Expire { limit: 3 })) {
                Outcome::Expired { done, more } => {
                    total += done;
                    if !more {
                        return total;
                    }
                }
                other => panic!("{other:?}"),
            }
        }
    }

    fn due_objects(&mut self) -> Vec<ObjectKey> {
        self.ok(Command::Expire(Expire { limit: 0 }));
        self.ask(DueObjects { limit: 100, archived: None })
    }

    fn is_known(&self, key: &ObjectKey) -> bool {
        self.ask(KnownObjects { keys: vec![key.clone()], only_used: false }) == [key.clone()]
    }

    fn push_blob(&mut self, repository: &str, content: &[u8]) -> Digest {
        let digest = Digest::of(content);
        self.ok(commit(repository, digest, Some(inline(content))));
        digest
    }

    /// Pushes an image with one blob and these tags.
    fn push_image(&mut self, repository: &str, content: &[u8], tags: &[&str]) -> Digest {
        let blob = self.push_blob(repository, content);
        let put = manifest(repository, content, &[(blob, content.len())], &[], tags);
        let digest = put.digest;
        self.ok(Command::PutManifest(Box::new(put)));
        digest
    }
}

fn bootstrap(cluster: &str) -> Command {
    Command::Bootstrap(Bootstrap {
        cluster: cluster.into(),
        epoch: 1,
        upload_key: Bytes::from_static(&[7; 32]),
        level: None,
    })
}

fn name(text: &str) -> RepositoryName {
    text.parse().unwrap()
}

fn tag(text: &str) -> Tag {
    text.parse().unwrap()
}

fn object(now: Time, number: u128) -> ObjectKey {
    ObjectKey::new("here", 1, now, number)
}

fn inline(content: &[u8]) -> Segment {
    Segment {
        length: content.len() as u64,
        place: SegmentLocation::Inline(Bytes::copy_from_slice(content)),
        sums: Checksums::of(content),
    }
}

fn stored(content: &[u8], key: &ObjectKey) -> Segment {
    Segment { place: SegmentLocation::Object(key.clone()), ..inline(content) }
}

fn commit(repository: &str, digest: Digest, segment: Option<Segment>) -> Command {
    let size = segment.as_ref().map_or(0, |segment| segment.length);
    Command::CommitBlob(CommitBlob { repository: name(repository), digest, size, upload: None, segment })
}

fn link(repository: &str, digest: Digest) -> BlobLink {
    BlobLink { repository: name(repository), digest }
}

fn manifest(
    repository: &str,
    salt: &[u8],
    blobs: &[(Digest, usize)],
    children: &[(Digest, usize)],
    tags: &[&str],
) -> PutManifest {
    let bytes = Bytes::from(format!("manifest of {} {blobs:?} {children:?}", String::from_utf8_lossy(salt)));
    let parts = |list: &[(Digest, usize)]| {
        list.iter().map(|(digest, size)| ManifestPart { digest: *digest, size: *size as u64 }).collect()
    };
    PutManifest {
        repository: name(repository),
        digest: Digest::of(&bytes),
        media_type: "application/vnd.oci.image.manifest.v1+json".into(),
        bytes,
        artifact_type: None,
        subject: None,
        annotations: std::collections::BTreeMap::new(),
        blobs: parts(blobs),
        foreign: Vec::new(),
        children: parts(children),
        tags: tags.iter().map(|text| tag(text)).collect(),
        condition: None,
        sparse: false,
    }
}

fn put(manifest: PutManifest) -> Command {
    Command::PutManifest(Box::new(manifest))
}

fn delete_tag(repository: &str, text: &str, condition: Option<Condition>) -> Command {
    Command::DeleteTag(DeleteTag { repository: name(repository), tag: tag(text), condition })
}

fn delete_manifest(repository: &str, digest: Digest) -> Command {
    Command::DeleteManifest(DeleteManifest { repository: name(repository), digest })
}

fn upload(id: &str) -> UploadId {
    UploadId(id.into())
}

fn record(repository: &str, id: &str, expected_offset: u64, segment: Segment) -> Command {
    let hash = HashState {
        algorithm: Algorithm::Sha256,
        length: expected_offset + segment.length,
        state: Bytes::new(),
        sum: 0,
    };
    Command::RecordUpload(RecordUpload {
        repository: name(repository),
        upload: upload(id),
        expected_offset,
        segment,
        hash,
        expires: Time(START + 24 * HOUR),
    })
}

fn finish(repository: &str, id: &str, expected_offset: u64, digest: Digest, size: u64) -> Command {
    Command::CommitBlob(CommitBlob {
        repository: name(repository),
        digest,
        size,
        upload: Some(FinishedUpload { upload: upload(id), expected_offset, expires: Time(START + 24 * HOUR) }),
        segment: None,
    })
}
