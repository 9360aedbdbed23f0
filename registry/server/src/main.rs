//! The binary `roadstead`: runs the command line and returns its exit code. Only on Linux does it contain the server.

#[cfg(target_os = "linux")]
mod manual;

use std::process::ExitCode;

use roadstead_client::commands;

const COMMIT: &str = git_version::git_version!(
    args = ["--always", "--exclude=*", "--abbrev=12", "--dirty=-modified"],
    fallback = "unknown"
);

#[cfg(target_os = "linux")]
#[global_allocator]
static ALLOCATOR: roadstead_allocator::Jemalloc = roadstead_allocator::Jemalloc;

#[cfg(target_os = "linux")]
fn main() -> ExitCode {
    roadstead::process::data_limit::fit_allocator();

    // Reads `FAILPOINTS`; see `roadstead_index::fail_points`.
    #[cfg(feature = "failpoints")]
    let _points = fail::FailScenario::setup();
    roadstead::install_guides(manual::GUIDES);
    commands::run(COMMIT, &roadstead::commands::COMMANDS)
}

/// Windows gives the main thread a stack of 1 MiB, and other systems 8 MiB.
#[cfg(not(target_os = "linux"))]
fn main() -> ExitCode {
    let run = || commands::run(COMMIT, &commands::without_server::COMMANDS);
    let thread = std::thread::Builder::new().stack_size(8 << 20).spawn(run);
    thread.ok().and_then(|thread| thread.join().ok()).unwrap_or(ExitCode::FAILURE)
}
