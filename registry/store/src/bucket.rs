//! A store in a bucket: what S3, Azure Blob Storage and Cloud Storage have in common.
//!
//! A `Service` makes the single calls. This module builds the contract of [`Store`] from them: uploads in parallel parts within the
//! memory budget, reads that resume, and lists of any length.

pub(crate) mod completion;
mod hang_watch;
pub(crate) mod idle_timeout;
mod reading;
pub(crate) mod send_queue;
pub(crate) mod throttle;
mod watched;
mod writer;

use std::fmt;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};

use crate::upload_memory::UploadMemory;
use crate::{BoxError, Hang, ListedObject, ObjectWriter, Store, StoreError, lock};
use hang_watch::HangWatch;
use roadstead_config::Transfers;
use roadstead_types::object_key::ObjectKey;
use throttle::{Place, Throttle};
use watched::Watched;
use writer::Writer;

/// The timeout for connecting, including the TLS handshake. On a saturated link each round trip can take seconds.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum duration of a call, even if data still arrives. Less than [`crate::ABANDONED_WRITE_AGE`], after which
/// its upload is removed.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_hours(24);
/// With an identity, a service signs URLs. A download waits this long for it, and after a failure none asks it for a while.
const SIGNING_TIMEOUT: Duration = Duration::from_secs(5);
const SIGNING_PAUSE: Duration = Duration::from_mins(1);
/// The maximum object size that all services support.
const MAX_OBJECT_BYTES: u64 = 5_000_000_000_000;

/// The calls of an object storage service. Each repeats failed attempts, and goes through the throttle of its bucket.
#[async_trait]
pub(crate) trait Service: Send + Sync + fmt::Debug + 'static {
    /// The maximum number of parts of an object.
    fn max_parts(&self) -> u32;

    /// Requests a range that is not empty. The body begins at its start, and may be shorter or longer.
    async fn get(&self, key: &ObjectKey, range: &Range<u64>) -> Result<Download, StoreError>;

    /// The size of an object. `None` if it does not exist.
    async fn size(&self, key: &ObjectKey) -> Result<Option<u64>, StoreError>;

    async fn put(&self, key: &ObjectKey, pieces: &[Bytes]) -> Result<(), StoreError>;

    /// Begins an upload in parts, and returns its id.
    async fn create_upload(&self, key: &ObjectKey) -> Result<String, StoreError>;

    /// Sends the part with this index, which counts from 0, and returns its id.
    async fn put_part(&self, upload: &Upload, index: u32, pieces: &[Bytes]) -> Result<String, StoreError>;

    /// Makes an object of the parts with these ids.
    async fn complete_upload(&self, upload: &Upload, parts: Vec<String>) -> Result<Completion, StoreError>;

    async fn abort_upload(&self, upload: &Upload) -> Result<(), StoreError>;

    /// The uploads with this prefix that are neither completed nor aborted, with the seconds since 1970 at which each began.
    async fn unfinished_uploads(&self, prefix: &ObjectKey) -> Result<Vec<(Upload, i64)>, StoreError>;

    async fn delete(&self, key: &ObjectKey) -> Result<(), StoreError>;

    /// The page of a list that `token` names, or else the first. Returns its objects, and the token of the next page.
    async fn list_page(
        &self,
        prefix: &ObjectKey,
        token: Option<String>,
    ) -> Result<(Vec<ListEntry>, Option<String>), StoreError>;

    /// See [`Store::presign`].
    async fn presign(&self, key: &ObjectKey, valid: Duration) -> Result<Option<String>, StoreError>;
}

/// The response to a read.
pub(crate) struct Download {
    pub body: BoxStream<'static, Result<Bytes, BoxError>>,
    /// The service is busy with the request until it has sent the body.
    pub _place: Place,
}

/// An upload in parts.
#[derive(Clone, Debug)]
pub(crate) struct Upload {
    pub key: ObjectKey,
    pub id: String,
}

/// What the success of [`Service::complete_upload`] is worth.
pub(crate) enum Completion {
    Certain,
    /// The call may have been repeated. Some servers report success after they crashed during the first attempt.
    Unconfirmed,
}

/// The configured prefix of all objects in a bucket. Empty, or ends in `/`.
#[derive(Debug)]
pub(crate) struct Prefix(String);

impl Prefix {
    pub fn new(configured: &str) -> Self {
        let prefix = configured.trim_matches('/');
        Self(if prefix.is_empty() { String::new() } else { format!("{prefix}/") })
    }

    /// The name of an object in the bucket.
    pub fn name(&self, key: &ObjectKey) -> String {
        format!("{}{key}", self.0)
    }

    /// The key of the object with this name.
    pub fn key(&self, name: &str) -> Option<ObjectKey> {
        name.strip_prefix(&self.0).map(|key| ObjectKey(key.to_owned()))
    }
}

/// A bucket, or a prefix of one.
#[derive(Clone, Debug)]
pub struct Bucket {
    service: Arc<dyn Service>,
    throttle: Arc<Throttle>,
    hang_watch: Arc<HangWatch>,
    /// All parts except the last have the same size, which R2 requires (<https://developers.cloudflare.com/r2/objects/multipart-objects/>).
    transfers: Transfers,
    budget: UploadMemory,
    /// When a URL could last not be signed.
    signing_failed: Arc<Mutex<Option<Instant>>>,
}

impl Bucket {
    /// `service` gets the throttle for its calls.
    pub(crate) fn new<S: Service>(
        transfers: Transfers,
        budget: UploadMemory,
        service: impl FnOnce(Arc<Throttle>) -> S,
    ) -> Self {
        let throttle = Throttle::new(transfers.attempt_time().saturating_mul(transfers.attempts.max(1)));
        let service: Arc<dyn Service> = Arc::new(service(Arc::clone(&throttle)));
        let hang_watch = HangWatch::new(Arc::clone(&service), Arc::clone(&throttle), transfers.attempt_time());
        Self {
            service: Arc::new(Watched { service, watch: Arc::clone(&hang_watch) }),
            throttle,
            hang_watch,
            transfers,
            budget,
            signing_failed: Arc::default(),
        }
    }

    pub(crate) fn report_hangs_to(&self, gauge: prometheus::IntGauge) {
        self.hang_watch.report_to(gauge);
    }
}

#[async_trait]
impl Store for Bucket {
    fn is_remote(&self) -> bool {
        true
    }

    fn is_throttled(&self) -> bool {
        self.throttle.is_active()
    }

    fn hangs(&self) -> bool {
        self.hang_watch.hangs()
    }

    async fn create(&self, key: &ObjectKey) -> Result<Box<dyn ObjectWriter>, StoreError> {
        // Otherwise a client would send a whole part before it learns of the hang.
        if self.hangs() {
            return Err(Operation::Write.failed(key, Hang));
        }
        Ok(Box::new(Writer::new(self.clone(), key.clone())))
    }

    async fn read(
        &self,
        key: &ObjectKey,
        range: Range<u64>,
    ) -> Result<BoxStream<'static, Result<Bytes, StoreError>>, StoreError> {
        if range.is_empty() {
            return Ok(stream::empty().boxed());
        }
        reading::read(self, key, range).await
    }

    async fn delete(&self, key: &ObjectKey) -> Result<(), StoreError> {
        match self.service.delete(key).await {
            Err(StoreError::NotFound { .. }) => Ok(()),
            result => result,
        }
    }

    fn max_object_bytes(&self) -> u64 {
        self.transfers.part_bytes.saturating_mul(self.service.max_parts().into()).min(MAX_OBJECT_BYTES)
    }

    async fn list(&self, prefix: &str) -> Result<BoxStream<'static, Result<ObjectKey, StoreError>>, StoreError> {
        Ok(list_entries(self, prefix).map_ok(|(key, _)| key).boxed())
    }

    async fn list_sizes(
        &self,
        prefix: &str,
    ) -> Result<BoxStream<'static, Result<ListedObject, StoreError>>, StoreError> {
        Ok(list_entries(self, prefix).map(|entry| entry.and_then(with_size)).boxed())
    }

    async fn presign(&self, key: &ObjectKey, valid: Duration) -> Result<Option<String>, StoreError> {
        if lock(&self.signing_failed).is_some_and(|failed| failed.elapsed() < SIGNING_PAUSE) {
            return Ok(None);
        }
        let error = match tokio::time::timeout(SIGNING_TIMEOUT, self.service.presign(key, valid)).await {
            Ok(Ok(url)) => return Ok(url),
            Ok(Err(error)) => error,
            Err(silent) => Operation::Presign.failed(key, silent),
        };
        *lock(&self.signing_failed) = Some(Instant::now());
        let error = std::error::Error::source(&error).map(ToString::to_string);
        tracing::warn!(error, "could not sign a redirect, so the registry sends blobs itself for a minute");
        Ok(None)
    }

    async fn abort_stale(&self, prefix: &str, age: Duration) -> Result<u64, StoreError> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let oldest = now.saturating_sub(age).as_secs() as i64;
        let uploads = self.service.unfinished_uploads(&ObjectKey(prefix.to_owned())).await?;
        let mut aborted = 0;
        for (upload, _) in uploads.iter().filter(|(_, began)| *began <= oldest) {
            match self.service.abort_upload(upload).await {
                Ok(()) => aborted += 1,
                Err(StoreError::NotFound { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(aborted)
    }
}

/// The key of a listed object, and its size if the service names it.
pub(crate) type ListEntry = (ObjectKey, Option<u64>);

fn list_entries(bucket: &Bucket, prefix: &str) -> BoxStream<'static, Result<ListEntry, StoreError>> {
    let first = (Arc::clone(&bucket.service), ObjectKey(prefix.to_owned()), None);
    let pages = stream::try_unfold(Some(first), |request| async move {
        let Some((service, prefix, token)) = request else { return Ok::<_, StoreError>(None) };
        let (entries, next) = service.list_page(&prefix, token.clone()).await?;
        // Like the paginator of the AWS SDK, this stops at an empty or repeated token.
        let next = next.filter(|next| !next.is_empty() && Some(next) != token.as_ref());
        Ok(Some((stream::iter(entries).map(Ok), next.map(|token| (service, prefix, Some(token))))))
    });
    pages.try_flatten().boxed()
}

/// An object without a size is an error, since a sum would be too low with it.
fn with_size((key, size): ListEntry) -> Result<ListedObject, StoreError> {
    let bytes = size.ok_or_else(|| Operation::List.failed(&key, "the service has not named its size"))?;
    Ok(ListedObject { key, bytes })
}

/// The operation that failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    Write,
    Read,
    Delete,
    List,
    Abort,
    Presign,
}

impl Operation {
    /// The error for a missing object or upload. During a write it is a failure of the service: the write itself created what is missing.
    pub fn not_found(self, key: &ObjectKey) -> Option<StoreError> {
        (self != Self::Write).then(|| StoreError::NotFound { key: key.clone() })
    }

    pub fn failed(self, key: &ObjectKey, source: impl Into<BoxError>) -> StoreError {
        let operation = match self {
            Self::Write => "write",
            Self::Read => "read",
            Self::Delete => "delete",
            Self::List => "list",
            Self::Abort => "abort an upload of",
            Self::Presign => "presign",
        };
        StoreError::Unavailable { operation, key: key.clone(), source: source.into() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_object_that_is_listed_without_a_size_does_not_count_as_empty() {
        let bytes = |size| with_size((ObjectKey("a".to_owned()), size)).ok().map(|object| object.bytes);
        assert_eq!([None, Some(0), Some(7)].map(bytes), [None, Some(0), Some(7)]);
    }
}
