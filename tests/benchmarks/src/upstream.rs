//! A distant registry for mirrors: it answers after a delay, and all its connections share one line.

use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use futures::{StreamExt, TryFutureExt, stream};
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};

use crate::content::Content;
use crate::http::{Body, Endpoint, full_body};
use crate::oci_client::{Blob, MANIFEST_MEDIA_TYPE, Manifest};
use crate::remote::{Pace, RemoteServer};

const BYTES_PER_SECOND: f64 = 100e6;
const DELAY: Duration = Duration::from_millis(20);
/// The blobs of this repository begin after [`SLOW_DELAY`].
pub const SLOW_REPOSITORY: &str = "slow/model";
const SLOW_DELAY: Duration = Duration::from_secs(20);
const PIECE_BYTES: u64 = 256 << 10;

/// An image, which every repository of the upstream has under its digest and under the hex part of that as a tag.
pub struct Image {
    pub manifest: Manifest,
    pub layers: Vec<(String, Content)>,
}

struct Shared {
    manifests: Mutex<HashMap<String, Manifest>>,
    blobs: Mutex<HashMap<String, Content>>,
    line: Mutex<Pace>,
    sent: AtomicU64,
}

/// Stops when it is dropped.
pub struct Upstream {
    pub endpoint: Endpoint,
    shared: Arc<Shared>,
    _server: RemoteServer,
}

fn locked<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Upstream {
    pub fn start() -> Result<Self> {
        let (manifests, blobs, line) = (Mutex::default(), Mutex::default(), Mutex::new(Pace::new(BYTES_PER_SECOND)));
        let shared = Arc::new(Shared { manifests, blobs, line, sent: AtomicU64::new(0) });
        let served = Arc::clone(&shared);
        let server = RemoteServer::start(move || {
            let shared = Arc::clone(&served);
            move |request| answer(Arc::clone(&shared), request).err_into()
        })?;
        Ok(Self { endpoint: Endpoint { address: server.address, tls: None }, shared, _server: server })
    }

    pub fn add_image(&self, layers: usize, size: u64) -> Image {
        let add = |content: Content| {
            let digest = content.digest();
            locked(&self.shared.blobs).insert(digest.clone(), content);
            (digest, content)
        };
        let describe = |(digest, content): &(String, Content)| Blob { digest: digest.clone(), size: content.size };
        let layers: Vec<_> = (0..layers).map(|_| add(Content::unique(size))).collect();
        let described: Vec<_> = layers.iter().map(describe).collect();
        let manifest = Manifest::of(&describe(&add(Content::unique(100))), &described, "mirrored", 600);
        locked(&self.shared.manifests).insert(manifest.digest.replace("sha256:", ""), manifest.clone());
        Image { manifest, layers }
    }

    /// The bytes of blobs that were sent since the last call.
    pub fn take_sent(&self) -> u64 {
        self.shared.sent.swap(0, Ordering::Relaxed)
    }
}

async fn answer(shared: Arc<Shared>, request: Request<Incoming>) -> Result<Response<Body>, http::Error> {
    tokio::time::sleep(DELAY).await;
    let name = request.uri().path().rsplit('/').next().unwrap_or_default();
    let manifest = locked(&shared.manifests).get(name.trim_start_matches("sha256:")).cloned();
    let (response, content) = (Response::builder(), locked(&shared.blobs).get(name).copied());
    if let Some(Manifest { digest, bytes }) = manifest {
        let response = response.header("content-type", MANIFEST_MEDIA_TYPE).header("content-length", bytes.len());
        return response.header("docker-content-digest", digest).body(full_body(bytes));
    }
    let Some(content) = content else {
        let status = if name.is_empty() { StatusCode::OK } else { StatusCode::NOT_FOUND };
        return response.status(status).body(full_body(Bytes::new()));
    };
    if request.method() == Method::GET && request.uri().path().contains(SLOW_REPOSITORY) {
        tokio::time::sleep(SLOW_DELAY).await;
    }
    let response = response.header("content-type", "application/octet-stream").header("content-length", content.size);
    let length = if request.method() == Method::HEAD { 0 } else { content.size };
    let pieces = (0..length).step_by(PIECE_BYTES as usize).flat_map(move |start| content.pieces(start, PIECE_BYTES));
    let frames = stream::iter(pieces).then(move |piece| send(Arc::clone(&shared), piece));
    response.header("docker-content-digest", name).body(StreamBody::new(frames).boxed_unsync())
}

/// Waits until the line is free.
async fn send(shared: Arc<Shared>, piece: Bytes) -> Result<Frame<Bytes>, Infallible> {
    let arrival = locked(&shared.line).pass(piece.len());
    arrival.await;
    shared.sent.fetch_add(piece.len() as u64, Ordering::Relaxed);
    Ok(Frame::data(piece))
}
