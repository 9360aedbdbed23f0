//! Takes a piece apart into its tokens and its *layout*, and puts it together again.
//!
//! The layout has every bit that is not a token, and says which tokens are written in which code. Each token has exactly one
//! encoding in a code. So both together give the original bytes, and the sender has nothing to verify.

use super::bits::{BitReader, BitWriter, low_bits};
use super::block_header::{BlockHeader, BlockKind};
use super::encoding::TokenEncoder;
use super::scanner::{BLOCK_WEIGHT, Part};
use super::start::Mode;
use super::{Scanner, Sink, Start, Token};
use crate::DeltaError;
use crate::limits::MAX_PIECE_WEIGHT;
use crate::wire::{Reader, put_count, put_number};

const BITS: u8 = 0;
const BYTES: u8 = 1;
const HEADER: u8 = 2;
const CODED: u8 = 3;
const CODED_TO_END: u8 = 4;

const MAX_BLOCKS: usize = MAX_PIECE_WEIGHT / BLOCK_WEIGHT + 1;
const INVALID_PART: DeltaError = DeltaError::Damaged("the layout has an invalid part");

#[derive(Debug)]
pub(crate) struct Disassembled {
    pub tokens: Vec<Token>,
    pub layout: Vec<u8>,
}

#[derive(Debug)]
struct Recorder {
    tokens: Vec<Token>,
    parts: Vec<Part>,
}

impl Sink for Recorder {
    #[inline]
    fn token(&mut self, token: Token) {
        self.tokens.push(token);
    }

    fn literals(&mut self, bytes: &[u8]) {
        self.tokens.literals(bytes);
    }

    fn part(&mut self, part: Part) {
        self.parts.push(part);
    }
}

pub(crate) fn disassemble(bytes: &[u8], start: &Start) -> Disassembled {
    let mut recorder = Recorder { tokens: Vec::with_capacity(bytes.len()), parts: Vec::new() };
    let mut scanner = Scanner::new(bytes, start, MAX_PIECE_WEIGHT, &mut recorder);
    scanner.scan();
    scanner.take_rest_as_plain();

    let mut layout = Vec::new();
    start.write(&mut layout);
    for part in recorder.parts {
        write_part(&mut layout, part, bytes);
    }
    Disassembled { tokens: recorder.tokens, layout }
}

fn write_part(layout: &mut Vec<u8>, part: Part, bytes: &[u8]) {
    match part {
        Part::Bytes(0) => {}
        Part::Bits(range) if range.is_empty() => {}
        Part::Bits(range) => {
            layout.extend([BITS, range.len() as u8]);
            put_number(layout, low_bits(BitReader::new(bytes, range.start).peek(), range.len() as u32));
        }
        Part::Bytes(count) => {
            layout.push(BYTES);
            put_count(layout, count);
        }
        Part::Header(range) => {
            let mut header = BitWriter::new(range.len().div_ceil(8));
            header.copy(BitReader::new(bytes, range.start), range.len());
            layout.push(HEADER);
            layout.extend(header.finish());
        }
        Part::Coded { tokens, ends } => {
            layout.push(if ends { CODED_TO_END } else { CODED });
            put_count(layout, tokens);
        }
    }
}

/// The `size` bytes of a piece.
pub(crate) fn assemble(layout: &[u8], tokens: &[Token], size: usize) -> Result<Vec<u8>, DeltaError> {
    let mut layout = Reader::new(layout);
    let encoder = match Start::read(&mut layout)?.mode {
        Mode::Coded { code, .. } => Some(TokenEncoder::new(&code)),
        _ => None,
    };

    let mut assembler = Assembler { layout, tokens, encoder, blocks: 0, writer: BitWriter::new(size) };
    while !assembler.layout.is_empty() {
        assembler.write_part()?;
    }

    if assembler.writer.position() != 8 * size || !assembler.tokens.is_empty() {
        return Err(DeltaError::Damaged("a piece does not have its announced size"));
    }
    Ok(assembler.writer.finish())
}

#[derive(Debug)]
struct Assembler<'a> {
    layout: Reader<'a>,
    tokens: &'a [Token],
    encoder: Option<TokenEncoder>,
    blocks: usize,
    writer: BitWriter,
}

impl<'a> Assembler<'a> {
    fn write_part(&mut self) -> Result<(), DeltaError> {
        match self.layout.byte()? {
            BITS => self.write_bits(),
            BYTES => self.write_bytes(),
            HEADER => self.write_header(),
            CODED => self.write_coded(false),
            CODED_TO_END => self.write_coded(true),
            _ => Err(INVALID_PART),
        }
    }

    fn write_bits(&mut self) -> Result<(), DeltaError> {
        let count = self.layout.count(56, "the bits of a part")? as u32;
        let bits = self.layout.number()?;
        self.writer.put(low_bits(bits, count), count);
        Ok(())
    }

    fn write_bytes(&mut self) -> Result<(), DeltaError> {
        for literals in self.take_tokens()?.chunks(7) {
            let bits = literals.iter().rev().fold(0, |bits, literal| bits << 8 | u64::from(literal.shape() as u8));
            self.writer.put(bits, 8 * literals.len() as u32);
        }
        Ok(())
    }

    fn write_header(&mut self) -> Result<(), DeltaError> {
        self.blocks += 1;
        if self.blocks > MAX_BLOCKS {
            return Err(DeltaError::Limit("the blocks of a piece"));
        }

        let mut reader = BitReader::new(self.layout.rest(), 0);
        let Ok(BlockHeader { kind: BlockKind::Coded(code), .. }) = BlockHeader::read(&mut reader) else {
            return Err(INVALID_PART);
        };
        let header = self.layout.bytes(reader.position.div_ceil(8))?;

        self.writer.copy(BitReader::new(header, 0), reader.position);
        self.encoder = Some(TokenEncoder::new(&code));
        Ok(())
    }

    fn write_coded(&mut self, ends: bool) -> Result<(), DeltaError> {
        let tokens = self.take_tokens()?;
        let encoder = self.encoder.as_ref().ok_or(INVALID_PART)?;

        encoder.encode(tokens, &mut self.writer);
        if ends {
            encoder.end_block(&mut self.writer);
        }
        Ok(())
    }

    fn take_tokens(&mut self) -> Result<&'a [Token], DeltaError> {
        let count = self.layout.count(self.tokens.len(), "the tokens of a part")?;
        self.tokens.split_off(..count).ok_or(INVALID_PART)
    }
}
