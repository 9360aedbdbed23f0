//! A gzip encoder that does what RFC 1951 allows and others avoid.
//!
//! It writes empty blocks, blocks of any size, code words of 15 bits, wasteful headers, ones as padding, and the length 258 as
//! symbol 284. It shares no code with the crate.

use std::ops::Range;

use rand::rngs::SmallRng;
use rand::seq::SliceRandom;
use rand::{Rng, SeedableRng};

#[derive(Debug, Clone, Copy)]
pub struct OddEncoder {
    pub seed: u64,
    pub block_tokens: usize,
}

/// A literal has the distance 0.
#[derive(Debug, Clone)]
struct Token {
    content: Range<usize>,
    distance: usize,
}

#[derive(Debug, Default)]
struct Bits {
    bytes: Vec<u8>,
    count: usize,
}

impl Bits {
    fn put(&mut self, value: usize, count: usize) {
        for bit in 0..count {
            if self.count.is_multiple_of(8) {
                self.bytes.push(0);
            }
            self.bytes[self.count / 8] |= (value >> bit & 1).to_le_bytes()[0] << (self.count % 8);
            self.count += 1;
        }
    }

    fn put_bytes(&mut self, bytes: &[u8]) {
        self.put(0xff, self.count.wrapping_neg() % 8);
        self.bytes.extend_from_slice(bytes);
        self.count += 8 * bytes.len();
    }
}

/// The word and the length of each symbol.
struct Code(Vec<(usize, usize)>);

impl Code {
    fn new(lengths: &[usize]) -> Self {
        let mut words = vec![(0, 0); lengths.len()];
        let mut next = 0_usize;
        for length in 1..=15 {
            for symbol in (0..lengths.len()).filter(|symbol| lengths[*symbol] == length) {
                words[symbol] = (next.reverse_bits() >> (usize::BITS as usize - length), length);
                next += 1;
            }
            next *= 2;
        }
        Self(words)
    }

    fn put(&self, bits: &mut Bits, symbol: usize) {
        bits.put(self.0[symbol].0, self.0[symbol].1);
    }
}

impl OddEncoder {
    pub fn encode(self, content: &[u8]) -> Vec<u8> {
        let mut rng = SmallRng::seed_from_u64(self.seed);
        let mut bits = Bits::default();
        bits.put_bytes(&[0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 255]);

        for block in tokens(content).chunks(self.block_tokens) {
            if rng.random_ratio(1, 4) {
                write_block(&mut bits, &mut rng, &[], content, false);
            }
            write_block(&mut bits, &mut rng, block, content, false);
        }
        write_block(&mut bits, &mut rng, &[], content, true);

        let mut checksum = flate2::Crc::new();
        checksum.update(content);
        bits.put_bytes(&checksum.sum().to_le_bytes());
        bits.put_bytes(&checksum.amount().to_le_bytes());
        bits.bytes
    }
}

fn tokens(content: &[u8]) -> Vec<Token> {
    let mut last_seen = vec![0; 1 << 16];
    let mut tokens = Vec::new();
    let mut position = 0;
    while position < content.len() {
        let key = content[position..].iter().take(4).fold(0, |key, byte| (key * 41 + usize::from(*byte)) % 65536);
        let source = std::mem::replace(&mut last_seen[key], position);
        let pairs = content[position..].iter().zip(&content[source..]).take(258);
        let length = pairs.take_while(|(left, right)| left == right).count();

        let token = if length >= 3 && (1..=32768).contains(&(position - source)) {
            Token { content: position..position + length, distance: position - source }
        } else {
            Token { content: position..position + 1, distance: 0 }
        };
        position = token.content.end;
        tokens.push(token);
    }
    tokens
}

fn write_block(bits: &mut Bits, rng: &mut SmallRng, tokens: &[Token], content: &[u8], is_last: bool) {
    let range = tokens.first().zip(tokens.last()).map_or(0..0, |(first, last)| first.content.start..last.content.end);
    let size = u16::try_from(range.len()).ok();
    let kind = rng.random_range(usize::from(size.is_none())..3);
    bits.put(is_last.into(), 1);
    bits.put(kind, 2);

    if let (0, Some(size)) = (kind, size) {
        bits.put_bytes(&[size.to_le_bytes(), (!size).to_le_bytes()].concat());
        bits.put_bytes(&content[range]);
        return;
    }

    let (literals, distances) = if kind == 1 { fixed_codes() } else { write_random_codes(bits, rng) };
    for token in tokens {
        if token.distance == 0 {
            literals.put(bits, content[token.content.start].into());
        } else {
            write_length(bits, &literals, token);
            write_ranked(bits, &distances, 0, 1, token.distance - 1);
        }
    }
    literals.put(bits, 256);
}

fn write_length(bits: &mut Bits, literals: &Code, token: &Token) {
    if token.content.len() == 258 && token.distance.is_multiple_of(3) {
        literals.put(bits, 285);
    } else {
        write_ranked(bits, literals, 257, 2, token.content.len() - 3);
    }
}

/// Writes a length or a distance. The symbol has the highest `1 + kept_bits` bits of its rank, and the others follow.
fn write_ranked(bits: &mut Bits, code: &Code, first_symbol: usize, kept_bits: u32, rank: usize) {
    let extra_bits = rank.max(1).ilog2().saturating_sub(kept_bits) as usize;
    code.put(bits, first_symbol + (extra_bits << kept_bits) + (rank >> extra_bits));
    bits.put(rank, extra_bits);
}

fn fixed_codes() -> (Code, Code) {
    let literals = [vec![8; 144], vec![9; 112], vec![7; 24], vec![8; 8]].concat();
    (Code::new(&literals), Code::new(&[5; 30]))
}

/// Writes the header of a block. Each code length takes four bits.
fn write_random_codes(bits: &mut Bits, rng: &mut SmallRng) -> (Code, Code) {
    let literals = random_lengths(rng, 286);
    let distances = random_lengths(rng, 30);

    bits.put(literals.len() - 257, 5);
    bits.put(distances.len() - 1, 5);
    bits.put(15, 4);
    for index in 0..19 {
        bits.put(if index < 3 { 0 } else { 4 }, 3);
    }

    let header_code = Code::new(&[4; 16]);
    for length in literals.iter().chain(&distances) {
        header_code.put(bits, *length);
    }
    (Code::new(&literals), Code::new(&distances))
}

/// A complete code, made by splitting random leaves.
fn random_lengths(rng: &mut SmallRng, count: usize) -> Vec<usize> {
    let mut lengths = vec![1, 1];
    while lengths.len() < count {
        let leaf = if rng.random() { lengths.len() - 1 } else { rng.random_range(0..lengths.len()) };
        if lengths[leaf] < 15 {
            lengths[leaf] += 1;
            lengths.push(lengths[leaf]);
        }
    }
    lengths.shuffle(rng);
    lengths
}

#[test]
fn the_odd_encoder_writes_valid_gzip() {
    let content = crate::content::mixture(&mut SmallRng::seed_from_u64(1), 500_000);
    for block_tokens in [10, 3000, usize::MAX] {
        let layer = OddEncoder { seed: 1, block_tokens }.encode(&content);

        let mut decoded = Vec::new();
        std::io::copy(&mut flate2::read::GzDecoder::new(layer.as_slice()), &mut decoded).unwrap();
        assert!(decoded == content);
    }
}
