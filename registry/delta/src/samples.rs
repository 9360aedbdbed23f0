//! Samples of the tokens of a layer: the smallest values of a rolling hash. Equal stretches of two layers have equal samples.

use std::ops::Range;

use crate::deflate::{Sink, Token};

/// Each token shifts the hash by so many bits, so the hash depends on the last 22 tokens.
const SHIFT: u32 = 3;
const MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;

/// A sample is a hash without its lowest bits. At first, one hash in 256 is small enough to be a sample.
const DROPPED_BITS: u32 = 24;
const FIRST_BOUND: u64 = 1 << u32::BITS;

/// Beyond this number, the bound is halved. A sample takes 12 bytes of an outline.
const MAX_SAMPLES: usize = 640 * 1024;

/// Collects the samples of each span.
#[derive(Debug)]
pub(crate) struct Sampler {
    hash: u64,
    bound: u64,
    /// The samples of the current span.
    open: Vec<u32>,
    /// In the order of the spans.
    closed: Vec<Sample>,
    spans: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Sample {
    value: u32,
    span: u32,
}

impl Sink for Sampler {
    fn tokens(&mut self, tokens: &[Token]) {
        self.roll(tokens.iter().map(|token| token.shape()));
    }

    fn literals(&mut self, bytes: &[u8]) {
        self.roll(bytes.iter().map(|byte| usize::from(*byte)));
    }
}

impl Sampler {
    /// Repetitive content can make each hash a sample. Ordinary spans have at most a quarter of this number.
    const MAX_OPEN: usize = 32 * 1024;

    pub fn new() -> Self {
        Self { hash: 0, bound: FIRST_BOUND, open: Vec::new(), closed: Vec::new(), spans: 0 }
    }

    fn roll(&mut self, shapes: impl Iterator<Item = usize>) {
        let hash_bound = self.bound << DROPPED_BITS;
        let mut hash = self.hash;
        for shape in shapes {
            hash = (hash << SHIFT).wrapping_add((shape as u64 + 1).wrapping_mul(MULTIPLIER));
            if hash < hash_bound {
                self.add((hash >> DROPPED_BITS) as u32);
            }
        }
        self.hash = hash;
    }

    #[cold]
    fn add(&mut self, value: u32) {
        if self.open.len() < Self::MAX_OPEN && self.open.last() != Some(&value) {
            self.open.push(value);
        }
    }

    pub fn end_span(&mut self) {
        self.open.sort_unstable();
        self.open.dedup();
        self.closed.extend(self.open.drain(..).map(|value| Sample { value, span: self.spans }));
        self.spans += 1;

        while self.closed.len() > MAX_SAMPLES {
            self.bound /= 2;
            self.closed.retain(|sample| u64::from(sample.value) < self.bound);
        }
    }

    pub fn finish(self) -> Samples {
        let mut by_value = self.closed;
        let by_span = by_value.iter().map(|sample| sample.value).collect();
        let first_of = |span| by_value.partition_point(|sample| sample.span < span) as u32;
        let first_of_span = (0..=self.spans).map(first_of).collect();

        by_value.shrink_to_fit();
        by_value.sort_unstable_by_key(|sample| u64::from(sample.value) << 32 | u64::from(sample.span));
        Samples { bound: self.bound, by_span, first_of_span, by_value }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Samples {
    /// All values are below it.
    bound: u64,
    by_span: Vec<u32>,
    /// An index into `by_span` for each span, and one for the end.
    first_of_span: Vec<u32>,
    by_value: Vec<Sample>,
}

impl Samples {
    pub fn heap_bytes(&self) -> usize {
        size_of_val(&*self.by_span) + size_of_val(&*self.first_of_span) + size_of_val(&*self.by_value)
    }

    /// Whether a hash of this value would have become a sample.
    pub fn would_have(&self, value: u32) -> bool {
        u64::from(value) < self.bound
    }

    pub fn values_in(&self, spans: Range<usize>) -> &[u32] {
        &self.by_span[self.first_of_span[spans.start] as usize..self.first_of_span[spans.end] as usize]
    }

    /// The spans that have a value, in their order.
    pub fn spans_with(&self, value: u32) -> impl Iterator<Item = usize> {
        let first = self.by_value.partition_point(|sample| sample.value < value);
        let samples = self.by_value[first..].iter().take_while(move |sample| sample.value == value);
        samples.map(|sample| sample.span as usize)
    }
}
