//! Events: what changed, in order.

pub(crate) mod api;
pub(crate) mod cli;
pub(crate) mod web;
