//! Finds out whether an upstream sends deltas, and how fast the link to it is.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use http::{HeaderMap, Method, StatusCode};
use reqwest::Response;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::{DELTA_MEDIA_TYPE, MAX_PROBE_BYTES};
use crate::error::request_error;
use crate::headers::has_type;
use crate::{Identity, Upstream, UpstreamError};
use roadstead_memory_cache::Cache;
use roadstead_types::digest::Digest;

/// In bytes a second. On a faster link, a whole layer arrives before one processor has made its delta.
const FAST_LINK: u64 = 16_000_000;
/// How long the result of a probe counts.
const REMEMBERED_TIME: Duration = Duration::from_mins(5);
const MAX_REMEMBERED: u64 = 10_000;
pub(super) const FIRST_PROBE_BYTES: u64 = 128 << 10;
/// A traffic shaper lets less than this pass at full speed.
const FAST_PROBE_BYTES: u64 = 1 << 20;
/// TCP doubles its window with each round trip (RFC 5681 §3.1). So a fast link carries the first probe in fewer round trips than this, and
/// each later one in fewer than that.
const FIRST_ROUND_TRIPS: u32 = 5;
const LATER_ROUND_TRIPS: u32 = 3;
/// On a link that may be slow, no probe is larger than this part of the layer.
const LAYER_PER_PROBE: u64 = 8;
/// The time that a probe must take to show that a link is slow, whatever its latency.
const MIN_SLOW_TIME: Duration = Duration::from_millis(80);
const MAX_SLOW_TIME: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Speed {
    Fast,
    /// In bytes a second.
    Slow(u64),
}

/// What is known about the way to an upstream.
#[derive(Debug)]
pub struct Link {
    /// The bytes of all downloads, since a probe shares the link with them.
    received: AtomicU64,
    /// With the size of the probe that would tell more, if one would.
    speed: Cache<(), (Speed, Option<u64>)>,
    probing: Mutex<()>,
    /// Whether the upstream sends deltas, by repository: a refusal can concern only one.
    offers: Cache<String, bool>,
    /// The layers that have arrived with wrong bytes.
    distrusted: Cache<Digest, ()>,
}

/// One probe.
#[derive(Clone, Copy, Debug)]
struct Sample {
    /// The size of the probe.
    bytes: u64,
    /// With what other downloads have received meanwhile.
    received: u64,
    /// Until the headers arrived, and from then to the end.
    latency: Duration,
    transfer: Duration,
}

impl Sample {
    fn rate(&self) -> u64 {
        ((self.received as f64 / (self.latency + self.transfer).as_secs_f64()) as u64).max(1)
    }

    /// The speed that it shows, or else the size of the next probe.
    fn conclude(&self) -> Result<Speed, u64> {
        let round_trips = if self.bytes == FIRST_PROBE_BYTES { FIRST_ROUND_TRIPS } else { LATER_ROUND_TRIPS };
        let slow_time = (self.latency * round_trips).clamp(MIN_SLOW_TIME, MAX_SLOW_TIME);
        match self.rate() {
            FAST_LINK.. if self.bytes >= FAST_PROBE_BYTES => Ok(Speed::Fast),
            FAST_LINK.. => Err(FAST_PROBE_BYTES),
            rate if self.transfer >= slow_time || self.bytes >= MAX_PROBE_BYTES => Ok(Speed::Slow(rate)),
            _ => Err(self.bytes * 2),
        }
    }
}

impl Default for Link {
    fn default() -> Self {
        Self {
            received: AtomicU64::new(0),
            speed: Cache::builder().max_capacity(1).time_to_live(REMEMBERED_TIME).build(),
            probing: Mutex::default(),
            offers: Cache::builder().max_capacity(MAX_REMEMBERED).time_to_live(REMEMBERED_TIME).build(),
            distrusted: Cache::builder().max_capacity(MAX_REMEMBERED).time_to_live(REMEMBERED_TIME).build(),
        }
    }
}

impl Link {
    /// Counts bytes of a download.
    pub fn count(&self, bytes: usize) {
        self.received.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// A layer has arrived with wrong bytes. The next attempts get it whole.
    pub fn distrust(&self, layer: Digest) {
        self.distrusted.insert(layer, ());
    }

    pub(super) fn distrusts(&self, layer: Digest) -> bool {
        self.distrusted.contains_key(&layer)
    }

    pub(super) fn is_known_fast(&self) -> bool {
        matches!(self.speed.get(&()), Some((Speed::Fast, _)))
    }

    pub(super) fn is_known_to_refuse(&self, repository: &str) -> bool {
        self.offers.get(repository) == Some(false)
    }
}

impl Upstream {
    /// Requests a delta or a probe. `None` if the upstream has none for this repository, as other registries and older versions.
    pub(super) async fn request_delta(
        &self,
        repository: &str,
        resource: &str,
        identity: Identity,
    ) -> Result<Option<Response>, UpstreamError> {
        let url = self.url(repository, resource)?;
        let response = Box::pin(self.send(Method::GET, url, &HeaderMap::new(), repository, identity)).await?;

        let status = response.status();
        if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS {
            return Err(UpstreamError::of(response).await);
        }
        let is_offered = status == StatusCode::OK && has_type(response.headers(), DELTA_MEDIA_TYPE);
        self.link.offers.insert(repository.to_owned(), is_offered);
        Ok(is_offered.then_some(response))
    }

    /// The speed, as far as it is worth measuring for a layer of this size. `None` if the upstream sends no deltas.
    pub(super) async fn speed(
        &self,
        repository: &str,
        identity: Identity,
        size: u64,
    ) -> Result<Option<Speed>, UpstreamError> {
        let _only_one = self.link.probing.lock().await;
        let is_affordable = |bytes: u64| bytes <= size / LAYER_PER_PROBE;
        match self.link.speed.get(&()) {
            _ if self.link.is_known_to_refuse(repository) => return Ok(None),
            Some((speed, next)) if !next.is_some_and(is_affordable) => return Ok(Some(speed)),
            _ => {}
        }

        let mut bytes = FIRST_PROBE_BYTES;
        while let Some(sample) = self.probe(repository, identity, bytes).await? {
            let (speed, next) = match sample.conclude() {
                Ok(speed) => (speed, None),
                Err(more) if sample.rate() < FAST_LINK && !is_affordable(more) => {
                    (Speed::Slow(sample.rate()), Some(more))
                }
                Err(more) => {
                    bytes = more;
                    continue;
                }
            };

            tracing::debug!(upstream = %self.root, ?speed, "the link to an upstream was measured");
            self.link.speed.insert((), (speed, next));
            return Ok(Some(speed));
        }
        Ok(None)
    }

    async fn probe(&self, repository: &str, identity: Identity, bytes: u64) -> Result<Option<Sample>, UpstreamError> {
        let resource = format!("_roadstead/blobs/probe?bytes={bytes}");
        let before = self.link.received.load(Ordering::Relaxed);
        let began = Instant::now();
        let Some(mut response) = self.request_delta(repository, &resource, identity).await? else { return Ok(None) };
        let latency = began.elapsed();

        let mut left = bytes;
        while let Some(chunk) = response.chunk().await.map_err(request_error)? {
            let Some(rest) = left.checked_sub(chunk.len() as u64) else { return Ok(None) };
            left = rest;
            self.link.count(chunk.len());
        }

        let received = self.link.received.load(Ordering::Relaxed) - before;
        Ok(Some(Sample { bytes, received, latency, transfer: began.elapsed().saturating_sub(latency) }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Probes a link whose connection doubles its window with each round trip. Returns its speed, and the bytes that this has cost.
    fn measure(megabits: u64, round_trip_ms: u64) -> (Speed, u64) {
        let round_trip = Duration::from_millis(round_trip_ms);
        let most = (megabits * 125 * round_trip_ms).max(1);
        let mut window = 14_600;
        let mut bytes = FIRST_PROBE_BYTES;
        let mut cost = 0;

        loop {
            let mut transfer = Duration::ZERO;
            let mut left = bytes;
            while left > 0 {
                left = left.saturating_sub(window.min(most));
                window = (window * 2).min(most);
                transfer += round_trip;
            }

            cost += bytes;
            match (Sample { bytes, received: bytes, latency: round_trip, transfer }).conclude() {
                Ok(speed) => return (speed, cost),
                Err(more) => bytes = more,
            }
        }
    }

    #[test]
    fn a_slow_link_is_recognized_by_the_first_probe() {
        for (megabits, round_trip_ms) in [(1, 1), (1, 80), (10, 1), (10, 5)] {
            let (speed, cost) = measure(megabits, round_trip_ms);
            assert!(matches!(speed, Speed::Slow(_)) && cost == FIRST_PROBE_BYTES, "{megabits}: {speed:?}, {cost}");
        }
    }

    #[test]
    fn latency_costs_a_slow_link_only_one_more_probe() {
        assert_eq!(measure(10, 40).1, 3 * FIRST_PROBE_BYTES);
    }

    #[test]
    fn latency_does_not_make_a_fast_link_count_as_slow() {
        for round_trip_ms in [1, 20, 80] {
            assert_eq!(measure(1000, round_trip_ms).0, Speed::Fast, "{round_trip_ms} ms");
            assert!(matches!(measure(50, round_trip_ms).0, Speed::Slow(_)), "{round_trip_ms} ms");
        }
    }

    #[test]
    fn other_downloads_count_for_the_speed_of_the_link() {
        let alone = Sample {
            bytes: FAST_PROBE_BYTES,
            received: FAST_PROBE_BYTES,
            latency: Duration::from_millis(1),
            transfer: Duration::from_millis(300),
        };
        assert!(matches!(alone.conclude(), Ok(Speed::Slow(_))));
        assert_eq!(Sample { received: 32 * FAST_PROBE_BYTES, ..alone }.conclude(), Ok(Speed::Fast));
    }
}
