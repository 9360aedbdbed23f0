//! Takes a piece apart into its tokens and its *layout*, and puts it together again.
//!
//! The layout has every bit that is not a token, and says which tokens are written in which code. Each token has exactly one
//! encoding in a code. So both together give the original bytes, and the sender has nothing to verify.

use std::ops::Range;

use super::bits::{BitReader, BitString, BitWriter, low_bits};
use super::block_header::{BlockHeader, BlockKind};
use super::encoding::TokenEncoder;
use super::scanner::{BLOCK_WEIGHT, Part};
use super::start::Mode;
use super::{Scanner, Sink, Start, Token, header_recipe};
use crate::DeltaError;
use crate::limits::MAX_PIECE_WEIGHT;
use crate::wire::{Reader, put_count, put_number};

const BITS: u8 = 0;
const BYTES: u8 = 1;
/// Tokens in the code of the start of the piece.
const RESUMED_BLOCK: u8 = 2;
/// A header as it is, and tokens in its code.
const BLOCK_WITH_HEADER: u8 = 3;
/// The recipe of a header, and tokens in its code.
const BLOCK_WITH_RECIPE: u8 = 4;
/// Added to the tag of a block if its end follows the tokens.
const ENDS: u8 = 8;

const MAX_BLOCKS: usize = MAX_PIECE_WEIGHT / BLOCK_WEIGHT + 2;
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
    fn tokens(&mut self, tokens: &[Token]) {
        self.tokens.tokens(tokens);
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
    let mut tokens = recorder.tokens.as_slice();
    for part in recorder.parts {
        let (part_tokens, rest) = tokens.split_at(part.tokens());
        write_part(&mut layout, part, bytes, part_tokens);
        tokens = rest;
    }
    Disassembled { tokens: recorder.tokens, layout }
}

fn write_part(layout: &mut Vec<u8>, part: Part, bytes: &[u8], tokens: &[Token]) {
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
        Part::Block { header, ends, .. } => {
            let (tag, description) = describe_header(bytes, header, tokens);
            layout.push(if ends { tag | ENDS } else { tag });
            put_count(layout, tokens.len());
            layout.extend(description);
        }
    }
}

/// The tag of a block, and the shortest exact description of its header.
fn describe_header(bytes: &[u8], bits: Range<usize>, tokens: &[Token]) -> (u8, Vec<u8>) {
    if bits.is_empty() {
        return (RESUMED_BLOCK, Vec::new());
    }
    let header = BitString::copy_of(bytes, bits);
    match header_recipe::write(&header, tokens) {
        Some(recipe) if recipe.len() < header.bytes.len() => (BLOCK_WITH_RECIPE, recipe),
        _ => (BLOCK_WITH_HEADER, header.bytes),
    }
}

/// The `size` bytes of a piece.
pub(crate) fn assemble(layout: &[u8], tokens: &[Token], size: usize) -> Result<Vec<u8>, DeltaError> {
    let mut layout = Reader::new(layout);
    let start = Start::read(&mut layout)?;

    let mut assembler = Assembler { layout, tokens, start, blocks: 0, writer: BitWriter::new(size) };
    while !assembler.layout.is_empty() {
        assembler.write_part()?;
    }

    if assembler.writer.position() != 8 * size || !assembler.tokens.is_empty() {
        return Err(DeltaError::Damaged("a piece does not have its announced size"));
    }
    Ok(assembler.writer.finish().bytes)
}

#[derive(Debug)]
struct Assembler<'a> {
    layout: Reader<'a>,
    tokens: &'a [Token],
    start: Start,
    blocks: usize,
    writer: BitWriter,
}

impl<'a> Assembler<'a> {
    fn write_part(&mut self) -> Result<(), DeltaError> {
        match self.layout.byte()? {
            BITS => self.write_bits(),
            BYTES => self.write_bytes(),
            tag => self.write_block(tag),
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

    fn write_block(&mut self, tag: u8) -> Result<(), DeltaError> {
        self.blocks += 1;
        if self.blocks > MAX_BLOCKS {
            return Err(DeltaError::Limit("the blocks of a piece"));
        }

        let tokens = self.take_tokens()?;
        let encoder = match (tag & !ENDS, &self.start.mode) {
            (RESUMED_BLOCK, Mode::Coded { code, .. }) => TokenEncoder::new(code),
            (BLOCK_WITH_HEADER, _) => self.write_header()?,
            (BLOCK_WITH_RECIPE, _) => {
                let (header, code) = header_recipe::read(&mut self.layout, tokens)?;
                self.writer.append(&header);
                TokenEncoder::new(&code)
            }
            _ => return Err(INVALID_PART),
        };

        encoder.encode(tokens, &mut self.writer);
        if tag & ENDS != 0 {
            encoder.end_block(&mut self.writer);
        }
        Ok(())
    }

    fn write_header(&mut self) -> Result<TokenEncoder, DeltaError> {
        let mut reader = BitReader::new(self.layout.rest(), 0);
        let Ok(BlockHeader { kind: BlockKind::Coded(code), .. }) = BlockHeader::read(&mut reader) else {
            return Err(INVALID_PART);
        };

        let header = self.layout.bytes(reader.position.div_ceil(8))?;
        self.writer.append(&BitString::copy_of(header, 0..reader.position));
        Ok(TokenEncoder::new(&code))
    }

    fn take_tokens(&mut self) -> Result<&'a [Token], DeltaError> {
        let count = self.layout.count(self.tokens.len(), "the tokens of a part")?;
        self.tokens.split_off(..count).ok_or(INVALID_PART)
    }
}
