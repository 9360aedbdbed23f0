//! Replications: nested ones, the sources of ended ones, restored and pushed tags, revoked signatures, and reports.

use std::collections::BTreeMap;

use super::super::TIME;
use super::script::{
    RESERVED_NAME, Script, attached_tag, copied, deleted_item, image, invalid, replicate, repository_name, resource,
    signature, tag, tag_item, with_role,
};
use super::stored_snapshots;
use crate::state::query::Query;
use roadstead_api::replications::ReplicationBody;
use roadstead_config::input::document;
use roadstead_protocol::access::caller::Denial;
use roadstead_protocol::access::policy::Role;
use roadstead_protocol::command::{Command, Refusal};
use roadstead_protocol::replication::{
    Backlog, Checkpoint, Commit, CopiedTag, CopyState, Coverage, Difference, Following, GetCopies, Holder,
    InventoryItem, ListDifferences, ListReplications, ListRevoked, Phase, ReplicationCommand, Report, Task, subject_of,
};
use roadstead_protocol::resource::{ReplicationChange, ResourceChange};
use roadstead_types::digest::Digest;
use roadstead_types::reference::Reference;

fn change(name: &str, change: ReplicationChange) -> Command {
    resource(ResourceChange::Replication { name: name.into(), change })
}

fn put(name: &str, definition: &str) -> Command {
    let body: ReplicationBody = document::read(definition).unwrap();
    change(name, ReplicationChange::Put(Box::new(body.parse().unwrap())))
}

fn holder(name: &str) -> Holder {
    Holder { name: name.into(), id: 9 }
}

/// Creates a replication, and takes its lease.
fn start(script: &mut Script, name: &str, definition: &str) {
    let revision = script.done(put(name, definition));
    let (holder, running, backlog) = (holder(name), BTreeMap::new(), Backlog { tags: 0, bytes: 0 });
    script.done(replicate(ReplicationCommand::Claim { holder, revision, milliseconds: 15_000, running, backlog }));
}

fn copy_tags(name: &str, repository: &str, tags: Vec<CopiedTag>) -> Command {
    replicate(ReplicationCommand::CopyTags {
        holder: Some(holder(name)),
        repository: repository_name(repository),
        tags,
    })
}

fn copy(script: &mut Script, name: &str, repository: &str, tags: Vec<CopiedTag>, changed_tags: u64) {
    script.changed(copy_tags(name, repository, tags), changed_tags, 0);
    script.sent_by(subject_of(name));
}

fn commit(script: &mut Script, name: &str, states: [Option<Following>; 2], items: Vec<InventoryItem>, tags: u64) {
    let [before, after] = states;
    let commit = Commit { holder: holder(name), before, after, items, synced: None, needs_sync: false };
    script.changed(replicate(ReplicationCommand::Commit(commit)), tags, 0);
    script.sent_by(subject_of(name));
}

fn images() -> [Digest; 2] {
    ["one", "two"].map(|label| image("any", label).digest)
}

/// The move of `v1` from the first image to the second.
fn moved() -> Vec<CopiedTag> {
    let [one, two] = images();
    vec![CopiedTag { before: Some(one), ..copied("v1", two) }]
}

fn coverage() -> Coverage {
    Coverage { repositories: 2, unseen: 1, notes: vec!["the source is polled".into()] }
}

pub fn at_level_11(script: &mut Script) {
    start(script, "early", "{from: {url: early.test}, into: early}");
    let refusal = invalid("the replication early fills early/** already; choose other repositories, or set `into`");
    script.refused(put("nested", "{from: {url: nested.test}, into: early/nested}"), refusal);
    let [one, _] = script.push_images("early/app");
    copy(script, "early", "early/app", vec![copied("v1", one)], 1);
    script.done(change("early", ReplicationChange::Delete));
}

pub fn at_level_12(script: &mut Script) {
    nest(script);
    end_and_begin_again(script);
    restore_and_revoke(script);
    push_tags(script);
    let report = Report { began: TIME, ended: TIME, coverage: Some(coverage()), ..Report::default() };
    let differences =
        vec![Difference { conflict: false, image: "a/**".into(), reason: "no match".into(), unseen: true }];
    script.done(replicate(ReplicationCommand::Report {
        holder: holder("outer"),
        task: Task::Diff,
        report,
        differences,
    }));
}

fn nest(script: &mut Script) {
    start(script, "outer", "{from: {url: outer.test}, into: copy}");
    start(script, "inner", "{from: {url: inner.test}, into: copy/inner}");
    for (definition, advice) in [
        ("{from: {url: twin.test}, into: copy}", "another `into`"),
        ("{from: {url: twin.test}, repositories: [copy/app]}", "set `into`"),
    ] {
        let reason = format!("the replication outer fills copy/** already; choose other repositories, or {advice}");
        script.refused(put("twin", definition), invalid(&reason));
    }
    let tags = vec![copied("v1", script.push(image("copy/inner/app", "one")))];
    let refusal = invalid("copy/inner/app belongs to another replication");
    script.refused(copy_tags("outer", "copy/inner/app", tags.clone()), refusal);
    script.refused(copy_tags("outer", RESERVED_NAME, tags.clone()), Refusal::NameReserved);
    copy(script, "inner", "copy/inner/app", tags, 1);
}

fn end_and_begin_again(script: &mut Script) {
    let [one, _] = images();
    // Level 11 has recorded no source, so the name decides.
    start(script, "early", "{from: {url: later.test}, into: early}");
    copy(script, "early", "early/app", moved(), 1);

    // The same name with another source does not continue the tags.
    start(script, "reused", "{from: {url: first.test}, into: reused}");
    script.push_images("reused/app");
    copy(script, "reused", "reused/app", vec![copied("v1", one), copied("v2", one)], 2);
    script.done(change("reused", ReplicationChange::Delete));
    start(script, "reused", "{from: {url: second.test}, into: reused}");
    copy(script, "reused", "reused/app", moved(), 0);
    script.delete_and_undo("reused/app", "v2", one);

    // Another name with the same source does.
    start(script, "finished", "{from: {url: same.test}, into: renamed}");
    script.push_images("renamed/app");
    copy(script, "finished", "renamed/app", vec![copied("v1", one), copied("v2", one)], 2);
    script.done(change("finished", ReplicationChange::Detach));
    start(script, "renamed", "{from: {url: same.test}, into: renamed}");
    copy(script, "renamed", "renamed/app", moved(), 1);
    script.delete_and_undo("renamed/app", "v2", one);

    // A replication that pushes has no source to record.
    script.done(put("outbound", "{to: {url: target.test}, repositories: ['pushed/**']}"));
    script.done(change("outbound", ReplicationChange::Delete));
}

fn restore_and_revoke(script: &mut Script) {
    // Where the source is polled, the list of a revoked signature is deleted with it.
    let [one, _] = script.push_images("copy/app");
    let [revoked, list] = script.push_listed_signature("copy/app", one);
    let restored = CopiedTag { restored: true, ..copied("restored", one) };
    copy(script, "outer", "copy/app", vec![restored, copied(&attached_tag(one, ""), list)], 2);
    commit(script, "outer", [None, None], vec![deleted_item("copy/app", revoked)], 0);

    // A second site keeps both until its source deletes the list.
    start(script, "site", "{from: {url: primary.test}, into: site, deletions: follow}");
    script.push(image("site/app", "one"));
    script.push_listed_signature("site/app", one);
    let state = |position| {
        let checkpoint = Checkpoint { registry: "primary".into(), epoch: 1, position, time: TIME };
        Some(Following { checkpoint, phase: Phase::Following, problem: None, is_waiting: false })
    };
    commit(script, "site", [None, state(1)], Vec::new(), 0);
    let restored = InventoryItem { restored: true, ..tag_item("site/app", "restored", one) };
    commit(script, "site", [state(1), state(2)], vec![restored, tag_item("site/app", &attached_tag(one, ""), list)], 2);
    commit(script, "site", [state(2), state(3)], vec![deleted_item("site/app", revoked)], 0);
}

fn push_tags(script: &mut Script) {
    let [one, _] = script.push_images("pushed/app");
    let push =
        |repository, tag| replicate(ReplicationCommand::PushTag { repository: repository_name(repository), tag });
    let plain = push("pushed/app", copied("v1", one));
    script.refused(with_role(Role::Push, plain.clone()), Refusal::Forbidden { denial: Denial::Denied });
    script.done(with_role(Role::Delete, plain));
    script.done(with_role(Role::Delete, push("pushed/app", CopiedTag { restored: true, ..copied("restored", one) })));
    for (repository, digest, refusal) in [
        ("pushed/app", Digest::of(b"absent"), Refusal::ManifestUnknown),
        ("copy/app", one, Refusal::Replicated { replication: "outer".into() }),
        (RESERVED_NAME, one, Refusal::NameReserved),
    ] {
        script.refused(with_role(Role::Delete, push(repository, copied("v2", digest))), refusal);
    }
}

#[test]
fn snapshots_of_level_12_tell_which_replication_continues_a_tag() {
    let [one, two] = images();
    for (name, records) in stored_snapshots() {
        for (repository, its_tag, replication, state) in [
            ("copy/inner/app", "v1", Some("inner"), CopyState::Copied(one)),
            ("early/app", "v1", Some("early"), CopyState::Copied(two)),
            ("reused/app", "v1", Some("reused"), CopyState::Own(one)),
            ("reused/app", "v2", Some("reused"), CopyState::Own(one)),
            ("renamed/app", "v2", Some("renamed"), CopyState::Copied(one)),
            ("pushed/app", "v1", None, CopyState::Own(one)),
        ] {
            let references = vec![Reference::Tag(tag(its_tag))];
            let copies = GetCopies { repository: repository_name(repository), references }.answer(&records).unwrap();
            let found = (copies.replication.as_deref(), copies.states[0]);
            assert_eq!(found, (replication, state), "{name}: {repository}:{its_tag}");
        }
    }
}

#[test]
fn snapshots_of_level_12_tell_what_a_replication_has_revoked_and_what_it_could_not_see() {
    for (name, records) in stored_snapshots() {
        let revoked = |repository| ListRevoked { repository: repository_name(repository) }.answer(&records).unwrap();
        assert_eq!(revoked("copy/app"), [signature("copy/app", "listed").digest], "{name}");
        assert!(revoked("site/app").is_empty(), "{name}");
        let all = BTreeMap::from_iter(ListReplications::default().answer(&records).unwrap());
        assert_eq!(all["outer"].reports[&Task::Diff].coverage, Some(coverage()), "{name}");
        assert!(
            ListDifferences { name: "outer".into(), task: Task::Diff }.answer(&records).unwrap()[0].unseen,
            "{name}"
        );
    }
}
