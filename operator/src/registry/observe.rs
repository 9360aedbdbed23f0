//! Reads the current state of a registry: its objects from the API server, and the health and metrics of its pods.
//! Writes nothing.

pub mod index_nodes;
pub mod lost_nodes;
pub mod pod_metrics;
mod pod_readiness;
pub mod warning_events;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures::StreamExt;
use futures::future::join_all;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim, Pod, Secret};
use k8s_openapi::api::storage::v1::StorageClass;
use k8s_openapi::jiff::Timestamp;
use kube::api::{ApiResource, DynamicObject, ListParams};
use kube::{Api, Client, ResourceExt};

use pod_readiness::PodReadiness;
pub use pod_readiness::StoreState;

use super::secret_refs;
use crate::crd::Registry;
use crate::kubernetes::api_discovery::InstalledApis;
use crate::kubernetes::apply::Live;
use crate::kubernetes::names::{ADMIN_PORT, Component, Names};
use crate::kubernetes::object::{KINDS, Kind, to_json};
use crate::kubernetes::pod_state::unschedulable;
use crate::kubernetes::requests::{ReadError, list, list_selected, secret};
use crate::nodes::objects::ReportResult;
use crate::registry::hostnames::TakenHost;

/// The limits for requests to pods: how many run in parallel, and the time for one and for all. The state of the other
/// pods stays unknown until the next reconciliation.
const MAX_CONCURRENT_PODS: usize = 4;
const POD_TIMEOUT: Duration = Duration::from_secs(3);
const ALL_PODS_TIMEOUT: Duration = Duration::from_secs(15);
/// The maximum number of storage classes to read. The claims of a Registry usually have one or two.
const MAX_STORAGE_CLASSES: usize = 8;

/// The current state of a registry. It is read once in each reconciliation, and does not change afterwards.
#[derive(Clone, Debug, Default)]
pub struct Observed {
    /// The operator's objects except Secrets and those of the scanners, by kind and name.
    pub objects: BTreeMap<(Kind, String), DynamicObject>,
    pub pods: Vec<Pod>,
    pub scanners: ObservedScanners,
    pub claims: Vec<PersistentVolumeClaim>,
    /// The claim of `storage.shared`, if it exists. It is the user's, so the plan does not see it.
    pub shared_claim: Option<Box<PersistentVolumeClaim>>,
    /// The Secrets of the operator, and those that the Registry refers to.
    pub secrets: BTreeMap<String, Secret>,
    /// The certificates that each pod has loaded: the SHA-256 of each file, by pod and purpose.
    pub loaded: BTreeMap<String, BTreeMap<String, String>>,
    /// Why volumes are lost, by claim: their node was deleted or is out of service.
    pub lost: BTreeMap<String, String>,
    /// The storage classes of the claims. Those that could not be read are missing.
    pub classes: BTreeMap<String, Class>,
    /// The state of the object storage as each pod reports it.
    pub stores: BTreeMap<String, StoreState>,
    /// Why the mirrors of the spec are not in force, by pod.
    pub mirror_problems: BTreeMap<String, String>,
    /// Why logins through Kubernetes or LDAP fail, by pod.
    pub login_problems: BTreeMap<String, String>,
    /// What pods say about a slow disk of the index, by pod.
    pub slow_disks: BTreeMap<String, String>,
    /// The reports of the agents, by Kubernetes node.
    pub reports: Vec<(String, ReportResult)>,
    /// The agents that do not have the mirrors or the peers of the spec yet.
    pub outdated_agents: usize,
    /// The host names of the spec that other Registries have.
    pub taken_hosts: Vec<TakenHost>,
    /// When the objects were read.
    pub at: Timestamp,
    /// The newest warning about each object that is not ready, by kind and name.
    pub events: BTreeMap<(String, String), String>,
    /// The ingress classes of the cluster; `None` means that they were not read.
    pub ingress_classes: Option<Vec<warning_events::IngressClassInfo>>,
}

/// The objects and pods of the scanners. They are applied separately, so that their failures do not hold up the registry.
#[derive(Clone, Debug, Default)]
pub struct ObservedScanners {
    pub objects: BTreeMap<(Kind, String), DynamicObject>,
    pub pods: Vec<Pod>,
}

/// Whether a storage class exists, and whether its volumes can grow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    Missing,
    Fixed,
    Growing,
}

impl Class {
    /// Whether its volumes can grow; `None` means that there is no such class.
    pub fn can_expand(&self) -> Option<bool> {
        (*self != Self::Missing).then_some(*self == Self::Growing)
    }
}

impl Observed {
    pub fn object(&self, kind: &str, name: &str) -> Option<&DynamicObject> {
        self.objects.get(&(Kind::named(kind)?, name.to_owned()))
    }

    pub fn json(&self, kind: &str, name: &str) -> Option<serde_json::Value> {
        self.object(kind, name).map(to_json)
    }

    /// The objects to compare the desired ones with.
    pub fn live(&self) -> Live<'_> {
        Live { objects: &self.objects, secrets: &self.secrets }
    }

    /// The IP address of the Service for clients.
    pub fn service_address(&self, names: &Names) -> Option<IpAddr> {
        self.json("Service", &names.registry())?.pointer("/spec/clusterIP")?.as_str()?.parse().ok()
    }

    pub fn pods_of(&self, names: &Names, component: Component) -> impl Iterator<Item = &Pod> {
        let selector = names.selector(component);
        self.pods.iter().filter(move |pod| selector.iter().all(|(name, value)| pod.labels().get(name) == Some(value)))
    }

    /// Adds the reports of the pods: the certificates that they have loaded, the state of the object storage, and other problems.
    pub async fn with_pod_reports(mut self) -> Self {
        let requests = self.pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none()).filter_map(|pod| {
            let address: IpAddr = pod.status.as_ref()?.pod_ip.as_ref()?.parse().ok()?;
            let name = pod.name_any();
            Some(async move {
                let get = |path| pod_metrics::get(SocketAddr::new(address, ADMIN_PORT), path, POD_TIMEOUT);
                let (metrics, ready) = tokio::join!(get("/metrics"), get("/readyz"));
                (name, metrics.unwrap_or_default(), ready.unwrap_or_default())
            })
        });
        let mut responses = futures::stream::iter(requests.collect::<Vec<_>>()).buffer_unordered(MAX_CONCURRENT_PODS);

        let deadline = tokio::time::Instant::now() + ALL_PODS_TIMEOUT;
        while let Ok(Some((pod, metrics, ready))) = tokio::time::timeout_at(deadline, responses.next()).await {
            self.add_report(&pod, &metrics, &ready);
        }
        self
    }

    /// Adds what a pod says in `/metrics` and `/readyz`.
    fn add_report(&mut self, pod: &str, metrics: &str, ready: &str) {
        let readiness = PodReadiness::parse(ready);
        let of_pod = |text: String| (pod.to_owned(), text);
        self.loaded.insert(pod.to_owned(), pod_metrics::loaded_certificates(metrics));
        self.stores.extend(readiness.store(metrics).map(|state| (pod.to_owned(), state)));
        self.mirror_problems.extend(readiness.mirrors_problem().map(of_pod));
        self.login_problems.extend(readiness.logins_problem().map(of_pod));
        self.slow_disks.extend(readiness.slow_disk().map(of_pod));
    }
}

/// Reads everything that belongs to a registry but the reports of nodes.
pub async fn registry(
    client: &Client,
    registry: &Registry,
    installed_apis: &InstalledApis,
) -> Result<Observed, ReadError> {
    let names = Names::of(registry);
    let at = Timestamp::now();

    let kinds = KINDS.into_iter().filter(|kind| kind.kind != "Secret" && installed_apis.has(*kind));
    let lists = join_all(kinds.map(|kind| {
        let names = &names;
        async move { Ok::<_, ReadError>((kind, list::<DynamicObject>(client, names, &kind.resource()).await?)) }
    }))
    .await;
    let mut objects = BTreeMap::new();
    for kind_and_list in lists {
        let (kind, list) = kind_and_list?;
        objects.extend(list.into_iter().map(|object| ((kind, object.name_any()), object)));
    }

    let (of_scanners, objects) = objects.into_iter().partition(|((_, name), _)| *name == names.scanner());
    let mut scanners = ObservedScanners { objects: of_scanners, pods: Vec::new() };
    let pod_kind = ApiResource::erase::<Pod>(&());
    if registry.spec.scanning.is_some() {
        scanners.pods = list_selected(client, &names, &pod_kind, &names.selector_text(Component::Scanner)).await?;
    }

    let pods: Vec<Pod> = list(client, &names, &pod_kind).await?;
    let claims: Vec<PersistentVolumeClaim> =
        list(client, &names, &ApiResource::erase::<PersistentVolumeClaim>(&())).await?;
    let secrets = secrets(client, registry, &names).await?;
    let lost = lost_volumes(client, &pods, &claims).await;
    let classes = storage_classes(client, &claims).await;

    let mut observed = Observed { objects, pods, scanners, claims, secrets, lost, classes, at, ..Observed::default() };
    observed.shared_claim = shared_claim(client, registry, &names).await?.map(Box::new);
    warning_events::read_causes(client, registry, installed_apis, &mut observed).await;
    Ok(observed.with_pod_reports().await)
}

/// Reads only what is needed to call the index of a registry: its pods and their CA.
pub async fn index(client: &Client, registry: &Registry) -> Result<Observed, ReadError> {
    let names = Names::of(registry);
    pods_and_secrets(client, &names, &[names.peers_ca()]).await
}

/// Reads the pods of a registry and some Secrets.
pub async fn pods_and_secrets(client: &Client, names: &Names, secrets: &[String]) -> Result<Observed, ReadError> {
    let pods = list(client, names, &ApiResource::erase::<Pod>(&())).await?;
    let mut found = BTreeMap::new();
    for name in secrets {
        found.extend(secret(client, names, name).await?.map(|secret| (name.clone(), secret)));
    }
    Ok(Observed { pods, secrets: found, at: Timestamp::now(), ..Observed::default() })
}

/// Reads the Secrets of the operator, and those that the Registry refers to.
async fn secrets(client: &Client, registry: &Registry, names: &Names) -> Result<BTreeMap<String, Secret>, ReadError> {
    let labeled: Vec<Secret> = list(client, names, &ApiResource::erase::<Secret>(&())).await?;
    let mut secrets: BTreeMap<String, Secret> = labeled.into_iter().map(|secret| (secret.name_any(), secret)).collect();
    let references = secret_refs::references(&registry.spec);
    let cert_manager_secret = registry.spec.tls.cert_manager.is_some().then(|| names.tls());
    // A key that was put back from a copy may lack the label.
    let unlabeled_key = Some(names.encryption_key()).filter(|name| !secrets.contains_key(name));
    for name in references.iter().map(|reference| reference.name).chain(&cert_manager_secret).chain(&unlabeled_key) {
        secrets.extend(secret(client, names, name).await?.map(|secret| (name.clone(), secret)));
    }
    Ok(secrets)
}

/// Reads the claim of `storage.shared`. The operator may list claims, but not get them.
async fn shared_claim(
    client: &Client,
    registry: &Registry,
    names: &Names,
) -> Result<Option<PersistentVolumeClaim>, ReadError> {
    let Some(shared) = &registry.spec.storage.shared else { return Ok(None) };
    let by_name = ListParams::default().fields(&format!("metadata.name={}", shared.claim_name));
    let list = Api::<PersistentVolumeClaim>::namespaced(client.clone(), &names.namespace).list(&by_name).await;
    let list = list.map_err(|source| ReadError::List { kind: "persistentvolumeclaims".into(), source })?;
    Ok(list.items.into_iter().next())
}

/// Why volumes are lost, by claim. This needs permissions for the whole cluster. Without them, no volume counts as
/// lost, and none is deleted.
async fn lost_volumes(client: &Client, pods: &[Pod], claims: &[PersistentVolumeClaim]) -> BTreeMap<String, String> {
    let mut lost = BTreeMap::new();
    let unscheduled: Vec<String> =
        pods.iter().filter(|pod| unschedulable(pod).is_some()).map(ResourceExt::name_any).collect();

    for claim in claims {
        let name = claim.name_any();
        if claim.status.as_ref().and_then(|status| status.phase.as_deref()) == Some("Lost") {
            lost.insert(name, "the volume was deleted".into());
            continue;
        }

        if !unscheduled.iter().any(|pod| name == format!("data-{pod}")) {
            continue;
        }
        let Some(volume) = claim.spec.as_ref().and_then(|spec| spec.volume_name.clone()) else { continue };
        let Ok(Some(volume)) = Api::<PersistentVolume>::all(client.clone()).get_opt(&volume).await else { continue };
        if let Some(why) = lost_nodes::why_volume_is_lost(client, &volume).await {
            lost.insert(name, why);
        }
    }

    lost
}

async fn storage_classes(client: &Client, claims: &[PersistentVolumeClaim]) -> BTreeMap<String, Class> {
    let names = claims.iter().filter_map(|claim| claim.spec.as_ref()?.storage_class_name.clone());
    // An empty name stands for volumes that were created by hand.
    let names: BTreeSet<String> = names.filter(|name| !name.is_empty()).collect();

    let mut classes = BTreeMap::new();
    for name in names.into_iter().take(MAX_STORAGE_CLASSES) {
        let class = match Api::<StorageClass>::all(client.clone()).get_opt(&name).await {
            Ok(None) => Class::Missing,
            Ok(Some(class)) if class.allow_volume_expansion == Some(true) => Class::Growing,
            Ok(Some(_)) => Class::Fixed,
            Err(_) => continue, // the operator may lack the permission
        };
        classes.insert(name, class);
    }
    classes
}

/// Whether a claim has no volume, and never had one.
pub fn is_unprovisioned(claim: &PersistentVolumeClaim) -> bool {
    let has_volume =
        claim.spec.as_ref().is_some_and(|spec| spec.volume_name.as_ref().is_some_and(|name| !name.is_empty()));
    let phase = claim.status.as_ref().and_then(|status| status.phase.as_deref());
    !has_volume && phase == Some("Pending")
}

/// The number at the end of a pod's name.
pub fn ordinal(workload: &str, pod: &str) -> Option<u32> {
    pod.strip_prefix(workload)?.strip_prefix('-')?.parse().ok()
}
