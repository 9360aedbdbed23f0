//! The members of the index and their certificates.

pub(crate) mod certificates;
pub(crate) mod cli;
