//! Access policies.

mod api;
pub(crate) mod cli;
pub(crate) mod web;
