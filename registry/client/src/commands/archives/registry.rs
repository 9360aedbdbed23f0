//! The registry that a command reaches over HTTP, as the source or the target of the copier.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::bail;
use async_trait::async_trait;
use futures::{StreamExt, TryStreamExt, stream};
use http::header::{CONTENT_TYPE, LOCATION, RANGE};
use http::{Method, StatusCode};
use reqwest::{Body, RequestBuilder, Response};

use super::parse_manifest;
use crate::api::ApiClient;
use crate::api::remote::Remote;
use roadstead_api::call::error_message;
use roadstead_api::inventory::{ListInventory, ListInventoryChanges};
use roadstead_memory_cache::Cache;
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::copy_error::{CopyError, CopyResult};
use roadstead_protocol::delta::Layer;
use roadstead_protocol::replication::{Checkpoint, InventoryChanges};
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;
use roadstead_upstream::api::DownloadedManifest;
use roadstead_upstream::copy::COMMAND_MARK;
use roadstead_upstream::copy::REMEMBERED_BLOBS;
use roadstead_upstream::copy::copier::{BlobStream, Source, Target};
use roadstead_upstream::copy::items::{Items, by_key, merge};
use roadstead_upstream::copy::limits::Limits;
use roadstead_upstream::deltas::DeltaRequest;
use roadstead_upstream::deltas::restore::{BaseReader, restore};
use roadstead_upstream::headers::content_length;
use roadstead_upstream::{REPLICATION_HEADER, request_error};

const BLOB_TIMEOUT: Duration = Duration::from_hours(24);
const SILENCE_TIMEOUT: Duration = Duration::from_mins(1);

/// What the repositories of one command share.
pub struct Registry<'r> {
    remote: &'r Remote,
    limits: Limits,
    /// A repository that has each blob.
    places: Cache<Digest, RepositoryName>,
    sent: Arc<AtomicU64>,
}

pub struct RemoteRepository<'u> {
    registry: &'u Registry<'u>,
    pub repository: RepositoryName,
}

impl<'r> Registry<'r> {
    pub fn new(client: &'r ApiClient) -> anyhow::Result<Self> {
        let ApiClient::Http(remote) = client else {
            bail!("this command pulls and pushes as a client does; name the registry with --url or --kubernetes")
        };
        Ok(Self { remote, limits: Limits::new(None), places: Cache::new(REMEMBERED_BLOBS), sent: Arc::default() })
    }

    pub fn repository(&self, name: &RepositoryName) -> RemoteRepository<'_> {
        RemoteRepository { registry: self, repository: name.clone() }
    }

    pub fn sent(&self) -> u64 {
        self.sent.load(Ordering::Relaxed)
    }
}

/// The manifests and tags that the registry had at one moment.
pub async fn inventory(client: &ApiClient, patterns: BTreeSet<Pattern>) -> anyhow::Result<(Checkpoint, Items)> {
    let mut page = client.call(ListInventory { repository: patterns.clone(), last: None }).await?;
    let mut checkpoint = page.checkpoint.clone();
    let mut items = by_key(page.items.clone());
    while page.more {
        page = client.call(ListInventory { repository: patterns.clone(), last: page.end() }).await?;
        items.extend(by_key(page.items.clone()));
    }

    loop {
        let request = ListInventoryChanges { repository: patterns.clone(), after: checkpoint.clone(), wait: None };
        let InventoryChanges::Entries { mut entries, more } = client.call(request).await? else {
            bail!("the registry has changed too much meanwhile; run the command again")
        };
        items.extend(merge(&entries));
        checkpoint = entries.pop().map_or(checkpoint, |last| last.checkpoint);

        if !more {
            items.retain(|_, item| !item.deleted);
            return Ok((checkpoint, items));
        }
    }
}

fn interrupted(why: impl std::fmt::Display) -> CopyError {
    CopyError::Stopped(format!("{why}; run the command again to go on"))
}

async fn send(request: RequestBuilder) -> CopyResult<Response> {
    accept(exchange(request).await?).await
}

async fn exchange(request: RequestBuilder) -> CopyResult<Response> {
    request.send().await.map_err(|error| interrupted(request_error(error)))
}

async fn accept(response: Response) -> CopyResult<Response> {
    let status = response.status();
    if status.is_success() {
        return Ok(response);
    }
    let why = error_message(&response.bytes().await.unwrap_or_default())
        .unwrap_or_else(|| format!("the registry has answered {status}"));
    Err(match status {
        StatusCode::FORBIDDEN => CopyError::Refused(why),
        StatusCode::BAD_REQUEST | StatusCode::NOT_FOUND | StatusCode::PAYLOAD_TOO_LARGE => CopyError::Unusable(why),
        _ => CopyError::Stopped(why),
    })
}

impl RemoteRepository<'_> {
    fn request(&self, method: Method, rest: &str) -> RequestBuilder {
        let remote = self.registry.remote;
        remote
            .request(method, &format!("{}/v2/{}/{rest}", remote.url.trim_end_matches('/'), self.repository))
            .header(REPLICATION_HEADER, COMMAND_MARK)
    }

    /// `None` if the blob is missing or damaged.
    pub async fn blob_size(&self, digest: Digest) -> CopyResult<Option<u64>> {
        let response = exchange(self.request(Method::HEAD, &format!("blobs/{digest}"))).await?;
        if response.status() == StatusCode::NOT_FOUND { Ok(None) } else { Ok(content_length(&accept(response).await?)) }
    }

    pub async fn mount(&self, digest: Digest, from: &RepositoryName) -> CopyResult<bool> {
        Ok(send(self.request(Method::POST, &format!("blobs/uploads/?mount={digest}&from={from}"))).await?.status()
            == StatusCode::CREATED)
    }

    pub async fn delta(&self, request: &DeltaRequest) -> CopyResult<BlobStream> {
        Ok(body_of(send(self.request(Method::GET, &request.resource()).timeout(BLOB_TIMEOUT)).await?))
    }

    /// The layer of this `size` that a delta gives with bases of this repository.
    pub fn restore(&self, delta: BlobStream, size: u64, bases: &[Layer]) -> BlobStream {
        let request = |base: &Layer| (base.digest, self.request(Method::GET, &format!("blobs/{}", base.digest)));
        let reader =
            RemoteBases { requests: bases.iter().map(request).collect(), client: self.registry.remote.client.clone() };
        restore(delta, size, 0, bases, Arc::new(reader)).map_err(|error| CopyError::Unusable(error.to_string())).boxed()
    }

    /// Whether the repository has a blob, after an attempt to mount it.
    async fn find(&self, source: &dyn Source, digest: Digest) -> CopyResult<bool> {
        Ok(match self.registry.places.get(&digest) {
            Some(from) if from != self.repository => {
                source.confirm_blob(digest).await?;
                self.mount(digest, &from).await?
            }
            Some(_) => true,
            None => self.blob_size(digest).await?.is_some(),
        })
    }
}

#[async_trait]
impl Source for RemoteRepository<'_> {
    async fn manifest(&self, digest: Digest) -> CopyResult<DownloadedManifest> {
        let response = match send(self.request(Method::GET, &format!("manifests/{digest}"))).await {
            // A gate refuses one image.
            Err(CopyError::Refused(why)) => return Err(CopyError::Rejected(why)),
            response => response?,
        };
        parse_manifest(digest, response.bytes().await.map_err(|error| interrupted(request_error(error)))?)
    }

    async fn blob(&self, digest: Digest, _: Option<u64>, offset: u64) -> CopyResult<BlobStream> {
        let request = self.request(Method::GET, &format!("blobs/{digest}"));
        download(request, &self.registry.remote.client, &format!("bytes={offset}-")).await
    }
}

/// A range of a blob. `client` follows a redirect to the bucket, which gets no credentials.
async fn download(request: RequestBuilder, client: &reqwest::Client, range: &str) -> CopyResult<BlobStream> {
    let ranged = |request: RequestBuilder| request.header(RANGE, range).timeout(BLOB_TIMEOUT);
    let mut response = exchange(ranged(request)).await?;
    if response.status().is_redirection()
        && let Some(Ok(url)) = response.headers().get(LOCATION).map(|url| url.to_str())
    {
        response = exchange(ranged(client.get(url))).await?;
    }
    Ok(body_of(accept(response).await?))
}

fn body_of(response: Response) -> BlobStream {
    let next = |mut response: Response| async move {
        let chunk =
            tokio::time::timeout(SILENCE_TIMEOUT, response.chunk()).await.map_err(|_| interrupted("timed out"))?;
        Ok(chunk.map_err(|error| interrupted(request_error(error)))?.map(|bytes| (bytes, response)))
    };
    stream::try_unfold(response, next).boxed()
}

/// The bases of one delta, which are read with the permissions of the command.
struct RemoteBases {
    requests: BTreeMap<Digest, RequestBuilder>,
    client: reqwest::Client,
}

#[async_trait]
impl BaseReader for RemoteBases {
    async fn read(&self, base: Digest, range: Range<u64>) -> CopyResult<Vec<u8>> {
        let request = self.requests.get(&base).and_then(RequestBuilder::try_clone);
        let request = request.ok_or_else(|| CopyError::lost("blob", base))?;
        let content = download(request, &self.client, &format!("bytes={}-{}", range.start, range.end - 1)).await?;
        Ok(content.try_collect::<Vec<_>>().await?.concat())
    }
}

#[async_trait]
impl Target for RemoteRepository<'_> {
    /// To put a manifest again costs no more than to ask for it.
    async fn stored(&self, _: Digest) -> CopyResult<Option<DownloadedManifest>> {
        Ok(None)
    }

    async fn put_blob(&self, source: &dyn Source, digest: Digest, size: Option<u64>) -> CopyResult {
        let Registry { limits, places, sent, .. } = self.registry;
        let _only_one = limits.lock(digest.to_string()).await;

        if !self.find(source, digest).await? {
            let _transfer = limits.transfer(size).await;
            let sent = Arc::clone(sent);
            let content = source.blob(digest, size, 0).await?.inspect_ok(move |bytes| {
                sent.fetch_add(bytes.len() as u64, Ordering::Relaxed);
            });
            let request = self.request(Method::POST, &format!("blobs/uploads/?digest={digest}"));
            send(request.timeout(BLOB_TIMEOUT).body(Body::wrap_stream(content))).await?;
        }

        places.insert(digest, self.repository.clone());
        Ok(())
    }

    async fn put_manifest(&self, manifest: DownloadedManifest) -> CopyResult {
        let request = self.request(Method::PUT, &format!("manifests/{}", manifest.digest));
        send(request.header(CONTENT_TYPE, manifest.parsed.media_type).body(manifest.bytes)).await.map(drop)
    }
}
