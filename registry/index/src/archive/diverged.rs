//! Marks a log that has diverged from the archive, because its volume is an older copy.
//!
//! The archiver detects this by comparing entries. The marker file preserves the result after the log was compacted and the entries
//! can no longer be compared.

use std::path::Path;

use serde::{Deserialize, Serialize};

use super::ArchiveError;
use crate::atomic_file;

const DIVERGED_FILE: &str = "astray.json";

#[derive(Serialize, Deserialize)]
struct DivergedMarker {
    /// The log position of the archive at that time.
    archived: u64,
}

/// Marks the log in `directory` permanently as diverged from the archive, which is at `archived`.
pub fn mark(directory: &Path, archived: u64) -> Result<(), ArchiveError> {
    let marker = serde_json::to_vec(&DivergedMarker { archived }).map_err(|error| ArchiveError::Note(error.into()))?;
    atomic_file::write_atomically(&directory.join(DIVERGED_FILE), &marker).map_err(ArchiveError::Note)
}

/// The position of the archive when the log was marked as diverged; `None` for a log without a marker.
pub fn read(directory: &Path) -> Result<Option<u64>, ArchiveError> {
    let marker = atomic_file::read_json(&directory.join(DIVERGED_FILE)).map_err(ArchiveError::Note)?;
    Ok(marker.map(|DivergedMarker { archived }| archived))
}
