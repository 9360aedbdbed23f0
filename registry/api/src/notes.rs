//! The notes of repositories and tags.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::endpoint::endpoints;
use crate::retention::RetentionDecisionBody;
use roadstead_protocol::notes::{Deprecation, Notes};
use roadstead_types::image_name::ImageName;
use roadstead_types::repository_name::RepositoryName;

endpoints! {
    /// Returns the description and the deprecations of a repository, and what retention does with a tag.
    GetNotes { image: ImageName } = GET "notes" () -> NotesBody,
        name "api_get_notes", needs Index, about image.repository;

    /// Describes a repository, or deprecates it or some of its tags. Needs the role `push`.
    ChangeNotes { repository: RepositoryName } = PATCH "notes" (NoteChange) -> (),
        name "api_change_notes", needs Index, about repository;
}

/// Changes notes. An absent field stays as it is, and an empty text removes the note.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct NoteChange {
    /// What the repository is for, as plain text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// What clients are told when they pull.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deprecated: Option<String>,
    /// The tags that `deprecated` is about; `*` matches any characters. The default is the whole repository.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tags: Option<String>,
}

/// The notes of a repository.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NotesBody {
    pub description: String,
    pub deprecations: Vec<Deprecation>,
    /// What retention does with the requested tag. Absent if the repository has no retention.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention: Option<RetentionDecisionBody>,
}

impl From<Notes> for NotesBody {
    fn from(notes: Notes) -> Self {
        let retention = notes.decision.map(|decision| {
            RetentionDecisionBody::of(&decision).with_pause(notes.pause_reason.as_ref(), notes.is_over_limit)
        });
        Self { description: notes.description, deprecations: notes.deprecations, retention }
    }
}
