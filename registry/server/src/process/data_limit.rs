//! Fits the process into `ulimit -d`. Unlike a cgroup, that limit counts writable address space, whether it is in use or not:
//! <https://man7.org/linux/man-pages/man2/getrlimit.2.html>.

use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::process::{Resource, getrlimit};

/// jemalloc reads this variable before `main` begins. By default each of its arenas keeps the address space of its own peak:
/// <https://jemalloc.net/jemalloc.3.html#opt.retain>.
const ALLOCATOR_VARIABLE: &str = "_RJEM_MALLOC_CONF";
const FRUGAL_ALLOCATOR: &str = "narenas:1,retain:false";
/// From this limit on, there is room for that.
const AMPLE_LIMIT: u64 = 4 << 30;

/// The stack of a thread has 2 MiB, so the threads for blocking work get an eighth of the limit.
const LIMIT_PER_THREAD: u64 = 16 << 20;
const MIN_BLOCKING_THREADS: u64 = 16;

fn tight_limit() -> Option<u64> {
    getrlimit(Resource::Data).current.filter(|limit| *limit < AMPLE_LIMIT)
}

/// Under a tight limit, replaces this process by the same command with a frugal allocator. Call it before any input is read.
pub fn fit_allocator() {
    if tight_limit().is_none() || std::env::var_os(ALLOCATOR_VARIABLE).is_some() {
        return;
    }

    let mut arguments = std::env::args_os();
    if let (Ok(program), Some(name)) = (std::env::current_exe(), arguments.next()) {
        // It returns only if it fails, and the process then goes on as it is.
        let _ = Command::new(program).arg0(name).args(arguments).env(ALLOCATOR_VARIABLE, FRUGAL_ALLOCATOR).exec();
    }
}

/// The runtime of a registry. Under a tight limit, it has fewer threads for blocking work.
pub(super) fn runtime() -> std::io::Result<tokio::runtime::Runtime> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    if let Some(limit) = tight_limit() {
        builder.max_blocking_threads((limit / LIMIT_PER_THREAD).max(MIN_BLOCKING_THREADS) as usize);
    }
    builder.enable_all().build()
}
