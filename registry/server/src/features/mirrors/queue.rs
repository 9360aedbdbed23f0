//! Divides a number of concurrent downloads among shares, and among upstreams.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

use roadstead_fair::{FairPermit, FairSemaphore, Reserve, Share};

#[derive(Debug)]
pub struct DownloadQueue {
    all: FairSemaphore,
    /// By the name of the mirror. Each may use only half of the reserve, however many clients wait for its upstream.
    by_mirror: Mutex<HashMap<String, FairSemaphore>>,
    reserve_of_mirror: Reserve,
}

impl DownloadQueue {
    pub fn new(downloads: u64) -> Self {
        let per_share = downloads.div_ceil(8);
        let reserve_of_mirror = Reserve { per_share, total: 2 * per_share };
        let all = FairSemaphore::with_reserve(downloads, Reserve { per_share, total: 2 * reserve_of_mirror.total });
        Self { all, by_mirror: Mutex::default(), reserve_of_mirror }
    }

    /// Waits until a share may download from the upstream of a mirror.
    pub async fn acquire(&self, mirror: &str, share: Share) -> [FairPermit; 2] {
        let of_mirror = self.of_mirror(mirror).acquire(share, 1).await;
        [of_mirror, self.all.acquire(share.within(mirror), 1).await]
    }

    fn of_mirror(&self, mirror: &str) -> FairSemaphore {
        let mut by_mirror = self.by_mirror.lock().unwrap_or_else(PoisonError::into_inner);
        let new = || FairSemaphore::with_reserve(self.all.permits(), self.reserve_of_mirror);
        by_mirror.entry(mirror.to_owned()).or_insert_with(new).clone()
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn neither_one_client_nor_one_upstream_can_take_all_downloads() {
        let queue = DownloadQueue::new(32);
        let start = |mirror, share| queue.acquire(mirror, Share(share)).now_or_never();

        let of_one_client: Vec<_> = (0..100).filter_map(|_| start("slow", 1)).collect();
        assert_eq!(of_one_client.len(), 32);
        let of_others: Vec<_> = (2..100).filter_map(|share| start("slow", share)).collect();
        assert_eq!(of_others.len(), 8);

        assert!(start("fast", 1).is_some() && start("fast", 2).is_some());
    }
}
