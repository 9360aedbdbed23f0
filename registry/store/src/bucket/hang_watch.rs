//! Finds out that a bucket hangs, and makes its calls fail at once until it answers again.
//!
//! A bucket hangs if it shows no sign of life, although it is sent small requests. Any answer is such a sign, also an error or a
//! throttling, and so is data that moves in either direction. A single call that takes long therefore proves nothing.

use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use prometheus::IntGauge;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::throttle::Throttle;
use super::{CONNECT_TIMEOUT, Service};
use crate::{Hang, OWNER, lock};
use roadstead_types::object_key::ObjectKey;

/// Silence is counted in ticks, so that a pause of this process is not blamed on the bucket. Each tick sends at most one probe.
const TICK: Duration = Duration::from_secs(1);
/// The silent ticks before the first probe.
const TICKS_BEFORE_PROBE: u64 = 2;
/// Probes may go unanswered for this part of the time of an attempt, but at least for this many ticks.
const ATTEMPT_TIME_DIVISOR: u64 = 3;
const MIN_PATIENCE_TICKS: u64 = 5;
/// Nothing is stored there.
const EMPTY_PREFIX: &str = "probe/";

tokio::task_local! {
    static RUNNING_CALL: Arc<SignsOfLife>;
}

/// Counts the signs of life of a bucket.
#[derive(Debug, Default)]
pub(super) struct SignsOfLife(AtomicU64);

impl SignsOfLife {
    /// Those of the bucket that this task is calling. The HTTP clients below the libraries of the services find them this way.
    pub(super) fn of_running_call() -> Option<Arc<Self>> {
        RUNNING_CALL.try_with(Arc::clone).ok()
    }

    pub(super) fn record(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    fn count(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

#[derive(Debug)]
pub(super) struct HangWatch {
    service: Arc<dyn Service>,
    throttle: Arc<Throttle>,
    attempt_time: Duration,
    signs: Arc<SignsOfLife>,
    calls: Mutex<Calls>,
    hangs: watch::Sender<bool>,
    /// How many seconds the last answered probe took.
    probe_seconds: AtomicU64,
    gauge: OnceLock<IntGauge>,
}

#[derive(Debug, Default)]
struct Calls {
    waiting: usize,
    /// The count of signs when the last call began. Its caller may give up before the silence is long enough.
    signs_at_last: u64,
    is_watched: bool,
}

/// A call that waits for the bucket.
struct Waiting<'a>(&'a HangWatch);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        lock(&self.0.calls).waiting -= 1;
    }
}

impl HangWatch {
    pub(super) fn new(service: Arc<dyn Service>, throttle: Arc<Throttle>, attempt_time: Duration) -> Arc<Self> {
        Arc::new(Self {
            service,
            throttle,
            attempt_time,
            signs: Arc::default(),
            calls: Mutex::default(),
            hangs: watch::Sender::new(false),
            probe_seconds: AtomicU64::new(0),
            gauge: OnceLock::new(),
        })
    }

    pub(super) fn report_to(&self, gauge: IntGauge) {
        self.gauge.get_or_init(|| gauge);
    }

    pub(super) fn hangs(&self) -> bool {
        *self.hangs.borrow()
    }

    /// Runs a call, unless the bucket hangs before it ends.
    pub(super) async fn wait_for<T, E>(
        self: &Arc<Self>,
        call: impl Future<Output = Result<T, E>>,
    ) -> Result<Result<T, E>, Hang> {
        if self.hangs() {
            return Err(Hang);
        }

        let _waiting = self.begin_call();
        let began = Instant::now();
        let call = pin!(RUNNING_CALL.scope(Arc::clone(&self.signs), call));
        let hang = async { self.hangs.subscribe().wait_for(|hangs| *hangs).await.is_ok() };
        let result = tokio::select! {
            biased;
            result = call => result,
            true = hang => return Err(Hang),
        };

        if is_answer(result.is_ok(), began, self.attempt_time) {
            self.signs.record();
        }
        Ok(result)
    }

    fn begin_call(self: &Arc<Self>) -> Waiting<'_> {
        let mut calls = lock(&self.calls);
        calls.waiting += 1;
        calls.signs_at_last = self.signs.count();
        if !std::mem::replace(&mut calls.is_watched, true) {
            tokio::spawn(count_silence(Arc::downgrade(self), calls.signs_at_last));
        }
        Waiting(self)
    }

    /// Ends the watch if the bucket owes no answer. The next call begins another one.
    fn try_end_watch(&self) -> bool {
        let mut calls = lock(&self.calls);
        calls.is_watched = calls.waiting > 0 || calls.signs_at_last == self.signs.count();
        !calls.is_watched
    }

    /// The silent ticks after which the bucket hangs. One that has answered its last probe late gets more time.
    fn ticks_until_hang(&self) -> u64 {
        let usual = (self.attempt_time.as_secs() / ATTEMPT_TIME_DIVISOR).max(MIN_PATIENCE_TICKS);
        TICKS_BEFORE_PROBE + usual.max(2 * self.probe_seconds.load(Ordering::Relaxed))
    }

    fn set_hangs(&self, hangs: bool) {
        if !self.hangs.send_if_modified(|before| std::mem::replace(before, hangs) != hangs) {
            return;
        }

        if let Some(gauge) = self.gauge.get() {
            gauge.set(hangs.into());
        }
        if hangs {
            tracing::error!("{Hang}: requests that need it fail at once; check its endpoint and the network");
        } else {
            tracing::info!("the storage answers again");
        }
    }

    /// A small request, of one of two kinds in turn. Returns how long its answer took, if it got one.
    fn probe(&self, tick: u64) -> impl Future<Output = Option<Duration>> + use<> {
        let service = Arc::clone(&self.service);
        let attempt_time = self.attempt_time;
        async move {
            let began = Instant::now();
            let request = async {
                if tick.is_multiple_of(2) {
                    service.size(&ObjectKey(OWNER.to_owned())).await.is_ok()
                } else {
                    service.list_page(&ObjectKey(EMPTY_PREFIX.to_owned()), None).await.is_ok()
                }
            };
            let has_succeeded = timeout(attempt_time, request).await.ok()?;
            is_answer(has_succeeded, began, attempt_time).then(|| began.elapsed())
        }
    }
}

/// An error that comes before any timeout could is no silence.
fn is_answer(has_succeeded: bool, began: Instant, attempt_time: Duration) -> bool {
    has_succeeded || began.elapsed() < attempt_time.min(CONNECT_TIMEOUT)
}

/// Counts the ticks without a sign of life, for as long as the bucket owes an answer. `seen` is the count of signs before the first call.
async fn count_silence(watch: Weak<HangWatch>, mut seen: u64) {
    let mut silent_ticks = 0;
    let mut probes = JoinSet::new();

    loop {
        let answered = tokio::time::timeout(TICK, first_answer(&mut probes)).await;
        let Some(watch) = watch.upgrade() else { return };
        if let Ok(took) = answered {
            watch.probe_seconds.store(took.as_secs(), Ordering::Relaxed);
            watch.signs.record();
        }

        let signs = watch.signs.count();
        if std::mem::replace(&mut seen, signs) != signs || watch.throttle.is_active() {
            silent_ticks = 0;
            probes = JoinSet::new();
            watch.set_hangs(false);
            if watch.try_end_watch() {
                return;
            }
            continue;
        }

        silent_ticks += 1;
        if silent_ticks >= watch.ticks_until_hang() {
            watch.set_hangs(true);
        }
        if silent_ticks >= TICKS_BEFORE_PROBE {
            probes.spawn(watch.probe(silent_ticks));
        }
    }
}

/// Waits until a probe is answered, and returns how long that took.
async fn first_answer(probes: &mut JoinSet<Option<Duration>>) -> Duration {
    while let Some(ended) = probes.join_next().await {
        if let Ok(Some(took)) = ended {
            return took;
        }
    }
    std::future::pending().await
}
