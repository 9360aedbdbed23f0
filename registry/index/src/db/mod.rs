//! The storage engine of the index: ordered tables in fjall, transactions over them, and their checksums. It knows no rules of the
//! registry; [`crate::state`] has those.

pub mod checksums;
mod empty_ranges;
pub(crate) mod journal_repair;
pub(crate) mod keys;
pub(crate) mod memtable;
pub(crate) mod prefixes;
pub(crate) mod read_ahead;
pub mod records;
pub mod store;
mod table;
