//! The API of stored rules with a real index.

#![allow(clippy::unwrap_used)]

use http::StatusCode;

use super::api;
use crate::api::{ApiContext, RequestOrigin};
use roadstead_api::gates::Gate;
use roadstead_api::resource::Resource;
use roadstead_api::stored::Stored;
use roadstead_config::input::document;
use roadstead_config::{AnonymousAccess, Config};
use roadstead_index::metrics::IndexMetrics;
use roadstead_index::{Index, IndexOptions};
use roadstead_store::filesystem::FilesystemStore;

struct Registry {
    index: Index,
    store: std::sync::Arc<dyn roadstead_store::Store>,
    config: Config,
    _directory: tempfile::TempDir,
}

impl Registry {
    async fn new() -> Self {
        let (directory, metrics) = (tempfile::tempdir().unwrap(), prometheus::Registry::new());
        let options = IndexOptions { directory: directory.path().join("index"), min_free_bytes: 0 };
        let index = Index::open(&options, IndexMetrics::register(&metrics).unwrap()).await.unwrap();
        let store = std::sync::Arc::new(FilesystemStore::open(&directory.path().join("store")).await.unwrap());
        Self { index, store, config: Config::default(), _directory: directory }
    }

    fn api(&self) -> ApiContext<'_> {
        let (index, by, everyone) = (&self.index, RequestOrigin::HostAdministrator, AnonymousAccess::Nothing);
        ApiContext { index, store: &self.store, by, everyone, config: &self.config, area: None, reach: None, own: &[] }
    }
}

fn gate() -> Gate {
    document::read("repositories: [prod/**]\nmode: Report\nvulnerabilities: {severity: critical}").unwrap()
}

#[tokio::test]
async fn an_edit_of_an_older_revision_is_refused() {
    let registry = Registry::new().await;
    let revision = registry.api().call(Stored::<Gate>::put("team"), gate()).await.unwrap().revision;
    for (expected, result) in
        [(0, Err(StatusCode::CONFLICT)), (revision, Ok(())), (revision, Err(StatusCode::CONFLICT))]
    {
        assert_eq!(
            api::put(registry.api(), "team", &gate(), Some(expected)).await.map_err(|error| error.status),
            result
        );
    }
}
