//! Two clusters, of which one follows the other. Clients of the primary push, sign, release, delete and undo, and its retention runs.
//! Both clusters have faults, and the link between them is cut.

pub mod check;

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use roadstead_api::replications::ReplicationBody;
use roadstead_api::retention::RetentionBody;
use roadstead_config::input::document;
use roadstead_index::Index;
use roadstead_protocol::access::messages::AccessChange;
use roadstead_protocol::changes::{Event, EventCursor, EventOrder, EventPage, ListEvents};
use roadstead_protocol::command::Command;
use roadstead_protocol::replication::{InventoryScope, ListInventory, ListReplications, Phase, ReplicationRecord};
use roadstead_protocol::resource::{ReplicationChange, ResourceChange};
use roadstead_types::digest::Digest;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::client::{MANIFEST_TYPE, manifest, send};
use super::faults::Faults;
use super::hosts::{HostResult, address, connect, true_time};
use super::world::{Extra, add_cluster, cluster};
use check::{Acknowledged, Images};

const PRIMARY: &str = "registry-1";
const RETENTION: &str =
    "{repositories: ['*'], remove: [{tags: ['t*'], idleFor: 3s}], warnFor: 0s, brake: false, mode: Remove}";
/// The cut comes first, so that both clusters work during it.
const CUT: std::ops::Range<Duration> = Duration::from_secs(7)..Duration::from_secs(10);
const FAULTS: std::ops::Range<Duration> = Duration::from_secs(12)..Duration::from_secs(22);

fn elapsed() -> Duration {
    turmoil::sim_elapsed().unwrap()
}

/// During the cut, requests get no answer.
fn link() {
    roadstead_upstream::simulated::answer_with(Box::new(|method, url, _| {
        let (method, path) = (method.to_string(), format!("{}?{}", url.path(), url.query().unwrap_or_default()));
        Box::pin(async move {
            let is_cut = CUT.contains(&elapsed());
            let answer = if is_cut {
                sleep(CUT.end.saturating_sub(elapsed())).await;
                None
            } else {
                send(PRIMARY, &method, &path, &[], Vec::new()).await
            };
            let (status, body) = answer
                .map_or((http::StatusCode::BAD_GATEWAY, bytes::Bytes::new()), |answer| (answer.status, answer.body));
            let response = http::Response::builder().status(status).header("content-type", "application/json");
            response.header("docker-distribution-api-version", "registry/2.0").body(body).unwrap().into()
        })
    }));
}

async fn define(index: &Index, change: ResourceChange) {
    while index.submit(None, Command::Access(Box::new(AccessChange::Resource(Box::new(change.clone()))))).await.is_err()
    {
        sleep(Duration::from_millis(100)).await;
    }
}

async fn request(method: &str, path: &str, body: Vec<u8>) -> Option<Value> {
    let kind = if method == "PUT" { MANIFEST_TYPE } else { "application/json" };
    let answer = send(PRIMARY, method, path, &[("content-type", kind)], body)
        .await
        .filter(|answer| answer.status.is_success())?;
    Some(serde_json::from_slice(&answer.body).unwrap_or_default())
}

/// Pushes an image and its signature, and does something with it. Stops at the first failure.
async fn work(random: &mut SmallRng, images: &RefCell<Images>, on_push: impl Fn(Digest)) -> Option<Value> {
    let layer = random.random::<u64>().to_be_bytes();
    let image = manifest(&[&layer], "");
    let (digest, mut signature) =
        (Digest::of(&image), serde_json::from_slice::<Value>(&manifest(&[], "signature")).unwrap());
    signature["subject"] = json!({ "mediaType": MANIFEST_TYPE, "digest": digest, "size": image.len() });
    let signature = signature.to_string().into_bytes();
    images.borrow_mut().insert(digest, (Digest::of(&layer), Digest::of(&signature)));
    for blob in [&layer[..], b"{}"] {
        request("POST", &format!("/v2/app/blobs/uploads/?digest={}", Digest::of(blob)), blob.to_vec()).await?;
    }
    for bytes in [image, signature] {
        let pushed = Digest::of(&bytes);
        request("PUT", &format!("/v2/app/manifests/{pushed}"), bytes).await?;
        on_push(pushed);
    }
    let kind = random.random_range(0..4);
    let tags = if kind == 0 {
        check::RELEASE.map(str::to_owned).to_vec()
    } else {
        vec![format!("t{}", random.random_range(0..12))]
    };
    let moves: Vec<_> = tags.iter().map(|tag| json!({ "tag": format!("app:{tag}"), "to": digest })).collect();
    request("POST", "/api/v1/moves", json!({ "moves": moves }).to_string().into()).await.filter(|_| kind > 1)?;
    sleep(Duration::from_millis(random.random_range(0..400))).await;
    let deleted = request("DELETE", &format!("/api/v1/images?repository=app&digest={digest}"), Vec::new())
        .await
        .filter(|_| kind > 2)?;
    request("POST", "/api/v1/undo", json!({ "position": deleted["positions"][0] }).to_string().into()).await
}

/// A stale node can answer with fewer events. The inventory is linearizable, and tells how far they go.
async fn events(index: &Index) -> Vec<Event> {
    let scope = InventoryScope { caller: None, repositories: Vec::new() };
    loop {
        let inventory = index.query(ListInventory { scope: scope.clone(), last: None, replication: None }).await;
        let order = EventOrder::After(EventCursor { epoch: index.cluster().epoch, position: 0, number: 0 });
        let answer = index
            .query_allow_stale(ListEvents {
                caller: None,
                order,
                repositories: Vec::new(),
                limit: 10_000,
                with_security: false,
                cause: None,
            })
            .await;
        let Ok(EventPage::Events { items, more: false, .. }) = answer.unwrap().answer else { panic!("no events") };
        if let Ok(Ok(page)) = inventory
            && items.last().is_some_and(|last| last.cursor.position >= page.checkpoint.position)
        {
            return items;
        }
        sleep(Duration::from_millis(200)).await;
    }
}

/// Collects the records of the replication until one fits.
async fn watch(index: &Index, records: &mut Vec<ReplicationRecord>, is_done: impl Fn(&ReplicationRecord) -> bool) {
    while !records.last().is_some_and(&is_done) {
        sleep(Duration::from_millis(200)).await;
        records
            .extend(index.query(ListReplications::default()).await.unwrap_or_default().pop().map(|(_, record)| record));
    }
}

async fn clients(seed: u64, [primary, second]: [Vec<String>; 2], result: Rc<RefCell<Vec<String>>>) -> HostResult {
    let (primary, second) = (
        connect(0, primary, &prometheus::Registry::new()).await?,
        connect(0, second, &prometheus::Registry::new()).await?,
    );
    let replication = document::read::<ReplicationBody>("{from: {url: primary.test}, deletions: follow}")?
        .parse()
        .map_err(String::from)?;
    let retention = document::read::<RetentionBody>(RETENTION)?.parse(false).map_err(String::from)?;
    define(&primary, ResourceChange::PutRetention { name: "all".into(), retention }).await;
    define(
        &second,
        ResourceChange::Replication { name: "primary".into(), change: ReplicationChange::Put(Box::new(replication)) },
    )
    .await;
    let (mut records, images, acknowledged) = (Vec::new(), RefCell::default(), RefCell::new(Acknowledged::new()));
    watch(&second, &mut records, |record| record.phase() == Some(Phase::Following)).await;
    let client = async |number: u64| {
        let mut random = SmallRng::seed_from_u64(seed << 8 | number);
        while elapsed() < FAULTS.end + Duration::from_secs(3) {
            work(&mut random, &images, |digest| _ = acknowledged.borrow_mut().insert(digest, true_time())).await;
            sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::join!(client(0), client(1), watch(&second, &mut records, |_| elapsed() > FAULTS.end));
    let last = events(&primary).await.last().unwrap().cursor.position;
    watch(&second, &mut records, |record| record.following.as_ref().unwrap().checkpoint.position >= last).await;
    let (ours, theirs, images) = (events(&second).await, events(&primary).await, images.take());
    let mut broken = check::broken(&theirs, &ours, &images, acknowledged.take(), &records);
    // The link is cut for good.
    roadstead_upstream::simulated::answer_with(Box::new(|_, _, _| Box::pin(std::future::pending())));
    for digest in check::states(&ours).last().unwrap().values() {
        let layer = images[digest].0;
        let answer =
            send("second-registry-1", "GET", &format!("/v2/app/blobs/{layer}"), &[], Vec::new()).await.unwrap();
        broken.extend((Digest::of(&answer.body) != layer).then_some(check::SELF_SUFFICIENT));
    }
    result.replace(broken.into_iter().map(str::to_owned).collect());
    Ok(())
}

/// Returns the guarantees that were broken.
pub fn run(seed: u64) -> Vec<String> {
    let primary = cluster(seed, Extra::Worker);
    let second = add_cluster(primary.sim, "second-", (seed + 1, SmallRng::seed_from_u64(seed + 1)), Extra::Replication);
    let (mut sim, result, stores) = (second.sim, Rc::default(), [primary.store.clone(), second.store.clone()]);
    link();
    let nodes = [&primary.index, &second.index].map(|index| index.iter().map(|name| address(name)).collect());
    sim.client("clients", clients(seed, nodes, Rc::clone(&result)));
    let mut faults = [
        Faults::new(seed, primary.index, primary.registries, primary.store),
        Faults::new(seed + 1, second.index, second.registries.clone(), second.store),
    ];
    while !sim.step().unwrap_or_else(|error| panic!("seed {seed} at {:?}: {error}", sim.elapsed())) {
        for faults in &mut faults {
            if sim.elapsed() >= FAULTS.start {
                faults.step(&mut sim, FAULTS.end);
            }
        }
        // The holder of the lease dies in any case.
        if sim.elapsed() == FAULTS.end {
            for (host, store) in second.registries.iter().zip(&stores) {
                sim.bounce(host.as_str());
                store.0.fails.store(0, std::sync::atomic::Ordering::Relaxed);
            }
        }
    }
    result.take()
}
