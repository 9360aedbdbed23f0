//! The table that sorts the images of each repository in every order of their list. Its keys begin with the repository and a byte for their
//! kind.

use serde::{Deserialize, Serialize};

use crate::records::listing::no_digest;
use crate::records::manifests::{self, ManifestRecord};
use crate::records::tags;
use crate::tables::{Records, RecordsError, Table, exists, keys, load};
use roadstead_protocol::feature_level::RELEASE_0_3_LEVEL;
use roadstead_protocol::image_list::{ImageCounts, ImageOrder};
use roadstead_protocol::retention::{is_attachment, version_key};
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// A digest follows. The value is its [`Rank`].
pub const RANK_KIND: u8 = b'r';
/// The value is [`ImageCounts`].
pub const COUNTS_KIND: u8 = b'c';

/// The key in [`Table::Settings`] of the flag that all images are ranked.
pub const RANKED_KEY: &[u8] = b"ranked";
/// A manifest is an attachment if so many of its tags say so.
const MAX_ATTACHMENT_TAGS: usize = 8;

/// One of the two lists of a repository. Its number is the kind of its keys, which the order and [`Rank::sort_key`] follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[repr(u8)]
pub enum List {
    Tagged = b't',
    Untagged = b'u',
}

impl List {
    /// `None` for a platform of another image, or an attachment.
    pub fn of(
        records: &dyn Records,
        name: &RepositoryName,
        digest: &Digest,
        record: &ManifestRecord,
    ) -> Result<Option<Self>, RecordsError> {
        let tags = tags::tags_of(records, name, digest, MAX_ATTACHMENT_TAGS)?;
        if !tags.is_empty() {
            return Ok(tags.iter().any(|tag| !is_attachment(tag, digest, RELEASE_0_3_LEVEL)).then_some(Self::Tagged));
        }
        Ok((record.subject.is_none() && manifests::parent(records, name, digest)?.is_none()).then_some(Self::Untagged))
    }

    pub fn prefix(self, name: &RepositoryName, order: ImageOrder) -> Vec<u8> {
        key(name, self as u8, &[order as u8])
    }

    pub const fn count_in(self, counts: &mut ImageCounts) -> &mut u64 {
        match self {
            Self::Tagged => &mut counts.tagged,
            Self::Untagged => &mut counts.untagged,
        }
    }
}

/// What a manifest is sorted by.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rank {
    pub list: Option<List>,
    /// Its tag with the highest version.
    pub version: Option<Tag>,
    pub pushed: Time,
    pub pulled: Option<Time>,
    pub size: u64,
}

impl Rank {
    pub fn sort_key(&self, order: ImageOrder, digest: &Digest) -> Vec<u8> {
        let first = match order {
            ImageOrder::Pushed => Vec::new(),
            ImageOrder::Version => version_key(self.version.as_ref().map_or("", Tag::as_str)),
            ImageOrder::Pulled => self.pulled.unwrap_or_default().0.to_be_bytes().into(),
            ImageOrder::Size => self.size.to_be_bytes().into(),
        };
        let digest = keys::digest(digest);
        [first.as_slice(), &self.pushed.0.to_be_bytes(), &digest, &[digest.len() as u8]].concat()
    }
}

/// The digest in a key that ends with [`Rank::sort_key`].
pub fn sorted_digest(key: &[u8]) -> Result<Digest, RecordsError> {
    let digest = key.split_last().and_then(|(length, rest)| rest.get(rest.len().checked_sub(usize::from(*length))?..));
    digest.and_then(keys::digest_at).ok_or_else(|| no_digest(Table::ImageRanks))
}

/// The end of a [`Rank::sort_key`], which is the sort key of [`ImageOrder::Pushed`].
pub fn push_key(key: &[u8]) -> &[u8] {
    let digest_bytes = key.last().map_or(0, |length| usize::from(*length));
    &key[key.len().saturating_sub(size_of::<Time>() + digest_bytes + 1)..]
}

pub fn key(name: &RepositoryName, kind: u8, rest: &[u8]) -> Vec<u8> {
    [keys::repository(name).as_slice(), &[kind], rest].concat()
}

pub fn get(records: &dyn Records, name: &RepositoryName, digest: &Digest) -> Result<Option<Rank>, RecordsError> {
    load(records, Table::ImageRanks, &key(name, RANK_KIND, &keys::digest(digest)))
}

pub fn counts(records: &dyn Records, name: &RepositoryName) -> Result<ImageCounts, RecordsError> {
    Ok(load(records, Table::ImageRanks, &key(name, COUNTS_KIND, &[]))?.unwrap_or_default())
}

pub fn is_complete(records: &dyn Records) -> Result<bool, RecordsError> {
    exists(records, Table::Settings, RANKED_KEY)
}

pub fn is_untagged(records: &dyn Records, name: &RepositoryName, digest: &Digest) -> Result<bool, RecordsError> {
    let Some(record) = manifests::get(records, name, digest)? else { return Ok(false) };
    Ok(List::of(records, name, digest, &record)? == Some(List::Untagged))
}
