//! Reads the header of a deflate block (RFC 1951, sections 3.2.3, 3.2.4 and 3.2.7).

use std::sync::Arc;

use super::Unreadable;
use super::bits::BitReader;
use super::code::{self, Code, FIXED_CODE};
use super::decoding::SymbolDecoder;

/// The order in which a header lists the lengths of the code for its code lengths.
pub(super) const HEADER_CODE_ORDER: [usize; 19] = [16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15];

#[derive(Debug)]
pub(super) struct BlockHeader {
    pub is_last: bool,
    pub kind: BlockKind,
}

#[derive(Debug)]
pub(super) enum BlockKind {
    Stored { size: u16 },
    Coded(Arc<Code>),
}

impl BlockHeader {
    pub fn read(reader: &mut BitReader<'_>) -> Result<Self, Unreadable> {
        let is_last = reader.take(1)? == 1;
        let kind = match reader.take(2)? {
            0 => BlockKind::Stored { size: read_stored_size(reader)? },
            1 => BlockKind::Coded(FIXED_CODE.clone()),
            2 => BlockKind::Coded(Arc::new(read_code(reader)?)),
            _ => return Err(Unreadable::Invalid),
        };
        Ok(Self { is_last, kind })
    }
}

fn read_stored_size(reader: &mut BitReader<'_>) -> Result<u16, Unreadable> {
    reader.take(reader.bits_to_boundary())?;
    let size = reader.take(16)? as u16;
    let complement = reader.take(16)? as u16;
    if size == !complement { Ok(size) } else { Err(Unreadable::Invalid) }
}

fn read_code(reader: &mut BitReader<'_>) -> Result<Code, Unreadable> {
    let literal_count = reader.take(5)? as usize + 257;
    let distance_count = reader.take(5)? as usize + 1;
    let header_code = read_header_code(reader)?;

    let count = literal_count + distance_count;
    let mut lengths = Vec::with_capacity(count);
    while lengths.len() < count {
        let (length, repeats) = match header_code.symbol(reader)? {
            16 => (*lengths.last().ok_or(Unreadable::Invalid)?, 3 + reader.take(2)?),
            17 => (0, 3 + reader.take(3)?),
            18 => (0, 11 + reader.take(7)?),
            length => (length as u8, 1),
        };
        lengths.resize(lengths.len() + repeats as usize, length);
    }

    if lengths.len() > count {
        return Err(Unreadable::Invalid);
    }
    Code::new(&lengths[..literal_count], &lengths[literal_count..]).ok_or(Unreadable::Invalid)
}

fn read_header_code(reader: &mut BitReader<'_>) -> Result<SymbolDecoder, Unreadable> {
    let count = reader.take(4)? as usize + 4;
    let mut lengths = [0; HEADER_CODE_ORDER.len()];
    for symbol in &HEADER_CODE_ORDER[..count] {
        lengths[*symbol] = reader.take(3)? as u8;
    }
    if code::is_prefix_code(&lengths) { Ok(SymbolDecoder::new(&lengths)) } else { Err(Unreadable::Invalid) }
}
