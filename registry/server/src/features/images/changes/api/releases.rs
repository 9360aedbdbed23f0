//! The API operation that makes a release.

use http::StatusCode;

use super::parse_move;
use crate::api::{ApiContext, ApiResult, Handler};
use roadstead_api::images::{Changes, MoveTags, TagMoveBody, TagMoves};
use roadstead_api::releases::{self as api, ReleaseBody};
use roadstead_core::api_error::ApiError;
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::browse::shortened_digest;
use roadstead_protocol::changes::MAX_TAG_MOVES;
use roadstead_protocol::query::TagHistory;
use roadstead_types::digest::Digest;
use roadstead_types::image_name::ImageName;

/// The image that a tag had when it was deleted.
async fn before_deletion(context: &ApiContext<'_>, text: &str) -> Option<Digest> {
    let ImageName { repository, tag, digest: None } = text.parse().ok()? else { return None };
    let last = context.query(TagHistory { repository, tag: tag?, limit: 1 }).await.ok()?.into_option()?.pop()?;
    last.before.filter(|_| last.digest.is_none())
}

/// Whether a tag points at the image of a move. That is also known if the source has been deleted since.
async fn is_moved(context: &ApiContext<'_>, body: &TagMoveBody) -> Result<bool, ApiError> {
    // The conditions do not count, and may name images that are gone.
    let tag_only = TagMoveBody { tag: body.tag.clone(), ..TagMoveBody::default() };
    let (tag_move, _) = parse_move(context, &tag_only).await?;
    context.precheck(Verb::Push, &tag_move.repository).await?;
    let Ok(current) = context.resolve_tag(&tag_move).await else {
        return Ok(false);
    };
    match parse_move(context, &TagMoveBody { to: body.to.clone(), ..tag_only }).await {
        Ok((tag_move, _)) => Ok(tag_move.to == Some(current)),
        Err(error) if error.status == StatusCode::NOT_FOUND => {
            let source = context.without_own_host(body.to.as_deref().unwrap_or_default());
            Ok(match source.rsplit('@').next().and_then(shortened_digest) {
                Some(digits) => current.to_string().starts_with(&format!("sha256:{digits}")),
                None => before_deletion(context, source).await == Some(current),
            })
        }
        Err(error) => Err(error),
    }
}

/// Whether all tags point at their images already.
async fn is_in_place(context: &ApiContext<'_>, moves: &TagMoves) -> Result<bool, ApiError> {
    for body in &moves.moves {
        if !is_moved(context, body).await? {
            return Ok(false);
        }
    }
    Ok(true)
}

impl Handler for api::Release {
    async fn handle(self, context: ApiContext<'_>, body: ReleaseBody) -> ApiResult<Changes> {
        let moves = TagMoves::from(body);
        if (1..=MAX_TAG_MOVES).contains(&moves.moves.len()) && is_in_place(&context, &moves).await? {
            return Ok(Changes::default());
        }
        MoveTags { write_once: self.write_once }.handle(context, moves).await
    }
}
