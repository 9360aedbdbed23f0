//! The distances in which a draft differs from the piece.

use crate::DeltaError;
use crate::deflate::Token;
use crate::wire::{Reader, put_count, put_signed};

/// Writes for each wrong distance how many right ones are before it, and what must be added to it.
pub(super) fn write(draft: &[Token], target: &[Token], gaps: &mut Vec<u8>, shifts: &mut Vec<u8>) {
    let mut gap = 0;
    for (drafted, wanted) in draft.iter().zip(target) {
        if drafted == wanted {
            gap += usize::from(!drafted.is_literal());
            continue;
        }
        put_count(gaps, gap);
        put_signed(shifts, wanted.distance() as i64 - drafted.distance() as i64);
        gap = 0;
    }
}

pub(super) fn apply(draft: &mut [Token], mut gaps: Reader<'_>, mut shifts: Reader<'_>) -> Result<(), DeltaError> {
    let mut tokens = draft.iter_mut();
    while !gaps.is_empty() {
        let mut remaining = gaps.number()? + 1;
        let token = tokens.find(|token| {
            remaining -= u64::from(!token.is_literal());
            remaining == 0
        });

        let token = token.ok_or(DeltaError::Damaged("a correction is outside of the piece"))?;
        *token = Token::back_reference(token.shape(), token.distance().wrapping_add(shifts.signed()? as usize));
    }
    Ok(())
}
