//! The disk tier: whatever happens to its files costs only time.

use std::fs;
use std::path::{Path, PathBuf};

use super::bucket::{content, segment};
use super::*;

fn on_disk(directory: &Path, chunks: u64) -> CacheOptions {
    let disk = DiskOptions { directory: directory.into(), max_bytes: chunks * CHUNK, min_free_percent: 0, index: None };
    CacheOptions { disk: Some(disk), ..options(0) }
}

fn files(directory: &Path) -> Vec<PathBuf> {
    fs::read_dir(directory.join("chunks")).into_iter().flatten().map(|entry| entry.unwrap().path()).collect()
}

fn bytes(directory: &Path) -> u64 {
    files(directory).iter().filter_map(|file| file.metadata().ok()).map(|file| file.len()).sum()
}

/// Waits until the disk has exactly this blob.
async fn written(world: &World, directory: &Path, blob: &Blob) {
    let counted = || world.metrics.disk_bytes.get() as u64 > blob.len();
    until("the blob is on the disk", || bytes(directory) == blob.len() && counted()).await;
}

/// Closes the cache, and waits until its directory is free.
async fn close(world: World, directory: &Path) -> Arc<Bucket> {
    drop(world.cache);
    until("the directory is free", || fs::File::open(directory.join("chunks")).unwrap().try_lock().is_ok()).await;
    world.bucket
}

#[tokio::test]
async fn the_disk_is_used_again_after_a_restart_and_torn_or_changed_files_are_replaced() {
    let directory = tempfile::tempdir().unwrap();
    let world = World::new(on_disk(directory.path(), 64)).await;
    let blob = world.bucket.add(6 * MIB);
    world.pull(&blob).await;
    written(&world, directory.path(), &blob).await;
    let bucket = close(world, directory.path()).await;

    let files = files(directory.path());
    let mut changed = fs::read(&files[0]).unwrap();
    changed[1000] ^= 0x10;
    fs::write(&files[0], changed).unwrap();
    fs::write(&files[1], b"").unwrap();
    fs::File::options().write(true).open(&files[2]).unwrap().set_len(CHUNK / 2).unwrap();
    let world = World::on(bucket, on_disk(directory.path(), 64)).await;
    until("the files are listed", || world.metrics.disk_bytes.get() > 0).await;
    world.pull(&blob).await;
    assert_eq!((world.metrics.damaged.get(), world.metrics.fetched.get() / CHUNK), (3, 3));
    written(&world, directory.path(), &blob).await;
    assert_eq!(world.cost(&blob).await, 0);
}

#[tokio::test]
async fn a_small_object_gets_its_file_when_a_client_pulls_it() {
    let directory = tempfile::tempdir().unwrap();
    let world = World::new(CacheOptions { memory_bytes: 16 * CHUNK, ..on_disk(directory.path(), 64) }).await;
    let write = async |origin, length| {
        let (key, content) = (world.bucket.new_key(), content(1, length));
        let mut writer = world.cache.create(&key, origin).await.unwrap();
        writer.write(content.clone()).await.unwrap();
        writer.finish().await.unwrap();
        Blob { segments: vec![segment(SegmentLocation::Object(key), &content)], content }
    };
    let small = write(Origin::Push, 1000).await;
    let others = write(Origin::Mirror, 2000).await.len() + write(Origin::Push, MIB + 4000).await.len();
    // Files are written in order, so the first object would have its file by now.
    until("the others are on the disk", || bytes(directory.path()) == others).await;
    assert_eq!(world.cost(&small).await, 0);
    until("all are on the disk", || bytes(directory.path()) == others + small.len()).await;
}

#[tokio::test]
async fn the_chunks_of_a_large_blob_are_intact_on_the_disk() {
    // They bypass the page cache, except the short one at the end.
    let directory = tempfile::tempdir().unwrap();
    let world = World::new(on_disk(directory.path(), 64)).await;
    let blob = world.bucket.add(131 * MIB + 77);
    let end = 128 * CHUNK..blob.len();
    world.try_read(&blob, end.clone()).await.unwrap();
    until("the chunks are on the disk", || bytes(directory.path()) == 3 * CHUNK + 77).await;

    let world = World::on(close(world, directory.path()).await, on_disk(directory.path(), 64)).await;
    until("the files are listed", || world.metrics.disk_bytes.get() > 0).await;
    world.try_read(&blob, end).await.unwrap();
    assert_eq!((world.metrics.damaged.get(), world.metrics.fetched.get()), (0, 0));
}

/// A cache in simulated time whose disk stands still at the first chunk of the blob, until the returned pipe is read.
async fn with_a_stalled_disk(directory: &Path, chunks: usize) -> (World, Blob, PathBuf) {
    let world = World::new(on_disk(directory, 256)).await;
    let blob = world.bucket.add(chunks * MIB);
    let pipe = directory.join(format!("chunks/{}.0.chunk", blob.key().0.replace('/', "+")));
    rustix::fs::mkfifoat(rustix::fs::CWD, &pipe, rustix::fs::Mode::RWXU).unwrap();
    tokio::time::pause();
    (world, blob, pipe)
}

#[tokio::test]
async fn a_disk_that_stalls_for_a_moment_gets_all_chunks() {
    let directory = tempfile::tempdir().unwrap();
    let (world, blob, pipe) = with_a_stalled_disk(directory.path(), 48).await;
    world.pull(&blob).await;
    tokio::time::sleep(Duration::from_millis(300)).await;
    // Simulated time stands still while a blocking task runs.
    let path = directory.path().to_owned();
    let count_files = move || {
        fs::read(pipe).unwrap();
        let began = std::time::Instant::now();
        while files(&path).len() < 48 && began.elapsed() < Duration::from_secs(30) {
            std::thread::sleep(Duration::from_millis(5));
        }
        files(&path).len()
    };
    assert_eq!(tokio::task::spawn_blocking(count_files).await.unwrap(), 48);
}

#[tokio::test]
async fn a_disk_that_hangs_delays_downloads_only_once() {
    let directory = tempfile::tempdir().unwrap();
    let (world, blob, _pipe) = with_a_stalled_disk(directory.path(), 128).await;
    assert!(timed(world.pull(&blob)).await < Duration::from_secs(2));
    assert!(timed(world.pull(&world.bucket.add(128 * MIB))).await < Duration::from_secs(1));
}

#[tokio::test]
async fn a_directory_that_vanishes_is_filled_again() {
    let directory = tempfile::tempdir().unwrap();
    let cache = directory.path().join("cache");
    let world = World::new(on_disk(&cache, 64)).await;
    let blob = world.bucket.add(5 * MIB);
    world.pull(&blob).await;
    written(&world, &cache, &blob).await;
    fs::remove_dir_all(&cache).unwrap();
    let filled = async {
        while world.cost(&blob).await > 0 || bytes(&cache) < blob.len() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_mins(1), filled).await.unwrap();
    assert!(world.metrics.disk_errors.get() > 0);
}

#[tokio::test]
async fn a_directory_that_is_unusable_taken_or_full_fails_no_download() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name| directory.path().join(name);
    fs::write(path("file"), b"").unwrap();
    let _other = World::new(on_disk(&path("taken"), 64)).await;
    let (mut full, mut next_to_an_index) = (on_disk(&path("full"), 64), on_disk(&path("shared"), 64));
    full.disk.as_mut().unwrap().min_free_percent = 100;
    next_to_an_index.disk.as_mut().unwrap().index =
        Some(IndexReserve { directory: directory.path().into(), bytes: u64::MAX });
    for options in [on_disk(&path("file"), 64), on_disk(&path("taken"), 64), full, next_to_an_index] {
        let (directory, world) = (options.disk.clone().unwrap().directory, World::new(options).await);
        let blob = world.bucket.add(5 * MIB);
        world.pull(&blob).await;
        until("the failure is counted", || world.metrics.disk_errors.get() > 0).await;
        world.pull(&blob).await;
        assert_eq!(bytes(&directory), 0);
    }
}

#[tokio::test]
async fn no_space_is_left_free_for_an_index_on_another_volume() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = on_disk(directory.path(), 64);
    options.disk.as_mut().unwrap().index = Some(IndexReserve { directory: "/dev".into(), bytes: u64::MAX });
    let world = World::new(options).await;
    let blob = world.bucket.add(5 * MIB);
    world.pull(&blob).await;
    written(&world, directory.path(), &blob).await;
}

#[tokio::test]
async fn the_files_stay_within_their_limit_also_when_it_is_lowered_and_other_files_stay() {
    let directory = tempfile::tempdir().unwrap();
    let world = World::new(on_disk(directory.path(), 16)).await;
    world.pull(&world.bucket.add(40 * MIB)).await;
    let bucket = close(world, directory.path()).await;
    assert!((12 * CHUNK..=16 * CHUNK).contains(&bytes(directory.path())));
    let foreign = directory.path().join("chunks/notes.txt");
    fs::write(&foreign, b"").unwrap();
    let _world = World::on(bucket, on_disk(directory.path(), 8)).await;
    until("the files fit", || bytes(directory.path()) <= 8 * CHUNK).await;
    assert!(foreign.exists());
}

#[tokio::test]
async fn a_purged_object_leaves_both_tiers_and_others_stay() {
    let directory = tempfile::tempdir().unwrap();
    let world = World::new(CacheOptions { memory_bytes: 64 * CHUNK, ..on_disk(directory.path(), 64) }).await;
    let (deleted, kept) = (world.bucket.add(3 * MIB), world.bucket.add(2 * MIB));
    tokio::join!(world.pull(&deleted), world.pull(&kept));
    until("both are on the disk", || bytes(directory.path()) == 5 * CHUNK).await;
    world.cache.purge(&HashSet::from([deleted.key()]));
    written(&world, directory.path(), &kept).await;
    assert_eq!(world.cache.objects(), HashSet::from([kept.key()]));
    assert_eq!(world.cost(&kept).await, 0);
}
