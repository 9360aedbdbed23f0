//! Which waiter gets permits, and that none are lost.

#![allow(clippy::unwrap_used)]

use std::task::{Context, Poll, Waker};

use futures::FutureExt;
use futures::future::BoxFuture;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

const NOISY: Share = Share(1);
const QUIET: Share = Share(2);
const THIRD: Share = Share(3);

fn poll<T>(future: &mut BoxFuture<'_, T>) -> Option<T> {
    match future.poll_unpin(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => Some(result),
        Poll::Pending => None,
    }
}

/// Starts a future that must wait.
fn waiting<'a, T>(future: impl Future<Output = T> + Send + 'a) -> BoxFuture<'a, T> {
    let mut future = future.boxed();
    assert!(poll(&mut future).is_none());
    future
}

#[test]
fn a_share_that_is_alone_gets_all_permits_and_no_more() {
    let semaphore = FairSemaphore::with_reserve(8, Reserve { per_share: 2, total: 4 });
    let held: Vec<_> = std::iter::from_fn(|| semaphore.try_acquire(NOISY, 1)).collect();
    assert_eq!(held.len(), 8);
}

#[test]
fn shares_that_hold_equally_many_take_turns() {
    let semaphore = FairSemaphore::new(1);
    let running = semaphore.try_acquire(NOISY, 1).unwrap();
    let mut first = waiting(semaphore.acquire(NOISY, 1));
    let mut second = waiting(semaphore.acquire(NOISY, 1));
    let mut other = waiting(semaphore.acquire(QUIET, 1));

    drop(running);
    drop(poll(&mut first).unwrap());
    assert!(poll(&mut second).is_none());
    drop(poll(&mut other).unwrap());
    assert!(poll(&mut second).is_some());
}

#[test]
fn free_permits_go_to_the_share_that_holds_the_fewest() {
    let semaphore = FairSemaphore::new(8);
    let mut noisy = semaphore.try_acquire(NOISY, 8).unwrap();
    let mut more = waiting(semaphore.acquire(NOISY, 1));
    let mut quiet: Vec<_> = (0..8).map(|_| waiting(semaphore.acquire(QUIET, 1))).collect();

    (0..4).for_each(|_| noisy.release(1));
    let served: Vec<_> = quiet.iter_mut().filter_map(poll).collect();
    assert_eq!(served.len(), 4);
    assert!(poll(&mut more).is_none());
}

#[test]
fn a_share_that_holds_little_does_not_wait_while_the_reserve_lasts() {
    let semaphore = FairSemaphore::with_reserve(8, Reserve { per_share: 2, total: 3 });
    let _noisy = semaphore.try_acquire(NOISY, 8).unwrap();
    let _more = waiting(semaphore.acquire(NOISY, 1));

    let quiet = semaphore.try_acquire(QUIET, 2).unwrap();
    assert!(semaphore.try_acquire(QUIET, 1).is_none());

    let mut third = waiting(semaphore.acquire(THIRD, 2));
    drop(quiet);
    assert!(poll(&mut third).is_some());
}

#[test]
fn small_requests_of_others_do_not_starve_a_large_one() {
    let semaphore = FairSemaphore::new(4);
    let mut noisy = semaphore.try_acquire(NOISY, 4).unwrap();
    let mut large = waiting(semaphore.acquire(QUIET, 3));
    let mut small = waiting(semaphore.acquire(NOISY, 1));

    noisy.release(2);
    assert!(poll(&mut small).is_none() && semaphore.try_acquire(NOISY, 1).is_none());
    noisy.release(1);
    assert!(poll(&mut large).is_some());
}

#[test]
fn a_waiter_can_go_ahead_of_those_of_its_own_share() {
    let semaphore = FairSemaphore::new(1);
    let running = semaphore.try_acquire(NOISY, 1).unwrap();
    let mut early = waiting(semaphore.acquire(NOISY, 1));
    let mut urgent = waiting(semaphore.acquire_at(Place::First, NOISY, 1));
    let mut also_urgent = waiting(semaphore.acquire_at(Place::First, NOISY, 1));

    drop(running);
    assert!(poll(&mut early).is_none() && poll(&mut also_urgent).is_none() && poll(&mut urgent).is_some());
}

#[test]
fn a_full_queue_rejects_a_waiter_of_the_share_with_the_most() {
    let limits = QueueLimits { per_share: 3, total: 3 };
    let semaphore = FairSemaphore::new(1);
    let _running = semaphore.try_acquire(Share(9), 1).unwrap();
    let acquire = |share| semaphore.acquire_within(limits, share);
    let is_rejected = |future: &mut BoxFuture<'_, _>| matches!(poll(future), Some(Err(QueueFull)));

    let mut noisy: Vec<_> = (0..3).map(|_| waiting(acquire(NOISY))).collect();
    assert!(is_rejected(&mut acquire(NOISY).boxed()));

    let _quiet = waiting(acquire(QUIET));
    assert!(is_rejected(&mut noisy[2]));
    let _third = waiting(acquire(THIRD));
    assert!(is_rejected(&mut noisy[1]));
    assert!(is_rejected(&mut acquire(Share(4)).boxed()), "each share has one waiter");
}

#[derive(Clone, Debug)]
enum Step {
    Ask {
        share: u64,
        count: u64,
    },
    Release(prop::sample::Index),
    /// A waiter leaves, also if it has been served and has not noticed.
    Leave(prop::sample::Index),
    Notice,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        3 => (0..4_u64, 1..12_u64).prop_map(|(share, count)| Step::Ask { share, count }),
        2 => any::<prop::sample::Index>().prop_map(Step::Release),
        1 => any::<prop::sample::Index>().prop_map(Step::Leave),
        2 => Just(Step::Notice),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(111), ..ProptestConfig::default() })]

    #[test]
    fn permits_stay_within_the_bound_and_every_waiter_is_served_in_the_end(
        permits in 1..10_u64,
        per_share in 0..4_u64,
        total in 0..6_u64,
        steps in prop::collection::vec(step(), 0..80),
    ) {
        let semaphore = FairSemaphore::with_reserve(permits, Reserve { per_share, total });
        let mut held: Vec<FairPermit> = Vec::new();
        let mut waiters: Vec<BoxFuture<'_, FairPermit>> = Vec::new();
        let notice = |waiters: &mut Vec<_>, held: &mut Vec<FairPermit>| {
            waiters.retain_mut(|waiter| poll(waiter).map(|permit| held.push(permit)).is_none());
        };

        for step in steps {
            match step {
                Step::Ask { share, count } => {
                    waiters.push(semaphore.acquire(Share(share), count).boxed());
                    notice(&mut waiters, &mut held);
                }
                Step::Release(at) if !held.is_empty() => drop(held.remove(at.index(held.len()))),
                Step::Leave(at) if !waiters.is_empty() => drop(waiters.remove(at.index(waiters.len()))),
                _ => notice(&mut waiters, &mut held),
            }
            prop_assert!(held.iter().map(FairPermit::count).sum::<u64>() <= permits + total);
        }

        while !waiters.is_empty() {
            held.clear();
            notice(&mut waiters, &mut held);
            prop_assert!(!held.is_empty(), "permits are free, and no waiter gets them");
        }
        held.clear();
        prop_assert!(lock(&semaphore.queue).is_unused());
    }
}
