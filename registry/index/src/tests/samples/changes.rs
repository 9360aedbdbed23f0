//! Samples of the entries and records that came with [`CHANGES_LEVEL`].

use super::{TIME, commands, followed, header, scale_entries, snapshots};
use crate::raft::types::StoredEntry;
use crate::state::query::Query;
use bytes::Bytes;
use roadstead_protocol::access::messages::{AccessChange, ListKeys, SigningKey};
use roadstead_protocol::changes::{
    DeleteImages, EventOrder, EventPage, ListDeleted, ListEvents, MountManifest, MoveTags, TagMove, Undo,
};
use roadstead_protocol::command::{Command, Condition, GcSettings, RaiseLevel};
use roadstead_protocol::feature_level::CHANGES_LEVEL;
use roadstead_protocol::uses::{
    ForgetImageUsage, GetImageUsage, ImageUse, ListClusters, RecordPulls, ReportImageUsage, UsedImage,
};
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;

/// The entries of the first six levels.
pub fn change_entries() -> Vec<(String, StoredEntry)> {
    let before = scale_entries();
    let next = before.last().map_or(0, |(_, entry)| entry.position.index + 1);
    followed(before, change_commands(next))
}

/// The image of the first samples that has the tag `latest`.
fn latest() -> Digest {
    let tagged = commands().into_iter().find_map(|command| match command {
        Command::PutManifest(put) => put.tags.iter().any(|tag| tag.as_str() == "latest").then_some(put.digest),
        _ => None,
    });
    tagged.unwrap()
}

/// One command of each kind, from the log position `first` on.
pub fn change_commands(first: u64) -> Vec<Command> {
    let name = |text: &str| text.parse::<RepositoryName>().unwrap();
    let (app, production) = (name("team/app"), name("prod/app"));
    let used = |image| ImageUse { workloads: vec!["shop/Deployment/cart".into()], more: 1, ..ImageUse::of(image) };
    let by_name = UsedImage::Tag { repository: app.clone(), tag: "latest".parse().unwrap() };
    let deletion = TagMove {
        repository: app.clone(),
        tag: "latest".parse().unwrap(),
        to: None,
        condition: Some(Condition::Matches(vec![latest()])),
        unchanged_since: Some(first),
    };
    let key = SigningKey {
        id: "fedcba9876543210".into(),
        private: Bytes::from_static(&[9; 111]),
        public: Bytes::from_static(&[8; 32]),
        created: TIME,
        encrypted_with: Some("0123456789abcdef".into()),
    };
    vec![
        Command::RaiseLevel(RaiseLevel { level: CHANGES_LEVEL }),
        Command::SetGcSettings(GcSettings { undo: 259_200_000, ..GcSettings::default() }),
        Command::MoveTags(MoveTags {
            moves: vec![deletion],
            partial: true,
            cause: Some("release:2027.1".into()),
            overrides_write_once: false,
        }),
        Command::Undo(Undo { position: first + 2, repository: Some(app.clone()), overrides_write_once: false }),
        Command::MountManifest(MountManifest { repository: production.clone(), from: app.clone(), digest: latest() }),
        Command::DeleteImages(DeleteImages {
            repository: production,
            digest: Some(latest()),
            now: false,
            overrides_write_once: false,
        }),
        Command::RecordPulls(RecordPulls { manifests: vec![(app, latest())], reader: None }),
        Command::ReportImageUsage(ReportImageUsage {
            cluster: "main".into(),
            revision: 0,
            put: vec![used(UsedImage::Digest(latest())), used(by_name)],
            remove: vec![UsedImage::Digest(Digest::of(b"gone"))],
            is_complete: true,
        }),
        Command::ForgetImageUsage(ForgetImageUsage { cluster: "other".into() }),
        Command::Access(Box::new(AccessChange::PutKey { key, unless_younger: 0 })),
    ]
}

#[test]
fn snapshots_with_undo_events_and_uses_of_all_released_versions_can_be_read_and_queried() {
    for (name, records) in snapshots("snapshot-changes", &header(120, 6), change_entries()) {
        let deleted = ListDeleted { repository: "prod/app".parse().unwrap(), last: None, limit: 9 };
        let deleted = deleted.answer(&records).unwrap().items;
        assert_eq!(deleted.iter().map(|manifest| manifest.digest).collect::<Vec<_>>(), [latest()], "{name}");
        let uses = GetImageUsage { repository: "team/app".parse().unwrap(), digest: Some(latest()), limit: 9 };
        let uses = uses.answer(&records).unwrap();
        assert_eq!((uses.uses.len(), uses.pulled.is_some(), uses.pulls_since.is_some()), (2, true, true), "{name}");
        assert_eq!(ListClusters.answer(&records).unwrap().len(), 1, "{name}");
        let order = EventOrder::Before(None);
        let events =
            ListEvents { caller: None, order, repositories: Vec::new(), limit: 99, with_security: false, cause: None };
        let Ok(EventPage::Events { items, .. }) = events.answer(&records).unwrap() else { panic!("{name}") };
        assert!(items.iter().any(|event| event.cause.as_deref() == Some("release:2027.1")), "{name}");
        let keys = ListKeys.answer(&records).unwrap();
        assert!(keys.iter().any(|key| key.encrypted_with.is_some()), "{name}");
    }
}

#[test]
fn a_report_with_the_repositories_of_a_digest_can_be_read() {
    let used = ImageUse {
        workloads: vec!["shop/Deployment/cart".into()],
        repositories: [("team/app".parse().unwrap(), [0].into())].into(),
        ..ImageUse::of(UsedImage::Digest(latest()))
    };
    let report = ReportImageUsage {
        cluster: "main".into(),
        revision: 0,
        put: vec![used],
        remove: Vec::new(),
        is_complete: true,
    };
    super::check("command-uses-repositories", &Command::ReportImageUsage(report));
}
