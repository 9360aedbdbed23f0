//! The past of a repository: the changes of a tag, its tags at a moment, and what was deleted.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::endpoint::endpoints;
use crate::parameters::{LargeLimit, ParameterError, Value};
use roadstead_protocol::changes::{self, Moment, TagAt};
use roadstead_protocol::query::TagChange;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time;

endpoints! {
    /// Lists the changes of a tag, the newest first.
    TagHistory { repository: RepositoryName, tag: Tag, limit: LargeLimit } = GET "history" () -> TagChanges,
        name "api_tag_history", needs Index, about repository;

    /// With `at`, lists the tags as they were at a moment, sorted by name and only with their digests.
    ListTagsAt {
        repository: RepositoryName,
        /// A position of the log, or a time
        at: Moment,
        last: Option<String>,
        limit: LargeLimit,
    } = GET "tags" if "at" () -> PastTagPage,
        name "api_list_tags_at", needs Index, about repository;

    /// Lists the deleted manifests of a repository that can be restored.
    ListDeleted {
        repository: RepositoryName,
        /// The `next` of the previous page
        last: Option<String>,
        limit: LargeLimit,
    } = GET "deleted" () -> DeletedPage,
        name "api_list_deleted", needs Index, about repository;
}

impl Value for Moment {
    fn parse(text: &str) -> Result<Self, ParameterError> {
        const INVALID: &str = "name a moment with ?at=<position or time>, such as 8123 or 2026-01-31T23:59:59Z";
        let moment = text.parse().ok().map(Self::Position).or_else(|| time::parse_end(text).map(Self::Time));
        moment.ok_or(ParameterError::Invalid(INVALID))
    }

    fn text(&self) -> String {
        match self {
            Self::Position(position) => position.to_string(),
            // A time in whole seconds would include all of its second.
            Self::Time(at) => format!("{}.{:03}Z", time::rfc3339(*at).trim_end_matches('Z'), at.0 % 1000),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TagChanges {
    pub changes: Vec<TagChangeBody>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PastTagPage {
    pub repository: String,
    pub tags: Vec<PastTag>,
    pub next: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DeletedPage {
    pub deleted: Vec<DeletedManifestBody>,
    pub next: Option<String>,
}

/// A change of a tag, in its history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TagChangeBody {
    /// The log position of the change, with which it can be undone.
    pub position: u64,
    pub time: String,
    /// Where the tag points since. Absent: it was deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<String>,
    /// As in an event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub who: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
}

impl From<TagChange> for TagChangeBody {
    fn from(change: TagChange) -> Self {
        Self {
            position: change.position,
            time: time::rfc3339(change.time),
            digest: change.digest.map(|digest| digest.to_string()),
            before: change.before.map(|digest| digest.to_string()),
            who: change.who,
            cause: change.cause,
        }
    }
}

/// A tag as it was at a moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PastTag {
    pub tag: String,
    /// Absent: the history of the tag does not go back as far.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
}

impl From<TagAt> for PastTag {
    fn from(tag: TagAt) -> Self {
        Self { tag: tag.tag.to_string(), digest: tag.digest.map(|digest| digest.to_string()) }
    }
}

/// A deleted manifest that can be restored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DeletedManifestBody {
    pub digest: String,
    pub media_type: String,
    pub size: u64,
    /// The log position of the deletion, with which it can be undone.
    pub position: u64,
    pub time: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub who: Option<String>,
    /// Until when it can be restored.
    pub until: String,
}

impl From<changes::DeletedManifest> for DeletedManifestBody {
    fn from(deleted: changes::DeletedManifest) -> Self {
        Self {
            digest: deleted.digest.to_string(),
            media_type: deleted.media_type,
            size: deleted.size,
            position: deleted.position,
            time: time::rfc3339(deleted.time),
            who: deleted.who,
            until: time::rfc3339(deleted.until),
        }
    }
}
