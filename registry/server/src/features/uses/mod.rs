//! Which workloads run an image.

mod api;
pub(crate) mod cli;
