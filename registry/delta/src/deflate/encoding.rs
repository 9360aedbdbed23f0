//! Writes tokens with the code of their block.

use super::Token;
use super::bits::BitWriter;
use super::code::{self, Code, DISTANCE_SYMBOLS, END_OF_BLOCK, Word};

#[derive(Debug, Clone, Copy, Default)]
struct Bits {
    bits: u32,
    count: u32,
}

#[derive(Debug, Clone, Copy, Default)]
struct DistanceWord {
    bits: u32,
    first: u32,
    word_bits: u32,
    total_bits: u32,
}

/// A token that the code has no word for is written wrongly. That happens only for a damaged delta, whose checksum then fails.
#[derive(Debug)]
pub(super) struct TokenEncoder {
    /// With their extra bits.
    shapes: [Bits; Token::SHAPES],
    distances: [DistanceWord; DISTANCE_SYMBOLS],
    end_of_block: Bits,
}

impl TokenEncoder {
    pub fn new(code: &Code) -> Self {
        let mut encoder = Self {
            shapes: [Bits::default(); Token::SHAPES],
            distances: [DistanceWord::default(); DISTANCE_SYMBOLS],
            end_of_block: Bits::default(),
        };
        code::words(&code.literals).for_each(|word| encoder.add_shapes(word));
        code::words(&code.distances).for_each(|word| encoder.add_distances(word));
        encoder
    }

    fn add_shapes(&mut self, word: Word) {
        if word.symbol == END_OF_BLOCK {
            self.end_of_block = Bits { bits: word.bits, count: word.length };
        }
        let Some(meaning) = code::shapes_of(word.symbol) else { return };

        for (extra, shape) in (0_u32..).zip(code::each_shape(word.symbol)) {
            self.shapes[shape] =
                Bits { bits: word.bits | extra << word.length, count: word.length + meaning.extra_bits };
        }
    }

    fn add_distances(&mut self, word: Word) {
        let Some(meaning) = code::distances_of(word.symbol) else { return };
        self.distances[word.symbol] = DistanceWord {
            bits: word.bits,
            first: meaning.first as u32,
            word_bits: word.length,
            total_bits: word.length + meaning.extra_bits,
        };
    }

    pub fn encode(&self, tokens: &[Token], writer: &mut BitWriter) {
        for token in tokens {
            let shape = self.shapes[token.shape()];
            let distance = self.distances[code::distance_symbol(token.distance())];
            let extra = token.distance() as u32 - distance.first;

            // Literals and back references alternate unpredictably, so a mask is faster than a branch.
            let mask = u32::from(!token.is_literal() && distance.total_bits > 0).wrapping_neg();
            let distance_bits = (distance.bits | extra << distance.word_bits) & mask;
            let bits = u64::from(shape.bits) | u64::from(distance_bits) << shape.count;
            writer.put(bits, shape.count + (distance.total_bits & mask));
        }
    }

    pub fn end_block(&self, writer: &mut BitWriter) {
        writer.put(self.end_of_block.bits.into(), self.end_of_block.count);
    }
}
