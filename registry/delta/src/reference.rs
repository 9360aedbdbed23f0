//! The *reference* of a piece: the tokens of some ranges of the bases, one after the other.

use std::ops::Range;

use crate::DeltaError;
use crate::deflate::{Scanner, Start, Token};

/// A range of bytes of the base with the index `base`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BaseRange {
    pub base: usize,
    pub range: Range<u64>,
}

/// A range of a base, and how to read it.
#[derive(Debug, Clone)]
pub(crate) struct Excerpt {
    pub bytes: BaseRange,
    pub start: Start,
}

impl Excerpt {
    pub fn size(&self) -> u64 {
        self.bytes.range.end - self.bytes.range.start
    }
}

pub(crate) fn base_ranges(excerpts: &[Excerpt]) -> Vec<BaseRange> {
    excerpts.iter().map(|excerpt| excerpt.bytes.clone()).collect()
}

/// The tokens of the excerpts, as far as they weigh at most `max_weight`.
pub(crate) fn tokens(
    excerpts: &[Excerpt],
    base_bytes: &[&[u8]],
    mut max_weight: usize,
) -> Result<Vec<Token>, DeltaError> {
    if !excerpts.iter().map(Excerpt::size).eq(base_bytes.iter().map(|bytes| bytes.len() as u64)) {
        return Err(DeltaError::WrongBaseBytes);
    }

    // Pages that stay unused cost nothing, while growing would copy the tokens.
    let size: usize = base_bytes.iter().map(|bytes| bytes.len()).sum();
    let mut tokens = Vec::with_capacity(max_weight.min(8 * size));

    for (excerpt, bytes) in excerpts.iter().zip(base_bytes) {
        let mut scanner = Scanner::new(bytes, &excerpt.start, max_weight, &mut tokens);
        scanner.scan();
        max_weight = max_weight.saturating_sub(scanner.weight());
    }
    Ok(tokens)
}
