//! What a registry has, and how that changes: the two lists that followers and exports read.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::permission::caller::Caller;
use crate::permission::pattern::Pattern;
use crate::retention::attached_to;
use roadstead_types::digest::Digest;
use roadstead_types::reference::{Reference, Tag};
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// What the tags of attachments begin with.
pub const ATTACHMENT_PREFIX: &str = "sha256-";
const MAX_REGISTRY_ID_BYTES: usize = 64;

/// A state of a registry: that after a log entry with events.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(into = "String", try_from = "String")]
pub struct Checkpoint {
    pub registry: String,
    pub epoch: u64,
    pub position: u64,
    /// After a volume was rolled back, another entry has the same position.
    pub time: Time,
}

impl Checkpoint {
    pub fn is_before(&self, other: &Self) -> bool {
        self.registry == other.registry && (self.epoch, self.position) < (other.epoch, other.position)
    }
}

impl fmt::Display for Checkpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}.{}", self.registry, self.epoch, self.position, self.time.0)
    }
}

impl From<Checkpoint> for String {
    fn from(checkpoint: Checkpoint) -> Self {
        checkpoint.to_string()
    }
}

impl TryFrom<String> for Checkpoint {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        const WRONG: &str = "not a checkpoint; use one from a response";
        let mut parts = text.rsplitn(4, '.');
        let mut number = || parts.next().and_then(|part| part.parse().ok()).ok_or(WRONG);
        let time = Time(number()?);
        let position = number()?;
        let epoch = number()?;
        let registry = parts.next().filter(|id| id.len() <= MAX_REGISTRY_ID_BYTES).ok_or(WRONG)?.to_owned();
        Ok(Self { registry, epoch, position, time })
    }
}

/// A tag or a manifest, or its deletion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct InventoryItem {
    #[schemars(with = "String")]
    pub repository: RepositoryName,
    /// Absent for a manifest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub tag: Option<Tag>,
    #[schemars(with = "String")]
    pub digest: Digest,
    /// When the tag was pushed, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<u64>")]
    pub pushed: Option<Time>,
    /// The tag got back an image that it had before, so it takes no place among the newest in retention.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restored: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deleted: bool,
    /// The deleted tag is that of an attachment, and the source no longer has its subject either.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub subject_deleted: bool,
    /// A mirror has fetched the repository with its account. Anonymous clients cannot pull it, but they could pull a copy.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restricted: bool,
    /// The replication in [`ListInventory`] has not copied it. For one that pushes: it is no copy at all.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schemars(skip)]
    pub is_own: bool,
    /// Those of the gates on its pulls that have admitted it. Only for the account of a second site, and only if there are such gates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub admitted_by: Option<BTreeSet<String>>,
}

/// The place of an item in the inventory. What a tag needs comes before it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ItemKey(pub RepositoryName, pub ItemName);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ItemName {
    Manifest(Digest),
    Attachment(Tag),
    Tag(Tag),
}

impl ItemName {
    fn of_tag(tag: Tag) -> Self {
        if tag.as_str().starts_with(ATTACHMENT_PREFIX) { Self::Attachment(tag) } else { Self::Tag(tag) }
    }
}

impl InventoryItem {
    pub const fn new(repository: RepositoryName, tag: Option<Tag>, digest: Digest) -> Self {
        Self {
            repository,
            tag,
            digest,
            pushed: None,
            restored: false,
            deleted: false,
            subject_deleted: false,
            restricted: false,
            is_own: false,
            admitted_by: None,
        }
    }

    pub fn key(&self) -> ItemKey {
        ItemKey(self.repository.clone(), self.tag.clone().map_or(ItemName::Manifest(self.digest), ItemName::of_tag))
    }

    pub fn manifest_key(&self) -> ItemKey {
        ItemKey(self.repository.clone(), ItemName::Manifest(self.digest))
    }

    /// The manifest to which its tag attaches something.
    pub fn subject(&self) -> Option<Digest> {
        self.tag.as_ref().and_then(attached_to).filter(|subject| *subject != self.digest)
    }

    /// Whether retention could rank this copy of a tag otherwise than its original.
    pub fn is_out_of_order(&self, original: &Self) -> bool {
        original.pushed.is_some() && (self.pushed != original.pushed || (original.restored && !self.restored))
    }

    pub fn reference(&self) -> Reference {
        self.tag.clone().map_or(Reference::Digest(self.digest), Reference::Tag)
    }
}

impl fmt::Display for ItemKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.1 {
            ItemName::Manifest(digest) => write!(f, "{}@{digest}", self.0),
            ItemName::Attachment(tag) | ItemName::Tag(tag) => write!(f, "{}:{tag}", self.0),
        }
    }
}

impl FromStr for ItemKey {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let key = text.split_once(['@', ':']).and_then(|(repository, rest)| {
            let name = rest.parse().map(ItemName::Manifest).or_else(|_| rest.parse().map(ItemName::of_tag));
            Some(Self(repository.parse().ok()?, name.ok()?))
        });
        key.ok_or("not an item; write it as repository:tag or repository@digest")
    }
}

/// The repositories that match and that the caller can pull, without those that a mirror fetches.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct InventoryScope {
    pub caller: Option<Caller>,
    /// Empty means all.
    pub repositories: Vec<Pattern>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListInventory {
    pub scope: InventoryScope,
    pub last: Option<ItemKey>,
    pub replication: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct InventoryPage {
    pub items: Vec<InventoryItem>,
    pub more: bool,
    /// The state that this page is from.
    pub checkpoint: Checkpoint,
}

impl InventoryPage {
    /// What the next page begins after. `None` if this is the last one.
    pub fn end(&self) -> Option<ItemKey> {
        self.items.last().filter(|_| self.more).map(InventoryItem::key)
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListInventoryChanges {
    pub scope: InventoryScope,
    pub after: Checkpoint,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "result", rename_all = "lowercase")]
pub enum InventoryChanges {
    /// Go on after the last entry, which may have no items.
    Entries { entries: Vec<InventoryEntry>, more: bool },
    /// Changes after the checkpoint are no longer stored.
    Expired,
    /// The checkpoint is not in the past of this registry.
    Diverged { reason: String },
}

/// What one log entry has changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct InventoryEntry {
    pub checkpoint: Checkpoint,
    pub items: Vec<InventoryItem>,
}
