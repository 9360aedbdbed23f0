//! What a scanner must know to begin in the middle of a layer, and its form in a frame.

use std::sync::Arc;

use super::code::{Code, DISTANCE_SYMBOLS, LITERAL_SYMBOLS};
use crate::DeltaError;
use crate::wire::Reader;

/// Where in its first byte a range of a layer begins, and what is there.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Start {
    pub(super) bit: u8,
    pub(super) mode: Mode,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) enum Mode {
    /// Outside of deflate.
    #[default]
    Plain,
    BlockHeader,
    Stored {
        remaining: u16,
        is_last: bool,
    },
    Coded {
        code: Arc<Code>,
        is_last: bool,
    },
}

impl Start {
    /// The bytes that it holds on the heap.
    pub fn heap_bytes(&self) -> usize {
        if matches!(self.mode, Mode::Coded { .. }) { size_of::<Code>() + 2 * size_of::<usize>() } else { 0 }
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        let first_byte = |mode: u8, is_last: bool| self.bit | mode << 3 | u8::from(is_last) << 5;
        match &self.mode {
            Mode::Plain => out.push(first_byte(0, false)),
            Mode::BlockHeader => out.push(first_byte(1, false)),
            Mode::Stored { remaining, is_last } => {
                out.push(first_byte(2, *is_last));
                out.extend(remaining.to_le_bytes());
            }
            Mode::Coded { code, is_last } => {
                out.push(first_byte(3, *is_last));
                let pairs = code.literals.chunks(2).chain(code.distances.chunks(2));
                out.extend(pairs.map(|pair| pair[0] | pair[1] << 4));
            }
        }
    }

    pub fn read(reader: &mut Reader<'_>) -> Result<Self, DeltaError> {
        let first_byte = reader.byte()?;
        let bit = first_byte & 7;
        let is_last = first_byte & 1 << 5 != 0;

        let mode = match first_byte >> 3 & !4 {
            0 if bit == 0 => Mode::Plain,
            1 => Mode::BlockHeader,
            2 if bit == 0 => Mode::Stored { remaining: u16::from_le_bytes(reader.array()?), is_last },
            3 => Mode::Coded { code: Arc::new(read_code(reader)?), is_last },
            _ => return Err(DeltaError::Damaged("a range has an invalid start")),
        };
        Ok(Self { bit, mode })
    }
}

fn read_code(reader: &mut Reader<'_>) -> Result<Code, DeltaError> {
    let pairs = reader.bytes(usize::midpoint(LITERAL_SYMBOLS, DISTANCE_SYMBOLS))?;
    let lengths: Vec<u8> = pairs.iter().flat_map(|pair| [pair & 15, pair >> 4]).collect();
    let (literals, distances) = lengths.split_at(LITERAL_SYMBOLS);
    Code::new(literals, distances).ok_or(DeltaError::Damaged("a range has an invalid code"))
}
