//! The inserted tokens of all edits, as runs of literals with a back reference after each.
//!
//! A literal that replaces another is written as their difference. In a program, many addresses move by the same amount.

use crate::DeltaError;
use crate::deflate::Token;
use crate::wire::{self, put_count};

/// In the high byte of a distance, which needs only 7 bits: the length is `Token::ODD_LENGTH`.
const IS_ODD: u8 = 0x80;

#[derive(Debug)]
pub(super) struct Writer<'a> {
    sections: &'a mut [Vec<u8>; 7],
    /// The number of literals since the last back reference.
    run: usize,
}

impl<'a> Writer<'a> {
    pub fn new(sections: &'a mut [Vec<u8>; 7]) -> Self {
        Self { sections, run: 0 }
    }

    pub fn write(&mut self, token: Token, replaced: Option<u8>) {
        let [runs, literals, differences, lengths, high_bytes, near_bytes, far_bytes] = self.sections;
        if token.is_literal() {
            match replaced {
                Some(replaced) => differences.push((token.shape() as u8).wrapping_sub(replaced)),
                None => literals.push(token.shape() as u8),
            }
            self.run += 1;
            return;
        }
        put_count(runs, std::mem::take(&mut self.run));

        let [low, high] = (token.distance() as u16 - 1).to_le_bytes();
        let flag = if token.shape() == Token::ODD_LENGTH { IS_ODD } else { 0 };
        lengths.push(token.shape() as u8);
        high_bytes.push(high | flag);
        // Only the low bytes of near distances compress.
        if high == 0 { near_bytes.push(low) } else { far_bytes.push(low) }
    }

    pub fn finish(self) {
        let [runs, ..] = self.sections;
        put_count(runs, self.run);
    }
}

#[derive(Debug)]
pub(super) struct Reader<'a> {
    sections: [wire::Reader<'a>; 7],
    /// The number of literals before the next back reference.
    run: u64,
}

impl<'a> Reader<'a> {
    pub fn new(mut sections: [wire::Reader<'a>; 7]) -> Result<Self, DeltaError> {
        let [runs, ..] = &mut sections;
        let run = runs.number()?;
        Ok(Self { sections, run })
    }

    pub fn read(&mut self, replaced: Option<u8>) -> Result<Token, DeltaError> {
        let [runs, literals, differences, lengths, high_bytes, near_bytes, far_bytes] = &mut self.sections;
        if self.run > 0 {
            self.run -= 1;
            return Ok(Token::literal(match replaced {
                Some(replaced) => differences.byte()?.wrapping_add(replaced),
                None => literals.byte()?,
            }));
        }
        self.run = runs.number()?;

        let length = usize::from(lengths.byte()?);
        let flagged = high_bytes.byte()?;
        let high = flagged & !IS_ODD;
        let low = if high == 0 { near_bytes.byte()? } else { far_bytes.byte()? };

        let shape = if flagged == high { Token::FIRST_LENGTH + length } else { Token::ODD_LENGTH };
        Ok(Token::back_reference(shape, usize::from(u16::from_le_bytes([low, high])) + 1))
    }
}
