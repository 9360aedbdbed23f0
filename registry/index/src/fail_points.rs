//! Fail points, at which a test can abort the process to simulate a crash. Without the feature `failpoints` they compile to nothing.
//!
//! With the feature, `FAILPOINTS="index::log::before_sync=return"` aborts the process at that point, without running destructors or
//! flushing buffers. The other actions of the crate `fail` (`sleep`, `pause`, `1%return` …) work as well.

use std::path::Path;

use super::fsync_failure;
use roadstead_protocol::rpc::client::causes;

/// The fail points of the index: first those of a push, in their order, then those of snapshots.
pub const FAIL_POINTS: [&str; 16] = [
    "index::vote::before_save",
    "index::vote::after_save",
    "index::log::before_append",
    "index::log::after_append",
    "index::log::before_sync",
    "index::log::after_sync",
    "index::state::before_commit",
    "index::state::after_commit",
    "index::snapshot::before_sync",
    "index::snapshot::after_sync",
    "index::log::before_purge",
    "index::log::after_purge",
    "index::snapshot::before_receive",
    "index::snapshot::after_receive",
    "index::snapshot::before_switch",
    "index::snapshot::after_switch",
];

/// The fail points of a restore, in their order. A restore also passes those of receiving a snapshot.
pub const RESTORE_POINTS: [&str; 6] = [
    "index::restore::after_state",
    "index::restore::after_claim",
    "index::restore::after_snapshot",
    "index::restore::after_owner",
    "index::restore::before_identity",
    "index::restore::after_identity",
];

/// The points at which a test can simulate an I/O error of the disk.
pub const DISK_POINTS: [&str; 3] = ["index::log::sync_fails", "index::state::write_fails", "index::state::sync_fails"];

/// Returns an I/O error if a test has activated the point `name`, which is one of [`DISK_POINTS`].
#[inline]
#[allow(clippy::unnecessary_wraps)] // it can fail only with the feature
pub(super) fn fail_disk(name: &'static str) -> Result<(), fjall::Error> {
    debug_assert!(DISK_POINTS.contains(&name), "{name} is not in the list");
    fail::fail_point!(name, |_| Err(fjall::Error::Io(std::io::Error::other("simulated disk failure"))));
    Ok(())
}

/// Aborts the process if a test has activated the point `name`, which is one of [`FAIL_POINTS`] or [`RESTORE_POINTS`].
#[inline]
pub(super) fn pass(name: &'static str) {
    debug_assert!(FAIL_POINTS.contains(&name) || RESTORE_POINTS.contains(&name), "{name} is not in a list");
    fail::fail_point!(name, |_| std::process::abort());
}

/// Ends the process after a failed write or fsync on `volume`. The content of the disk is unknown then, so a retry would not be safe.
/// No client has been told that a pending command is durable.
pub(super) fn exit_after_disk_failure(volume: &Path, what: &str, error: &dyn std::error::Error) -> ! {
    fsync_failure::mark_fsync_failure(volume);
    tracing::error!(error = %causes(error), "{what}: the process exits; fix the disk and start it again");
    std::process::exit(1);
}
