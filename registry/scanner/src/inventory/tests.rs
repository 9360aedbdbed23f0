//! The inventory against a plain map of images, and its stored format.

#![allow(clippy::unwrap_used, reason = "a test")]

#[path = "../../tests/support/fleet.rs"]
mod fleet;

use std::collections::BTreeSet;
use std::sync::Arc;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use roadstead_types::assessment::Completeness;
use roadstead_types::finding::FindingCounts;

use super::*;
use crate::PackageQuery;
use crate::package::SourcePackage;
use crate::synthetic;
use fleet::Fleet;

fn inventory(images: &[(u32, &[u32])]) -> PackageInventory {
    let mut inventory = PackageInventory::default();
    for (image, numbers) in images {
        inventory.insert(Fleet::digest(*image), numbers.iter().copied().map(synthetic::package).collect::<Vec<_>>());
    }
    inventory
}

fn matched(images: &[(u32, &[u32])]) -> PackageInventory {
    let mut inventory = inventory(images);
    inventory.match_with(Time(1), fleet::findings);
    inventory
}

#[test]
fn an_image_is_unknown_until_all_its_packages_are_matched() {
    let [first, second] = [1, 2].map(Fleet::digest);
    assert_eq!(inventory(&[(1, &[])]).findings(&first), None);
    let mut inventory = matched(&[(1, &[9])]);
    assert_eq!((inventory.findings(&first), inventory.findings(&second)), (Some(vec![]), None));
    inventory.insert(second, Vec::from([9, 19].map(synthetic::package)));
    assert_eq!((inventory.findings(&second), inventory.counts(&second)), (None, None));
    assert_eq!(inventory.assessment(&second), None);
}

#[test]
fn a_scan_is_complete_only_if_its_reading_and_all_its_packages_are() {
    use Completeness::{Complete, EndOfLife, NoPackages, Partial};
    let image = Fleet::digest(1);
    let read =
        |is_empty, gap: Option<&str>| Some(ReadingFacts { is_empty, gap: gap.map(Into::into), has_embedded: false });
    for (reading, support, expected) in [
        (read(false, None), Support::Covered, Some(Complete)),
        (read(false, None), Support::EndOfLife, Some(EndOfLife)),
        (read(false, None), Support::Refused, Some(Partial)),
        (read(false, None), Support::Uncovered, Some(Partial)),
        (read(false, None), Support::Disputed, Some(Partial)),
        (read(false, None), Support::Unchecked, None),
        (read(true, None), Support::EndOfLife, Some(NoPackages)),
        (read(false, Some("why")), Support::Covered, Some(Partial)),
        (None, Support::Covered, None),
    ] {
        let mut inventory = PackageInventory::default();
        inventory.insert(image, Contents { packages: [0, 19].map(synthetic::package).into(), reading });
        inventory.match_with(Time(1), fleet::findings);
        inventory.record(1, (support != Support::Refused).then(Vec::new), support);
        let inventory = PackageInventory::decode(&inventory.encode()).unwrap();
        assert_eq!(inventory.assessment(&image).map(|it| it.completeness), expected, "{support:?}");
        assert_eq!(inventory.findings(&image).unwrap().len(), 1, "the other package keeps its finding");
    }
}

#[test]
fn an_advisory_is_found_by_each_of_its_ids() {
    let mut inventory = inventory(&[(1, &[0])]);
    let with_alias = |finding| Finding { aliases: vec!["GHSA-a".into()], ..finding };
    inventory.match_with(Time(1), |package| fleet::findings(package).into_iter().map(with_alias).collect());
    let inventory = PackageInventory::decode(&inventory.encode()).unwrap();
    assert_eq!(["cve-2099-0", "ghsa-A", "GHSA-b"].map(|id| inventory.by_advisory(id).len()), [1, 1, 0]);
}

#[test]
fn findings_come_worst_first_and_once_for_two_architectures() {
    let mut packages: Vec<_> = [0, 0, 50, 150].map(synthetic::package).into();
    Arc::make_mut(&mut packages[0].origin).architecture = "i386".into();
    packages.reverse();
    let mut inventory = PackageInventory::default();
    inventory.insert(Fleet::digest(1), packages);
    inventory.match_with(Time(1), fleet::findings);
    let severities: Vec<_> = inventory.findings(&Fleet::digest(1)).unwrap().iter().map(|it| it.severity).collect();
    assert_eq!(severities, [Severity::Critical, Severity::High, Severity::Low]);
}

#[test]
fn a_package_is_found_by_its_artifact_or_source_in_any_case() {
    let jar = Package { name: "org.apache.logging.log4j:log4j-core".into(), ..synthetic::package(10) };
    let source = SourcePackage { name: "openssl".into(), epoch: 1, version: "3.0".into(), release: "2".into() };
    let deb = Package { name: "libssl3".into(), source: Some(source.into()), ..synthetic::package(0) };
    let mut inventory = PackageInventory::default();
    inventory.insert(Fleet::digest(1), vec![jar.clone(), deb]);
    let found = |name, version| {
        inventory.by_package(&PackageQuery::new(name, version)).pop().map(|(_, mut names)| names.remove(0).name)
    };
    assert_eq!(found("Log4j-Core", None).as_deref(), Some(jar.name()));
    assert_eq!(found(jar.name(), Some("1.0.0")).as_deref(), Some(jar.name()));
    assert_eq!(found("OpenSSL", Some("1:3.0-2")).as_deref(), Some("libssl3"));
    assert_eq!(
        [found("core", None), found("log4j-core", Some("1.1")), found("openssl", Some("3"))],
        [None, None, None]
    );
}

#[test]
fn a_merge_takes_the_findings_of_the_other_unless_they_are_older() {
    let merged = |own, other| {
        let (mut base, mut recent) = (inventory(&[(1, &[0])]), inventory(&[(2, &[0])]));
        base.match_with(Time(own), fleet::findings);
        recent.match_with(Time(other), |_| Vec::new());
        base.merge(recent);
        (base.total_findings(), base.database())
    };
    assert_eq!([merged(1, 2), merged(1, 1), merged(2, 1)], [0, 0, 1].map(|total| (total, Some(Time(1)))));
}

#[test]
fn the_database_is_the_oldest_that_has_findings_here() {
    let mut inventory = matched(&[(1, &[0])]);
    inventory.match_with(Time(2), fleet::findings);
    assert_eq!(inventory.database(), Some(Time(1)));
    inventory.retain(|_| false);
    inventory.match_with(Time(2), fleet::findings);
    assert_eq!(inventory.database(), Some(Time(2)));
}

#[test]
fn a_stored_inventory_of_format_2_stays_readable() {
    let mut expected = matched(&[(1, &[0, 10, 50]), (2, &[0])]);
    expected.insert(Fleet::digest(3), Vec::from([20, 30].map(synthetic::package)));
    expected.record(3, None, Support::Refused);
    let (of_0_3, now) = (include_bytes!("../../testdata/inventory-v2.bin"), expected.encode());
    assert_eq!(of_0_3[16..], now[16..of_0_3.len()], "0.3 must find its own bytes at the beginning");
    assert_eq!(PackageInventory::decode(include_bytes!("../../testdata/inventory-v2-checks.bin")).unwrap(), expected);

    let old = PackageInventory::decode(of_0_3).unwrap();
    for image in expected.images() {
        assert_eq!(
            (old.findings(image), old.assessment(image), old.is_outdated(image)),
            (expected.findings(image), None, true)
        );
    }
    assert_eq!(old.waiting().len(), old.package_count(), "all are matched again");
}

#[test]
fn a_later_format_asks_for_an_upgrade() {
    let mut bytes = PackageInventory::default().encode();
    bytes[11] = 3;
    assert!(matches!(PackageInventory::decode(&bytes), Err(InventoryError::Version(3))));
}

type Images = Vec<(u32, Vec<u32>)>;

#[derive(Clone, Debug)]
enum Step {
    Insert(Images),
    Merge(Images, bool),
    Remove(u32),
    Reload,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let images = || prop::collection::vec((0..8_u32, prop::collection::vec(0..400_u32, 0..60)), 0..4);
    let step = prop_oneof![
        images().prop_map(Step::Insert),
        (images(), any::<bool>()).prop_map(|(images, is_matched)| Step::Merge(images, is_matched)),
        (0..8_u32).prop_map(Step::Remove),
        Just(Step::Reload),
    ];
    prop::collection::vec(step, 0..10)
}

/// Applies the steps to an inventory and to a plain map.
fn apply(steps: Vec<Step>) -> (PackageInventory, BTreeMap<Digest, BTreeSet<Package>>) {
    let (mut inventory, mut model) = (PackageInventory::default(), BTreeMap::new());
    let insert = |inventory: &mut PackageInventory, model: &mut BTreeMap<_, _>, images: Images| {
        for (image, numbers) in images {
            let packages: Vec<_> = numbers.into_iter().map(synthetic::package).collect();
            model.insert(Fleet::digest(image), packages.iter().cloned().collect());
            inventory.insert(Fleet::digest(image), packages);
        }
    };
    for step in steps {
        match step {
            Step::Insert(images) => insert(&mut inventory, &mut model, images),
            Step::Merge(images, is_matched) => {
                let mut other = PackageInventory::default();
                insert(&mut other, &mut model, images);
                if is_matched {
                    other.match_with(Time(1), fleet::findings);
                }
                inventory.merge(other);
            }
            Step::Remove(image) => {
                model.remove(&Fleet::digest(image));
                inventory.retain(|digest| *digest != Fleet::digest(image));
            }
            Step::Reload => inventory = PackageInventory::decode(&inventory.encode()).unwrap(),
        }
    }
    (inventory, model)
}

fn reframed(mut bytes: Vec<u8>) -> Vec<u8> {
    let checksum = crc32c::crc32c(&bytes[16..]);
    bytes[12..16].copy_from_slice(&checksum.to_be_bytes());
    bytes
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn searches_equal_a_naive_search(steps in steps(), name in (0..8_u32).prop_map(|name| name * 5)) {
        let (mut inventory, model) = apply(steps);
        inventory.match_with(Time(1), fleet::findings);
        let distinct: BTreeSet<_> = model.values().flatten().collect();
        prop_assert_eq!(inventory.package_count(), distinct.len());
        prop_assert_eq!(inventory.total_findings(), distinct.into_iter().flat_map(fleet::findings).count() as u64);
        prop_assert!(inventory.images().eq(model.keys()));

        let (mut with_advisory, mut with_package) = (Vec::new(), Vec::new());
        for (image, packages) in &model {
            let mut findings: Vec<_> = packages.iter().flat_map(fleet::findings).collect();
            findings.sort_by_key(|it| (std::cmp::Reverse(it.severity), it.advisory.clone()));
            let mut counts = FindingCounts::default();
            for finding in &findings {
                counts.add(finding.severity, true);
            }
            prop_assert_eq!((inventory.findings(image), inventory.counts(image)), (Some(findings.clone()), Some(counts)));
            findings.retain(|finding| finding.advisory == format!("CVE-2099-{name}"));
            with_advisory.extend((!findings.is_empty()).then_some((*image, findings)));
            let named = packages.iter().filter(|package| package.name() == format!("package-{name}"));
            let named = named.map(|it| PackageName { name: it.name().into(), version: it.version().into(), kind: it.kind().into() });
            with_package.extend(Some((*image, named.collect::<Vec<_>>())).filter(|(_, named)| !named.is_empty()));
        }
        prop_assert_eq!(inventory.by_advisory(&format!("cve-2099-{name}")), with_advisory);
        prop_assert_eq!(inventory.by_package(&PackageQuery::new(&format!("PACKAGE-{name}"), None)), with_package);
    }

    #[test]
    fn an_inventory_is_decoded_as_it_was_encoded(steps in steps()) {
        let (inventory, _) = apply(steps);
        prop_assert_eq!(PackageInventory::decode(&inventory.encode()).unwrap(), inventory);
    }

    #[test]
    fn a_set_keeps_its_numbers_and_finds_the_wanted_ones(
        gaps in prop::collection::vec((prop::sample::select(&[1, 2, 65_534, 65_535, 65_536, 131_070][..]), 0..3_u8), 0..60),
    ) {
        // Each number is in the set, wanted, or both.
        let all: Vec<_> = gaps.iter().scan(0, |next, (gap, kind)| Some((std::mem::replace(next, *next + gap), *kind))).collect();
        let of = |kinds: &[u8]| all.iter().filter(|(_, kind)| kinds.contains(kind)).map(|it| it.0).collect::<Vec<u32>>();
        let set: NumberSet = of(&[0, 1]).into_iter().collect();
        prop_assert_eq!(set.iter().collect::<Vec<_>>(), of(&[0, 1]));
        prop_assert_eq!(set.among(&of(&[1, 2])), of(&[1]));
    }

    #[test]
    fn damage_is_noticed_and_junk_with_a_right_checksum_never_panics(junk: Vec<u8>, place: prop::sample::Index) {
        let whole = matched(&[(1, &[0, 10, 50]), (2, &[0])]).encode();
        prop_assert!(PackageInventory::decode(&junk).is_err());
        prop_assert!(PackageInventory::decode(&whole[..place.index(whole.len())]).is_err());
        let _ = PackageInventory::decode(&reframed([&whole[..16], &junk].concat()));
        for (offset, flip) in junk.into_iter().enumerate().filter(|(_, flip)| *flip != 0) {
            let mut damaged = whole.clone();
            damaged[(place.index(whole.len()) + offset) % whole.len()] ^= flip;
            prop_assert!(PackageInventory::decode(&damaged).is_err());
            if let Ok(mut inventory) = PackageInventory::decode(&reframed(damaged)) {
                let _ = (inventory.by_advisory("CVE-2099-0"), inventory.counts(&Fleet::digest(1)));
                inventory.merge(inventory.unmatched());
            }
        }
    }
}
