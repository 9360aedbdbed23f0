//! The state of the registry as a whole.

mod api;
mod backups;
mod encryption;
pub(crate) mod web;
