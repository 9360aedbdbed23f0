//! Who loads the registry, and why it has refused requests. `http/stages/` records both, and the index nodes add them up.

mod coverage;
mod filter;
mod refusals;
mod traffic;
pub(crate) mod web;
