//! Builds the draft of a piece from edits. The sender builds the same draft as the receiver, and so knows what to correct.
//!
//! If content is inserted or removed, each back reference across that place gets another distance. The draft follows that: it
//! remembers where it has put which content of the reference, and points a copied back reference to the same content as before.
//!
//! Positions in the content fit 32 bits, because a reference has at most 4 Mi tokens of at most 258 bytes.

use std::ops::Range;

use super::Cursor;
use crate::deflate::Token;

/// The position in the content is stored for every so many tokens of the reference.
const STRIDE: usize = 32;
/// How many earlier stretches are searched for the content of a back reference.
const MAX_STRETCHES: usize = 16;
/// A longer insertion is new content rather than a changed number.
const MAX_REPLACED_TOKENS: usize = 8;

/// Content of the reference that is in the draft, apart from changes that keep its size.
#[derive(Debug, Clone)]
struct Stretch {
    /// Positions in the content of the reference.
    content: Range<i32>,
    /// Its position in the draft minus that in the reference.
    shift: i32,
}

#[derive(Debug)]
pub(super) struct Draft<'a> {
    reference: &'a [Token],
    reference_positions: Vec<i32>,
    tokens: Vec<Token>,
    /// The size of the content of `tokens`.
    position: i32,
    cursor: Cursor,
    current: Stretch,
    /// The newest first.
    earlier: Vec<Stretch>,
}

fn content_bytes(tokens: &[Token]) -> i32 {
    tokens.iter().map(|token| token.content_bytes()).sum()
}

impl<'a> Draft<'a> {
    pub fn new(reference: &'a [Token], capacity: usize) -> Self {
        let mut position = 0;
        let mut reference_positions = vec![0];
        for tokens in reference.chunks_exact(STRIDE) {
            position += content_bytes(tokens);
            reference_positions.push(position);
        }

        Self {
            reference,
            reference_positions,
            tokens: Vec::with_capacity(capacity),
            position: 0,
            cursor: Cursor::at(0),
            current: Stretch { content: 0..0, shift: 0 },
            earlier: Vec::new(),
        }
    }

    pub fn len(&self) -> usize {
        self.tokens.len()
    }

    /// The index in the reference at which the next copy probably begins.
    pub fn expected_source(&self) -> usize {
        self.cursor.index
    }

    /// The literal that the next inserted token probably replaces, if the edit inserts so many.
    pub fn replaced_literal(&self, inserted: usize) -> Option<u8> {
        if inserted > MAX_REPLACED_TOKENS || !self.cursor.is_aligned() {
            return None;
        }
        let replaced = self.reference.get(self.cursor.index).filter(|token| token.is_literal())?;
        Some(replaced.shape() as u8)
    }

    pub fn insert(&mut self, token: Token) {
        self.tokens.push(token);
        self.position += token.content_bytes();
        self.cursor.skip(token, self.reference);
    }

    /// Copies tokens, which must be within the reference.
    pub fn copy(&mut self, from: usize, count: usize) {
        let content = self.reference_position(from)..self.reference_position(from + count);
        self.enter_stretch(&content);

        let first = self.tokens.len();
        self.tokens.extend_from_slice(&self.reference[from..from + count]);
        self.redirect(first, content.start);

        self.position += content.end - content.start;
        self.cursor = Cursor::at(from + count);
    }

    pub fn finish(self) -> Vec<Token> {
        self.tokens
    }

    fn reference_position(&self, index: usize) -> i32 {
        self.reference_positions[index / STRIDE] + content_bytes(&self.reference[index - index % STRIDE..index])
    }

    fn enter_stretch(&mut self, content: &Range<i32>) {
        let shift = self.position - content.start;
        if shift == self.current.shift {
            self.current.content.end = content.end;
            return;
        }

        let previous = std::mem::replace(&mut self.current, Stretch { content: content.clone(), shift });
        self.earlier.truncate(MAX_STRETCHES - 1);
        self.earlier.insert(0, previous);
    }

    /// Adjusts the copied back references that point before the current stretch. `position` is that of the first in the reference.
    fn redirect(&mut self, first: usize, mut position: i32) {
        let start = self.current.content.start;
        for token in &mut self.tokens[first..] {
            if position - start >= Token::MAX_DISTANCE as i32 {
                break;
            }

            let source = position - token.distance() as i32;
            if source < start
                && !token.is_literal()
                && let Some(stretch) = self.earlier.iter().find(|stretch| stretch.content.contains(&source))
            {
                let distance = token.distance() as i32 + self.current.shift - stretch.shift;
                if (1..=Token::MAX_DISTANCE as i32).contains(&distance) {
                    *token = Token::back_reference(token.shape(), distance as usize);
                }
            }
            position += token.content_bytes();
        }
    }
}
