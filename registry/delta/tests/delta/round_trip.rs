//! The property that all else rests on: a delta restores the exact bytes. `DELTA_SEEDS=100..5000` tries other seeds.

use std::ops::Range;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use roadstead_delta::KEEPALIVE;

use crate::content::{changed, mixture, noise};
use crate::encoders::Encoder;
use crate::transfer::{Receiver, frames, outline, share_sent};

fn seeds() -> Range<u64> {
    let text = std::env::var("DELTA_SEEDS").unwrap_or_else(|_| "0..60".to_owned());
    let (first, end) = text.split_once("..").unwrap();
    first.parse().unwrap()..end.parse().unwrap()
}

/// A target and its bases: a few members with different encoders, perhaps with other bytes after them, and perhaps damaged.
fn random_layers(rng: &mut SmallRng) -> (Vec<u8>, Vec<Vec<u8>>) {
    let mut target = Vec::new();
    let mut bases = vec![Vec::new(); rng.random_range(1..=4)];

    for _ in 0..rng.random_range(1..=3) {
        let max_size = [10, 1000, 100_000, 300_000, 3_000_000][rng.random_range(0..5)];
        let size = rng.random_range(0..max_size);
        let content = mixture(rng, size);
        let changes = rng.random_range(0..30);

        let encoder = Encoder::random(rng);
        let base_encoder = if rng.random_ratio(1, 8) { Encoder::random(rng) } else { encoder };
        let base = rng.random_range(0..bases.len());
        target.extend(encoder.encode(&changed(rng, &content, changes)));
        bases[base].extend(base_encoder.encode(&content));
    }

    match rng.random_range(0..8) {
        0 => target.extend(noise(rng, 100)),
        1 => target.truncate(rng.random_range(0..=target.len())),
        2 => target = changed(rng, &target, 2),
        3 => bases[0] = changed(rng, &bases[0], 2),
        _ => {}
    }
    (target, bases)
}

#[test]
fn a_delta_restores_the_exact_bytes_from_any_offset_however_it_arrives() {
    for seed in seeds() {
        let rng = &mut SmallRng::seed_from_u64(seed);
        let (target, bases) = random_layers(rng);
        let bases: Vec<&[u8]> = bases.iter().map(Vec::as_slice).collect();
        let frames = frames(&target, &bases);

        for offset in [0, rng.random_range(0..=target.len())] {
            let first_piece = outline(&target).piece_at(offset as u64);
            let delta = frames[first_piece..].join(KEEPALIVE.repeat(rng.random_range(0..3)).as_slice());

            let mut receiver = Receiver::new(target.len(), offset, &bases);
            for chunk in delta.chunks(1 << rng.random_range(0..20)) {
                receiver.receive(chunk).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
            }
            assert!(receiver.decoder.is_complete(), "seed {seed}");
            assert!(receiver.restored == target[offset..], "seed {seed}");
        }
    }
}

#[test]
fn a_layer_that_is_cut_anywhere_is_restored() {
    let rng = &mut SmallRng::seed_from_u64(1);
    let base = Encoder::USUAL.encode(&crate::content::text(rng, 3000)).repeat(2);

    for size in 0..=base.len() {
        share_sent(&base[..size], &[&base]);
    }
}

#[test]
fn a_flood_of_empty_blocks_or_members_is_restored() {
    let empty_member = Encoder::USUAL.encode(&[]);
    let four_empty_blocks = [0x02, 0x08, 0x20, 0x80, 0x00];
    let text = Encoder::USUAL.encode(&crate::content::text(&mut SmallRng::seed_from_u64(1), 100_000));

    for flood in [empty_member.repeat(40_000), [&empty_member[..10], &four_empty_blocks.repeat(200_000)].concat()] {
        let layer = [text.as_slice(), &flood, &text].concat();
        share_sent(&layer, &[&layer]);
        assert!(outline(&layer).memory_bytes() < layer.len() / 20);
    }
}
