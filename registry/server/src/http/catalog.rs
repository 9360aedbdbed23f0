//! `/v2/_catalog`: the repositories in order, in pages.

use http::Response;
use serde::Serialize;

use super::response::{self, HandlerResult};
use super::{HandlerContext, pagination};
use crate::http::action::PageRequest;
use roadstead_types::repository_name::RepositoryName;

#[derive(Serialize)]
struct Catalog {
    repositories: Vec<RepositoryName>,
}

pub async fn list(call: &HandlerContext, page: &PageRequest) -> HandlerResult {
    let limit = pagination::page_size(page);
    let repositories = call.context.repositories(page.last.clone(), limit).await?;
    let mut builder = Response::builder();
    if let (true, Some(last)) = (repositories.more, repositories.items.last()) {
        builder = pagination::add_next_link(builder, "/v2/_catalog", &[], limit, last.as_str());
    }
    response::json(builder, "application/json", &Catalog { repositories: repositories.items })
}
