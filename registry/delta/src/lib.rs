//! Deltas between layers. A delta restores a layer, the *target*, bit for bit from layers that the receiver has, the *bases*.
//!
//! Only the Huffman coding of gzip is undone. That leaves literals and back references, the *tokens*, which similar layers share.
//! No compressor is imitated, so every encoder works. `docs/adr/0036-deltas-undo-only-the-huffman-coding.md` has the format.
//!
//! The sender makes an [`Outline`] of each layer, and a [`Plan`] for each piece of the target, which encodes the piece as a frame.
//! The receiver feeds the frames to a [`Decoder`], and restores each [`Piece`]. Both sides read only some ranges of the bases.
//!
//! The crate does no I/O and knows no digests: the caller verifies the digest of the result.

mod body;
mod decoder;
mod deflate;
mod edits;
mod error;
mod frame;
mod limits;
mod outline;
mod plan;
mod reference;
mod samples;
mod selection;
mod wire;

pub use decoder::{Decoder, Piece};
pub use error::DeltaError;
pub use frame::KEEPALIVE;
pub use limits::MAX_BASES;
pub use outline::{Outline, Outliner, similarity};
pub use plan::Plan;
pub use reference::BaseRange;
