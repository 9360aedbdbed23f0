//! A damaged delta or base never yields a wrong byte.

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use roadstead_delta::{Decoder, DeltaError, KEEPALIVE};

use crate::content::{changed, noise, text};
use crate::encoders::Encoder;
use crate::transfer::{Receiver, frames};

struct Case {
    base: Vec<u8>,
    target: Vec<u8>,
    frames: Vec<Vec<u8>>,
}

impl Case {
    fn one_piece() -> Self {
        let rng = &mut SmallRng::seed_from_u64(1);
        let content = text(rng, 20_000);
        Self::new(Encoder::USUAL.encode(&content), Encoder::USUAL.encode(&changed(rng, &content, 4)))
    }

    fn three_pieces() -> Self {
        let rng = &mut SmallRng::seed_from_u64(1);
        let base = noise(rng, 2_500_000);
        let target = changed(rng, &base, 10);
        Self::new(base, target)
    }

    fn new(base: Vec<u8>, target: Vec<u8>) -> Self {
        let frames = frames(&target, &[&base]);
        Self { base, target, frames }
    }

    /// Whether the delta is complete. Whatever it has restored must be right.
    fn receive(&self, delta: &[u8], offset: usize) -> Result<bool, DeltaError> {
        let bases = [self.base.as_slice()];
        let mut receiver = Receiver::new(self.target.len(), offset, &bases);
        let result = receiver.receive(delta);

        assert!(self.target[offset..].starts_with(&receiver.restored));
        result.map(|()| receiver.decoder.is_complete())
    }
}

#[test]
fn no_flipped_bit_of_a_delta_yields_a_wrong_byte() {
    let case = Case::one_piece();
    let bit_count = 8 * case.frames[0].len();

    let mut accepted = 0;
    for bit in 0..bit_count {
        let mut delta = case.frames[0].clone();
        delta[bit / 8] ^= 1 << (bit % 8);
        accepted += usize::from(case.receive(&delta, 0) == Ok(true));
    }
    assert!(accepted < bit_count / 20);
}

#[test]
fn a_damaged_base_is_noticed() {
    let rng = &mut SmallRng::seed_from_u64(1);
    let mut case = Case::one_piece();

    let mut refused = 0;
    for _ in 0..200 {
        let offset = rng.random_range(0..case.base.len());
        case.base[offset] ^= 4;
        refused += usize::from(case.receive(&case.frames[0], 0).is_err());
        case.base[offset] ^= 4;
    }
    assert!(refused > 150);
}

#[test]
fn a_cut_delta_is_not_complete() {
    let case = Case::one_piece();
    for size in 0..case.frames[0].len() {
        assert_eq!(case.receive(&case.frames[0][..size], 0), Ok(false));
    }

    let case = Case::three_pieces();
    assert_eq!(case.receive(&case.frames[..2].concat(), 0), Ok(false));
    assert_eq!(case.receive(&case.frames.concat(), 0), Ok(true));
}

#[test]
fn frames_must_begin_with_the_offset_and_follow_each_other() {
    let case = Case::three_pieces();
    let last_byte = case.target.len() - 1;

    for (order, offset) in [(&[1, 2][..], 0), (&[0, 2], 0), (&[0, 0], 0), (&[1, 2], last_byte)] {
        let delta: Vec<u8> = order.iter().flat_map(|piece| case.frames[*piece].clone()).collect();
        assert!(matches!(case.receive(&delta, offset), Err(DeltaError::MisplacedPiece { .. })), "{order:?}");
    }
}

#[test]
fn only_keepalives_may_follow_the_last_frame() {
    let case = Case::one_piece();

    assert_eq!(case.receive(&[KEEPALIVE, &case.frames[0], KEEPALIVE].concat(), 0), Ok(true));
    assert_eq!(case.receive(&case.frames[0].repeat(2), 0), Err(DeltaError::PastTheEnd));
}

#[test]
fn a_piece_refuses_other_ranges_than_its_own() {
    let case = Case::one_piece();
    let mut decoder = Decoder::new(case.target.len() as u64, 0, &[case.base.len() as u64]);
    decoder.feed(&case.frames[0]);

    let piece = decoder.next_piece().unwrap().unwrap();
    assert_eq!(piece.restore(&[&case.base[1..]]), Err(DeltaError::WrongBaseBytes));
}
