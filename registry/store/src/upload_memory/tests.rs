//! Which parts get memory, which wait, and which are discarded.

#![allow(clippy::unwrap_used)]

use bytes::Bytes;

use super::*;

const KIB: usize = 1024;

fn buffer(length: usize) -> Bytes {
    vec![1; length].into()
}

/// Whether adding to `part` has to wait.
async fn waits(part: &mut PartBuffer, length: usize) -> bool {
    tokio::time::timeout(Duration::from_millis(20), part.push(buffer(length))).await.is_err()
}

#[tokio::test]
async fn a_part_keeps_no_more_memory_alive_than_it_has_reserved() {
    let (whole, mut part) = (buffer(1 << 20), UploadMemory::new(1 << 20).new_part());
    part.push(whole.slice(..100 * KIB)).await.unwrap();
    assert!(whole.is_unique());
}

#[tokio::test]
async fn released_memory_is_available_again() {
    let budget = UploadMemory::new(1 << 20);
    let mut part = budget.new_part();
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
    let (mut half, mut one, mut two) = (budget.new_part(), budget.new_part(), budget.new_part());
    half.push(buffer(4096)).await.unwrap();
    one.push(buffer(4096)).await.unwrap();
    one.push(buffer(100 * KIB)).await.unwrap();
    assert!(waits(&mut two, 1).await);
    drop(one);
    tokio::time::timeout(Duration::from_secs(5), two.push(buffer(1))).await.unwrap().unwrap();
}

#[tokio::test]
async fn parts_that_receive_nothing_are_discarded_if_others_wait() {
    let budget = UploadMemory::with_idle_limit(4096, Duration::from_millis(50));
    let mut slow: Vec<_> = (0..5).map(|_| budget.new_part()).collect();
    for part in &mut slow {
        part.push(buffer(KIB)).await.unwrap();
    }
    for _ in 0..3 {
        let mut part = budget.new_part();
        tokio::time::timeout(Duration::from_secs(5), part.push(buffer(4096))).await.unwrap().unwrap();
        assert_eq!(part.take().unwrap().0.len(), 1);
    }
    let mut evicted = 0;
    for mut part in slow {
        evicted += usize::from(part.push(buffer(1)).await.is_err());
    }
    assert!((1..=5).contains(&evicted), "{evicted}");
    assert_eq!(budget.free(), 4096);
}

#[tokio::test]
async fn a_slow_part_stays_while_there_is_enough_memory() {
    let budget = UploadMemory::with_idle_limit(8192, Duration::from_millis(5));
    let mut slow = budget.new_part();
    slow.push(buffer(KIB)).await.unwrap();
    tokio::time::sleep(Duration::from_millis(30)).await;
    let mut other = budget.new_part();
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
                    let mut part = budget.new_part();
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
    assert!(budget.parts().is_empty());
}
