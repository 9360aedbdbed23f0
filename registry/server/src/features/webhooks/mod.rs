//! Webhooks, which send events to other programs.

mod api;
pub(crate) mod cli;
mod explanation;
mod form;
mod message;
pub(crate) mod metrics;
pub mod secrets;
pub(crate) mod web;
pub(crate) mod worker;
