//! A store that counts and times the calls to another store.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use prometheus::{HistogramVec, IntCounter, IntCounterVec, IntGauge};
use roadstead_config::metrics;

use super::{ListedObject, ObjectWriter, Store, StoreError};
use roadstead_types::object_key::ObjectKey;

metrics! {
    /// The metrics of the store. Clones share the same counters.
    pub struct StoreMetrics {
        /// Calls. `result` is `ok`, `not_found`, `unavailable`, `full` or `truncated`.
        calls: IntCounterVec = "roadstead_store_calls_total" ["operation", "result"],
        /// Time of calls; for a read, until its first byte.
        seconds: HistogramVec = "roadstead_store_call_seconds" ["operation"] buckets(0.0005, 17),
        /// Bytes written.
        written: IntCounter = "roadstead_store_written_bytes_total",
        /// Bytes read.
        read: IntCounter = "roadstead_store_read_bytes_total",
        /// 1 while the bucket answers no call at all.
        pub(crate) hanging: IntGauge = "roadstead_store_hanging",
    } with {
        failures: Arc<AtomicU64>,
        last_full: Arc<Mutex<Option<Instant>>>,
    }
}

impl StoreMetrics {
    fn count<T>(&self, operation: &str, began: Instant, result: Result<T, StoreError>) -> Result<T, StoreError> {
        self.seconds.with_label_values(&[operation]).observe(began.elapsed().as_secs_f64());
        self.end(operation, result)
    }

    /// Counts the result of a call whose duration is irrelevant.
    fn end<T>(&self, operation: &str, result: Result<T, StoreError>) -> Result<T, StoreError> {
        let outcome = match &result {
            Ok(_) => "ok",
            Err(StoreError::NotFound { .. }) => "not_found",
            Err(StoreError::Truncated { .. }) => "truncated",
            Err(StoreError::Full) => {
                *self.last_full.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
                "full"
            }
            Err(StoreError::Unavailable { .. }) => {
                self.failures.fetch_add(1, Ordering::Relaxed);
                "unavailable"
            }
        };
        self.calls.with_label_values(&[operation, outcome]).inc();
        result
    }
}

/// A store with metrics.
#[derive(Debug)]
pub struct InstrumentedStore<S> {
    store: S,
    metrics: StoreMetrics,
}

impl<S: Store> InstrumentedStore<S> {
    pub const fn new(store: S, metrics: StoreMetrics) -> Self {
        Self { store, metrics }
    }
}

#[async_trait]
impl<S: Store> Store for InstrumentedStore<S> {
    async fn create(&self, key: &ObjectKey) -> Result<Box<dyn ObjectWriter>, StoreError> {
        let began = Instant::now();
        let writer = self.metrics.count("create", began, self.store.create(key).await)?;
        Ok(Box::new(MeasuredWriter { writer, metrics: self.metrics.clone() }))
    }

    async fn read(
        &self,
        key: &ObjectKey,
        range: Range<u64>,
    ) -> Result<BoxStream<'static, Result<Bytes, StoreError>>, StoreError> {
        let began = Instant::now();
        let stream = self.metrics.count("read", began, self.store.read(key, range).await)?;
        let metrics = self.metrics.clone();
        let counted = stream.map(move |item| match item {
            Ok(bytes) => {
                metrics.read.inc_by(bytes.len() as u64);
                Ok(bytes)
            }
            failed => metrics.end("read_on", failed),
        });
        Ok(counted.boxed())
    }

    async fn delete(&self, key: &ObjectKey) -> Result<(), StoreError> {
        let began = Instant::now();
        self.metrics.count("delete", began, self.store.delete(key).await)
    }

    fn max_object_bytes(&self) -> u64 {
        self.store.max_object_bytes()
    }

    fn is_remote(&self) -> bool {
        self.store.is_remote()
    }

    fn as_directory(&self) -> Option<&crate::filesystem::FilesystemStore> {
        self.store.as_directory()
    }

    fn is_throttled(&self) -> bool {
        self.store.is_throttled()
    }

    fn hangs(&self) -> bool {
        self.store.hangs()
    }

    fn last_full(&self) -> Option<Instant> {
        *self.metrics.last_full.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn failures(&self) -> u64 {
        self.metrics.failures.load(Ordering::Relaxed)
    }

    async fn list(&self, prefix: &str) -> Result<BoxStream<'static, Result<ObjectKey, StoreError>>, StoreError> {
        let began = Instant::now();
        self.metrics.count("list", began, self.store.list(prefix).await)
    }

    async fn list_sizes(
        &self,
        prefix: &str,
    ) -> Result<BoxStream<'static, Result<ListedObject, StoreError>>, StoreError> {
        let began = Instant::now();
        self.metrics.count("list", began, self.store.list_sizes(prefix).await)
    }

    async fn presign(&self, key: &ObjectKey, valid: Duration) -> Result<Option<String>, StoreError> {
        self.store.presign(key, valid).await
    }

    async fn abort_stale(&self, prefix: &str, age: Duration) -> Result<u64, StoreError> {
        let began = Instant::now();
        self.metrics.count("abort_stale", began, self.store.abort_stale(prefix, age).await)
    }
}

struct MeasuredWriter {
    writer: Box<dyn ObjectWriter>,
    metrics: StoreMetrics,
}

#[async_trait]
impl ObjectWriter for MeasuredWriter {
    fn set_min_blob_bytes(&mut self, bytes: u64) {
        self.writer.set_min_blob_bytes(bytes);
    }

    async fn write(&mut self, bytes: Bytes) -> Result<(), StoreError> {
        let began = Instant::now();
        let length = bytes.len() as u64;
        self.metrics.count("write", began, self.writer.write(bytes).await)?;
        self.metrics.written.inc_by(length);
        Ok(())
    }

    async fn finish(self: Box<Self>) -> Result<(), StoreError> {
        let began = Instant::now();
        self.metrics.count("finish", began, self.writer.finish().await)
    }

    async fn abort(self: Box<Self>) {
        self.writer.abort().await;
    }
}
