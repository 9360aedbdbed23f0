//! The query parameters of a request, decoded once. Only [`super::Action::parse`] uses them. Pure.
//!
//! `+` means itself and not a space. No parameter of the API can contain a space, but media types such as
//! `application/spdx+json` contain a plus, and some clients do not encode it.

use percent_encoding::percent_decode_str;

use super::{MountSource, UploadStart};
use roadstead_core::api_error::{ActionError, MAX_TAG_PARAMETERS};
use roadstead_delta::MAX_BASES;
use roadstead_types::reference::Tag;
use roadstead_upstream::deltas::{DeltaRequest, MAX_PROBE_BYTES};

/// The requested part of an ordered list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PageRequest {
    /// The maximum number of items. `None` leaves it to the server. Numbers that are too large for the type become its
    /// maximum.
    pub n: Option<usize>,
    /// Return only items after this one, whether it exists or not.
    pub last: Option<String>,
}

/// The decoded parameters in their order.
pub(super) struct Parameters(Vec<(String, String)>);

impl Parameters {
    pub(super) fn new(query: &str) -> Self {
        let decode = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let pairs = query.split('&').filter(|pair| !pair.is_empty());
        Self(
            pairs.map(|pair| pair.split_once('=').unwrap_or((pair, ""))).map(|(k, v)| (decode(k), decode(v))).collect(),
        )
    }

    /// The first value of `name`.
    pub(super) fn first(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    fn all(&self, name: &'static str) -> impl Iterator<Item = &str> {
        self.0.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    pub(super) fn page(&self) -> Result<PageRequest, ActionError> {
        // HTML forms send `n=` for an empty field.
        let n = match self.first("n").filter(|text| !text.is_empty()) {
            None => None,
            Some(text) if text.bytes().all(|b| b.is_ascii_digit()) => Some(text.parse().unwrap_or(usize::MAX)),
            Some(_) => return Err(ActionError::PageSize),
        };
        Ok(PageRequest { n, last: self.first("last").filter(|last| !last.is_empty()).map(str::to_owned) })
    }

    pub(super) fn delta(&self) -> Result<DeltaRequest, ActionError> {
        let digest = self.first("digest").ok_or(ActionError::Delta)?.parse()?;
        let offset = self.first("offset").map_or(Ok(0), str::parse).map_err(|_| ActionError::Delta)?;
        let bases: Vec<_> = self.all("base").map(str::parse).collect::<Result<_, _>>()?;
        if (1..=MAX_BASES).contains(&bases.len()) {
            Ok(DeltaRequest { digest, bases, offset })
        } else {
            Err(ActionError::Delta)
        }
    }

    pub(super) fn probe_bytes(&self) -> Result<u64, ActionError> {
        let bytes = self.first("bytes").and_then(|text| text.parse().ok());
        bytes.filter(|bytes| *bytes <= MAX_PROBE_BYTES).ok_or(ActionError::Probe)
    }

    pub(super) fn tags(&self) -> Result<Vec<Tag>, ActionError> {
        if self.all("tag").count() > MAX_TAG_PARAMETERS {
            return Err(ActionError::TooManyTags);
        }
        let mut tags: Vec<Tag> = Vec::new();
        for text in self.all("tag") {
            let tag = text.parse().map_err(ActionError::Tag)?;
            if !tags.contains(&tag) {
                tags.push(tag);
            }
        }
        Ok(tags)
    }

    pub(super) fn upload_start(&self) -> Result<UploadStart, ActionError> {
        let algorithm = self.first("digest-algorithm").map(str::parse).transpose()?;
        if let Some(digest) = self.first("mount") {
            let from = match self.first("from") {
                None => MountSource::Anywhere,
                Some(name) => name.parse().map_or(MountSource::Nowhere, MountSource::Repository),
            };
            return Ok(UploadStart::Mount { digest: digest.parse()?, from });
        }
        match self.first("digest") {
            Some(digest) => Ok(UploadStart::Whole { digest: digest.parse()? }),
            None => Ok(UploadStart::Session { algorithm }),
        }
    }
}
