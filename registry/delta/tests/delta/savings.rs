//! What a delta saves. A piece that travels as it is would restore the exact bytes too, and so hide a fault of the codec.

use rand::SeedableRng;
use rand::rngs::SmallRng;
use roadstead_delta::Plan;

use crate::content::{changed, mixture, noise, text};
use crate::encoders::Encoder;
use crate::odd_encoder::OddEncoder;
use crate::transfer::{frames, outline, plans, read, share_sent};

fn rng() -> SmallRng {
    SmallRng::seed_from_u64(1)
}

#[test]
fn a_small_change_costs_little_with_any_encoder() {
    let rng = &mut rng();
    let old = mixture(rng, 4_000_000);
    let new = changed(rng, &old, 3);
    let odd = |block_tokens| Encoder::Odd(OddEncoder { seed: 1, block_tokens });

    for encoder in [Encoder::Plain, Encoder::level(0), Encoder::level(1), Encoder::USUAL, odd(50_000), odd(usize::MAX)]
    {
        let share = share_sent(&encoder.encode(&new), &[&encoder.encode(&old)]);
        assert!(share < 0.02, "{encoder:?} needs {share}");
    }
}

#[test]
fn a_layer_takes_its_content_from_several_bases_in_any_order() {
    let rng = &mut rng();
    let parts = [text(rng, 900_000), text(rng, 900_000), text(rng, 900_000)];
    let first = Encoder::USUAL.encode(&parts[..2].concat());
    let second = Encoder::USUAL.encode(&parts[2]);
    let target = Encoder::USUAL.encode(&[&parts[1][..], &parts[2], &parts[0]].concat());

    let share = share_sent(&target, &[&first, &second]);
    assert!(share < 0.05, "{share}");
}

#[test]
fn an_insertion_costs_only_its_own_bytes_although_it_changes_the_distances_after_it() {
    let rng = &mut rng();
    let old = text(rng, 200_000);
    let new = [&old[..100_000], &noise(rng, 50), &old[100_000..]].concat();

    let delta = frames(&Encoder::USUAL.encode(&new), &[&Encoder::USUAL.encode(&old)]).concat();
    assert!(delta.len() < 600, "{}", delta.len());
}

#[test]
fn addresses_that_move_by_the_same_amount_cost_less_than_a_byte_each() {
    let old = noise(&mut rng(), 400_000);
    let mut new = old.clone();
    for byte in new.iter_mut().step_by(40) {
        *byte = byte.wrapping_add(32);
    }

    assert!(share_sent(&new, &[&old]) < 0.1 / 40.0);
}

#[test]
fn what_does_not_shrink_grows_by_a_few_bytes_and_reads_no_base() {
    let rng = &mut rng();
    let target = noise(rng, 2_500_000);
    let base = noise(rng, 1_000_000);

    assert!(share_sent(&target, &[&base]) < 1.0001);
    assert!(share_sent(&target, &[]) < 1.0001);
    assert!(plans(&target, &[&base]).iter().all(|plan| plan.base_ranges().is_empty()));
}

#[test]
fn a_piece_reads_little_more_than_its_own_size_from_one_of_two_similar_bases() {
    let rng = &mut rng();
    let content = noise(rng, 5_000_000);
    let older = changed(rng, &content, 100);

    for plan in plans(&content, &[&older, &content]) {
        let ranges = plan.base_ranges();
        let size = plan.target_range().count();
        assert!(matches!(&ranges[..], [only] if only.base == 1 && only.range.clone().count() < size + 200_000));
    }
}

#[test]
fn a_sender_that_has_read_too_few_bytes_of_a_base_sends_the_piece_as_it_is() {
    let layer = noise(&mut rng(), 100_000);
    let plan = Plan::new(&outline(&layer), 0, &[&outline(&layer)]);
    assert!(plan.encode(&layer, &read(&[&layer], &plan.base_ranges())).len() < 200);

    assert_eq!(plan.encode(&layer, &[&layer[..10]]), frames(&layer, &[])[0]);
}
