//! `/readyz` reports whether a process should get requests, and which dependency is unavailable.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use roadstead::process::readiness::{Dependencies, IndexDependency, Readiness};
use roadstead_core::listener::drain::Drain;
use roadstead_store::s3::S3;
use roadstead_store::upload_memory::UploadMemory;

use crate::support::Registry;
use crate::support::s3::{FakeS3, Versitygw};
use crate::support::server::{Options, Server};

fn readiness(registry: &Registry) -> Readiness {
    with(registry, Drain::new())
}

fn with(registry: &Registry, drain: Drain) -> Readiness {
    let readiness = Readiness::new(drain);
    readiness.set_started(Dependencies {
        index: IndexDependency::Index(registry.index.clone()),
        store: Arc::new(registry.store.clone()),
        volume: Some((std::env::temp_dir(), 0)),
    });
    readiness
}

async fn report(readiness: &Readiness) -> (bool, serde_json::Value) {
    let report = readiness.check().await;
    (report.ready(), serde_json::to_value(&report).unwrap())
}

#[tokio::test]
async fn a_healthy_process_is_ready() {
    let registry = Registry::start().await;
    let (ready, report) = report(&readiness(&registry)).await;
    assert!(ready, "{report}");
}

#[tokio::test]
async fn a_process_that_never_reached_its_store_is_not_ready() {
    let registry = Registry::start().await;
    let readiness = readiness(&registry);
    registry.store.0.down.store(true, Ordering::SeqCst);
    let (ready, details) = report(&readiness).await;
    assert!(!ready && details["store"] != "ok" && details["index"] == "ok", "{details}");
    registry.store.0.down.store(false, Ordering::SeqCst);
    assert!(report(&readiness).await.0);
}

#[tokio::test]
async fn a_later_store_outage_is_reported_but_the_process_stays_ready() {
    let registry = Registry::start().await;
    let readiness = readiness(&registry);
    assert!(report(&readiness).await.0);
    registry.store.0.down.store(true, Ordering::SeqCst);
    let (ready, details) = report(&readiness).await;
    assert!(ready && details["store"] != "ok", "all processes share the store, so none must become unready: {details}");
}

#[tokio::test]
#[ignore = "needs an S3 server: make test-system ONLY=faults"]
async fn the_report_has_the_error_code_of_the_object_storage() {
    let (registry, bucket) = (Registry::start().await, Versitygw::start().await);
    for (secret, name, expected) in [
        ("testtest", "registry", "ok"),
        ("another", "registry", "SignatureDoesNotMatch"),
        ("testtest", "no-such-bucket", "NoSuchBucket"),
    ] {
        let s3 = roadstead_config::S3 {
            bucket: name.into(),
            endpoint: Some(bucket.endpoint().into()),
            path_style: true,
            access_key_id: Some("test".into()),
            secret_access_key: Some(secret.into()),
            ..roadstead_config::S3::default()
        };
        let store = S3::open(&s3, &roadstead_config::Blobs::default(), UploadMemory::new(16 << 20)).await.unwrap();
        let readiness = Readiness::new(Drain::new());
        let (index, store) = (IndexDependency::Index(registry.index.clone()), Arc::new(store));
        readiness.set_started(Dependencies { index, store, volume: None });
        let (ready, report) = report(&readiness).await;
        let says = report["store"].as_str().unwrap();
        assert!(says.contains(expected) && ready == (expected == "ok"), "{expected}: {says}");
        assert!(!says.contains("service error") && !says.contains("unhandled") && !says.contains(secret), "{says}");
    }
}

#[tokio::test]
async fn a_closed_index_is_reported() {
    let registry = Registry::start().await;
    registry.index.close().await.unwrap();
    let (ready, details) = report(&readiness(&registry)).await;
    assert!(!ready && details["index"] != "ok" && details["store"] == "ok", "{details}");
}

#[tokio::test]
async fn a_process_that_is_shutting_down_is_not_ready() {
    let registry = Registry::start().await;
    let drain = Drain::new();
    let readiness = with(&registry, drain.clone());
    drain.begin();
    let (ready, details) = report(&readiness).await;
    assert!(!ready && details["process"] == "ending", "{details}");
}

#[tokio::test]
async fn a_process_that_is_starting_is_not_ready() {
    let (ready, details) = report(&Readiness::new(Drain::new())).await;
    assert!(!ready && details["index"] == "starting", "{details}");
}

#[tokio::test(flavor = "multi_thread")]
async fn probes_do_not_each_send_a_request_to_the_bucket() {
    let bucket = FakeS3::start().await;
    let server = Server::with(Options { set: bucket.settings(), ..Options::default() }).await;
    let reads = Arc::new(std::sync::atomic::AtomicU32::new(0));
    let counted = Arc::clone(&reads);
    bucket.inject_faults(move |_, path| {
        counted.fetch_add(u32::from(path.contains("OWNER")), Ordering::SeqCst);
        None
    });
    for _ in 0..30 {
        assert_eq!(server.admin("/readyz").await.0, 200);
    }
    assert!(reads.load(Ordering::SeqCst) <= 5, "{reads:?} requests");
}
