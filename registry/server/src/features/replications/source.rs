//! Another registry as the source of the copier, and the list of its repositories.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, stream};
use http::{HeaderValue, Method, StatusCode};

use super::{ReplicatedRepository, own_mark};
use crate::features::deltas::receiver::{LocalReceiver, NewImage};
use roadstead_index::Index;
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::copy_error::{CopyError, CopyResult};
use roadstead_protocol::delta::{Deltas, Layer};
use roadstead_protocol::replication::Replication;
use roadstead_types::digest::Digest;
use roadstead_types::message;
use roadstead_types::message::Message;
use roadstead_types::reference::{Reference, Tag};
use roadstead_upstream::Identity::Account;
use roadstead_upstream::api::DownloadedManifest;
use roadstead_upstream::content::Content;
use roadstead_upstream::copy::copier::{BlobStream, Source};
use roadstead_upstream::deltas::download::{DeltaDownload, Origin};
use roadstead_upstream::headers::content_range;
use roadstead_upstream::transport::Network;
use roadstead_upstream::{REPLICATION_HEADER, Upstream, UpstreamError};

/// After this many requests in a row without a new byte, a download fails.
const MAX_FRUITLESS_REQUESTS: u32 = 3;

pub fn connect(replication: &Replication, network: &Arc<Network>, index: &Index) -> Result<Upstream, UpstreamError> {
    let mut source = Upstream::new(&replication.remote, Arc::clone(network), Box::new(|_| {}))?;
    source.headers.extend(HeaderValue::try_from(own_mark(index)).map(|mark| (REPLICATION_HEADER, mark)));
    if replication.is_outbound {
        source.allow_writes();
    }
    Ok(source)
}

/// What to do if the source does not list the wanted repositories.
pub fn catalog_advice() -> Message {
    message!(
        "check the account in mirrors.credentials, or name the repositories without *",
        "請檢查 mirrors.credentials 中的帳號，或不使用 * 逐一列出儲存庫"
    )
    .about_login()
}

/// The names at the source. With `lists_twice`, its catalog is read in pages of two sizes.
pub async fn list_repositories(
    replication: &Replication,
    network: &Arc<Network>,
    index: &Index,
    lists_twice: bool,
) -> Result<BTreeSet<String>, Message> {
    let url = &replication.remote.url;
    let (wildcards, names) = split_patterns(replication);
    let listed =
        Box::pin(async { connect(replication, network, index)?.list_repositories(&wildcards, lists_twice).await });
    let listed = listed.await.map_err(|error| {
        let why = error.message();
        let failure =
            message!("could not list the repositories of {url}: {why}", "無法列出 {url} 的儲存庫：{why}", why);
        let advice = matches!(error, UpstreamError::Denied(_) | UpstreamError::NotFound { .. }).then(catalog_advice);
        Message::clauses([failure].into_iter().chain(advice))
    })?;
    Ok(names.iter().map(ToString::to_string).chain(listed).collect())
}

/// The patterns that need a catalog, and the names.
pub fn split_patterns(replication: &Replication) -> (Vec<Pattern>, Vec<Pattern>) {
    replication.repositories.iter().cloned().partition(|pattern| pattern.as_str().contains('*'))
}

fn convert(kind: &str, name: impl Display, error: &UpstreamError) -> CopyError {
    let text = format!("could not get the {kind} {name} from the source: {error}");
    match error {
        UpstreamError::NotFound { .. } => CopyError::lost(kind, name),
        UpstreamError::Invalid(_) => CopyError::Unusable(text),
        UpstreamError::Denied(_) | UpstreamError::Rejected(_) => CopyError::Rejected(text),
        _ => CopyError::Failed(text),
    }
}

impl ReplicatedRepository {
    pub(super) async fn source_tags(&self) -> CopyResult<Vec<Tag>> {
        let listed = self.active.limits.patiently(|| self.active.remote.list_tags(&self.path, Account)).await;
        listed.map_err(|error| match error {
            UpstreamError::NotFound { is_certain: false } => {
                CopyError::Failed("a proxy before the source has answered 404 for its tags".into())
            }
            _ => convert("repository", &self.path, &error),
        })
    }

    /// `None` if the source does not tell it without a download.
    pub(super) async fn source_digest(&self, reference: &Reference) -> CopyResult<Option<Digest>> {
        let head =
            self.active.limits.patiently(|| self.active.remote.head_manifest(&self.path, reference, Account)).await;
        Ok(head.map_err(|error| convert("manifest", reference, &error))?.digest)
    }

    pub(super) async fn download(&self, reference: Reference) -> CopyResult<DownloadedManifest> {
        let limit = self.active.context.app.config.manifests.max_bytes;
        let request = || self.active.remote.get_manifest(&self.path, &reference, Account, limit);
        self.active.limits.patiently(request).await.map_err(|error| convert("manifest", &reference, &error))
    }

    fn delta_download(&self, layer: Layer) -> DeltaDownload {
        let active = &self.active;
        let receiver = LocalReceiver {
            app: Arc::clone(&active.context.app),
            repository: self.name.clone(),
            image: self.image.clone(),
            savings: active.savings.clone(),
            downloaded: active.copied_bytes.clone(),
            limits: Some(Arc::clone(&active.limits)),
        };

        let Replication { deltas, bandwidth, .. } = active.replication;
        let deltas = if deltas.is_auto() && bandwidth.is_some() { Deltas::Always } else { deltas };
        DeltaDownload::new(Arc::new(receiver), layer, deltas)
    }

    async fn request_blob(&self, method: Method, digest: Digest, offset: u64) -> CopyResult<reqwest::Response> {
        let range = HeaderValue::try_from(format!("bytes={offset}-")).ok().filter(|_| offset > 0);
        let request = || self.active.remote.blob(method.clone(), &self.path, &digest, range.clone(), Account);
        self.active.limits.patiently(request).await.map_err(|error| convert("blob", digest, &error))
    }
}

#[async_trait]
impl Source for ReplicatedRepository {
    async fn manifest(&self, digest: Digest) -> CopyResult<DownloadedManifest> {
        self.download(Reference::Digest(digest)).await
    }

    /// Without the API they are under a tag, which is copied with the others.
    async fn referrers(&self, subject: Digest) -> CopyResult<Vec<Digest>> {
        if self.has_referrers_api.get() == Some(&false) {
            return Ok(Vec::new());
        }
        let listed =
            self.active.limits.patiently(|| self.active.remote.list_referrers_by_api(&self.path, &subject)).await;
        let listed = listed.map_err(|error| convert("referrers of", subject, &error))?;
        if *self.has_referrers_api.get_or_init(|| listed.is_some()) != listed.is_some() {
            return Err(CopyError::Failed("the source answers only some requests for referrers".into()));
        }
        Ok(listed.into_iter().flatten().map(|referrer| referrer.digest).collect())
    }

    async fn blob(&self, digest: Digest, size: Option<u64>, offset: u64) -> CopyResult<BlobStream> {
        let delta = self.delta_download(Layer { digest, size: size.unwrap_or(0) });
        let mut download = Download { repository: self.clone(), digest, size, offset, delta, response: None };
        download.request().await?;
        let next = |mut download: Download| async move { Ok(download.next().await?.map(|bytes| (bytes, download))) };
        Ok(stream::try_unfold(download, next).boxed())
    }

    fn for_manifest(&self, manifest: &Bytes) -> Option<Box<dyn Source + Send + '_>> {
        Some(Box::new(Self { image: NewImage { manifest: manifest.clone(), ..self.image.clone() }, ..self.clone() }))
    }

    async fn confirm_blob(&self, digest: Digest) -> CopyResult {
        self.request_blob(Method::HEAD, digest, 0).await.map(drop)
    }
}

/// A blob that continues with a new request if its connection breaks. Its size may be wrong, as some manifests have it.
struct Download {
    repository: ReplicatedRepository,
    digest: Digest,
    size: Option<u64>,
    /// Of the next byte.
    offset: u64,
    delta: DeltaDownload,
    /// With the bytes to skip, if the source has ignored the range. `None` while a delta runs, or if nothing is left.
    response: Option<(Content, u64)>,
}

impl Download {
    async fn request(&mut self) -> CopyResult {
        self.response = None;
        let ReplicatedRepository { active, path, .. } = &self.repository;
        let origin = Origin { upstream: &active.remote, repository: path, identity: Account };
        let delta = tokio::sync::Mutex::new(&mut self.delta);
        let opened = active.limits.patiently(|| async { delta.lock().await.open(origin, self.offset).await }).await;
        if opened.map_err(|error| convert("blob", self.digest, &error))? {
            return Ok(());
        }

        let response = self.repository.request_blob(Method::GET, self.digest, self.offset).await?;
        let skipped = self.offset.saturating_sub(content_range(&response).map_or(0, |(start, _)| start));
        self.response = (response.status() != StatusCode::RANGE_NOT_SATISFIABLE)
            .then(|| (Content::new(response, self.size), skipped));
        Ok(())
    }

    async fn next(&mut self) -> CopyResult<Option<Bytes>> {
        let mut failures = 0;
        loop {
            if self.delta.is_running() {
                match self.delta.next().await {
                    Some(bytes) => {
                        self.offset += bytes.len() as u64;
                        return Ok(Some(bytes));
                    }
                    None if Some(self.offset) == self.size => break,
                    None => self.request().await?,
                }
                continue;
            }

            let Some((content, skipped)) = &mut self.response else { break };
            match content.chunk().await {
                Ok(Some(chunk)) => {
                    self.repository.active.remote.link.count(chunk.len());
                    self.repository.active.copied_bytes.inc_by(chunk.len() as u64);
                    self.repository.active.limits.throttle(chunk.len()).await;

                    let wanted = chunk.slice(chunk.len().min(*skipped as usize)..);
                    *skipped = skipped.saturating_sub(chunk.len() as u64);
                    self.offset += wanted.len() as u64;
                    if !wanted.is_empty() {
                        return Ok(Some(wanted));
                    }
                }
                Ok(None) => break,
                Err(error) if failures == MAX_FRUITLESS_REQUESTS => return Err(convert("blob", self.digest, &error)),
                Err(_) => {
                    failures += 1;
                    self.request().await?;
                }
            }
        }
        Ok(None)
    }
}
