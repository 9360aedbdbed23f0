//! Fuzz target: reading a delta, and making one of any layer.
#![no_main]

use roadstead_delta::{BaseRange, Decoder, DeltaError, Outline, Outliner, Plan};

const BASE: &[u8] = include_bytes!("../../seeds/delta/base.gz");

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    // As a delta, after two bytes with the size of its target.
    if let Some((size, delta)) = bytes.split_first_chunk() {
        let size = usize::from(u16::from_le_bytes(*size));
        assert!(restore(delta, size, BASE).unwrap_or_default().len() <= size);
    }

    // As a layer. If it is its own base, it has a range to edit whatever its bytes are.
    for base in [BASE, bytes] {
        assert_eq!(restore(&encode(bytes, base), bytes.len(), base).as_deref(), Ok(bytes));
    }
});

fn outline(layer: &[u8]) -> Outline {
    let mut outliner = Outliner::new(layer.len() as u64);
    outliner.feed(layer);
    outliner.finish()
}

fn read<'a>(base: &'a [u8], ranges: &[BaseRange]) -> Vec<&'a [u8]> {
    ranges.iter().map(|BaseRange { range, .. }| &base[range.start as usize..range.end as usize]).collect()
}

fn encode(target: &[u8], base: &[u8]) -> Vec<u8> {
    let target_outline = outline(target);
    let base_outline = outline(base);

    let frame = |piece| {
        let plan = Plan::new(&target_outline, piece, &[&base_outline]);
        let range = plan.target_range();
        plan.encode(&target[range.start as usize..range.end as usize], &read(base, &plan.base_ranges()))
    };
    (0..target_outline.pieces()).flat_map(frame).collect()
}

fn restore(delta: &[u8], size: usize, base: &[u8]) -> Result<Vec<u8>, DeltaError> {
    let mut decoder = Decoder::new(size as u64, 0, &[base.len() as u64]);
    decoder.feed(delta);

    let mut restored = Vec::new();
    while let Some(piece) = decoder.next_piece()? {
        let base_bytes = read(base, &piece.base_ranges());
        restored.extend(piece.restore(&base_bytes)?);
    }
    Ok(restored)
}
