//! The disk of the cache.

use std::path::Path;

use super::*;

fn with_cache(cache: Value) -> Registry {
    let mut registry = s3();
    registry.spec.cache = serde_json::from_value(cache).unwrap();
    registry
}

/// The volume of the pods that serve clients, and how much of it they fill.
fn disk(cache: Value) -> Option<(Value, u64)> {
    let (_, template) = workloads(&with_cache(cache)).into_iter().find(|(name, _)| name == "r").unwrap();
    let config = load::load(&load::Sources { environment: variables(&template), ..load::Sources::default() }).unwrap();
    assert_eq!(check(&config), Vec::<String>::new());
    let spec = template.spec.unwrap();
    let volume = spec.volumes.unwrap().into_iter().find(|volume| volume.name == "cache");
    let mount = spec.containers[0].volume_mounts.iter().flatten().find(|mount| mount.name == "cache");
    let disk = config.cache.disk(Path::new("data"), true);
    assert_eq!(
        disk.as_ref().map(|(directory, _)| directory.as_path()),
        mount.map(|mount| Path::new(&mount.mount_path))
    );
    assert_eq!(volume.is_some(), disk.is_some());
    Some((json!(volume?), disk?.1))
}

#[test]
fn the_cache_fills_four_fifths_of_a_volume_of_its_own() {
    let empty_dir = |size| json!({ "name": "cache", "emptyDir": { "sizeLimit": size } });
    assert_eq!(disk(json!(null)), Some((empty_dir("10Gi"), 8 << 30)));
    assert_eq!(disk(json!({ "size": "500MiB" })), Some((empty_dir("500Mi"), 400 << 20)));
    assert_eq!((disk(json!({ "size": "0" })), disk(json!({ "size": 0 }))), (None, None));
    let (volume, bytes) = disk(json!({ "size": "500Gi", "volume": { "storageClassName": "nvme" } })).unwrap();
    let claim = &volume["ephemeral"]["volumeClaimTemplate"]["spec"];
    assert_eq!(
        (&claim["storageClassName"], &claim["resources"]["requests"]["storage"]),
        (&json!("nvme"), &json!("500Gi"))
    );
    assert_eq!(bytes, 400 << 30);
}

#[test]
fn an_empty_dir_stays_below_the_limit_that_the_pod_gets() {
    assert!(disk(json!({ "size": "500Gi" })).unwrap().1 < POD_STORAGE_LIMIT / 5 * 4);
}

#[test]
fn the_cache_changes_nothing_for_the_index() {
    assert_eq!(index_template_hash(&with_cache(json!({ "size": "1Gi" }))), index_template_hash(&s3()));
}
