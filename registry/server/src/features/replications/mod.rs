//! Replications: they copy ordinary repositories between this registry and another one, with `roadstead_upstream::copy`.
//!
//! `worker` gives the lease of a replication to one process. There, `pass` polls
//! any registry, `second_site` follows the events of a Roadstead, and `pushing` those of this registry. `followed` copies the definitions
//! of a source, which has them `offered`.

mod api;
mod deletions;
mod followed;
mod form;
mod inventory;
mod metrics;
mod offered;
mod pass;
mod patterns;
mod pushing;
mod second_site;
mod served;
mod source;
mod tags;
mod target;
mod uncopied;
mod untagged;
mod uploads;
pub(crate) mod web;
mod worker;

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::ArcSwap;
use prometheus::{IntCounter, Registry};
use roadstead_memory_cache::Cache;
use roadstead_upstream::copy::REMEMBERED_BLOBS;

use crate::features::deltas::receiver::{NewImage, SavingsCounter};
use metrics::Metrics;
use roadstead_core::app::App;
use roadstead_core::request_context::RequestContext;
use roadstead_index::{Index, IndexError};
use roadstead_protocol::access::pattern::{Pattern, matches_any};
use roadstead_protocol::command::Command;
pub use roadstead_protocol::copy_error::CopyError;
use roadstead_protocol::replication::{
    ListReplications, Replication, ReplicationCommand, ReplicationRecord, subject_of,
};
use roadstead_types::digest::Digest;
use roadstead_types::manifest::Manifest;
use roadstead_types::reference::{Reference, Tag};
use roadstead_types::repository_name::RepositoryName;
use roadstead_upstream::Upstream;
use roadstead_upstream::copy::limits::Limits;
use roadstead_upstream::transport::Network;

/// Whether a deliberate bug is active, which the simulation must detect.
macro_rules! is_mutant {
    ($name:ident) => {{
        #[cfg(feature = "mutants")]
        let is_active = roadstead_index::mutants::is_active(roadstead_index::mutants::Mutant::$name);
        #[cfg(not(feature = "mutants"))]
        let is_active = false;
        is_active
    }};
}
use is_mutant;

/// How often a process reads the replications.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);
/// Shortens that wait in the process whose API has changed a replication.
static CHANGED: tokio::sync::Notify = tokio::sync::Notify::const_new();

/// The replications as this process knows them.
#[derive(Debug)]
pub struct Replicator {
    app: Arc<App>,
    network: Arc<Network>,
    metrics: Metrics,
    active: ArcSwap<Vec<Arc<ActiveReplication>>>,
}

/// One revision of an unfinished replication.
#[derive(Debug)]
pub struct ActiveReplication {
    pub name: String,
    pub replication: Replication,
    pub remote: Upstream,
    pub passed_bytes: IntCounter,
    copied_bytes: IntCounter,
    savings: SavingsCounter,
    revision: u64,
    context: RequestContext,
    network: Arc<Network>,
    limits: Arc<Limits>,
    /// For pushes: a repository of the target that has each blob.
    places: Cache<Digest, String>,
    /// For pushes: whether the target is a Roadstead.
    resumes_uploads: OnceLock<bool>,
    /// For pushes: the size of chunks that the target has taken after it refused a whole blob, or else 0.
    chunk_limit: AtomicU64,
    /// The patterns of replications with a longer `into`, whose repositories this one leaves alone.
    ceded: ArcSwap<Vec<Pattern>>,
    definitions: followed::Follower,
}

/// A repository of a replication.
#[derive(Clone, Debug)]
pub struct ReplicatedRepository {
    pub active: Arc<ActiveReplication>,
    pub name: RepositoryName,
    /// Its name at the source.
    pub path: String,
    has_referrers_api: Arc<OnceLock<bool>>,
    /// The image that is being copied.
    image: NewImage,
}

const CEDED_REASON: &str = "another replication fills this repository, by its `into`";

/// The value of [`roadstead_upstream::REPLICATION_HEADER`]. A restored copy of a registry has another epoch.
pub fn own_mark(index: &Index) -> String {
    format!("{}.{}", index.cluster().id, index.cluster().epoch)
}

impl Replicator {
    pub fn new(app: &Arc<App>, network: &Arc<Network>, registry: &Registry) -> Result<Self, prometheus::Error> {
        Ok(Self {
            app: Arc::clone(app),
            network: Arc::clone(network),
            metrics: Metrics::register(registry)?,
            active: ArcSwap::default(),
        })
    }

    /// Waits until the replications are known. Before that, a miss would look like a missing image.
    pub async fn load(&self) {
        while self.refresh().await.is_err() {
            tokio::time::sleep(REFRESH_INTERVAL).await;
        }
    }

    /// Returns the replications that have work, and no process that does it.
    async fn refresh(&self) -> Result<Vec<Arc<ActiveReplication>>, IndexError> {
        let mut records =
            self.app.index.query_allow_stale(ListReplications { allow_stale: true, only: None }).await?.answer;
        records.retain(|(_, record)| record.finished.is_none());
        self.metrics.show(&records, self.app.index.time());

        let mut all = Vec::new();
        let mut waiting = Vec::new();
        let now = self.app.index.time();
        for (name, record) in &records {
            let known = self.active.load().iter().find(|active| active.revision == record.revision).cloned();
            let active = known.or_else(|| self.activate(name, record));

            let inner = records.iter().map(|(_, other)| &other.replication).filter(|other| {
                !other.is_outbound
                    && !record.replication.is_outbound
                    && other.precedence() > record.replication.precedence()
            });
            if let Some(active) = &active {
                active.ceded.store(Arc::new(inner.filter_map(Replication::local_patterns).flatten().collect()));
            }

            waiting.extend(active.clone().filter(|_| record.has_work(now) && record.lease_at(now).is_none()));
            all.extend(active);
        }

        self.active.store(Arc::new(all));
        Ok(waiting)
    }

    /// `None` for a URL that the API would have refused.
    fn activate(&self, name: &str, record: &ReplicationRecord) -> Option<Arc<ActiveReplication>> {
        Some(Arc::new(ActiveReplication {
            name: name.to_owned(),
            replication: record.replication.clone(),
            remote: source::connect(&record.replication, &self.network, &self.app.index).ok()?,
            passed_bytes: self.metrics.bytes(name, "passed"),
            copied_bytes: self.metrics.bytes(name, "copied"),
            savings: self.metrics.savings(name),
            revision: record.revision,
            context: RequestContext::internal(Arc::clone(&self.app), subject_of(name)),
            network: Arc::clone(&self.network),
            places: Cache::new(REMEMBERED_BLOBS),
            resumes_uploads: OnceLock::new(),
            chunk_limit: AtomicU64::new(0),
            ceded: ArcSwap::default(),
            definitions: followed::Follower::default(),
            limits: Arc::new(Limits::new(record.replication.bandwidth)),
        }))
    }

    /// The repository, if its misses are passed through.
    pub fn fetching(&self, name: &RepositoryName) -> Option<ReplicatedRepository> {
        self.active
            .load()
            .iter()
            .filter(|active| active.replication.fetches_misses)
            .find_map(|active| active.repository(name))
    }
}

impl ActiveReplication {
    fn index(&self) -> &Index {
        &self.context.app.index
    }

    fn cedes(&self, name: &RepositoryName) -> bool {
        matches_any(&self.ceded.load(), name.as_str())
    }

    fn repository(self: &Arc<Self>, name: &RepositoryName) -> Option<ReplicatedRepository> {
        let path = self.replication.source_name(name).filter(|_| !self.cedes(name))?.to_owned();
        Some(ReplicatedRepository {
            active: Arc::clone(self),
            name: name.clone(),
            path,
            has_referrers_api: Arc::default(),
            image: NewImage::default(),
        })
    }

    async fn record(&self) -> Result<ReplicationRecord, CopyError> {
        let mut all = self.index().query(ListReplications::only(&self.name)).await?.into_iter();
        let found = all.find(|(_, record)| record.revision == self.revision && record.finished.is_none());
        found.map(|(_, record)| record).ok_or_else(|| CopyError::Stopped("the replication was changed".into()))
    }

    async fn submit(&self, command: ReplicationCommand) -> Result<(), IndexError> {
        Box::pin(self.context.submit(Command::Replication(Box::new(command)))).await.map(drop)
    }

    /// A report that fails is lost: statistics are no reason to fail a copy.
    async fn report_savings(&self) {
        if let Some(savings) = self.savings.take_unreported() {
            drop(self.submit(ReplicationCommand::AddSavings { name: self.name.clone(), savings }).await);
        }
    }
}

impl ReplicatedRepository {
    /// This repository as the source of an image that is going to get a tag.
    fn for_tag(&self, tag: Option<&Tag>) -> Self {
        Self { image: NewImage { tag: tag.cloned(), ..NewImage::default() }, ..self.clone() }
    }

    /// Has a manifest copied next, and before the replication finishes.
    pub async fn add_miss(&self, reference: &Reference, digest: Digest) -> Result<(), IndexError> {
        let tag = if let Reference::Tag(tag) = reference { Some(tag.clone()) } else { None };
        let name = self.active.name.clone();
        let repository = self.name.clone();
        self.active.submit(ReplicationCommand::AddMiss { name, repository, digest, tag }).await
    }

    pub async fn copy_parts(&self, manifest: &Manifest) -> Result<(), CopyError> {
        let target = target::IndexTarget { repository: self, is_dry: false };
        roadstead_upstream::copy::copier::Copier::new(self, &target).parts(&manifest.parts, 0).await
    }
}
