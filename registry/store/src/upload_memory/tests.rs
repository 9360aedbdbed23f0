//! Which parts get memory, which wait, and which are discarded.

#![allow(clippy::unwrap_used)]

use bytes::Bytes;

use super::*;

const KIB: usize = 1024;
const PART_BYTES: u64 = 8 * KIB as u64;

fn buffer(length: usize) -> Bytes {
    vec![1; length].into()
}

/// Whether adding to `part` has to wait.
async fn waits(part: &mut PartBuffer, length: usize) -> bool {
    tokio::time::timeout(Duration::from_millis(20), part.push(buffer(length))).await.is_err()
}

#[tokio::test]
async fn a_part_keeps_no_more_memory_alive_than_it_has_reserved() {
    let (whole, mut part) = (buffer(1 << 20), UploadMemory::new(1 << 20).new_part(PART_BYTES));
    part.push(whole.slice(..100 * KIB)).await.unwrap();
    assert!(whole.is_unique());
}

#[tokio::test]
async fn released_memory_is_available_again() {
    let budget = UploadMemory::new(1 << 20);
    let mut part = budget.new_part(PART_BYTES);
    part.push(buffer(1 << 20)).await.unwrap();
    assert_eq!((part.len(), budget.free()), (1 << 20, 0));
    let (pieces, taken) = part.take().unwrap();
    assert_eq!((pieces.concat().len(), budget.free()), (1 << 20, 0));
    drop(taken);
    assert_eq!(budget.free(), 1 << 20);
}

#[tokio::test]
async fn one_part_may_exceed_the_budget_and_the_next_waits() {
    let budget = UploadMemory::new(4096);
    let (mut half, mut one, mut two) =
        (budget.new_part(PART_BYTES), budget.new_part(PART_BYTES), budget.new_part(PART_BYTES));
    half.push(buffer(4096)).await.unwrap();
    one.push(buffer(4096)).await.unwrap();
    one.push(buffer(100 * KIB)).await.unwrap();
    // More than the reserve has.
    assert!(waits(&mut two, KIB).await);
    drop(one);
    tokio::time::timeout(Duration::from_secs(5), two.push(buffer(KIB))).await.unwrap().unwrap();
}

#[tokio::test]
async fn parts_that_receive_nothing_are_discarded_if_others_wait() {
    let budget = UploadMemory::with_idle_limit(4096, Duration::from_millis(50));
    let mut slow: Vec<_> = (0..5).map(|_| budget.new_part(PART_BYTES)).collect();
    for part in &mut slow {
        part.push(buffer(KIB)).await.unwrap();
    }
    for _ in 0..3 {
        let mut part = budget.new_part(PART_BYTES);
        tokio::time::timeout(Duration::from_secs(5), part.push(buffer(4096))).await.unwrap().unwrap();
        assert_eq!(part.take().unwrap().0.len(), 1);
    }
    let mut evicted = 0;
    for mut part in slow {
        evicted += usize::from(part.push(buffer(1)).await.is_err());
    }
    assert_eq!(evicted, 5);
    assert_eq!(budget.free(), 4096);
}

#[tokio::test]
async fn empty_bytes_add_nothing_to_a_part() {
    let budget = UploadMemory::new(8192);
    let mut part = budget.new_part(PART_BYTES);
    part.push(buffer(0)).await.unwrap();
    assert_eq!((budget.free(), part.take().unwrap().0.len()), (8192, 0));
}

#[tokio::test]
async fn a_slow_part_stays_while_there_is_enough_memory() {
    let budget = UploadMemory::with_idle_limit(8192, Duration::from_millis(5));
    let mut slow = budget.new_part(PART_BYTES);
    slow.push(buffer(KIB)).await.unwrap();
    tokio::time::sleep(Duration::from_millis(30)).await;
    let mut other = budget.new_part(PART_BYTES);
    other.push(buffer(KIB)).await.unwrap();
    slow.push(buffer(KIB)).await.unwrap();
    assert_eq!(slow.take().unwrap().0.len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn many_writers_with_parts_larger_than_the_budget_all_finish() {
    let budget = UploadMemory::new(4096);
    let writers: Vec<_> = (0..50)
        .map(|_| {
            let budget = budget.clone();
            tokio::spawn(async move {
                for _ in 0..20 {
                    let mut part = budget.new_part(PART_BYTES);
                    for _ in 0..8 {
                        part.push(buffer(KIB)).await.unwrap();
                        tokio::task::yield_now().await;
                    }
                    drop(part.take().unwrap());
                }
            })
        })
        .collect();
    for writer in writers {
        tokio::time::timeout(Duration::from_secs(20), writer).await.unwrap().unwrap();
    }
    assert_eq!(budget.free(), 4096);
    assert!(crate::lock(&budget.shared.parts).is_empty());
}

#[tokio::test]
async fn a_part_that_has_waited_holds_only_its_length_while_it_is_sent() {
    let budget = UploadMemory::new(PART_BYTES);
    let [mut full, mut over_budget, mut small] = [(); 3].map(|()| budget.new_part(PART_BYTES));
    full.push(buffer(8 * KIB)).await.unwrap();
    over_budget.push(buffer(KIB)).await.unwrap();
    tokio::join!(biased; small.push(buffer(KIB)), async { drop(full) }).0.unwrap();
    assert_eq!(budget.free(), 0);
    let _sent = small.take().unwrap();
    assert_eq!(budget.free(), PART_BYTES - KIB as u64);
}

#[tokio::test(start_paused = true)]
async fn any_number_of_uploads_send_as_many_parts_at_once_as_fit_into_the_budget() {
    const PARTS_IN_BUDGET: u64 = 12;
    // All begin at once, so at first the budget is occupied by half-full parts.
    const MEASURED_SECONDS: std::ops::Range<u64> = 30..60;
    for uploads in [12, 20, 100, 1000] {
        let (budget, began) = (UploadMemory::new(PARTS_IN_BUDGET * PART_BYTES), tokio::time::Instant::now());
        let sent = AtomicU64::new(0);
        let upload = async || {
            while began.elapsed().as_secs() < MEASURED_SECONDS.end {
                let mut part = budget.new_part(PART_BYTES);
                for _ in 0..8 {
                    part.push(buffer(KIB)).await.unwrap();
                    tokio::time::sleep(Duration::from_millis(1)).await;
                }
                let _reserved = part.take().unwrap();
                tokio::time::sleep(Duration::from_secs(1)).await;
                sent.fetch_add(u64::from(MEASURED_SECONDS.contains(&began.elapsed().as_secs())), Ordering::Relaxed);
            }
        };
        futures::future::join_all((0..uploads).map(|_| upload())).await;
        let at_once = sent.into_inner() / (MEASURED_SECONDS.end - MEASURED_SECONDS.start);
        assert!((PARTS_IN_BUDGET - 1..=PARTS_IN_BUDGET + 1).contains(&at_once), "{uploads} uploads: {at_once}");
    }
}

/// Fills the budget, and the one part that may exceed it, with parts of one share. One more of them waits.
async fn flooded(share: Share) -> (UploadMemory, Vec<PartBuffer>) {
    const LARGE_PART_BYTES: usize = 8 << 20;
    let budget = UploadMemory::new(4 * LARGE_PART_BYTES as u64);
    let mut parts: Vec<_> = (0..6).map(|_| share.enter(|| budget.new_part(LARGE_PART_BYTES as u64))).collect();
    for part in &mut parts[..5] {
        part.push(buffer(LARGE_PART_BYTES)).await.unwrap();
    }
    assert!(waits(&mut parts[5], LARGE_PART_BYTES).await);
    (budget, parts)
}

#[tokio::test]
async fn a_small_object_does_not_wait_for_the_large_ones_of_any_share() {
    let (budget, _flood) = flooded(Share(1)).await;
    for share in [Share(1), Share(2)] {
        assert!(!waits(&mut share.enter(|| budget.new_part(8 << 20)), 200 * KIB).await);
    }
}

#[tokio::test]
async fn a_later_part_of_an_object_does_not_count_as_small() {
    let (_budget, flood) = flooded(Share(1)).await;
    assert!(waits(&mut flood[0].successor(), 200 * KIB).await);
}

#[tokio::test]
async fn freed_memory_goes_to_the_share_that_holds_the_least() {
    let (budget, mut flood) = flooded(Share(1)).await;
    let mut noisy = flood.pop().unwrap();
    let mut quiet = Share(2).enter(|| budget.new_part(8 << 20));

    tokio::select! {
        biased;
        _ = noisy.push(buffer(8 << 20)) => panic!("the share with four parts got a fifth"),
        (pushed, ()) = async { tokio::join!(biased; quiet.push(buffer(8 << 20)), async { drop(flood.remove(0)) }) } => pushed.unwrap(),
    }
}
