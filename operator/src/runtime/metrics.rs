//! The Prometheus metrics of the operator.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use prometheus::{HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec};
use roadstead_config::metrics;

/// When a certificate expires and when its renewal becomes overdue, in seconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expiry {
    pub expires: i64,
    pub late: i64,
}

metrics! {
    /// The metrics of the operator.
    pub struct Metrics {
        /// Duration of a reconciliation of a Registry. `result` is `done` or `failed`.
        pub reconciliations: HistogramVec = "roadstead_operator_pass_seconds" ["result"],
        /// Objects created, updated and deleted.
        pub writes: IntCounterVec = "roadstead_operator_writes_total" ["kind"],
        /// Write requests to the API server, including those for status, events and the lease.
        pub api_writes: IntCounterVec = "roadstead_operator_api_writes_total" ["method"],
        /// All requests to the API server. `WATCH` counts each watch once, however long it lasts.
        pub api_requests: IntCounterVec = "roadstead_operator_api_requests_total" ["method"],
        /// Steps that changed the index of a registry. `step` is the reason of their event.
        pub steps: IntCounterVec = "roadstead_operator_steps_total" ["step", "result"],
        /// Reconciliations of objects that could not be parsed.
        pub unreadable_objects: IntCounter = "roadstead_operator_unreadable_total",
        /// Failed watch and list requests. `watch` is `registries`, `backups`, `users`, `robots`, `policies`, `quotas`, `issuers`,
        /// `retentions`, `webhooks`, `replications`, `releases` or `preloads`, each with the objects made for them, or `namespaces`.
        pub watch_errors: IntCounterVec = "roadstead_operator_watch_errors_total" ["watch"],
        /// Whether this operator holds the lease, and therefore acts.
        pub leads: IntGauge = "roadstead_operator_leads",
        /// Whether a registry is ready.
        pub ready: IntGaugeVec = "roadstead_operator_registry_ready" ["namespace", "name"],
        /// The desired number of index nodes.
        pub index_wanted: IntGaugeVec = "roadstead_operator_index_wanted" ["namespace", "name"],
        /// Index nodes that are voters and have caught up.
        pub index_well: IntGaugeVec = "roadstead_operator_index_well" ["namespace", "name"],
        /// Whether the index has a leader that a majority follows.
        pub index_led: IntGaugeVec = "roadstead_operator_index_led" ["namespace", "name"],
        /// When the certificates in use expire, in seconds since 1970. Includes certificates of other issuers.
        certificates_expire: IntGaugeVec = "roadstead_operator_certificates_expire_seconds" ["namespace", "name", "secret"],
        /// The time from which their renewal counts as overdue, in seconds since 1970: 14 days before they expire, or a sixth of their
        /// lifetime if that is less.
        certificates_late: IntGaugeVec = "roadstead_operator_certificates_late_seconds" ["namespace", "name", "secret"],
        /// The time from which a copy of the operator's CA for clients may no longer work, in seconds since 1970.
        pub ca_copies_expire: IntGaugeVec = "roadstead_operator_ca_copies_expire_seconds" ["namespace", "name"],
        /// For how long a scheduled backup is overdue.
        backup_overdue: IntGaugeVec = "roadstead_operator_backup_overdue_seconds" ["namespace", "name"],
        /// Nodes that should have the images of a preload (`state` is `desired`), and those that have them (`preloaded`). A node counts for
        /// each image.
        preload_nodes: IntGaugeVec = "roadstead_operator_preload_nodes" ["namespace", "name", "state"],
        /// Pulls of preloads on Kubernetes nodes. `result` is `done`, `failed` or `canceled`.
        pub preload_pulls: IntCounterVec = "roadstead_operator_preload_pulls_total" ["result"],
    } with {
        measured: Arc<Mutex<Measured>>,
    }
}

/// The objects with metrics, by namespace and name.
#[derive(Debug, Default)]
struct Measured {
    /// The Registries and their Secrets.
    registries: BTreeMap<(String, String), BTreeSet<String>>,
    backups: BTreeSet<(String, String)>,
}

const PRELOAD_STATES: [&str; 2] = ["desired", "preloaded"];

impl Metrics {
    const fn registry_gauges(&self) -> [&IntGaugeVec; 5] {
        [&self.ready, &self.index_wanted, &self.index_well, &self.index_led, &self.ca_copies_expire]
    }

    const fn certificate_gauges(&self) -> [&IntGaugeVec; 2] {
        [&self.certificates_expire, &self.certificates_late]
    }

    /// Counts a request to the API server.
    pub fn request<B>(&self, request: &http::Request<B>) {
        let is_watch = request.uri().query().is_some_and(|query| query.contains("watch=true"));
        let method = if is_watch { "WATCH" } else { request.method().as_str() };
        self.api_requests.with_label_values(&[method]).inc();
        if request.method() != http::Method::GET && request.method() != http::Method::HEAD {
            self.api_writes.with_label_values(&[method]).inc();
        }
    }

    /// Updates the expiry of the certificates that a registry uses. Removes the metrics of Secrets that it no longer
    /// uses.
    pub fn certificates(&self, namespace: &str, name: &str, expiries: &BTreeMap<String, Expiry>) {
        let used = expiries.keys().cloned().collect();
        let before = self.measured().registries.insert((namespace.into(), name.into()), used);
        for secret in before.unwrap_or_default().iter().filter(|secret| !expiries.contains_key(*secret)) {
            for gauges in self.certificate_gauges() {
                let _ = gauges.remove_label_values(&[namespace, name, secret]);
            }
        }
        for (secret, expiry) in expiries {
            self.certificates_expire.with_label_values(&[namespace, name, secret]).set(expiry.expires);
            self.certificates_late.with_label_values(&[namespace, name, secret]).set(expiry.late);
        }
    }

    /// Updates for how many seconds a scheduled backup is overdue.
    pub fn overdue(&self, namespace: &str, name: &str, seconds: i64) {
        self.measured().backups.insert((namespace.into(), name.into()));
        self.backup_overdue.with_label_values(&[namespace, name]).set(seconds);
    }

    /// Updates how many nodes should have the images of a preload, and how many have them.
    pub fn preload(&self, namespace: &str, name: &str, nodes: [i64; 2]) {
        for (state, count) in PRELOAD_STATES.into_iter().zip(nodes) {
            self.preload_nodes.with_label_values(&[namespace, name, state]).set(count);
        }
    }

    pub fn forget_preload(&self, namespace: &str, name: &str) {
        for state in PRELOAD_STATES {
            let _ = self.preload_nodes.remove_label_values(&[namespace, name, state]);
        }
    }

    /// Removes the metrics of a registry.
    pub fn forget(&self, namespace: &str, name: &str) {
        self.certificates(namespace, name, &BTreeMap::new());
        self.measured().registries.remove(&(namespace.into(), name.into()));
        for gauges in self.registry_gauges() {
            let _ = gauges.remove_label_values(&[namespace, name]);
        }
    }

    /// Removes the metrics of registries that no longer exist.
    pub fn retain_registries(&self, exists: impl Fn(&str, &str) -> bool) {
        let known: Vec<_> = self.measured().registries.keys().cloned().collect();
        for (namespace, name) in known.iter().filter(|(namespace, name)| !exists(namespace, name)) {
            self.forget(namespace, name);
        }
    }

    /// Removes the metrics of backups that no longer exist.
    pub fn retain_backups(&self, exists: impl Fn(&str, &str) -> bool) {
        self.measured().backups.retain(|(namespace, name)| {
            let is_retained = exists(namespace, name);
            if !is_retained {
                let _ = self.backup_overdue.remove_label_values(&[namespace, name]);
            }
            is_retained
        });
    }

    fn measured(&self) -> std::sync::MutexGuard<'_, Measured> {
        self.measured.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    const EXPIRY: Expiry = Expiry { expires: 600, late: 500 };

    fn lines(metrics: &Metrics) -> Vec<String> {
        let registry = prometheus::Registry::new();
        metrics.add_to(&registry).unwrap();
        let text = prometheus::TextEncoder::new().encode_to_string(&registry.gather()).unwrap();
        text.lines().filter(|line| line.contains("name=\"")).map(str::to_owned).collect()
    }

    #[test]
    fn the_metrics_of_deleted_objects_are_removed() {
        let metrics = Metrics::unregistered().unwrap();
        for name in ["existing", "deleted"] {
            for gauges in metrics.registry_gauges() {
                gauges.with_label_values(&["ns", name]).set(1);
            }
            metrics.certificates(
                "ns",
                name,
                &[(format!("{name}-tls"), EXPIRY), (format!("{name}-peers"), EXPIRY)].into(),
            );
            metrics.overdue("ns", name, 0);
        }
        assert_eq!(lines(&metrics).iter().filter(|line| line.contains("deleted")).count(), 10);
        metrics.retain_registries(|_, name| name == "existing");
        metrics.retain_backups(|_, name| name == "existing");
        let left = lines(&metrics);
        assert!(left.len() == 10 && left.iter().all(|line| line.contains("existing")), "{left:?}");
    }

    #[test]
    fn write_requests_to_the_api_server_are_also_counted_separately() {
        let metrics = Metrics::unregistered().unwrap();
        for (method, uri) in [("GET", "/api/v1/pods"), ("GET", "/api/v1/pods?watch=true"), ("PATCH", "/api/v1/pods/a")]
        {
            metrics.request(&http::Request::builder().method(method).uri(uri).body(()).unwrap());
        }
        let count = |counters: &IntCounterVec, method: &str| counters.with_label_values(&[method]).get();
        assert_eq!(["GET", "WATCH", "PATCH"].map(|method| count(&metrics.api_requests, method)), [1, 1, 1]);
        assert_eq!(["GET", "WATCH", "PATCH"].map(|method| count(&metrics.api_writes, method)), [0, 0, 1]);
    }

    #[test]
    fn the_metrics_of_an_unused_secret_are_removed() {
        let metrics = Metrics::unregistered().unwrap();
        metrics.certificates("ns", "r", &[("r-tls".to_owned(), EXPIRY)].into());
        metrics.certificates("ns", "r", &[("own".to_owned(), EXPIRY)].into());
        let left = lines(&metrics);
        assert!(left.len() == 2 && left.iter().all(|line| line.contains("secret=\"own\"")), "{left:?}");
        assert!(left[0].ends_with(" 600") && left[1].ends_with(" 500"), "{left:?}");
    }
}
