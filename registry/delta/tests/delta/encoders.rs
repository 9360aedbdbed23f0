//! The ways in which content becomes a layer.

use std::io::Write;

use flate2::{Compression, GzBuilder};
use rand::Rng;
use rand::rngs::SmallRng;

use crate::odd_encoder::OddEncoder;

#[derive(Debug, Clone, Copy)]
pub enum Encoder {
    Plain,
    Zstd,
    /// Ends a block after every `flush_bytes`.
    Gzip {
        level: u32,
        flush_bytes: usize,
        has_fields: bool,
    },
    Odd(OddEncoder),
}

impl Encoder {
    pub const USUAL: Self = Self::level(6);

    pub const fn level(level: u32) -> Self {
        Self::Gzip { level, flush_bytes: usize::MAX, has_fields: false }
    }

    pub fn random(rng: &mut SmallRng) -> Self {
        let size = 1 << rng.random_range(5..24);
        match rng.random_range(0..12) {
            0 => Self::Plain,
            1 => Self::Zstd,
            2..6 => Self::Odd(OddEncoder { seed: rng.random(), block_tokens: size }),
            _ => Self::Gzip { level: rng.random_range(0..10), flush_bytes: size, has_fields: rng.random() },
        }
    }

    pub fn encode(self, content: &[u8]) -> Vec<u8> {
        match self {
            Self::Plain => content.to_vec(),
            Self::Zstd => zstd::bulk::compress(content, 1).unwrap(),
            Self::Odd(encoder) => encoder.encode(content),
            Self::Gzip { level, flush_bytes, has_fields } => {
                let mut builder = GzBuilder::new();
                if has_fields {
                    builder = builder.filename("layer.tar").comment("a comment").extra([1, 2, 0, 0]);
                }

                let mut encoder = builder.write(Vec::new(), Compression::new(level));
                for chunk in content.chunks(flush_bytes) {
                    encoder.write_all(chunk).unwrap();
                    encoder.flush().unwrap();
                }
                encoder.finish().unwrap()
            }
        }
    }
}
