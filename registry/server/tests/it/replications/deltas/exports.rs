//! Deltas across an air gap.

use std::fs;
use std::path::Path;

use super::super::air_gaps::run;
use super::*;

const SINCE: &str = "--since roadstead-receipt.json";

fn blob_bytes(export: &Path) -> u64 {
    fs::read_dir(export.join("blobs/sha256")).unwrap().map(|file| file.unwrap().metadata().unwrap().len()).sum()
}

fn read_json(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

/// Two registries that have the first build, of which the outer one also has the second.
async fn two_sides(root: &Path, import: &str) -> (Server, Server, Digest) {
    let (outside, inside) = tokio::join!(site(&[]), site(&[]));
    push(&outside, "app:1", &[&layer(1, 1)]).await;
    run(&outside, root, "export first").unwrap();
    run(&inside, root, import).unwrap();
    let image = push(&outside, "app:1", &[&layer(1, 2)]).await;
    (outside, inside, image)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_later_export_has_only_the_changes_of_a_layer_and_the_import_restores_its_digest() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let (outside, inside, image) = two_sides(root, "import first --into in").await;

    assert_has(&run(&outside, root, &format!("export second {SINCE}")).unwrap(), &["deltas: sent "]);
    assert!(blob_bytes(&root.join("second")) < LAYER_BYTES / 25);
    assert_eq!(read_json(&root.join("second/roadstead.json"))["version"], 2, "older programs must refuse it");

    assert_has(&run(&inside, root, "import second --into in").unwrap(), &["1 copied", "deltas: sent "]);
    assert_eq!(digest(&inside, "in/app", "1").await, Some(image));
    assert!(has_layer(&inside, "in/app", &layer(1, 2)).await);
    assert_eq!(read_json(&root.join("roadstead-receipt.json"))["version"], 1, "older programs can read a receipt");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_image_that_is_promoted_to_a_new_repository_still_travels_as_a_delta() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let (outside, inside, _) = two_sides(root, "import first").await;
    cli(&outside, "promote app:1 prod:1", "").unwrap();

    run(&outside, root, &format!("export second {SINCE}")).unwrap();
    assert!(blob_bytes(&root.join("second")) < LAYER_BYTES / 25);
    run(&inside, root, "import second --repository prod").unwrap();
    assert!(has_layer(&inside, "prod", &layer(1, 2)).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn layers_are_whole_for_other_tools_and_for_a_side_that_does_not_say_that_it_reads_deltas() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let (outside, _inside, _) = two_sides(root, "import first").await;

    for (name, options) in [("plain", format!("{SINCE} --no-deltas")), ("unknown", "--since first".to_owned())] {
        run(&outside, root, &format!("export {name} {options}")).unwrap();
        assert!(root.join(name).join("blobs/sha256").join(Digest::of(&layer(1, 2)).hex()).exists(), "{name}");
        assert_eq!(read_json(&root.join(name).join("roadstead.json"))["version"], 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_base_is_named_and_moves_no_tag_and_the_next_export_repairs_it() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let (outside, _inside, image) = two_sides(root, "import first").await;
    push(&outside, "other:1", &[b"other"]).await;
    run(&outside, root, &format!("export second {SINCE}")).unwrap();

    let rebuilt = site(&[]).await;
    rebuilt.client().push_blob("app", b"{}").await;
    let base = format!("app@{}", Digest::of(&layer(1, 1)));
    assert_has(&run(&rebuilt, root, "import second").unwrap_err(), &[&base, "export again"]);
    assert_eq!(inventory(&rebuilt).await, serde_json::json!([]));

    run(&outside, root, &format!("export repair {SINCE}")).unwrap();
    run(&rebuilt, root, "import repair").unwrap();
    assert_eq!(digest(&rebuilt, "app", "1").await, Some(image));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delta_that_is_larger_than_a_volume_is_cut_into_parts() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let (outside, inside) = tokio::join!(site(&[]), site(&[]));
    let first = noise(1, 3 << 20);
    let second = [first.clone(), noise(2, 3 << 19)].concat();

    push(&outside, "app:1", &[&first]).await;
    run(&outside, root, "export first").unwrap();
    run(&inside, root, "import first").unwrap();
    push(&outside, "app:2", &[&second]).await;
    assert_has(&run(&outside, root, &format!("export second {SINCE} --volume-size 1Mi")).unwrap(), &["2 volumes"]);
    run(&inside, root, "import second").unwrap();
    assert!(has_layer(&inside, "app", &second).await);
}
