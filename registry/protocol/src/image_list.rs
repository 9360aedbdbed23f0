//! The images of a repository as people work with them: a sorted list, and the deletion of many at once.
//!
//! [`DeleteSelected`] is a wire format and a disk format. The rules of [`crate::command`] apply.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::browse::ImageSummary;
use crate::permission::caller::Caller;
use crate::permission::pattern::matches_glob;
use roadstead_types::digest::Digest;
use roadstead_types::message;
use roadstead_types::message::Message;
use roadstead_types::reference::{Tag, as_tag};
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// The order of a list of images, the highest value first. Equal images are sorted by their push. The number is stored on disk.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    Serialize,
    Deserialize,
    strum::EnumString,
    strum::IntoStaticStr,
    strum::VariantArray,
)]
#[strum(serialize_all = "lowercase", ascii_case_insensitive, const_into_str)]
#[repr(u8)]
pub enum ImageOrder {
    #[default]
    Pushed = 1,
    Version = 2,
    Pulled = 3,
    Size = 4,
}

/// Which images of a repository are meant. Platforms of other images and attachments count only if they have a tag of their own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ImageFilter {
    /// Those with a tag that matches a pattern, in which `*` stands for any characters.
    Tags(String),
    /// Those with a tag that contains a text, in any case.
    Containing(String),
    Untagged,
}

/// Enough for a `*` around each character of the longest tag. A longer pattern would only take time.
const MAX_FILTER_BYTES: usize = 257;

impl ImageFilter {
    /// Reads the text of a search field.
    pub fn typed(text: &str) -> Self {
        match text.trim() {
            "" => Self::Tags("*".into()),
            pattern if pattern.contains('*') => Self::Tags(as_tag(pattern)),
            text => Self::Containing(as_tag(text)),
        }
    }

    pub fn matches(&self, tag: &str) -> bool {
        match self {
            Self::Tags(pattern) => pattern.len() <= MAX_FILTER_BYTES && matches_glob(pattern, tag),
            Self::Containing(text) => {
                tag.as_bytes().windows(text.len().max(1)).any(|part| part.eq_ignore_ascii_case(text.as_bytes()))
            }
            Self::Untagged => false,
        }
    }

    /// Whether some tags match, and others do not.
    pub fn is_pattern(&self) -> bool {
        *self != Self::Untagged && *self != Self::typed("")
    }
}

/// Lists the images of a repository.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListImages {
    pub repository: RepositoryName,
    pub filter: ImageFilter,
    pub order: ImageOrder,
    /// The `next` of the previous page.
    pub last: Option<Vec<u8>>,
    pub limit: usize,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageList {
    pub images: Vec<ListedImage>,
    pub next: Option<Vec<u8>>,
    /// The number of images on all pages.
    pub matching: u64,
    /// Of the whole repository. `None` until the index has ranked all images.
    pub counts: Option<ImageCounts>,
    pub bytes: u64,
    /// The repository is too large to be examined as a whole, so images may be missing.
    pub is_partial: bool,
}

/// Also a disk format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageCounts {
    pub tagged: u64,
    pub untagged: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedImage {
    pub summary: ImageSummary,
    /// Those that match the filter first, and then the highest version.
    pub tags: Vec<ListedTag>,
    pub has_more_tags: bool,
    /// When it was first pushed to the repository, and by whom.
    pub pushed: Time,
    pub who: Option<String>,
    pub pulled: Option<Time>,
    pub is_running: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedTag {
    pub tag: Tag,
    pub is_write_once: bool,
    /// When retention has announced to delete it.
    pub expires: Option<Time>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored: Option<Restoration>,
}

/// The change that gave a tag back an image that it had before.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restoration {
    pub time: Time,
    pub who: Option<String>,
}

/// Finds what a deletion would do now.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PlanDeletion {
    pub repository: RepositoryName,
    pub filter: ImageFilter,
    /// Only these images. `None` means all that match.
    pub digests: Option<BTreeSet<Digest>>,
    /// Only tags that were last pushed or moved before this time, or untagged images that were last pushed before it. Without it,
    /// untagged images must be older than the grace period. Unless `keeps_images` is set, an image must not have been pulled since
    /// either; for untagged images, the default is 30 days.
    pub before: Option<Time>,
    pub keeps_images: bool,
    /// Repositories that it cannot pull do not count for the freed bytes. `None` is an administrator on the host.
    #[serde(default)]
    pub caller: Option<Caller>,
    /// The time of the state stands still while nothing is written.
    pub now: Time,
    /// Makes it the plan of one step, which stops at the first match that remains. It begins at this place, which is empty or an earlier
    /// `next_start`, and goes once around the repository. `None` counts all that remains.
    #[serde(default)]
    pub step_start: Option<Vec<u8>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletionPlan {
    /// What [`DeleteSelected`] can delete in one entry.
    pub selected: Vec<Selected>,
    /// The number of further tags or untagged images that match.
    pub remaining: u64,
    /// Where the next step finds them first.
    #[serde(default)]
    pub next_start: Vec<u8>,
    /// See [`ImageList::is_partial`].
    pub is_partial: bool,
    /// The number of selected images that would go.
    pub images: u64,
    /// The size of the blobs that no manifest of any repository would need any more.
    pub freed_bytes: u64,
    /// The blobs that only other repositories would still need, with their sizes. They stay in the index node.
    #[serde(skip)]
    pub shared: Vec<(Digest, u64)>,
    /// The number of tags or untagged images that match and stay, and the first of them.
    pub spared_count: u64,
    pub spared: Vec<(Selected, SpareReason)>,
    /// The number of images that stay because of a recent pull, or because they are untagged and younger than the grace period.
    #[serde(default)]
    pub recent: u64,
    pub can_undo: bool,
    /// Clusters that used the repository and have stopped reporting.
    pub silent_clusters: Vec<String>,
}

/// A tag, or an untagged image.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selected {
    pub digest: Digest,
    /// With the log position of its last push.
    pub tag: Option<(Tag, u64)>,
}

/// Why something that was selected is not deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema, thiserror::Error)]
#[serde(rename_all = "camelCase")]
#[error("{}", self.message())]
pub enum SpareReason {
    Running,
    WriteOnce,
    Unknown,
}

impl SpareReason {
    pub fn message(&self) -> Message {
        match self {
            Self::Running => message!("a workload uses its image", "有工作負載正在使用它的映像檔"),
            Self::WriteOnce => message!("it is write-once", "它不可變更"),
            Self::Unknown => message!(
                "its image has too many parts or uses to tell whether it runs",
                "它的映像檔組成或使用記錄太多，無法判斷是否正在執行"
            ),
        }
    }
}

/// Deletes tags and untagged images in one entry, except those that have changed or have a [`SpareReason`] by then.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteSelected {
    pub repository: RepositoryName,
    /// At most [`MAX_SELECTED`].
    pub selected: Vec<Selected>,
    /// Whether an image stays when it loses its last tag.
    pub keeps_images: bool,
}

pub const MAX_SELECTED: usize = 1000;
