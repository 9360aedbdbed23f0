//! The bytes of a blob from an offset to its end. If the connection breaks, it continues with a new request.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, Method, StatusCode};

use super::blob_request::{Audience, BlobRequest};
use super::progress::TransferError;
use super::transfer::Transfer;
use super::{MirrorError, MirroredRepository};
use crate::features::deltas::receiver::{LocalReceiver, NewImage};
use roadstead_protocol::delta::Layer;
use roadstead_types::digest::Digest;
use roadstead_upstream::UpstreamError;
use roadstead_upstream::content::Content;
use roadstead_upstream::deltas::download::{DeltaDownload, Origin};
use roadstead_upstream::headers::content_range;

/// After this many requests in a row without a new byte, the download fails.
const MAX_FRUITLESS_REQUESTS: u32 = 3;
const RETRY_DELAY: Duration = Duration::from_millis(200);

#[derive(Debug)]
pub struct UpstreamBody {
    repository: MirroredRepository,
    digest: Digest,
    size: u64,
    audience: Audience,
    /// The offset of the next byte.
    pub offset: u64,
    delta: DeltaDownload,
    /// The response, and the offset of its next byte. That is earlier than `offset` if the upstream has ignored the range.
    response: Option<(Content, u64)>,
    /// The URL of the upstream that answers.
    pub source: String,
}

impl UpstreamBody {
    pub async fn open(transfer: &Transfer, audience: Audience, offset: u64) -> Result<Self, TransferError> {
        let repository = transfer.repository.clone();
        let digest = transfer.digest;
        let size = transfer.size;
        let receiver = LocalReceiver {
            app: Arc::clone(repository.app()),
            repository: repository.name.clone(),
            image: NewImage::default(),
            savings: repository.mirror.counters.savings.clone(),
            downloaded: repository.mirror.counters.upstream_bytes.clone(),
            limits: None,
        };
        let delta =
            DeltaDownload::new(Arc::new(receiver), Layer { digest, size }, repository.mirror.defined.mirror.deltas);

        let mut body =
            Self { repository, digest, size, audience, offset, delta, response: None, source: String::new() };
        body.request().await?;
        Ok(body)
    }

    /// Returns whether the rest comes as a delta. If the upstream fails, the request for the whole blob finds that out, and tries the next.
    async fn request_delta(&mut self) -> bool {
        let Some(source) = self.repository.mirror.sources.first_working() else { return false };
        let identity = source.identity(self.audience != Audience::LoggedIn);
        let origin = Origin { upstream: &source.upstream, repository: self.repository.path(), identity };
        self.source.clone_from(&source.url);
        self.delta.open(origin, self.offset).await.unwrap_or(false)
    }

    async fn request(&mut self) -> Result<(), TransferError> {
        if self.request_delta().await {
            return Ok(());
        }

        let range = HeaderValue::try_from(format!("bytes={}-", self.offset)).ok().filter(|_| self.offset > 0);
        let request = BlobRequest { method: Method::GET, digest: self.digest, range, audience: self.audience };
        let (response, source) = self.repository.request_blob(&request).await?;

        let part = match response.status() {
            StatusCode::OK => None,
            _ => Some(content_range(&response).ok_or(TransferError::NotStored)?),
        };
        let response = Content::new(response, Some(self.size));
        let (start, size) = part.unwrap_or_else(|| (0, response.length()));
        // The manifest has a wrong size. Some clients accept that.
        if start > self.offset || size.is_some_and(|size| size != self.size) {
            return Err(TransferError::NotStored);
        }

        (self.response, self.source) = (Some((response, start)), source);
        Ok(())
    }

    /// The next bytes. `None` after the last one.
    pub async fn next(&mut self) -> Result<Option<Bytes>, TransferError> {
        let mut failures = 0;
        while self.offset < self.size {
            if let Some(bytes) = self.delta.next().await {
                self.offset += bytes.len() as u64;
                return Ok(Some(bytes));
            }

            let failure = match &mut self.response {
                None => match self.request().await {
                    Ok(()) => continue,
                    Err(TransferError::Failed(error)) => error,
                    Err(error) => return Err(error),
                },
                Some((response, at)) => match response.chunk().await {
                    Ok(Some(chunk)) => {
                        self.repository.mirror.counters.upstream_bytes.inc_by(chunk.len() as u64);
                        self.repository.mirror.sources.count_received(&self.source, chunk.len());
                        let start = std::mem::replace(at, *at + chunk.len() as u64);
                        let end = self.size.min(*at);
                        if end <= self.offset {
                            continue;
                        }

                        let from = std::mem::replace(&mut self.offset, end);
                        return Ok(Some(chunk.slice((from - start) as usize..(end - start) as usize)));
                    }
                    Ok(None) => UpstreamError::Invalid("it has sent only a part of the blob".into()).into(),
                    Err(error) => MirrorError::from(error),
                },
            };

            (self.response, failures) = (None, failures + 1);
            if failures > MAX_FRUITLESS_REQUESTS {
                return Err(failure.into());
            }
            tokio::time::sleep(RETRY_DELAY * (failures - 1).pow(2)).await;
        }

        Ok(None)
    }
}
