//! Retention policies, which delete old tags and images.

mod api;
pub(crate) mod form;
pub(crate) mod metrics;
pub(crate) mod web;
pub(crate) mod worker;
