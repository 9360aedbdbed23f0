//! A repository that a command reaches over HTTP as the target of the copier.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::TryStreamExt;
use futures::future::BoxFuture;
use http::header::CONTENT_TYPE;
use http::{Method, StatusCode};
use moka::sync::Cache;
use reqwest::{Body, RequestBuilder};

use super::super::copier::{CopyError, CopyResult, Source, Target};
use super::super::limits::Limits;
use crate::cli::api::remote::Remote;
use crate::upstream::api::DownloadedManifest;
use crate::upstream::transport::request_error;
use roadstead_api::call::error_message;
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;

const UPLOAD_TIMEOUT: Duration = Duration::from_hours(24);
const REMEMBERED_BLOBS: u64 = 100_000;

/// What the repositories of one import share.
pub struct Uploads<'r> {
    remote: &'r Remote,
    limits: Limits,
    /// A repository that has each blob.
    places: Cache<Digest, RepositoryName>,
    sent: Arc<AtomicU64>,
}

pub struct RemoteTarget<'u> {
    pub uploads: &'u Uploads<'u>,
    pub repository: RepositoryName,
}

impl<'r> Uploads<'r> {
    pub fn new(remote: &'r Remote) -> Self {
        Self { remote, limits: Limits::new(None), places: Cache::new(REMEMBERED_BLOBS), sent: Arc::default() }
    }

    pub fn sent(&self) -> u64 {
        self.sent.load(Ordering::Relaxed)
    }
}

async fn send(request: RequestBuilder) -> CopyResult<StatusCode> {
    let response = request
        .send()
        .await
        .map_err(|error| CopyError::Stopped(format!("{}; run the command again to go on", request_error(error))))?;
    let status = response.status();
    if status.is_success() {
        return Ok(status);
    }
    let why = error_message(&response.bytes().await.unwrap_or_default())
        .unwrap_or_else(|| format!("the registry has answered {status}"));
    Err(match status {
        StatusCode::FORBIDDEN => CopyError::Refused(why),
        StatusCode::BAD_REQUEST | StatusCode::NOT_FOUND | StatusCode::PAYLOAD_TOO_LARGE => CopyError::Unusable(why),
        _ => CopyError::Stopped(why),
    })
}

impl RemoteTarget<'_> {
    fn request(&self, method: Method, rest: &str) -> RequestBuilder {
        let remote = self.uploads.remote;
        remote.request(method, &format!("{}/v2/{}/{rest}", remote.url.trim_end_matches('/'), self.repository))
    }

    /// Whether the repository has a blob, after an attempt to mount it.
    async fn find(&self, source: &dyn Source, digest: Digest) -> CopyResult<bool> {
        Ok(match self.uploads.places.get(&digest) {
            Some(from) if from != self.repository => {
                source.confirm_blob(digest).await?;
                send(self.request(Method::POST, &format!("blobs/uploads/?mount={digest}&from={from}"))).await?
                    == StatusCode::CREATED
            }
            Some(_) => true,
            None => send(self.request(Method::HEAD, &format!("blobs/{digest}"))).await.is_ok(),
        })
    }
}

impl Target for RemoteTarget<'_> {
    /// To put a manifest again costs no more than to ask for it.
    fn stored(&self, _: Digest) -> BoxFuture<'_, CopyResult<Option<DownloadedManifest>>> {
        Box::pin(async { Ok(None) })
    }

    fn was_deleted(&self, _: Digest) -> BoxFuture<'_, CopyResult<bool>> {
        Box::pin(async { Ok(false) })
    }

    fn put_blob<'t>(&'t self, source: &'t dyn Source, digest: Digest, size: Option<u64>) -> BoxFuture<'t, CopyResult> {
        Box::pin(async move {
            let Uploads { limits, places, sent, .. } = self.uploads;
            let _only_one = limits.lock(digest.to_string()).await;
            if !self.find(source, digest).await? {
                let (_transfer, sent) = (limits.transfers.acquire().await, Arc::clone(sent));
                let content = source.blob(digest, size, 0).await?.inspect_ok(move |bytes| {
                    sent.fetch_add(bytes.len() as u64, Ordering::Relaxed);
                });
                let request = self.request(Method::POST, &format!("blobs/uploads/?digest={digest}"));
                send(request.timeout(UPLOAD_TIMEOUT).body(Body::wrap_stream(content))).await?;
            }
            places.insert(digest, self.repository.clone());
            Ok(())
        })
    }

    fn put_manifest(&self, manifest: DownloadedManifest) -> BoxFuture<'_, CopyResult> {
        let request = self.request(Method::PUT, &format!("manifests/{}", manifest.digest));
        Box::pin(async move {
            send(request.header(CONTENT_TYPE, manifest.parsed.media_type).body(manifest.bytes)).await.map(drop)
        })
    }
}
