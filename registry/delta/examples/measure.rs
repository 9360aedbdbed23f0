//! Measures a delta between files, and checks that it restores the target.
//!
//! `cargo run --release -p roadstead-delta --example measure -- TARGET BASE…`

use std::error::Error;
use std::time::Instant;

use roadstead_delta::{BaseRange, Decoder, Outline, Outliner, Plan, similarity};

fn outline(layer: &[u8]) -> Outline {
    let mut outliner = Outliner::new(layer.len() as u64);
    outliner.feed(layer);
    outliner.finish()
}

fn read<'a>(bases: &'a [Vec<u8>], ranges: &[BaseRange]) -> Vec<&'a [u8]> {
    ranges.iter().map(|BaseRange { base, range }| &bases[*base][range.start as usize..range.end as usize]).collect()
}

/// The seconds for which this thread has run, which other processes do not distort. Without Linux, those since `start`.
fn seconds(start: Instant) -> f64 {
    let statistics = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    let nanoseconds = statistics.split(' ').next().and_then(|field| field.parse::<f64>().ok());
    nanoseconds.map_or_else(|| start.elapsed().as_secs_f64(), |nanoseconds| nanoseconds / 1e9)
}

fn main() -> Result<(), Box<dyn Error>> {
    let layers = std::env::args().skip(1).map(std::fs::read).collect::<Result<Vec<_>, _>>()?;
    let (target, bases) = layers.split_first().ok_or("usage: measure TARGET BASE…")?;
    let size = target.len() as f64;
    let start = Instant::now();

    let began = seconds(start);
    let target_outline = outline(target);
    let base_outlines: Vec<Outline> = bases.iter().map(|base| outline(base)).collect();
    let base_outlines: Vec<&Outline> = base_outlines.iter().collect();
    let outlined = seconds(start);

    let mut delta = Vec::new();
    let mut ranges = Vec::new();
    for piece in 0..target_outline.pieces() {
        let plan = Plan::new(&target_outline, piece, &base_outlines);
        let bytes = &target[plan.target_range().start as usize..plan.target_range().end as usize];
        delta.extend(plan.encode(bytes, &read(bases, &plan.base_ranges())));
        ranges.extend(plan.base_ranges());
    }
    let encoded = seconds(start);

    let base_sizes: Vec<u64> = bases.iter().map(|base| base.len() as u64).collect();
    let mut decoder = Decoder::new(target.len() as u64, 0, &base_sizes);
    let mut rest = target.as_slice();
    decoder.feed(&delta);
    while let Some(piece) = decoder.next_piece()? {
        let base_bytes = read(bases, &piece.base_ranges());
        rest = rest.strip_prefix(piece.restore(&base_bytes)?.as_slice()).ok_or("a piece differs")?;
    }
    let restored = seconds(start);
    if !rest.is_empty() {
        return Err("the delta is cut".into());
    }

    let read_bytes: u64 = ranges.iter().map(|range| range.range.end - range.range.start).sum();
    println!(
        "{} of {size} bytes, {:.2} %; similarity {:.2}; {} pieces read {:.2} times as much in {} ranges; \
         s/GB: outline all {:.1}, encode {:.1}, restore {:.1}",
        delta.len(),
        100.0 * delta.len() as f64 / size,
        similarity(&target_outline, &base_outlines),
        target_outline.pieces(),
        read_bytes as f64 / size,
        ranges.len(),
        (outlined - began) * 1e9 / size,
        (encoded - outlined) * 1e9 / size,
        (restored - encoded) * 1e9 / size,
    );
    Ok(())
}
