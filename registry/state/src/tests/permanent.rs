//! A permanent deletion unlinks the blobs in its own entry.

use super::changes::{changed, delete, has_blob, target, undo};
use super::*;
use roadstead_protocol::changes::DeleteImages;
use roadstead_protocol::feature_level::{RELEASE_0_4_LEVEL, RELEASE_0_5_LEVEL};

fn world(level: u32) -> World {
    super::changes::world_at(level)
}

fn delete_now(world: &mut World, digest: Option<Digest>) {
    let delete = DeleteImages { repository: name("a"), digest, now: true, overrides_write_once: false };
    while changed(world.ok(Command::DeleteImages(delete.clone()))).more {}
}

/// Pushes an image with these layers.
fn push(world: &mut World, repository: &str, text: &str, layers: &[&str]) -> Digest {
    let blobs: Vec<_> = layers.iter().map(|it| (world.push_blob(repository, it.as_bytes()), it.len())).collect();
    let image = manifest(repository, text.as_bytes(), &blobs, &[], &[text]);
    let digest = image.digest;
    world.ok(put(image));
    digest
}

#[test]
fn no_head_keeps_the_layer_of_an_image_that_is_deleted_permanently() {
    let secret = Digest::of(b"secret");
    for (is_whole, was_deleted) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut world = world(RELEASE_0_5_LEVEL);
        let image = push(&mut world, "a", "leak", &["secret"]);
        if was_deleted {
            world.ok(delete("a", Some(image)));
        }
        world.ok(Command::RenewLink(link("a", secret)));

        delete_now(&mut world, Some(image).filter(|_| !is_whole));
        assert_eq!(world.refused(Command::RenewLink(link("a", secret))), Refusal::BlobUnknown { digest: secret });
        assert_eq!((world.status().counts.blobs, world.status().counts.deleted_bytes), (0, 0));
    }
}

#[test]
fn freeing_an_image_without_parts_reads_no_other_deleted_manifest() {
    let mut world = world(RELEASE_0_5_LEVEL);
    let images: Vec<_> = (0..20).map(|number| push(&mut world, "a", &format!("v{number}"), &["base"])).collect();
    for image in &images {
        world.ok(delete("a", Some(*image)));
    }

    let free = DeleteImages { repository: name("a"), digest: Some(images[0]), now: true, overrides_write_once: false };
    let counting = Counting::new(&world.records);
    let proposal = world.proposal(Command::DeleteImages(free));
    let reply = apply(&mut Transaction::new(&counting), world.position + 1, &proposal).unwrap();

    assert_eq!(changed(reply.unwrap()).manifests, 1);
    assert!(!counting.seen.take().contains(&Table::DeletedManifests));
}

#[test]
fn an_entry_of_an_earlier_level_leaves_the_link_to_expire() {
    let mut world = world(RELEASE_0_4_LEVEL);
    let image = push(&mut world, "a", "leak", &["secret"]);
    delete_now(&mut world, Some(image));
    assert!(has_blob(&world, "a", Digest::of(b"secret")));
}

#[test]
fn a_permanent_deletion_keeps_what_other_images_and_other_pushes_need() {
    let mut world = world(RELEASE_0_5_LEVEL);
    let image = push(&mut world, "a", "leak", &["secret", "base", "restorable", "elsewhere"]);
    push(&mut world, "a", "kept", &["base"]);
    push(&mut world, "b", "kept", &["elsewhere"]);
    let deleted = push(&mut world, "a", "deleted", &["restorable"]);
    let position = changed(world.ok(delete("a", Some(deleted)))).position;
    world.push_blob("a", b"running");

    delete_now(&mut world, Some(image));
    world.expire();
    let has = |repository, layer: &str| has_blob(&world, repository, Digest::of(layer.as_bytes()));
    assert!(has("a", "base") && has("a", "running") && has("b", "elsewhere"));
    assert!(!has("a", "secret") && !has("a", "elsewhere"));

    world.ok(undo(position));
    assert_eq!(target(&world, "a", "deleted"), Some(deleted));
}

#[test]
fn a_concurrent_push_of_a_deleted_layer_is_refused_until_it_uploads_the_layer_again() {
    let mut world = world(RELEASE_0_5_LEVEL);
    let image = push(&mut world, "a", "leak", &["layer"]);
    let layer = Digest::of(b"layer");
    delete_now(&mut world, Some(image));

    let concurrent = put(manifest("a", b"next", &[(layer, 5)], &[], &["next"]));
    assert_eq!(world.refused(concurrent.clone()), Refusal::PartsMissing { missing: vec![layer] });
    world.push_blob("a", b"layer");
    world.ok(concurrent);
    world.expire();
    assert!(has_blob(&world, "a", layer));
}

#[test]
fn a_large_repository_has_no_link_left_after_the_last_step_of_its_permanent_deletion() {
    let mut world = world(RELEASE_0_5_LEVEL);
    for number in 0..150 {
        world.push_image("a", &[number], &[]);
        world.push_blob("a", &[number, number]);
    }

    delete_now(&mut world, None);
    assert!(world.records.all().all(|((table, _), _)| *table != Table::Links));
}

#[test]
fn a_permanent_deletion_keeps_the_platform_of_a_deleted_image_among_any_number_of_others() {
    for (level, is_kept) in [(RELEASE_0_5_LEVEL, true), (RELEASE_0_4_LEVEL, false)] {
        let mut world = world(level);
        let platform = manifest("a", b"platform", &[], &[], &[]);
        let listed = [(platform.digest, platform.bytes.len())];
        world.ok(put(platform));
        for number in 0..300 {
            let other = world.push_image("a", format!("other {number}").as_bytes(), &[]);
            world.ok(delete("a", Some(other)));
        }

        // Deleted manifests are examined in the order of their digests.
        let indexes = (0..100).map(|number| manifest("a", &[number], &[], &listed, &["old"]));
        let old = indexes.max_by_key(|index| index.digest.to_string()).unwrap();
        let leak = manifest("a", b"leak", &[], &listed, &["leak"]);
        let old_digest = old.digest;
        let leak_digest = leak.digest;
        world.ok(put(old));
        world.ok(put(leak));

        let position = changed(world.ok(delete("a", Some(old_digest)))).position;
        delete_now(&mut world, Some(leak_digest));
        world.ok(undo(position));
        assert_eq!(target(&world, "a", "old"), is_kept.then_some(old_digest), "level {level}");
    }
}
