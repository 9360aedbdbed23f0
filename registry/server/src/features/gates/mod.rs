//! Gates for users: checks, reports and signers. [`roadstead_core::admission`] enforces them, and `super::stored` has what all stored kinds have.

mod api;
pub(crate) mod definition;
mod form;
mod report;
pub(crate) mod signers;
pub(crate) mod web;

use super::stored::StoredFeature;
use crate::api::{ApiContext, ApiResult};
use roadstead_api::gates::Gate;
use roadstead_core::admission::rules::CompiledGate;
use roadstead_core::api_error::bad_request;

impl StoredFeature for Gate {
    async fn check(&self, context: ApiContext<'_>, _: &str) -> ApiResult {
        CompiledGate::new(String::new(), self.clone()).map_err(bad_request)?;
        definition::refuse_flaws(context, self).await
    }
}
