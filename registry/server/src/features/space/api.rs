//! The API operation that splits the size of a repository into own and shared bytes.

use crate::api::{ApiContext, ApiResult, Handler, missing};
use roadstead_api::image_list::{self as api, SpaceBody};
use roadstead_protocol::image_list::{GetSpace, Space};

impl Handler for api::GetSpace {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<SpaceBody> {
        let found = context.query(GetSpace { repository: self.repository.clone(), last: self.last }).await?;
        let Space { own, shared, next } =
            found.ok_or_else(|| missing(format!("there is no repository {}", self.repository)))?;
        Ok(SpaceBody { own, shared, next: next.map(|digest| digest.to_string()) })
    }
}
