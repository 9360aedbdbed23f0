//! The parts of a stored kind with a real index, shown with [`Example`].

#![allow(clippy::unwrap_used)]

use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use http::StatusCode;
use serde::{Deserialize, Serialize};
use tokio_util::task::AbortOnDropHandle;

use super::{EventHandler, StoredFeature, api, cli};
use crate::api::{ApiContext, RequestOrigin};
use crate::workers::follower::Undelivered;
use roadstead_api::example::Example;
use roadstead_api::resource::Resource;
use roadstead_api::stored::{FollowerStatus, Stored, StoredKind, Title, grants};
use roadstead_config::input::document::{self, Definition, Kind};
use roadstead_config::{AnonymousAccess, Config};
use roadstead_index::metrics::IndexMetrics;
use roadstead_index::{Index, IndexError, IndexOptions};
use roadstead_protocol::access::policy::{Grant, Verb};
use roadstead_protocol::changes::{Event, EventChange};
use roadstead_protocol::command::{Command, PutManifest, Refusal};
use roadstead_protocol::notes::GetNotes;
use roadstead_store::filesystem::FilesystemStore;
use roadstead_types::digest::Digest;

type Examples = Stored<Example>;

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

    fn work<K: EventHandler>(&self) -> AbortOnDropHandle<()> {
        AbortOnDropHandle::new(tokio::spawn(K::work(self.index.clone())))
    }

    async fn push(&self, repository: &str, tag: &str) {
        let bytes = Bytes::from(tag.to_owned());
        let put = PutManifest {
            repository: repository.parse().unwrap(),
            digest: Digest::of(&bytes),
            media_type: "application/json".into(),
            tags: vec![tag.parse().unwrap()],
            bytes,
            artifact_type: None,
            subject: None,
            annotations: [].into(),
            blobs: Vec::new(),
            foreign: Vec::new(),
            children: Vec::new(),
            condition: None,
            sparse: false,
        };
        self.index.submit(None, Command::PutManifest(Box::new(put))).await.unwrap();
    }

    async fn wait_for<K: EventHandler>(&self, condition: impl Fn(&FollowerStatus) -> bool) {
        let status = async || self.api().call(Stored::<K>::get("team"), ()).await.unwrap().status.unwrap();
        let wait = async {
            while !condition(&status().await) {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        assert!(tokio::time::timeout(Duration::from_mins(1), wait).await.is_ok(), "{}", status().await);
    }

    async fn description(&self, repository: &str) -> String {
        let query = GetNotes { repository: repository.parse().unwrap(), tag: None, now: self.index.time() };
        self.index.query(query).await.unwrap().description
    }
}

fn example() -> Example {
    document::read(Example::EXAMPLE).unwrap()
}

#[tokio::test]
async fn a_resource_is_stored_listed_and_deleted_and_an_invalid_one_is_refused() {
    let registry = Registry::new().await;
    let api = registry.api();
    let stored = api.call(Examples::put("team"), example()).await.unwrap();
    assert_eq!((&stored.spec, stored.authored.author.as_deref()), (&example(), Some("machine")));
    assert_eq!(api.call(Examples::list(), ()).await.unwrap().0, [stored]);
    assert!(api.call(Stored::<Flaky>::list(), ()).await.unwrap().0.is_empty());
    for (name, spec) in [("a/b", example()), ("team", Example { tags: ".*".into(), ..example() })] {
        assert_eq!(api.call(Examples::put(name), spec).await.unwrap_err().status, StatusCode::BAD_REQUEST);
    }
    api.call(Examples::delete("team"), ()).await.unwrap();
    assert_eq!(api.call(Examples::delete("team"), ()).await.unwrap_err().status, StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn an_edit_of_an_older_revision_is_refused() {
    let registry = Registry::new().await;
    let revision = registry.api().call(Examples::put("team"), example()).await.unwrap().revision;
    for (expected, result) in
        [(0, Err(StatusCode::CONFLICT)), (revision, Ok(())), (revision, Err(StatusCode::CONFLICT))]
    {
        assert_eq!(
            api::put(registry.api(), "team", &example(), Some(expected)).await.map_err(|error| error.status),
            result
        );
    }
}

#[tokio::test]
async fn a_resource_gets_its_events_also_those_from_a_time_without_a_worker() {
    let registry = Registry::new().await;
    registry.push("team/early", "v0").await;
    registry.api().call(Examples::put("team"), example()).await.unwrap();
    let work = registry.work::<Example>();
    for (repository, tag) in [("team/app", "v1"), ("team/app", "latest"), ("other/app", "v1")] {
        registry.push(repository, tag).await;
    }
    registry.wait_for::<Example>(|status| status.delivered == 1).await;
    work.abort();
    work.await.unwrap_err();
    registry.push("team/app", "v2").await;
    let _work = registry.work::<Example>();
    registry.wait_for::<Example>(|status| status.delivered == 2).await;
    for (repository, text) in [("team/app", "Newest release: v2"), ("team/early", ""), ("other/app", "")] {
        assert_eq!(registry.description(repository).await, text);
    }
}

/// The index refuses its work for one tag.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
struct Flaky {
    refused: String,
}

static HANDLED: Mutex<Vec<String>> = Mutex::new(Vec::new());

impl Definition for Flaky {
    const KIND: Kind = Kind::Spec("RegistryFlaky");
}

impl StoredKind for Flaky {
    const NOUN: &str = "flaky";
    const PLURAL: &str = "flakies";
    const TITLE: Title = Example::TITLE;
    const ABOUT: &str = "";
    const EXAMPLE: &str = "";

    fn validate(&self) -> Result<Vec<Grant>, String> {
        grants(&["**".into()], &[Verb::Pull])
    }
}

impl EventHandler for Flaky {
    fn wants(&self, event: &Event) -> bool {
        matches!(event.change, EventChange::TagSet { .. })
    }

    async fn handle(&self, _: &Index, event: &Event) -> Result<(), Undelivered> {
        let EventChange::TagSet { tag, .. } = &event.change else { return Ok(()) };
        if tag.as_str() == self.refused {
            return Err(IndexError::Refused { command: "test", refusal: Refusal::TagUnknown }.into());
        }
        HANDLED.lock().unwrap().push(tag.to_string());
        Ok(())
    }
}

#[tokio::test]
async fn a_refused_event_blocks_nothing_and_is_attempted_again_when_the_resource_is_applied() {
    let registry = Registry::new().await;
    let apply = async |refused: &str| {
        registry.api().call(Stored::put("team"), Flaky { refused: refused.into() }).await.unwrap()
    };
    let _work = registry.work::<Flaky>();
    apply("v1").await;
    registry.push("app", "v1").await;
    registry.push("app", "v2").await;
    registry.wait_for::<Flaky>(|status| (status.delivered, status.failures) == (1, 1)).await;
    apply("none").await;
    registry.wait_for::<Flaky>(|status| (status.delivered, status.failures) == (2, 0)).await;
    assert_eq!(*HANDLED.lock().unwrap(), ["v2", "v1"]);
}

#[test]
fn a_kind_has_the_four_commands() {
    let command = cli::command::<Example>();
    command.clone().debug_assert();
    let names: Vec<_> = command.get_subcommands().map(clap::Command::get_name).collect();
    assert_eq!((command.get_name(), names), ("example", vec!["list", "show", "apply", "delete"]));
}
