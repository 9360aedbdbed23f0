//! Many downloads: what they share, and what the memory tier keeps for later ones.

use std::sync::atomic::Ordering::Relaxed;

use futures::future::join_all;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::bucket::{content, segment};
use super::*;

#[tokio::test(start_paused = true)]
async fn concurrent_downloads_share_each_read_even_without_a_tier() {
    let world = World::new(options(0)).await;
    let blob = world.bucket.add(20 * MIB + 5);
    join_all((0..40).map(|_| world.pull(&blob))).await;
    assert_eq!((world.bucket.sent(), world.cache.traffic()), (blob.len(), Some((40 * blob.len(), blob.len()))));
}

#[tokio::test(start_paused = true)]
async fn cached_blobs_are_served_while_the_store_is_down() {
    let world = World::new(options(64)).await;
    let (cached, cold) = (world.bucket.add(9 * MIB), world.bucket.add(MIB));
    world.pull(&cached).await;
    world.bucket.is_down.store(true, Relaxed);
    world.pull(&cached).await;
    assert!(world.try_read(&cold, 0..1).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn stalled_clients_give_their_memory_to_others_and_continue_later() {
    let world = World::new(CacheOptions { read_ahead_bytes: 32 * CHUNK, ..options(0) }).await;
    let small = world.bucket.add(2 * MIB);
    let mut stalled = Vec::new();
    for _ in 0..100 {
        let blob = world.bucket.copy(&small);
        let mut stream = world.cache.read(blob.segments.clone(), 0..blob.len());
        stalled.push((stream.next().await.unwrap().unwrap(), stream));
    }
    let lent: usize = stalled.iter().map(|(piece, _)| piece.len()).filter(|length| *length == MIB).sum();
    assert_eq!(lent, 8 * MIB);

    let blob = world.bucket.add(100 * MIB);
    let serial =
        timed(BlobCache::disabled(world.bucket.clone()).read(blob.segments.clone(), 0..blob.len()).count()).await;
    assert!(timed(world.pull(&blob)).await < serial);
    let finish = async |(first, mut stream): (Bytes, BoxStream<'static, Result<Bytes, ReadError>>)| {
        let mut all = first.to_vec();
        while let Some(piece) = stream.next().await {
            all.extend_from_slice(&piece.unwrap());
        }
        assert!(all == small.content);
    };
    join_all(stalled.into_iter().map(finish)).await;
}

#[tokio::test(start_paused = true)]
async fn a_download_that_waits_for_memory_gives_up_its_later_chunks() {
    let world = World::new(CacheOptions { read_ahead_bytes: CHUNK, ..options(0) }).await;
    let blob = world.bucket.add(2 * MIB);
    let (second_chunk, ()) = tokio::join!(biased; world.try_read(&blob, CHUNK..2 * CHUNK), world.pull(&blob));
    second_chunk.unwrap();
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 40, rng_seed: RngSeed::Fixed(60), ..ProptestConfig::default() })]

    #[test]
    fn every_download_ends_however_short_the_memory_is(
        // The blob, the first chunk, and in milliseconds the start and the pauses.
        clients in prop::collection::vec((0..2_usize, 0..8_u64, 0..200_u64, prop_oneof![Just(0), 0..400_u64]), 2..10),
        memory in prop_oneof![Just(0), Just(4_u64)],
        budget in 1..12_u64,
    ) {
        tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap().block_on(async {
            let world = World::new(CacheOptions { read_ahead_bytes: budget * CHUNK, ..options(memory) }).await;
            let first = world.bucket.add(8 * MIB);
            let blobs = [world.bucket.copy(&first), first];
            let download = async |(blob, chunk, start, pause): (usize, u64, u64, u64)| {
                tokio::time::sleep(Duration::from_millis(start)).await;
                world.try_read_with_pauses(&blobs[blob], chunk * CHUNK..8 * CHUNK, Duration::from_millis(pause)).await.unwrap();
            };
            join_all(clients.into_iter().map(download)).await;
        });
    }
}

#[tokio::test(start_paused = true)]
async fn downloads_fetch_no_more_than_the_budget_at_once_and_share_it_evenly() {
    let world = World::new(CacheOptions { read_ahead_bytes: 32 * CHUNK, ..options(0) }).await;
    let first = world.bucket.add(48 * MIB);
    let blobs: Vec<_> = (0..6).map(|_| world.bucket.copy(&first)).collect();
    let watching = async {
        loop {
            assert!(world.bucket.sent() - world.metrics.sent.get() <= 24 * CHUNK);
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    let times = tokio::select! {
        times = join_all(blobs.iter().map(|blob| timed(world.pull(blob)))) => times,
        never = watching => never,
    };
    assert!(*times.iter().max().unwrap() < *times.iter().min().unwrap() * 3 / 2, "{times:?}");
}

#[tokio::test(start_paused = true)]
async fn a_huge_blob_does_not_evict_what_is_used_however_often_it_is_pulled() {
    for huge_chunks in [20, 30, 100] {
        let world = World::new(options(32)).await;
        let (base, huge) = (world.bucket.add(10 * MIB), world.bucket.add(huge_chunks * MIB));
        world.pull(&base).await;
        world.pull(&base).await;
        for _ in 0..4 {
            let late = async {
                tokio::time::sleep(Duration::from_millis(100)).await;
                world.pull(&huge).await;
            };
            tokio::join!(world.pull(&huge), late);
        }
        assert_eq!(world.cost(&base).await, 0, "after {huge_chunks} chunks");
        assert!(world.metrics.memory_bytes.get() <= 32 << 20);
    }
}

#[tokio::test(start_paused = true)]
async fn what_is_written_is_cached_and_listed_only_when_it_is_complete() {
    let world = World::new(options(64)).await;
    let (key, content) = (world.bucket.new_key(), content(1, 3 * MIB + 9));
    let mut writer = world.cache.create(&key, Origin::Push).await.unwrap();
    for piece in content.chunks(700_001) {
        writer.write(content.slice_ref(piece)).await.unwrap();
    }
    assert!(world.cache.objects().is_empty());
    writer.finish().await.unwrap();
    assert_eq!(world.cache.objects(), HashSet::from([key.clone()]));
    let blob = Blob { segments: vec![segment(SegmentLocation::Object(key), &content)], content };
    assert_eq!(world.cost(&blob).await, 0);

    let written = lock(&world.bucket.written).clone();
    let lengths: Vec<_> = written.iter().map(Bytes::len).collect();
    assert_eq!(lengths, [0, MIB, 0, MIB, 0, 0, MIB, 0, 9], "the store sees that the source is not idle");
    let cached = world.cache.read(blob.segments, 0..CHUNK).next().await.unwrap().unwrap();
    assert_eq!(cached.as_ptr(), written[1].as_ptr(), "the store and the cache share the memory");
}

#[tokio::test(start_paused = true)]
async fn a_wrong_chunk_in_memory_is_replaced_from_the_store() {
    let world = World::new(options(64)).await;
    let blob = world.bucket.add(2 * MIB);
    let id = ChunkId { key: Arc::new(blob.key()), number: 1 };
    world.cache.shared.as_ref().unwrap().keep_in_memory(id, content(99, MIB), BlobSize::Unknown);
    assert_eq!((world.cost(&blob).await, world.cost(&blob).await), (blob.len(), 0));
    assert_eq!(world.metrics.damaged.get(), 1);
}
