//! The limits of the format. The sender keeps them and the receiver enforces them, so no piece costs much memory or time.
//!
//! A *weight* measures work: a token weighs 1, and a block header as much as the tokens that take as long to decode.

/// The most bases that a delta may have.
pub const MAX_BASES: usize = 4;

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;

/// The smallest piece, except for the last one. It bounds the number of pieces, and with it the reads of the bases.
pub(crate) const MIN_PIECE_BYTES: usize = 256 * KIB;
pub(crate) const MAX_PIECE_BYTES: usize = 3 * MIB;

/// The weight up to which the bytes of a piece are decoded. Each remaining byte becomes a literal.
pub(crate) const MAX_PIECE_WEIGHT: usize = 3 * MIB / 2;

/// The most tokens of a piece. A token takes at least one bit.
pub(crate) fn max_tokens(piece_bytes: usize) -> usize {
    (8 * piece_bytes).min(3 * MIB)
}

/// The most bytes of all sections of a frame, after decompression.
pub(crate) fn max_section_bytes(piece_bytes: usize) -> usize {
    (4 * piece_bytes + KIB).min(6 * MIB)
}

/// The most bytes of a frame after its length. A piece that does not shrink travels as it is, with a few bytes more.
pub(crate) fn max_body_bytes(piece_bytes: usize) -> usize {
    piece_bytes + 32
}

/// What a piece may take from the bases.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BaseBudget {
    pub ranges: usize,
    pub bytes: usize,
    pub weight: usize,
}

impl BaseBudget {
    pub fn of_piece(piece_bytes: usize) -> Self {
        Self {
            ranges: (4 + piece_bytes / (64 * KIB)).min(16),
            bytes: (MIB + 4 * piece_bytes).min(6 * MIB),
            weight: (MIB + 8 * piece_bytes).min(4 * MIB),
        }
    }
}
