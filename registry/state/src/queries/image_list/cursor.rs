//! The `next` of a list with a pattern. It carries what the first page has found out, so that later pages need not read all tags. Pure.
//!
//! Clients can change it, which changes only their own list.

use serde::{Deserialize, Serialize};

use super::census::Totals;

/// Ends a cursor, and takes the place of the last byte of its sort key. That byte is a length and never zero. So a cursor sorts between
/// its own image and the next one, and works wherever a plain sort key does.
const MARK: u8 = 0;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    pub totals: Totals,
    /// In the order of versions: all images that are still to come have a rank below this one.
    pub resume: bytes::Bytes,
}

impl Cursor {
    /// The `next` of a page that ends with the sort key `last`.
    pub fn write(&self, last: &[u8]) -> Vec<u8> {
        let fields = rmp_serde::to_vec(self).unwrap_or_default();
        let key = &last[..last.len().saturating_sub(1)];
        [key, &[MARK], &fields, &(fields.len() as u16).to_be_bytes(), &[MARK]].concat()
    }

    /// `None` for a plain sort key.
    pub fn read(last: &[u8]) -> Option<Self> {
        let (rest, length) = last.strip_suffix(&[MARK])?.split_last_chunk()?;
        let start = rest.len().checked_sub(usize::from(u16::from_be_bytes(*length)))?;
        rmp_serde::from_slice(&rest[start..]).ok()
    }
}
