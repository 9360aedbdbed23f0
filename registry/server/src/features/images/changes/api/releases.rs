//! The API operation that makes a release.

use http::StatusCode;

use super::parse_move;
use crate::api::{ApiContext, ApiResult, Handler};
use roadstead_api::images::{Changes, MoveTags, TagMoveBody, TagMoves};
use roadstead_api::releases::{self as api, ReleaseBody};
use roadstead_core::api_error::ApiError;
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::browse::shortened_digest;
use roadstead_protocol::changes::{LacksAttachments, MAX_TAG_MOVES};
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;
use roadstead_protocol::query::TagHistory;
use roadstead_types::digest::Digest;
use roadstead_types::image_name::ImageName;
use roadstead_types::reference::Reference;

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

/// Whether the source of a move that is in place has attachments that its target lacks. A source that is gone has none.
async fn lacks_attachments(context: &ApiContext<'_>, body: &TagMoveBody) -> Result<bool, ApiError> {
    let find = async {
        let (_, Some(mount)) = parse_move(context, body).await? else { return Ok(false) };
        // This authorizes the caller for the source, which the query below does not.
        let source = ImageName { repository: mount.from.clone(), tag: None, digest: Some(mount.digest) };
        context.stored_digest(&source, Reference::Digest(mount.digest)).await?;
        Ok::<_, ApiError>(context.index.query(LacksAttachments { mount }).await?)
    };
    match find.await {
        Err(error) if error.status == StatusCode::NOT_FOUND => Ok(false),
        result => result,
    }
}

/// The moves of a release that is in place which must be repeated, because their images have been signed since.
async fn moves_to_repeat(context: &ApiContext<'_>, moves: Vec<TagMoveBody>) -> Result<Vec<TagMoveBody>, ApiError> {
    let mut repeated = Vec::new();
    if context.level().await? < RELEASE_0_5_LEVEL {
        return Ok(repeated);
    }

    for TagMoveBody { tag, to, .. } in moves {
        let body = TagMoveBody { tag, to, ..TagMoveBody::default() };
        if lacks_attachments(context, &body).await? {
            // The repetition must not undo a move that happens meanwhile.
            let current = context.resolve_tag(&parse_move(context, &body).await?.0).await?;
            repeated.push(TagMoveBody { expect: Some(current.to_string()), ..body });
        }
    }
    Ok(repeated)
}

impl Handler for api::Release {
    async fn handle(self, context: ApiContext<'_>, body: ReleaseBody) -> ApiResult<Changes> {
        let mut moves = TagMoves::from(body);
        if (1..=MAX_TAG_MOVES).contains(&moves.moves.len()) && is_in_place(&context, &moves).await? {
            moves.moves = moves_to_repeat(&context, moves.moves).await?;
            if moves.moves.is_empty() {
                return Ok(Changes::default());
            }
        }
        MoveTags { write_once: self.write_once }.handle(context, moves).await
    }
}
