//! The registry as a whole: what is stored, and how its processes are.

use askama::Template;
use axum::routing::get;
use axum::{Extension, Router};

use crate::web::frame::Frame;
use crate::web::texts::fill;
use crate::web::{PageExtension, PageResult, page};
use roadstead_api::status::{GetStatus, NodeBody, StatusBody};
use roadstead_config::{Config, StorageKind};
use roadstead_store::disk_space::free_bytes;
use roadstead_types::display::display_size;

pub fn routes() -> Router {
    Router::new().route("/-/registry", get(show))
}

#[derive(Template)]
#[template(path = "status/registry.html")]
struct RegistryPage {
    frame: Frame,
    /// Names and values.
    facts: Vec<(&'static str, String)>,
    status: StatusBody,
}

impl RegistryPage {
    /// Why a node is not up to date.
    fn lag(&self, node: &NodeBody) -> Option<String> {
        let t = self.frame.language.texts();
        match node.behind {
            None => Some(t.unreachable.to_owned()),
            Some(0) => None,
            Some(entries) => Some(fill(t.behind, &entries.to_string())),
        }
    }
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
    page(&RegistryPage { frame, facts, status })
}
