//! Access policies.

mod api;
pub(crate) mod cli;
mod form;
pub(crate) mod web;
