//! Exports and their imports. In `tests/clients/moving`, skopeo reads one.

use std::fs;
use std::path::Path;

use super::*;
use crate::support::cli::finish;
use crate::support::server::roadstead;

pub fn run(server: &Server, directory: &Path, words: &str) -> Result<String, String> {
    let mut command = roadstead();
    command.current_dir(directory).args(words.split(' ')).args(["--url", server.url()]);
    let output = finish(command, b"");
    if output.code == Some(0) { Ok(output.text) } else { Err(output.text) }
}

#[tokio::test]
async fn a_missing_or_damaged_volume_changes_nothing_and_all_of_them_bring_everything() {
    let ((outside, inside), root) = (tokio::join!(site(&[]), site(&[])), tempfile::tempdir().unwrap());
    let (root, large) = (root.path(), "0123456".repeat(350_000));
    outside.client().push_image("app", "1", &large).await;
    sign(&outside, "app", &large).await;
    assert_has(&run(&outside, root, "export disk --volume-size 1Mi").unwrap(), &["1 tag", "3 volumes"]);
    assert_has(&run(&outside, root, "export disk").unwrap_err(), &["not empty"]);
    assert_has(
        &run(&inside, root, "import disk/volume-1 disk/volume-3 disk/volume-3").unwrap_err(),
        &["volume 2 of 3 is missing"],
    );
    let part = fs::read_dir(root.join("disk/volume-2/blobs/sha256")).unwrap().next().unwrap().unwrap().path();
    for (file, old, new) in [(part, "0", "1"), (root.join("disk/volume-1/roadstead.json"), "app", "ape")] {
        let right = fs::read_to_string(&file).unwrap();
        fs::write(&file, right.replacen(old, new, 1)).unwrap();
        assert_has(&run(&inside, root, "import disk").unwrap_err(), &["is damaged", "export again"]);
        fs::write(file, right).unwrap();
    }
    assert_eq!(inventory(&inside).await, serde_json::json!([]));
    assert_has(&run(&inside, root, "import disk").unwrap(), &["1 copied"]);
    assert_has(&run(&inside, root, "import disk").unwrap(), &["1 equal, 0 copied"]);
    assert_eq!(inventory(&inside).await, inventory(&outside).await);
}

#[tokio::test]
async fn a_later_export_has_only_what_is_new_and_an_older_one_or_a_gap_moves_no_tag() {
    let ((outside, inside), root) = (tokio::join!(site(&[]), site(&[])), tempfile::tempdir().unwrap());
    let root = root.path();
    for tag in ["moved", "deleted", "theirs"] {
        outside.client().push_image("app", tag, "one").await;
    }
    outside.client().push_image("gone", "1", "gone").await;
    run(&outside, root, "export first").unwrap();
    cli(&outside, "image delete gone:1 --yes", "").unwrap();
    let (moved, promoted) = (
        outside.client().push_image("app", "moved", "two").await,
        outside.client().push_image("prod", "1", "one").await,
    );
    outside.client().delete("/v2/app/manifests/deleted").await.expect(202);
    run(&outside, root, "export second --since first").unwrap();
    assert_eq!(fs::read_dir(root.join("second/blobs/sha256")).unwrap().count(), 3, "two manifests and a layer");

    assert_has(&run(&inside, root, "import second").unwrap_err(), &["--since roadstead-receipt.json"]);
    assert_eq!(inventory(&inside).await, serde_json::json!([]));
    run(&outside, root, "export repair --since roadstead-receipt.json").unwrap();
    assert_has(&run(&inside, root, "import repair --into repaired").unwrap(), &["3 copied"]);

    run(&inside, root, "import first").unwrap();
    let own = inside.client().push_image("app", "theirs", "own").await;
    inside.client().push_image("app", "own", "own").await;
    assert_has(
        &run(&inside, root, "import second --deletions follow").unwrap_err(),
        &[
            "2 copied",
            "2 in conflict",
            "has deleted this repository",
            "deleted 1 tag",
            "not moved 1 tag",
            "--overwrite",
        ],
    );
    assert_has(&run(&inside, root, "import first").unwrap_err(), &["has a newer export"]);
    for (name, tag, expected) in [
        ("app", "moved", Some(moved)),
        ("prod", "1", Some(promoted)),
        ("app", "deleted", None),
        ("app", "theirs", Some(own)),
        ("app", "own", Some(own)),
    ] {
        assert_eq!(digest(&inside, name, tag).await, expected, "{tag}");
    }

    // The repository that has vanished is still a conflict, but no failure.
    assert_has(
        &run(&inside, root, "import second --deletions follow --overwrite").unwrap(),
        &["1 copied, 0 missing, 1 in conflict"],
    );
    assert_eq!(
        [digest(&inside, "app", "theirs").await, digest(&inside, "app", "own").await],
        [Some(promoted), Some(own)]
    );
}

#[tokio::test]
async fn an_interrupted_export_goes_on_at_its_last_byte_and_is_not_imported_before() {
    let (server, root, large) = (site(&[]).await, tempfile::tempdir().unwrap(), "0123456".repeat(300_000));
    server.client().push_image("app", "1", &large).await;
    let files = root.path().join("disk/unfinished-export/blobs/sha256");
    fs::create_dir_all(&files).unwrap();
    fs::write(files.join(Digest::of(large.as_bytes()).hex()), &large[..2_000_000]).unwrap();
    fs::write(files.join(Digest::of(b"{}").hex()), "wrong").unwrap();
    assert_has(&run(&server, root.path(), "import disk").unwrap_err(), &["interrupted"]);
    run(&server, root.path(), "export disk").unwrap();
    assert!(server.metric("roadstead_sent_bytes_total").await.unwrap() < 200_000.0);
    assert_has(&run(&server, root.path(), "import disk --into again").unwrap(), &["1 copied"]);
}
