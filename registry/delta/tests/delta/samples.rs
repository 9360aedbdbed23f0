//! Exports keep deltas, so every later version must read `testdata/delta-v1.bin`. Never write that file again.
//!
//! The first base has a member from each of: Go 1.26, pgzip with `klauspost/compress` 1.21 and 1.15, GNU gzip, and zlib with fixed
//! codes, stored blocks and only literals. The second base is one block. The target has all of them with changes: its last block
//! crosses the end of a piece and has the length 258 as symbol 284. Then come zeros, the last of which need no base.

use crate::transfer::{Receiver, frames, share_sent};

const DELTA: &[u8] = include_bytes!("../../../testdata/delta-v1.bin");
const BASES: [&[u8]; 2] =
    [include_bytes!("../../../testdata/delta-v1-base-0.gz"), include_bytes!("../../../testdata/delta-v1-base-1.gz")];
const TARGET_SIZE: usize = 2_517_386;
const TARGET_CRC: u32 = 0xf7a3_0d2b;

fn target() -> Vec<u8> {
    let mut receiver = Receiver::new(TARGET_SIZE, 0, &BASES);
    receiver.receive(DELTA).unwrap();
    assert!(receiver.decoder.is_complete());
    receiver.restored
}

#[test]
fn a_delta_of_version_1_stays_readable() {
    let mut checksum = flate2::Crc::new();
    checksum.update(&target());
    assert_eq!(checksum.sum(), TARGET_CRC);
}

#[test]
fn the_sender_needs_no_more_bytes_than_for_the_sample() {
    assert!(share_sent(&target(), &BASES) < 1.05 * DELTA.len() as f64 / TARGET_SIZE as f64);
}

#[test]
fn the_block_headers_of_go_and_podman_are_derived_from_the_tokens() {
    // Their three members have at least four headers, each of more than 40 bytes.
    let members = &BASES[0][..100_000];
    let delta = frames(members, &[members]).concat();
    assert!(delta.len() < 260, "{}", delta.len());
}
