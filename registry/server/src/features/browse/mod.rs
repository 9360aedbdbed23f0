//! What the registry has: repositories, tags, images, and the search.

mod api;
pub(crate) mod cli;
mod image_kind;
pub(crate) mod web;
