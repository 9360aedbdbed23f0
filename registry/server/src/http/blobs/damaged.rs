//! Tells the index what requests find out about damaged blobs.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;

use roadstead_core::app::App;
use roadstead_index::damage;
use roadstead_protocol::query::Blob;
use roadstead_store::blob_reader::ReadError;
use roadstead_types::digest::Digest;

/// How long the error of a download waits for the mark.
const MARK_TIMEOUT: Duration = Duration::from_secs(2);

/// Requests for damaged blobs cause one additional read at a time.
static SECOND_LOOK: Semaphore = Semaphore::const_new(1);

/// Marks a blob whose object could not be read. The client learns of the failure afterwards, so its next push finds the mark.
pub async fn report(app: &App, digest: Digest, error: &ReadError) {
    if error.bad_object().is_none() {
        return;
    }

    let marking = Box::pin(damage::mark_after_read(&app.index, app.store.as_ref(), digest, error));
    match tokio::time::timeout(MARK_TIMEOUT, marking).await {
        Ok(Ok(is_marked)) => app.metrics.damaged.inc_by(u64::from(is_marked)),
        Ok(Err(error)) => tracing::warn!(%digest, %error, "could not mark an unreadable blob as damaged"),
        Err(_) => tracing::warn!(%digest, "could not mark an unreadable blob as damaged in time"),
    }
}

/// If a blob is marked as damaged, finds out in the background whether its objects are back.
pub fn look_again(app: &Arc<App>, blob: &Blob) {
    let Some(Ok(permit)) = blob.damaged.then(|| SECOND_LOOK.try_acquire()) else { return };
    let app = Arc::clone(app);
    let Blob { digest, segments, .. } = blob.clone();
    tokio::spawn(async move {
        let _permit = permit;
        match damage::unmark_if_intact(&app.index, &app.store, digest, &segments).await {
            Ok(true) => tracing::info!(%digest, "a blob that was marked as damaged is intact again"),
            Ok(false) => {}
            Err(error) => tracing::warn!(%digest, %error, "could not check whether a damaged blob is intact again"),
        }
    });
}
