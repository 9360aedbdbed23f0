//! Scans skip empty ranges, and never a record.

use proptest::prelude::*;

use super::*;

/// What a scan reads.
fn parts(ranges: &EmptyRanges, version: u64, mut rest: KeyRange, descending: bool) -> Vec<KeyRange> {
    std::iter::from_fn(|| ranges.next_part(version, &mut rest, descending)).collect()
}

fn keys(start: u8, end: u8) -> KeyRange {
    vec![start]..vec![end]
}

/// The history of a tag loses its first record again and again.
#[test]
fn a_scan_skips_all_records_that_were_removed_one_after_the_other() {
    let mut ranges = EmptyRanges::default();
    for first in 1..100_u8 {
        let version = ranges.write(Vec::new());
        assert_eq!(parts(&ranges, version, keys(0, 200), false), [keys(first - 1, 200)]);
        ranges.add(version, keys(first - 1, first));
    }
    assert_eq!(ranges.ranges.len(), 1);
}

#[test]
fn a_scan_in_either_direction_skips_the_empty_ranges_on_its_way() {
    let mut ranges = EmptyRanges::default();
    for empty in [keys(0, 2), keys(4, 6), keys(8, 12)] {
        ranges.add(0, empty);
    }
    assert_eq!(parts(&ranges, 0, keys(1, 10), false), [keys(2, 4), keys(6, 8)]);
    assert_eq!(parts(&ranges, 0, keys(1, 10), true), [keys(6, 8), keys(2, 4)]);
}

#[test]
fn a_range_is_remembered_although_others_wrote_during_the_scan() {
    let mut ranges = EmptyRanges::default();
    let version = ranges.write(vec![vec![9]]);
    ranges.add(version - 1, keys(0, 5));
    assert_eq!(parts(&ranges, version, keys(0, 10), false), [keys(5, 10)]);
}

#[test]
fn a_range_that_is_filled_again_does_not_interrupt_scans() {
    let mut ranges = EmptyRanges::default();
    ranges.add(0, keys(1, 9));
    let version = ranges.write(vec![vec![3], vec![5], vec![7]]);
    for descending in [false, true] {
        assert_eq!(parts(&ranges, version, keys(0, 10), descending), [keys(0, 10)]);
    }
}

/// What happens to a set of keys.
#[derive(Clone, Debug)]
enum Step {
    Write {
        insert: Vec<Vec<u8>>,
        remove: Vec<Vec<u8>>,
    },
    /// Scans the state as it was some writes ago.
    Scan {
        range: KeyRange,
        age: usize,
    },
}

fn key() -> impl Strategy<Value = Vec<u8>> {
    prop::collection::vec(0_u8..4, 1..4)
}

fn step() -> impl Strategy<Value = Step> {
    let keys = || prop::collection::vec(key(), 0..4);
    prop_oneof![
        (keys(), keys()).prop_map(|(insert, remove)| Step::Write { insert, remove }),
        (key(), key(), 0_usize..4).prop_map(|(from, to, age)| Step::Scan { range: from..to, age }),
    ]
}

proptest! {
    #[test]
    fn a_scan_of_any_version_finds_the_same_records_with_and_without_the_ranges(
        steps in prop::collection::vec(step(), 1..120),
    ) {
        let mut ranges = EmptyRanges::default();
        let mut versions = vec![(0, BTreeSet::<Vec<u8>>::new())];
        for step in steps {
            match step {
                Step::Write { insert, remove } => {
                    let mut keys = versions.last().map(|(_, keys)| keys.clone()).unwrap_or_default();
                    keys.retain(|key| !remove.contains(key));
                    keys.extend(insert.clone());
                    versions.push((ranges.write(insert), keys));
                }
                Step::Scan { range, age } => {
                    let (version, keys) = &versions[versions.len().saturating_sub(1 + age)];
                    let expected: Vec<_> = keys.iter().filter(|key| range.contains(*key)).collect();
                    for descending in [false, true] {
                        let mut read = parts(&ranges, *version, range.clone(), descending);
                        if descending {
                            read.reverse();
                        }
                        let found: Vec<_> = read.into_iter().flat_map(|part| keys.range(part)).collect();
                        prop_assert_eq!(&found, &expected, "descending: {}", descending);
                    }
                    let end = expected.first().map_or(range.end, |first| (*first).clone());
                    ranges.add(*version, range.start..end);
                }
            }
        }
    }
}
