//! Searches the reference for the tokens of a piece. Only the sender does that, so it can change without a new format.
//!
//! A copy from the cursor costs least, then one from near the cursor, then one from anywhere. A short copy from anywhere even does
//! harm: it leads the cursor astray, and its distances are wrong. So each kind must save another number of bits.

use std::cmp::Reverse;
use std::ops::Range;

use super::index::{Index, WINDOW};
use super::{Cursor, Edit};
use crate::deflate::Token;

const MIN_GAIN_AT_CURSOR: usize = 12;
const MIN_GAIN_NEAR_CURSOR: usize = 24;
const MIN_GAIN_ANYWHERE: usize = 100;
/// For a copy from anywhere, if the cursor would otherwise have found the next one.
const MIN_GAIN_OF_DETOUR: usize = 200;

/// How many tokens before and after the cursor are near.
const NEAR: usize = 64;
/// A candidate is judged by so many tokens.
const PROBED_TOKENS: usize = 64;
/// The steps that a piece may spend at and near the cursor. After them, only the index is asked.
const MAX_EFFORT: usize = 24 * 1024 * 1024;

/// Tokens of the target that have the same shapes as those of the reference at `from`.
#[derive(Debug, Clone, Copy)]
struct Match {
    at: usize,
    from: usize,
    count: usize,
}

#[derive(Debug)]
struct Search<'a> {
    target: &'a [Token],
    reference: &'a [Token],
    index: Index,
    effort: usize,
}

pub(super) fn edits<'a>(target: &'a [Token], reference: &'a [Token]) -> impl Iterator<Item = Edit> {
    let mut search = Search { target, reference, index: Index::new(reference), effort: 0 };
    let mut done = 0;
    let mut cursor = Cursor::at(0);

    std::iter::from_fn(move || {
        if done == target.len() {
            return None;
        }
        let found = search.next_match(done, cursor).unwrap_or(Match { at: target.len(), from: 0, count: 0 });
        let edit = Edit { inserted: found.at - done, from: found.from, copied: found.count };

        done = found.at + found.count;
        cursor = Cursor::at(found.from + found.count);
        Some(edit)
    })
}

impl Search<'_> {
    fn next_match(&mut self, done: usize, cursor: Cursor) -> Option<Match> {
        let rest = done..self.target.len();
        let found = match self.at_cursor(done, cursor) {
            Some(resumed) => self.anywhere(done..resumed.at, MIN_GAIN_OF_DETOUR).unwrap_or(resumed),
            None => self.near_or_anywhere(rest.clone(), cursor)?,
        };
        Some(self.extend(found.at, found.from, rest))
    }

    fn at_cursor(&mut self, done: usize, mut cursor: Cursor) -> Option<Match> {
        for at in done..self.target.len() {
            if cursor.is_stopped() || self.effort > MAX_EFFORT {
                break;
            }
            self.effort += 8;

            if cursor.is_aligned() {
                // The longer the insertion, the more likely a short match is chance.
                let found = self.probe(at, cursor.index, at..self.target.len());
                if self.gain(found) >= MIN_GAIN_AT_CURSOR + (at - done) / 16 {
                    return Some(found);
                }
            }
            cursor.skip(self.target[at], self.reference);
        }
        None
    }

    fn near_or_anywhere(&mut self, within: Range<usize>, mut cursor: Cursor) -> Option<Match> {
        within.clone().find_map(|at| {
            let near = self.near_cursor(at, cursor, &within);
            cursor.skip(self.target[at], self.reference);
            near.or_else(|| self.by_index(at, &within, MIN_GAIN_ANYWHERE))
        })
    }

    fn near_cursor(&mut self, at: usize, cursor: Cursor, within: &Range<usize>) -> Option<Match> {
        if cursor.is_stopped() || self.effort > MAX_EFFORT {
            return None;
        }

        let near = cursor.index.saturating_sub(NEAR)..self.reference.len().min(cursor.index + NEAR);
        let candidates = near.filter(|from| self.reference[*from].shape() == self.target[at].shape());
        let mut effort = NEAR;
        let matches =
            candidates.map(|from| self.probe(at, from, within.clone())).inspect(|found| effort += 8 + found.count);
        let best = matches.max_by_key(|found| (found.count, Reverse(found.from.abs_diff(cursor.index))));

        self.effort += effort;
        best.filter(|found| self.gain(*found) >= MIN_GAIN_NEAR_CURSOR)
    }

    fn anywhere(&self, within: Range<usize>, min_gain: usize) -> Option<Match> {
        within.clone().find_map(|at| self.by_index(at, &within, min_gain))
    }

    fn by_index(&self, at: usize, within: &Range<usize>, min_gain: usize) -> Option<Match> {
        let from = self.index.candidate(self.target[at..within.end].first_chunk()?);
        let found = self.probe(at, from, within.clone());
        (found.count >= WINDOW && self.gain(found) >= min_gain).then_some(found)
    }

    fn probe(&self, at: usize, from: usize, within: Range<usize>) -> Match {
        self.extend(at, from, within.start..within.end.min(at + PROBED_TOKENS))
    }

    /// Extends a match in both directions, as far as it stays `within` these tokens of the target.
    fn extend(&self, at: usize, from: usize, within: Range<usize>) -> Match {
        let is_same = |(left, right): &(&Token, &Token)| left.shape() == right.shape();
        let ahead = self.target[at..within.end].iter().zip(&self.reference[from..]).take_while(is_same).count();
        if ahead == 0 {
            return Match { at, from, count: 0 };
        }

        let before = self.target[within.start..at].iter().rev().zip(self.reference[..from].iter().rev());
        let behind = before.take_while(is_same).count();
        Match { at: at - behind, from: from - behind, count: behind + ahead }
    }

    /// About how many bits a copy saves. A back reference with another distance probably needs a correction.
    fn gain(&self, found: Match) -> usize {
        let pairs = self.target[found.at..][..found.count].iter().zip(&self.reference[found.from..]);
        pairs.map(|(wanted, copied)| if !wanted.is_literal() && wanted == copied { 20 } else { 6 }).sum()
    }
}
