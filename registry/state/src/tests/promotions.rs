//! The promotion of an image with very many referrers. In tests, the limits are a hundredth of the real ones.

use super::changes::{changed, has_manifest, tag_move, target, world_at};
use super::refusals::promote;
use super::*;
use roadstead_protocol::feature_level::RELEASE_0_4_LEVEL;

/// An image in `build`, and its referrers, each with a blob of its own.
fn with_referrers(level: u32, count: u32) -> (World, Digest, Vec<Digest>) {
    let mut world = world_at(level);
    let image = world.push_image("build", b"layer", &["1"]);
    let mut referrers = Vec::new();
    for number in 0..count {
        let blob = world.push_blob("build", &number.to_be_bytes());
        let referrer = PutManifest { subject: Some(image), ..manifest("build", b"", &[(blob, 4)], &[], &[]) };
        referrers.push(referrer.digest);
        world.ok(put(referrer));
    }
    (world, image, referrers)
}

fn promotion(image: Digest) -> Command {
    promote(vec![("build", tag_move("prod", "1", Some(image)))], false)
}

#[test]
fn an_image_is_promoted_with_all_its_referrers() {
    let (mut world, image, referrers) = with_referrers(INITIAL_LEVEL, 100);
    assert_eq!(changed(world.ok(promotion(image))).manifests, 101);
    assert_eq!(target(&world, "prod", "1"), Some(image));
    assert!(referrers.into_iter().all(|referrer| has_manifest(&world, "prod", referrer)));
}

#[test]
fn a_promotion_beyond_the_limit_names_the_referrers_and_leaves_nothing() {
    let (mut world, image, _) = with_referrers(INITIAL_LEVEL, 500);
    let refusal = world.refused(promotion(image)).to_string();
    assert!(refusal.contains(&format!("{image} with its 500 referrers")), "{refusal}");
    assert!(!has_manifest(&world, "prod", image));
}

#[test]
fn entries_of_an_earlier_level_keep_their_limit() {
    let (mut world, image, _) = with_referrers(RELEASE_0_4_LEVEL, 100);
    assert_eq!(world.refused(promotion(image)), Refusal::TooManyChanges { what: "records".into(), most: 200 });
}
