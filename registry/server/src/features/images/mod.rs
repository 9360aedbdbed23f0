//! Changes of tags and images: moves, promotions, releases, deletions and undo.

mod api;
pub(crate) mod cli;
pub(crate) mod web;
