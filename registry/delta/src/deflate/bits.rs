//! Reads and writes bits, the least significant first (RFC 1951, section 3.1.1).

use std::ops::Range;

use super::Unreadable;

/// The lowest `count` bits of `bits`.
pub(super) fn low_bits(bits: u64, count: u32) -> u64 {
    bits & ((1 << count) - 1)
}

#[derive(Debug, Clone, Copy)]
pub(super) struct BitReader<'a> {
    pub bytes: &'a [u8],
    /// The number of bits before the next one.
    pub position: usize,
}

impl<'a> BitReader<'a> {
    pub fn new(bytes: &'a [u8], position: usize) -> Self {
        Self { bytes, position }
    }

    pub fn remaining(&self) -> usize {
        (8 * self.bytes.len()).saturating_sub(self.position)
    }

    /// The bytes from the one that holds the next bit.
    pub fn rest(&self) -> &'a [u8] {
        self.bytes.get(self.position / 8..).unwrap_or_default()
    }

    pub fn bits_to_boundary(&self) -> u32 {
        (self.position.wrapping_neg() % 8) as u32
    }

    /// The next 57 bits or more. Bits after the end are 0.
    #[inline]
    pub fn peek(&self) -> u64 {
        let word = self.rest().first_chunk().copied().unwrap_or_else(|| padded(self.rest()));
        u64::from_le_bytes(word) >> (self.position % 8)
    }

    /// Reads at most 57 bits.
    pub fn take(&mut self, count: u32) -> Result<u64, Unreadable> {
        if count as usize > self.remaining() {
            return Err(Unreadable::Incomplete);
        }
        let bits = low_bits(self.peek(), count);
        self.position += count as usize;
        Ok(bits)
    }
}

#[cold]
fn padded(bytes: &[u8]) -> [u8; 8] {
    std::array::from_fn(|index| bytes.get(index).copied().unwrap_or(0))
}

/// Writes into a buffer of a fixed size. What does not fit is counted and dropped.
#[derive(Debug)]
pub(super) struct BitWriter {
    /// Eight bytes longer than the capacity, because each write stores a whole word.
    buffer: Vec<u8>,
    whole_bytes: usize,
    pending: u64,
    pending_count: u32,
}

impl BitWriter {
    pub fn new(capacity: usize) -> Self {
        Self { buffer: vec![0; capacity + 8], whole_bytes: 0, pending: 0, pending_count: 0 }
    }

    /// The number of bits that were written.
    pub fn position(&self) -> usize {
        8 * self.whole_bytes + self.pending_count as usize
    }

    /// Writes at most 56 bits. The higher bits of `bits` must be 0.
    #[inline]
    pub fn put(&mut self, bits: u64, count: u32) {
        let pending = self.pending | bits << self.pending_count;
        let pending_count = self.pending_count + count;

        if let Some(word) = self.buffer.get_mut(self.whole_bytes..).and_then(|rest| rest.first_chunk_mut()) {
            *word = pending.to_le_bytes();
        }
        self.whole_bytes += (pending_count / 8) as usize;
        self.pending = pending >> (pending_count & !7);
        self.pending_count = pending_count % 8;
    }

    pub fn append(&mut self, bits: &BitString) {
        self.copy(bits.reader(), bits.count);
    }

    fn copy(&mut self, mut source: BitReader<'_>, count: usize) {
        let end = source.position + count;
        while source.position < end {
            let step = (end - source.position).min(56) as u32;
            self.put(low_bits(source.peek(), step), step);
            source.position += step as usize;
        }
    }

    pub fn finish(mut self) -> BitString {
        let count = self.position();
        self.buffer.truncate(count.div_ceil(8));
        BitString { bytes: self.buffer, count }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct BitString {
    /// The last one is filled with zeros.
    pub bytes: Vec<u8>,
    pub count: usize,
}

impl BitString {
    pub fn copy_of(bytes: &[u8], bits: Range<usize>) -> Self {
        let mut writer = BitWriter::new(bits.len().div_ceil(8));
        writer.copy(BitReader::new(bytes, bits.start), bits.len());
        writer.finish()
    }

    pub fn reader(&self) -> BitReader<'_> {
        BitReader::new(&self.bytes, 0)
    }
}
