//! Gives numbers to distinct values, and stores sets of those numbers in about two bytes each.

use std::collections::HashMap;
use std::hash::Hash;
use std::ops::Deref;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Distinct values. The number of a value is its position.
#[derive(Clone, Debug)]
pub(super) struct Table<T> {
    items: Vec<T>,
    /// Built when it is first needed, since an inventory that only answers questions never needs it.
    numbers: Option<HashMap<T, u32>>,
}

impl<T: Clone + Eq + Hash> Table<T> {
    /// Adds the value if it is new.
    pub fn number(&mut self, item: T) -> u32 {
        let numbers = self.numbers.get_or_insert_with(|| self.items.iter().cloned().zip(0..).collect());
        *numbers.entry(item).or_insert_with_key(|item| {
            self.items.push(item.clone());
            self.items.len() as u32 - 1
        })
    }

    /// Keeps the marked values, and returns the new number for each previous one.
    pub fn retain(&mut self, marks: &[bool]) -> Vec<u32> {
        let mut keep = marks.iter();
        self.items.retain(|_| keep.next() == Some(&true));
        self.numbers = None;
        marks.iter().scan(0, |next, keep| Some(std::mem::replace(next, *next + u32::from(*keep)))).collect()
    }

    pub fn into_items(self) -> impl Iterator<Item = T> {
        self.items.into_iter()
    }
}

impl<T> From<Vec<T>> for Table<T> {
    fn from(items: Vec<T>) -> Self {
        Self { items, numbers: None }
    }
}

impl<T> Default for Table<T> {
    fn default() -> Self {
        Vec::new().into()
    }
}

impl<T> Deref for Table<T> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        &self.items
    }
}

impl<T: PartialEq> PartialEq for Table<T> {
    fn eq(&self, other: &Self) -> bool {
        self.items == other.items
    }
}

impl<T: Eq> Eq for Table<T> {}

/// Ascending numbers, stored as the gaps between them in LEB128. It is the same in memory and in the stored format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct NumberSet(Bytes);

impl NumberSet {
    /// Damaged bytes give wrong numbers, but no panic.
    pub fn iter(&self) -> impl Iterator<Item = u32> {
        let (mut bytes, mut number) = (self.0.iter(), 0_u32);
        std::iter::from_fn(move || {
            let mut shift = 0_u32;
            loop {
                let byte = *bytes.next()?;
                number = number.wrapping_add(u32::from(byte & 0x7f).wrapping_shl(shift));
                if byte < 0x80 {
                    return Some(number);
                }
                shift = shift.wrapping_add(7);
            }
        })
    }
}

impl FromIterator<u32> for NumberSet {
    fn from_iter<I: IntoIterator<Item = u32>>(numbers: I) -> Self {
        let mut numbers: Vec<_> = numbers.into_iter().collect();
        numbers.sort_unstable();
        numbers.dedup();
        let (mut bytes, mut previous) = (Vec::new(), 0);
        for number in numbers {
            let mut gap = number - std::mem::replace(&mut previous, number);
            while gap >= 0x80 {
                bytes.push(gap as u8 | 0x80);
                gap >>= 7;
            }
            bytes.push(gap as u8);
        }
        Self(bytes.into_boxed_slice().into())
    }
}
