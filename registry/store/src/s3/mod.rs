//! A store that keeps objects in an S3 bucket, or in that of a compatible service.
//!
//! It uses only basic calls: put, get with a range, delete, list, and multipart uploads for objects larger than a part. It does not need
//! copies, conditional writes or appends.

pub mod ca;
mod client;
mod errors;
mod idle_timeout;
mod send_queue;
mod signing;
mod throttle;
mod writer;

pub use signing::sign_for_aws;

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use async_trait::async_trait;
use aws_sdk_s3::Client;
use aws_sdk_s3::presigning::PresigningConfig;
use aws_sdk_s3::primitives::ByteStream;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};

use super::upload_memory::UploadMemory;
use super::{ObjectWriter, Store, StoreError};
use ca::TrustError;
use errors::{Operation, is_denied, is_unsupported, store_error};
use roadstead_types::object_key::ObjectKey;
use throttle::{Place, Throttle};
use writer::Writer;

/// The maximum number of attempts to resume an interrupted read without [`READ_PROGRESS_BYTES`] in between.
const MAX_READ_RESUMES: u32 = 4;
/// After this many bytes since the last attempt the count begins again: the store delivers the object, although with interruptions.
const READ_PROGRESS_BYTES: u64 = 1 << 20;

/// The maximum number of parts of an object: <https://docs.aws.amazon.com/AmazonS3/latest/userguide/qfacts.html>.
const MAX_PARTS_AWS: u32 = 10_000;
/// The same for Scaleway: <https://www.scaleway.com/en/docs/object-storage/api-cli/multipart-uploads/>.
const MAX_PARTS_SCALEWAY: u32 = 1000;
/// The maximum object size that all services support.
const MAX_OBJECT_BYTES: u64 = 5_000_000_000_000;

/// A bucket, or a prefix of one.
#[derive(Clone, Debug)]
pub struct S3 {
    shared: Arc<S3Bucket>,
}

#[derive(Debug)]
struct S3Bucket {
    /// Its requests must be sent through `throttle`.
    client: Client,
    throttle: Arc<Throttle>,
    /// Signs URLs for the endpoint that clients can reach.
    public: Option<Client>,
    bucket: String,
    /// Empty, or ends in `/`.
    prefix: String,
    /// The size of every part except the last. R2 requires equal parts (<https://developers.cloudflare.com/r2/objects/multipart-objects/>).
    part_bytes: u64,
    max_parts: u32,
    /// How long the store may be silent.
    read_timeout: Duration,
    budget: UploadMemory,
    /// Whether the warning about a versioned bucket was logged.
    warned_versioned: AtomicBool,
}

impl S3 {
    /// Creates the client. It does not access the bucket yet.
    ///
    /// # Errors
    /// If the CAs of `storage.s3.ca` cannot be read.
    pub async fn open(
        s3: &roadstead_config::S3,
        blobs: &roadstead_config::Blobs,
        budget: UploadMemory,
    ) -> Result<Self, TrustError> {
        let tls = ca::tls_context(s3.ca.as_deref())?;
        let public = match (&blobs.public_endpoint, blobs.redirect) {
            (Some(endpoint), true) => Some(client::connect(s3, Some(endpoint), tls.clone()).await),
            _ => None,
        };
        let prefix = s3.prefix.trim_matches('/');
        let read_timeout = Duration::from_secs(s3.attempt_seconds.max(1));
        let shared = S3Bucket {
            client: client::connect(s3, s3.endpoint.as_deref(), tls).await,
            throttle: Throttle::new(read_timeout.saturating_mul(s3.attempts.max(1))),
            public,
            bucket: s3.bucket.clone(),
            prefix: if prefix.is_empty() { String::new() } else { format!("{prefix}/") },
            part_bytes: s3.part_bytes,
            max_parts: max_parts(s3.endpoint.as_deref()),
            read_timeout,
            budget,
            warned_versioned: AtomicBool::new(false),
        };
        Ok(Self { shared: Arc::new(shared) })
    }
}

/// The maximum number of parts of an object at the service of this endpoint.
fn max_parts(endpoint: Option<&str>) -> u32 {
    let host = endpoint.and_then(|endpoint| endpoint.split("://").last()?.split(['/', ':']).next());
    if host.is_some_and(|host| host.ends_with(".scw.cloud")) { MAX_PARTS_SCALEWAY } else { MAX_PARTS_AWS }
}

impl S3Bucket {
    /// The name of an object in the bucket.
    fn name(&self, key: &ObjectKey) -> String {
        format!("{}{key}", self.prefix)
    }

    async fn get(&self, key: &ObjectKey, range: &Range<u64>) -> Result<(ByteStream, Place), StoreError> {
        let range_header = format!("bytes={}-{}", range.start, range.end.saturating_sub(1));
        let get = self.client.get_object().bucket(&self.bucket).key(self.name(key)).range(range_header);
        let (response, place) = self.throttle.call_with_body(|| get.clone().send()).await;
        match response {
            Ok(object) if begins_at(object.content_range(), range.start) => Ok((object.body, place)),
            Ok(_) => {
                let source = "the server returned another range than the requested one".into();
                Err(StoreError::Unavailable { operation: "read", key: key.clone(), source })
            }
            Err(error) => Err(store_error(Operation::Read, key, error)),
        }
    }

    /// The page of a list that `token` names, or else the first. Returns its keys, and the token of the next page.
    async fn list_page(
        &self,
        prefix: &ObjectKey,
        token: Option<String>,
    ) -> Result<(Vec<ObjectKey>, Option<String>), StoreError> {
        let list = self.client.list_objects_v2().bucket(&self.bucket).prefix(self.name(prefix));
        let list = list.set_continuation_token(token.clone());
        let page = self.throttle.call(|| list.clone().send()).await;
        let page = page.map_err(|error| store_error(Operation::List, prefix, error))?;
        let names = page.contents().iter().filter_map(|object| object.key()?.strip_prefix(&self.prefix));
        let keys = names.map(|name| ObjectKey(name.to_owned())).collect();
        // Like the paginator of the SDK, this stops at an empty or repeated token.
        Ok((keys, page.next_continuation_token.filter(|next| !next.is_empty() && Some(next) != token.as_ref())))
    }
}

/// Whether a response with this `Content-Range` begins at `start`. Without the header it contains the whole object.
fn begins_at(content_range: Option<&str>, start: u64) -> bool {
    match content_range {
        None => start == 0,
        Some(text) => text
            .strip_prefix("bytes ")
            .and_then(|text| text.split_once('-'))
            .is_some_and(|(first, _)| first.parse() == Ok(start)),
    }
}

/// A read of a range that resumes after interruptions.
struct Reading {
    shared: Arc<S3Bucket>,
    key: ObjectKey,
    range: Range<u64>,
    body: ByteStream,
    /// The store is busy with the request until it has sent the body.
    place: Option<Place>,
    resumes: u32,
    /// The number of bytes since the last request.
    received_bytes: u64,
}

impl Reading {
    async fn next(&mut self) -> Result<Option<Bytes>, StoreError> {
        while self.range.start < self.range.end {
            let next = tokio::time::timeout(self.shared.read_timeout, self.body.next()).await;
            let broken: Box<dyn std::error::Error + Send + Sync> = match next {
                Ok(Some(Ok(bytes))) if bytes.is_empty() => continue,
                Ok(Some(Ok(bytes))) => {
                    let left = self.range.end - self.range.start;
                    let bytes = if bytes.len() as u64 > left { bytes.slice(..left as usize) } else { bytes };
                    self.range.start += bytes.len() as u64;
                    self.received_bytes += bytes.len() as u64;
                    if self.received_bytes >= READ_PROGRESS_BYTES {
                        self.resumes = 0;
                    }
                    if self.range.is_empty() {
                        self.place = None;
                    }
                    return Ok(Some(bytes));
                }
                Ok(Some(Err(error))) => error.into(),
                Ok(None) if self.resumes > 0 => return Err(StoreError::Truncated { key: self.key.clone() }),
                Ok(None) => "the response body ended early".into(),
                Err(_) => "no data was received in time".into(),
            };
            if self.resumes == MAX_READ_RESUMES {
                return Err(StoreError::Unavailable { operation: "read", key: self.key.clone(), source: broken });
            }
            self.resumes += 1;
            self.received_bytes = 0;
            tracing::debug!(key = %self.key, error = %broken, "a read was interrupted; resuming");
            self.place = None;
            let (body, place) = self.shared.get(&self.key, &self.range).await?;
            (self.body, self.place) = (body, Some(place));
        }
        Ok(None)
    }
}

#[async_trait]
impl Store for S3 {
    fn is_remote(&self) -> bool {
        true
    }

    fn is_throttled(&self) -> bool {
        self.shared.throttle.is_active()
    }

    async fn create(&self, key: &ObjectKey) -> Result<Box<dyn ObjectWriter>, StoreError> {
        Ok(Box::new(Writer::new(self.shared.clone(), key.clone())))
    }

    async fn read(
        &self,
        key: &ObjectKey,
        range: Range<u64>,
    ) -> Result<BoxStream<'static, Result<Bytes, StoreError>>, StoreError> {
        if range.is_empty() {
            return Ok(stream::empty().boxed());
        }
        let (body, place) = self.shared.get(key, &range).await?;
        let reading = Reading {
            shared: self.shared.clone(),
            key: key.clone(),
            range,
            body,
            place: Some(place),
            resumes: 0,
            received_bytes: 0,
        };
        let chunks = stream::try_unfold(reading, |mut reading| async move {
            Ok(reading.next().await?.map(|bytes| (bytes, reading)))
        });
        Ok(chunks.boxed())
    }

    async fn delete(&self, key: &ObjectKey) -> Result<(), StoreError> {
        let shared = &self.shared;
        let delete = shared.client.delete_object().bucket(&shared.bucket).key(shared.name(key));
        let deleted = shared.throttle.call(|| delete.clone().send()).await;
        match deleted.map_err(|error| store_error(Operation::Delete, key, error)) {
            Ok(deleted) => {
                let has_delete_marker = deleted.delete_marker().unwrap_or_default();
                if has_delete_marker && !shared.warned_versioned.swap(true, Ordering::Relaxed) {
                    tracing::warn!(
                        bucket = shared.bucket,
                        "the bucket is versioned and keeps deleted objects; add a lifecycle rule that removes noncurrent versions"
                    );
                }
                Ok(())
            }
            Err(StoreError::NotFound { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn max_object_bytes(&self) -> u64 {
        self.shared.part_bytes.saturating_mul(self.shared.max_parts.into()).min(MAX_OBJECT_BYTES)
    }

    async fn list(&self, prefix: &str) -> Result<BoxStream<'static, Result<ObjectKey, StoreError>>, StoreError> {
        let first = (self.shared.clone(), ObjectKey(prefix.to_owned()), None);
        let pages = stream::try_unfold(Some(first), |request| async move {
            let Some((shared, prefix, token)) = request else { return Ok::<_, StoreError>(None) };
            let (keys, next) = shared.list_page(&prefix, token).await?;
            Ok(Some((stream::iter(keys).map(Ok), next.map(|token| (shared, prefix, Some(token))))))
        });
        Ok(pages.try_flatten().boxed())
    }

    async fn presign(&self, key: &ObjectKey, valid: Duration) -> Result<Option<String>, StoreError> {
        let shared = &self.shared;
        let Some(client) = &shared.public else { return Ok(None) };
        let signing = |source| StoreError::Unavailable { operation: "presign", key: key.clone(), source };
        let valid = PresigningConfig::expires_in(valid).map_err(|error| signing(error.into()))?;
        let request = client.get_object().bucket(&shared.bucket).key(shared.name(key)).presigned(valid).await;
        request.map(|request| Some(request.uri().to_owned())).map_err(|error| signing(error.into()))
    }

    async fn abort_stale(&self, prefix: &str, age: Duration) -> Result<u64, StoreError> {
        let shared = &self.shared;
        let key = ObjectKey(prefix.to_owned());
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let oldest = now.saturating_sub(age).as_secs() as i64;
        let (mut key_marker, mut id_marker, mut aborted) = (None, None, 0);
        loop {
            let list = shared.client.list_multipart_uploads().bucket(&shared.bucket).prefix(shared.name(&key));
            let list = list.set_key_marker(key_marker).set_upload_id_marker(id_marker);
            let page = match shared.throttle.call(|| list.clone().send()).await {
                Ok(page) => page,
                Err(error) if is_unsupported(&error) => {
                    tracing::info!(
                        "the object storage cannot list unfinished uploads; add a lifecycle rule that aborts them"
                    );
                    return Ok(aborted);
                }
                Err(error) if is_denied(&error) => {
                    tracing::warn!(
                        bucket = shared.bucket,
                        "could not list unfinished uploads: permission denied; grant s3:ListBucketMultipartUploads, or add a lifecycle rule that aborts them"
                    );
                    return Ok(aborted);
                }
                Err(error) => return Err(store_error(Operation::List, &key, error)),
            };
            // An upload of unknown age may still be running: <https://github.com/seaweedfs/seaweedfs/issues/11301>.
            if page.uploads().iter().any(|upload| upload.initiated().is_none()) {
                tracing::info!(
                    "the object storage does not report the age of unfinished uploads; use its own cleanup for them"
                );
            }
            for upload in page.uploads() {
                let old = upload.initiated().is_some_and(|began| began.secs() <= oldest);
                if let (true, Some(name), Some(id)) = (old, upload.key(), upload.upload_id()) {
                    let abort = shared.client.abort_multipart_upload().bucket(&shared.bucket).key(name).upload_id(id);
                    let answer = shared.throttle.call(|| abort.clone().send()).await;
                    match answer.map_err(|error| store_error(Operation::Abort, &key, error)) {
                        Ok(_) => aborted += 1,
                        Err(StoreError::NotFound { .. }) => {}
                        Err(error) => return Err(error),
                    }
                }
            }
            key_marker = page.next_key_marker().map(str::to_owned);
            id_marker = page.next_upload_id_marker().map(str::to_owned);
            if !page.is_truncated().unwrap_or_default() || key_marker.is_none() {
                return Ok(aborted);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_object_has_no_more_parts_than_its_service_supports() {
        assert_eq!(max_parts(None), 10_000);
        assert_eq!(max_parts(Some("https://s3.example.com")), 10_000);
        assert_eq!(max_parts(Some("https://s3.fr-par.scw.cloud:443/")), 1000);
    }
}
