//! The metrics of mirrors in this process. The index adds up the traffic of all processes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use http::StatusCode;
use prometheus::core::Collector;
use prometheus::proto::MetricFamily;
use prometheus::{IntCounter, IntCounterVec, IntGauge, IntGaugeVec};
use roadstead_config::metrics;

use crate::features::deltas::receiver::SavingsCounter;
use roadstead_protocol::mirror::{GroupRoute, MirrorTraffic};

/// How a request for a manifest or a blob was answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Served {
    Cached,
    /// From the cache, although the check of the tag has failed.
    Stale,
    Fetched,
    /// From the upstream, without storing it.
    Passed,
    /// The upstream does not have it.
    Missing,
    Failed,
}

const OUTCOMES: [&str; 6] = ["cached", "stale", "fetched", "passed", "missing", "failed"];

metrics! {
    /// Cheap to clone.
    pub struct MirrorMetrics {
        /// Requests for manifests and blobs. Hits are `cached` and `stale` (the check of the tag has failed). Misses are `fetched`,
        /// `passed` (not stored), `missing` and `failed`.
        requests: IntCounterVec = "roadstead_mirror_requests_total" ["mirror", "outcome"],
        /// Requests at the hosts of a group, by the first pattern of their route. It is empty if none matches.
        group_requests: IntCounterVec = "roadstead_mirror_group_requests_total" ["mirror", "route"],
        /// Bytes of those responses.
        served_bytes: IntCounterVec = "roadstead_mirror_served_bytes_total" ["mirror"],
        /// Requests to upstreams. The status `none` means that there was no response.
        upstream_requests: IntCounterVec = "roadstead_mirror_upstream_requests_total" ["mirror", "status"],
        /// Bytes of manifests and blobs from upstreams.
        upstream_bytes: IntCounterVec = "roadstead_mirror_upstream_bytes_total" ["mirror"],
        /// Bytes of deltas that upstreams have `sent`, and of the layers that were `restored` from them.
        delta_bytes: IntCounterVec = "roadstead_mirror_delta_bytes_total" ["mirror", "kind"],
        /// Pulls that an upstream still allows.
        limit_remaining: IntGaugeVec = "roadstead_mirror_limit_remaining" ["mirror", "upstream"],
        /// Blobs that are being downloaded.
        downloads: IntGaugeVec = "roadstead_mirror_downloads_running" ["mirror"],
    } with {
        /// The traffic of each mirror at its last report.
        reported: Arc<Mutex<BTreeMap<String, MirrorTraffic>>>,
    }
}

/// The metrics of one mirror.
#[derive(Clone, Debug)]
pub struct MirrorCounters {
    pub(super) name: String,
    all: MirrorMetrics,
    /// By [`Served`].
    requests: [IntCounter; 6],
    served_bytes: IntCounter,
    pub(super) upstream_bytes: IntCounter,
    pub(super) downloads: IntGauge,
    pub(super) savings: SavingsCounter,
}

impl MirrorMetrics {
    pub(super) fn of(&self, mirror: &str) -> MirrorCounters {
        self.reported.lock().unwrap_or_else(PoisonError::into_inner).entry(mirror.to_owned()).or_default();
        MirrorCounters {
            name: mirror.to_owned(),
            all: self.clone(),
            requests: OUTCOMES.map(|outcome| self.requests.with_label_values(&[mirror, outcome])),
            served_bytes: self.served_bytes.with_label_values(&[mirror]),
            upstream_bytes: self.upstream_bytes.with_label_values(&[mirror]),
            downloads: self.downloads.with_label_values(&[mirror]),
            savings: SavingsCounter::new(&self.delta_bytes, mirror),
        }
    }

    /// The requests of a group that a route has matched, or those that none has.
    fn routed(&self, group: &str, is_matched: bool) -> u64 {
        let families = self.group_requests.collect();
        let counts = families.iter().flat_map(MetricFamily::get_metric).filter(|metric| {
            matches!(metric.get_label(), [mirror, route] if mirror.value() == group && route.value().is_empty() != is_matched)
        });
        counts.map(|metric| metric.get_counter().get_value() as u64).sum()
    }

    /// The traffic of each mirror since the last call, if it had any.
    pub(super) fn take_traffic(&self) -> Vec<(String, MirrorTraffic)> {
        let mut reported = self.reported.lock().unwrap_or_else(PoisonError::into_inner);
        let since_report = |(name, before): (&String, &mut MirrorTraffic)| {
            let requests = |outcomes: &[&str]| -> u64 {
                outcomes.iter().map(|outcome| self.requests.with_label_values(&[name.as_str(), outcome]).get()).sum()
            };
            let new = MirrorTraffic {
                hits: requests(&OUTCOMES[..=Served::Stale as usize]) + self.routed(name, true) - before.hits,
                misses: requests(&OUTCOMES[Served::Fetched as usize..]) + self.routed(name, false) - before.misses,
                served_bytes: self.served_bytes.with_label_values(&[name]).get() - before.served_bytes,
                upstream_bytes: self.upstream_bytes.with_label_values(&[name]).get() - before.upstream_bytes,
            };
            before.add(&new);
            (new != MirrorTraffic::default()).then(|| (name.clone(), new))
        };
        reported.iter_mut().filter_map(since_report).collect()
    }
}

impl MirrorCounters {
    pub fn count(&self, served: Served, bytes: u64) {
        self.requests[served as usize].inc();
        self.served_bytes.inc_by(bytes);
    }

    pub fn count_routed(&self, route: Option<&GroupRoute>) {
        let first = route.and_then(|route| route.repositories.first()).map_or("", |pattern| pattern.as_str());
        self.all.group_requests.with_label_values(&[self.name.as_str(), first]).inc();
    }

    pub(super) fn count_response(&self, status: Option<StatusCode>) {
        let status = status.as_ref().map_or("none", StatusCode::as_str);
        self.all.upstream_requests.with_label_values(&[self.name.as_str(), status]).inc();
    }

    pub(super) fn set_remaining(&self, upstream: &str, remaining: u64) {
        let gauge = self.all.limit_remaining.with_label_values(&[self.name.as_str(), upstream]);
        gauge.set(i64::try_from(remaining).unwrap_or(i64::MAX));
    }
}
