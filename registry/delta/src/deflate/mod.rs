//! Turns the bytes of a layer into tokens and a layout, and back. The formats are gzip (RFC 1952) and deflate (RFC 1951).
//!
//! The sender and the receiver must get the same tokens from a base. So the rules of the scanner are part of the format of deltas.

mod bits;
mod block_header;
mod code;
mod decoding;
mod encoding;
mod header_recipe;
mod layout;
mod member_header;
mod optimal_code;
mod scanner;
mod start;
mod token;
mod usual_header;

pub(crate) use layout::{assemble, disassemble};
pub(crate) use scanner::{Scanner, Sink};
pub(crate) use start::Start;
pub(crate) use token::Token;

/// Why bytes could not be read as gzip or deflate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Unreadable {
    /// More bytes are needed.
    Incomplete,
    Invalid,
}
