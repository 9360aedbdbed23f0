//! Limits of accounts, and what else a process must know about its clients: whose share they use, and whether they are disabled.
//!
//! A request never waits for the index here. [`clients`] answers from memory, and `worker` keeps that up to date.

pub mod client;
pub mod clients;
mod rules;
mod web;
mod worker;

use super::stored::StoredFeature;
use crate::api::{ApiContext, ApiResult};
use roadstead_api::limits::Limit;
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;

impl StoredFeature for Limit {
    /// Below that level, processes may run that would ignore it.
    async fn check(&self, context: ApiContext<'_>, _: &str) -> ApiResult {
        context.check_level(RELEASE_0_5_LEVEL).await
    }
}
