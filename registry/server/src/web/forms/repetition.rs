//! A form that is sent again, as by a double click, gets the response to its first submission.
//!
//! This holds in one process, for a few seconds. Otherwise the index refuses the repetition: the name is taken, or the version has changed.

use std::sync::LazyLock;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use http::Response;

use crate::web::PageError;
use roadstead_core::api_error::internal_error;
use roadstead_memory_cache::Cache;
use roadstead_types::digest::Digest;

/// Longer than a double click takes on a slow line. Short, since a response can show a secret.
const REMEMBERED_FOR: Duration = Duration::from_secs(10);
const MAX_REMEMBERED: u64 = 256;

pub type Outcome = Result<Response<Bytes>, PageError>;

static RECENT: LazyLock<Cache<Digest, Shared<BoxFuture<'static, Outcome>>>> =
    LazyLock::new(|| Cache::builder().max_capacity(MAX_REMEMBERED).time_to_live(REMEMBERED_FOR).lru().build());

/// Runs `handle` unless a submission with this `id` has done so. A failure is forgotten, so that the reader can try again.
pub async fn once(id: Digest, handle: impl Future<Output = Outcome> + Send + 'static) -> Outcome {
    // The second click makes the browser drop the first request, which must not stop halfway.
    let handle = roadstead_fair::in_current_share(handle);
    let run = async { tokio::spawn(handle).await.unwrap_or_else(|error| Err(internal_error().cause(error).into())) };
    let run = run.boxed().shared();

    let outcome = RECENT.get_with(id, || run.clone()).await;
    if !outcome.as_ref().is_ok_and(|response| response.status().as_u16() < 400) {
        RECENT.remove(&id);
    }
    outcome
}
