//! The outline of a layer: where it can be entered, and what is where.
//!
//! A layer is cut into *spans*. A scanner can begin at each, so a base is read in whole spans. A *piece* is a run of spans.

use std::ops::Range;

use crate::deflate::{Scanner, Start};
use crate::limits::{MAX_PIECE_BYTES, MAX_PIECE_WEIGHT, MIN_PIECE_BYTES};
use crate::samples::{Sampler, Samples};

/// A span ends before the first block after its usual size, and at twice that size at the latest.
const MIN_USUAL_SPAN_BYTES: u64 = 32 * 1024;
const MAX_USUAL_SPAN_BYTES: u64 = 512 * 1024;
/// Spans grow with the layer, to keep their number below this.
const WANTED_SPANS: u64 = 32 * 1024;

/// A span that begins within a block holds the code of that block. Beyond this size of all codes, such spans count as plain.
const MAX_CODE_BYTES: usize = 5 * 1024 * 1024;

/// Only a flood of tiny blocks weighs more. The rest of such a gzip member counts as plain, which is cheap.
const MAX_WEIGHT_PER_BYTE: usize = 12;

/// A piece ends with the span that takes it to this weight.
const USUAL_PIECE_WEIGHT: usize = 1024 * 1024;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Span {
    pub offset: u64,
    pub start: Start,
    pub weight: usize,
}

/// Makes the outline of a layer in one pass. It accepts any bytes: what it cannot parse as gzip counts as plain bytes.
#[derive(Debug)]
pub struct Outliner {
    usual_span_bytes: usize,
    /// The bytes from `offset` on. They are scanned only when the buffer is full, so it does not matter how they were split.
    buffer: Vec<u8>,
    offset: u64,
    start: Start,
    spans: Vec<Span>,
    code_bytes: usize,
    sampler: Sampler,
}

impl Outliner {
    /// `size` is the size of the layer. It only decides how fine the outline is.
    pub fn new(size: u64) -> Self {
        Self {
            usual_span_bytes: (size / WANTED_SPANS).clamp(MIN_USUAL_SPAN_BYTES, MAX_USUAL_SPAN_BYTES) as usize,
            buffer: Vec::new(),
            offset: 0,
            start: Start::default(),
            spans: Vec::new(),
            code_bytes: 0,
            sampler: Sampler::new(),
        }
    }

    pub fn feed(&mut self, mut bytes: &[u8]) {
        let capacity = 2 * self.usual_span_bytes;
        while !bytes.is_empty() {
            if self.buffer.len() == capacity {
                self.add_span(self.usual_span_bytes);
            }
            let (fitting, rest) = bytes.split_at(bytes.len().min(capacity - self.buffer.len()));
            self.buffer.extend_from_slice(fitting);
            bytes = rest;
        }
    }

    pub fn finish(mut self) -> Outline {
        let size = self.offset + self.buffer.len() as u64;
        if !self.buffer.is_empty() {
            self.add_span(usize::MAX);
        }
        self.spans.shrink_to_fit();

        let mut outline = Outline { size, spans: self.spans, pieces: Vec::new(), samples: self.sampler.finish() };
        outline.pieces = outline.cut_into_pieces();
        outline
    }

    /// Scans a span, which ends before the first block at `block_offset` or later.
    fn add_span(&mut self, block_offset: usize) {
        let max_weight = MAX_WEIGHT_PER_BYTE * self.usual_span_bytes;
        let mut scanner = Scanner::new(&self.buffer, &self.start, max_weight, &mut self.sampler);
        scanner.scan_to_block_after(block_offset);
        if scanner.offset() < self.usual_span_bytes {
            scanner.take_rest_as_plain();
        }
        let weight = scanner.weight();
        let size = scanner.offset();
        let next_start = scanner.next_start();

        let mut start = std::mem::replace(&mut self.start, next_start);
        if self.code_bytes + start.heap_bytes() > MAX_CODE_BYTES {
            start = Start::default();
        }
        self.code_bytes += start.heap_bytes();
        self.spans.push(Span { offset: self.offset, start, weight });
        self.sampler.end_span();

        self.buffer.drain(..size);
        self.offset += size as u64;
    }
}

/// Where the pieces of a layer begin, and samples of its content. It serves as target and as base.
#[derive(Debug, PartialEq, Eq)]
pub struct Outline {
    size: u64,
    pub(crate) spans: Vec<Span>,
    /// The first span of each piece.
    pieces: Vec<usize>,
    pub(crate) samples: Samples,
}

impl Outline {
    /// The size of the layer.
    pub fn size(&self) -> u64 {
        self.size
    }

    pub fn memory_bytes(&self) -> usize {
        let codes: usize = self.spans.iter().map(|span| span.start.heap_bytes()).sum();
        size_of::<Self>() + size_of_val(&*self.spans) + codes + size_of_val(&*self.pieces) + self.samples.heap_bytes()
    }

    /// The number of pieces. An empty layer has none.
    pub fn pieces(&self) -> usize {
        self.pieces.len()
    }

    /// The piece that holds the byte at `offset`. After the end of the layer, that is `pieces()`.
    pub fn piece_at(&self, offset: u64) -> usize {
        if offset >= self.size {
            return self.pieces();
        }
        self.pieces.partition_point(|first| self.spans[*first].offset <= offset) - 1
    }

    pub(crate) fn spans_of(&self, piece: usize) -> Range<usize> {
        let first_span = |piece: usize| self.pieces.get(piece).copied().unwrap_or(self.spans.len());
        first_span(piece)..first_span(piece.saturating_add(1))
    }

    pub(crate) fn bytes_of(&self, spans: Range<usize>) -> Range<u64> {
        let offset = |span: usize| self.spans.get(span).map_or(self.size, |span| span.offset);
        offset(spans.start)..offset(spans.end)
    }

    pub(crate) fn span_bytes(&self, span: usize) -> usize {
        let bytes = self.bytes_of(span..span + 1);
        (bytes.end - bytes.start) as usize
    }

    fn cut_into_pieces(&self) -> Vec<usize> {
        let mut pieces = Vec::new();
        let mut bytes = 0;
        let mut weight = 0;

        for (index, span) in self.spans.iter().enumerate() {
            let is_heavy = weight >= USUAL_PIECE_WEIGHT || weight + span.weight >= MAX_PIECE_WEIGHT;
            let is_full = bytes + self.span_bytes(index) > MAX_PIECE_BYTES;
            if index == 0 || is_full || (is_heavy && bytes >= MIN_PIECE_BYTES) {
                pieces.push(index);
                bytes = 0;
                weight = 0;
            }
            bytes += self.span_bytes(index);
            weight += span.weight;
        }
        pieces
    }
}

/// The share of the target, from 0 to 1, that the bases probably have. It is 0 for a target of too few bytes to have a sample.
pub fn similarity(target: &Outline, bases: &[&Outline]) -> f64 {
    /// Enough to be right within about one percent.
    const MAX_LOOKUPS: usize = 16 * 1024;

    let is_comparable = |value: &u32| bases.iter().all(|base| base.samples.would_have(*value));
    let comparable = || target.samples.values_in(0..target.spans.len()).iter().copied().filter(is_comparable);
    let step = comparable().count().div_ceil(MAX_LOOKUPS).max(1);
    let values: Vec<u32> = comparable().step_by(step).collect();

    let is_shared = |value: &&u32| bases.iter().any(|base| base.samples.spans_with(**value).next().is_some());
    values.iter().filter(is_shared).count() as f64 / values.len().max(1) as f64
}
