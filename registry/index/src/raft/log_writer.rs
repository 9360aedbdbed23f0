//! The thread that writes the log: writes everything that waits as one batch, makes it durable with one fsync, and only
//! then acknowledges it.
//!
//! Every batch is durable before the next one starts. So a crash leaves at most one incomplete batch. `journal_repair`
//! relies on this to tell a torn write from damage.

use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use fjall::{Database, Keyspace, OwnedWriteBatch, PersistMode};
use openraft::storage::IOFlushed;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::disk_speed::DiskSpeed;
use super::log::{COMMITTED_KEY, PURGED_KEY, SharedLog, VOTE_KEY, encode};
use super::types::Types;
use crate::db::journal_repair::{SEAL_KEY, Seal};
use crate::db::memtable;
use crate::fail_points::{self, exit_after_disk_failure};
use crate::metrics::IndexMetrics;
#[cfg(feature = "mutants")]
use crate::mutants::{self, Mutant};
use roadstead_protocol::rpc::volume_progress::Position;

/// Approximate maximum size of the frames written with one fsync, so that the first of them does not wait for too many
/// others.
const LOG_BATCH_BYTES: usize = 8 << 20;

/// Maximum latency of a simulated disk, when it is fast and when it is slow. A crash loses the writes that wait for it.
const SIMULATED_DISK_LATENCY: [Duration; 2] = [Duration::from_millis(20), Duration::from_millis(300)];

/// A job for the writer thread.
pub enum LogJob {
    Append {
        frames: Vec<(u64, Vec<u8>)>,
        /// The position of the last frame.
        last: Option<Position>,
        flushed: IOFlushed<Types>,
    },
    Vote {
        vote: Vec<u8>,
        done: oneshot::Sender<()>,
    },
    /// Removes entries. `purged` is set when they are at the start of the log: the position of the last one.
    Remove {
        range: Range<u64>,
        purged: Option<Vec<u8>>,
        done: oneshot::Sender<()>,
    },
    /// Writes only the seal, to measure the disk.
    TestWrite,
    /// Ends the thread.
    End {
        done: oneshot::Sender<()>,
    },
}

/// Frames, the position of the last one, and the callback for when they are durable.
type PendingAppend = (Vec<(u64, Vec<u8>)>, Option<Position>, IOFlushed<Types>);

type Simulated = Arc<Mutex<(WriterThread, Receiver<LogJob>)>>;

/// The handle of the thread, which ends when this is dropped.
pub struct LogWriter {
    jobs: Sender<LogJob>,
    shared: Arc<Mutex<Weak<SharedLog>>>,
    speed: Arc<Mutex<DiskSpeed>>,
    /// In a simulation there is no thread: a job is done a little later, if the simulated process is still alive then.
    simulated: Option<Simulated>,
}

impl LogWriter {
    pub fn start(
        database: Database,
        entries: Keyspace,
        meta: Keyspace,
        metrics: IndexMetrics,
        volume: PathBuf,
    ) -> io::Result<Self> {
        let seal = seal(&meta)?;
        let (jobs, queue) = channel();
        let shared = Arc::new(Mutex::new(Weak::new()));
        let speed = Arc::<Mutex<DiskSpeed>>::default();
        let mut thread = WriterThread {
            database,
            entries,
            meta,
            seal,
            metrics,
            shared: shared.clone(),
            speed: speed.clone(),
            committed: None,
            volume,
        };
        if cfg!(feature = "simulation") {
            let simulated = Some(Arc::new(Mutex::new((thread, queue))));
            return Ok(Self { jobs, shared, speed, simulated });
        }
        std::thread::Builder::new().name("log-writer".into()).spawn(move || thread.run(&queue))?;
        Ok(Self { jobs, shared, speed, simulated: None })
    }

    /// Lets the thread report to readers what is durable, and trim the entries in memory.
    pub fn attach(&self, shared: &Arc<SharedLog>) {
        *self.shared.lock().unwrap_or_else(PoisonError::into_inner) = Arc::downgrade(shared);
    }

    pub fn speed(&self) -> MutexGuard<'_, DiskSpeed> {
        self.speed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn send(&self, job: LogJob) -> io::Result<()> {
        self.jobs.send(job).map_err(|_| io::Error::other("the thread that writes the log has ended"))?;
        if let Some(simulated) = self.simulated.clone() {
            let [part, slow] = roadstead_types::random::bytes::<2>().map_err(io::Error::other)?;
            tokio::spawn(async move {
                tokio::time::sleep(SIMULATED_DISK_LATENCY[usize::from(slow < 32)] * u32::from(part) / 255).await;
                let mut simulated = simulated.lock().unwrap_or_else(PoisonError::into_inner);
                let (thread, queue) = &mut *simulated;
                thread.drain(queue);
            });
        }
        Ok(())
    }
}

/// The seal of this log, or a new one for a log that has none.
fn seal(meta: &Keyspace) -> io::Result<Seal> {
    let known = meta.get(SEAL_KEY).map_err(io::Error::other)?;
    if let Some(seal) = known.and_then(|seal| seal.as_ref().try_into().ok()) {
        return Ok(seal);
    }
    roadstead_types::random::bytes().map_err(io::Error::other)
}

struct WriterThread {
    database: Database,
    entries: Keyspace,
    meta: Keyspace,
    /// Written with every batch.
    seal: Seal,
    metrics: IndexMetrics,
    shared: Arc<Mutex<Weak<SharedLog>>>,
    speed: Arc<Mutex<DiskSpeed>>,
    /// The commit position that was written last.
    committed: Option<Position>,
    /// The directory of the node, which contains the log.
    volume: PathBuf,
}

/// The callbacks for when a batch is durable, and its size.
#[derive(Default)]
struct PendingBatch {
    flushed: Vec<IOFlushed<Types>>,
    last: Option<Position>,
    bytes: usize,
    entries: usize,
}

impl WriterThread {
    fn run(&mut self, queue: &Receiver<LogJob>) {
        self.work(queue, || queue.recv().ok());
    }

    /// Does the jobs that wait now, and returns.
    fn drain(&mut self, queue: &Receiver<LogJob>) {
        self.work(queue, || queue.try_recv().ok());
    }

    fn work(&mut self, queue: &Receiver<LogJob>, next: impl Fn() -> Option<LogJob>) {
        let mut next_job = None;
        while let Some(job) = next_job.take().or_else(&next) {
            let result = match job {
                LogJob::Append { frames, last, flushed } => self.append((frames, last, flushed), queue, &mut next_job),
                LogJob::Vote { vote, done } => self.vote(vote, done),
                LogJob::Remove { range, purged, done } => self.remove(range, purged, done),
                LogJob::TestWrite => self.write(self.database.batch()),
                LogJob::End { done } => {
                    let _ = done.send(()); // the caller may be gone
                    return;
                }
            };

            if let Err(error) = result {
                exit_after_disk_failure(&self.volume, "could not write the log", &error);
            }
        }
    }

    /// Writes these frames together with all appends that wait. A job of another kind ends the batch and is returned in
    /// `next_job`.
    fn append(
        &mut self,
        first: PendingAppend,
        queue: &Receiver<LogJob>,
        next_job: &mut Option<LogJob>,
    ) -> Result<(), fjall::Error> {
        let mut batch = self.database.batch();
        let mut waiting = PendingBatch::default();
        self.put(first, &mut batch, &mut waiting);
        while waiting.bytes < LOG_BATCH_BYTES {
            match queue.try_recv() {
                Ok(LogJob::Append { frames, last, flushed }) => {
                    self.put((frames, last, flushed), &mut batch, &mut waiting);
                }
                Ok(other) => {
                    *next_job = Some(other);
                    break;
                }
                Err(_) => break,
            }
        }
        self.put_committed(&mut batch)?;

        #[cfg(feature = "mutants")]
        if mutants::is_active(Mutant::AckBeforeFsync) {
            self.report_durable(&waiting);
            waiting.flushed.drain(..).for_each(|flushed| flushed.io_completed(Ok(())));
            std::thread::sleep(mutants::ACK_BEFORE_FSYNC_DELAY);
        }

        self.write(batch)?;
        self.metrics.entries_appended.inc_by(waiting.entries as u64);
        self.metrics.batch_entries.observe(waiting.entries as f64);

        self.report_durable(&waiting);
        for flushed in waiting.flushed {
            flushed.io_completed(Ok(()));
        }
        Ok(())
    }

    /// Reports to the readers of the log how much of it is durable.
    fn report_durable(&self, waiting: &PendingBatch) {
        if let (Some(last), Some(shared)) = (waiting.last, self.shared()) {
            shared.durable.send_modify(|durable| durable.end = Some(last));
            shared.recent.lock().unwrap_or_else(PoisonError::into_inner).trim(last.index);
        }
    }

    fn put(&self, (frames, last, flushed): PendingAppend, batch: &mut OwnedWriteBatch, waiting: &mut PendingBatch) {
        for (index, frame) in frames {
            waiting.bytes += frame.len();
            waiting.entries += 1;
            batch.insert(&self.entries, index.to_be_bytes(), frame);
        }
        waiting.last = last.or(waiting.last);
        waiting.flushed.push(flushed);
    }

    /// Adds the current commit position. It only saves work after a restart, so this thread is not woken for it.
    fn put_committed(&mut self, batch: &mut OwnedWriteBatch) -> io::Result<()> {
        let Some(shared) = self.shared() else { return Ok(()) };
        let committed = shared.recent.lock().unwrap_or_else(PoisonError::into_inner).committed;
        if let Some(position) = committed.filter(|_| committed != self.committed) {
            batch.insert(&self.meta, COMMITTED_KEY, encode(&position)?);
            self.committed = committed;
        }
        Ok(())
    }

    fn shared(&self) -> Option<Arc<SharedLog>> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner).upgrade()
    }

    fn vote(&self, vote: Vec<u8>, done: oneshot::Sender<()>) -> Result<(), fjall::Error> {
        fail_points::pass("index::vote::before_save");
        let mut batch = self.database.batch();
        batch.insert(&self.meta, VOTE_KEY, vote);
        self.write(batch)?;
        fail_points::pass("index::vote::after_save");
        let _ = done.send(()); // the caller may be gone
        Ok(())
    }

    fn remove(
        &self,
        range: Range<u64>,
        purged: Option<Vec<u8>>,
        done: oneshot::Sender<()>,
    ) -> Result<(), fjall::Error> {
        fail_points::pass("index::log::before_purge");
        let mut batch = self.database.batch();
        for index in range {
            batch.remove(&self.entries, index.to_be_bytes());
        }
        if let Some(purged) = purged {
            batch.insert(&self.meta, PURGED_KEY, purged);
        }
        self.write(batch)?;
        fail_points::pass("index::log::after_purge");
        let _ = done.send(()); // the caller may be gone
        Ok(())
    }

    fn write(&self, mut batch: OwnedWriteBatch) -> Result<(), fjall::Error> {
        let speed = || self.speed.lock().unwrap_or_else(PoisonError::into_inner);
        speed().begin_write(Instant::now());

        fail_points::pass("index::log::before_append");
        batch.insert(&self.meta, SEAL_KEY, self.seal);
        batch.commit()?;
        fail_points::pass("index::log::after_append");

        let timer = self.metrics.fsync_seconds.start_timer();
        fail_points::pass("index::log::before_sync");
        fail_points::fail_disk("index::log::sync_fails")?;
        // The simulation decides elsewhere what a crash loses, and a real disk would only take time.
        self.database.persist(if cfg!(feature = "simulation") {
            PersistMode::Buffer
        } else {
            PersistMode::SyncData
        })?;
        fail_points::pass("index::log::after_sync");
        timer.observe_duration();
        speed().end_write(Instant::now());

        memtable::rotate_full_memtables([&self.entries, &self.meta])
    }
}
