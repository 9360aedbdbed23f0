//! A fake upstream registry. It serves images that tests make, records its requests, and has the habits and faults of real registries.

mod respond;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use hyper_util::rt::TokioIo;
use roadstead_types::digest::Digest;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use super::{OCI_IMAGE, OCI_INDEX, descriptor, descriptor_of, digest_of};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Login {
    #[default]
    None,
    /// Every request needs a token, which anonymous clients get for public repositories.
    Bearer,
    /// Every request needs the password. A wrong one gets 403, as from ECR.
    Basic,
}

/// How the upstream behaves. Tests change it at any time.
#[derive(Clone, Debug, Default)]
pub struct Habits {
    pub login: Login,
    /// The password of the user `mirror`, which is also its identity token.
    pub password: String,
    /// The repositories that only that user sees.
    pub private: BTreeSet<String>,
    /// Only `/v2/` has a challenge.
    pub hides_challenge: bool,
    /// Tokens of an earlier generation are invalid.
    pub token_generation: u32,
    /// The origin of the token service. `None` means its own.
    pub realm: Option<String>,
    /// The origin to which manifests and blobs are redirected.
    pub redirect: Option<String>,
    pub omits_digest: bool,
    pub omits_length: bool,
    pub compresses_manifests: bool,
    pub ignores_range: bool,
    pub has_referrers_api: bool,
    /// Every request gets this status.
    pub status: Option<u16>,
    /// Requests wait until this ends.
    pub is_silent: bool,
    /// The same for the requests whose line contains this.
    pub silent_at: Option<&'static str>,
    /// The GET requests for manifests that are left, of 100.
    pub pulls_left: Option<u64>,
    /// The connection breaks after this many bytes of a blob.
    pub breaks_after: Option<usize>,
    /// Blobs wait at this offset until it changes.
    pub holds_at: Option<usize>,
    /// The first byte of each blob is wrong.
    pub corrupts: bool,
    /// Bytes per second of each blob.
    pub rate: Option<usize>,
    /// The first one that matches a request is sent instead of the usual answer.
    pub answers: Vec<FixedAnswer>,
}

/// An answer for the requests whose line and `Authorization` contain all of some words.
#[derive(Clone, Debug)]
pub struct FixedAnswer {
    words: String,
    status: u16,
    headers: Vec<(&'static str, String)>,
    body: Bytes,
    times: usize,
}

impl FixedAnswer {
    pub fn new(words: &str, status: u16) -> Self {
        Self { words: words.into(), status, headers: Vec::new(), body: Bytes::new(), times: usize::MAX }
    }

    pub fn header(mut self, name: &'static str, value: &str) -> Self {
        self.headers.push((name, value.into()));
        self
    }

    pub fn body(self, body: impl Into<Bytes>) -> Self {
        Self { body: body.into(), ..self }
    }

    /// With the body of an error of a registry.
    pub fn error(self, code: &str, message: &str) -> Self {
        let errors = json!({ "errors": [{ "code": code, "message": message }] });
        self.header("content-type", "application/json").body(errors.to_string())
    }

    pub fn times(self, times: usize) -> Self {
        Self { times, ..self }
    }
}

#[derive(Clone, Debug)]
pub struct SeenRequest {
    /// Such as `GET /v2/a/manifests/v1`.
    pub line: String,
    pub authorization: Option<String>,
    pub range: Option<String>,
    /// Whether it came to [`FakeUpstream::other_host`].
    pub is_elsewhere: bool,
}

#[derive(Debug, Default)]
struct State {
    habits: Habits,
    host: String,
    /// By repository, and tag or digest.
    manifests: BTreeMap<(String, String), Value>,
    blobs: BTreeMap<(String, String), Bytes>,
    requests: Vec<SeenRequest>,
    blob_bytes_sent: usize,
}

type Shared = Arc<Mutex<State>>;

/// An image with one layer.
#[derive(Clone, Debug)]
pub struct TestImage {
    pub manifest: Value,
    pub digest: Digest,
    pub layer: Bytes,
    pub layer_digest: Digest,
}

pub struct FakeUpstream {
    state: Shared,
    /// `127.0.0.1:<port>`
    pub host: String,
    /// Another port that stands for a content delivery network or a foreign token service. It needs no login.
    pub other_host: String,
}

/// The content of a layer, which differs for each seed.
pub fn content(seed: u64, size: usize) -> Bytes {
    super::noise(seed, size).into()
}

async fn listen(state: &Shared, is_elsewhere: bool, tls: Option<TlsAcceptor>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (host, state) = (listener.local_addr().unwrap().to_string(), Arc::clone(state));
    tokio::spawn(async move {
        while let Ok((connection, _)) = listener.accept().await {
            let (state, tls) = (Arc::clone(&state), tls.clone());
            connection.set_nodelay(true).unwrap();
            tokio::spawn(async move {
                let service =
                    hyper::service::service_fn(|request| respond::handle(state.clone(), is_elsewhere, request));
                let server = hyper::server::conn::http1::Builder::new();
                match tls {
                    None => drop(server.serve_connection(TokioIo::new(connection), service).await),
                    Some(tls) => {
                        let Ok(connection) = tls.accept(connection).await else { return };
                        drop(server.serve_connection(TokioIo::new(connection), service).await);
                    }
                }
            });
        }
    });
    host
}

impl FakeUpstream {
    pub async fn start() -> Self {
        Self::with_tls(None).await
    }

    pub async fn with_tls(tls: Option<TlsAcceptor>) -> Self {
        let state = Shared::default();
        let (host, other_host) = (listen(&state, false, tls).await, listen(&state, true, None).await);
        state.lock().unwrap().host.clone_from(&host);
        Self { state, host, other_host }
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.host)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub fn change(&self, change: impl FnOnce(&mut Habits)) {
        change(&mut self.state().habits);
    }

    /// Replaces the fixed answers.
    pub fn answer(&self, answers: impl Into<Vec<FixedAnswer>>) {
        self.state().habits.answers = answers.into();
    }

    pub fn add_blob(&self, repository: &str, bytes: Bytes) -> Digest {
        let digest = Digest::of(&bytes);
        self.state().blobs.insert((repository.into(), digest.to_string()), bytes);
        digest
    }

    /// An empty tag means none.
    pub fn add_manifest(&self, repository: &str, tag: &str, manifest: &Value) -> Digest {
        let digest = digest_of(manifest);
        for reference in [digest.to_string(), tag.to_owned()].into_iter().filter(|reference| !reference.is_empty()) {
            self.state().manifests.insert((repository.into(), reference), manifest.clone());
        }
        digest
    }

    pub fn add_image(&self, repository: &str, tag: &str, layer: Bytes) -> TestImage {
        let manifest = json!({
            "schemaVersion": 2,
            "mediaType": OCI_IMAGE,
            "config": descriptor("application/vnd.oci.image.config.v1+json", b"{}"),
            "layers": [descriptor("application/vnd.oci.image.layer.v1.tar", &layer)],
        });
        self.add_blob(repository, Bytes::from_static(b"{}"));
        let layer_digest = self.add_blob(repository, layer.clone());
        TestImage { digest: self.add_manifest(repository, tag, &manifest), manifest, layer, layer_digest }
    }

    pub fn add_index(&self, repository: &str, tag: &str, manifests: &[&Value]) -> Digest {
        let manifests: Vec<_> = manifests.iter().copied().map(descriptor_of).collect();
        self.add_manifest(
            repository,
            tag,
            &json!({ "schemaVersion": 2, "mediaType": OCI_INDEX, "manifests": manifests }),
        )
    }

    pub fn delete_tag(&self, repository: &str, tag: &str) {
        self.state().manifests.remove(&(repository.into(), tag.into()));
    }

    pub fn requests(&self) -> Vec<SeenRequest> {
        self.state().requests.clone()
    }

    /// The number of requests with this method whose path contains `part`. Both may be empty.
    pub fn count(&self, method: &str, part: &str) -> usize {
        let matches = |seen: &&SeenRequest| seen.line.starts_with(method) && seen.line.contains(part);
        self.state().requests.iter().filter(matches).count()
    }

    pub fn forget_requests(&self) {
        self.state().requests.clear();
    }

    pub fn blob_bytes_sent(&self) -> usize {
        self.state().blob_bytes_sent
    }
}
