//! Writes the header of a block as most encoders do: no trailing zeros, the longest repeats, and the best code for those.

use super::bits::{BitString, BitWriter};
use super::block_header::HEADER_CODE_ORDER;
use super::code::{self, Code, Word};
use super::optimal_code::{Ties, optimal_lengths};

const HEADER_SYMBOLS: usize = HEADER_CODE_ORDER.len();
const MAX_HEADER_CODE_BITS: u8 = 7;
/// 74 bits, and at most 7 for each of 320 code lengths.
const MAX_HEADER_BYTES: usize = 290;
const DYNAMIC_BLOCK: u64 = 2;

/// A symbol of a header, with its extra bits (RFC 1951, section 3.2.7).
#[derive(Debug, Clone, Copy)]
struct HeaderSymbol {
    symbol: usize,
    extra: usize,
    extra_bits: u32,
}

/// How encoders differ in writing a header.
#[derive(Debug, Clone, Copy)]
pub(super) struct Style {
    pub ties: Ties,
    /// Older versions of `klauspost/compress` list the length of every valid symbol.
    pub lists_all: bool,
}

pub(super) fn usual_header(is_last: bool, code: &Code, style: Style) -> BitString {
    let literals = without_trailing_zeros(&code.literals, if style.lists_all { 286 } else { 257 });
    let distances = without_trailing_zeros(&code.distances, if style.lists_all { 30 } else { 1 });
    let symbols = header_symbols(&[literals, distances].concat());

    let mut frequencies = [0; HEADER_SYMBOLS];
    for symbol in &symbols {
        frequencies[symbol.symbol] += 1;
    }
    let header_lengths = optimal_lengths(&frequencies, MAX_HEADER_CODE_BITS, style.ties);
    let ordered_lengths = HEADER_CODE_ORDER.map(|symbol| header_lengths[symbol]);
    let ordered_lengths = without_trailing_zeros(&ordered_lengths, 4);

    let mut writer = BitWriter::new(MAX_HEADER_BYTES);
    writer.put(is_last.into(), 1);
    writer.put(DYNAMIC_BLOCK, 2);
    writer.put(literals.len() as u64 - 257, 5);
    writer.put(distances.len() as u64 - 1, 5);
    writer.put(ordered_lengths.len() as u64 - 4, 4);
    for length in ordered_lengths {
        writer.put(u64::from(*length), 3);
    }

    let mut words = [Word::default(); HEADER_SYMBOLS];
    code::words(&header_lengths).for_each(|word| words[word.symbol] = word);
    for HeaderSymbol { symbol, extra, extra_bits } in symbols {
        writer.put(words[symbol].bits.into(), words[symbol].length);
        writer.put(extra as u64, extra_bits);
    }
    writer.finish()
}

fn without_trailing_zeros(lengths: &[u8], min_count: usize) -> &[u8] {
    let count = lengths.iter().rposition(|length| *length > 0).map_or(0, |last| last + 1);
    &lengths[..count.max(min_count)]
}

fn header_symbols(lengths: &[u8]) -> Vec<HeaderSymbol> {
    let mut symbols = Vec::with_capacity(lengths.len());
    for run in lengths.chunk_by(|left, right| left == right) {
        let mut remaining = run.len();
        while remaining > 0 {
            let (symbol, repeats, extra_bits) = match (run[0], remaining) {
                (0, 11..) => (18, 11..=138, 7),
                (0, 3..) => (17, 3..=10, 3),
                (_, 3..) if remaining < run.len() => (16, 3..=6, 2),
                (length, _) => (usize::from(length), 1..=1, 0),
            };
            let count = remaining.min(*repeats.end());
            symbols.push(HeaderSymbol { symbol, extra: count - repeats.start(), extra_bits });
            remaining -= count;
        }
    }
    symbols
}
