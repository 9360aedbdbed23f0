//! Where the next copy probably begins.
//!
//! Most changes replace content with as many other bytes: a time, an address, or the same bytes in other tokens. So the cursor
//! skips as much content of the reference as the inserted tokens stand for.

use crate::deflate::Token;

/// Longer insertions are new content, and stop the cursor.
const MAX_INSERTED: usize = 256;
/// Bounds the work for an inserted token. The cursor catches up with the following ones.
const MAX_STEPS: usize = 16;

#[derive(Debug, Clone, Copy)]
pub(super) struct Cursor {
    /// An index into the reference.
    pub index: usize,
    /// The bytes of content that were inserted and not skipped yet. Negative if the last token skipped too many.
    lag: i32,
    inserted: usize,
}

impl Cursor {
    /// The cursor after a copy that ends at `index`.
    pub fn at(index: usize) -> Self {
        Self { index, lag: 0, inserted: 0 }
    }

    pub fn is_stopped(&self) -> bool {
        self.inserted == MAX_INSERTED
    }

    /// Whether it has skipped exactly as much content as was inserted.
    pub fn is_aligned(&self) -> bool {
        self.lag == 0 && !self.is_stopped()
    }

    pub fn skip(&mut self, inserted: Token, reference: &[Token]) {
        if self.is_stopped() {
            return;
        }
        self.inserted += 1;
        self.lag += inserted.content_bytes();

        for token in reference[self.index..].iter().take(MAX_STEPS) {
            if self.lag <= 0 {
                break;
            }
            self.lag -= token.content_bytes();
            self.index += 1;
        }
    }
}
