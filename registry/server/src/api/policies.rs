//! Looks up policies, for the features that name them.

use super::{ApiContext, ApiResult};
use roadstead_index::IndexError;
use roadstead_protocol::access::messages::{FindPolicies, ListPolicies};
use roadstead_protocol::access::policy::Policy;

impl ApiContext<'_> {
    /// At least the wanted policies, whether or not the caller may see them.
    pub(crate) async fn policies(&self, wanted: FindPolicies) -> ApiResult<Vec<(String, Policy)>> {
        match self.index.query(wanted).await {
            // During an upgrade, an index node of the previous release can only list all.
            Err(IndexError::Unsupported { .. }) => Ok(self.index.query(ListPolicies).await?),
            found => Ok(found?),
        }
    }
}
