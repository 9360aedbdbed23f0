//! Computes the deltas that other registries request, in the share of each. Outlines and frames are cached, so many sites cost one
//! computation. The caller has authorized the request before it comes here.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures::future::try_join_all;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, stream};
use prometheus::{IntCounterVec, Registry};
use roadstead_config::{memory, metrics};
use tokio::sync::mpsc;
use tokio::task::JoinError;
use tokio_util::task::AbortOnDropHandle;

use super::read_range;
use roadstead_core::app::App;
use roadstead_delta::{BaseRange, KEEPALIVE, Outline, Outliner, Plan, similarity};
use roadstead_fair::{FairPermit, FairSemaphore, Reserve, Share, in_current_share};
use roadstead_memory_cache::Cache;
use roadstead_protocol::query::Blob;
use roadstead_store::blob_reader::ReadError;
use roadstead_types::digest::Digest;
use roadstead_upstream::copy::locks::KeyedLocks;
use roadstead_upstream::deltas::KEEPALIVE_INTERVAL;

/// For all outlines and frames, whether cached or in use. A quarter of it caches each kind.
const MEMORY_BYTES: u64 = 128 << 20;
/// What one step can take besides.
const STEP_MEMORY_BYTES: u64 = 48 << 20;
/// A request that waits longer for memory gets no delta.
const MEMORY_TIMEOUT: Duration = Duration::from_secs(20);
const CACHED_TIME: Duration = Duration::from_hours(1);
/// The bytes that are outlined in one step.
const OUTLINE_STEP_BYTES: usize = 1 << 20;
/// An outline takes less than an eighth of its layer, and at most this.
const MAX_OUTLINE_BYTES: u64 = 12 << 20;
/// A large layer that shares less with its bases is not worth its delta. A small one has too few samples to tell.
const MIN_SIMILARITY: f64 = 0.04;
const LARGE_LAYER_BYTES: u64 = 4 << 20;

metrics! {
    pub struct Metrics {
        /// Pieces of deltas that this process has sent: `computed` for the request, or `cached`.
        pieces: IntCounterVec = "roadstead_delta_pieces_total" ["outcome"],
    }
}

#[derive(Debug, thiserror::Error)]
enum SendError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Task(#[from] JoinError),
    #[error("other deltas hold all memory")]
    Busy,
}

/// Holds its part of the memory for as long as it lives.
#[derive(Debug)]
struct Counted<T> {
    value: T,
    _memory: FairPermit,
}

impl AsRef<[u8]> for Counted<Vec<u8>> {
    fn as_ref(&self) -> &[u8] {
        &self.value
    }
}

/// The target with its bases, and the number of a piece.
type FrameKey = (Vec<Digest>, usize);

#[derive(Debug)]
pub struct DeltaSender {
    app: Arc<App>,
    outlines: Cache<Digest, Arc<Counted<Outline>>>,
    outlining: KeyedLocks<Digest>,
    frames: Cache<FrameKey, Bytes>,
    encoding: KeyedLocks<FrameKey>,
    memory: FairSemaphore,
    steps: FairSemaphore,
    metrics: Metrics,
}

/// A blob with its outline.
struct Outlined {
    blob: Blob,
    outline: Arc<Counted<Outline>>,
}

impl DeltaSender {
    pub fn new(app: &Arc<App>, registry: &Registry) -> Result<Arc<Self>, prometheus::Error> {
        let budget = memory::budget(MEMORY_BYTES);
        let outlines = Cache::builder().weigher(|outline: &Arc<Counted<Outline>>| outline.value.memory_bytes());
        let frames = Cache::builder().weigher(Bytes::len);

        Ok(Arc::new(Self {
            app: Arc::clone(app),
            outlines: outlines.max_capacity(budget / 4).time_to_idle(CACHED_TIME).lru().build(),
            outlining: KeyedLocks::default(),
            frames: frames.max_capacity(budget / 4).time_to_idle(CACHED_TIME).lru().build(),
            encoding: KeyedLocks::default(),
            memory: FairSemaphore::with_reserve(budget, Reserve::for_budget(budget)),
            steps: FairSemaphore::new((budget / STEP_MEMORY_BYTES).clamp(1, roadstead_fair::processors())),
            metrics: Metrics::register(registry)?,
        }))
    }

    /// The frames from the piece with the byte `offset` on. They end early if they would save nothing, or after a failure. The receiver
    /// then downloads the rest as it is.
    pub fn stream(self: &Arc<Self>, target: Blob, bases: Vec<Blob>, offset: u64) -> BoxStream<'static, Bytes> {
        // In a task of its own, since a slow receiver must not hold up a computation that others wait for.
        let (frames, received) = mpsc::channel(1);
        let sender = Arc::clone(self);
        let task = AbortOnDropHandle::new(tokio::spawn(in_current_share(async move {
            let digest = target.digest;
            if let Err(error) = Box::pin(sender.send(target, bases, offset, frames)).await {
                tracing::warn!(%digest, %error, "could not compute a delta; the layer is sent whole");
            }
        })));

        let next = |(mut received, task): (mpsc::Receiver<Bytes>, _)| async move {
            let frame = tokio::time::timeout(KEEPALIVE_INTERVAL, received.recv()).await;
            Some((frame.unwrap_or(Some(Bytes::from_static(KEEPALIVE)))?, (received, task)))
        };
        stream::unfold((received, task), next).boxed()
    }

    async fn send(
        &self,
        target: Blob,
        bases: Vec<Blob>,
        offset: u64,
        frames: mpsc::Sender<Bytes>,
    ) -> Result<(), SendError> {
        let bases = try_join_all(bases.into_iter().map(|base| self.outlined(base)));
        let (target, bases) = tokio::try_join!(self.outlined(target), bases)?;

        let outline = &target.outline.value;
        if target.blob.size >= LARGE_LAYER_BYTES && similarity(outline, &outlines_of(&bases)) < MIN_SIMILARITY {
            return Ok(());
        }

        for piece in outline.piece_at(offset)..outline.pieces() {
            if frames.send(self.frame(&target, &bases, piece).await?).await.is_err() {
                break;
            }
        }
        Ok(())
    }

    async fn reserve(&self, bytes: usize) -> Result<FairPermit, SendError> {
        let permit = self.memory.acquire(Share::current(), bytes as u64);
        tokio::time::timeout(MEMORY_TIMEOUT, permit).await.map_err(|_| SendError::Busy)
    }

    /// Runs a step on a thread of its own. The permit lasts as long, also if the request ends.
    async fn run<T: Send + 'static>(
        permit: FairPermit,
        step: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, SendError> {
        let result = tokio::task::spawn_blocking(move || (step(), permit)).await?;
        Ok(result.0)
    }

    async fn outlined(&self, blob: Blob) -> Result<Outlined, SendError> {
        let _only_one = self.outlining.lock(blob.digest).await;
        if let Some(outline) = self.outlines.get(&blob.digest) {
            return Ok(Outlined { blob, outline });
        }

        let mut memory = self.reserve((blob.size / 8).min(MAX_OUTLINE_BYTES) as usize + OUTLINE_STEP_BYTES).await?;
        let mut outliner = Outliner::new(blob.size);
        let mut content = self.app.cache.read(blob.segments.clone(), 0..blob.size);
        let mut bytes = BytesMut::new();
        let mut left = blob.size;
        while let Some(chunk) = content.try_next().await? {
            bytes.extend_from_slice(&chunk);
            left -= chunk.len() as u64;
            if bytes.len() >= OUTLINE_STEP_BYTES || left == 0 {
                let step = bytes.split();
                let feed = move || {
                    outliner.feed(&step);
                    outliner
                };
                outliner = Self::run(self.steps.acquire(Share::current(), 1).await, feed).await?;
            }
        }

        let value = Self::run(self.steps.acquire(Share::current(), 1).await, || outliner.finish()).await?;
        memory.release(memory.count().saturating_sub(value.memory_bytes() as u64));
        let outline = Arc::new(Counted { value, _memory: memory });
        self.outlines.insert(blob.digest, Arc::clone(&outline));
        Ok(Outlined { blob, outline })
    }

    async fn frame(&self, target: &Outlined, bases: &[Outlined], piece: usize) -> Result<Bytes, SendError> {
        let key = ([target].into_iter().chain(bases).map(|layer| layer.blob.digest).collect(), piece);
        let _only_one = self.encoding.lock(FrameKey::clone(&key)).await;
        if let Some(frame) = self.frames.get(&key) {
            self.metrics.pieces.with_label_values(&["cached"]).inc();
            return Ok(frame);
        }

        // A frame is hardly larger than its piece.
        let plan = Plan::new(&target.outline.value, piece, &outlines_of(bases));
        let range = plan.target_range();
        let mut memory = self.reserve((range.end - range.start) as usize).await?;

        let permit = self.steps.acquire(Share::current(), 1).await;
        let read_base = |BaseRange { base, range }| read_range(&self.app, &bases[base].blob, range);
        let base_bytes = try_join_all(plan.base_ranges().into_iter().map(read_base));
        let (target_bytes, base_bytes) = tokio::try_join!(read_range(&self.app, &target.blob, range), base_bytes)?;
        let mut value = Self::run(permit, move || plan.encode(&target_bytes, &base_bytes)).await?;

        value.shrink_to_fit();
        memory.release(memory.count().saturating_sub(value.len() as u64));
        let frame = Bytes::from_owner(Counted { value, _memory: memory });
        self.frames.insert(key, frame.clone());
        self.metrics.pieces.with_label_values(&["computed"]).inc();
        Ok(frame)
    }
}

fn outlines_of(layers: &[Outlined]) -> Vec<&Outline> {
    layers.iter().map(|layer| &layer.outline.value).collect()
}
