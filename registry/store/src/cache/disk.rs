//! The tier on a local disk: a file for each chunk. Whatever goes wrong with the disk is a miss.
//!
//! Files are written in place, and need not outlast a crash. One that is torn or changed fails the checksum of the index, and is removed.

mod direct;
mod directory;
mod writer;

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::mpsc::{self, Sender};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::Instant;

use super::layout::{BlobSize, Chunk, ChunkId};
use super::tier::{self, Tier};
use super::{CacheMetrics, lock};
use directory::Directory;
use roadstead_config::telemetry::LogDedup;
use roadstead_fair::{FairSemaphore, Share};
use writer::Job;

/// The chunks that wait to be written.
const MAX_QUEUED_CHUNKS: usize = 32;
/// How long a fetched chunk waits for a place among them. It keeps its memory meanwhile, so downloads slow down to the speed of the disk.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(1);
/// After such a timeout, chunks do not wait for this long.
const QUEUE_BACKOFF: Duration = Duration::from_secs(30);
/// Threads that read at once. A disk that hangs blocks no more than these.
const MAX_READERS: u64 = 16;
const READ_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the start waits until the files of the last run are listed. The rest is found in the background.
const OPEN_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Debug)]
pub struct DiskOptions {
    pub directory: PathBuf,
    pub max_bytes: u64,
    /// The cache shrinks to leave this much of its volume free.
    pub min_free_percent: u64,
    pub index: Option<IndexReserve>,
}

/// What the cache leaves free for an index, if that is on the same volume.
#[derive(Clone, Debug)]
pub struct IndexReserve {
    pub directory: PathBuf,
    pub bytes: u64,
}

#[derive(Debug)]
pub struct Disk {
    files: Arc<Files>,
    jobs: Sender<Job>,
    queue: Arc<Semaphore>,
    backoff_until: Mutex<Instant>,
    readers: FairSemaphore,
}

/// What readers and the writing thread share.
#[derive(Debug)]
struct Files {
    directory: Directory,
    tier: Tier<()>,
    /// The chunks whose files are not complete yet.
    queued: Mutex<HashMap<ChunkId, (Bytes, OwnedSemaphorePermit)>>,
    metrics: CacheMetrics,
    log: LogDedup,
}

impl Files {
    fn report(&self, error: &std::io::Error) {
        self.metrics.disk_errors.inc();
        let error = error.to_string();
        let directory = self.directory.path().display();
        if self.log.is_due(&error) {
            tracing::warn!(error, %directory, "could not use the cache directory; downloads read more from the store");
        }
    }
}

impl Disk {
    /// `None` if the tier is too small for a chunk, or its thread cannot start.
    pub async fn open(options: DiskOptions, metrics: CacheMetrics) -> Option<Self> {
        if options.max_bytes < tier::MIN_CAPACITY {
            return None;
        }

        let files = Arc::new(Files {
            directory: Directory::new(&options.directory),
            tier: Tier::recording_removals(options.max_bytes),
            queued: Mutex::default(),
            metrics,
            log: LogDedup::new(),
        });

        let (jobs, received) = mpsc::channel();
        let (opened, is_open) = oneshot::channel();
        let thread = std::thread::Builder::new().name("cache-writer".into());
        let written = Arc::clone(&files);
        thread
            .spawn(move || writer::run(&written, &options, &received, opened))
            .inspect_err(|error| files.report(error))
            .ok()?;
        drop(tokio::time::timeout(OPEN_TIMEOUT, is_open).await);

        let queue = Arc::new(Semaphore::new(MAX_QUEUED_CHUNKS));
        let readers = FairSemaphore::new(MAX_READERS);
        Some(Self { files, jobs, queue, backoff_until: Mutex::new(Instant::now()), readers })
    }

    pub fn tier(&self) -> &Tier<()> {
        &self.files.tier
    }

    pub fn contains(&self, id: &ChunkId) -> bool {
        // In this order, because a chunk leaves the queue after it has entered the tier.
        let is_queued = lock(&self.files.queued).contains_key(id);
        is_queued || self.files.tier.contains(id)
    }

    /// Reads and verifies a chunk.
    pub async fn read(&self, chunk: &Chunk) -> Option<Bytes> {
        let queued = lock(&self.files.queued).get(&chunk.id).map(|(bytes, _)| bytes.clone());
        if let Some(bytes) = queued {
            return chunk.matches(&bytes).then_some(bytes);
        }

        self.files.tier.get(&chunk.id, chunk.blob)?;
        let reading = async {
            let files = Arc::clone(&self.files);
            let chunk = chunk.clone();
            let reader = self.readers.acquire(Share::current(), 1).await;
            let read = move || {
                let _reader = reader;
                files.directory.read(&chunk.id, chunk.length).map(|bytes| chunk.matches(&bytes).then_some(bytes))
            };
            tokio::task::spawn_blocking(read).await?
        };

        match tokio::time::timeout(READ_TIMEOUT, reading).await.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Ok(Some(bytes)) => return Some(bytes),
            Ok(None) => self.files.metrics.damaged.inc(),
            // It was evicted meanwhile.
            Err(_) if !self.files.tier.contains(&chunk.id) => {}
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => self.files.metrics.damaged.inc(),
            Err(error) => self.files.report(&error),
        }

        self.remove(&chunk.id);
        None
    }

    /// Counts a use of a chunk that was found in memory, so that the disk keeps it too.
    pub fn touch(&self, chunk: &Chunk, bytes: &Bytes) {
        if self.files.tier.get(&chunk.id, chunk.blob).is_none() {
            self.try_insert(&chunk.id, bytes, chunk.blob);
        }
    }

    /// Writes a chunk in the background, unless too many wait.
    pub fn try_insert(&self, id: &ChunkId, bytes: &Bytes, blob: BlobSize) {
        if let Ok(place) = Arc::clone(&self.queue).try_acquire_owned() {
            self.enqueue(place, id, bytes, blob);
        }
    }

    /// Like [`Self::try_insert`], but waits for a disk that is only a little behind.
    pub async fn insert(&self, chunk: &Chunk, bytes: &Bytes) {
        if Instant::now() < *lock(&self.backoff_until) {
            return self.try_insert(&chunk.id, bytes, chunk.blob);
        }
        match tokio::time::timeout(QUEUE_TIMEOUT, Arc::clone(&self.queue).acquire_owned()).await {
            Ok(Ok(place)) => self.enqueue(place, &chunk.id, bytes, chunk.blob),
            _ => *lock(&self.backoff_until) = Instant::now() + QUEUE_BACKOFF,
        }
    }

    fn enqueue(&self, place: OwnedSemaphorePermit, id: &ChunkId, bytes: &Bytes, blob: BlobSize) {
        if lock(&self.files.queued).insert(id.clone(), (bytes.clone(), place)).is_none() {
            drop(self.jobs.send(Job::Write { id: id.clone(), blob }));
        }
    }

    pub fn remove(&self, id: &ChunkId) {
        self.files.tier.remove(id);
        drop(self.jobs.send(Job::Clean));
    }
}
