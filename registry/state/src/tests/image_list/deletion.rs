//! The deletion of a selection: what it frees, what it spares, and its undo.

use super::super::changes::{changed, has_manifest, target};
use super::*;
use roadstead_protocol::access::messages::AccessChange;
use roadstead_protocol::changes::Changed;
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;
use roadstead_protocol::image_list::{DeleteSelected, DeletionPlan, PlanDeletion, SpareReason};
use roadstead_protocol::uses::{ImageUse, RecordPulls, ReportImageUsage, UsedImage};

fn plan(world: &World, filter: ImageFilter, before: Option<Time>) -> DeletionPlan {
    world
        .ask(PlanDeletion {
            repository: name("a"),
            filter,
            digests: None,
            before,
            keeps_images: false,
            caller: None,
            now: world.now,
            step_start: None,
        })
        .unwrap()
}

fn carry_out(world: &mut World, plan: &DeletionPlan) -> Changed {
    changed(world.ok(Command::DeleteSelected(DeleteSelected {
        repository: name("a"),
        selected: plan.selected.clone(),
        keeps_images: false,
    })))
}

fn run_images<const N: usize>(world: &mut World, used: [UsedImage; N]) {
    let put = used.map(|image| ImageUse { more: 1, ..ImageUse::of(image) }).into();
    world.ok(Command::ReportImageUsage(ReportImageUsage {
        cluster: "main".into(),
        revision: 0,
        put,
        remove: Vec::new(),
        is_complete: true,
    }));
}

fn history(seed: u64) -> (World, DeletionPlan) {
    let (mut world, mut dice) = (world(INITIAL_LEVEL), Dice(seed));
    live(&mut world, &mut dice, 40);
    let plan = plan(
        &world,
        dice.pick(&[ImageFilter::typed("pr-*"), ImageFilter::typed("*"), ImageFilter::Untagged]),
        Some(world.now.after(1)),
    );
    (world, plan)
}

/// What is stored after the undo window and the grace period.
pub fn bytes_in_the_end(mut world: World) -> u64 {
    for _ in 0..3 {
        world.later(100 * HOUR);
        world.expire();
    }
    world.status().counts.blob_bytes
}

#[test]
fn garbage_collection_frees_what_the_preview_has_said() {
    let mut total = 0;
    for seed in seeds(30) {
        let without_deletion = bytes_in_the_end(history(seed).0);
        let (mut world, plan) = history(seed);
        assert_eq!(carry_out(&mut world, &plan).skipped, 0, "seed {seed}");
        assert_eq!(without_deletion - bytes_in_the_end(world), plan.freed_bytes, "seed {seed}");
        total += plan.freed_bytes;
    }
    assert!(total > 0);
}

#[test]
fn one_undo_restores_everything() {
    for seed in seeds(30) {
        let (mut world, plan) = history(seed);
        let state = |world: &World| {
            let mut lists = all_lists(world);
            // An undo marks the tags that it restores.
            for tag in lists.iter_mut().flatten().flat_map(|image| &mut image.tags) {
                tag.restored = None;
            }
            (lists, world.status().counts.manifests, world.status().counts.tags)
        };
        let before = state(&world);
        let position = carry_out(&mut world, &plan).position;
        assert_eq!(state(&world) == before, plan.selected.is_empty(), "seed {seed}");
        drop(world.run(undo(position)));
        assert_eq!(state(&world), before, "seed {seed}");
    }
}

#[test]
fn what_is_run_protected_or_pushed_after_the_preview_stays() {
    let mut world = world(INITIAL_LEVEL);
    let [run, _, _, _, gone, shared, retagged] =
        ["pr-run", "pr-named stable", "pr-kept", "pr-pushed", "pr-gone", "pr-shared v1", ""].map(|tags| {
            world.push_image("a", format!("{tags}.").as_bytes(), &tags.split_whitespace().collect::<Vec<_>>())
        });
    let plans = [ImageFilter::typed("pr-*"), ImageFilter::Untagged]
        .map(|filter| plan(&world, filter, Some(world.now.after(1))));
    assert_eq!(plans.each_ref().map(|plan| (plan.selected.len(), plan.images)), [(6, 4), (1, 1)]);

    let used = [UsedImage::Digest(run), UsedImage::Tag { repository: name("a"), tag: tag("stable") }];
    run_images(&mut world, used);
    let policy =
        serde_json::from_value(json!({ "writeOnce": [{ "repositories": ["a"], "tags": ["*-kept"] }] })).unwrap();
    world.ok(Command::Access(Box::new(AccessChange::PutPolicy { name: "kept".into(), policy })));
    world.later(HOUR);
    world.push_image("a", b"pr-pushed.", &["pr-pushed"]);
    world.ok(move_tags(vec![tag_move("a", "new", Some(retagged))]));

    assert_eq!(plans.map(|plan| carry_out(&mut world, &plan)).map(|done| (done.tags, done.skipped)), [(2, 4), (0, 1)]);
    assert!(
        ["pr-run", "pr-named", "pr-kept", "pr-pushed", "v1", "new"]
            .iter()
            .all(|tag| target(&world, "a", tag).is_some())
    );
    assert!(has_manifest(&world, "a", shared) && !has_manifest(&world, "a", gone));

    let again = plan(&world, ImageFilter::typed("pr-*"), Some(world.now));
    assert!(again.selected.is_empty(), "pr-pushed is not old enough");
    assert_eq!(
        (again.spared_count, again.spared.iter().filter(|(_, why)| *why == SpareReason::Running).count()),
        (3, 2)
    );
    assert!(again.silent_clusters.is_empty());
    world.later(HOUR);
    assert_eq!(plan(&world, ImageFilter::Untagged, None).silent_clusters, ["main"], "also without a new entry");
}

#[test]
fn an_image_stays_while_an_image_runs_that_a_tag_attaches_to_it() {
    let mut world = world(INITIAL_LEVEL);
    let subject = world.push_image("a", b"subject", &["pr-1"]);
    let converted = world.push_image("a", b"converted", &[&format!("{subject}.nydus").replace(':', "-")]);
    run_images(&mut world, [UsedImage::Digest(converted)]);
    let plan = plan(&world, ImageFilter::typed("pr-*"), None);
    assert_eq!((plan.selected.len(), plan.spared_count), (0, 1));
}

#[test]
fn an_untagged_image_is_pruned_a_grace_period_after_the_last_push_of_it_or_its_platform() {
    let mut world = world(RELEASE_0_5_LEVEL);
    let platform = manifest("a", b"platform", &[], &[], &[]);
    let index = manifest("a", b"index", &[], &[(platform.digest, platform.bytes.len())], &[]);
    world.ok(put(platform.clone()));
    world.ok(put(index));
    let counts = |world: &World, before| {
        let plan = plan(world, ImageFilter::Untagged, before);
        (plan.selected.len(), plan.recent)
    };

    world.later(23 * HOUR);
    assert_eq!(counts(&world, None), (0, 1));
    assert_eq!(counts(&world, Some(world.now)), (1, 0));
    world.later(HOUR);
    assert_eq!(counts(&world, None), (1, 0));

    world.ok(put(platform));
    assert_eq!(counts(&world, None), (0, 1));
}

#[test]
fn a_selection_keeps_an_image_that_was_pulled_within_its_age() {
    let mut world = world(RELEASE_0_5_LEVEL);
    let pinned = world.push_image("a", b"pinned", &[]);
    let tagged = world.push_image("a", b"tagged", &["pr-1"]);
    world.push_image("a", b"idle", &[]);
    world.later(100 * 24 * HOUR);
    let manifests = vec![(name("a"), pinned), (name("a"), tagged)];
    world.ok(Command::RecordPulls(RecordPulls { manifests, reader: None }));
    let counts = |world: &World, filter, days: Option<u64>| {
        let plan = plan(world, filter, days.map(|days| world.now.before(days * 24 * HOUR)));
        (plan.selected.len(), plan.recent)
    };

    // Only the first pull of a day is recorded, so the image may have been pulled again just now.
    world.later(1);
    assert_eq!(counts(&world, ImageFilter::Untagged, Some(0)), (1, 1));

    world.later(29 * 24 * HOUR);
    assert_eq!(counts(&world, ImageFilter::Untagged, None), (1, 1));
    assert_eq!(counts(&world, ImageFilter::Untagged, Some(7)), (2, 0));
    assert_eq!(counts(&world, ImageFilter::typed("pr-*"), Some(60)), (0, 1));
    assert_eq!(counts(&world, ImageFilter::typed("pr-*"), None), (1, 0));

    let by_digest = PlanDeletion {
        repository: name("a"),
        filter: ImageFilter::Untagged,
        digests: Some([pinned].into()),
        before: None,
        keeps_images: false,
        caller: None,
        now: world.now,
        step_start: None,
    };
    assert_eq!(world.ask(by_digest).unwrap().images, 1);

    world.later(2 * 24 * HOUR);
    assert_eq!(counts(&world, ImageFilter::Untagged, None), (2, 0));
}
