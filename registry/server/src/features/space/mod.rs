//! The space that repositories take, alone and together with others.

mod api;
pub(crate) mod cli;
