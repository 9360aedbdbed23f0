//! Outlines, and what they tell without the bytes.

use rand::SeedableRng;
use rand::rngs::SmallRng;
use roadstead_delta::{Outline, Outliner, Piece, Plan, similarity};

use crate::content::{changed, mixture, noise, text};
use crate::encoders::Encoder;
use crate::odd_encoder::OddEncoder;
use crate::transfer::outline;

#[test]
fn an_outline_does_not_depend_on_how_the_bytes_are_split() {
    let rng = &mut SmallRng::seed_from_u64(1);
    let members: Vec<Vec<u8>> = (0..8).map(|_| Encoder::random(rng).encode(&mixture(rng, 300_000))).collect();
    let layer = members.concat();

    for chunk_size in [1, 7, 4096, 65_536, 100_001] {
        let mut outliner = Outliner::new(layer.len() as u64);
        layer.chunks(chunk_size).for_each(|chunk| outliner.feed(chunk));
        assert!(outliner.finish() == outline(&layer), "{chunk_size}");
    }
}

#[test]
fn pieces_tile_a_layer_even_if_it_is_one_block() {
    let content = noise(&mut SmallRng::seed_from_u64(1), 3_500_000);
    let layer = Encoder::Odd(OddEncoder { seed: 1, block_tokens: usize::MAX }).encode(&content);
    let outline = outline(&layer);
    assert!(outline.pieces() >= 3);

    let mut offset = 0;
    for piece in 0..outline.pieces() {
        let range = Plan::new(&outline, piece, &[]).target_range();
        assert_eq!(range.start, offset);
        assert_eq!([outline.piece_at(range.start), outline.piece_at(range.end - 1)], [piece, piece]);
        offset = range.end;
    }
    assert_eq!([offset, outline.size()], [layer.len() as u64; 2]);
    assert_eq!(outline.piece_at(offset), outline.pieces());
}

#[test]
fn an_empty_layer_has_no_pieces() {
    assert_eq!(outline(&[]).pieces(), 0);
}

#[test]
fn an_outline_stops_growing_and_still_matches_a_finer_one() {
    let rng = &mut SmallRng::seed_from_u64(1);
    let small = noise(rng, 1 << 20);
    let mut outliner = Outliner::new(201 << 20);
    for _ in 0..200 {
        outliner.feed(&noise(rng, 1 << 20));
    }
    outliner.feed(&small);
    let large = outliner.finish();

    assert!(large.memory_bytes() < 8 << 20);
    assert!(outline(&small).memory_bytes() < small.len() / 16);
    assert!(similarity(&outline(&small), &[&large]) > 0.99);
}

#[test]
fn similarity_is_the_share_of_the_target_that_the_bases_have() {
    let rng = &mut SmallRng::seed_from_u64(1);
    let first = text(rng, 1_000_000);
    let second = text(rng, 1_000_000);
    let gzip = |content: &[u8]| outline(&Encoder::USUAL.encode(content));
    let both = gzip(&[first.as_slice(), &second].concat());

    assert!(similarity(&both, &[&gzip(&first), &gzip(&second)]) > 0.9);
    assert!((0.4..0.6).contains(&similarity(&both, &[&gzip(&first)])));
    assert!(similarity(&gzip(&first), &[&gzip(&second)]) < 0.02);
    assert!(similarity(&both, &[]) <= 0.0);
}

#[test]
fn layers_with_zstd_are_not_similar_after_an_early_change() {
    let rng = &mut SmallRng::seed_from_u64(1);
    let old = text(rng, 1_000_000);
    let new = changed(rng, &old, 100);

    assert!(similarity(&outline(&Encoder::Zstd.encode(&new)), &[&outline(&Encoder::Zstd.encode(&old))]) < 0.3);
}

#[test]
fn outlines_plans_and_pieces_can_move_to_other_threads() {
    fn is_shareable<T: Send + Sync + 'static>() {}
    is_shareable::<(Outliner, Outline, Plan, Piece)>();
}
