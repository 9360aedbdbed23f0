//! What replications, exports and imports have in common: [`copier`] copies one image from a source to a target, [`limits`] bounds
//! the transfers, and [`tally`] is the report.

pub mod copier;
pub mod items;
pub mod limits;
pub mod locks;
pub mod tally;

/// How many pushed blobs can be mounted.
pub const REMEMBERED_BLOBS: u64 = 100_000;
/// Why no replication copies a restricted repository.
pub const RESTRICTED_REASON: &str = "a mirror has fetched it with its account, and a copy could be public";
/// What exports and imports send in place of the mark of a replication.
pub const COMMAND_MARK: &str = "command";
