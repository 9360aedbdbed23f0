//! Mutants: deliberate faults that prove that the consistency tests detect them. They exist only with the feature `mutants`, never in a
//! release. The environment variable `MUTANT` activates one.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::EnumString)]
#[strum(serialize_all = "snake_case")]
pub enum Mutant {
    /// Reads are answered from the local state without a read barrier.
    StaleRead,
    /// The leader answers reads under a lease, measured by a clock that stops while the process is paused.
    LeaseWithoutPauseCheck,
    /// An append is acknowledged as durable before it is written.
    AckBeforeFsync,
    /// A repeated command is applied again.
    LostDeduplication,
    /// A follower skips some entries.
    SkippedEntry,
    /// A late answer of an upstream replaces a newer one.
    LateTagCheck,
    /// A second site keeps the tags that its source deletes.
    IgnoredDeletion,
    /// A second site commits tag by tag.
    TornRelease,
    /// A second site copies only what has a tag.
    LateAttachment,
    /// A second site counts as up to date when its source does not answer.
    HiddenLag,
    /// A second site leaves the blobs at its source.
    HollowImage,
    /// A process takes pushes although it has lost its store.
    UnwatchedStore,
}

/// How long [`Mutant::AckBeforeFsync`] delays the write of an acknowledged append.
pub const ACK_BEFORE_FSYNC_DELAY: Duration = Duration::from_millis(200);
/// [`Mutant::SkippedEntry`] skips each entry whose log index is a multiple of this.
const SKIPPED_ENTRY_INTERVAL: u64 = 50;
/// The length of a lease, in ticks of its clock. It is longer than registry processes need to find another leader.
const LEASE_TICKS: u64 = 1000;
const LEASE_TICK: Duration = Duration::from_millis(10);

/// Whether this mutant is active.
pub fn is_active(mutant: Mutant) -> bool {
    static CHOSEN: OnceLock<Option<Mutant>> = OnceLock::new();
    let chosen = CHOSEN.get_or_init(|| {
        let name = std::env::var("MUTANT").ok().filter(|name| !name.is_empty())?;
        let found = name.parse::<Mutant>().ok();
        if found.is_none() {
            tracing::error!(name, "unknown mutant; the process exits");
            std::process::exit(2);
        }
        tracing::warn!(name, "a mutant is active: this process has a deliberate fault");
        found
    });
    *chosen == Some(mutant)
}

/// Whether a follower skips the entry at `index`. The first entry is never skipped, because it has the initial membership: without it,
/// the cluster has no leader after a log compaction, and the test could not detect anything.
pub fn skips_entry(index: u64) -> bool {
    is_active(Mutant::SkippedEntry) && index > 0 && index.is_multiple_of(SKIPPED_ENTRY_INTERVAL)
}

/// The clock of the lease: counts ticks only while this process runs.
static LEASE_CLOCK: AtomicU64 = AtomicU64::new(0);
/// The tick at which the lease expires.
static LEASE_EXPIRY: AtomicU64 = AtomicU64::new(0);

/// Renews the lease after a read barrier has confirmed the leader.
pub fn renew_lease() {
    if is_active(Mutant::LeaseWithoutPauseCheck) {
        static CLOCK: OnceLock<()> = OnceLock::new();
        CLOCK.get_or_init(|| {
            std::thread::spawn(|| {
                loop {
                    std::thread::sleep(LEASE_TICK);
                    LEASE_CLOCK.fetch_add(1, Ordering::Relaxed);
                }
            });
        });
        LEASE_EXPIRY.store(LEASE_CLOCK.load(Ordering::Relaxed) + LEASE_TICKS, Ordering::Relaxed);
    }
}

/// Whether the leader answers reads under its lease.
pub fn has_lease() -> bool {
    is_active(Mutant::LeaseWithoutPauseCheck)
        && LEASE_CLOCK.load(Ordering::Relaxed) < LEASE_EXPIRY.load(Ordering::Relaxed)
}
