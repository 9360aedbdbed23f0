//! Searches the reference for the tokens of a piece. Only the sender does that, so it can change without a new format.

use super::{Cursor, Edit};
use crate::deflate::Token;

/// The index has a hash of so many shapes, at every so many tokens.
const WINDOW: usize = 8;
const STRIDE: usize = 4;

/// Finds a place in the reference by the shapes that begin there.
#[derive(Debug)]
struct Index {
    slots: Vec<u32>,
    shift: u32,
}

impl Index {
    fn new(reference: &[Token]) -> Self {
        let size = (reference.len() / STRIDE).next_power_of_two().max(2);
        let mut index = Self { slots: vec![0; size], shift: u64::BITS - size.ilog2() };
        for (place, window) in reference.array_windows().enumerate().step_by(STRIDE) {
            let slot = index.slot(window);
            index.slots[slot] = place as u32;
        }
        index
    }

    fn slot(&self, window: &[Token; WINDOW]) -> usize {
        let shapes = window.iter().fold(0_u64, |shapes, token| shapes.rotate_left(8) ^ token.shape() as u64);
        (shapes.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> self.shift) as usize
    }

    fn candidate(&self, tokens: &[Token]) -> Option<usize> {
        Some(self.slots[self.slot(tokens.first_chunk()?)] as usize)
    }
}

fn common_shapes<'a>(left: impl Iterator<Item = &'a Token>, right: impl Iterator<Item = &'a Token>) -> usize {
    left.zip(right).take_while(|(left, right)| left.shape() == right.shape()).count()
}

pub(super) fn edits(target: &[Token], reference: &[Token]) -> Vec<Edit> {
    let index = Index::new(reference);
    let mut edits = Vec::new();
    let mut cursor = Cursor::at(0);
    let mut done = 0;
    let mut next = 0;

    while next < target.len() {
        let ahead = |from: usize| common_shapes(target[next..].iter(), reference[from..].iter());
        let near = if cursor.is_aligned() { ahead(cursor.index) } else { 0 };
        let mut edit = (near >= 3).then_some(Edit { inserted: next - done, from: cursor.index, copied: near });

        if edit.is_none()
            && let Some(from) = index.candidate(&target[next..])
        {
            let far = ahead(from);
            if far >= WINDOW {
                let behind = common_shapes(target[done..next].iter().rev(), reference[..from].iter().rev());
                edit = Some(Edit { inserted: next - done - behind, from: from - behind, copied: far + behind });
            }
        }

        if let Some(edit) = edit {
            edits.push(edit);
            done += edit.inserted + edit.copied;
            next = done;
            cursor = Cursor::at(edit.from + edit.copied);
        } else {
            cursor.skip(target[next], reference);
            next += 1;
        }
    }
    edits.push(Edit { inserted: next - done, from: 0, copied: 0 });
    edits
}
