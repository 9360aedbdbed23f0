//! [`DeltaDownload`]: the attempt to get one layer as a delta. Wherever it ends, its caller goes on with the whole layer.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, stream};
use reqwest::Response;
use tokio::sync::Mutex;

use super::link::{FIRST_PROBE_BYTES, Speed};
use super::restore::{BaseReader, RestoreError, RestoredStream, restore};
use super::{DeltaRequest, KEEPALIVE_INTERVAL, is_keepalive};
use crate::copy::copier::BlobStream;
use crate::error::request_error;
use crate::{Identity, Upstream, UpstreamError};
use roadstead_protocol::copy_error::CopyError;
use roadstead_protocol::delta::{Deltas, Layer, MIN_LAYER_BYTES};

/// After this many requests in a row without a new byte, the whole layer is downloaded.
const MAX_FRUITLESS_REQUESTS: u32 = 3;
/// In bytes a second, for a link that is not measured: deltas are forced, or a probe would cost more than the layer.
const ASSUMED_RATE: u64 = 128 << 10;
const MIN_PATIENCE: Duration = Duration::from_secs(5);

/// The registry that wants a layer.
#[async_trait]
pub trait Receiver: BaseReader {
    /// The layers that it proposes as bases. None if it has nothing similar.
    async fn bases(&self, layer: Layer) -> Vec<Layer>;
    /// Counts bytes of a delta, and waits while they exceed its bandwidth.
    async fn count_sent(&self, bytes: usize);
    fn count_restored(&self, bytes: usize);
}

/// Where a layer is requested.
#[derive(Clone, Copy, Debug)]
pub struct Origin<'o> {
    pub upstream: &'o Upstream,
    pub repository: &'o str,
    pub identity: Identity,
}

pub struct DeltaDownload {
    receiver: Arc<dyn Receiver>,
    layer: Layer,
    is_forced: bool,
    requests_left: u32,
    /// The lock only makes the download `Sync`.
    running: Option<Mutex<RestoredStream>>,
}

impl std::fmt::Debug for DeltaDownload {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DeltaDownload").field("layer", &self.layer).finish_non_exhaustive()
    }
}

impl DeltaDownload {
    pub fn new(receiver: Arc<dyn Receiver>, layer: Layer, deltas: Deltas) -> Self {
        let is_wanted = deltas != Deltas::Never && layer.size >= MIN_LAYER_BYTES;
        let requests_left = if is_wanted { MAX_FRUITLESS_REQUESTS } else { 0 };
        Self { receiver, layer, is_forced: deltas == Deltas::Always, requests_left, running: None }
    }

    pub const fn is_running(&self) -> bool {
        self.running.is_some()
    }

    /// Requests the layer from an offset on. Returns false if the caller is to download it whole. Fails only if the upstream is down, so
    /// that a restart of the source does not cost the delta.
    pub async fn open(&mut self, origin: Origin<'_>, offset: u64) -> Result<bool, UpstreamError> {
        let Origin { upstream, repository, .. } = origin;
        if offset >= self.layer.size
            || (!self.is_forced && upstream.link.is_known_fast())
            || upstream.link.is_known_to_refuse(repository)
            || upstream.link.distrusts(self.layer.digest)
        {
            return Ok(false);
        }

        while self.requests_left > 0 && !self.is_running() {
            match Box::pin(self.request(origin, offset)).await {
                Ok(Some(running)) => self.running = Some(Mutex::new(running)),
                Ok(None) => self.requests_left = 0,
                Err(error @ UpstreamError::Limited { .. }) => return Err(error),
                Err(error) if Box::pin(upstream.check()).await.is_err() => return Err(error),
                Err(error) => tracing::debug!(digest = %self.layer.digest, %error, "could not request a delta"),
            }
            self.requests_left = self.requests_left.saturating_sub(1);
        }
        Ok(self.is_running())
    }

    async fn request(&self, origin: Origin<'_>, offset: u64) -> Result<Option<RestoredStream>, UpstreamError> {
        let Origin { upstream, repository, identity } = origin;
        let Layer { digest, size } = self.layer;
        let bases = self.receiver.bases(self.layer).await;
        if bases.is_empty() {
            return Ok(None);
        }

        let is_unmeasured = self.is_forced || size - offset < FIRST_PROBE_BYTES;
        let speed = if is_unmeasured {
            Some(Speed::Slow(ASSUMED_RATE))
        } else {
            upstream.speed(repository, identity, size - offset).await?
        };
        let Some(Speed::Slow(rate)) = speed else { return Ok(None) };
        // A busy source may take half of the time that the whole layer needs.
        let patience = Duration::from_secs((size - offset) / rate / 2).max(MIN_PATIENCE);

        let request = DeltaRequest { digest, bases: bases.iter().map(|base| base.digest).collect(), offset };
        let Some(response) = upstream.request_delta(repository, &request.resource(), identity).await? else {
            return Ok(None);
        };
        let delta = body(response, Arc::clone(&self.receiver), patience);
        Ok(Some(restore(delta, size, offset, &bases, Arc::clone(&self.receiver) as Arc<dyn BaseReader>)))
    }

    /// The next bytes of the layer. After `None`, the caller opens it again, unless it has them all.
    pub async fn next(&mut self) -> Option<Bytes> {
        match self.running.as_mut()?.get_mut().next().await {
            Some(Ok(bytes)) => {
                self.requests_left = MAX_FRUITLESS_REQUESTS;
                self.receiver.count_restored(bytes.len());
                return Some(bytes);
            }
            None | Some(Err(RestoreError::Interrupted(_))) => {}
            Some(Err(RestoreError::Incomplete)) => self.requests_left = 0,
            Some(Err(error)) => {
                tracing::warn!(digest = %self.layer.digest, %error, "could not use a delta; downloading the whole layer");
                self.requests_left = 0;
            }
        }
        self.running = None;
        None
    }
}

/// The bytes of a delta. They end early if the source only keeps the connection open for longer than `patience`.
fn body(response: Response, receiver: Arc<dyn Receiver>, patience: Duration) -> BlobStream {
    let next = move |(mut response, receiver, waited): (Response, Arc<dyn Receiver>, Duration)| async move {
        let chunk = response.chunk().await.map_err(|error| CopyError::Failed(request_error(error).to_string()))?;
        // The keepalives tell the time of the source. A clock here would also count a link that stalls.
        let waited =
            if chunk.as_deref().is_some_and(is_keepalive) { waited + KEEPALIVE_INTERVAL } else { Duration::ZERO };
        let Some(chunk) = chunk.filter(|_| waited < patience) else { return Ok(None) };

        receiver.count_sent(chunk.len()).await;
        Ok(Some((chunk, (response, receiver, waited))))
    };
    stream::try_unfold((response, receiver, Duration::ZERO), next).boxed()
}
