//! The body of a frame. It has the piece as a whole, or as ranges of the bases with edits of their tokens and a layout.

use crate::deflate::{self, Start};
use crate::limits::{BaseBudget, max_section_bytes, max_tokens};
use crate::reference::{self, BaseRange, Excerpt};
use crate::wire::{Reader, put_count, put_number, put_section};
use crate::{DeltaError, edits};

/// A body that was received, and whose ranges are within the limits.
#[derive(Debug)]
pub(crate) struct Body {
    piece_bytes: usize,
    /// Without excerpts, the only section is the piece.
    pub excerpts: Vec<Excerpt>,
    sections: Vec<u8>,
}

impl Body {
    /// Writes a body that needs no base.
    pub fn whole(piece: &[u8]) -> Vec<u8> {
        let mut body = Vec::new();
        put_count(&mut body, 0);
        put_section(&mut body, piece);
        body
    }

    /// Writes a body that edits the excerpts. `None` if there are none, or if the receiver would refuse it.
    pub fn edited(piece: &[u8], start: &Start, excerpts: &[Excerpt], base_bytes: &[&[u8]]) -> Option<Vec<u8>> {
        if excerpts.is_empty() {
            return None;
        }
        let reference = reference::tokens(excerpts, base_bytes, BaseBudget::of_piece(piece.len()).weight).ok()?;
        let target = deflate::disassemble(piece, start);
        if target.tokens.len() > max_tokens(piece.len()) {
            return None;
        }
        let edits = edits::write(&target.tokens, &reference);

        let sections = || std::iter::once(&target.layout).chain(&edits);
        if sections().map(Vec::len).sum::<usize>() > max_section_bytes(piece.len()) {
            return None;
        }

        let mut body = Vec::new();
        put_count(&mut body, excerpts.len());
        for excerpt in excerpts {
            put_count(&mut body, excerpt.bytes.base);
            put_number(&mut body, excerpt.bytes.range.start);
            put_number(&mut body, excerpt.size());
            excerpt.start.write(&mut body);
        }
        sections().for_each(|section| put_section(&mut body, section));
        Some(body)
    }

    pub fn read(body: &[u8], piece_bytes: usize, base_sizes: &[u64]) -> Result<Self, DeltaError> {
        let mut reader = Reader::new(body);
        let mut budget = BaseBudget::of_piece(piece_bytes);

        let count = reader.count(budget.ranges, "the ranges of a piece")?;
        let excerpts =
            (0..count).map(|_| read_excerpt(&mut reader, base_sizes, &mut budget)).collect::<Result<_, _>>()?;
        Ok(Self { piece_bytes, excerpts, sections: reader.rest().to_vec() })
    }

    /// The bytes of the piece, which the caller must compare with its checksum.
    pub fn restore(&self, base_bytes: &[&[u8]]) -> Result<Vec<u8>, DeltaError> {
        let mut reader = Reader::new(&self.sections);
        let mut budget = max_section_bytes(self.piece_bytes);
        let first_section = reader.section(&mut budget)?;
        if self.excerpts.is_empty() {
            return Ok(first_section);
        }

        let mut edits = edits::Sections::default();
        for section in &mut edits {
            *section = reader.section(&mut budget)?;
        }

        let reference = reference::tokens(&self.excerpts, base_bytes, BaseBudget::of_piece(self.piece_bytes).weight)?;
        let tokens = edits::apply(&edits, &reference, max_tokens(self.piece_bytes))?;
        deflate::assemble(&first_section, &tokens, self.piece_bytes)
    }
}

fn read_excerpt(reader: &mut Reader<'_>, base_sizes: &[u64], budget: &mut BaseBudget) -> Result<Excerpt, DeltaError> {
    let base = usize::try_from(reader.number()?).map_err(|_| DeltaError::OutsideBases)?;
    let offset = reader.number()?;
    let size = reader.count(budget.bytes, "the bytes that a piece reads from its bases")?;
    budget.bytes -= size;

    let range = offset..offset + size as u64;
    if range.is_empty() || base_sizes.get(base).is_none_or(|base_size| range.end > *base_size) {
        return Err(DeltaError::OutsideBases);
    }
    Ok(Excerpt { bytes: BaseRange { base, range }, start: Start::read(reader)? })
}
