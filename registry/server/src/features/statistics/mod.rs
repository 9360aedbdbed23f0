//! How often repositories and tags are pulled, and the space that they take. [`crate::app::pull_counter`] does the counting.

mod api;
pub(crate) mod cli;
mod plot;
pub(crate) mod web;
