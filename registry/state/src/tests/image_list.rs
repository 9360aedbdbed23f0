//! The sorted list of images, over random histories.

mod deletion;
mod growth;
mod statistics;

use serde_json::json;
use strum::VariantArray;

use super::changes::{self, delete, move_tags, tag_move, undo};
use super::dice::{Dice, seeds};
use super::*;
use roadstead_protocol::feature_level::{RELEASE_0_3_LEVEL, RETENTION_LEVEL};
use roadstead_protocol::image_list::{ImageFilter, ImageList, ImageOrder, ListImages, ListedImage};
use roadstead_protocol::uses::RecordPulls;

fn world(level: u32) -> World {
    changes::world_at(level)
}

fn with_document(put: PutManifest, document: &serde_json::Value) -> PutManifest {
    let bytes = Bytes::from(document.to_string());
    PutManifest { digest: Digest::of(&bytes), bytes, ..put }
}

/// An image with layers of these sizes, which are pushed. Layers of one size are the same.
fn image(world: &mut World, repository: &str, sizes: &[usize], tags: &[&str]) -> PutManifest {
    let blobs: Vec<_> = sizes.iter().map(|size| (world.push_blob(repository, &vec![0; *size]), *size)).collect();
    let layers: Vec<_> = blobs
        .iter()
        .map(|(digest, size)| json!({ "mediaType": "a/b", "digest": digest.to_string(), "size": size }))
        .collect();
    with_document(manifest(repository, b"", &blobs, &[], tags), &json!({ "layers": layers }))
}

/// Pushes, signs, pulls, moves, deletes and restores images in the repositories `a` and `b`, which share layers.
fn live(world: &mut World, dice: &mut Dice, steps: usize) {
    for _ in 0..steps {
        world.later(dice.pick(&[0, 1, 5 * HOUR]));
        let repository = dice.pick(&["a", "a", "b"]);
        let own = format!("{}{}", dice.pick(&["pr-", "pr-", "v1.", "2.0-rc"]), dice.below(12));
        let tags = &[own.as_str(), "latest"][..dice.pick(&[0, 1, 1, 1, 2])];
        let sizes = [1 + dice.below(6), 10 + dice.below(30)];
        let mut known = crate::records::manifests::digests(&world.records, &name(repository), 100).unwrap();
        known.push(Digest::of(b"missing"));
        let other = dice.pick(&known);
        let command = match dice.below(12) {
            0 => delete(repository, Some(other)),
            1 => move_tags(vec![tag_move(repository, &own, dice.pick(&[None, Some(other)]))]),
            2 => undo(world.position),
            3 => Command::RecordPulls(RecordPulls { manifests: vec![(name(repository), other)], reader: None }),
            4 => put(PutManifest { subject: Some(other), ..image(world, repository, &[50 + dice.below(99)], &[]) }),
            5 => put(image(world, repository, &[200 + dice.below(99)], &[&format!("{other}.sig").replace(':', "-")])),
            6 | 7 => {
                let child = image(world, repository, &sizes, &[]);
                let (part, platform) =
                    ((child.digest, child.bytes.len()), json!({ "os": "linux", "architecture": "arm64" }));
                let document = json!({ "manifests": [{ "mediaType": "a/b", "digest": part.0.to_string(), "size": part.1, "platform": platform }] });
                let index = PutManifest {
                    sparse: true,
                    ..with_document(manifest(repository, b"", &[], &[part], tags), &document)
                };
                let (first, second) = if dice.below(2) == 0 { (child, index) } else { (index, child) };
                world.ok(put(first));
                put(second)
            }
            _ => put(image(world, repository, &sizes, tags)),
        };
        drop(world.run(command));
    }
}

fn query(filter: &ImageFilter, order: ImageOrder, last: Option<Vec<u8>>) -> ListImages {
    ListImages { repository: name("a"), filter: filter.clone(), order, last, limit: 3 }
}

fn list(world: &World, filter: &ImageFilter, order: ImageOrder) -> Vec<ListedImage> {
    let (mut all, mut last) = (Vec::new(), None);
    loop {
        let ImageList { images, next, matching, .. } = world.ask(query(filter, order, last)).unwrap_or_default();
        all.extend(images);
        if next.is_none() {
            assert_eq!(all.len() as u64, matching);
            return all;
        }
        last = next;
    }
}

fn all_lists(world: &World) -> Vec<Vec<ListedImage>> {
    let filters = ["", "v*", "pr-*", "1", "t"].map(ImageFilter::typed).into_iter().chain([ImageFilter::Untagged]);
    filters.flat_map(|filter| ImageOrder::VARIANTS.iter().map(move |order| list(world, &filter, *order))).collect()
}

fn has_ranks(world: &World) -> bool {
    world.records.all().any(|((table, _), _)| *table == Table::ImageRanks)
}

#[test]
fn stored_ranks_give_the_lists_that_sorting_gives_also_if_images_change_while_the_level_is_raised() {
    for seed in seeds(20) {
        let (mut world, mut dice) = (world(RETENTION_LEVEL), Dice(seed));
        live(&mut world, &mut dice, seed as usize % 2 * 30);
        assert!(!has_ranks(&world), "a released level writes no ranks");
        world.raise(RELEASE_0_3_LEVEL);
        for _ in 0..20 {
            live(&mut world, &mut dice, 2);
            world.ok(Command::Expire(Expire { limit: 1 }));
        }
        world.expire();
        assert!(world.ask(query(&ImageFilter::Untagged, ImageOrder::Size, None)).unwrap().counts.is_some());
        let ranked = all_lists(&world);
        world.records.write([((Table::Settings, b"ranked".to_vec()), None)]);
        assert_eq!(ranked, all_lists(&world), "seed {seed}");
        for repository in ["a", "b"] {
            while world.run(delete(repository, None)).is_ok() {}
        }
        assert!(!has_ranks(&world), "seed {seed}: deleted images have left ranks");
    }
}

#[test]
fn each_image_has_one_row_at_the_place_of_its_highest_matching_version() {
    let mut world = world(INITIAL_LEVEL);
    for (size, tags) in [(2, "v2.10.1 latest 2 v1.0"), (4, "v2.9.1"), (1, "main"), (3, "v1.12.2")] {
        world.later(1);
        let pushed = image(&mut world, "a", &[size], &tags.split(' ').collect::<Vec<_>>());
        world.ok(put(pushed));
    }
    let pulled = changes::target(&world, "a", "main").unwrap();
    world.ok(Command::RecordPulls(RecordPulls { manifests: vec![(name("a"), pulled)], reader: None }));
    for (filter, order, expected) in [
        ("", ImageOrder::Version, "v2.10.1 v2.9.1 v1.12.2 main"),
        ("v1.*", ImageOrder::Version, "v1.12.2 v1.0"),
        (" A ", ImageOrder::Pushed, "main latest"),
        ("", ImageOrder::Size, "v2.9.1 v1.12.2 v2.10.1 main"),
        ("", ImageOrder::Pulled, "main v1.12.2 v2.9.1 v2.10.1"),
    ] {
        let first_tags: Vec<_> = list(&world, &ImageFilter::typed(filter), order)
            .iter()
            .map(|image| image.tags[0].tag.to_string())
            .collect();
        assert_eq!(first_tags.join(" "), expected, "{filter:?} by {order:?}");
    }
}

#[test]
fn a_page_reads_no_more_in_a_larger_repository() {
    let mut world = world(INITIAL_LEVEL);
    let reads = [0..10, 10..100].map(|numbers| {
        for number in numbers {
            world.push_image("a", &[number], &[&format!("1.{number}")]);
        }
        let counting = Counting::new(&world.records);
        for order in ImageOrder::VARIANTS {
            query(&ImageFilter::typed(""), *order, None).answer(&counting).unwrap();
        }
        counting.seeks.get() + counting.seen.take().len()
    });
    assert!(reads[1] <= reads[0], "{reads:?}");
}
