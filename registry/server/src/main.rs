//! The binary `roadstead`: runs the command line and returns its exit code.

use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

const COMMIT: &str = git_version::git_version!(
    args = ["--always", "--exclude=*", "--abbrev=12", "--dirty=-modified"],
    fallback = "unknown"
);

fn main() -> ExitCode {
    // Reads `FAILPOINTS`; see `roadstead_index::fail_points`.
    #[cfg(feature = "failpoints")]
    let _points = fail::FailScenario::setup();
    roadstead::commands::run(COMMIT)
}
