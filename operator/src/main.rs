//! The binary `roadstead-operator`.

use std::process::ExitCode;

const COMMIT: &str = git_version::git_version!(
    args = ["--always", "--exclude=*", "--abbrev=12", "--dirty=-modified"],
    fallback = "unknown"
);

fn main() -> ExitCode {
    roadstead_operator::cli::run(COMMIT)
}
