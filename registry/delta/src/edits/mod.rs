//! Expresses the tokens of a piece as edits of its reference.
//!
//! An edit inserts some new tokens, and then copies some from the reference. That gives a *draft*, which has the right shapes.
//! *Corrections* then replace the distances in which the draft is wrong. Each kind of value has a section of its own, which
//! compresses better than a mixture.

mod corrections;
mod cursor;
mod draft;
mod index;
mod inserted;
mod search;

use self::cursor::Cursor;
use self::draft::Draft;
use crate::DeltaError;
use crate::deflate::Token;
use crate::wire::{Reader, put_count, put_signed};

pub(crate) type Sections = [Vec<u8>; 12];

#[derive(Debug, Clone, Copy)]
struct Edit {
    inserted: usize,
    /// Where the copy begins in the reference.
    from: usize,
    copied: usize,
}

pub(crate) fn write(target: &[Token], reference: &[Token]) -> Sections {
    let mut sections = Sections::default();
    let [insert_counts, jumps, copy_counts, gaps, shifts, inserted_sections @ ..] = &mut sections;
    let mut inserted_writer = inserted::Writer::new(inserted_sections);
    let mut draft = Draft::new(reference, target.len());

    for edit in search::edits(target, reference) {
        for token in &target[draft.len()..][..edit.inserted] {
            inserted_writer.write(*token, draft.replaced_literal(edit.inserted));
            draft.insert(*token);
        }

        put_count(insert_counts, edit.inserted);
        put_count(copy_counts, edit.copied);
        if edit.copied > 0 {
            put_signed(jumps, edit.from as i64 - draft.expected_source() as i64);
            draft.copy(edit.from, edit.copied);
        }
    }

    inserted_writer.finish();
    corrections::write(&draft.finish(), target, gaps, shifts);
    sections
}

/// The tokens of the piece, of which there may be `max_tokens`.
pub(crate) fn apply(sections: &Sections, reference: &[Token], max_tokens: usize) -> Result<Vec<Token>, DeltaError> {
    const TOKENS: &str = "the tokens of a piece";
    let [mut insert_counts, mut jumps, mut copy_counts, gaps, shifts, inserted_sections @ ..] =
        sections.each_ref().map(|section| Reader::new(section));
    let mut inserted_reader = inserted::Reader::new(inserted_sections)?;
    let mut draft = Draft::new(reference, max_tokens);

    while !insert_counts.is_empty() {
        let inserted = insert_counts.count(max_tokens - draft.len(), TOKENS)?;
        for _ in 0..inserted {
            draft.insert(inserted_reader.read(draft.replaced_literal(inserted))?);
        }

        let copied = copy_counts.count(max_tokens - draft.len(), TOKENS)?;
        if copied > 0 {
            let from = usize::try_from(draft.expected_source() as i64 + jumps.signed()?).ok();
            let from = from.filter(|from| from.saturating_add(copied) <= reference.len());
            draft.copy(from.ok_or(DeltaError::Damaged("a copy is outside of the reference"))?, copied);
        }
    }

    let mut tokens = draft.finish();
    corrections::apply(&mut tokens, gaps, shifts)?;
    Ok(tokens)
}
