//! The sender's side of a piece: which bytes it needs, and its frame.

use std::ops::Range;

use crate::body::Body;
use crate::deflate::Start;
use crate::frame;
use crate::limits::{BaseBudget, MAX_BASES};
use crate::reference::{self, BaseRange, Excerpt};
use crate::{Outline, selection};

/// Which bytes are needed to encode one piece. The same outlines always give the same plan.
#[derive(Debug, Clone)]
pub struct Plan {
    target_range: Range<u64>,
    start: Start,
    excerpts: Vec<Excerpt>,
}

impl Plan {
    /// `piece` must be less than `target.pieces()`. Bases after the first [`MAX_BASES`] are ignored.
    pub fn new(target: &Outline, piece: usize, bases: &[&Outline]) -> Plan {
        let spans = target.spans_of(piece);
        let target_range = target.bytes_of(spans.clone());
        let start = target.spans.get(spans.start).map(|span| span.start.clone()).unwrap_or_default();

        let budget = BaseBudget::of_piece((target_range.end - target_range.start) as usize);
        let bases = &bases[..bases.len().min(MAX_BASES)];
        let excerpts = selection::select(target.samples.values_in(spans).to_vec(), bases, budget);
        Plan { target_range, start, excerpts }
    }

    /// The bytes of the piece. The pieces of a layer follow each other without gaps.
    pub fn target_range(&self) -> Range<u64> {
        self.target_range.clone()
    }

    /// At most 16 ranges, of at most 6 MiB together.
    pub fn base_ranges(&self) -> Vec<BaseRange> {
        reference::base_ranges(&self.excerpts)
    }

    /// The frame of the piece. `base_bytes[i]` are the bytes of `base_ranges()[i]`. What does not shrink travels as it is.
    pub fn encode(&self, target_bytes: &[u8], base_bytes: &[impl AsRef<[u8]>]) -> Vec<u8> {
        let base_bytes: Vec<&[u8]> = base_bytes.iter().map(AsRef::as_ref).collect();
        self.encode_slices(target_bytes, &base_bytes)
    }

    /// Not generic, so that it is compiled with the optimizations of this crate.
    fn encode_slices(&self, target_bytes: &[u8], base_bytes: &[&[u8]]) -> Vec<u8> {
        let whole = || Body::whole(target_bytes);
        let body = match Body::edited(target_bytes, &self.start, &self.excerpts, base_bytes) {
            Some(edited) if edited.len() < target_bytes.len() / 16 => edited,
            Some(edited) => std::cmp::min_by_key(whole(), edited, Vec::len),
            None => whole(),
        };
        frame::write(self.target_range.start, target_bytes, &body)
    }
}
