//! Runs random sequences of operations on the registry and on a simple model, and compares every status, error code,
//! body and list. A difference is reduced to the shortest sequence that shows it.
//!
//! `PROPTEST_CASES` sets the number of sequences.

mod model;
mod operations;

use model::Model;
use operations::{Operation, World, operation};
use proptest::prelude::*;
use proptest::test_runner::{Config, TestCaseError};

use crate::support::Registry;

const CASES: u32 = 32;

fn config() -> Config {
    let set = std::env::var("PROPTEST_CASES").ok().and_then(|text| text.parse().ok());
    Config { cases: set.unwrap_or(CASES), max_shrink_iters: 200, failure_persistence: None, ..Config::default() }
}

#[test]
fn the_registry_behaves_like_the_model() {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    let world = World::new();
    proptest!(config(), |(operations in prop::collection::vec(operation(), 1..80))| {
        runtime.block_on(compare(&world, &operations))?;
    });
}

/// Random sequences rarely have this.
#[tokio::test]
async fn a_blob_that_is_sent_again_to_its_upload_behaves_like_the_model() {
    for (blob, half) in (0..5).flat_map(|blob| [(blob, false), (blob, true)]) {
        let append = |half| Operation::Append { upload: 0, blob, half, claim: None };
        let operations = [
            Operation::Begin { upload: 0, repository: 0 },
            append(half),
            append(false),
            Operation::Finish { upload: 0, blob },
            Operation::Status { upload: 0 },
        ];
        compare(&World::new(), &operations).await.unwrap();
    }
}

async fn compare(world: &World, operations: &[Operation]) -> Result<(), TestCaseError> {
    let registry = Registry::start().await;
    let mut model = Model::default();
    let mut uploads = operations::Uploads::default();
    for (number, operation) in operations.iter().enumerate() {
        let expected = model.apply(world, operation);
        let answer = operations::run(world, &registry, &mut uploads, operation).await;
        prop_assert_eq!(&answer, &expected, "operation {} is {:?}", number, operation);
    }
    // Finally, everything is read once.
    for operation in operations::all_reads() {
        let expected = model.apply(world, &operation);
        let answer = operations::run(world, &registry, &mut uploads, &operation).await;
        prop_assert_eq!(&answer, &expected, "finally {:?}", operation);
    }
    Ok(())
}
