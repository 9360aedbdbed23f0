//! A model of a hosted bucket: each request has a delay and a speed limit, and any number of them run at once.
//!
//! A real S3 server would take the CPUs of the registry that is measured, and a hosted one does not. So this one checks no signatures,
//! computes no checksums, and keeps generated content only as its seed.

mod api;
mod azure;
mod object;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use anyhow::Result;
use futures::{StreamExt, stream};
use http::{Method, Request, Response};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};

use crate::http::Body;
use crate::remote::{Pace, RemoteServer};
use crate::s3::S3;
use api::Objects;
use azure::Container;
use object::Object;

/// The figures that the transfer manager of the AWS SDK for Rust assumes for one request to S3.
const FIRST_BYTE_DELAY: Duration = Duration::from_millis(30);
const DOWNLOAD_BYTES_PER_SECOND: f64 = 90e6;
const UPLOAD_BYTES_PER_SECOND: f64 = 45e6;
const SLOW_BYTES_PER_SECOND: f64 = 2e6;
const SLOW_ONE_IN: u64 = 20;
/// The number of the first slow connection. It is low, so that every parallel download meets one.
const FIRST_SLOW: u64 = 3;

#[derive(Default)]
struct Shared {
    objects: Mutex<Objects>,
    container: Mutex<Container>,
    sent: AtomicU64,
    has_slow_connections: AtomicBool,
    /// The connections that have downloaded something while some were slow.
    numbered: AtomicU64,
}

/// Stops when it is dropped.
pub struct Bucket {
    pub access: S3,
    shared: Arc<Shared>,
    _server: RemoteServer,
}

impl Bucket {
    pub fn start() -> Result<Self> {
        let shared = Arc::<Shared>::default();
        let served = Arc::clone(&shared);
        let server = RemoteServer::start(move || {
            let (shared, number) = (Arc::clone(&served), Arc::default());
            move |request| answer(Arc::clone(&shared), Arc::clone(&number), request)
        })?;
        let access = S3 {
            endpoint: format!("http://{}", server.address),
            bucket: "bench".to_owned(),
            access_key: "any".to_owned(),
            secret_key: "anything".to_owned(),
        };
        Ok(Self { access, shared, _server: server })
    }

    /// The bytes of objects that were sent since the last call.
    pub fn take_sent(&self) -> u64 {
        self.shared.sent.swap(0, Ordering::Relaxed)
    }

    /// Copies the objects below one prefix to another.
    pub fn copy_prefix(&self, from: &str, to: &str) {
        self.shared.objects.lock().unwrap_or_else(PoisonError::into_inner).copy_prefix(from, to);
    }

    /// Makes one connection in twenty send 2 MB/s, or ends that.
    pub fn set_slow_connections(&self, has_some: bool) {
        self.shared.has_slow_connections.store(has_some, Ordering::Relaxed);
    }
}

async fn answer(
    shared: Arc<Shared>,
    connection: Arc<OnceLock<u64>>,
    request: Request<Incoming>,
) -> Result<Response<Body>> {
    let (request, mut body) = request.into_parts();
    let (mut received, mut pace) = (Object::default(), Pace::new(UPLOAD_BYTES_PER_SECOND));
    while let Some(frame) = body.frame().await {
        let Ok(bytes) = frame?.into_data() else { continue };
        received.append(&bytes);
        pace.pass(bytes.len()).await;
    }
    tokio::time::sleep(FIRST_BYTE_DELAY).await;
    let response = if request.headers.contains_key("x-ms-version") {
        shared.container.lock().unwrap_or_else(PoisonError::into_inner).answer(&request, received)?
    } else {
        shared.objects.lock().unwrap_or_else(PoisonError::into_inner).answer(&request, received)?
    };
    let (mut response, content) = response.into_parts();
    response.headers.insert("content-length", content.len().into());
    let content = if request.method == Method::HEAD { Object::default() } else { content };
    let is_object = response.headers.contains_key("last-modified");
    let is_slow = is_object
        && shared.has_slow_connections.load(Ordering::Relaxed)
        && connection.get_or_init(|| shared.numbered.fetch_add(1, Ordering::Relaxed)) % SLOW_ONE_IN == FIRST_SLOW;
    let mut pace = Pace::new(if is_slow { SLOW_BYTES_PER_SECOND } else { DOWNLOAD_BYTES_PER_SECOND });
    let frames = stream::iter(content.into_pieces()).then(move |piece| {
        let (arrival, shared) = (pace.pass(piece.len()), Arc::clone(&shared));
        async move {
            arrival.await;
            shared.sent.fetch_add(if is_object { piece.len() as u64 } else { 0 }, Ordering::Relaxed);
            Ok(Frame::data(piece))
        }
    });
    Ok(Response::from_parts(response, StreamBody::new(frames).boxed_unsync()))
}
