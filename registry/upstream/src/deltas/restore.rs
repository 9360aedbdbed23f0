//! Turns the stream of a delta into the stream of its layer.

use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::try_join_all;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, stream};
use tokio::sync::Semaphore;
use tokio::task::JoinError;
use tokio_util::task::AbortOnDropHandle;

use crate::copy::copier::BlobStream;
use roadstead_delta::{BaseRange, Decoder, DeltaError, Piece};
use roadstead_protocol::copy_error::{CopyError, CopyResult};
use roadstead_protocol::delta::Layer;
use roadstead_types::digest::Digest;

/// Bounds the memory and the processors that all deltas of a process take.
static RESTORING: Semaphore = Semaphore::const_new(2);
/// One piece is restored while the one before it is stored.
const PIECES_AHEAD: usize = 2;

/// Where the receiver has the bases.
#[async_trait]
pub trait BaseReader: Send + Sync {
    async fn read(&self, base: Digest, range: Range<u64>) -> CopyResult<Vec<u8>>;
}

#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    #[error("could not read the delta: {0}")]
    Interrupted(CopyError),
    /// A source ends a delta early if it would save nothing.
    #[error("the delta ends before its layer")]
    Incomplete,
    #[error("could not read a base of the delta: {0}")]
    Base(CopyError),
    #[error(transparent)]
    Invalid(#[from] DeltaError),
    #[error("could not apply the delta: {0}")]
    Task(#[from] JoinError),
}

pub type RestoredStream = BoxStream<'static, Result<Bytes, RestoreError>>;

/// The bytes of a layer of this `size`, from the `offset` on. The caller must verify its digest.
pub fn restore(
    delta: BlobStream,
    size: u64,
    offset: u64,
    bases: &[Layer],
    reader: Arc<dyn BaseReader>,
) -> RestoredStream {
    let sizes: Vec<_> = bases.iter().map(|base| base.size).collect();
    let pieces = stream::try_unfold((delta, Decoder::new(size, offset, &sizes)), next_piece);

    let digests: Arc<[Digest]> = bases.iter().map(|base| base.digest).collect();
    // A task of its own releases its permit even if nobody reads the stream.
    let tasks = pieces.map_ok(move |piece| {
        let task = tokio::spawn(restore_piece(piece, Arc::clone(&digests), Arc::clone(&reader)));
        let task = AbortOnDropHandle::new(task);
        async { task.await? }
    });
    tasks.try_buffered(PIECES_AHEAD).boxed()
}

type Decoding = (BlobStream, Decoder);

async fn next_piece((mut delta, mut decoder): Decoding) -> Result<Option<(Piece, Decoding)>, RestoreError> {
    while !decoder.is_complete() {
        if let Some(piece) = decoder.next_piece()? {
            return Ok(Some((piece, (delta, decoder))));
        }
        let bytes = delta.try_next().await.map_err(RestoreError::Interrupted)?;
        decoder.feed(&bytes.ok_or(RestoreError::Incomplete)?);
    }

    // A connection can be used again only if its response was read to the end.
    drop(delta.next().await);
    Ok(None)
}

async fn restore_piece(piece: Piece, bases: Arc<[Digest]>, reader: Arc<dyn BaseReader>) -> Result<Bytes, RestoreError> {
    let permit = RESTORING.acquire().await;

    let reads = piece.base_ranges().into_iter().map(|BaseRange { base, range }| reader.read(bases[base], range));
    let base_bytes = try_join_all(reads).await.map_err(RestoreError::Base)?;

    let restored = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        piece.restore(&base_bytes)
    });
    Ok(restored.await??.into())
}
