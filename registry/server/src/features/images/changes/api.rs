//! API operations that move tags, delete images, and undo such changes.

mod conditions;
mod history;
mod positions;
mod preview;
mod releases;

use std::collections::BTreeSet;
use std::time::Duration;

use http::StatusCode;
use tokio::time::Instant;

use crate::api::{ApiContext, ApiResult, Handler, RequestOrigin, missing, parse};
use crate::features::images::browse::api::reference_of;
use roadstead_api::events::{EventBody, EventQuery};
use roadstead_api::images::{self as api, Changes, OverrideWriteOnce, TagMoveBody, TagMoves, UndoBody};
use roadstead_api::origin::Origin;
use roadstead_core::api_error::{ApiError, Code, bad_request, forbidden};
use roadstead_core::request_context::denied;
use roadstead_index::IndexError;
use roadstead_protocol::access::caller::Denial;
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::browse::{SearchImages, SearchText, shortened_digest};
use roadstead_protocol::changes::{
    Changed, CheckUndo, DeleteImages, EventCursor, EventOrder, MAX_TAG_MOVES, MountManifest, MoveTags, Promote,
    RESTORE_CAUSE, SkipReason, Skipped, TagMove, Undo,
};
use roadstead_protocol::command::{Command, Condition, Outcome, Refusal};
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;
use roadstead_protocol::query::{GetManifest, GetStatus, Lookup, TagHistory};
use roadstead_types::digest::Digest;
use roadstead_types::image_name::ImageName;
use roadstead_types::message;
use roadstead_types::message::Message;
use roadstead_types::reference::{Reference, Tag};
use roadstead_types::repository_name::RepositoryName;

/// How long one request goes on deleting a large repository. The client repeats it for the rest.
const DELETION_TIMEOUT: Duration = Duration::from_secs(10);

/// The longest name of a release.
const MAX_RELEASE_NAME_CHARS: usize = 100;

impl ApiContext<'_> {
    /// Refuses a deletion by a client if the configuration disables them.
    pub(crate) fn check_deletion(&self) -> Result<(), ApiError> {
        match self.by {
            RequestOrigin::Client(_) | RequestOrigin::Team(_) if !self.config.delete.enabled => {
                let text = message!(
                    "deletion is disabled in this registry (delete.enabled)",
                    "這個 registry 已停用刪除（delete.enabled）"
                );
                Err(ApiError::new(StatusCode::METHOD_NOT_ALLOWED, Code::Unsupported, text))
            }
            _ => Ok(()),
        }
    }

    /// Whether a command must carry the override. Below the feature level that knows it, the role `admin` is enough.
    async fn overrides(&self, write_once: OverrideWriteOnce) -> Result<bool, IndexError> {
        Ok(write_once.0 && self.level().await? >= RELEASE_0_5_LEVEL)
    }

    pub(crate) async fn submit_change(&self, command: Command) -> Result<Changed, ApiError> {
        Box::pin(self.check_uncopied_tags(&command)).await?;

        match self.submit(command).await {
            Err(IndexError::Refused { refusal: Refusal::ChangeFailed { skipped }, .. }) => {
                Err(self.change_failed(skipped).await)
            }
            Err(error) => Err(error.into()),
            Ok(Outcome::Changed(changed)) => Ok(changed),
            Ok(_) => Err(ApiError::new(
                StatusCode::INTERNAL_SERVER_ERROR,
                Code::Denied,
                "the index gave an unexpected reply",
            )),
        }
    }

    /// The digest of an image.
    pub async fn resolve(&self, image: &ImageName) -> Result<Digest, ApiError> {
        let reference = reference_of(image)?;
        if let Reference::Digest(digest) = reference {
            return Ok(digest);
        }
        self.stored_digest(image, reference).await
    }

    /// The digest of a manifest in the repository of `image`, which the error names.
    pub(crate) async fn stored_digest(&self, image: &ImageName, reference: Reference) -> ApiResult<Digest> {
        let repository = image.repository.clone();
        let query = GetManifest { repository, reference, bytes: false, cached_digest: None, allow_stale: false };
        let found = self.query(query).await?.into_option();
        Ok(found.ok_or_else(|| missing(message!("there is no image {image}", "找不到映像檔 {image}")))?.digest)
    }

    /// Where the tag of a move points before it.
    async fn resolve_tag(&self, TagMove { repository, tag, .. }: &TagMove) -> Result<Digest, ApiError> {
        self.resolve(&ImageName { repository: repository.clone(), tag: Some(tag.clone()), digest: None }).await
    }

    /// Refuses a move early that will fail, before its image is mounted. The index checks the same again with the move.
    async fn check_move(&self, tag_move: &TagMove) -> Result<(), ApiError> {
        let TagMove { repository, tag, to, .. } = tag_move;
        let repository = repository.clone();
        let tag = Some(tag.clone());
        let digest = *to;

        let current = self.resolve_tag(tag_move).await;
        if current.as_ref().is_ok_and(|current| Some(*current) != digest) {
            self.precheck(Verb::Overwrite, &repository).await?;
        }

        let is_met = match &tag_move.condition {
            None => true,
            Some(Condition::Matches(wanted)) => current.is_ok_and(|digest| wanted.contains(&digest)),
            Some(_) => current.is_err(),
        };
        let reason = match tag_move.unchanged_since {
            _ if !is_met => SkipReason::ConditionFailed,
            Some(position) if self.has_changed_since(tag_move, position).await => SkipReason::ChangedSince,
            _ => return Ok(()),
        };
        Err(self.change_failed(Box::new(Skipped { repository, tag, digest, reason })).await)
    }

    async fn has_changed_since(&self, tag_move: &TagMove, position: u64) -> bool {
        let query = TagHistory { repository: tag_move.repository.clone(), tag: tag_move.tag.clone(), limit: 1 };
        let newest = self.query(query).await.ok().and_then(Lookup::into_option).unwrap_or_default().pop();
        newest.is_some_and(|change| change.position > position)
    }

    /// The first events of the entry at a position that the caller can see, at most `limit`.
    pub(super) async fn events_at(&self, position: u64, limit: usize) -> Result<Vec<EventBody>, ApiError> {
        let before =
            EventCursor { epoch: self.index.cluster().epoch, position: position.saturating_sub(1), number: u32::MAX };
        let query = EventQuery::new(EventOrder::After(before), Vec::new(), limit);
        let mut events = self.events(&query).await?.items;
        events.retain(|event| event.position == position);
        Ok(events)
    }

    /// Refuses an undo that would delete a new tag, if the configuration disables deletions.
    async fn check_deletion_by(&self, undo: &Undo) -> Result<(), ApiError> {
        let Err(disabled) = self.check_deletion() else { return Ok(()) };
        let events = self.events_at(undo.position, usize::MAX).await?;
        let is_new_tag = |event: &EventBody| {
            let is_undone = undo.repository.as_ref().is_none_or(|only| only.as_str() == event.repository);
            is_undone && event.kind == "tag.set" && event.before.is_none()
        };
        // Without events, the node that answered is behind and cannot tell.
        if events.is_empty() || events.iter().any(is_new_tag) { Err(disabled) } else { Ok(()) }
    }

    /// An image name without the host of this registry, which people paste with it. Any other host is part of the repository's name.
    pub(crate) fn without_own_host<'t>(&self, text: &'t str) -> &'t str {
        let mut origins = self.config.server.public_url.iter().filter_map(|url| Origin::parse(url));
        origins.find_map(|origin| origin.strip_host(text)).unwrap_or(text)
    }

    /// The image that a move names. A digest alone is one of the tag's repository, and its first characters are enough, as events and
    /// pages show them.
    async fn named_image(&self, repository: &RepositoryName, text: &str) -> Result<ImageName, ApiError> {
        let invalid = |error: &dyn std::fmt::Display| bad_request(format!("{text:?}: {error}"));
        let (name, digest) = text.rsplit_once('@').map_or((None, text), |(name, digest)| (Some(name), digest));
        if let Some(digits) = shortened_digest(digest) {
            let named: Option<ImageName> = name.map(str::parse).transpose().map_err(|error| invalid(&error))?;
            let repository = named.map_or_else(|| repository.clone(), |named| named.repository);
            let digest = self.find_digest(&repository, &digits).await?;
            return Ok(ImageName { repository, tag: None, digest: Some(digest) });
        }
        match text.parse() {
            Ok(digest) => Ok(ImageName { repository: repository.clone(), tag: None, digest: Some(digest) }),
            Err(_) => text.parse().map_err(|error| invalid(&error)),
        }
    }

    /// The only digest in a repository that begins with these digits.
    async fn find_digest(&self, repository: &RepositoryName, digits: &str) -> Result<Digest, ApiError> {
        let wanted = SearchText {
            repository: Some(repository.to_string()),
            tag: None,
            digest: Some(digits.to_owned()),
            is_reference: true,
        };

        let mut last = None;
        loop {
            let query = SearchImages { caller: self.caller(), wanted: wanted.clone(), last, limit: 100 };
            let part = self.index.query(query).await?.map_err(denied)?;
            if let Some(hit) = part.items.into_iter().find(|hit| hit.repository == *repository) {
                let several =
                    || bad_request(format!("several images of {repository} begin with {digits}; add more characters"));
                return if let [digest] = hit.digests.as_slice() { Ok(*digest) } else { Err(several()) };
            }

            last = part.next;
            if last.is_none() {
                return Err(missing(format!("no image of {repository} has a digest that begins with {digits}")));
            }
        }
    }

    /// Says why somebody who sees only a part of an entry cannot undo all of it.
    async fn hidden_changes(&self, position: u64) -> Option<ApiError> {
        let seen = self.events_at(position, 1).await.ok()?.pop()?;
        let text = format!(
            "position {position} also changed repositories that you cannot see; to undo only your part, name the repository: {}",
            seen.repository
        );
        Some(forbidden(text))
    }

    /// The image that a tag had before its last change, and where it points now. A tag that was just restored keeps its image, so that
    /// a repeated request does not move it back.
    async fn previous(&self, repository: &RepositoryName, tag: &Tag) -> Result<(Digest, Option<Digest>), ApiError> {
        let query = TagHistory { repository: repository.clone(), tag: tag.clone(), limit: usize::MAX };
        let changes = self.query(query).await?.into_option().unwrap_or_default();
        let current = changes.first().and_then(|change| change.digest);
        let is_restored = changes.first().is_some_and(|change| change.cause.as_deref() == Some(RESTORE_CAUSE));
        if let Some(digest) = current.filter(|_| is_restored) {
            return Ok((digest, current));
        }

        // The change that set the earlier image may have expired. The one after it still names that image.
        let images = changes.iter().flat_map(|change| [change.digest, change.before]);
        let previous = images.flatten().find(|digest| Some(*digest) != current);
        let previous =
            previous.ok_or_else(|| missing(format!("the history of {repository}:{tag} has no earlier image")))?;
        Ok((previous, current))
    }
}

/// The command for one move, and the image that must be mounted before it.
pub(super) async fn parse_move(
    context: &ApiContext<'_>,
    body: &TagMoveBody,
) -> Result<(TagMove, Option<MountManifest>), ApiError> {
    let ImageName { repository, tag: Some(tag), digest: None } = parse(context.without_own_host(&body.tag))? else {
        return Err(bad_request(format!("{:?} is not a tag; write it as team/app:1.4", body.tag)));
    };

    let mut condition = match body.expect.as_deref() {
        None => None,
        Some("none") => Some(Condition::Absent),
        Some(digest) => {
            let digest = match shortened_digest(digest) {
                Some(digits) => context.find_digest(&repository, &digits).await?,
                None => digest.parse().map_err(|error| bad_request(format!("{digest:?}: {error}; or write none")))?,
            };
            Some(Condition::Matches(vec![digest]))
        }
    };

    let mut to = None;
    let mut mount = None;
    match &body.to {
        Some(_) if body.restore => return Err(bad_request("a move has either `to` or `restore`")),
        None if body.restore => {
            let (digest, current) = context.previous(&repository, &tag).await?;
            to = Some(digest);
            let is_unchanged = current.map_or(Condition::Absent, |current| Condition::Matches(vec![current]));
            condition = condition.or(Some(is_unchanged));
        }
        None => {}
        Some(text) => {
            let image = context.named_image(&repository, context.without_own_host(text)).await?;
            let digest = context.resolve(&image).await?;
            to = Some(digest);
            if image.repository != repository {
                mount = Some(MountManifest { repository: repository.clone(), from: image.repository, digest });
            }
        }
    }

    Ok((TagMove { repository, tag, to, condition, unchanged_since: body.unchanged_since }, mount))
}

impl Handler for api::MoveTags {
    async fn handle(self, context: ApiContext<'_>, body: TagMoves) -> ApiResult<Changes> {
        let TagMoves { moves: bodies, partial, release } = body;
        if bodies.is_empty() || bodies.len() > MAX_TAG_MOVES {
            return Err(bad_request(format!("a request has 1 to {MAX_TAG_MOVES} moves")));
        }
        let is_invalid = |name: &String| {
            !(1..=MAX_RELEASE_NAME_CHARS).contains(&name.chars().count()) || name.chars().any(char::is_control)
        };
        if release.as_ref().is_some_and(is_invalid) {
            return Err(bad_request(format!(
                "the name of a release has 1 to {MAX_RELEASE_NAME_CHARS} characters, and no line breaks"
            )));
        }

        let mut moves = Vec::new();
        let mut mounts = Vec::new();
        let mut tags = BTreeSet::new();
        for body in &bodies {
            let (tag_move, mount) = parse_move(&context, body).await?;
            let verb = if tag_move.to.is_some() { Verb::Push } else { Verb::Delete };
            if verb == Verb::Delete {
                context.check_deletion()?;
            }
            context.precheck(verb, &tag_move.repository).await?;
            if !tags.insert((tag_move.repository.clone(), tag_move.tag.clone())) && !partial {
                return Err(bad_request(format!("{} is named twice; a tag can move only once in a request", body.tag)));
            }

            if body.restore
                && tag_move.condition == tag_move.to.map(|to| Condition::Matches(vec![to]))
                && context.resolve_tag(&tag_move).await.ok() == tag_move.to
            {
                continue; // it is restored already
            }

            moves.push(tag_move);
            mounts.extend(mount);
        }

        if moves.is_empty() {
            return Ok(Changes::default());
        }

        if !mounts.is_empty() && !partial {
            for tag_move in &moves {
                context.check_move(tag_move).await?;
            }
        }

        let deleted_in: BTreeSet<_> =
            moves.iter().filter(|one| one.to.is_none()).map(|one| one.repository.clone()).collect();
        let restore = bodies.iter().all(|body| body.restore).then(|| RESTORE_CAUSE.to_owned());
        let cause = release.map(|name| format!("release:{name}")).or(restore);
        let overrides_write_once = context.overrides(self.write_once).await?;
        let moves = MoveTags { moves, partial, cause, overrides_write_once };

        let command =
            if mounts.is_empty() { Command::MoveTags(moves) } else { Command::Promote(Promote { mounts, moves }) };
        let entry = context.submit_change(command).await?;

        let mut changes = Changes::default();
        context.add_changed(&mut changes, entry).await;
        for repository in &deleted_in {
            if context.mirror_of(repository).await.is_some() {
                changes.positions.clear(); // only the mirror sets its tags
                break;
            }
        }
        Ok(changes)
    }
}

/// Adds to the error of a request of several steps what the earlier ones have changed.
fn with_steps_done(mut error: ApiError, done: &str, changes: &Changes) -> ApiError {
    if changes.tags + changes.manifests > 0 {
        let tags = changes.tags;
        let manifests = changes.manifests;
        error.message =
            Message::clauses([error.message, format!("already {done}: {tags} tags, {manifests} manifests").into()]);
    }
    error
}

impl Handler for api::Undo {
    async fn handle(self, context: ApiContext<'_>, body: UndoBody) -> ApiResult<Changes> {
        let repository = body.repository.as_deref().map(parse).transpose()?;
        let overrides_write_once = context.overrides(self.write_once).await?;
        let undo = Undo { position: body.position, repository, overrides_write_once };

        if let RequestOrigin::Client(request) = context.by {
            let check = CheckUndo { caller: request.caller.clone(), undo: undo.clone() };
            if let Err(denial) = context.index.query(check).await? {
                if denial != Denial::Absent {
                    return Err(denied(denial).into());
                }
                if undo.repository.is_none()
                    && let Some(error) = context.hidden_changes(undo.position).await
                {
                    return Err(error);
                }
                // The same as for a position without changes.
                return Err(Refusal::NothingToUndo { position: undo.position }.into());
            }
        }

        context.check_deletion_by(&undo).await?;
        Ok(context.submit_change(Command::Undo(undo)).await?.into())
    }
}

impl Handler for api::DeleteImages {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<Changes> {
        let Self { permanent: api::Permanent(now), write_once, image } = self;
        context.check_deletion()?;
        context.precheck(Verb::Delete, &image.repository).await?;

        let digest = if image.reference().is_some() { Some(context.resolve(&image).await?) } else { None };
        // Undo may be turned on or off during the deletion, so both ends are checked.
        let is_undo_off = || async { context.index.query(GetStatus).await.map(|status| status.policy.undo == 0) };
        let is_final = now || context.has_only_copies(&image.repository).await? || is_undo_off().await?;
        let overrides_write_once = context.overrides(write_once).await?;

        let began = Instant::now();
        let mut changes = Changes::default();
        loop {
            let delete = DeleteImages { repository: image.repository.clone(), digest, now, overrides_write_once };
            let changed = context.submit_change(Command::DeleteImages(delete)).await;
            changes.add(changed.map_err(|error| with_steps_done(error, "deleted", &changes))?);
            if !changes.more || began.elapsed() > DELETION_TIMEOUT {
                if is_final || is_undo_off().await? {
                    changes.positions.clear(); // it cannot be undone
                }
                return Ok(changes);
            }
        }
    }
}
