//! Test support: a complete registry in this process with its own port, and helpers for clients, servers and mocks.

#![allow(dead_code, unused_imports, reason = "benchmarks use only some of the helpers")]

pub mod archive;
pub mod azurite;
pub mod bucket;
pub mod cli;
pub mod client;
pub mod cluster;
pub mod directory;
pub mod foreign;
pub mod front;
pub mod issuer;
pub mod kubernetes_api;
pub mod line;
pub mod memory;
pub mod raw;
pub mod receiver;
pub mod routes;
pub mod s3;
pub mod server;
pub mod upstream;
pub mod wait;
pub mod workload_identity;

pub use client::{Answer, Client};

use std::net::SocketAddr;
use std::sync::Arc;

use aws_lc_rs::cipher::{AES_128, EncryptingKey, EncryptionContext, UnboundCipherKey};
use memory::MemoryStore;
use roadstead::features::mirrors::Mirrors;
use roadstead::http::service::ApiHandler;
use roadstead::http::service::Services;
use roadstead_config::Config;
use roadstead_core::app::audit_log::AuditLog;
use roadstead_core::app::pull_recorder::PullRecorder;
use roadstead_core::app::request_metrics::HttpMetrics;
use roadstead_core::app::{App, activity};
use roadstead_core::listener::ConnectionLimits;
use roadstead_core::listener::accept::{self, ListenerService};
use roadstead_core::listener::drain::Drain;
use roadstead_core::listener::metrics::ServerMetrics;
use roadstead_core::login::authenticate::Authenticator;
use roadstead_core::reclaim::gc_settings;
use roadstead_index::Index;
use roadstead_index::client::IndexOptions;
use roadstead_index::metrics::IndexMetrics;
use roadstead_types::digest::Digest;
use serde_json::{Value, json};
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

pub const OCI_IMAGE: &str = "application/vnd.oci.image.manifest.v1+json";
pub const OCI_INDEX: &str = "application/vnd.oci.image.index.v1+json";

/// A running registry. It stops when it is dropped.
pub struct Registry {
    pub address: SocketAddr,
    pub store: MemoryStore,
    pub index: Index,
    pub mirrors: Arc<Mirrors>,
    client: Client,
    server: tokio::task::JoinHandle<()>,
    _reporting: DropGuard,
    _directory: tempfile::TempDir,
}

impl std::ops::Deref for Registry {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.client
    }
}

impl Drop for Registry {
    fn drop(&mut self) {
        self.server.abort();
    }
}

impl Registry {
    pub async fn start() -> Self {
        Self::with(|_| {}).await
    }

    /// Starts a registry with a changed configuration.
    pub async fn with(change: impl FnOnce(&mut Config)) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut config = Config::default();
        config.reclaim.undo_seconds = 0;
        config.access.anonymous = Some(roadstead_config::AnonymousAccess::Delete);
        change(&mut config);
        let metrics = prometheus::Registry::new();
        let options = IndexOptions { directory: directory.path().join("index"), min_free_bytes: 0 };
        let index = Index::open(&options, IndexMetrics::register(&metrics).unwrap()).await.unwrap();
        index.set_gc_settings(gc_settings(&config)).await.unwrap();
        let store = MemoryStore::default();
        let audit = AuditLog::open(&config.log).unwrap();
        let auth = Authenticator::new(&config.access).unwrap();
        let app = Arc::new(App {
            config,
            audit,
            activity: activity::Activity::default(),
            auth,
            index: index.clone(),
            store: Arc::new(store.clone()),
            cache: roadstead_store::cache::BlobCache::disabled(Arc::new(store.clone())),
            metrics: HttpMetrics::register(&metrics).unwrap(),
            pulls: PullRecorder::default(),
            pull_counts: roadstead_core::app::pull_counter::PullCounter::default(),
            drain: Drain::new(),
        });
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let reporting = CancellationToken::new();
        tokio::spawn(activity::reporter::run(Arc::clone(&app), address.port(), reporting.clone()));
        let handler = ApiHandler::default();
        let services = Services::open(app, &metrics).await.unwrap();
        let mirrors = Arc::clone(&services.mirrors);
        handler.set_services(services);
        let service = ListenerService {
            handler,
            limits: ConnectionLimits::new(&roadstead_config::Server::default()),
            certificates: None,
            metrics: ServerMetrics::register(&metrics).unwrap(),
            drain: Drain::new(),
            requests: TaskTracker::new(),
        };
        let server = tokio::spawn(accept::run(listener, service));
        let client = Client::new(&format!("http://{address}"));
        Self {
            address,
            store,
            index,
            mirrors,
            client,
            server,
            _reporting: reporting.drop_guard(),
            _directory: directory,
        }
    }
}

/// Incompressible bytes that differ for each seed. A debug build gets them much faster from a cipher than from a loop.
pub fn noise(seed: u64, length: usize) -> Vec<u8> {
    let key = UnboundCipherKey::new(&AES_128, &u128::from(seed).to_le_bytes()).unwrap();
    let mut bytes = vec![0; length];
    let start = EncryptionContext::Iv128([0; 16].into());
    EncryptingKey::ctr(key).unwrap().less_safe_encrypt(&mut bytes, start).unwrap();
    bytes
}

/// The content of a blob. A shorter one is the beginning of a longer one.
pub fn content(length: usize) -> Vec<u8> {
    noise(0, length)
}

/// The manifest of an image whose only layer is `content`.
pub fn image(content: &str) -> Value {
    json!({
        "schemaVersion": 2,
        "mediaType": OCI_IMAGE,
        "config": descriptor("application/vnd.oci.image.config.v1+json", b"{}"),
        "layers": [descriptor("application/vnd.oci.image.layer.v1.tar+gzip", content.as_bytes())],
    })
}

pub fn descriptor(media_type: &str, content: &[u8]) -> Value {
    json!({ "mediaType": media_type, "digest": Digest::of(content).to_string(), "size": content.len() })
}

/// The descriptor of a manifest.
pub fn descriptor_of(manifest: &Value) -> Value {
    descriptor(manifest["mediaType"].as_str().unwrap(), &serde_json::to_vec(manifest).unwrap())
}

pub fn digest_of(manifest: &Value) -> Digest {
    Digest::of(&serde_json::to_vec(manifest).unwrap())
}

#[track_caller]
pub fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in:\n{text}");
    }
}
