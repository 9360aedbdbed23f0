//! A release as users write it in files, custom resources and requests. Pure.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::endpoint::endpoints;
use crate::images::{Changes, OverrideWriteOnce, TagMoveBody, TagMoves};
use roadstead_config::input::document::{Definition, InKubernetes, not_null};

endpoints! {
    /// Points tags at images, all at one position of the log or none. A release that is in place already only brings new attachments,
    /// whatever its conditions are, so a client can repeat it.
    Release { write_once: OverrideWriteOnce } = POST "releases" (ReleaseBody) -> Changes,
        name "api_release", needs Index, 409 "A condition has failed, and no tag was moved";
}

/// Tags that move at one position of the log, all or none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReleaseBody {
    /// Events and the history show it as the cause `release:<name>`.
    pub name: String,
    /// At most 1,000.
    pub moves: Vec<ReleaseMove>,
}

impl Definition for ReleaseBody {
    const KIND: InKubernetes = InKubernetes::Release;
}

/// An image and the tag to point at it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReleaseMove {
    /// The image, such as `build/api:7f3c` or `build/api@sha256:…`.
    pub from: String,
    /// The tag, such as `prod/api:stable`.
    pub to: String,
    /// The digest at which the tag must point now, or `none` if it must not exist.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    pub expect: Option<String>,
    /// The log position after which the tag must not have been pushed, moved or deleted.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    pub unchanged_since: Option<u64>,
}

impl From<ReleaseBody> for TagMoves {
    fn from(release: ReleaseBody) -> Self {
        let tag_move = |ReleaseMove { from, to, expect, unchanged_since }| TagMoveBody {
            tag: to,
            to: Some(from),
            restore: false,
            expect,
            unchanged_since,
        };
        Self { moves: release.moves.into_iter().map(tag_move).collect(), partial: false, release: Some(release.name) }
    }
}
