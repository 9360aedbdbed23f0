//! What gates, exceptions and limits have in common: their API and their editor.

mod api;
#[cfg(test)]
mod tests;
pub(crate) mod web;

use crate::api::{ApiContext, ApiResult};
pub(crate) use api::stored_spec;
use roadstead_api::stored::StoredKind;

/// What the server adds to a kind.
pub(crate) trait StoredFeature: StoredKind + web::StoredPages {
    /// The checks of a spec that [`StoredKind::validate`] cannot make, since they depend on the state of the index.
    fn check(&self, context: ApiContext<'_>, name: &str) -> impl Future<Output = ApiResult> + Send;
}
