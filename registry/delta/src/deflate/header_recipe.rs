//! Describes the header of a block by how its code differs from the best one for its tokens.
//!
//! Headers are about 0.4 % of a layer, and change with any token of their block. So they would be most of a small delta. But an
//! encoder derives them from the tokens, which the receiver has. A header that no recipe gives exactly travels as it is.

use std::hint::select_unpredictable;

use super::Token;
use super::bits::BitString;
use super::block_header::{BlockHeader, BlockKind};
use super::code::{self, Code, DISTANCE_SYMBOLS, END_OF_BLOCK, LITERAL_SYMBOLS, MAX_CODE_BITS};
use super::optimal_code::{Ties, optimal_lengths};
use super::usual_header::{Style, usual_header};
use crate::DeltaError;
use crate::wire::{Reader, put_count};

const IS_LAST: u8 = 1;
const LEAF_FIRST: u8 = 2;
const LISTS_ALL: u8 = 4;
const FROM_FIRST_WINDOW: u8 = 8;

/// `klauspost/compress` derives a code from so many bytes, and keeps it for the following ones while it suits them.
const WINDOW_BYTES: i32 = 65535;

/// The flags, and the count 0 of differences.
const SHORTEST_RECIPE: usize = 2;

/// The shortest recipe that gives exactly this header.
pub(super) fn write(header: &BitString, tokens: &[Token]) -> Option<Vec<u8>> {
    let Ok(BlockHeader { is_last, kind: BlockKind::Coded(code) }) = BlockHeader::read(&mut header.reader()) else {
        return None;
    };
    let lengths = [code.literals.as_slice(), &code.distances].concat();
    let is_exact = |flags: &u8| usual_header(is_last, &code, style(*flags)) == *header;
    let exact_styles = |listing: u8| [listing, listing | LEAF_FIRST].into_iter().filter(is_exact).collect::<Vec<u8>>();
    let styles = [0, LISTS_ALL].into_iter().map(exact_styles).find(|styles| !styles.is_empty())?;

    let mut recipes = Vec::new();
    for window_flag in [0, FROM_FIRST_WINDOW] {
        let frequencies = Frequencies::of(window(window_flag, tokens));
        for style_flags in &styles {
            let mut recipe = vec![u8::from(is_last) | style_flags | window_flag];
            write_differences(&mut recipe, &frequencies.best_lengths(style(*style_flags).ties), &lengths);
            if recipe.len() == SHORTEST_RECIPE {
                return Some(recipe);
            }
            recipes.push(recipe);
        }
    }
    recipes.into_iter().min_by_key(Vec::len)
}

/// Each difference has two bytes: 12 bits for the step to its symbol, and 4 that are added to the length.
fn write_differences(recipe: &mut Vec<u8>, predicted: &[u8], lengths: &[u8]) {
    let symbols: Vec<usize> = (0..lengths.len()).filter(|symbol| predicted[*symbol] != lengths[*symbol]).collect();
    put_count(recipe, symbols.len());

    let mut previous = 0;
    for symbol in symbols {
        let [low, high] = ((symbol - previous) as u16).to_le_bytes();
        recipe.extend([low, high << 4 | lengths[symbol].wrapping_sub(predicted[symbol]) & 15]);
        previous = symbol;
    }
}

/// The header that a recipe gives, and its code.
pub(super) fn read(recipe: &mut Reader<'_>, tokens: &[Token]) -> Result<(BitString, Code), DeltaError> {
    const INVALID: DeltaError = DeltaError::Damaged("a block has an invalid code");
    let flags = recipe.byte()?;
    let mut lengths = Frequencies::of(window(flags, tokens)).best_lengths(style(flags).ties);

    let mut symbol = 0;
    for _ in 0..recipe.count(lengths.len(), "the differences of a code")? {
        let [low, mixed] = recipe.array()?;
        symbol += usize::from(u16::from_le_bytes([low, mixed >> 4]));
        let length = lengths.get_mut(symbol).ok_or(INVALID)?;
        *length = length.wrapping_add(mixed) & 15;
    }

    let (literals, distances) = lengths.split_at(LITERAL_SYMBOLS);
    let code = Code::new(literals, distances).ok_or(INVALID)?;
    Ok((usual_header(flags & IS_LAST != 0, &code, style(flags)), code))
}

fn style(flags: u8) -> Style {
    let ties = if flags & LEAF_FIRST == 0 { Ties::PairFirst } else { Ties::LeafFirst };
    Style { ties, lists_all: flags & LISTS_ALL != 0 }
}

/// The tokens from which the code is derived.
fn window(flags: u8, tokens: &[Token]) -> &[Token] {
    if flags & FROM_FIRST_WINDOW == 0 {
        return tokens;
    }
    let mut bytes = 0;
    let is_after_window = |token: &Token| {
        bytes += token.content_bytes();
        bytes > WINDOW_BYTES
    };
    &tokens[..tokens.iter().position(is_after_window).unwrap_or(tokens.len())]
}

#[derive(Debug)]
struct Frequencies {
    literals: [u32; LITERAL_SYMBOLS],
    distances: [u32; DISTANCE_SYMBOLS],
}

impl Frequencies {
    fn of(tokens: &[Token]) -> Self {
        // Literals count in the unused half, each in another place. That is faster than a branch, or than one place for all.
        let mut distances = [0; 2 * DISTANCE_SYMBOLS];
        let mut shapes = [0; Token::SHAPES];
        for (index, token) in tokens.iter().enumerate() {
            let unused = DISTANCE_SYMBOLS + index % DISTANCE_SYMBOLS;
            distances[select_unpredictable(token.is_literal(), unused, code::distance_symbol(token.distance()))] += 1;
            shapes[token.shape()] += 1;
        }

        let mut frequencies = Self {
            literals: std::array::from_fn(|symbol| code::each_shape(symbol).map(|shape| shapes[shape]).sum()),
            distances: std::array::from_fn(|symbol| distances[symbol]),
        };
        frequencies.literals[END_OF_BLOCK] = 1;
        // Encoders never write an empty code.
        if frequencies.distances == [0; DISTANCE_SYMBOLS] {
            frequencies.distances[0] = 1;
        }
        frequencies
    }

    /// The lengths of both codes, one after the other.
    fn best_lengths(&self, ties: Ties) -> Vec<u8> {
        let literals = optimal_lengths(&self.literals, MAX_CODE_BITS as u8, ties);
        let distances = optimal_lengths(&self.distances, MAX_CODE_BITS as u8, ties);
        [literals.as_slice(), &distances].concat()
    }
}
