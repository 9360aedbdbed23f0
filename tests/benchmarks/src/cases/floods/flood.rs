//! The noisy client. It has a thread and a runtime of its own, so that its work is no part of the latency of the quiet client.

use std::cell::{Cell, RefCell};
use std::pin::pin;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use clap::ValueEnum;
use futures::future::{join_all, select};
use tokio::sync::oneshot;

use super::scene::{BIG, LAYERS, LISTED, NOISY_USER, Registry, Scene, TAGGED};
use crate::cases::{fill, pages, rights};
use crate::http::{Connection, Endpoint};
use crate::upstream::SLOW_REPOSITORY;

/// A client that was refused tries again after this time.
const RETRY_PAUSE: Duration = Duration::from_millis(20);
const MISS_BYTES: u64 = 100_000;
const SLOW_LAYER_BYTES: u64 = 2 << 20;

/// What the noisy client does, in the order of the measurements.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Flood {
    /// Pulls a manifest by its tag.
    Manifests,
    /// Lists repositories and tags.
    Lists,
    /// Searches for a text that nothing contains.
    Search,
    /// Asks for the images with an advisory.
    Affected,
    /// Asks for the space that all repositories need.
    Du,
    /// Filters the images of the largest repository.
    ImageList,
    /// Opens pages of the web UI.
    Pages,
    /// Asks for tokens with a password.
    Tokens,
    /// Pushes new tags.
    Tags,
    /// Pulls a layer of 64 MiB.
    LargePulls,
    /// Pulls that layer at 200 kB/s on each connection.
    SlowPulls,
    /// Pushes new layers of 16 to 64 MiB.
    LargePushes,
    /// Pulls new images of 100 kB through a mirror.
    Misses,
    /// Pulls layers through a mirror whose upstream takes 20 s for each. It is the last, since its downloads outlive their clients.
    SlowUpstream,
}

impl Flood {
    pub fn all() -> impl Iterator<Item = Self> {
        Self::value_variants().iter().copied()
    }

    pub fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    /// The name of a figure that was measured beside this flood.
    pub fn figure(self, column: &str) -> String {
        format!("{column} · {}", self.name())
    }

    pub const fn connections(self) -> usize {
        match self {
            Self::ImageList => 4,
            Self::SlowUpstream => 40,
            Self::LargePushes => 50,
            Self::LargePulls | Self::SlowPulls => 200,
            _ => 64,
        }
    }

    /// `number` counts the requests of all connections.
    async fn request(self, scene: &Scene, connection: &mut Connection, number: usize) -> Result<()> {
        let mut get = async |path: &str| connection.page(path).await.map(drop);
        let (digest, content) = &scene.large_layer;
        match self {
            Self::Manifests => connection.get_manifest(&format!("/v2/{TAGGED}/manifests/v1"), &scene.filler).await,
            Self::Lists if number.is_multiple_of(2) => get("/v2/_catalog?n=1000").await,
            Self::Lists => get(&format!("/v2/{LISTED}/tags/list?n=1000")).await,
            Self::Search => get("/api/v1/search?q=nothing").await,
            Self::Affected => get("/api/v1/affected?advisory=CVE-2021-44228").await,
            Self::Du => get("/api/v1/space").await,
            Self::ImageList => get(&format!("/api/v1/image-list?repository={BIG}&q=v0")).await,
            Self::Pages => {
                let paths = ["/".to_owned(), "/team-00".to_owned(), format!("/{BIG}"), format!("/{LISTED}")];
                pages::open(connection, &paths[number % paths.len()]).await
            }
            Self::Tokens => get(&format!("/token?scope=repository:{BIG}:pull")).await,
            Self::Tags => connection.put_manifest(TAGGED, &fill::tag(number), &scene.filler).await,
            Self::LargePulls => connection.get_blob(LAYERS, digest, *content).await,
            Self::SlowPulls => {
                connection.get_blob_slowly(LAYERS, digest, *content, Instant::now() + Duration::from_hours(1)).await
            }
            Self::LargePushes => {
                let (size, digest, pieces) = scene.large_pushes[number % scene.large_pushes.len()].another();
                connection.push_pieces(LAYERS, size, &digest, pieces).await
            }
            Self::Misses => scene.pull_a_miss(connection, "noisy/app", MISS_BYTES).await,
            Self::SlowUpstream => scene.pull_a_miss(connection, SLOW_REPOSITORY, SLOW_LAYER_BYTES).await,
        }
    }
}

/// The requests of a flood that have ended.
#[derive(Debug, Default)]
pub struct Outcome {
    pub succeeded: u64,
    pub failed: u64,
    pub first_failure: Option<String>,
}

/// A flood, which also ends when this is dropped.
pub struct RunningFlood {
    stop: oneshot::Sender<()>,
    thread: JoinHandle<Outcome>,
}

impl RunningFlood {
    pub fn start(flood: Flood, scene: &Arc<Scene>, registry: &Registry) -> Result<Self> {
        let authorization = match flood {
            Flood::Tokens => {
                Some(format!("Basic {}", BASE64_STANDARD.encode(format!("{NOISY_USER}:{}", rights::PASSWORD))))
            }
            _ => registry.noisy_authorization.clone(),
        };
        let clients = Clients {
            flood,
            scene: Arc::clone(scene),
            endpoint: registry.server.endpoint.clone(),
            authorization,
            requests: Cell::new(0),
            outcome: RefCell::default(),
        };

        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (stop, stopped) = oneshot::channel();
        let thread = std::thread::Builder::new().name("flood".to_owned()).spawn(move || {
            runtime.block_on(async {
                let all = join_all((0..flood.connections()).map(|_| clients.keep_sending()));
                select(stopped, pin!(all)).await;
            });
            clients.outcome.into_inner()
        })?;
        Ok(Self { stop, thread })
    }

    /// Closes all connections, in the middle of their requests.
    pub fn stop(self) -> Result<Outcome> {
        drop(self.stop);
        self.thread.join().map_err(|_| anyhow!("the thread of the flood panicked"))
    }
}

struct Clients {
    flood: Flood,
    scene: Arc<Scene>,
    endpoint: Endpoint,
    authorization: Option<String>,
    requests: Cell<usize>,
    outcome: RefCell<Outcome>,
}

impl Clients {
    /// Never returns. A registry may refuse a flood, which then connects again.
    async fn keep_sending(&self) {
        loop {
            let Err(error) = self.send_until_failure().await;
            {
                let mut outcome = self.outcome.borrow_mut();
                outcome.failed += 1;
                outcome.first_failure.get_or_insert_with(|| format!("{error:#}"));
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    async fn send_until_failure(&self) -> Result<std::convert::Infallible> {
        let mut connection = self.endpoint.connect().await?;
        connection.authorization.clone_from(&self.authorization);
        loop {
            let number = self.requests.replace(self.requests.get() + 1);
            self.flood.request(&self.scene, &mut connection, number).await?;
            self.outcome.borrow_mut().succeeded += 1;
        }
    }
}
