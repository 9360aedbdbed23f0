//! Samples of the entries that came with [`RETENTION_LEVEL`].

use bytes::Bytes;

use super::mirrors::mirror_entries;
use super::{TIME, check, followed, header, snapshots};
use crate::raft::types::StoredEntry;
use crate::state::query::Query;
use roadstead_protocol::access::messages::AccessChange;
use roadstead_protocol::access::policy::{Grant, Role};
use roadstead_protocol::changes::{Event, EventChange, EventCursor};
use roadstead_protocol::command::{Command, PutManifest, RaiseLevel};
use roadstead_protocol::delivery::{
    Attempt, DeliveryState, Failure, ListFailures, Progress, RecordDeliveries, Resend, Response,
};
use roadstead_protocol::feature_level::RETENTION_LEVEL;
use roadstead_protocol::query::GetManifest;
use roadstead_protocol::resource::{ResourceChange, StoredRecord, StoredResource};
use roadstead_protocol::retention::{
    ApplyRetention, Count, ExceededLimit, ListRetentions, Mode, OrderBy, Ranking, RemoveRule, Retention, Rules,
    ScanBasis, TagPush, Target,
};
use roadstead_protocol::statistics::PullCount;
use roadstead_protocol::webhook::{EventType, Format, ListWebhooks, StoredSecrets, Webhook};
use roadstead_protocol::worker::WorkerCommand;
use roadstead_types::digest::Digest;
use roadstead_types::reference::Reference;
use roadstead_types::repository_name::RepositoryName;

/// The entries of all levels.
pub fn all_entries() -> Vec<(String, StoredEntry)> {
    let before = mirror_entries();
    let first = before.last().map_or(0, |(_, entry)| entry.position.index + 1);
    followed(before, resource_commands(first))
}

fn repository() -> RepositoryName {
    "kept/app".parse().unwrap()
}

fn push(tag: &'static str) -> Command {
    Command::PutManifest(Box::new(PutManifest {
        repository: repository(),
        digest: Digest::of(tag.as_bytes()),
        media_type: "application/vnd.oci.image.manifest.v1+json".into(),
        bytes: Bytes::from_static(tag.as_bytes()),
        artifact_type: None,
        subject: None,
        annotations: std::collections::BTreeMap::new(),
        blobs: Vec::new(),
        foreign: Vec::new(),
        children: Vec::new(),
        tags: vec![tag.parse().unwrap()],
        condition: None,
        sparse: false,
    }))
}

fn retention() -> Retention {
    Retention {
        repositories: vec!["kept/**".parse().unwrap()],
        keep: vec!["v*".into()],
        remove: vec![RemoveRule {
            tags: vec!["*".into()],
            idle_for: Some(1000),
            beyond_newest: Some(1),
            write_once: true,
            count: Count::Tags,
            order_by: OrderBy::Pushed,
        }],
        untagged_for: Some(2000),
        warn_for: 86_400_000,
        readers: vec!["robot:scanner".into()],
        mode: Mode::Remove,
        has_limit: true,
        ignore_running: true,
        is_in_kubernetes: true,
    }
}

#[test]
fn a_webhook_with_success_codes_has_a_sample_and_needs_their_level() {
    let webhook = Webhook { success_codes: vec![302], ..webhook() };
    let change = AccessChange::Resource(Box::new(ResourceChange::PutWebhook { name: "jenkins".into(), webhook }));
    let command = Command::Access(Box::new(change));
    super::check("command-success-codes", &command);
    assert_eq!(command.traits().level, roadstead_protocol::feature_level::RELEASE_0_3_LEVEL);
}

fn webhook() -> Webhook {
    Webhook {
        success_codes: Vec::new(),
        receiver: "https://hook".into(),
        secrets: StoredSecrets { bytes: Bytes::from_static(b"sealed"), encrypted_with: Some("key".into()) },
        ca: Some("PEM".into()),
        repositories: vec!["kept/**".parse().unwrap()],
        tags: vec!["v*".into()],
        events: vec![EventType::TagSet, EventType::TagDeleted, EventType::ManifestPushed, EventType::ManifestDeleted],
        format: Format::Harbor,
        registry_url: "https://registry".into(),
    }
}

fn deliveries(revision: u64) -> RecordDeliveries {
    let cursor = EventCursor { epoch: 1, position: 2, number: 3 };
    let change = EventChange::TagSet { tag: "v1".parse().unwrap(), digest: Digest::of(b""), before: None };
    let event = Event { cursor, time: TIME, who: Some("me".into()), repository: repository(), change, cause: None };
    let state = DeliveryState {
        progress: Progress { read: cursor, waiting: [(repository(), cursor.predecessor())].into() },
        delivered: 4,
        pending: 5,
        error: Some("error".into()),
        disabled: Some("disabled".into()),
        lost_events: Some(TIME),
        resend: Some(Resend::One(cursor)),
    };
    let failed = vec![Failure { event, error: "failed".into() }];
    RecordDeliveries {
        name: "hook".into(),
        revision,
        state,
        failed,
        resent: vec![cursor.predecessor()],
        attempts: Vec::new(),
    }
}

/// The basis of a scan of a repository with one tag.
fn basis(retention: &Retention, tag: &str, first: u64) -> ScanBasis {
    let name = "team".to_owned();
    let tag = tag.parse().unwrap();
    let digest = Digest::of(b"");
    let rules = Rules::of([(&name, retention)], "kept/app");
    let mut ranking = Ranking::new(&rules);
    ranking.add(&TagPush {
        tag,
        digest,
        position: first + 2,
        order: roadstead_protocol::retention::PushOrder::Position,
        is_restored: false,
        is_attachment: false,
    });
    ScanBasis { revision: first + 6, deletions: 0, newest: ranking.newest() }
}

/// One command of each kind, the first at the log position `first`.
pub fn resource_commands(first: u64) -> Vec<Command> {
    let change = |change| Command::Access(Box::new(AccessChange::Resource(Box::new(change))));
    let worker = |command| Command::Worker(Box::new(command));
    let team = || "team".to_owned();
    let basis = basis(&retention(), "new", first);
    let targets = vec![Target::Tag("old".parse().unwrap(), first + 1), Target::Untagged(Digest::of(b"new"))];
    vec![
        Command::RaiseLevel(RaiseLevel { level: RETENTION_LEVEL }),
        push("old"),
        push("new"),
        change(ResourceChange::PutRetention { name: team(), retention: retention() }),
        change(ResourceChange::PutRetention { name: "gone".into(), retention: retention() }),
        change(ResourceChange::DeleteRetention { name: "gone".into() }),
        change(ResourceChange::ConfirmRetention { name: team(), repository: Some(repository()) }),
        worker(WorkerCommand::ApplyRetention(ApplyRetention { repository: repository(), basis, targets })),
        worker(WorkerCommand::SetExceededLimit {
            repository: repository(),
            revision: first + 6,
            exceeded_limit: Some(ExceededLimit { by: team(), tags: 11, of: 12 }),
        }),
        worker(WorkerCommand::ResumeImageUsage),
        change(ResourceChange::PutWebhook { name: "hook".into(), webhook: webhook() }),
        change(ResourceChange::ResendWebhook { name: "hook".into(), resend: Resend::All }),
        worker(WorkerCommand::RecordDeliveries(deliveries(first + 11))),
        change(ResourceChange::PutWebhook { name: "gone".into(), webhook: webhook() }),
        change(ResourceChange::DeleteWebhook { name: "gone".into() }),
        change(ResourceChange::Describe { repository: repository(), text: "an app".into() }),
        change(ResourceChange::Deprecate { repository: repository(), tags: "o*".into(), text: "use new".into() }),
    ]
}

#[test]
fn snapshots_with_retentions_webhooks_and_notes_of_all_released_versions_can_be_read_and_queried() {
    for (name, records) in snapshots("snapshot-upkeep", &header(200, 10), all_entries()) {
        let [view] = &ListRetentions { now: TIME }.answer(&records).unwrap()[..] else { panic!("{name}") };
        assert_eq!((&view.retention, view.over_limit), (&retention(), 1), "{name}");
        let [(_, hook)] = &ListWebhooks.answer(&records).unwrap()[..] else { panic!("{name}") };
        assert_eq!((&hook.webhook, &hook.state), (&webhook(), &deliveries(0).state), "{name}");
        let failures = ListFailures { name: "hook".into(), after: None, limit: 9 }.answer(&records).unwrap();
        assert_eq!(failures.items, deliveries(0).failed, "{name}");
        let reference = Reference::Tag("old".parse().unwrap());
        let pull =
            GetManifest { repository: repository(), reference, bytes: false, cached_digest: None, allow_stale: false };
        assert_eq!(pull.answer(&records).unwrap().into_option().unwrap().warnings.len(), 2, "{name}");
    }
}

#[test]
fn rules_for_images_and_versions_and_gaps_in_uses_of_all_released_versions_can_be_read() {
    let mut retention = retention();
    (retention.remove[0].count, retention.remove[0].order_by) = (Count::Images, OrderBy::Version);
    check("retention-ordered", &retention);
    check("survey-basis-ordered", &basis(&retention, "1.2-rc.3", 0));
    check("use-gap", &Command::Worker(Box::new(WorkerCommand::RecordUseGap { until: TIME })));
}

#[test]
fn reports_of_caches_of_all_released_versions_can_be_read() {
    let traffic = roadstead_protocol::worker::CacheTraffic { sent: 5 << 30, fetched: 1 << 20 };
    check("cache-traffic", &Command::Worker(Box::new(WorkerCommand::AddCacheTraffic(traffic))));
}

#[test]
fn stored_resources_of_all_released_versions_can_be_read() {
    let grant = Grant { repositories: "team/**".parse().unwrap(), verbs: Role::Push.verbs() };
    let name = "examples/team".to_owned();
    let resource = StoredResource { spec: "{}".into(), grants: vec![grant], rule: None };
    check(
        "stored-record",
        &StoredRecord { resource: resource.clone(), revision: 7, state: deliveries(0).state, failures: 1, level: None },
    );
    let put = ResourceChange::PutResource { name: name.clone(), resource, expected: Some(7) };
    check("command-put-resource", &AccessChange::Resource(Box::new(put)));
    check("command-delete-resource", &AccessChange::Resource(Box::new(ResourceChange::DeleteResource { name })));
}

#[test]
fn counts_of_pulls_and_attempts_of_all_released_versions_can_be_read() {
    let count = PullCount { repository: repository(), digest: Digest::of(b""), tag: "v1".parse().ok(), pulls: 7 };
    check("pull-counts", &Command::Worker(Box::new(WorkerCommand::AddPullCounts(vec![count]))));
    let failure = deliveries(0).failed.remove(0);
    let response = Some(Response { status: 403, body: "no".into() });
    let attempt = Attempt { event: failure.event, time: TIME, milliseconds: 12, response, error: Some(failure.error) };
    check("delivery-attempts", &RecordDeliveries { attempts: vec![attempt], ..deliveries(0) });
}

#[test]
fn encryptions_of_webhooks_of_all_released_versions_can_be_read() {
    let secrets = StoredSecrets { bytes: Bytes::from_static(b"sealed"), encrypted_with: Some("key".into()) };
    let encrypt = WorkerCommand::EncryptWebhook { name: "hook".into(), revision: 7, secrets };
    check("command-encrypt-webhook", &Command::Worker(Box::new(encrypt)));
}
