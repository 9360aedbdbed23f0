//! What the index knows about the images that workloads run.

pub mod knowledge;
pub mod names;
pub mod resolver;
pub mod workloads;
