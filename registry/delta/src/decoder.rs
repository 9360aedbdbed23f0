//! The receiver's side: splits a delta into pieces, and restores each.

use crate::DeltaError;
use crate::body::Body;
use crate::frame::{self, Head, KEEPALIVE};
use crate::limits::MIN_PIECE_BYTES;
use crate::reference::{self, BaseRange};
use crate::wire::Reader;

/// Reads a delta, which is a sequence of frames. The delta may be damaged or hostile.
#[derive(Debug)]
pub struct Decoder {
    target_size: u64,
    base_sizes: Vec<u64>,
    /// The first byte of the target that no piece has had yet.
    offset: u64,
    is_first_piece: bool,
    buffer: Vec<u8>,
    /// How many bytes of the buffer were read.
    consumed: usize,
}

impl Decoder {
    /// `offset` is the first byte wanted. The first frame must hold it, and each other frame must follow the one before.
    pub fn new(target_size: u64, offset: u64, base_sizes: &[u64]) -> Self {
        let base_sizes = base_sizes.to_vec();
        Self { target_size, base_sizes, offset, is_first_piece: true, buffer: Vec::new(), consumed: 0 }
    }

    /// Adds bytes of the delta. If you take all pieces before you feed more, the decoder holds at most these bytes and one frame.
    pub fn feed(&mut self, bytes: &[u8]) {
        self.buffer.drain(..self.consumed);
        self.consumed = 0;
        self.buffer.extend_from_slice(bytes);
    }

    /// The next piece. `None` if more bytes are needed, or if the delta is complete.
    pub fn next_piece(&mut self) -> Result<Option<Piece>, DeltaError> {
        while self.buffer[self.consumed..].starts_with(KEEPALIVE) {
            self.consumed += KEEPALIVE.len();
        }
        let mut reader = Reader::new(&self.buffer[self.consumed..]);
        if self.is_complete() && !reader.is_empty() {
            return Err(DeltaError::PastTheEnd);
        }

        let head = match Head::read(&mut reader) {
            Err(error) if error == Reader::CUT => return Ok(None),
            head => head?,
        };
        self.check_place(&head)?;
        let Ok(body) = reader.bytes(head.body_bytes) else { return Ok(None) };
        let body = Body::read(body, head.size, &self.base_sizes)?;

        let skipped = (self.offset - head.offset) as usize;
        self.consumed = self.buffer.len() - reader.rest().len();
        self.offset = head.offset + head.size as u64;
        self.is_first_piece = false;
        Ok(Some(Piece { head, body, skipped }))
    }

    /// Whether the pieces so far reach the end of the target. A delta that ends before is cut.
    pub fn is_complete(&self) -> bool {
        self.offset >= self.target_size
    }

    fn check_place(&self, head: &Head) -> Result<(), DeltaError> {
        let size = head.size as u64;
        let end = head.offset + size;

        let may_overlap = self.is_first_piece || head.offset == self.offset;
        if !may_overlap || !(head.offset..end).contains(&self.offset) {
            return Err(DeltaError::MisplacedPiece { offset: head.offset, size, expected: self.offset });
        }
        if end > self.target_size {
            return Err(DeltaError::PastTheEnd);
        }
        if end < self.target_size && head.size < MIN_PIECE_BYTES {
            return Err(DeltaError::Limit("the number of pieces"));
        }
        Ok(())
    }
}

/// A piece of the target that is not restored yet.
#[derive(Debug)]
pub struct Piece {
    head: Head,
    body: Body,
    /// The number of bytes before the first one that is wanted.
    skipped: usize,
}

impl Piece {
    /// At most 16 ranges, of at most 6 MiB together. Each is within its base, and not empty.
    pub fn base_ranges(&self) -> Vec<BaseRange> {
        reference::base_ranges(&self.body.excerpts)
    }

    /// The bytes of the target. `base_bytes[i]` are the bytes of `base_ranges()[i]`.
    ///
    /// A checksum detects a damaged frame or base. Only the digest of the layer detects a sender that lies.
    pub fn restore(self, base_bytes: &[impl AsRef<[u8]>]) -> Result<Vec<u8>, DeltaError> {
        let base_bytes: Vec<&[u8]> = base_bytes.iter().map(AsRef::as_ref).collect();
        self.restore_from_slices(&base_bytes)
    }

    /// Not generic, so that it is compiled with the optimizations of this crate.
    fn restore_from_slices(self, base_bytes: &[&[u8]]) -> Result<Vec<u8>, DeltaError> {
        let mut bytes = self.body.restore(base_bytes)?;
        if bytes.len() != self.head.size || frame::checksum(self.head.offset, &bytes) != self.head.checksum {
            return Err(DeltaError::WrongChecksum { offset: self.head.offset });
        }

        bytes.drain(..self.skipped);
        Ok(bytes)
    }
}
