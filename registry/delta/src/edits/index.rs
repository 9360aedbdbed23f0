//! Finds a place in the reference by the shapes that begin there.

use crate::deflate::Token;

/// The index has a hash of so many shapes, at every so many tokens.
pub(super) const WINDOW: usize = 8;
const STRIDE: usize = 4;

#[derive(Debug)]
pub(super) struct Index {
    slots: Vec<u32>,
    shift: u32,
}

impl Index {
    pub fn new(reference: &[Token]) -> Self {
        let size = (reference.len() / STRIDE).next_power_of_two().max(2);
        let mut index = Self { slots: vec![0; size], shift: u64::BITS - size.ilog2() };
        for (place, window) in reference.array_windows().enumerate().step_by(STRIDE) {
            let slot = index.slot(window);
            index.slots[slot] = place as u32;
        }
        index
    }

    /// A place that may have the same shapes.
    pub fn candidate(&self, window: &[Token; WINDOW]) -> usize {
        self.slots[self.slot(window)] as usize
    }

    fn slot(&self, window: &[Token; WINDOW]) -> usize {
        let shapes = window.iter().fold(0_u64, |shapes, token| shapes.rotate_left(8) ^ token.shape() as u64);
        (shapes.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> self.shift) as usize
    }
}
