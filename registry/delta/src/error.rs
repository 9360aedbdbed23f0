//! Why a delta is refused.

/// Why a delta is refused. The pieces that were restored before are correct, so the caller can go on with the whole layer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DeltaError {
    #[error("the delta has version {0}, which this release cannot read")]
    UnknownVersion(u8),
    #[error("the delta has a piece of {size} bytes at offset {offset}, but needs the one at offset {expected}")]
    MisplacedPiece { offset: u64, size: u64, expected: u64 },
    #[error("the delta goes on after the end of the layer")]
    PastTheEnd,
    #[error("the delta refers to bytes that its bases do not have")]
    OutsideBases,
    #[error("the delta exceeds the limit on {0}")]
    Limit(&'static str),
    #[error("the delta is damaged: {0}")]
    Damaged(&'static str),
    #[error("the bytes that were read from a base are not the range that the delta needs")]
    WrongBaseBytes,
    #[error("the piece at offset {offset} has the wrong checksum: the delta or a base is damaged")]
    WrongChecksum { offset: u64 },
}
