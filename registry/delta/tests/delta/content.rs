//! Content from a seed, and changes of it.

use rand::rngs::SmallRng;
use rand::{Rng, RngCore};

pub fn noise(rng: &mut SmallRng, size: usize) -> Vec<u8> {
    let mut bytes = vec![0; size];
    rng.fill_bytes(&mut bytes);
    bytes
}

/// Words of a small vocabulary, some more frequent than others.
pub fn text(rng: &mut SmallRng, size: usize) -> Vec<u8> {
    let letters: Vec<u8> = noise(rng, 16 * 1024).iter().map(|byte| b'a' + byte % 26).collect();
    let mut bytes = Vec::new();
    while bytes.len() < size {
        let vocabulary = 1 << rng.random_range(4..12);
        let word = rng.random_range(0..vocabulary);
        bytes.extend_from_slice(&letters[8 * word..][..2 + word % 7]);
        bytes.push(b' ');
    }
    bytes.truncate(size);
    bytes
}

/// Text, noise, runs of one byte, and what looks like the start of a gzip member.
pub fn mixture(rng: &mut SmallRng, size: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    while bytes.len() < size {
        let count = rng.random_range(1..40_000);
        match rng.random_range(0..8) {
            0 => bytes.extend(noise(rng, count)),
            1 => bytes.resize(bytes.len() + count, rng.random()),
            2 => bytes.extend([0x1f, 0x8b, 8, rng.random_range(0..40)]),
            _ => bytes.extend(text(rng, count)),
        }
    }
    bytes.truncate(size);
    bytes
}

/// Replaces, inserts, removes or repeats a few hundred bytes at each of so many places.
pub fn changed(rng: &mut SmallRng, content: &[u8], changes: usize) -> Vec<u8> {
    let mut bytes = content.to_vec();
    for _ in 0..changes {
        let start = rng.random_range(0..=bytes.len());
        let end = bytes.len().min(start + rng.random_range(0..300));
        let replacement = match rng.random_range(0..4) {
            0 => noise(rng, end - start),
            1 => [&bytes[start..end], &noise(rng, 100)].concat(),
            2 => Vec::new(),
            _ => bytes[start..end].repeat(2),
        };
        bytes.splice(start..end, replacement);
    }
    bytes
}
