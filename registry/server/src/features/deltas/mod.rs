//! Deltas: a layer travels to another Roadstead as its difference from layers that it has. [`sender`] computes them, and [`receiver`] is
//! what replications and mirrors give to `roadstead_upstream::deltas`. `docs/reference/deltas.md` has the rules.

pub mod receiver;
pub mod sender;

use std::ops::Range;

use futures::TryStreamExt;

use roadstead_core::app::App;
use roadstead_protocol::query::Blob;
use roadstead_store::blob_reader::ReadError;

/// A range of a blob, in one buffer.
async fn read_range(app: &App, blob: &Blob, range: Range<u64>) -> Result<Vec<u8>, ReadError> {
    let mut bytes = Vec::with_capacity((range.end - range.start) as usize);
    let mut content = app.cache.read(blob.segments.clone(), range);
    while let Some(chunk) = content.try_next().await? {
        bytes.extend_from_slice(&chunk);
    }
    Ok(bytes)
}
