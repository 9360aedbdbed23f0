//! Access policies.

pub mod api;
pub(crate) mod form;
pub(crate) mod web;
