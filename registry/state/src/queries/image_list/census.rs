//! Counts the images that match a pattern. That reads all tags, so the result for a large repository is kept until its tags change.

use std::ops::ControlFlow;
use std::sync::{Arc, LazyLock};

use serde::{Deserialize, Serialize};

use super::matches::{Search, SearchEnd};
use crate::records::content_hash::ContentHash;
use crate::records::repositories::Repository;
use crate::records::settings;
use crate::tables::{RecordsError, encode};
use roadstead_memory_cache::Cache;
use roadstead_protocol::retention::{NO_VERSION, version_key};
use roadstead_types::digest::Digest;

/// A repository with fewer tags is counted in about a millisecond.
const MIN_CACHED_TAGS: u64 = 2000;
const CACHE_BYTES: u64 = 8 << 20;
/// What an entry of the cache takes besides its images.
const ENTRY_BYTES: usize = 256;

static CACHE: LazyLock<Cache<[u8; 32], Arc<Census>>> = LazyLock::new(|| {
    let weigh = |census: &Arc<Census>| ENTRY_BYTES + size_of_val(census.images.as_slice());
    Cache::builder().max_capacity(CACHE_BYTES).weigher(weigh).build()
});

/// What is known of all matches together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    pub images: u64,
    pub is_partial: bool,
    /// Whether an image has a version among its matching tags, and whether an image has none.
    pub has_versioned: bool,
    pub has_unversioned: bool,
}

#[derive(Debug, Default)]
pub struct Census {
    pub totals: Totals,
    /// The start of each digest, sorted.
    images: Vec<u64>,
}

fn start_of(digest: &Digest) -> u64 {
    digest.raw().first_chunk().map_or(0, |start| u64::from_be_bytes(*start))
}

/// Each entry that sets a tag raises `push_position`, and each that only deletes tags lowers their number.
fn cache_key(search: Search<'_>, repository: &Repository) -> Result<[u8; 32], RecordsError> {
    let cluster = settings::cluster(search.records)?.map(|cluster| (cluster.id, cluster.epoch));
    let mut key = ContentHash::default();
    key.add(&encode(&(cluster, search.name, search.filter)));
    key.add(&encode(&(repository.push_position, repository.pushed, repository.tags)));
    Ok(key.finish())
}

impl Census {
    pub fn cached(search: Search<'_>, repository: &Repository) -> Result<Option<Arc<Self>>, RecordsError> {
        Ok(CACHE.get(&cache_key(search, repository)?))
    }

    pub fn take(search: Search<'_>, repository: &Repository) -> Result<Arc<Self>, RecordsError> {
        if let Some(census) = Self::cached(search, repository)? {
            return Ok(census);
        }

        let mut totals = Totals::default();
        let mut images = Vec::new();
        let end = search.all(&[], |found| {
            let is_versioned = found.tags.iter().any(|tag| version_key(tag.as_str()) != NO_VERSION);
            totals.has_versioned |= is_versioned;
            totals.has_unversioned |= !is_versioned;
            images.push(start_of(&found.digest));
            Ok(ControlFlow::Continue(()))
        })?;
        images.sort_unstable();
        images.shrink_to_fit();
        totals.images = images.len() as u64;
        totals.is_partial = end != SearchEnd::Complete;

        let census = Arc::new(Self { totals, images });
        if repository.tags >= MIN_CACHED_TAGS {
            CACHE.insert(cache_key(search, repository)?, Arc::clone(&census));
        }
        Ok(census)
    }

    /// True for all images that were counted, and for hardly any other.
    pub fn may_contain(&self, digest: &Digest) -> bool {
        self.images.binary_search(&start_of(digest)).is_ok()
    }
}
