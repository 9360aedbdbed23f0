//! Runs scans, the queries that read a range of keys. Short ones run at once. The others get threads, which are divided among shares.

use super::raft::Node;
use super::state::queries::any_query::{AnyAnswer, AnyQuery};
use super::state::queries::small_view;
use super::state::tables::RecordsError;
use super::{IndexError, blocking_threads, unavailable};
use roadstead_fair::{FairPermit, FairSemaphore, Reserve, Share, processors};

/// What a scan may read, in bytes, on the thread of its request: enough for a page of 100 names.
const IN_PLACE_BYTES: usize = 64 << 10;
/// What it may read without waiting for the long scans of its own share: enough for a few thousand names.
const SMALL_BYTES: usize = 2 << 20;
/// How many shares can begin a scan although all processors have one, for each processor.
const RESERVE_PER_PROCESSOR: u64 = 2;

#[derive(Debug)]
pub struct Scans {
    /// Limits the scans that run at the same time, so that requests that read one record get their part of the processors.
    threads: FairSemaphore,
}

impl Default for Scans {
    fn default() -> Self {
        let reserve = Reserve { per_share: 1, total: RESERVE_PER_PROCESSOR * processors() };
        Self { threads: FairSemaphore::with_reserve(processors(), reserve) }
    }
}

impl Scans {
    /// Answers in the current share. A caller that leaves while it waits costs nothing.
    pub async fn answer(&self, node: &Node, query: Box<dyn AnyQuery>) -> Result<AnyAnswer, IndexError> {
        if !query.needs().is_long
            && let Some(answer) = small_view::answer_within(&node.view(), &*query, IN_PLACE_BYTES)
        {
            return checked(node, answer);
        }

        let share = Share::current();
        let mut query = query;
        let permit = if let Some(permit) = self.threads.try_acquire(share, 1) {
            permit
        } else {
            let permit = self.threads.acquire(share.small(), 1).await;
            let small = move |node: &Node| (small_view::answer_within(&node.view(), &*query, SMALL_BYTES), query);
            match on_thread(node, permit, small).await? {
                (Some(answer), _) => return checked(node, answer),
                (None, unanswered) => query = unanswered,
            }
            self.threads.acquire(share, 1).await
        };

        checked(node, on_thread(node, permit, move |node| query.answer_any(&node.view())).await?)
    }
}

async fn on_thread<T: Send + 'static>(
    node: &Node,
    permit: FairPermit,
    scan: impl FnOnce(&Node) -> T + Send + 'static,
) -> Result<T, IndexError> {
    let node = node.clone();
    let scanning = blocking_threads::blocking(move || {
        let _permit = permit;
        scan(&node)
    });
    scanning.await.map_err(|error| unavailable(&error))
}

/// Reports an error of the records to the node, which may have to stop.
pub fn checked(node: &Node, answer: Result<AnyAnswer, RecordsError>) -> Result<AnyAnswer, IndexError> {
    answer.inspect_err(|error| node.halt().records(error)).map_err(IndexError::State)
}
