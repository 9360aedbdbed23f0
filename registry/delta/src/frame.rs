//! The envelope of a piece on the wire: a version, the place of the piece, the length of the body, and a checksum.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::DeltaError;
use crate::limits::{MAX_PIECE_BYTES, max_body_bytes};
use crate::wire::{Reader, put_count, put_number};

/// Bytes that a sender may put between frames, to keep a connection open while it computes. Decoders skip them.
pub const KEEPALIVE: &[u8] = &[0];

const VERSION: u8 = 1;

/// What a frame has before its body.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Head {
    pub offset: u64,
    pub size: usize,
    pub body_bytes: usize,
    pub checksum: u64,
}

/// The checksum covers the offset too, so that correct bytes cannot end up in the wrong place.
pub(crate) fn checksum(offset: u64, piece: &[u8]) -> u64 {
    xxh3_64_with_seed(piece, offset)
}

pub(crate) fn write(offset: u64, piece: &[u8], body: &[u8]) -> Vec<u8> {
    let mut frame = Vec::with_capacity(body.len() + 32);
    frame.push(VERSION);
    put_number(&mut frame, offset);
    put_count(&mut frame, piece.len());
    put_count(&mut frame, body.len());
    frame.extend(checksum(offset, piece).to_le_bytes());
    frame.extend_from_slice(body);
    frame
}

impl Head {
    pub fn read(reader: &mut Reader<'_>) -> Result<Self, DeltaError> {
        let version = reader.byte()?;
        if version != VERSION {
            return Err(DeltaError::UnknownVersion(version));
        }

        let offset = reader.number()?;
        let size = reader.count(MAX_PIECE_BYTES, "the size of a piece")?;
        let body_bytes = reader.count(max_body_bytes(size), "the size of a frame")?;
        let checksum = u64::from_le_bytes(reader.array()?);
        Ok(Self { offset, size, body_bytes, checksum })
    }
}
