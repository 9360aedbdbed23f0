//! Filtered lists, deletions in steps and the sizes of repositories: they stay right, and their cost does not grow with the repository.

use super::*;
use roadstead_protocol::image_list::{DeleteSelected, DeletionPlan, PlanDeletion};
use roadstead_protocol::statistics::{GetSpace, Scope};

/// The answer to a query, and how many lookups and records it has taken.
fn counted<Q: Query>(world: &World, query: &Q) -> (Q::Answer, usize) {
    let counting = Counting::new(&world.records);
    let answer = query.answer(&counting).unwrap();
    (answer, counting.seeks.get() + counting.seen.take().len())
}

fn push(world: &mut World, repository: &str, number: usize, tags: &[String]) {
    world.later(1);
    world.push_image(repository, &number.to_be_bytes(), &tags.iter().map(String::as_str).collect::<Vec<_>>());
}

#[test]
fn images_whose_highest_version_does_not_match_are_listed_once_and_in_order() {
    for seed in seeds(20) {
        let mut world = world(INITIAL_LEVEL);
        let mut dice = Dice(seed);
        for number in 0..30 {
            let mut tag = || format!("{}{}", dice.pick(&["v1.", "v2.", "1.", "3.", "", "pr-"]), dice.below(40));
            push(&mut world, "a", number, &[tag(), tag(), tag()]);
        }
        world.expire();
        assert!(world.ask(query(&ImageFilter::Untagged, ImageOrder::Size, None)).unwrap().counts.is_some());

        let walked = all_lists(&world);
        world.records.write([((Table::Settings, b"ranked".to_vec()), None)]);
        assert_eq!(walked, all_lists(&world), "seed {seed}");
    }
}

#[test]
fn a_later_page_of_a_filtered_list_reads_no_more_if_more_match() {
    let mut world = world(INITIAL_LEVEL);
    world.expire();
    let reads = [0..20, 20..200].map(|numbers| {
        for number in numbers {
            push(&mut world, "a", number, &[format!("v1.{number}"), format!("pr-{number}")]);
        }

        let mut reads = Vec::new();
        for filter in ["v*", "pr-*", "R-"].map(ImageFilter::typed) {
            for order in ImageOrder::VARIANTS {
                let next = world.ask(query(&filter, *order, None)).unwrap().next;
                reads.push(counted(&world, &query(&filter, *order, next)).1);
            }
        }
        reads
    });
    assert_eq!(reads[0], reads[1]);
}

#[test]
fn the_matches_of_a_large_repository_are_counted_again_only_after_its_tags_have_changed() {
    let mut world = world(INITIAL_LEVEL);
    world.expire();
    for number in 0..20 {
        push(&mut world, "counted", number, &(0..100).map(|more| format!("t{number}-{more}")).collect::<Vec<_>>());
    }
    let first_page = ListImages {
        repository: name("counted"),
        limit: 1,
        ..query(&ImageFilter::typed("*-7"), ImageOrder::Pushed, None)
    };
    let count = |world: &World| {
        let (page, reads) = counted(world, &first_page);
        (page.unwrap().matching, reads >= 1000)
    };
    assert_eq!([count(&world), count(&world)], [(20, true), (20, false)]);

    let other = changes::target(&world, "counted", "t1-7");
    world.ok(move_tags(vec![tag_move("counted", "t0-7", other)]));
    assert_eq!(count(&world), (19, true));
    world.ok(delete_tag("counted", "t2-7", None));
    assert_eq!(count(&world), (18, true));
}

#[test]
fn a_damaged_cursor_gives_a_page() {
    let mut world = world(INITIAL_LEVEL);
    live(&mut world, &mut Dice(1), 60);
    world.expire();
    let filter = ImageFilter::typed("1");
    for order in ImageOrder::VARIANTS {
        let next = world.ask(query(&filter, *order, None)).unwrap().next.unwrap();
        for at in 0..next.len() {
            let mut changed = next.clone();
            changed[at] ^= 0xff;
            for last in [changed, next[..at].to_vec(), next[at..].to_vec()] {
                assert!(world.ask(query(&filter, *order, Some(last))).is_some());
            }
        }
    }
}

/// The plan of a step that begins at `start`, with its reads.
fn plan_step(world: &World, pattern: &str, start: Vec<u8>) -> (DeletionPlan, usize) {
    let query = PlanDeletion {
        repository: name("a"),
        filter: ImageFilter::typed(pattern),
        digests: None,
        before: Some(world.now.after(1)),
        keeps_images: true,
        caller: None,
        now: world.now,
        step_start: Some(start),
    };
    let (plan, reads) = counted(world, &query);
    (plan.unwrap(), reads)
}

/// Each image has 50 tags that match `pr-*`, and 25 others.
fn with_pull_requests(images: usize) -> World {
    let mut world = world(INITIAL_LEVEL);
    for number in 0..images {
        let tag = |more| format!("{}-{number}-{more}", if more < 50 { "pr" } else { "main" });
        push(&mut world, "a", number, &(0..75).map(tag).collect::<Vec<_>>());
    }
    world
}

#[test]
fn each_step_of_a_deletion_reads_the_same_however_many_more_match_or_have_stayed() {
    let (_, in_small) = plan_step(&with_pull_requests(22), "pr-*", Vec::new());

    let mut world = with_pull_requests(101);
    let mut start = Vec::new();
    for _ in 0..5 {
        let (plan, reads) = plan_step(&world, "pr-*", start);
        assert_eq!(plan.selected.len(), 1000);
        assert!(plan.remaining > 0 && reads < in_small + 100, "{reads} reads, and {in_small} in a small repository");

        start = plan.next_start;
        let delete = DeleteSelected { repository: name("a"), selected: plan.selected, keeps_images: true };
        world.ok(Command::DeleteSelected(delete));
    }
}

#[test]
fn a_step_finds_all_matches_wherever_it_begins() {
    let world = with_pull_requests(6);
    for start in [vec![], vec![0], vec![1, 128], vec![9]] {
        let (plan, _) = plan_step(&world, "pr-*", start);
        assert_eq!((plan.selected.len(), plan.remaining, plan.is_partial), (300, 0, false));
    }
}

#[test]
fn the_layers_that_a_repository_shares_with_the_one_before_take_no_lookups() {
    let lookups = ["a", "b"].map(|last| {
        let mut world = world(INITIAL_LEVEL);
        for repository in ["a", last] {
            let pushed = image(&mut world, repository, &(1..=15).collect::<Vec<_>>(), &["1"]);
            world.ok(put(pushed));
        }
        let counting = Counting::new(&world.records);
        let scope = Scope { caller: None, patterns: std::collections::BTreeSet::new() };
        let page = GetSpace { scope, last: None }.answer(&counting).unwrap().unwrap();
        assert_eq!(page.total.own, 120);
        counting.seeks.get()
    });
    // Each shared layer takes four more in its first repository.
    assert!(lookups[1] <= lookups[0] + 6 * 15, "{lookups:?}");
}
