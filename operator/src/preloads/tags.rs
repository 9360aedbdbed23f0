//! Follows the tags of one preload in its registry. While nothing changes, a request waits there, and the API server gets none.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::channel::mpsc::UnboundedSender;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, ResourceExt};
use roadstead_api::browse::{ListQuery, ListRepositories, ListTags, TagBody};
use roadstead_api::events::{EventQuery, ListEvents};
use roadstead_api::image_kind::{ImageKind, is_container_image};
use roadstead_api::parameters::Limit;
use roadstead_protocol::access::pattern::matches_any;
use roadstead_protocol::browse::ListOrder;
use roadstead_protocol::changes::EventOrder;
use roadstead_types::repository_name::RepositoryName;
use tokio::time::Instant;

use super::preload::{Image, MAX_IMAGES, Source};
use super::robot;
use super::spec::Spec;
use crate::crd::{Registry, RegistryPreload};
use crate::registry::admin_client::AdminClient;
use crate::resources::leader_lookup::{AdminClientCache, Unavailable};
use crate::resources::membership::{self, RegistryRef};
use crate::runtime::operator::Operator;
use crate::runtime::reconcile_error::ReconcileError;

/// After this time, the Registry, the token and all tags are read again.
const REREAD_INTERVAL: Duration = Duration::from_mins(2);
/// Less than the time limit of a call.
const EVENT_WAIT_SECONDS: u64 = 15;
const PAGE_SIZE: usize = 100;
/// The most pages of one list, and the most repositories of one pattern, that are read. Both lists begin with the latest push.
const MAX_PAGES: usize = 100;
const MAX_REPOSITORIES: usize = 200;

/// What a registry has answered for a generation of the preload with a UID.
#[derive(Debug)]
pub struct Found {
    pub preload: String,
    pub generation: Option<i64>,
    pub source: Result<Source, ReconcileError>,
}

pub struct TagWatch {
    pub operator: Operator,
    pub admin_clients: AdminClientCache,
    /// Those in the namespace of the Pods.
    pub secrets: Api<Secret>,
    pub object: RegistryPreload,
    pub spec: Spec,
    pub found: UnboundedSender<Found>,
}

impl TagWatch {
    /// Runs until its task is aborted.
    pub async fn run(self) {
        let mut failures = 0_u32;
        loop {
            let Err(error) = Box::pin(self.follow()).await else {
                failures = 0;
                continue;
            };

            // One failure may only mean that the index has a new leader.
            if failures > 0 {
                self.send(Err(error));
            }

            tokio::time::sleep(Duration::from_secs(1 << failures)).await;
            failures = (failures + 1).min(5);
        }
    }

    fn send(&self, source: Result<Source, ReconcileError>) {
        let preload = self.object.uid().unwrap_or_default();
        let generation = self.object.metadata.generation;
        let _ = self.found.unbounded_send(Found { preload, generation, source }); // fails only while the operator stops
    }

    async fn follow(&self) -> Result<(), ReconcileError> {
        let namespace = self.object.namespace().unwrap_or_default();
        let named = RegistryRef::of(&namespace, &self.object.spec.registry);
        let client = membership::connect(&self.operator, &self.admin_clients, named, true).await;
        let client = client.map_err(Unavailable::into_error)?;
        self.spec.check_host(&client.hostname)?;

        let registries = Api::<Registry>::namespaced(self.operator.client.clone(), named.namespace);
        let registry =
            registries.get(named.name).await.map_err(|error| ReconcileError::api("read the Registry", &error))?;
        let secret = robot::pull_secret(&self.secrets, &client, &self.object).await?;
        let mut source =
            Source { hostname: client.hostname.clone(), mirrors: registry.spec.mirrors, secret, images: Vec::new() };

        // The cursor is read before the tags, so that no change is lost between them.
        let query = EventQuery::new(EventOrder::Before(None), Vec::new(), 1);
        let mut cursor = client.send(ListEvents { query }, &()).await?.latest;
        let mut changed = repositories(&client, &self.spec).await?;

        let mut images = BTreeMap::new();
        let end = Instant::now() + REREAD_INTERVAL;
        loop {
            for repository in std::mem::take(&mut changed) {
                let image = newest(&client, &self.spec, &repository).await?;
                images.insert(repository, image);
            }
            source.images = newest_first(&images);
            self.send(Ok(source.clone()));

            if Instant::now() >= end {
                return Ok(());
            }

            let mut query = EventQuery::new(EventOrder::After(cursor), self.spec.repositories.clone(), PAGE_SIZE);
            query.wait_seconds = EVENT_WAIT_SECONDS;
            let page = client.send(ListEvents { query }, &()).await?;
            cursor = if page.more { page.next.unwrap_or(cursor) } else { page.latest };
            for event in page.events {
                if event.tag.as_deref().is_some_and(|tag| self.spec.matches_tag(tag)) {
                    changed.extend(event.repository.parse::<RepositoryName>().ok());
                }
            }
        }
    }
}

fn newest_first(images: &BTreeMap<RepositoryName, Option<Image>>) -> Vec<Image> {
    let mut images: Vec<Image> = images.values().flatten().cloned().collect();
    images.sort_by(|a, b| b.pushed.cmp(&a.pushed));
    images.truncate(MAX_IMAGES);
    images
}

/// A page of the names that may match a pattern, the latest push first.
fn list_query(pattern: &str, last: Option<String>) -> ListQuery {
    let contains = pattern.split('*').max_by_key(|text| text.len()).unwrap_or_default().trim_matches('/').to_owned();
    ListQuery { contains, order: ListOrder::Pushed, last, limit: Limit(PAGE_SIZE) }
}

async fn repositories(client: &AdminClient, spec: &Spec) -> Result<BTreeSet<RepositoryName>, ReconcileError> {
    let mut all = BTreeSet::new();
    for pattern in &spec.repositories {
        let mut last = None;
        let mut count = 0;
        for _ in 0..MAX_PAGES {
            let page =
                client.send(ListRepositories { list: list_query(pattern.as_str(), last), team: None }, &()).await?;
            for repository in page.repositories {
                if matches_any(std::slice::from_ref(pattern), &repository.name) {
                    count += 1;
                    all.extend(repository.name.parse::<RepositoryName>().ok());
                }
            }

            last = page.next;
            if last.is_none() || count >= MAX_REPOSITORIES {
                break;
            }
        }
    }

    Ok(all)
}

async fn newest(
    client: &AdminClient,
    spec: &Spec,
    repository: &RepositoryName,
) -> Result<Option<Image>, ReconcileError> {
    let pattern = if let [only] = spec.tags.as_slice() { only.as_str() } else { "*" };
    let mut last = None;
    for _ in 0..MAX_PAGES {
        let list = ListTags { repository: repository.clone(), list: list_query(pattern, last) };
        let Some(page) = client.call(list).await? else { break };

        for tag in page.tags {
            if spec.matches_tag(&tag.tag)
                && let Some(image) = image_of(repository, tag)
            {
                return Ok(Some(image));
            }
        }

        last = page.next;
        if last.is_none() {
            break;
        }
    }

    Ok(None)
}

/// `None` for charts and other artifacts that no Pod uses.
fn image_of(repository: &RepositoryName, tag: TagBody) -> Option<Image> {
    let TagBody { tag, pushed, image, .. } = tag;
    let is_model = ImageKind::of(image.artifact_type.as_deref()) == ImageKind::Model;
    if !is_model && !is_container_image(&image) {
        return None;
    }

    let repository = repository.to_string();
    Some(Image {
        repository,
        digest: image.digest,
        tag,
        pushed,
        size: image.size,
        platforms: image.platforms,
        is_model,
    })
}
