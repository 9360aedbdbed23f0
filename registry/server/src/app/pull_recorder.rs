//! Records which manifests are pulled, once a day each. Retention needs it, and the answer to "is this image used?". Pulls never wait for
//! it: they are collected here and sent to the index together.

use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use arc_swap::ArcSwap;
use tokio_util::sync::CancellationToken;

use roadstead_index::{Index, IndexError};
use roadstead_protocol::command::{Command, Refusal};
use roadstead_protocol::retention::{ListRetentions, Retention, Rules};
use roadstead_protocol::upkeep::GetUpkeep;
use roadstead_protocol::uses::{MAX_RECORDED_PULLS, PULL_RESOLUTION_MS, RecordPulls};
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// How many pulls are remembered so that they are not collected again. 2 MiB.
const REMEMBERED_PULLS: usize = 1 << 18;

/// The most pulls that wait to be sent. Beyond it they are not collected, and a later pull counts.
const MAX_PENDING_PULLS: usize = 50_000;

/// How often collected pulls are sent.
const SEND_INTERVAL: Duration = Duration::from_secs(30);

/// How long a process that stops waits for the index to take its last pulls.
const LAST_SEND_TIMEOUT: Duration = Duration::from_secs(1);

/// Collects pulls.
#[derive(Debug)]
pub struct PullRecorder {
    hasher: RandomState,
    /// The current day, at most [`SEND_INTERVAL`] late, so that a pull does not read the clock of the index.
    day: AtomicU64,
    /// Hashes of pulls with their day, each at the place that its hash selects. A collision only records a pull again.
    remembered: Box<[AtomicU64]>,
    pending: Mutex<Vec<(RepositoryName, Digest)>>,
    /// All retentions with their revision, if one of them has readers.
    readers: ArcSwap<(u64, Vec<(String, Retention)>)>,
}

impl Default for PullRecorder {
    fn default() -> Self {
        let remembered = std::iter::repeat_with(AtomicU64::default).take(REMEMBERED_PULLS).collect();
        Self {
            hasher: RandomState::new(),
            day: AtomicU64::new(0),
            remembered,
            pending: Mutex::default(),
            readers: ArcSwap::default(),
        }
    }
}

impl PullRecorder {
    /// Collects a pull, unless this process has done so on the same day, or retention ignores the pulls of the subject.
    pub fn record(&self, repository: &RepositoryName, digest: &Digest, subject: Option<&str>) {
        let day = self.day.load(Ordering::Relaxed);
        let hash = self.hasher.hash_one((repository.as_str(), digest.raw(), day));
        let Some(place) = usize::try_from(hash).ok().and_then(|hash| self.remembered.get(hash % REMEMBERED_PULLS))
        else {
            return;
        };
        if place.load(Ordering::Relaxed) == hash || subject.is_some_and(|subject| self.is_reader(repository, subject)) {
            return;
        }
        let mut pending = self.pending.lock().unwrap_or_else(PoisonError::into_inner);
        if pending.len() < MAX_PENDING_PULLS {
            pending.push((repository.clone(), *digest));
            place.store(hash, Ordering::Relaxed);
        }
    }

    fn set_time(&self, now: Time) {
        self.day.store(now.0 / PULL_RESOLUTION_MS, Ordering::Relaxed);
    }

    fn take(&self) -> Vec<(RepositoryName, Digest)> {
        let mut pending = self.pending.lock().unwrap_or_else(PoisonError::into_inner);
        let rest = pending.len().saturating_sub(MAX_RECORDED_PULLS);
        pending.split_off(rest)
    }

    fn is_reader(&self, repository: &RepositoryName, subject: &str) -> bool {
        let (_, retentions) = &**self.readers.load();
        retentions.iter().any(|(_, retention)| retention.readers.iter().any(|reader| reader == subject))
            && Rules::of(retentions.iter().map(|(name, retention)| (name, retention)), repository.as_str())
                .is_reader(subject)
    }

    async fn load_readers(&self, index: &Index) -> Result<(), IndexError> {
        let revision = index.query_allow_stale(GetUpkeep).await?.answer.retentions;
        if revision > self.readers.load().0 {
            let mut views = index.query(ListRetentions { now: index.time() }).await?;
            if views.iter().all(|view| view.retention.readers.is_empty()) {
                views.clear();
            }
            self.readers
                .store(Arc::new((revision, views.into_iter().map(|view| (view.name, view.retention)).collect())));
        }
        Ok(())
    }

    /// Sends the collected pulls to the index. Those in `unsent` are sent again, because retention takes an image without pulls as idle.
    async fn send(&self, index: &Index, unsent: &mut Vec<(RepositoryName, Digest)>) -> Result<(), IndexError> {
        loop {
            if unsent.is_empty() {
                *unsent = self.take();
            }
            if unsent.is_empty() {
                return Ok(());
            }
            match index.submit(None, Command::RecordPulls(RecordPulls { manifests: unsent.clone() })).await {
                Ok(_) | Err(IndexError::Refused { refusal: Refusal::LevelNotInForce { .. }, .. }) => unsent.clear(),
                Err(error) => return Err(error),
            }
        }
    }

    /// Sends the collected pulls from time to time, and a last time at `stop`.
    pub async fn run(&self, index: &Index, stop: &CancellationToken) {
        let (mut is_stopping, mut unsent) = (false, Vec::new());
        while !is_stopping {
            self.set_time(index.time());
            // Until it succeeds, more pulls count.
            let _ = stop.run_until_cancelled(self.load_readers(index)).await;
            is_stopping = stop.run_until_cancelled(tokio::time::sleep(SEND_INTERVAL)).await.is_none();
            let timeout = if is_stopping { LAST_SEND_TIMEOUT } else { SEND_INTERVAL };
            if let Ok(Err(error)) = tokio::time::timeout(timeout, self.send(index, &mut unsent)).await {
                tracing::debug!(%error, "could not record pulls");
            }
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_pull_is_collected_once_a_day() {
        let recorder = PullRecorder::default();
        let (app, other): (RepositoryName, RepositoryName) = ("app".parse().unwrap(), "other".parse().unwrap());
        let digest = Digest::of(b"");
        let day = |number| Time(number * PULL_RESOLUTION_MS);
        for (repository, now) in [(&app, day(1)), (&app, day(1).after(1000)), (&other, day(1)), (&app, day(2))] {
            recorder.set_time(now);
            recorder.record(repository, &digest, None);
        }
        let expected = [app.clone(), other, app].map(|repository| (repository, digest));
        assert_eq!(recorder.take(), expected);
        assert_eq!(recorder.take(), []);
    }

    #[test]
    fn pulls_are_sent_in_parts_of_limited_size() {
        let recorder = PullRecorder::default();
        for number in 0..2500_u32 {
            recorder.record(&"app".parse().unwrap(), &Digest::of(&number.to_le_bytes()), None);
        }
        assert_eq!([(); 4].map(|()| recorder.take().len()), [1000, 1000, 500, 0]);
    }
}
