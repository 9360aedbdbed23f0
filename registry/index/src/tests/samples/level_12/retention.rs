//! Retention in a copy: a tag that its source has restored keeps its place in the order of that source.

use std::collections::BTreeMap;

use super::script::{PUSHED, Script, copied, image, replicate, repository_name, resource, tag};
use super::stored_snapshots;
use crate::state::query::Query;
use roadstead_protocol::command::Command;
use roadstead_protocol::query::GetManifest;
use roadstead_protocol::replication::{CopiedTag, ReplicationCommand};
use roadstead_protocol::resource::ResourceChange;
use roadstead_protocol::retention::{
    ApplyRetention, Count, Mode, OrderBy, PushOrder, Ranking, RemoveRule, Retention, Rules, ScanBasis, TagPush, Target,
};
use roadstead_protocol::worker::WorkerCommand;
use roadstead_types::reference::Reference;

const REPOSITORY: &str = "ranked/app";

/// Keeps only the newest tag.
fn retention() -> Retention {
    Retention {
        repositories: vec![REPOSITORY.parse().unwrap()],
        keep: Vec::new(),
        remove: vec![RemoveRule {
            tags: vec!["*".into()],
            idle_for: None,
            beyond_newest: Some(1),
            write_once: false,
            count: Count::Tags,
            order_by: OrderBy::Pushed,
        }],
        untagged_for: None,
        warn_for: 86_400_000,
        readers: Vec::new(),
        mode: Mode::Remove,
        has_limit: false,
        ignore_running: true,
        is_in_kubernetes: false,
    }
}

pub fn at_level_12(script: &mut Script) {
    let digest = script.push(image(REPOSITORY, "one"));
    let push = |tag| replicate(ReplicationCommand::PushTag { repository: repository_name(REPOSITORY), tag });
    let position = script.done(push(copied("newest", digest)));
    // It arrives last, but its source has restored it before the other push.
    let restored = CopiedTag { pushed: Some(PUSHED.before(1000)), restored: true, ..copied("restored", digest) };
    let targets = vec![Target::Tag(tag("newest"), position), Target::Tag(tag("restored"), script.done(push(restored)))];
    let revision =
        script.done(resource(ResourceChange::PutRetention { name: "ranked".into(), retention: retention() }));

    let all = BTreeMap::from([("ranked".to_owned(), retention())]);
    let rules = Rules::of(all.iter(), REPOSITORY);
    let (mut ranking, order) = (Ranking::new(&rules), PushOrder::Copied(Some(PUSHED)));
    ranking.add(&TagPush { tag: tag("newest"), digest, position, order, is_restored: false, is_attachment: false });
    let basis = ScanBasis { revision, deletions: 0, newest: ranking.newest() };
    let apply = ApplyRetention { repository: repository_name(REPOSITORY), basis, targets };
    script.changed(Command::Worker(Box::new(WorkerCommand::ApplyRetention(apply))), 0, 0);
}

#[test]
fn snapshots_of_level_12_announce_the_deletion_of_a_restored_copy_that_is_older_at_its_source() {
    for (name, records) in stored_snapshots() {
        let warnings = ["newest", "restored"].map(|its_tag| {
            let (repository, reference) = (repository_name(REPOSITORY), Reference::Tag(tag(its_tag)));
            let pull = GetManifest { repository, reference, bytes: false, cached_digest: None, allow_stale: false };
            pull.answer(&records).unwrap().into_option().unwrap().warnings.len()
        });
        assert_eq!(warnings, [0, 1], "{name}");
    }
}
