//! Reads the SBOMs that exceptions with a package URL need. A finding has only the name and the version of its package.

use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};

use super::lineage::Lineage;
use super::{ExceptionScope, Exceptions};
use crate::admission::inventory::read_segments;
use crate::admission::{Admission, unavailable};
use roadstead_index::IndexError;
use roadstead_memory_cache::Cache;
use roadstead_protocol::scan::queries::{GetSbom, StoredSbom};
use roadstead_scanner::sbom::graph::Graph;
use roadstead_types::digest::Digest;
use roadstead_types::finding::Finding;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

const CACHE_BYTES: u64 = 64 << 20;
const ENTRY_OVERHEAD_BYTES: usize = 500;
const CONCURRENT_READS: usize = 4;
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// The name and the version of a package.
type Package = (String, String);
/// The ID of the cluster, the digest of a platform, and the time of its scan.
type ScanKey = (String, Digest, u64);

/// Exceptions are about few packages of an image. So this has room for far more images than a cache of whole SBOMs would.
static LINEAGES: LazyLock<Cache<(ScanKey, Package), Arc<Lineage>>> = LazyLock::new(|| {
    let weigh = |lineage: &Arc<Lineage>| ENTRY_OVERHEAD_BYTES + lineage.bytes();
    Cache::builder()
        .max_capacity(roadstead_config::memory::budget(CACHE_BYTES))
        .weigher(weigh)
        .time_to_idle(Duration::from_mins(10))
        .build()
});

/// The packages to look up in the SBOM of each platform.
#[derive(Debug)]
#[must_use]
pub struct Needs {
    exceptions: Exceptions,
    packages: BTreeMap<Digest, BTreeSet<Package>>,
}

impl Exceptions {
    /// What must be read before [`Self::of_finding`] is asked about the findings of some platforms, each in a repository.
    pub fn needs<'r, F: IntoIterator<Item: Borrow<Finding>>>(
        &self,
        now: Time,
        platforms: impl IntoIterator<Item = (Digest, &'r RepositoryName, F)>,
    ) -> Needs {
        let mut needs = Needs::of(self);
        if !self.table.has_package_urls {
            return needs;
        }

        for (digest, repository, findings) in platforms {
            for finding in findings {
                let (finding, scope): (&Finding, _) =
                    (finding.borrow(), ExceptionScope { repository, digests: &[digest], now });
                let has_candidate = self
                    .candidates(finding)
                    .any(|it| it.spec.has_package_url() && now < it.expires && it.is_in(repository));
                if has_candidate && self.of_finding(finding, scope).is_none() {
                    needs.add(digest, finding);
                }
            }
        }

        needs
    }
}

impl Needs {
    pub fn of(exceptions: &Exceptions) -> Self {
        Self { exceptions: exceptions.clone(), packages: BTreeMap::new() }
    }

    pub fn add(&mut self, platform: Digest, finding: &Finding) {
        self.packages.entry(platform).or_default().insert((finding.package.clone(), finding.version.clone()));
    }

    /// Returns the exceptions with what they need. It fails if an SBOM cannot be read.
    pub async fn read(self, admission: Admission<'_>) -> Result<Exceptions, IndexError> {
        let Self { mut exceptions, packages } = self;
        let reads: Vec<_> =
            packages.into_iter().map(|(digest, packages)| lineages(admission, digest, packages)).collect();
        let all: Vec<_> = stream::iter(reads).buffer_unordered(CONCURRENT_READS).try_collect().await?;
        exceptions.lineages.extend(all.into_iter().flatten());
        Ok(exceptions)
    }
}

/// Empty for an image that was deleted meanwhile.
async fn lineages(
    admission: Admission<'_>,
    digest: Digest,
    packages: BTreeSet<Package>,
) -> Result<Vec<((Digest, String, String), Arc<Lineage>)>, IndexError> {
    let Some(stored) = admission.index.query(GetSbom { digest }).await? else { return Ok(Vec::new()) };
    let scan = (admission.index.cluster().id.clone(), digest, stored.time.0);

    let mut graph = None;
    let mut found = Vec::new();
    for (name, version) in packages {
        let key = (scan.clone(), (name.clone(), version.clone()));
        let lineage = if let Some(lineage) = LINEAGES.get(&key) {
            lineage
        } else {
            let graph = match &mut graph {
                Some(graph) => graph,
                unread => unread.insert(read_graph(admission, digest, &stored).await?),
            };
            let lineage = Arc::new(Lineage::of(graph, &name, &version));
            LINEAGES.insert(key, Arc::clone(&lineage));
            lineage
        };
        found.push(((digest, name, version), lineage));
    }
    Ok(found)
}

async fn read_graph(admission: Admission<'_>, digest: Digest, stored: &StoredSbom) -> Result<Graph, IndexError> {
    let failed = |advice: &str| unavailable(format!("could not read an SBOM that an exception needs; {advice}"));
    let damaged = || failed("it is damaged, so run `roadstead scan IMAGE`");

    let read = read_segments(admission.store, vec![stored.sbom.clone()]);
    let gzip = match tokio::time::timeout(READ_TIMEOUT, read).await {
        Ok(Ok(gzip)) => gzip,
        Ok(Err(error)) if error.damaged().is_some() => {
            tracing::warn!(%digest, %error, "the SBOM of an image is lost or damaged; scan it again");
            return Err(damaged());
        }
        _ => return Err(failed("try again")),
    };

    let parsed = tokio::task::spawn_blocking(move || Graph::parse(&gzip)).await;
    parsed.map_err(|error| unavailable(error.to_string()))?.map_err(|_| damaged())
}
