//! Compares two images.

mod api;
pub(crate) mod cli;
pub(crate) mod web;
