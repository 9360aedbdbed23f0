//! Quotas: how much groups of repositories can store.

mod api;
pub(crate) mod cli;
pub(crate) mod web;
