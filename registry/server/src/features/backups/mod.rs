//! Backups of the index, and its restore.

pub(crate) mod cli;
pub(crate) mod restore;
