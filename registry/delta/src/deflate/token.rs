//! A token: a literal or a back reference, without its Huffman code.

/// A literal or a back reference. The low half is its *shape*: the byte or the length. The high half is the distance minus 1.
///
/// An insertion changes the distances after it but not the shapes, so layers are compared by shapes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Token(u32);

impl Token {
    /// The shape of the shortest back reference, of 3 bytes. Lower shapes are literals.
    pub const FIRST_LENGTH: usize = 256;
    /// The shape of the length 258 if it is written as symbol 284 with 31 extra. Decoders accept that beside symbol 285.
    pub const ODD_LENGTH: usize = 512;
    pub const SHAPES: usize = 513;
    /// RFC 1951, section 3.2.5.
    pub const MAX_DISTANCE: usize = 32768;

    pub fn literal(byte: u8) -> Self {
        Self(u32::from(byte))
    }

    /// A literal whose byte is already as wide as a shape.
    pub(super) fn from_shape(shape: u16) -> Self {
        Self(u32::from(shape))
    }

    /// A back reference. The distance wraps around into the range from 1 to `MAX_DISTANCE`.
    pub fn back_reference(shape: usize, distance: usize) -> Self {
        Self(shape as u32 | ((distance.wrapping_sub(1) % Self::MAX_DISTANCE) as u32) << 16)
    }

    pub fn shape(self) -> usize {
        (self.0 & 0xffff) as usize
    }

    pub fn distance(self) -> usize {
        (self.0 >> 16) as usize + 1
    }

    pub fn is_literal(self) -> bool {
        self.shape() < Self::FIRST_LENGTH
    }

    /// How many bytes of uncompressed content the token stands for.
    pub fn content_bytes(self) -> i32 {
        let length = (self.0 as i16 - Self::FIRST_LENGTH as i16 + 3).min(258);
        if length < 3 { 1 } else { length.into() }
    }
}
