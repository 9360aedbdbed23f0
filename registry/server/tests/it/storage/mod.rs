//! The contract of stores, and the behavior of the registry when disks, object storage or processes fail.

/// Declares the test `$test`, which calls the function `$check` of the parent module.
macro_rules! cloud_test {
    ($(#[$attribute:meta])* $test:ident, $check:ident, $cloud:ident) => {
        #[tokio::test(flavor = "multi_thread")]
        $(#[$attribute])*
        async fn $test() {
            Box::pin(super::$check(crate::support::bucket::Cloud::$cloud)).await;
        }
    };
}

/// Runs each `async fn(Cloud)` as three tests. `make test` has the one on S3.
macro_rules! on_each_cloud {
    ($($check:ident),+) => {$(
        mod $check {
            cloud_test!(on_s3, $check, S3);
            cloud_test!(#[ignore = "takes long: make test-system ONLY=clouds"] on_gcs, $check, Gcs);
            cloud_test!(#[ignore = "needs Azurite: make test-system ONLY=clouds"] on_azurite, $check, Azure);
        }
    )+};
}

/// Runs each `async fn(Cloud)` as two tests. `make test` has the one on Cloud Storage.
macro_rules! on_azure_and_gcs {
    ($($check:ident),+) => {$(
        mod $check {
            cloud_test!(on_gcs, $check, Gcs);
            cloud_test!(#[ignore = "needs Azurite: make test-system ONLY=clouds"] on_azurite, $check, Azure);
        }
    )+};
}

mod azure_redirects;
mod cache;
mod conformance;
mod contract;
mod corruption;
mod crashes;
mod credentials;
mod foreign_files;
mod full_disk;
mod journey;
mod late_mount;
mod memory_limit;
mod outages;
mod random_faults;
mod read_only;
mod shares;
mod throttling;
