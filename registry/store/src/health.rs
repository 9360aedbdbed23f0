//! Checks whether a store answers, and describes its errors for administrators.

use std::time::Duration;

use futures::StreamExt;

use crate::{BoxError, Hang, OWNER, Store, StoreError};
use roadstead_types::object_key::ObjectKey;

/// Probes of load balancers and `status` wait for the check.
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);

/// Reads the first byte of the object `OWNER`.
pub async fn check(store: &dyn Store) -> Result<(), StoreError> {
    let key = ObjectKey(OWNER.into());
    let read = async { store.read(&key, 0..1).await?.next().await.transpose().map(drop) };
    if let Ok(result) = tokio::time::timeout(CHECK_TIMEOUT, read).await {
        return result;
    }

    let why =
        if store.is_throttled() { "the storage throttles requests".to_owned() } else { format!("{Hang} in time") };
    Err(StoreError::Unavailable { operation: "read", key, source: BoxError::from(why) })
}

/// Describes an error with the first causes that explain it.
pub fn describe(error: &StoreError) -> String {
    let StoreError::Unavailable { source, .. } = error else { return error.to_string() };
    let source: &(dyn std::error::Error + 'static) = &**source;
    let chain = std::iter::successors(Some(source), |error| error.source()).map(ToString::to_string);
    // The AWS SDK has these messages for every failure: see `Display` of `SdkError`, <https://docs.rs/aws-smithy-runtime-api>.
    let is_generic = |why: &str| ["service error", "dispatch failure"].contains(&why) || why.starts_with("unhandled");
    let why = chain.filter(|why| !is_generic(why));
    let why = why.take(2).collect::<Vec<_>>().join(": ");
    if why.is_empty() { error.to_string() } else { format!("{error}: {why}") }
}
