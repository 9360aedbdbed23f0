//! The frame around an entry in the log: version, checksum, and the checksum of the previous frame. Pure.
//!
//! ```text
//! version: u8 | crc32c of everything after it: u32 | crc32c of the previous frame: u32 | entry: MessagePack
//! ```
//! Numbers are little-endian. The chain of checksums tells an entry that was replaced or lost from a damaged one.

use super::types::{EntryError, StoredEntry};
use roadstead_protocol::feature_level::UnsupportedLevel;

const FRAME_VERSION: u8 = 1;
const FRAME_HEADER_BYTES: usize = 9;
/// Enough for the push of a manifest with some layers.
const USUAL_FRAME_BYTES: usize = 4 << 10;

/// Why a frame cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    #[error("the frame is too short")]
    Short,
    #[error("the frame has version {0}, written by a newer roadstead")]
    Version(u8),
    #[error("the checksum does not match")]
    Sum,
    #[error(transparent)]
    Newer(UnsupportedLevel),
    #[error("could not decode the entry: {0}")]
    Entry(String),
}

/// Encodes an entry. `before` is the checksum of the previous frame, 0 for the first entry. Returns the frame and its
/// checksum.
pub fn encode_frame(entry: &StoredEntry, before: u32) -> Result<(Vec<u8>, u32), FrameError> {
    let mut frame = Vec::with_capacity(USUAL_FRAME_BYTES);
    frame.extend_from_slice(&[FRAME_VERSION, 0, 0, 0, 0]);
    frame.extend_from_slice(&before.to_le_bytes());
    rmp_serde::encode::write_named(&mut frame, entry).map_err(|error| FrameError::Entry(error.to_string()))?;
    let sum = crc32c::crc32c(&frame[5..]);
    frame[1..5].copy_from_slice(&sum.to_le_bytes());
    // The frame stays in a memtable, which counts only its length.
    frame.shrink_to_fit();
    Ok((frame, sum))
}

/// A decoded frame whose checksum matched.
#[derive(Debug)]
pub struct Frame {
    pub entry: StoredEntry,
    pub sum: u32,
    /// The checksum of the previous frame at the time when this one was written.
    pub before: u32,
}

/// Decodes a frame and verifies its checksum.
pub fn decode_frame(frame: &[u8]) -> Result<Frame, FrameError> {
    let (sum, before) = checksums(frame)?;
    if crc32c::crc32c(&frame[5..]) != sum {
        return Err(FrameError::Sum);
    }
    let entry = StoredEntry::read(&frame[FRAME_HEADER_BYTES..]).map_err(|error| match error {
        EntryError::Newer(newer) => FrameError::Newer(newer),
        EntryError::Unreadable(reason) => FrameError::Entry(reason),
    })?;
    Ok(Frame { entry, sum, before })
}

/// The checksums of a frame and of its predecessor, without decoding the entry.
pub fn checksums(frame: &[u8]) -> Result<(u32, u32), FrameError> {
    let header = frame.first_chunk::<FRAME_HEADER_BYTES>().ok_or(FrameError::Short)?;
    if header[0] != FRAME_VERSION {
        return Err(FrameError::Version(header[0]));
    }
    let number = |at: usize| header[at..].first_chunk().map_or(0, |bytes| u32::from_le_bytes(*bytes));
    Ok((number(1), number(5)))
}
