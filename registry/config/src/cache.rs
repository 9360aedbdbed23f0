//! The section `cache`: how a process that serves clients reads ahead, and where it keeps what it has read.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::Config;

/// The size of the cache directory outside of Kubernetes.
const DEFAULT_DISK_BYTES: u64 = 10 << 30;
/// What else counts against the limit of a Pod: its data directory, and logs that the kubelet rotates at 5 × 10 MiB.
const OTHER_POD_BYTES: u64 = 128 << 20;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Cache {
    /// Reads ahead, and keeps layers for later downloads. Otherwise each download is one request to the store.
    /// Default: with a bucket.
    pub enabled: Option<bool>,
    /// The memory for chunks that later downloads may need. 0, or at least 4 MiB.
    /// The default shrinks under a memory limit below 1 GiB.
    pub memory_bytes: u64,
    /// The memory for chunks that running downloads fetch or send, for all of them together. At least 4 MiB.
    /// The default shrinks under a memory limit below 1 GiB.
    pub read_ahead_bytes: u64,
    /// Where chunks are kept on disk. Each process needs its own.
    /// Default: `cache` in `server.data`; none in a Pod.
    pub directory: Option<PathBuf>,
    /// The most that the directory holds. 0, or at least 4 MiB.
    /// Default: 10 GiB; none in a Pod.
    pub disk_bytes: Option<u64>,
    /// The Pod's limit of ephemeral storage. The directory leaves 128 MiB of it to other files, and takes at most 80 % of the rest.
    pub pod_limit_bytes: Option<u64>,
}

impl Default for Cache {
    fn default() -> Self {
        Self {
            enabled: None,
            memory_bytes: 64 << 20,
            read_ahead_bytes: 96 << 20,
            directory: None,
            disk_bytes: None,
            pod_limit_bytes: None,
        }
    }
}

impl Cache {
    /// How much of a limit of the kubelet the cache fills.
    pub const fn usable_bytes(limit: u64) -> u64 {
        limit / 5 * 4
    }

    /// The directory and its size. The kubelet evicts a Pod that exceeds a limit which the process does not know, so there it needs both.
    pub fn disk(&self, data: &Path, is_in_pod: bool) -> Option<(PathBuf, u64)> {
        let directory = self.directory.clone().or_else(|| (!is_in_pod).then(|| data.join("cache")));
        let limit =
            self.pod_limit_bytes.map_or(u64::MAX, |limit| Self::usable_bytes(limit.saturating_sub(OTHER_POD_BYTES)));
        let bytes = self.disk_bytes.or((!is_in_pod).then_some(DEFAULT_DISK_BYTES))?.min(limit);
        directory.filter(|_| bytes > 0).map(|directory| (directory, bytes))
    }
}

impl Config {
    pub fn is_cache_enabled(&self) -> bool {
        self.cache.enabled.unwrap_or(self.storage.is_bucket())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_uses_a_disk_only_with_a_directory_and_a_size() {
        let disk = |directory: Option<&str>, disk_bytes, is_in_pod| {
            Cache { directory: directory.map(PathBuf::from), disk_bytes, ..Cache::default() }
                .disk(Path::new("data"), is_in_pod)
        };
        assert_eq!(disk(None, None, false), Some(("data/cache".into(), DEFAULT_DISK_BYTES)));
        assert_eq!(disk(None, Some(0), false), None);
        assert_eq!(
            [disk(None, None, true), disk(Some("/cache"), None, true), disk(None, Some(9), true)],
            [None, None, None]
        );
        assert_eq!(disk(Some("/cache"), Some(9), true), Some(("/cache".into(), 9)));
    }

    #[test]
    fn the_disk_stays_below_the_limit_of_the_pod() {
        let bytes = |limit_mebibytes: u64| {
            let cache = Cache { pod_limit_bytes: Some(limit_mebibytes << 20), ..Cache::default() };
            cache.disk(Path::new("data"), false).map(|(_, bytes)| bytes >> 20)
        };
        assert_eq!([bytes(100), bytes(1128), bytes(1 << 20)], [None, Some(800), Some(10_240)]);
    }
}
