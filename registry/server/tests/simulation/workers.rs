//! A run with retention and a webhook. Clients push tags again and start to use images at about the time when they are due, while index
//! nodes crash, stall and are cut off. The events tell what happened in which order.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::join_all;
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use roadstead::features::webhooks::secrets::Secrets;
use roadstead_api::retention::RetentionBody;
use roadstead_api::webhooks::WebhookBody;
use roadstead_config::input::document;
use roadstead_core::login::secret_encryption::SecretCipher;
use roadstead_index::Index;
use roadstead_protocol::access::messages::AccessChange;
use roadstead_protocol::changes::{Event, EventChange, EventCursor, EventOrder, EventPage, ListEvents};
use roadstead_protocol::command::{Command, Outcome, PutManifest};
use roadstead_protocol::resource::ResourceChange;
use roadstead_protocol::uses::{ImageUse, ListClusters, ReportImageUsage, UsedImage};
use roadstead_types::digest::Digest;
use tokio::time::sleep;

use super::client::MANIFEST_TYPE;
use super::hosts::{HostResult, address, connect};
use super::world::{Cluster, Extra, cluster, step_until};

const IDLE_MS: u64 = 2000;
const RETENTION: &str = "{repositories: ['*'], remove: [{tags: ['*'], idleFor: 2s}], untaggedFor: 2s, warnFor: 0s, brake: false, mode: Remove}";
const WEBHOOK: &str = "{repositories: ['*'], events: [tag.set, tag.deleted, manifest.pushed, manifest.deleted]}";
const PUSHERS: u64 = 6;
const FAULTS_END: Duration = Duration::from_secs(35);
const SETTLING_TIME: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, Debug, Default, serde::Serialize, serde::Deserialize)]
pub struct Counts {
    pub deleted_tags: usize,
    /// Images that were reported in time.
    pub spared: usize,
    /// Events that the receiver accepted more than once.
    pub repeated: usize,
}

fn elapsed() -> Duration {
    turmoil::sim_elapsed().unwrap()
}

/// The IDs of the events that it has accepted.
fn start_receiver(seed: u64) -> Arc<Mutex<Vec<EventCursor>>> {
    let (accepted, random) = (Arc::<Mutex<Vec<_>>>::default(), Mutex::new(SmallRng::seed_from_u64(seed)));
    let shared = Arc::clone(&accepted);
    roadstead_upstream::simulated::answer_with(Box::new(move |_, _, headers| {
        let mut random = random.lock().unwrap();
        let (fails, delay) = (elapsed() < FAULTS_END && random.random_bool(0.05), random.random_range(0..60));
        if !fails {
            shared.lock().unwrap().push(headers["webhook-id"].to_str().unwrap().parse().unwrap());
        }
        Box::pin(async move {
            sleep(Duration::from_millis(delay)).await;
            http::Response::builder().status(if fails { 500 } else { 200 }).body("").unwrap().into()
        })
    }));
    accepted
}

async fn define(index: &Index) {
    let secrets = Secrets { url: "https://receiver.example.com".into(), secret: "secret".into(), authorization: None };
    let secrets = secrets.store(&SecretCipher::default(), 0, "hook").unwrap();
    let webhook = document::read::<WebhookBody>(WEBHOOK).unwrap().parse(String::new(), secrets, String::new()).unwrap();
    let retention = document::read::<RetentionBody>(RETENTION).unwrap().parse(false).unwrap();
    for change in [
        ResourceChange::PutWebhook { name: "hook".into(), webhook },
        ResourceChange::PutRetention { name: "all".into(), retention },
    ] {
        while index
            .submit(None, Command::Access(Box::new(AccessChange::Resource(Box::new(change.clone())))))
            .await
            .is_err()
        {
            sleep(Duration::from_millis(100)).await;
        }
    }
}

/// Pushes a new image. It may or may not arrive.
async fn push(index: &Index, repository: &str, tag: &str) -> Digest {
    let bytes = bytes::Bytes::from(format!("{repository}:{tag} at {:?}", elapsed()));
    let digest = Digest::of(&bytes);
    let put = PutManifest {
        repository: repository.parse().unwrap(),
        digest,
        media_type: MANIFEST_TYPE.into(),
        bytes,
        artifact_type: None,
        subject: None,
        annotations: BTreeMap::new(),
        blobs: Vec::new(),
        foreign: Vec::new(),
        children: Vec::new(),
        tags: vec![tag.parse().unwrap()],
        condition: None,
        sparse: false,
    };
    let _ = index.submit(None, Command::PutManifest(Box::new(put))).await;
    digest
}

/// Returns each used image with a log position from which on it is reported.
async fn use_images(index: &Index, mut random: SmallRng) -> BTreeMap<Digest, u64> {
    let mut used = BTreeMap::new();
    while elapsed() < FAULTS_END {
        let digest = push(index, "used", &format!("u{}", used.len())).await;
        sleep(Duration::from_millis(IDLE_MS + random.random_range(0..1000) - 700)).await;
        while !used.contains_key(&digest) {
            let revision =
                index.query(ListClusters).await.unwrap_or_default().first().map_or(0, |cluster| cluster.revision);
            let put = vec![ImageUse::of(UsedImage::Digest(digest))];
            let report =
                ReportImageUsage { cluster: "prod".into(), revision, put, remove: Vec::new(), is_complete: true };
            if let Ok(Outcome::Changed(changed)) = index.submit(None, Command::ReportImageUsage(report)).await {
                used.insert(digest, changed.position);
            }
        }
    }
    used
}

fn check_retention(events: &[Event], used: &BTreeMap<Digest, u64>) -> Counts {
    let (mut counts, mut pushed, mut present) = (Counts::default(), BTreeMap::new(), BTreeSet::new());
    for event in events {
        let is_used = |digest: &Digest| used.get(digest).is_some_and(|since| *since < event.cursor.position);
        match &event.change {
            EventChange::TagSet { tag, .. } => _ = pushed.insert((&event.repository, tag), event.time),
            EventChange::TagDeleted { tag, before } => {
                let last_push = pushed.remove(&(&event.repository, tag)).unwrap();
                assert!(
                    last_push.after(IDLE_MS) <= event.time,
                    "a tag that was pushed at {last_push:?} is deleted: {event:?}"
                );
                assert!(!is_used(&before.unwrap()), "the tag of a used image is deleted: {event:?}");
                counts.deleted_tags += 1;
            }
            EventChange::ManifestPushed { digest } => _ = present.insert(*digest),
            EventChange::ManifestDeleted { digest } => assert!(present.remove(digest) && !is_used(digest), "{event:?}"),
            EventChange::Security(_) => {}
        }
    }
    assert!(present.iter().all(|digest| used.contains_key(digest)), "unused images are left");
    Counts { spared: present.len(), ..counts }
}

/// Returns the number of repetitions.
fn check_deliveries(events: &[Event], accepted: &[EventCursor]) -> usize {
    let mut first = BTreeMap::new();
    for (number, id) in accepted.iter().enumerate() {
        first.entry(*id).or_insert(number);
    }
    let mut last = BTreeMap::new();
    for event in events {
        let number = *first.get(&event.cursor).unwrap_or_else(|| panic!("not delivered: {event:?}"));
        assert!(last.insert(&event.repository, number).is_none_or(|before| before < number), "out of order: {event:?}");
    }
    assert_eq!(first.len(), events.len(), "an ID is of no event");
    accepted.len() - first.len()
}

async fn clients(seed: u64, nodes: Vec<String>, counts: Rc<Cell<Counts>>) -> HostResult {
    let (accepted, index) = (start_receiver(seed), connect(0, nodes, &prometheus::Registry::new()).await?);
    define(&index).await;
    let pusher = async |number: u64| {
        let mut random = SmallRng::seed_from_u64(seed << 8 | number);
        while elapsed() < FAULTS_END {
            push(&index, &format!("app{}", number % 3), &format!("t{number}")).await;
            sleep(Duration::from_millis(IDLE_MS + random.random_range(0..400))).await;
        }
    };
    let (_, used) = tokio::join!(join_all((0..PUSHERS).map(pusher)), use_images(&index, SmallRng::seed_from_u64(seed)));
    sleep(SETTLING_TIME).await;
    let order = EventOrder::After(EventCursor { epoch: index.cluster().epoch, position: 0, number: 0 });
    let query =
        ListEvents { caller: None, order, repositories: Vec::new(), limit: 10_000, with_security: false, cause: None };
    let Ok(EventPage::Events { items, more: false, .. }) = index.query_allow_stale(query).await?.answer else {
        panic!("no events")
    };
    counts.set(Counts {
        repeated: check_deliveries(&items, &accepted.lock().unwrap()),
        ..check_retention(&items, &used)
    });
    Ok(())
}

pub fn run(seed: u64) -> Counts {
    let Cluster { mut sim, index, directory: _directory, .. } = cluster(seed, Extra::Worker);
    let (counts, mut random) = (Rc::default(), SmallRng::seed_from_u64(seed));
    sim.client("clients", clients(seed, index.iter().map(|name| address(name)).collect(), Rc::clone(&counts)));
    let mut time = Duration::from_secs(6);
    // Each node has its turn, so the leader has one.
    for node in index.iter().map(String::as_str).cycle() {
        step_until(&mut sim, time, seed);
        time += Duration::from_millis(random.random_range(1000..3000));
        if time > FAULTS_END {
            break;
        }
        let (kind, others) =
            (random.random_range(0..3), || index.iter().map(String::as_str).filter(|other| *other != node));
        match kind {
            0 => sim.crash(node),
            1 => others().for_each(|other| sim.partition(node, other)),
            // Its messages arrive late, as those of a paused process do.
            _ => others().for_each(|other| sim.hold(node, other)),
        }
        step_until(&mut sim, time, seed);
        match kind {
            0 => sim.bounce(node),
            1 => others().for_each(|other| sim.repair(node, other)),
            _ => others().for_each(|other| sim.release(node, other)),
        }
        time += Duration::from_millis(random.random_range(1500..3000));
    }
    assert!(step_until(&mut sim, Duration::MAX, seed));
    counts.get()
}
