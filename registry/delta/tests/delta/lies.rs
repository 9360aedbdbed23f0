//! Frames that no sender writes. Each is refused before it costs much memory, time, or reads of a base.

use roadstead_delta::{Decoder, DeltaError};

use crate::transfer::Receiver;

const MIB: u64 = 1024 * 1024;

fn numbers(numbers: &[u64]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for mut number in numbers.iter().copied() {
        while number >= 0x80 {
            bytes.push(number as u8 | 0x80);
            number >>= 7;
        }
        bytes.push(number as u8);
    }
    bytes
}

/// The frame of a piece at offset 0, with the checksum 0.
fn frame(size: u64, body: &[u8]) -> Vec<u8> {
    [&numbers(&[1, 0, size, body.len() as u64]), &[0; 8][..], body].concat()
}

/// The start of a body: plain ranges, each with its base, offset and size.
fn ranges(ranges: &[[u64; 3]]) -> Vec<u8> {
    let fields = ranges.iter().flat_map(|range| range.iter().copied().chain([0]));
    numbers(&[ranges.len() as u64].into_iter().chain(fields).collect::<Vec<_>>())
}

fn section(announced_size: u64, bytes: &[u8]) -> Vec<u8> {
    let compressed = zstd::bulk::compress(bytes, 1).unwrap();
    if compressed.len() < bytes.len() {
        [numbers(&[announced_size, compressed.len() as u64]), compressed].concat()
    } else {
        [&numbers(&[announced_size, 0]), bytes].concat()
    }
}

/// A frame that edits the first 1000 bytes of a base, and inserts nothing.
fn edits(size: u64, layout: &[u8], jumps: &[u64], copies: &[u64]) -> Vec<u8> {
    let mut sections = vec![Vec::new(); 13];
    sections[0] = layout.to_vec();
    sections[1] = vec![0; copies.len()];
    sections[2] = numbers(jumps);
    sections[3] = numbers(copies);
    sections[6] = vec![0];

    let sections = sections.iter().flat_map(|bytes| section(bytes.len() as u64, bytes));
    frame(size, &ranges(&[[0, 0, 1000]]).into_iter().chain(sections).collect::<Vec<_>>())
}

/// The error that the decoder reports before any base is read.
fn refusal_before_reading(target_size: u64, delta: &[u8]) -> DeltaError {
    let mut decoder = Decoder::new(target_size, 0, &[1024 * MIB]);
    decoder.feed(delta);
    decoder.next_piece().unwrap_err()
}

fn refusal(target_size: u64, delta: &[u8]) -> DeltaError {
    Receiver::new(target_size as usize, 0, &[&[7; 1000]]).receive(delta).unwrap_err()
}

#[test]
fn a_frame_of_a_later_version_is_refused() {
    assert_eq!(refusal_before_reading(100, &[2]), DeltaError::UnknownVersion(2));
}

#[test]
fn a_huge_piece_or_frame_is_refused_before_its_bytes_arrive() {
    let huge_piece = numbers(&[1, 0, 1024 * MIB]);
    let huge_frame = numbers(&[1, 0, 100, MIB]);
    let endless_number = [&[1][..], &[0x80; 10]].concat();

    assert_eq!(refusal_before_reading(1024 * MIB, &huge_piece), DeltaError::Limit("the size of a piece"));
    assert_eq!(refusal_before_reading(100, &huge_frame), DeltaError::Limit("the size of a frame"));
    assert_eq!(refusal_before_reading(100, &endless_number), DeltaError::Damaged("a number is too long"));
}

#[test]
fn a_piece_cannot_reach_past_the_end_of_the_layer() {
    assert_eq!(refusal_before_reading(100, &frame(101, &[])), DeltaError::PastTheEnd);
}

#[test]
fn only_the_last_piece_may_be_tiny() {
    let tiny = frame(100, &ranges(&[[0, 0, MIB]]));
    assert_eq!(refusal_before_reading(MIB, &tiny), DeltaError::Limit("the number of pieces"));
}

#[test]
fn a_piece_reads_few_ranges_and_few_bytes_of_its_bases() {
    let too_many_bytes = DeltaError::Limit("the bytes that a piece reads from its bases");
    let many = frame(MIB, &ranges(&[[0, 0, 1]; 17]));

    assert_eq!(refusal_before_reading(MIB, &many), DeltaError::Limit("the ranges of a piece"));
    assert_eq!(refusal_before_reading(MIB, &frame(MIB, &ranges(&[[0, 0, 2 * MIB]; 3]))), too_many_bytes);
    assert_eq!(refusal_before_reading(100, &frame(100, &ranges(&[[0, 0, 2 * MIB]]))), too_many_bytes);
}

#[test]
fn a_range_must_lie_within_a_base_that_the_receiver_has_named() {
    for range in [[1, 0, 10], [0, 1024 * MIB - 9, 10], [0, u64::MAX / 2, 10], [0, 0, 0]] {
        assert_eq!(refusal_before_reading(100, &frame(100, &ranges(&[range]))), DeltaError::OutsideBases);
    }
}

#[test]
fn a_section_cannot_expand_past_its_limit_or_its_announced_size() {
    let zeros = vec![0; 64 * MIB as usize];
    let whole = |announced_size| frame(MIB, &[ranges(&[]), section(announced_size, &zeros)].concat());

    assert_eq!(refusal(MIB, &whole(64 * MIB)), DeltaError::Limit("the size of a section"));
    assert_eq!(refusal(MIB, &whole(MIB)), DeltaError::Damaged("a section cannot be decompressed"));
}

#[test]
fn copies_cannot_expand_past_the_size_of_the_piece() {
    // Each copy takes 500 tokens, and the next one jumps back by as many.
    let copy_often = |times: usize| {
        let layout = numbers(&[0, 1, 500 * times as u64]);
        edits(1000, &layout, &[vec![0], vec![999; times - 1]].concat(), &vec![500; times])
    };

    assert_eq!(refusal(1000, &copy_often(2)), DeltaError::WrongChecksum { offset: 0 });
    assert_eq!(refusal(1000, &copy_often(3)), DeltaError::Damaged("a piece does not have its announced size"));
    assert_eq!(refusal(1000, &copy_often(900)), DeltaError::Limit("the tokens of a piece"));
}

#[test]
fn a_copy_must_lie_within_the_ranges() {
    for jump in [1, 2000, u64::MAX / 2 - 1] {
        let delta = edits(1000, &[0], &[jump], &[10]);
        assert_eq!(refusal(1000, &delta), DeltaError::Damaged("a copy is outside of the reference"));
    }
}

#[test]
fn a_piece_has_few_blocks() {
    let empty_fixed_block = [11, 0, 2];
    let layout = [vec![0], empty_fixed_block.repeat(800_000)].concat();
    assert_eq!(refusal(MIB, &edits(MIB, &layout, &[], &[])), DeltaError::Limit("the blocks of a piece"));
}
