//! The elements of a frame: numbers, and sections that zstd compresses.

use crate::DeltaError;

const ZSTD_LEVEL: i32 = 3;

/// Appends a number as unsigned LEB128.
pub(crate) fn put_number(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

pub(crate) fn put_count(out: &mut Vec<u8>, count: usize) {
    put_number(out, count as u64);
}

/// Appends a number whose lowest bit is the sign, so that small magnitudes are short.
pub(crate) fn put_signed(out: &mut Vec<u8>, number: i64) {
    put_number(out, ((number << 1) ^ (number >> 63)) as u64);
}

/// Appends a section: its size, its compressed size or 0 if it does not shrink, and its bytes.
pub(crate) fn put_section(out: &mut Vec<u8>, bytes: &[u8]) {
    let compressed = zstd::bulk::compress(bytes, ZSTD_LEVEL).ok().filter(|compressed| compressed.len() < bytes.len());

    put_count(out, bytes.len());
    put_count(out, compressed.as_ref().map_or(0, Vec::len));
    out.extend_from_slice(compressed.as_deref().unwrap_or(bytes));
}

/// Reads the elements of foreign bytes.
#[derive(Debug, Clone)]
pub(crate) struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    pub const CUT: DeltaError = DeltaError::Damaged("a field is cut short");

    pub fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }

    pub fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    pub fn bytes(&mut self, count: usize) -> Result<&'a [u8], DeltaError> {
        self.rest.split_off(..count).ok_or(Self::CUT)
    }

    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], DeltaError> {
        self.bytes(N)?.try_into().map_err(|_| Self::CUT)
    }

    pub fn byte(&mut self) -> Result<u8, DeltaError> {
        self.rest.split_off_first().copied().ok_or(Self::CUT)
    }

    /// Reads a number of at most 63 bits, so that the sum of two cannot overflow.
    pub fn number(&mut self) -> Result<u64, DeltaError> {
        let mut number = 0;
        for shift in (0..63).step_by(7) {
            let byte = self.byte()?;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(number);
            }
        }
        Err(DeltaError::Damaged("a number is too long"))
    }

    pub fn signed(&mut self) -> Result<i64, DeltaError> {
        let number = self.number()? as i64;
        Ok((number >> 1) ^ -(number & 1))
    }

    /// Reads how many there are of `what`, which must be at most `max`.
    pub fn count(&mut self, max: usize, what: &'static str) -> Result<usize, DeltaError> {
        usize::try_from(self.number()?).ok().filter(|count| *count <= max).ok_or(DeltaError::Limit(what))
    }

    /// Reads a section, and takes its size from `budget`.
    pub fn section(&mut self, budget: &mut usize) -> Result<Vec<u8>, DeltaError> {
        let size = self.count(*budget, "the size of a section")?;
        let compressed_size = self.count(size, "the size of a compressed section")?;
        *budget -= size;

        if compressed_size == 0 {
            return Ok(self.bytes(size)?.to_vec());
        }
        let section = zstd::bulk::decompress(self.bytes(compressed_size)?, size).ok();
        section.filter(|section| section.len() == size).ok_or(DeltaError::Damaged("a section cannot be decompressed"))
    }
}
