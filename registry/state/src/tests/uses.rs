//! What uses an image: pulls, and the lists of clusters.

use super::mirrors::{define_as, image_of};
use super::*;
use crate::features::uses::resolver::TagResolver;
use roadstead_protocol::uses::{
    ForgetImageUsage, GetImageUsage, ImageUse, ListClusters, ListUsedImages, PULL_RESOLUTION_MS, RecordPulls,
    ReportImageUsage, UsedImage, Uses,
};

fn world() -> World {
    World::new()
}

fn uses(world: &World, repository: &str, digest: Option<Digest>) -> Uses {
    world.ask(GetImageUsage { repository: name(repository), digest, limit: 100 })
}

fn workloads(uses: &Uses) -> Vec<&str> {
    uses.uses.iter().flat_map(|found| &found.image.workloads).map(String::as_str).collect()
}

fn used(image: UsedImage, workload: &str) -> ImageUse {
    ImageUse { workloads: vec![workload.to_owned()], ..ImageUse::of(image) }
}

fn report(cluster: &str, revision: u64, put: Vec<ImageUse>, remove: Vec<UsedImage>) -> Command {
    Command::ReportImageUsage(ReportImageUsage { cluster: cluster.into(), revision, put, remove, is_complete: true })
}

#[test]
fn a_running_platform_protects_its_image_index_and_their_attachments() {
    let mut world = world();
    let platform = world.push_image("a", b"amd", &[]);
    let other = world.push_image("a", b"alone", &["u"]);
    let size = crate::records::manifests::get(&world.records, &name("a"), &platform).unwrap().unwrap().size as usize;
    let index = manifest("a", b"index", &[], &[(platform, size)], &["t"]);
    let digest = index.digest;
    world.ok(put(index));
    let signature = PutManifest { subject: Some(digest), ..manifest("a", b"signature", &[], &[], &[]) };
    let signed_by = signature.digest;
    world.ok(put(signature));
    world.ok(report("prod", 0, vec![used(UsedImage::Digest(platform), "shop/Deployment/cart")], Vec::new()));
    for digest in [platform, digest, signed_by] {
        assert_eq!(workloads(&uses(&world, "a", Some(digest))), ["shop/Deployment/cart"]);
    }
    assert_eq!(workloads(&uses(&world, "a", Some(other))), [""; 0]);
    assert_eq!(workloads(&uses(&world, "a", None)), ["shop/Deployment/cart"]);
    assert_eq!(world.push_image("b", b"amd", &[]), platform);
    assert_eq!(workloads(&uses(&world, "b", Some(platform))), ["shop/Deployment/cart"], "wherever the image is");
}

#[test]
fn an_image_is_in_use_while_an_attachment_runs_that_would_be_deleted_with_it() {
    let mut world = world();
    let image = world.push_image("a", b"image", &["t"]);
    let by_tag = world.push_image("a", b"by tag", &[&format!("sha256-{}.lazy", image.hex())]);
    let referrer = PutManifest { subject: Some(image), ..manifest("a", b"referrer", &[], &[], &[]) };
    let running = [by_tag, referrer.digest].map(|digest| used(UsedImage::Digest(digest), "cart"));
    world.ok(put(referrer));
    world.ok(report("prod", 0, running.to_vec(), Vec::new()));
    world.ok(Command::RecordPulls(RecordPulls { manifests: vec![(name("a"), by_tag)], reader: None }));
    let found = uses(&world, "a", Some(image));
    assert_eq!((workloads(&found), found.pulled), (vec!["cart"; 2], None));
}

#[test]
fn a_named_tag_counts_whatever_host_it_was_named_with() {
    let mut world = world();
    let mirrored = world.push_image("docker.io/library/nginx", b"1", &["1.27"]);
    let moved = world.push_image("library/nginx", b"2", &["1.27"]);
    let named = UsedImage::Tag { repository: name("library/nginx"), tag: tag("1.27") };
    world.ok(report("prod", 0, vec![used(named, "web/CronJob/check")], Vec::new()));
    for (repository, digest) in [("docker.io/library/nginx", mirrored), ("library/nginx", moved)] {
        assert_eq!(workloads(&uses(&world, repository, Some(digest))), ["web/CronJob/check"], "{repository}");
    }
}

/// Has so many mirrors, each with the repositories `app-0` to `app-5` and `library/app-0`, and in each the tag `1`.
fn with_mirrors(count: usize) -> World {
    let mut world = world();
    for mirror in (0..count).map(|number| format!("m{number}.io")) {
        world.ok(define_as(&mirror, |_| {}));
        for rest in (0..6).map(|number| format!("app-{number}")).chain(["library/app-0".to_owned()]) {
            world.fetch(image_of(&format!("{mirror}/{rest}"), b"layer"), "1");
        }
    }
    world
}

#[test]
fn a_reported_tag_means_the_same_images_whether_or_not_the_mirrors_are_listed() {
    let mut world = with_mirrors(2);
    world.push_image("app-0", b"own", &["1"]);
    for expected_images in [0, 1, 2, 1000] {
        let mut resolver = TagResolver::new(expected_images);
        let mut meant = |repository, text| {
            let found = resolver.resolve(&world.records, &name(repository), &tag(text)).unwrap();
            found.iter().map(|(name, _)| name.to_string()).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(meant("app-0", "1"), "app-0 m0.io/app-0 m0.io/library/app-0 m1.io/app-0 m1.io/library/app-0");
        assert_eq!(meant("app-5", "1"), "m0.io/app-5 m1.io/app-5");
        assert_eq!(meant("m1.io/app-0", "1"), "m1.io/app-0 m1.io/library/app-0");
        assert_eq!([meant("app-5", "2"), meant("app-6", "1")], ["", ""]);
    }
}

#[test]
fn a_mirror_costs_a_report_one_seek_however_many_tags_it_has() {
    let seeks = |mirrors| {
        let world = with_mirrors(mirrors);
        let records = Counting::new(&world.records);
        let mut resolver = TagResolver::new(100);
        for number in 0..100 {
            resolver.resolve(&records, &name(&format!("team/app-{number}")), &tag("1")).unwrap();
        }
        records.seeks.get()
    };
    assert_eq!(seeks(20), seeks(0) + 20);
}

#[test]
fn a_list_changes_only_from_the_revision_that_its_reporter_knows() {
    let mut world = world();
    let images: Vec<_> = (0..9_u8).map(|number| UsedImage::Digest(Digest::of(&[number]))).collect();
    let all = || images.iter().map(|image| used(image.clone(), "x")).collect::<Vec<_>>();
    world.ok(report("prod", 0, all(), Vec::new()));
    assert_eq!(world.refused(report("prod", 0, all(), Vec::new())), Refusal::Outdated);
    let revision = world.position - 1;
    world.ok(report("prod", revision, vec![used(images[0].clone(), "y")], images[1..3].to_vec()));
    let [cluster] = world.ask(ListClusters).try_into().unwrap();
    assert_eq!((cluster.images, cluster.revision, cluster.reported), (7, world.position, Some(world.now)));
    let page = world.ask(ListUsedImages { cluster: "prod".into(), last: None, limit: 100 });
    assert_eq!(page.items.len(), 7);
    assert_eq!(page.items.iter().filter(|used| used.workloads == ["y"]).count(), 1);
    assert_eq!(
        world.refused(report("../etc", 0, all(), Vec::new())),
        Refusal::ClusterUnknown { name: "../etc".into() }
    );

    let forget = || Command::ForgetImageUsage(ForgetImageUsage { cluster: "prod".into() });
    while matches!(world.ok(forget()), Outcome::Changed(changed) if changed.more) {}
    assert_eq!(world.refused(forget()), Refusal::ClusterUnknown { name: "prod".into() });
    assert!(world.records.all().all(|((table, _), _)| *table != Table::Uses));
}

#[test]
fn a_pull_is_recorded_once_a_day_and_forgotten_with_its_image() {
    let mut world = world();
    let image = world.push_image("a", b"1", &["t"]);
    let pulled = |world: &World| uses(world, "a", Some(image)).pulled;
    assert_eq!((pulled(&world), uses(&world, "a", Some(image)).pulls_since), (None, Some(Time(START))));
    let pull = |digest| Command::RecordPulls(RecordPulls { manifests: vec![(name("a"), digest)], reader: None });
    world.later(HOUR);
    let first = world.now;
    world.ok(pull(image));
    world.later(HOUR);
    world.ok(pull(image));
    assert_eq!(pulled(&world), Some(first));
    world.later(PULL_RESOLUTION_MS);
    world.ok(pull(image));
    assert_eq!(pulled(&world), Some(world.now));
    world.ok(pull(Digest::of(b"unknown")));
    world.ok(delete_manifest("a", image));
    assert!(world.records.all().all(|((table, _), _)| *table != Table::Pulls));
}

#[test]
fn an_untagged_image_that_a_cluster_uses_does_not_expire() {
    let mut world = world();
    let age = 24 * HOUR;
    world.ok(Command::SetGcSettings(GcSettings { untagged: Some(age), ..GcSettings::default() }));
    let image = world.push_image("a", b"1", &["t"]);
    world.ok(report("prod", 0, vec![used(UsedImage::Digest(image), "shop/Deployment/cart")], Vec::new()));
    let revision = world.position;
    world.ok(delete_tag("a", "t", None));
    let is_there =
        |world: &World| crate::records::manifests::get(&world.records, &name("a"), &image).unwrap().is_some();
    for _ in 0..3 {
        world.later(age);
        world.expire();
        assert!(is_there(&world));
    }
    world.ok(report("prod", revision, Vec::new(), vec![UsedImage::Digest(image)]));
    world.later(age);
    world.expire();
    assert!(!is_there(&world));
}
