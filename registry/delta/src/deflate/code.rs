//! The Huffman codes of a block, and the meaning of their symbols (RFC 1951, sections 3.2.2, 3.2.5 and 3.2.6).

use std::hint::select_unpredictable;
use std::sync::{Arc, LazyLock};

use super::Token;

pub(super) const MAX_CODE_BITS: usize = 15;
pub(super) const END_OF_BLOCK: usize = 256;
pub(super) const LITERAL_SYMBOLS: usize = 288;
pub(super) const DISTANCE_SYMBOLS: usize = 32;

/// The length of the code word of each symbol, or 0 if it has none. A code may be incomplete, but is never ambiguous.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Code {
    /// For literals, the end of the block, and the lengths of back references.
    pub(super) literals: [u8; LITERAL_SYMBOLS],
    pub(super) distances: [u8; DISTANCE_SYMBOLS],
}

pub(super) static FIXED_CODE: LazyLock<Arc<Code>> = LazyLock::new(|| {
    let literals = std::array::from_fn(|symbol| match symbol {
        144..=255 => 9,
        256..=279 => 7,
        _ => 8,
    });
    Arc::new(Code { literals, distances: [5; DISTANCE_SYMBOLS] })
});

impl Code {
    /// `None` if the lengths are no prefix code.
    pub(super) fn new(literals: &[u8], distances: &[u8]) -> Option<Self> {
        let mut code = Self { literals: [0; LITERAL_SYMBOLS], distances: [0; DISTANCE_SYMBOLS] };
        code.literals.get_mut(..literals.len())?.copy_from_slice(literals);
        code.distances.get_mut(..distances.len())?.copy_from_slice(distances);
        (is_prefix_code(literals) && is_prefix_code(distances)).then_some(code)
    }
}

/// Whether there are enough code words of these lengths, which must be at most 15.
pub(super) fn is_prefix_code(lengths: &[u8]) -> bool {
    let used: u32 = lengths.iter().filter(|length| **length > 0).map(|length| 1 << (15 - length)).sum();
    used <= 1 << MAX_CODE_BITS
}

/// The code word of a symbol.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Word {
    pub symbol: usize,
    /// In the order of the stream: the first bit is the lowest.
    pub bits: u32,
    pub length: u32,
}

/// The words of a prefix code, in the order of their symbols.
pub(super) fn words(lengths: &[u8]) -> impl Iterator<Item = Word> {
    let mut counts = [0_u32; MAX_CODE_BITS + 1];
    for length in lengths {
        counts[usize::from(*length)] += 1;
    }

    let mut next = [0_u32; MAX_CODE_BITS + 1];
    for length in 1..MAX_CODE_BITS {
        next[length + 1] = (next[length] + counts[length]) << 1;
    }

    lengths.iter().enumerate().filter(|(_, length)| **length > 0).map(move |(symbol, &length)| {
        let bits = next[usize::from(length)].reverse_bits() >> (32 - length);
        next[usize::from(length)] += 1;
        Word { symbol, bits, length: u32::from(length) }
    })
}

/// What a symbol stands for: its first value, to which the extra bits after it are added.
#[derive(Debug, Clone, Copy)]
pub(super) struct Meaning {
    pub first: usize,
    pub extra_bits: u32,
}

/// The symbol for the length 258, and the one before it, whose extra bits can also express that length.
pub(super) const LONGEST_SYMBOL: usize = 285;
pub(super) const LONG_SYMBOL: usize = 284;

/// The shapes of a symbol of the first code. `None` for the end of the block, and for symbols that must not occur.
pub(super) fn shapes_of(symbol: usize) -> Option<Meaning> {
    match symbol {
        0..=255 => Some(Meaning { first: symbol, extra_bits: 0 }),
        257..=264 => Some(Meaning { first: Token::FIRST_LENGTH + symbol - 257, extra_bits: 0 }),
        265..=LONG_SYMBOL => {
            let extra_bits = (symbol as u32 - 261) / 4;
            let first = Token::FIRST_LENGTH + ((4 + (symbol - 261) % 4) << extra_bits);
            Some(Meaning { first, extra_bits })
        }
        LONGEST_SYMBOL => Some(Meaning { first: Token::FIRST_LENGTH + 255, extra_bits: 0 }),
        _ => None,
    }
}

/// The shapes of a symbol, in the order of its extra bits.
pub(super) fn each_shape(symbol: usize) -> impl Iterator<Item = usize> {
    let shapes = shapes_of(symbol).map_or(0..0, |meaning| meaning.first..meaning.first + (1 << meaning.extra_bits));
    shapes.map(
        move |shape| if symbol == LONG_SYMBOL && shape + 1 == Token::ODD_LENGTH { Token::ODD_LENGTH } else { shape },
    )
}

/// The distances of a symbol of the second code. `None` for symbols that must not occur.
pub(super) fn distances_of(symbol: usize) -> Option<Meaning> {
    match symbol {
        0..4 => Some(Meaning { first: symbol + 1, extra_bits: 0 }),
        4..30 => {
            let extra_bits = symbol as u32 / 2 - 1;
            Some(Meaning { first: ((2 + symbol % 2) << extra_bits) + 1, extra_bits })
        }
        _ => None,
    }
}

/// The symbol of a distance.
#[inline]
pub(super) fn distance_symbol(distance: usize) -> usize {
    // The distances above 256 change their symbol only at multiples of 128.
    static SYMBOLS: [u8; 512] = {
        let mut symbols = [0; 512];
        let mut index = 0;
        while index < symbols.len() {
            let rank = if index < 256 { index } else { (index - 256) * 128 };
            let extra_bits = (rank | 2).ilog2() as usize - 1;
            symbols[index] = (2 * extra_bits + (rank >> extra_bits)) as u8;
            index += 1;
        }
        symbols
    };

    let rank = distance - 1;
    let index = select_unpredictable(rank < 256, rank, 256 + rank / 128);
    usize::from(SYMBOLS[index]) % DISTANCE_SYMBOLS
}
