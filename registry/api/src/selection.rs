//! The deletion of many tags or images of a repository in one step, and its preview.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::endpoint::endpoints;
use crate::images::Changes;
use crate::parameters::Only;
use roadstead_config::input::document::not_null;
use roadstead_protocol::image_list::SpareReason;
use roadstead_types::repository_name::RepositoryName;

endpoints! {
    /// Says what the deletion of a selection would delete, spare and free. Changes nothing, but needs the permission to delete.
    PreviewSelection { repository: RepositoryName } = POST "selection/preview" (Selection) -> SelectionPreview,
        name "api_preview_selection", needs Index, about repository;

    /// Deletes up to 1,000 tags or untagged images in one step, which one undo reverts. Spares write-once tags and what runs.
    DeleteSelection { repository: Only<RepositoryName> } = POST "selection/delete" (Selection) -> Changes,
        name "api_delete_selection", needs Index, about repository.0, 409 "The selection is no longer that of `expect`";
}

/// Tags or untagged images. It has exactly one of `tags`, `containing` and `untagged`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Selection {
    /// The tags that match this pattern, such as `pr-*`.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    pub tags: Option<String>,
    /// The tags that contain this text, in any case.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    pub containing: Option<String>,
    /// The images without a tag.
    pub untagged: bool,
    /// Only of these images, at most 1,000.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    pub digests: Option<Vec<String>>,
    /// Only what was last pushed, moved or pulled before this time, in RFC 3339. Pulls do not count with `keepImages`. For `untagged`,
    /// the default is `reclaim.grace_seconds` ago for pushes, which spares the platforms of a running push, and 30 days ago for pulls.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    pub before: Option<String>,
    /// Keep an image that loses its last tag. Otherwise it is deleted with its platforms and attachments.
    pub keep_images: bool,
    /// Delete only if the preview still has this `fingerprint`.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    pub expect: Option<String>,
}

/// What the deletion of a selection would do now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SelectionPreview {
    /// The tags, or the digests of the untagged images.
    pub deletes: Vec<String>,
    /// The number of images that would go.
    pub images: u64,
    /// What garbage collection would free after the undo window and the grace period, unless a backup still has it.
    pub freed_bytes: u64,
    /// The number of matches that would stay, and the first 1,000 of them.
    pub spared_count: u64,
    pub spared: Vec<Spared>,
    /// The number of images that stay in addition, because they were pulled recently, or are too new for a selection without `before`.
    #[serde(default)]
    pub recent: u64,
    /// The number of further matches, which need another step.
    pub remaining: u64,
    /// The repository is too large to be examined as a whole, so more may match.
    pub partial: bool,
    pub undoable: bool,
    /// Clusters that used the repository and have stopped reporting. What they have started since is not spared.
    pub silent_clusters: Vec<String>,
    pub fingerprint: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Spared {
    /// A tag or a digest.
    pub name: String,
    pub reason: SpareReason,
}
