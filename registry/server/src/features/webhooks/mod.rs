//! Webhooks, which send events to other programs.

mod api;
pub(crate) mod cli;
pub(crate) mod web;
pub mod worker;
