//! The inserted tokens of all edits, as runs of literals with a back reference after each.

use crate::DeltaError;
use crate::deflate::Token;
use crate::wire::{self, put_count};

/// In the high byte of a distance, which needs only 7 bits: the length is `Token::ODD_LENGTH`.
const IS_ODD: u8 = 0x80;

#[derive(Debug)]
pub(super) struct Writer<'a> {
    sections: &'a mut [Vec<u8>; 6],
    /// The number of literals since the last back reference.
    run: usize,
}

impl<'a> Writer<'a> {
    pub fn new(sections: &'a mut [Vec<u8>; 6]) -> Self {
        Self { sections, run: 0 }
    }

    pub fn write(&mut self, tokens: &[Token]) {
        let [runs, literals, lengths, high_bytes, near_bytes, far_bytes] = self.sections;
        for token in tokens {
            if token.is_literal() {
                literals.push(token.shape() as u8);
                self.run += 1;
                continue;
            }
            put_count(runs, std::mem::take(&mut self.run));

            let [low, high] = (token.distance() as u16 - 1).to_le_bytes();
            let flag = if token.shape() == Token::ODD_LENGTH { IS_ODD } else { 0 };
            lengths.push(token.shape() as u8);
            high_bytes.push(high | flag);
            // Only the low bytes of near distances compress.
            if high == 0 { near_bytes.push(low) } else { far_bytes.push(low) }
        }
    }

    pub fn finish(self) {
        let [runs, ..] = self.sections;
        put_count(runs, self.run);
    }
}

#[derive(Debug)]
pub(super) struct Reader<'a> {
    sections: [wire::Reader<'a>; 6],
    /// The number of literals before the next back reference.
    run: u64,
}

impl<'a> Reader<'a> {
    pub fn new(mut sections: [wire::Reader<'a>; 6]) -> Result<Self, DeltaError> {
        let [runs, ..] = &mut sections;
        let run = runs.number()?;
        Ok(Self { sections, run })
    }

    /// Appends the next `count` tokens.
    pub fn read(&mut self, count: usize, tokens: &mut Vec<Token>) -> Result<(), DeltaError> {
        let [runs, literals, lengths, high_bytes, near_bytes, far_bytes] = &mut self.sections;
        for _ in 0..count {
            if self.run > 0 {
                tokens.push(Token::literal(literals.byte()?));
                self.run -= 1;
                continue;
            }
            self.run = runs.number()?;

            let length = usize::from(lengths.byte()?);
            let flagged = high_bytes.byte()?;
            let high = flagged & !IS_ODD;
            let low = if high == 0 { near_bytes.byte()? } else { far_bytes.byte()? };

            let shape = if flagged == high { Token::FIRST_LENGTH + length } else { Token::ODD_LENGTH };
            tokens.push(Token::back_reference(shape, usize::from(u16::from_le_bytes([low, high])) + 1));
        }
        Ok(())
    }
}
