//! A distant registry for mirrors: it answers after a delay, and all its connections share one line.

use std::collections::HashMap;
use std::convert::Infallible;
use std::net::{Ipv4Addr, TcpListener};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use futures::{StreamExt, stream};
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper_util::rt::TokioIo;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::content::Content;
use crate::http::{Body, Endpoint, full_body};
use crate::oci_client::{Blob, MANIFEST_MEDIA_TYPE, Manifest};

const BYTES_PER_SECOND: f64 = 100e6;
const DELAY: Duration = Duration::from_millis(20);
const PIECE_BYTES: u64 = 256 << 10;
/// How far a late sender may catch up. Without it, every delay of a timer would lower the rate.
const BURST: Duration = Duration::from_millis(10);

/// An image, which every repository of the upstream has under its digest and under the hex part of that as a tag.
pub struct Image {
    pub manifest: Manifest,
    pub layers: Vec<(String, Content)>,
}

struct Shared {
    manifests: Mutex<HashMap<String, Manifest>>,
    blobs: Mutex<HashMap<String, Content>>,
    /// When the line has sent all that was given to it.
    line: Mutex<Instant>,
    sent: AtomicU64,
}

/// Stops when it is dropped.
pub struct Upstream {
    pub endpoint: Endpoint,
    shared: Arc<Shared>,
    _stop: oneshot::Sender<()>,
}

fn locked<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Upstream {
    /// Runs on a thread of its own, so that busy clients do not slow it down.
    pub fn start() -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let endpoint = Endpoint { address: listener.local_addr()?, tls: None };
        let (manifests, blobs, line) = (Mutex::default(), Mutex::default(), Mutex::new(Instant::now()));
        let shared = Arc::new(Shared { manifests, blobs, line, sent: AtomicU64::new(0) });
        let (runtime, (stop, stopped)) =
            (tokio::runtime::Builder::new_current_thread().enable_all().build()?, oneshot::channel());
        runtime.spawn(serve(listener, Arc::clone(&shared)));
        std::thread::spawn(move || runtime.block_on(stopped));
        Ok(Self { endpoint, shared, _stop: stop })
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

async fn serve(listener: TcpListener, shared: Arc<Shared>) -> Result<()> {
    let listener = tokio::net::TcpListener::from_std(listener)?;
    loop {
        let (socket, shared) = (listener.accept().await?.0, Arc::clone(&shared));
        socket.set_nodelay(true)?;
        let service = hyper::service::service_fn(move |request| answer(Arc::clone(&shared), request));
        tokio::spawn(hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(socket), service));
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
    let response = response.header("content-type", "application/octet-stream").header("content-length", content.size);
    let length = if request.method() == Method::HEAD { 0 } else { content.size };
    let pieces = (0..length).step_by(PIECE_BYTES as usize).flat_map(move |start| content.pieces(start, PIECE_BYTES));
    let frames = stream::iter(pieces).then(move |piece| send(Arc::clone(&shared), piece));
    response.header("docker-content-digest", name).body(StreamBody::new(frames).boxed_unsync())
}

/// Waits until the line is free.
async fn send(shared: Arc<Shared>, piece: Bytes) -> Result<Frame<Bytes>, Infallible> {
    let turn = {
        let mut line = locked(&shared.line);
        let turn = Instant::now().checked_sub(BURST).map_or(*line, |earliest| earliest.max(*line));
        *line = turn + Duration::from_secs_f64(piece.len() as f64 / BYTES_PER_SECOND);
        turn
    };
    if turn > Instant::now() {
        tokio::time::sleep_until(turn).await;
    }
    shared.sent.fetch_add(piece.len() as u64, Ordering::Relaxed);
    Ok(Frame::data(piece))
}
