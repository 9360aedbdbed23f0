//! Divides what a process has among its clients.
//!
//! All work runs in a [`Share`], which is usually an account. Each shared resource is a [`FairSemaphore`], which serves the share that
//! holds the least. [`Turns`] applies that to the processors. [`rate`] has the arithmetic of the limits that administrators set.
//! `docs/explanation/fairness.md` describes the behavior.

mod dominance;
pub mod rate;
mod semaphore;
mod share;
mod turns;

pub use dominance::Dominance;
pub use semaphore::{FairPermit, FairSemaphore, Place, QueueFull, QueueLimits, Reserve};
pub use share::{SMALL_BYTES, Share, client_network, in_current_share};
pub use turns::{Turn, Turns};

use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};

/// The number of processors that this process may use.
pub fn processors() -> u64 {
    // Finding it out reads several files.
    static PROCESSORS: LazyLock<u64> =
        LazyLock::new(|| std::thread::available_parallelism().map_or(1, |count| count.get() as u64));
    *PROCESSORS
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
