//! The audit log of the index.

pub(crate) mod api;
pub(crate) mod cli;
pub(crate) mod web;
