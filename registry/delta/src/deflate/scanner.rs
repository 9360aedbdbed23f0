//! Walks through a range of a layer, and reports its tokens and parts. It accepts any bytes: what is not deflate is plain.

use std::ops::Range;

use super::bits::BitReader;
use super::block_header::{BlockHeader, BlockKind};
use super::code::Code;
use super::decoding::TokenDecoder;
use super::start::{Mode, Start};
use super::{Token, Unreadable, member_header};

/// The weight of a block, whose tables take about as long to build as so many tokens to decode.
pub(super) const BLOCK_WEIGHT: usize = 512;
const STORED_BLOCK_WEIGHT: usize = 32;

/// A stretch of the input. The parts follow each other without gaps. Ranges count bits.
#[derive(Debug, Clone)]
pub(crate) enum Part {
    /// At most 42 bits that are no tokens: the header of a stored block, or the rest of a byte.
    Bits(Range<usize>),
    /// So many literals, a byte each.
    Bytes(usize),
    /// So many tokens in a Huffman code, and the end of the block if it `ends`. The header is empty if the scan began after it.
    Block { header: Range<usize>, tokens: usize, ends: bool },
}

impl Part {
    pub(super) fn tokens(&self) -> usize {
        match self {
            Self::Bits(_) => 0,
            Self::Bytes(tokens) | Self::Block { tokens, .. } => *tokens,
        }
    }
}

/// Receives what a scanner finds.
pub(crate) trait Sink {
    fn tokens(&mut self, tokens: &[Token]);

    fn literals(&mut self, bytes: &[u8]);

    fn part(&mut self, _part: Part) {}
}

impl Sink for Vec<Token> {
    fn tokens(&mut self, tokens: &[Token]) {
        self.extend_from_slice(tokens);
    }

    fn literals(&mut self, bytes: &[u8]) {
        self.extend(bytes.iter().copied().map(Token::literal));
    }
}

#[derive(Debug)]
pub(crate) struct Scanner<'a, S> {
    reader: BitReader<'a>,
    mode: Mode,
    weight: usize,
    max_weight: usize,
    sink: &'a mut S,
}

impl<'a, S: Sink> Scanner<'a, S> {
    pub fn new(bytes: &'a [u8], start: &Start, max_weight: usize, sink: &'a mut S) -> Self {
        let position = usize::from(start.bit).min(8 * bytes.len());
        sink.part(Part::Bits(0..position));
        Self { reader: BitReader::new(bytes, position), mode: start.mode.clone(), weight: 0, max_weight, sink }
    }

    pub fn weight(&self) -> usize {
        self.weight
    }

    /// The index of the byte at which another scanner can go on.
    pub fn offset(&self) -> usize {
        self.reader.position / 8
    }

    pub fn next_start(&self) -> Start {
        Start { bit: (self.reader.position % 8) as u8, mode: self.mode.clone() }
    }

    /// Scans until it needs more bytes, or has reached its weight.
    pub fn scan(&mut self) {
        self.scan_to_block_after(usize::MAX);
    }

    /// Like `scan`, but also stops before the first block that begins at `offset` or later.
    pub fn scan_to_block_after(&mut self, offset: usize) {
        while self.weight < self.max_weight {
            let step = match self.mode.clone() {
                Mode::Plain => self.plain(),
                Mode::BlockHeader if self.offset() >= offset => return,
                Mode::BlockHeader => self.block_header(),
                Mode::Stored { remaining, is_last } => self.stored(remaining, is_last),
                Mode::Coded { code, is_last } => self.coded(0..0, &code, is_last),
            };
            match step {
                Ok(()) => {}
                Err(Unreadable::Invalid) => self.leave_deflate(),
                Err(Unreadable::Incomplete) => return,
            }
        }
    }

    /// Reports all remaining bytes as literals, whatever they weigh.
    pub fn take_rest_as_plain(&mut self) {
        self.leave_deflate();
        self.take_literals(self.reader.rest().len());
    }

    fn plain(&mut self) -> Result<(), Unreadable> {
        let run = member_header::plain_run(self.affordable_bytes());
        self.take_literals(run.size);

        if !run.is_before_block {
            return Err(Unreadable::Incomplete);
        }
        self.mode = Mode::BlockHeader;
        Ok(())
    }

    fn block_header(&mut self) -> Result<(), Unreadable> {
        let mut reader = self.reader;
        let header = BlockHeader::read(&mut reader);
        let is_stored = matches!(header, Ok(BlockHeader { kind: BlockKind::Stored { .. }, .. }));
        self.weight += if is_stored { STORED_BLOCK_WEIGHT } else { BLOCK_WEIGHT };

        let BlockHeader { is_last, kind } = header?;
        let bits = self.reader.position..reader.position;
        self.reader = reader;

        match kind {
            BlockKind::Stored { size } => {
                self.sink.part(Part::Bits(bits));
                self.mode = Mode::Stored { remaining: size, is_last };
                Ok(())
            }
            BlockKind::Coded(code) => {
                self.mode = Mode::Coded { code: code.clone(), is_last };
                self.coded(bits, &code, is_last)
            }
        }
    }

    fn stored(&mut self, remaining: u16, is_last: bool) -> Result<(), Unreadable> {
        let count = self.affordable_bytes().len().min(remaining.into());
        self.take_literals(count);

        if count < usize::from(remaining) {
            self.mode = Mode::Stored { remaining: remaining - count as u16, is_last };
            return Err(Unreadable::Incomplete);
        }
        self.end_block(is_last);
        Ok(())
    }

    fn coded(&mut self, header: Range<usize>, code: &Code, is_last: bool) -> Result<(), Unreadable> {
        let max_tokens = self.max_weight.saturating_sub(self.weight);
        let decoded = TokenDecoder::new(code).decode(&mut self.reader, max_tokens, self.sink);
        self.weight += decoded.tokens;
        self.sink.part(Part::Block { header, tokens: decoded.tokens, ends: decoded.end.is_ok() });

        decoded.end?;
        self.end_block(is_last);
        Ok(())
    }

    fn end_block(&mut self, is_last: bool) {
        if is_last {
            self.leave_deflate();
        } else {
            self.mode = Mode::BlockHeader;
        }
    }

    fn leave_deflate(&mut self) {
        let boundary = self.reader.position.next_multiple_of(8);
        self.sink.part(Part::Bits(self.reader.position..boundary));
        self.reader.position = boundary;
        self.mode = Mode::Plain;
    }

    fn affordable_bytes(&self) -> &'a [u8] {
        let rest = self.reader.rest();
        &rest[..rest.len().min(self.max_weight - self.weight)]
    }

    fn take_literals(&mut self, count: usize) {
        self.sink.literals(&self.reader.rest()[..count]);
        self.sink.part(Part::Bytes(count));
        self.reader.position += 8 * count;
        self.weight += count;
    }
}
