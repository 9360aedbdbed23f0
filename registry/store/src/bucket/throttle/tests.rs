//! Calls to a model of a store, in simulated time.

#![allow(clippy::unwrap_used)]

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use aws_sdk_s3::error::SdkError;
use aws_sdk_s3::primitives::SdkBody;
use aws_smithy_runtime_api::client::orchestrator::HttpResponse;
use aws_smithy_runtime_api::client::result::ConnectorError;
use futures::future::join_all;
use tokio::sync::Semaphore;
use tokio::time::sleep;

use super::*;

const PATIENCE: Duration = Duration::from_secs(90);

type Failure = SdkError<(), HttpResponse>;

fn failure(status: u16, body: &str) -> Failure {
    SdkError::service_error((), HttpResponse::new(status.try_into().unwrap(), SdkBody::from(body)))
}

fn closed_connection() -> Failure {
    SdkError::dispatch_failure(ConnectorError::io("broken pipe".into()))
}

/// How long a call takes that always fails in this way.
async fn time_until_failure(throttle: &Arc<Throttle>, fail: impl Fn() -> Failure) -> Duration {
    let began = Instant::now();
    assert!(throttle.call(|| async { Err::<(), _>(fail()) }).await.is_err());
    began.elapsed()
}

#[tokio::test(start_paused = true)]
async fn a_throttled_call_is_repeated_as_long_as_a_silent_store_is_waited_for() {
    let advice = "<Code>ServiceUnavailable</Code><Message>Reduce your request rate.</Message>";
    let slow_down = "<Code>SlowDown</Code>";
    for (status, body) in [(429, "<html>"), (503, slow_down), (200, slow_down), (503, advice), (503, "")] {
        let took = time_until_failure(&Throttle::new(PATIENCE), || failure(status, body)).await;
        assert!((PATIENCE..=PATIENCE + MAX_PAUSE).contains(&took), "{status} {body}: {took:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn other_failures_are_not_waited_for() {
    let throttle = Throttle::new(PATIENCE);
    for (status, body) in [(503, "no healthy upstream"), (500, ""), (403, "<Code>AccessDenied</Code>")] {
        assert_eq!(time_until_failure(&throttle, || failure(status, body)).await, Duration::ZERO, "{status}");
    }
    assert_eq!(time_until_failure(&throttle, closed_connection).await, Duration::ZERO);
    assert!(!throttle.is_active());
}

#[tokio::test(start_paused = true)]
async fn a_closed_connection_counts_as_throttling_after_a_throttled_request() {
    let attempts = AtomicU32::new(0);
    let send = || async {
        match attempts.fetch_add(1, Relaxed) {
            0 => Err(failure(429, "")),
            1..10 => Err(closed_connection()),
            _ => Ok(()),
        }
    };
    assert!(Throttle::new(PATIENCE).call(send).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn no_call_starves_while_many_more_clients_than_the_store_takes_keep_it_busy() {
    let (throttle, pool, throttled) = (Throttle::new(PATIENCE), Semaphore::new(8), AtomicU32::new(0));
    let send = || async {
        let admitted = pool.try_acquire();
        sleep(Duration::from_millis(if admitted.is_ok() { 100 } else { 1 })).await;
        throttled.fetch_add(admitted.is_err().into(), Relaxed);
        admitted.map(drop).map_err(|_| failure(429, ""))
    };
    let client = |_| async {
        for _ in 0..100 {
            throttle.call(send).await.unwrap();
        }
    };
    let began = Instant::now();
    join_all((0..200).map(client)).await;
    // The store needs 250 seconds for these 20,000 requests.
    assert!(began.elapsed() < Duration::from_mins(5), "{:?}", began.elapsed());
    assert!(throttled.load(Relaxed) < 4000, "{throttled:?}");
}

#[tokio::test(start_paused = true)]
async fn responses_that_are_not_read_block_no_other_call() {
    let (throttle, attempts) = (Throttle::new(PATIENCE), AtomicU32::new(0));
    let send = || async { if attempts.fetch_add(1, Relaxed) == 0 { Err(failure(429, "")) } else { Ok(()) } };
    let began = Instant::now();
    let unread = join_all((0..100).map(|_| throttle.call_with_body(send))).await;
    assert!(unread.iter().all(|(result, _)| result.is_ok()) && began.elapsed() < MAX_PAUSE);
}

#[tokio::test(start_paused = true)]
async fn while_the_store_throttles_a_call_does_not_wait_for_all_those_of_another_share() {
    let throttle = Throttle::new(PATIENCE);
    let pool = Semaphore::new(2);
    let send = || async {
        let admitted = pool.try_acquire();
        sleep(Duration::from_millis(if admitted.is_ok() { 100 } else { 1 })).await;
        admitted.map(drop).map_err(|_| failure(429, ""))
    };

    // The store needs 50 seconds for these.
    let flood = Share(1).scope(join_all((0..1000).map(|_| throttle.call(send))));
    let quiet = Share(2).scope(async {
        sleep(Duration::from_secs(5)).await;
        let began = Instant::now();
        throttle.call(send).await.unwrap();
        began.elapsed()
    });
    let (_, waited) = tokio::join!(flood, quiet);
    assert!(waited < Duration::from_secs(5), "{waited:?}");
}
