//! The API operation that makes a release.

use http::StatusCode;

use super::images::{move_tags, parse_move};
use super::{ApiContext, ApiResult, json as reply};
use crate::api_error::ApiError;
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::admin_api::images::{Changes, TagMoves};
use roadstead_protocol::admin_api::releases::ReleaseBody;
use roadstead_protocol::changes::MAX_TAG_MOVES;
use roadstead_types::image_name::ImageName;

/// Whether all tags point at their images already.
async fn is_in_place(context: &ApiContext<'_>, moves: &TagMoves) -> Result<bool, ApiError> {
    for body in &moves.moves {
        let (tag_move, _) = parse_move(context, body).await?;
        context.precheck(Verb::Push, &tag_move.repository).await?;
        let tag = ImageName { repository: tag_move.repository, tag: Some(tag_move.tag), digest: None };
        if context.resolve(&tag).await.ok() != tag_move.to {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Points tags at images, all at one position of the log or none. A release that is in place already succeeds without a change, whatever
/// its conditions are, so a client can repeat it.
#[utoipa::path(post, path = "/api/v1/releases", request_body = ReleaseBody, responses((status = 200, body = Changes), (status = 409, description = "A condition has failed, and no tag was moved")))]
pub async fn release(context: ApiContext<'_>, body: ReleaseBody) -> ApiResult {
    let moves = TagMoves::from(body);
    if (1..=MAX_TAG_MOVES).contains(&moves.moves.len()) && is_in_place(&context, &moves).await? {
        return reply(StatusCode::OK, &Changes::default());
    }
    move_tags(context, moves).await
}
