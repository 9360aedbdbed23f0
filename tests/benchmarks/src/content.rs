//! Generates blob content of any size without storing it, and verifies it when it is pulled.

use std::sync::LazyLock;

use bytes::Bytes;
use rand::rngs::SmallRng;
use rand::{RngCore as _, SeedableRng as _};
use roadstead_sha256::Sha256;
use sha2::Digest as _;

/// The size of a block. Each block has a unique header, followed by random bytes that all blocks share.
pub const BLOCK: usize = 1 << 20;
const BLOCK_HEADER_SIZE: usize = 16;

static SHARED_BYTES: LazyLock<Bytes> = LazyLock::new(|| {
    let mut bytes = vec![0; BLOCK - BLOCK_HEADER_SIZE];
    SmallRng::seed_from_u64(1).fill_bytes(&mut bytes);
    bytes.into()
});

/// Generated content, identified by its seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Content {
    pub seed: u64,
    pub size: u64,
}

impl Content {
    /// Content with a random seed, so that no registry has it yet.
    pub fn unique(size: u64) -> Self {
        Self { seed: rand::random(), size }
    }

    /// `length` bytes from `start` on, in pieces. Only the headers are copied.
    pub fn pieces(self, start: u64, length: u64) -> impl Iterator<Item = Bytes> + Send {
        let end = (start + length).min(self.size);
        let mut at = start;
        std::iter::from_fn(move || {
            if at >= end {
                return None;
            }
            let (block, within) = (at / BLOCK as u64, (at % BLOCK as u64) as usize);
            let remaining = (end - at) as usize;
            let piece = if within < BLOCK_HEADER_SIZE {
                self.header(block).slice(within..BLOCK_HEADER_SIZE.min(within + remaining))
            } else {
                SHARED_BYTES.slice(
                    within - BLOCK_HEADER_SIZE..(BLOCK - BLOCK_HEADER_SIZE).min(within - BLOCK_HEADER_SIZE + remaining),
                )
            };
            at += piece.len() as u64;
            Some(piece)
        })
    }

    /// The content and the position of bytes that begin with a block. The size is unknown.
    pub fn recognize(bytes: &[u8]) -> Option<(Self, u64)> {
        let (seed, rest) = bytes.split_first_chunk()?;
        let (block, rest) = rest.split_first_chunk()?;
        let content = Self { seed: u64::from_le_bytes(*seed), size: u64::MAX };
        let start = u64::from(u32::try_from(u64::from_le_bytes(*block)).ok()?) * BLOCK as u64;
        (!rest.is_empty() && content.is_at(start, bytes)).then_some((content, start))
    }

    fn header(self, block: u64) -> Bytes {
        let mut header = [0; BLOCK_HEADER_SIZE];
        header[..8].copy_from_slice(&self.seed.to_le_bytes());
        header[8..].copy_from_slice(&block.to_le_bytes());
        Bytes::copy_from_slice(&header)
    }

    pub fn all(self) -> impl Iterator<Item = Bytes> + Send {
        self.pieces(0, self.size)
    }

    pub fn digest(self) -> String {
        let mut hasher = Sha256::new();
        self.all().for_each(|piece| hasher.update(&piece));
        format!("sha256:{}", hex::encode(hasher.finalize()))
    }

    /// Whether `bytes` are the content at `start`. This is as strict as comparing digests, and faster.
    pub fn is_at(self, start: u64, bytes: &[u8]) -> bool {
        let mut rest = bytes;
        self.pieces(start, bytes.len() as u64).all(|piece| {
            let (here, after) = rest.split_at(piece.len().min(rest.len()));
            rest = after;
            here == piece
        }) && rest.is_empty()
    }
}

/// New blobs whose digests cost next to nothing: they differ only in their last bytes.
pub struct Variants {
    beginning: Content,
    hasher: Sha256,
}

impl Variants {
    pub fn new(size: u64) -> Self {
        let beginning = Content::unique(size);
        let mut hasher = Sha256::new();
        beginning.all().for_each(|piece| hasher.update(&piece));
        Self { beginning, hasher }
    }

    /// The size, the digest and the pieces of a blob that no registry has yet.
    pub fn another(&self) -> (u64, String, impl Iterator<Item = Bytes> + Send + use<>) {
        let end = Bytes::copy_from_slice(&rand::random::<[u8; 16]>());
        let digest = format!("sha256:{}", hex::encode(self.hasher.clone().chain_update(&end).finalize()));
        (self.beginning.size + end.len() as u64, digest, self.beginning.all().chain([end]))
    }
}

/// The SHA-256 digest of some bytes.
pub fn digest(bytes: &[u8]) -> String {
    format!("sha256:{}", hex::encode(Sha256::digest(bytes)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_of_content_are_consistent_and_seeds_are_unique() {
        let content = Content { seed: 7, size: 3 * BLOCK as u64 + 100 };
        let whole: Vec<u8> = content.all().flatten().collect();
        assert_eq!(whole.len() as u64, content.size);
        assert_eq!(digest(&whole), content.digest());
        for (start, length) in [(0, 10), (10, 20), (BLOCK - 3, 40), (BLOCK + 15, 1), (0, whole.len())] {
            let cut: Vec<u8> = content.pieces(start as u64, length as u64).flatten().collect();
            assert_eq!(cut, whole[start..start + length]);
            assert!(content.is_at(start as u64, &whole[start..start + length]));
        }
        let mut changed = whole.clone();
        changed[BLOCK + 20] ^= 1;
        assert!(!content.is_at(0, &changed) && !content.is_at(1, &whole[..10]));
        assert!(!content.is_at(content.size - 1, &[whole[whole.len() - 1], 0]), "longer than the content");
        assert_ne!(Content { seed: 8, ..content }.digest(), content.digest());
    }
}
