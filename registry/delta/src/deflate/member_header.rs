//! Finds the header of a gzip member (RFC 1952, section 2.3) among other bytes.

use std::sync::LazyLock;

use memchr::memmem::Finder;

use super::Unreadable;

/// The two identifying bytes, and the method deflate.
const MAGIC: &[u8] = &[0x1f, 0x8b, 8];
static MAGIC_FINDER: LazyLock<Finder<'static>> = LazyLock::new(|| Finder::new(MAGIC));

/// A member with a longer header counts as plain bytes. That bounds how far a scanner must look ahead.
const MAX_HEADER_BYTES: usize = 1024;

const HAS_CHECKSUM: u8 = 2;
const HAS_EXTRA: u8 = 4;
const HAS_NAME: u8 = 8;
const HAS_COMMENT: u8 = 16;
const RESERVED_FLAGS: u8 = 0xe0;

/// Bytes that are not deflate.
#[derive(Debug)]
pub(super) struct PlainRun {
    pub size: usize,
    /// The run ends with the header of a member. Otherwise it ends where more bytes are needed to tell.
    pub is_before_block: bool,
}

/// The plain bytes at the start of `bytes`.
pub(super) fn plain_run(bytes: &[u8]) -> PlainRun {
    for start in MAGIC_FINDER.find_iter(bytes) {
        let candidate = &bytes[start..bytes.len().min(start + MAX_HEADER_BYTES)];
        match header_size(candidate) {
            Ok(size) => return PlainRun { size: start + size, is_before_block: true },
            Err(Unreadable::Incomplete) if candidate.len() < MAX_HEADER_BYTES => {
                return PlainRun { size: start, is_before_block: false };
            }
            Err(_) => {}
        }
    }
    PlainRun { size: bytes.len().saturating_sub(MAGIC.len() - 1), is_before_block: false }
}

fn header_size(bytes: &[u8]) -> Result<usize, Unreadable> {
    let from = |offset: usize| bytes.get(offset..).ok_or(Unreadable::Incomplete);
    let flags = *bytes.get(3).ok_or(Unreadable::Incomplete)?;
    if flags & RESERVED_FLAGS != 0 {
        return Err(Unreadable::Invalid);
    }

    let mut size = 10;
    if flags & HAS_EXTRA != 0 {
        let extra_size = from(size)?.first_chunk().ok_or(Unreadable::Incomplete)?;
        size += 2 + usize::from(u16::from_le_bytes(*extra_size));
    }
    for text in [HAS_NAME, HAS_COMMENT] {
        if flags & text != 0 {
            size += 1 + memchr::memchr(0, from(size)?).ok_or(Unreadable::Incomplete)?;
        }
    }
    if flags & HAS_CHECKSUM != 0 {
        size += 2;
    }
    from(size).map(|_| size)
}
