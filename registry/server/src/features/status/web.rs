//! The registry as a whole: what is stored, and how its processes are.

use askama::Template;
use axum::routing::get;
use axum::{Extension, Router};

use crate::web::frame::{Frame, Moment};
use crate::web::texts::fill;
use crate::web::{PageExtension, PageResult, page};
use roadstead_api::status::{BackupBody, GetStatus, NodeBody};
use roadstead_config::{Config, StorageKind};
use roadstead_store::disk_space::free_bytes;
use roadstead_types::display::display_size;

pub fn routes() -> Router {
    Router::new().route("/-/registry", get(show))
}

struct NodeRow {
    name: String,
    is_leader: bool,
    state: String,
    version: String,
    problem: Option<String>,
}

struct BackupRow {
    name: String,
    created: Moment,
    expires: Option<Moment>,
}

#[derive(Template)]
#[template(path = "status/registry.html")]
struct RegistryPage {
    frame: Frame,
    /// Names and values.
    facts: Vec<(&'static str, String)>,
    nodes: Vec<NodeRow>,
    backups: Vec<BackupRow>,
    version: String,
    level: u32,
}

/// The free space of a store that is a directory. Buckets have no limit.
fn free_space(config: &Config) -> Option<u64> {
    (config.storage.kind == StorageKind::Directory).then(|| free_bytes(config.store_directory()).ok())?
}

async fn show(Extension(context): PageExtension) -> PageResult {
    let status = context.call(GetStatus {}).await?;
    let frame = Frame::new(&context);
    let t = frame.language.texts();
    let storage = &status.storage;
    let free = free_space(&context.request.app.config).map_or_else(|| t.no_limit.to_owned(), display_size);
    let facts = vec![
        (t.stored, display_size(storage.bytes)),
        (t.free, free),
        (t.repositories, storage.repositories.to_string()),
        (t.tags, storage.tags.to_string()),
        (t.manifests, storage.manifests.to_string()),
        (t.blobs, storage.blobs.to_string()),
        (t.set_aside, display_size(storage.deleted_bytes)),
        (t.reclaimed, fill(t.objects, &storage.reclaimable_objects.to_string())),
    ];
    let node = |node: NodeBody| NodeRow {
        state: match node.behind {
            None => t.unreachable.to_owned(),
            Some(0) => String::new(),
            Some(entries) => fill(t.behind, &entries.to_string()),
        },
        name: node.name,
        is_leader: node.leader,
        version: node.version.unwrap_or_default(),
        problem: node.problem,
    };
    let backup = |backup: BackupBody| BackupRow {
        name: backup.name,
        created: backup.created.into(),
        expires: backup.expires.map(Moment::from),
    };
    page(&RegistryPage {
        version: status.version,
        level: status.level,
        facts,
        nodes: status.nodes.into_iter().map(node).collect(),
        backups: status.backups.into_iter().map(backup).collect(),
        frame,
    })
}
