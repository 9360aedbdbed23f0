//! Changes of tags and images: commands that move many tags or delete whole images, undo, and the events that tell what changed.
//!
//! These types are a wire format and a disk format. The rules of [`crate::command`] apply.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::content::Condition;
use crate::gate::SecurityEvent;
use crate::is_zero;
use crate::permission::caller::Caller;
use crate::permission::pattern::Pattern;
use roadstead_types::digest::Digest;
use roadstead_types::message;
use roadstead_types::message::Message;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// Points tags at manifests and deletes tags, all in one entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveTags {
    /// At most [`MAX_TAG_MOVES`], each of another tag.
    pub moves: Vec<TagMove>,
    /// Whether to make the moves that are possible. Otherwise all are made or none.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partial: bool,
    /// What caused the change, for the events. `None` means a request of the caller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// Also changes write-once tags, if the caller is allowed to. Needs feature level [`crate::feature_level::RELEASE_0_5_LEVEL`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub overrides_write_once: bool,
}

/// The most moves in one entry.
pub const MAX_TAG_MOVES: usize = 1000;

/// The cause of the events of what comes with a promoted tag: its manifests, and the tags of their attachments. An undo leaves them.
pub const PROMOTION_CAUSE: &str = "promotion";

/// The cause of moves that give tags their previous images.
pub const RESTORE_CAUSE: &str = "restore";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TagMove {
    pub repository: RepositoryName,
    pub tag: Tag,
    /// The manifest of the repository to point at. A deleted one is restored if that is still possible. `None` deletes the tag.
    pub to: Option<Digest>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub condition: Option<Condition>,
    /// The log position after which the tag must not have changed or been pushed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unchanged_since: Option<u64>,
}

/// Gives a manifest of one repository to another one, with the manifests that it lists, its attachments, and all their blobs. No byte
/// is copied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MountManifest {
    pub repository: RepositoryName,
    pub from: RepositoryName,
    pub digest: Digest,
}

/// Moves tags to images of other repositories, all in one entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Promote {
    /// Made before the moves, except those whose moves are all skipped.
    pub mounts: Vec<MountManifest>,
    pub moves: MoveTags,
}

/// Whether a promotion would still bring something, such as a new signature, to a repository that has its image already.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LacksAttachments {
    pub mount: MountManifest,
}

/// Deletes an image with its tags, the manifests that only it lists, and its attachments, or everything in a repository.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteImages {
    pub repository: RepositoryName,
    /// `None` deletes everything in the repository.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<Digest>,
    /// Free the space as soon as possible, also that of images that were deleted before. This cannot be undone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub now: bool,
    /// Also changes write-once tags, if the caller is allowed to. Needs feature level [`crate::feature_level::RELEASE_0_5_LEVEL`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub overrides_write_once: bool,
}

/// Lists the tags of attachments, such as `sha256-<hex>.sig`, that the deletion of an image would delete. Includes those of its platforms.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListAttachedTags {
    pub repository: RepositoryName,
    pub digest: Digest,
    /// Also the other tags of the image.
    #[serde(default)]
    pub with_own: bool,
}

/// Reverts the changes of one entry, as far as nothing has changed them since.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Undo {
    pub position: u64,
    /// Revert only the changes in this repository.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repository: Option<RepositoryName>,
    /// Also changes write-once tags, if the caller is allowed to. Needs feature level [`crate::feature_level::RELEASE_0_5_LEVEL`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub overrides_write_once: bool,
}

/// Whether the caller may undo an entry. Sent before [`Undo`], so that others cannot fill the log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CheckUndo {
    pub caller: Caller,
    pub undo: Undo,
}

/// What a command of this module changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Changed {
    /// The log position of the entry, with which it can be undone.
    pub position: u64,
    /// The number of tags that were set or deleted.
    pub tags: u64,
    /// The number of manifests that were added, deleted or restored.
    pub manifests: u64,
    /// The number of changes that were not made.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub skipped: u64,
    /// The first of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub skips: Vec<Skipped>,
    /// Whether a limit was reached, so that the command must be repeated for the rest.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub more: bool,
    /// What gates in the mode `Warn` would refuse. The registry process adds these to the reply.
    #[serde(skip)]
    pub warnings: Vec<Message>,
}

/// The most skipped changes that a reply names. Replies are stored for some minutes.
pub const MAX_REPORTED_SKIPS: usize = 32;

impl Changed {
    /// Records a change that was not made.
    pub fn skip(&mut self, skipped: Skipped) {
        self.skipped += 1;
        if self.skips.len() < MAX_REPORTED_SKIPS {
            self.skips.push(skipped);
        }
    }
}

/// A change that was not made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Skipped {
    pub repository: RepositoryName,
    /// The tag, or else the manifest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tag: Option<Tag>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<Digest>,
    pub reason: SkipReason,
}

impl Skipped {
    /// The tag or the manifest, as in the name of an image.
    pub fn name(&self) -> String {
        match (&self.tag, &self.digest) {
            (Some(tag), _) => format!("{}:{tag}", self.repository),
            (None, Some(digest)) => format!("{}@{digest}", self.repository),
            (None, None) => self.repository.to_string(),
        }
    }
}

/// Why a change was not made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{}", self.message())]
pub enum SkipReason {
    ChangedSince,
    /// The change is from before the feature level, and older changes of the tag are no longer stored.
    BeforeUnknown,
    ConditionFailed,
    TagUnknown,
    ManifestUnknown {
        digest: Digest,
    },
    /// The manifest was deleted too long ago or permanently, or one of its parts was.
    Gone {
        digest: Digest,
    },
    Spared(crate::image_list::SpareReason),
}

impl SkipReason {
    pub fn message(&self) -> Message {
        match self {
            Self::ChangedSince => message!("it has changed since", "它之後又被變更過"),
            Self::BeforeUnknown => message!("what it was before is no longer known", "已無法得知它先前的狀態"),
            Self::ConditionFailed => message!("its condition failed", "不符合它的條件"),
            Self::TagUnknown => message!("there is no such tag", "找不到這個標籤"),
            Self::ManifestUnknown { digest } => {
                message!("the manifest {digest} is not in the repository", "資訊清單 {digest} 不在儲存庫中")
            }
            Self::Gone { digest } => message!("{digest} cannot be restored any more", "{digest} 已無法還原"),
            Self::Spared(reason) => reason.message(),
        }
    }
}

/// The place of an event in the order of all events: the epoch of the cluster, the log position, and the number of the event in its entry.
/// It identifies the event, and a list can continue after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EventCursor {
    pub epoch: u64,
    pub position: u64,
    pub number: u32,
}

impl EventCursor {
    /// The cursor after which a list begins with this event.
    #[must_use]
    pub const fn predecessor(self) -> Self {
        match self.number.checked_sub(1) {
            Some(number) => Self { number, ..self },
            None => Self { position: self.position.saturating_sub(1), number: u32::MAX, ..self },
        }
    }
}

impl fmt::Display for EventCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.epoch, self.position, self.number)
    }
}

/// The text is not a cursor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not the cursor of an event; use one from a response, such as 1.8123.0")]
pub struct EventCursorError;

impl FromStr for EventCursor {
    type Err = EventCursorError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        fn number<N: FromStr>(text: Option<&str>) -> Result<N, EventCursorError> {
            // `parse` accepts a sign, too.
            let digits = text.filter(|text| text.bytes().all(|byte| byte.is_ascii_digit())).ok_or(EventCursorError)?;
            digits.parse().map_err(|_| EventCursorError)
        }
        let mut parts = text.split('.');
        let cursor =
            Self { epoch: number(parts.next())?, position: number(parts.next())?, number: number(parts.next())? };
        if parts.next().is_some() { Err(EventCursorError) } else { Ok(cursor) }
    }
}

impl Serialize for EventCursor {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for EventCursor {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

/// A change of a tag or a manifest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    pub cursor: EventCursor,
    pub time: Time,
    /// The subject of the caller. `None` means anonymous.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub who: Option<String>,
    pub repository: RepositoryName,
    pub change: EventChange,
    /// What caused the change, such as `undo:8123`. `None` means a request of the caller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventChange {
    ManifestPushed { digest: Digest },
    ManifestDeleted { digest: Digest },
    TagSet { tag: Tag, digest: Digest, before: Option<Digest> },
    TagDeleted { tag: Tag, before: Option<Digest> },
    Security(Box<SecurityEvent>),
}

/// Lists events. Events in repositories that the caller cannot pull are left out.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListEvents {
    /// `None` for an administrator on the host.
    pub caller: Option<Caller>,
    pub order: EventOrder,
    /// Only events in repositories that match one of these. Empty means all.
    pub repositories: Vec<Pattern>,
    pub limit: usize,
    /// Whether to list [`EventChange::Security`], too.
    #[serde(default)]
    pub with_security: bool,
    /// Only events with this cause.
    #[serde(default)]
    pub cause: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventOrder {
    /// The oldest first, after this event.
    After(EventCursor),
    /// The newest first, before this event. `None` starts with the latest.
    Before(Option<EventCursor>),
}

/// The answer to [`ListEvents`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventPage {
    Events {
        items: Vec<Event>,
        /// Where the next page starts. In ascending order, it is always given, and later events follow it.
        next: Option<EventCursor>,
        /// Whether there may be more events now.
        more: bool,
    },
    /// Events after the cursor were removed, or it is from before a restore. The list can start again after `oldest`, which is before all
    /// stored events, or after `latest`.
    Gone { oldest: EventCursor, latest: EventCursor },
}

/// The position of the newest event.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetLatestEvent;

/// The cursors before all stored events and of the newest one. Unlike [`GetLatestEvent`], it is never answered from a stale state.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GetEventRange;

/// The tags of a repository as they were right after a log position, in byte order, after `last`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListTagsAt {
    pub repository: RepositoryName,
    pub at: Moment,
    pub last: Option<String>,
    pub limit: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Moment {
    Position(u64),
    Time(Time),
}

/// A tag as it was at a moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TagAt {
    pub tag: Tag,
    /// `None` means that it is unknown: the history of the tag does not go back as far.
    pub digest: Option<Digest>,
}

/// The answer to [`ListTagsAt`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TagsAt {
    pub items: Vec<TagAt>,
    /// The tag after which the next page starts. `None` means that this is the last one.
    pub next: Option<String>,
}

/// Deleted manifests that can be restored, ordered by digest, after `last`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListDeleted {
    pub repository: RepositoryName,
    pub last: Option<Digest>,
    pub limit: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletedManifest {
    pub digest: Digest,
    pub media_type: String,
    pub size: u64,
    /// The log position of the deletion.
    pub position: u64,
    pub time: Time,
    pub who: Option<String>,
    /// Until when it can be restored.
    pub until: Time,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_is_read_as_it_is_written() {
        let cursor = EventCursor { epoch: 3, position: 8123, number: 7 };
        assert_eq!(cursor.to_string(), "3.8123.7");
        assert_eq!("3.8123.7".parse(), Ok(cursor));
        for wrong in ["", "3", "3.8123", "3.8123.", "3.8123.7.1", "3.-1.0", "3.+1.0", " 3.1.0", "3.1.4294967296"] {
            assert_eq!(wrong.parse::<EventCursor>(), Err(EventCursorError), "{wrong:?}");
        }
    }
}
