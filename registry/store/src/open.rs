//! Opens the configured store.

use std::sync::Arc;

use super::cache::{BlobCache, CacheMetrics, CacheOptions, DiskOptions, IndexReserve};
use super::cloud::{self, SetupError};
use super::filesystem::FilesystemStore;
use super::instrumented::{InstrumentedStore, StoreMetrics};
use super::s3::S3;
use super::s3::ca::TrustError;
use super::upload_memory::UploadMemory;
use super::{Store, StoreError};
use roadstead_config::{Config, Role, StorageKind};

/// By default the kubelet evicts Pods when less than 15 % of the file system for images is free, which is often the only one
/// (<https://kubernetes.io/docs/concepts/scheduling-eviction/node-pressure-eviction/#hard-eviction-thresholds>).
const MIN_FREE_PERCENT_IN_POD: u64 = 17;
const MIN_FREE_PERCENT: u64 = 5;

/// Why the store could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Trust(#[from] TrustError),
    #[error(transparent)]
    Setup(#[from] SetupError),
}

/// Opens the configured store and adds metrics to it.
pub async fn open(config: &Config, metrics: StoreMetrics) -> Result<Arc<dyn Store>, OpenError> {
    let storage = &config.storage;
    let budget = UploadMemory::new(config.uploads.budget_bytes);
    let bucket = match storage.kind {
        StorageKind::Directory => {
            let directory = FilesystemStore::open(config.store_directory()).await?;
            let directory = directory.with_min_free_bytes(config.server.min_free_bytes);
            return Ok(Arc::new(InstrumentedStore::new(directory, metrics)));
        }
        StorageKind::S3 => S3::open(&storage.s3, &config.blobs, budget).await?,
        StorageKind::Azure => cloud::open_azure(&storage.azure, &config.blobs, budget)?,
        StorageKind::Gcs => cloud::open_gcs(&storage.gcs, &config.blobs, budget)?,
    };

    bucket.report_hangs_to(metrics.hanging.clone());
    Ok(Arc::new(InstrumentedStore::new(bucket, metrics)))
}

/// Puts the configured cache in front of a store.
pub async fn open_cache(config: &Config, store: Arc<dyn Store>, metrics: CacheMetrics) -> BlobCache {
    if !config.is_cache_enabled() {
        return BlobCache::disabled(store);
    }

    let cache = &config.cache;
    let is_in_pod = roadstead_config::is_in_pod();
    let disk = cache.disk(&config.server.data, is_in_pod).map(|(directory, max_bytes)| DiskOptions {
        directory,
        max_bytes,
        // An index refuses writes below `server.min_free_bytes`.
        index: (config.server.role == Role::All).then(|| IndexReserve {
            directory: config.server.data.clone(),
            bytes: config.server.min_free_bytes.saturating_mul(4),
        }),
        min_free_percent: if is_in_pod { MIN_FREE_PERCENT_IN_POD } else { MIN_FREE_PERCENT },
    });

    let options = CacheOptions { memory_bytes: cache.memory_bytes, read_ahead_bytes: cache.read_ahead_bytes, disk };
    BlobCache::open(store, options, metrics).await
}
