//! A damaged index on a directory names the command that brings it back, and that command loses nothing that was archived.

use std::fs;
use std::path::{Path, PathBuf};

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

use crate::support::archive::{LARGE, run_advice, wait_until_archived};
use crate::support::cli::cli;
use crate::support::server::{Options, Server};
use crate::support::wait::eventually;

/// The files below a directory, in a fixed order.
pub fn files(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().map(|entry| entry.unwrap().path());
    let mut found: Vec<_> = entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect();
    found.sort();
    found
}

/// The files of the index in a data directory, without the archive that a store in the same directory has there.
pub fn index_files(data: &Path) -> Vec<PathBuf> {
    let is_archived = |file: &PathBuf| file.parent().is_some_and(|parent| parent.ends_with("snapshots"));
    let archive = files(&data.join("index")).into_iter().find(is_archived);
    let archive = archive.and_then(|snapshot| snapshot.ancestors().nth(3).map(Path::to_owned));
    let is_of_index = |file: &PathBuf| file.is_file() && archive.as_ref().is_none_or(|it| !file.starts_with(it));
    files(&data.join("index")).into_iter().filter(is_of_index).collect()
}

/// Deletes a file, cuts it off, or overwrites up to 512 of its bytes. Returns which.
pub fn damage(file: &Path, random: &mut SmallRng) -> String {
    let mut content = fs::read(file).unwrap();
    // Journals end with the zeros of their allocation.
    let used = content.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    let at = random.random_range(0..used.max(1));
    let what = match random.random_range(0..3) {
        0 => {
            fs::remove_file(file).unwrap();
            return format!("{} is deleted", file.display());
        }
        1 => {
            content.truncate(at);
            "cut off"
        }
        _ => {
            random.fill(&mut content[at.min(used)..used.min(at + 512)]);
            "overwritten"
        }
    };
    fs::write(file, content).unwrap();
    format!("{} is {what} at byte {at}", file.display())
}

/// Starts a registry as its administrator would: if it refuses or stops, with the command that it names. `paths` are read to make it
/// find damage that does not prevent the start.
pub async fn start_or_restore(options: &Options, paths: &[String]) -> Result<Server, String> {
    let log = match Server::try_start(options.clone()) {
        Ok(server) if answers(&server, paths).await => return Ok(server),
        Ok(server) => {
            eventually("the process stops", async || server.log().contains("the index stopped")).await;
            server.log()
        }
        Err(log) => log,
    };
    run_advice(&log, options.binary.as_deref().unwrap_or(env!("CARGO_BIN_EXE_roadstead"))).await?;
    Server::try_start(options.clone())
}

async fn answers(server: &Server, paths: &[String]) -> bool {
    for path in paths {
        let answer = server.client().request("GET", path).try_send().await;
        if !answer.is_ok_and(|answer| !answer.status.is_server_error()) {
            return false;
        }
    }
    true
}

#[tokio::test(flavor = "multi_thread")]
async fn with_the_defaults_no_single_file_of_the_index_can_lose_an_image() {
    let mut original = Server::start().await;
    original.client().push_image("a", "large", &LARGE.repeat(1000)).await;
    cli(&original, "index snapshot", "").unwrap();
    original.client().push_image("a", "small", LARGE).await;
    assert!(original.terminate().await.success());
    let paths = ["large", "small"].map(|tag| format!("/v2/a/manifests/{tag}"));

    let mut random = SmallRng::seed_from_u64(1);
    let rounds = if std::env::var_os("TORTURE").is_some() { 10 } else { 1 };
    let all = index_files(original.data());
    assert!(all.len() > 10, "{all:?}");
    for file in std::iter::repeat_n(&all, rounds).flatten() {
        let copy = tempfile::tempdir().unwrap();
        let copied = std::process::Command::new("cp").arg("-aT").args([original.data(), copy.path()]).status();
        assert!(copied.unwrap().success());
        let fault = damage(&copy.path().join(file.strip_prefix(original.data()).unwrap()), &mut random);

        let options = Options { data: Some(copy.path().to_owned()), ..Options::default() };
        let server = start_or_restore(&options, &paths).await.unwrap_or_else(|error| panic!("{fault}: {error}"));
        for path in &paths {
            assert_eq!(server.client().get(path).await.status, 200, "{fault}: {path}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_in_a_directory_of_its_own_outlives_the_volume_of_the_index() {
    let store = tempfile::tempdir().unwrap();
    let options = Options::set(&[&format!("storage.directory={}", store.path().display()), "archive.seconds=1"]);
    let mut server = Server::with(options.clone()).await;
    server.client().push_image("a", "latest", &LARGE.repeat(1000)).await;
    wait_until_archived(&server).await;
    server.kill();

    let empty = tempfile::tempdir().unwrap();
    let server = start_or_restore(&Options { data: Some(empty.path().to_owned()), ..options }, &[]).await.unwrap();
    server.client().get("/v2/a/manifests/latest").await.expect(200);
}

#[tokio::test(flavor = "multi_thread")]
async fn without_an_archive_no_command_is_promised() {
    let options = Options::set(&["archive.enabled=false"]);
    let mut server = Server::with(options.clone()).await;
    server.client().push_image("a", "latest", LARGE).await;
    server.terminate().await;
    fs::remove_dir_all(server.data().join("index/log")).unwrap();

    let log = Server::try_start(Options { data: Some(server.data().to_owned()), ..options }).unwrap_err();
    assert!(log.contains("the store contains no archive") && !log.contains("--take-over"), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_that_is_later_than_the_archive_is_restored_instead() {
    let mut archived = Server::start().await;
    archived.terminate().await;
    let options = Options { data: Some(archived.data().to_owned()), ..Options::set(&["archive.enabled=false"]) };
    let mut server = Server::with(options.clone()).await;
    server.client().push_image("a", "later", LARGE).await;
    cli(&server, "backup now", "").unwrap();
    server.terminate().await;

    fs::remove_dir_all(server.data().join("index/log")).unwrap();
    let server = start_or_restore(&options, &[]).await.unwrap();
    server.client().get("/v2/a/manifests/later").await.expect(200);
}
