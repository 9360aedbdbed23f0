//! What the registry has: repositories, tags, images, and the search.

pub(crate) mod api;
pub(crate) mod cli;
pub(crate) mod image_kind;
pub(crate) mod web;
