//! Webhooks, which send events to other programs.

mod api;
mod delivery;
mod explanation;
mod form;
mod message;
pub(crate) mod metrics;
mod outbox;
pub(crate) mod plain_secrets;
pub mod secrets;
mod sender;
pub(crate) mod web;
pub(crate) mod worker;
