//! The API operation that shows the state of the registry: what is stored, the index nodes, the backups, and the mirrors.

use super::backups;
use super::encryption::EncryptionStatus;
use crate::api::{ApiContext, ApiResult, Handler, ResourceHandler};
use roadstead_api::mirrors::Mirrors;
use roadstead_api::status::{self as api, CacheBody, NodeBody, StatusBody, StorageBody};
use roadstead_client::admin::claimed_leader;
use roadstead_core::admission::rules::Rules;
use roadstead_index::IndexError;
use roadstead_protocol::query::{GetStatus, ListBackups};
use roadstead_protocol::rpc::disk::DiskReport;
use roadstead_protocol::rpc::messages::NodeStatus;
use roadstead_protocol::worker::{CacheTraffic, GetCacheTraffic};
use roadstead_store::{StoreError, health};

impl Handler for api::GetStatus {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<StatusBody> {
        let (status, backups) = tokio::join!(context.index.query(GetStatus), context.index.query(ListBackups));
        let status = status?;
        let (nodes, backups, store) = tokio::join!(
            context.index.node_statuses(),
            backups::check(context, backups?),
            health::check(context.store.as_ref())
        );
        let encryption = EncryptionStatus::find(context, status.level).await?;

        let mirrors = Mirrors::all(context).await?;
        let traffic = GetCacheTraffic { now: context.index.time() };
        let cache = cache_of(context.index.query(traffic).await?);

        let counts = status.counts;
        Ok(StatusBody {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            cluster: context.index.cluster().id.clone(),
            level: status.level,
            risks: Vec::new(),
            storage: StorageBody {
                repositories: counts.repositories,
                tags: counts.tags,
                manifests: counts.manifests,
                blobs: counts.blobs,
                bytes: counts.blob_bytes,
                damaged_blobs: status.damaged_blobs,
                uploads: counts.uploads,
                reclaimable_objects: counts.condemned,
                deleted_manifests: counts.deleted_manifests,
                deleted_bytes: counts.deleted_bytes,
                problem: store
                    .err()
                    .filter(|error| matches!(error, StoreError::Unavailable { .. }))
                    .as_ref()
                    .map(health::describe),
            },
            cache,
            nodes: nodes_of(&nodes, &encryption),
            backups,
            authorless: context.authorless().await?,
            lenient_gates: lenient_gates(context).await?,
            webhooks_without_key: encryption.webhooks_without_key,
            mirrors,
        })
    }
}

async fn lenient_gates(context: ApiContext<'_>) -> ApiResult<Vec<String>> {
    let rules = match Rules::current(context.index).await {
        // A gate that cannot be read admits nothing.
        Err(IndexError::Refused { .. }) => return Ok(Vec::new()),
        rules => rules?,
    };
    Ok(rules.gates.iter().filter(|gate| gate.is_lenient()).map(|gate| gate.name.clone()).collect())
}

fn cache_of(CacheTraffic { sent, fetched }: CacheTraffic) -> Option<CacheBody> {
    let hit_percent = (u128::from(sent.saturating_sub(fetched)) * 100).checked_div(sent.into())? as u8;
    Some(CacheBody { sent_bytes: sent, fetched_bytes: fetched, hit_percent })
}

fn problem_of(status: &NodeStatus, encryption: &EncryptionStatus) -> Option<String> {
    let space = (!status.has_space).then(|| "its volume is almost full, so it accepts no pushes".to_owned());
    let disk = status
        .disk
        .filter(DiskReport::is_slow)
        .map(|disk| format!("its disk is slow: a write takes {} ms", disk.usual_ms));
    let quorum = status.lacks_quorum.then(|| "it has no quorum".to_owned());
    let archive = status.archive_error.as_ref().map(|error| format!("it cannot archive the index: {error}"));
    let raise = status.raise_error.as_ref().map(|error| format!("it cannot raise the feature level: {error}"));
    space
        .into_iter()
        .chain(disk.or(quorum))
        .chain(archive)
        .chain(raise)
        .chain(encryption.problem_of(status))
        .reduce(|all, next| format!("{all}; {next}"))
}

/// The nodes with their distance from the end of the log.
fn nodes_of(statuses: &[(String, Result<NodeStatus, String>)], encryption: &EncryptionStatus) -> Vec<NodeBody> {
    let answers = statuses.iter().filter_map(|(_, status)| status.as_ref().ok());
    let end = answers.map(|status| status.applied).max().unwrap_or_default();
    let leader = claimed_leader(statuses).map(|status| status.id);

    let node = |(name, status): &(String, Result<NodeStatus, String>)| match status {
        Ok(status) => NodeBody {
            name: status.name.clone(),
            leader: leader == Some(status.id),
            behind: Some(end.saturating_sub(status.applied)),
            version: Some(status.version.clone()),
            problem: problem_of(status, encryption),
        },
        Err(reason) => NodeBody {
            name: name.clone(),
            leader: false,
            behind: None,
            version: None,
            problem: Some(format!("does not answer: {reason}")),
        },
    };
    statuses.iter().map(node).collect()
}
