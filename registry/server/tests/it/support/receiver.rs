//! A receiver of webhooks that records what it gets, and answers as a test says.

use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, stream};
use http::{HeaderMap, Request, Response};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::net::TcpListener;

use super::wait::eventually;

#[derive(Clone, Debug)]
pub struct Delivery {
    pub path: String,
    pub headers: HeaderMap,
    pub body: String,
    pub at: std::time::Instant,
    pub reply: Reply,
}

impl Delivery {
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }

    pub fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap()
    }

    /// `repository:tag`, in the format `standard`.
    pub fn subject(&self) -> String {
        self.json()["subject"].as_str().unwrap().to_owned()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reply {
    Status(u16),
    WithHeader(u16, &'static str, &'static str),
    /// 200 after this time.
    Late(Duration),
    /// 200 with a body that never ends.
    Endless,
    /// 403 with a body that repeats this text without end.
    Refusal(&'static str),
    WithBody(u16, &'static str),
}

pub const OK: Reply = Reply::Status(200);
pub const HANG: Reply = Reply::Late(Duration::from_hours(1));

type Behavior = Box<dyn FnMut(&Delivery) -> Reply + Send>;

pub struct Receiver {
    pub url: String,
    state: Arc<Mutex<(Behavior, Vec<Delivery>)>>,
}

impl Receiver {
    pub async fn start(behavior: impl FnMut(&Delivery) -> Reply + Send + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let state = Arc::new(Mutex::new((Box::new(behavior) as Behavior, Vec::new())));
        let shared = Arc::clone(&state);
        let handle = move |request: Request<Incoming>| {
            let state = Arc::clone(&shared);
            async move {
                let (head, body) = request.into_parts();
                let body = String::from_utf8(body.collect().await?.to_bytes().into()).unwrap();
                let mut delivery = Delivery {
                    path: head.uri.to_string(),
                    headers: head.headers,
                    body,
                    at: std::time::Instant::now(),
                    reply: OK,
                };
                let reply = {
                    let (behavior, seen) = &mut *state.lock().unwrap();
                    delivery.reply = behavior(&delivery);
                    seen.push(delivery.clone());
                    delivery.reply
                };
                let mut response = Response::builder();
                match reply {
                    Reply::Status(status) | Reply::WithBody(status, _) => response = response.status(status),
                    Reply::WithHeader(status, name, value) => response = response.status(status).header(name, value),
                    Reply::Late(time) => tokio::time::sleep(time).await,
                    Reply::Refusal(_) => response = response.status(403),
                    Reply::Endless => {}
                }
                let chunk: Option<&[u8]> = match reply {
                    Reply::Endless => Some(&[b'x'; 4096]),
                    Reply::Refusal(text) | Reply::WithBody(_, text) => Some(text.as_bytes()),
                    _ => None,
                };
                let times = if matches!(reply, Reply::WithBody(..)) { 1 } else { usize::MAX };
                let frames = stream::iter(chunk.map(Bytes::from_static).into_iter().cycle().take(times))
                    .map(|chunk| Ok::<_, Infallible>(Frame::data(chunk)));
                Ok::<_, hyper::Error>(response.body(StreamBody::new(frames)).unwrap())
            }
        };
        tokio::spawn(async move {
            while let Ok((connection, _)) = listener.accept().await {
                let service = hyper::service::service_fn(handle.clone());
                tokio::spawn(
                    hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(connection), service),
                );
            }
        });
        Self { url, state }
    }

    pub fn answer(&self, reply: Reply) {
        self.state.lock().unwrap().0 = Box::new(move |_| reply);
    }

    pub fn attempts(&self) -> Vec<Delivery> {
        self.state.lock().unwrap().1.clone()
    }

    /// The subjects of the accepted events, each at its first time.
    pub fn accepted(&self) -> Vec<String> {
        let mut ids = std::collections::BTreeSet::new();
        let accepted = self.attempts().into_iter().filter(|attempt| matches!(attempt.reply, OK | Reply::Endless));
        accepted
            .filter(|attempt| ids.insert(attempt.header("webhook-id").to_owned()))
            .map(|attempt| attempt.subject())
            .collect()
    }

    pub async fn wait_for_attempts(&self, count: usize) -> Vec<Delivery> {
        eventually(format!("{count} attempts"), async || self.attempts().len() >= count).await;
        self.attempts()
    }

    pub async fn wait_for_accepted(&self, count: usize) -> Vec<String> {
        eventually(format!("{count} accepted events"), async || self.accepted().len() >= count).await;
        self.accepted()
    }
}
