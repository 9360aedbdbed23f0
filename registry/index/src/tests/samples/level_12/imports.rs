//! Imports of exports: the order of their tags, the origins that an undo gives back, and revoked signatures.

use super::super::TIME;
use super::script::{
    PUSHED, RESERVED_NAME, Script, attached_tag, deleted_item, image, invalid, replicate, repository_name, signature,
    tag, tag_item, with_role,
};
use super::stored_snapshots;
use crate::state::query::Query;
use roadstead_protocol::access::caller::Denial;
use roadstead_protocol::access::policy::Role;
use roadstead_protocol::changes::{MountManifest, MoveTags, RESTORE_CAUSE, TagMove, Undo};
use roadstead_protocol::command::{Command, Outcome, PutManifest, Refusal};
use roadstead_protocol::replication::{
    Checkpoint, CopyState, ExportedTags, GetCopies, InventoryItem, ListRevoked, ReplicationCommand,
};
use roadstead_types::digest::Digest;
use roadstead_types::reference::Reference;

const REPOSITORY: &str = "imported/app";
const RELISTED: &str = "imported/relisted";

fn images() -> [Digest; 2] {
    ["one", "two"].map(|label| image(REPOSITORY, label).digest)
}

fn item(name: &str, digest: Digest) -> InventoryItem {
    tag_item(REPOSITORY, name, digest)
}

/// The item of a tag that keeps its image, and has another place in the order of pushes.
fn reordered(name: &str) -> InventoryItem {
    InventoryItem { pushed: Some(PUSHED.before(1000)), ..item(name, images()[0]) }
}

fn import(registry: &str, position: u64, tags: Vec<InventoryItem>) -> Command {
    let checkpoint = Checkpoint { registry: registry.into(), epoch: 1, position, time: TIME };
    let export = ExportedTags { checkpoint, tags, repositories: Vec::new(), dry_run: false, force: false };
    replicate(ReplicationCommand::ImportExport(export))
}

pub fn at_level_11(script: &mut Script) {
    let [one, two] = script.push_images(REPOSITORY);
    script.changed(import("primary", 4, vec![item("reordered", one), item("early", one)]), 2, 0);
    // This level keeps the order of a tag, and its history has no origin.
    script.changed(import("primary", 5, vec![reordered("reordered"), item("early", two)]), 1, 0);
}

pub fn at_level_12(script: &mut Script) {
    order_tags(script);
    revert_changes(script);
    revoke_signatures(script);
    revoke_and_move_the_list(script);
    let reserved = tag_item(RESERVED_NAME, "v1", images()[0]);
    script.refused(import("primary", 9, vec![reserved]), Refusal::NameReserved);
}

fn order_tags(script: &mut Script) {
    let [one, two] = images();
    let too_old = invalid(
        "imported/app has a newer export of this registry already; make a new export, or add --force to go back",
    );
    // The checkpoint that level 11 has stored still counts.
    script.refused(import("primary", 4, vec![item("old", one)]), too_old.clone());
    let reorder = import("primary", 6, vec![reordered("reordered")]);
    script.refused(with_role(Role::Push, reorder.clone()), Refusal::Forbidden { denial: Denial::Denied });
    script.changed(with_role(Role::Delete, reorder), 1, 0);
    // Another registry changes no order, and has a checkpoint of its own.
    script.changed(import("other", 1, vec![item("reordered", one)]), 0, 0);
    script.refused(import("primary", 5, vec![item("old", one)]), too_old);

    script.changed(import("primary", 6, vec![item("restored", one), item("returned", one)]), 2, 0);
    let restored = InventoryItem { restored: true, ..item("restored", one) };
    script.changed(import("primary", 7, vec![restored, item("returned", two)]), 2, 0);
    // The history tells that this is a restore, although the source does not.
    script.changed(import("primary", 8, vec![item("returned", one)]), 1, 0);
}

fn revert_changes(script: &mut Script) {
    let [one, two] = images();
    let items =
        ["moved", "deleted", "unmoved", "replaced"].map(|name| InventoryItem { restored: true, ..item(name, one) });
    script.changed(import("primary", 8, items.into()), 4, 0);
    let position = script.changed(import("primary", 9, vec![item("moved", two)]), 1, 0);
    script.changed(Command::Undo(Undo { position, repository: None, overrides_write_once: false }), 1, 0);
    script.delete_and_undo(REPOSITORY, "deleted", one);
    let restore = |name| TagMove {
        repository: repository_name(REPOSITORY),
        tag: tag(name),
        to: Some(one),
        condition: None,
        unchanged_since: None,
    };
    let moves = vec![restore("unmoved"), restore("early")];
    script.changed(
        Command::MoveTags(MoveTags {
            moves,
            partial: false,
            cause: Some(RESTORE_CAUSE.into()),
            overrides_write_once: false,
        }),
        2,
        0,
    );
    let replace = PutManifest { tags: vec![tag("replaced")], ..image(REPOSITORY, "two") };
    script.add(Command::PutManifest(Box::new(replace)), Ok(Outcome::Manifest { existed: true }));
}

fn revoke_signatures(script: &mut Script) {
    let [one, _] = images();
    let [revoked, list] = script.push_listed_signature(REPOSITORY, one);
    let kept = script.push(PutManifest { subject: Some(one), ..signature(REPOSITORY, "kept") });
    // Only the referrers among these are marked with their registry, and the first mark stays.
    let untagged = |digest| InventoryItem::new(repository_name(REPOSITORY), None, digest);
    let items = vec![untagged(one), untagged(revoked), untagged(kept), item(&attached_tag(one, ""), list)];
    script.changed(import("primary", 9, items), 1, 0);
    script.changed(import("other", 2, vec![untagged(kept)]), 0, 0);
    script.changed(import("other", 3, vec![deleted_item(REPOSITORY, kept)]), 0, 0);

    let revoke = import("primary", 10, vec![deleted_item(REPOSITORY, revoked)]);
    script.refused(with_role(Role::Push, revoke.clone()), Refusal::Forbidden { denial: Denial::Denied });
    script.changed(with_role(Role::Delete, revoke), 0, 0);
    // A mounted referrer loses the mark.
    let (repository, from) = (repository_name("imported/mounted"), repository_name(REPOSITORY));
    script.changed(Command::MountManifest(MountManifest { repository, from, digest: one }), 0, 2);
}

/// One entry revokes a referrer and moves the tag of its list.
fn revoke_and_move_the_list(script: &mut Script) {
    let [one, two] = script.push_images(RELISTED);
    let [revoked, list] = script.push_listed_signature(RELISTED, one);
    let point = |digest| tag_item(RELISTED, &attached_tag(one, ""), digest);
    let referrer = InventoryItem::new(repository_name(RELISTED), None, revoked);
    script.changed(import("primary", 9, vec![referrer, point(list)]), 1, 0);
    let position = script.changed(import("primary", 10, vec![deleted_item(RELISTED, revoked), point(two)]), 1, 0);
    script.changed(Command::Undo(Undo { position, repository: None, overrides_write_once: false }), 1, 0);
}

#[test]
fn an_undo_puts_back_the_list_that_an_import_has_replaced_beside_a_revocation() {
    let references = vec![Reference::Tag(tag(&attached_tag(image(RELISTED, "one").digest, "")))];
    let copies = GetCopies { repository: repository_name(RELISTED), references };
    for (name, records) in stored_snapshots() {
        let [CopyState::Copied(list)] = copies.answer(&records).unwrap().states[..] else { panic!("{name}: no list") };
        assert_ne!(list, image(RELISTED, "two").digest, "{name}");
    }
}

#[test]
fn snapshots_of_level_12_tell_which_tags_are_imported_and_which_signatures_are_revoked() {
    let ([one, two], repository) = (images(), repository_name(REPOSITORY));
    let expected = [
        ("moved".to_owned(), CopyState::Copied(one)),
        ("deleted".to_owned(), CopyState::Copied(one)),
        ("unmoved".to_owned(), CopyState::Copied(one)),
        ("early".to_owned(), CopyState::Own(one)),
        ("replaced".to_owned(), CopyState::Own(two)),
        (attached_tag(one, ""), CopyState::Absent),
    ];
    for (name, records) in stored_snapshots() {
        for (its_tag, state) in &expected {
            let copies = GetCopies { repository: repository.clone(), references: vec![Reference::Tag(tag(its_tag))] };
            assert_eq!(copies.answer(&records).unwrap().states, [*state], "{name}: {its_tag}");
        }
        let revoked = ListRevoked { repository: repository.clone() }.answer(&records).unwrap();
        assert_eq!(revoked, [signature(REPOSITORY, "listed").digest], "{name}");
    }
}
