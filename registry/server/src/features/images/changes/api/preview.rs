//! The API operation that says which tags a change would delete or move, which of them are write-once, and what it frees.

use std::collections::{BTreeMap, BTreeSet};

use http::StatusCode;

use super::parse_move;
use crate::api::{ApiContext, ApiResult, Handler, parse};
use roadstead_api::events::EventBody;
use roadstead_api::images::{TagMoveBody, UndoBody};
use roadstead_api::preview::{self as api, MAX_NAMED_ITEMS, PlannedChange, Preview, WriteOnceTag};
use roadstead_api::statistics::GetSpace;
use roadstead_core::api_error::ApiError;
use roadstead_index::IndexError;
use roadstead_protocol::access::messages::FindPolicies;
use roadstead_protocol::access::pattern::{Pattern, matches_glob};
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::changes::{ListAttachedTags, MAX_TAG_MOVES, PROMOTION_CAUSE};
use roadstead_protocol::query::ListTags;
use roadstead_protocol::statistics::{Freed, GetFreed, PermanentDeletion, PlanPermanentDeletion};
use roadstead_types::digest::Digest;
use roadstead_types::image_name::ImageName;
use roadstead_types::reference::Reference;
use roadstead_types::repository_name::RepositoryName;

const TAGS_PER_QUERY: usize = 1000;

/// The tags that a change affects in each repository, and whether it deletes them.
type Affected = BTreeMap<RepositoryName, Vec<(String, bool)>>;

impl ApiContext<'_> {
    /// What a change would take away now.
    pub async fn preview(&self, change: &PlannedChange) -> Result<Preview, ApiError> {
        let mut preview = Preview::default();
        let affected = match change {
            PlannedChange::Delete(image) => self.affected_by_deletion(parse(image)?).await?,
            PlannedChange::Moves(moves) => self.affected_by_moves(moves).await?,
            PlannedChange::Undo(undo) => {
                let events = self.events_to_undo(undo).await?;
                preview.restored_count = events.iter().filter(|event| event.is_deletion()).count();
                self.affected_by_undo(events).await?
            }
        };
        if affected.is_empty() {
            return Ok(preview);
        }

        for (repository, tags) in affected {
            // The index refuses the change to others, and the names of policies are not for them.
            let may_override = self.rights(&repository).await?.has(Verb::Admin);
            let policies = self.policies(FindPolicies::WriteOnceIn(repository.clone())).await?;
            let mut patterns = Vec::new();
            for (name, policy) in policies.iter().filter(|_| may_override) {
                let entries = policy.write_once.iter().filter(|entry| entry.applies_to(repository.as_str()));
                patterns.extend(entries.flat_map(|entry| &entry.tags).map(|pattern| (name, pattern)));
            }

            for (tag, deleted) in tags {
                let policy = patterns.iter().find(|(_, pattern)| matches_glob(pattern, &tag));
                let tag = format!("{repository}:{tag}");
                if let Some((policy, _)) = policy {
                    preview.write_once_count += 1;
                    preview.write_once.push(WriteOnceTag { tag: tag.clone(), policy: (*policy).clone(), deleted });
                }

                if deleted {
                    preview.deleted_count += 1;
                    preview.deleted.push(tag.clone());
                    preview.deleted.truncate(MAX_NAMED_ITEMS);
                }

                preview.tag_count += 1;
                preview.tags.push(tag);
                preview.tags.truncate(MAX_NAMED_ITEMS);
                preview.write_once.truncate(MAX_NAMED_ITEMS);
            }
        }

        Ok(preview)
    }

    /// What the deletion of an image or a whole repository would free.
    async fn freed_by(self, name: ImageName) -> ApiResult<Option<Freed>> {
        if name.reference().is_none() {
            let space =
                self.call(GetSpace { repository: [Pattern::exactly(&name.repository)].into(), last: None }, ()).await?;
            return Ok(Some(Freed { bytes: space.total.own, partial: space.next.is_some() }));
        }

        let digest = match self.find_image(&name, None).await {
            Err(error) if error.status == StatusCode::NOT_FOUND => return Ok(None),
            found => found?.summary.digest,
        };

        let images = vec![(name.repository, Reference::Digest(digest))];
        Ok(Some(self.index.query(GetFreed { images, caller: self.caller() }).await?))
    }

    /// What the permanent deletion of an image or a whole repository would do. The image may be deleted already.
    async fn permanent_deletion(self, name: ImageName) -> ApiResult<Option<PermanentDeletion>> {
        let digest = if name.digest.is_none() && name.tag.is_some() {
            let Some(digest) = self.current(&name).await? else { return Ok(None) };
            Some(digest)
        } else {
            name.digest
        };

        let query = PlanPermanentDeletion { repository: name.repository, digest, caller: self.caller() };
        match self.index.query(query).await {
            // During an upgrade, an index node of the previous release cannot tell.
            Err(IndexError::Unsupported { .. }) => Ok(None),
            found => Ok(found?),
        }
    }

    /// Where a tag points. `None` if it does not exist.
    pub(crate) async fn current(&self, tag: &ImageName) -> Result<Option<Digest>, ApiError> {
        match self.resolve(tag).await {
            Err(error) if error.status == StatusCode::NOT_FOUND => Ok(None),
            found => found.map(Some),
        }
    }

    async fn all_tags(&self, repository: &RepositoryName) -> Result<Vec<String>, ApiError> {
        let mut found: Vec<String> = Vec::new();
        loop {
            let query = ListTags { repository: repository.clone(), last: found.last().cloned(), limit: TAGS_PER_QUERY };
            let Some(page) = self.query(query).await? else { return Ok(found) };
            found.extend(page.items.iter().map(ToString::to_string));
            if !page.more {
                return Ok(found);
            }
        }
    }

    /// The tags that are deleted with an image: its own, and those of its signatures and other attachments.
    async fn deleted_tags(&self, repository: &RepositoryName, digest: Digest) -> Result<Vec<String>, ApiError> {
        match self.index.query(ListAttachedTags { repository: repository.clone(), digest, with_own: true }).await {
            // During an upgrade, an index node of the previous release cannot tell.
            Err(IndexError::Unsupported { .. }) => Ok(Vec::new()),
            tags => Ok(tags?.iter().map(ToString::to_string).collect()),
        }
    }

    async fn affected_by_deletion(&self, name: ImageName) -> Result<Affected, ApiError> {
        let tags = if name.reference().is_some() {
            let image = match self.image(&name, None).await {
                // It can still be deleted permanently.
                Err(error) if error.status == StatusCode::NOT_FOUND => return Ok(Affected::new()),
                image => image?,
            };

            let mut tags = image.tags;
            let known = BTreeSet::from_iter(tags.clone());
            let deleted = self.deleted_tags(&name.repository, parse(&image.summary.digest)?).await?;
            tags.extend(deleted.into_iter().filter(|tag| !known.contains(tag)));
            tags
        } else {
            self.all_tags(&name.repository).await?
        };

        Ok([(name.repository, tags.into_iter().map(|tag| (tag, true)).collect())].into())
    }

    async fn affected_by_moves(&self, moves: &[TagMoveBody]) -> Result<Affected, ApiError> {
        let mut affected = Affected::new();
        for body in moves.iter().take(MAX_TAG_MOVES) {
            let (tag_move, _) = parse_move(self, &TagMoveBody { expect: None, ..body.clone() }).await?;
            let name = tag_move.tag.to_string();
            let deleted = tag_move.to.is_none();
            let tag = ImageName { repository: tag_move.repository, tag: Some(tag_move.tag), digest: None };
            if self.current(&tag).await?.is_some_and(|current| Some(current) != tag_move.to) {
                affected.entry(tag.repository).or_default().push((name, deleted));
            }
        }
        Ok(affected)
    }

    async fn events_to_undo(&self, undo: &UndoBody) -> Result<Vec<EventBody>, ApiError> {
        let mut events = match self.events_at(undo.position, usize::MAX).await {
            // There is nothing to undo where the events have expired.
            Err(error) if error.status == StatusCode::GONE => Vec::new(),
            events => events?,
        };
        events.retain(|event| {
            undo.repository.as_ref().is_none_or(|only| *only == event.repository)
                && event.cause.as_deref() != Some(PROMOTION_CAUSE)
                && event.security.is_none()
        });
        Ok(events)
    }

    async fn affected_by_undo(&self, events: Vec<EventBody>) -> Result<Affected, ApiError> {
        let mut affected = Affected::new();
        for event in events {
            let (Some(name), Some(digest)) = (&event.tag, &event.digest) else { continue };
            let tag = parse(&event.image())?;
            if self.current(&tag).await?.is_some_and(|current| current.to_string() == *digest) {
                affected.entry(tag.repository).or_default().push((name.clone(), event.before.is_none()));
            }
        }
        Ok(affected)
    }
}

impl Handler for api::PreviewChange {
    async fn handle(self, context: ApiContext<'_>, change: PlannedChange) -> ApiResult<Preview> {
        let mut preview = context.preview(&change).await?;
        if let PlannedChange::Delete(image) = &change {
            preview.freed = context.freed_by(parse(image)?).await?;
            preview.permanent = context.permanent_deletion(parse(image)?).await?;
        }
        Ok(preview)
    }
}
