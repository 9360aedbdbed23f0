//! Each test names the report in another project that it makes impossible here.

use super::*;
use roadstead_protocol::feature_level::RETENTION_LEVEL;
use roadstead_protocol::retention::{ReplayRetention, ReplayRetentionPart, RetentionDecision};

/// goharbor/harbor#18479
#[test]
fn a_push_counts_as_use() {
    let mut world = world();
    world.push_tags("a", "old");
    world.later(40 * DAY);
    world.push_tags("a", "yesterday");
    world.later(DAY);
    world.retain("remove: [{tags: ['*'], idleFor: 30d}]");
    world.pass();
    assert_eq!(world.tags("a"), ["yesterday"]);
}

/// JFrog, article 000007241
#[test]
fn age_counts_from_the_last_push_even_of_the_same_image() {
    let mut world = world();
    world.push_tags("a", "again moved old");
    world.later(40 * DAY);
    world.push_tags("a", "again");
    world.push_image("a", b"other", &["moved"]);
    world.retain("remove: [{tags: ['*'], idleFor: 30d}]");
    world.pass();
    assert_eq!(world.tags("a"), ["again", "moved"]);
}

/// goharbor/harbor#22026, gitlab#325429
#[test]
fn keep_wins_in_every_repository_and_over_every_retention() {
    let mut world = world();
    for repository in ["a", "b"] {
        world.push_tags(repository, "prod uat build-1 build-2 latest");
    }
    world.ok(put_retention("careful", retention("keep: [uat], mode: Report")));
    world.retain("keep: [prod, latest], remove: [{tags: ['*'], beyondNewest: 1}]");
    world.pass();
    for repository in ["a", "b"] {
        assert_eq!(world.tags(repository), ["build-2", "latest", "prod", "uat"]);
    }
}

/// gitlab#325429
#[test]
fn a_tag_goes_only_if_a_rule_names_it_and_all_that_name_it_agree() {
    let mut world = world();
    world.push_tags("a", "pr-1 pr-long-1 v1");
    world.later(20 * DAY);
    world.retain("remove: [{tags: ['pr-*'], idleFor: 14d}, {tags: ['pr-long-*'], idleFor: 60d}]");
    world.pass();
    assert_eq!(world.tags("a"), ["pr-long-1", "v1"]);
}

/// goharbor/harbor#18794, project-zot/zot#4444, aws/containers-roadmap#1078 and #1036
#[test]
fn what_a_workload_runs_or_names_is_never_a_candidate() {
    let mut world = world();
    let digests = world.push_tags("a", "runs named unused");
    let (_, platform) = world.push_index("a", "multi");
    let untagged = world.push_image("a", b"by digest", &[]);
    let named = UsedImage::Tag { repository: name("a"), tag: tag("named") };
    let used = [UsedImage::Digest(digests[0]), UsedImage::Digest(platform), UsedImage::Digest(untagged), named];
    world.retain("remove: [{tags: ['*'], idleFor: 1d}], untaggedFor: 1d");
    for _ in 0..3 {
        world.later(400 * DAY);
        world.report(&used);
        world.pass();
    }
    assert_eq!(world.tags("a"), ["multi", "named", "runs"]);
    assert!(has_manifest(&world, "a", untagged) && !has_manifest(&world, "a", digests[2]));
}

/// goharbor/harbor#18794
#[test]
fn an_image_is_idle_from_when_it_stopped_running() {
    let mut world = world();
    let digests = world.push_tags("a", "before");
    world.report(&[UsedImage::Digest(digests[0])]);
    world.later(100 * DAY);
    world.report(&[]);
    world.retain("remove: [{tags: ['*'], idleFor: 14d}]");
    for (days, left) in [(13, 1), (1, 0)] {
        world.later(days * DAY);
        world.pass();
        assert_eq!(world.tags("a").len(), left);
    }
}

/// goharbor/harbor#22390, aws/containers-roadmap#921
#[test]
fn a_pull_of_a_platform_is_a_use_of_its_image_index_until_the_end_of_that_day() {
    let mut world = world();
    let (_, platform) = world.push_index("a", "multi");
    world.later(30 * DAY);
    world.record_pull("a", platform);
    world.retain("remove: [{tags: ['*'], idleFor: 7d}]");
    for (later, left) in [(8 * DAY - 1, 1), (1, 0)] {
        world.later(later);
        world.pass();
        assert_eq!(world.tags("a").len(), left);
    }
}

/// project-zot/zot#4233
#[test]
fn what_is_unknown_counts_as_young() {
    let mut world = World::at(1);
    world.push_tags("a", "old");
    world.later(100 * DAY);
    world.raise(RETENTION_LEVEL);
    world.retain("remove: [{tags: ['*'], idleFor: 14d}]");
    world.later(13 * DAY);
    assert_eq!(world.pass(), [0; 0], "pulls are known only since the level was raised");

    world.begin_epoch(2);
    world.later(30 * DAY);
    assert_eq!(world.pass(), [0; 0], "the pulls after the backup are lost");
    world.ok(worker(WorkerCommand::ResumeImageUsage));
    world.later(13 * DAY);
    assert_eq!(world.pass(), [0; 0]);
    world.later(DAY);
    assert_eq!(world.pass().len(), 1);
}

/// project-zot/zot#3804
#[test]
fn the_newest_are_counted_for_each_pattern() {
    let mut world = world();
    world.push_tags("a", "web-1 api-9 api-8 api-7 api-6 api-5 api-4 api-3 api-2");
    world.push_image("a", b"two at once", &["api-0", "api-1"]);
    world.retain("remove: [{tags: ['web-*', 'api-*'], beyondNewest: 1}]");
    world.pass();
    assert_eq!(world.tags("a"), ["api-0", "api-1", "web-1"]);
}

/// goharbor/harbor#20996
#[test]
fn a_report_changes_nothing_even_if_its_findings_are_proposed() {
    let mut world = world();
    world.push_tags("a", "old");
    world.push_image("a", b"untagged", &[]);
    world.later(40 * DAY);
    world.retain("mode: Report, remove: [{tags: ['*'], idleFor: 1d}], untaggedFor: 1d");
    let (before, ScanPage { basis, items, .. }) = (world.content(), world.scan("a", false));
    assert!(
        items.len() == 2 && items.iter().all(|evaluated| matches!(evaluated.decision, RetentionDecision::Expires(_)))
    );
    let targets = items.into_iter().map(|evaluated| evaluated.target).collect();
    world.ok(worker(WorkerCommand::ApplyRetention(ApplyRetention { repository: name("a"), basis, targets })));
    assert_eq!(world.content(), before);
}

/// distribution/distribution#3178, snok/container-retention-policy#97, doobidoo/mcp-memory-service#1044
#[test]
fn the_platforms_of_a_tagged_image_index_are_not_untagged() {
    let mut world = world();
    let (_, platform) = world.push_index("a", "v1");
    world.retain("untaggedFor: 1d");
    for _ in 0..3 {
        world.later(10 * DAY);
        world.pass();
    }
    assert!(has_manifest(&world, "a", platform));
}

/// goharbor/harbor#8717 and #16157
#[test]
fn each_tag_of_an_image_is_evaluated_by_itself() {
    let mut world = world();
    let digest = world.push_image("a", b"one", &["pr-1", "pr-2", "v1"]);
    world.retain("keep: [pr-2], remove: [{tags: ['pr-*'], idleFor: 1d}], untaggedFor: 1d");
    for _ in 0..2 {
        world.later(2 * DAY);
        world.pass();
    }
    assert!(world.tags("a") == ["pr-2", "v1"] && has_manifest(&world, "a", digest));
}

/// sigstore/cosign#507, goharbor/harbor#18014, #6290 and #22039
#[test]
fn signatures_and_platforms_stay_go_and_come_back_with_their_image() {
    let mut world = world();
    let (index, platform) = world.push_index("a", "pr-1");
    let referrer = PutManifest { subject: Some(index), ..manifest("a", b"referrer", &[], &[], &[]) };
    let signature_tag = format!("{}.sig", index.to_string().replace(':', "-"));
    let parts = [index, platform, referrer.digest, world.push_image("a", b"signature", &[&signature_tag])];
    world.ok(put(referrer));
    let present = |world: &World| parts.map(|part| has_manifest(world, "a", part));
    world.retain("remove: [{tags: ['*'], idleFor: 1d}], untaggedFor: 2d");
    world.later(DAY);
    let untagging = world.pass();
    assert!(world.tags("a") == [signature_tag.clone()] && present(&world) == [true; 4]);
    world.later(2 * DAY);
    world.pass();
    assert!(world.tags("a").is_empty() && present(&world) == [false; 4]);
    world.later(2 * DAY);
    world.ok(undo(untagging[0]));
    assert!(world.tags("a") == ["pr-1", &signature_tag] && present(&world) == [true; 4]);
}

/// goharbor/harbor#20989 and #17781
#[test]
fn write_once_tags_go_only_if_the_rule_says_so() {
    let mut world = world();
    world.push_tags("a", "v1 pr-1");
    let policy = document::read("writeOnce: [{repositories: [a], tags: ['v*']}]").unwrap();
    world.ok(Command::Access(Box::new(AccessChange::PutPolicy { name: "releases".into(), policy })));
    world.later(2 * DAY);
    for (write_once, left) in [(false, 1), (true, 0)] {
        world.retain(&format!("remove: [{{tags: ['*'], idleFor: 1d, writeOnce: {write_once}}}]"));
        world.pass();
        assert_eq!(world.tags("a").len(), left);
    }
}

/// goharbor/harbor#11610 and #9068, gitlab#521380
#[test]
fn there_is_no_schedule_because_a_scan_says_when_the_next_one_is_due() {
    let mut world = world();
    world.push_tags("a", "pr-1");
    world.retain("warnFor: 1d, remove: [{tags: ['*'], idleFor: 14d}]");
    let mut visits = Vec::new();
    while let Some(next) = world.scan("a", true).next_action {
        world.now = next;
        world.pass();
        visits.push((next.0 - START) / DAY);
    }
    assert!(visits == [13, 14] && world.tags("a").is_empty(), "{visits:?}");
}

/// project-zot/zot#4235
#[test]
fn a_page_of_a_scan_reads_a_bounded_number_of_records() {
    let mut world = world();
    world.push_tags("a", &(0..200).map(|number| format!("t{number}")).collect::<Vec<_>>().join(" "));
    world.retain("remove: [{tags: ['*'], beyondNewest: 1}], untaggedFor: 1d");
    let (basis, counting) = (Some(world.scan("a", true).basis), Counting::new(&world.records));
    let scan = RetentionScan {
        repository: name("a"),
        now: world.now,
        proposed: None,
        basis,
        from: ScanCursor::Tags(None),
        only_actions: true,
    };
    assert!(scan.answer(&counting).unwrap().next.is_some() && counting.seen.borrow().len() < 50);
}

#[test]
fn the_replay_finds_the_days_of_the_real_run_and_what_was_used_later() {
    let yaml = "warnFor: 1d, remove: [{tags: ['pr-*'], idleFor: 5d}, {tags: ['main-*'], beyondNewest: 2}]";
    let (mut real, mut replayed, mut gone) = (world(), world(), Vec::new());
    real.retain(yaml);
    for day in 0..12 {
        let tags = format!("main-{day} pr-{}", day % 8);
        let mut before = [real.tags("a"), tags.split(' ').map(str::to_owned).collect()].concat();
        real.push_tags("a", &tags);
        replayed.push_tags("a", &tags);
        real.pass();
        before.retain(|tag| !real.tags("a").contains(tag));
        gone.extend(before.into_iter().map(|tag| (day, tag)));
        real.later(DAY);
        replayed.later(DAY);
    }
    let first = super::super::changes::target(&replayed, "a", "main-0").unwrap();
    replayed.record_pull("a", first);
    let query = ReplayRetention {
        repository: name("a"),
        proposed: ("team".into(), retention(yaml)),
        since: Time(START),
        now: Time(START + 11 * DAY),
    };
    let found = replayed.ask(query).unwrap();
    assert_eq!(
        found.iter().map(|one| ((one.removal.at.0 - START) / DAY, one.tag.to_string())).collect::<Vec<_>>(),
        gone
    );
    let missed: Vec<_> = found.iter().filter(|one| one.used_later.is_some()).map(|one| one.tag.as_str()).collect();
    assert!(gone.len() > 12 && missed == ["main-0"], "{gone:?} {missed:?}");
}

#[test]
fn a_long_history_is_replayed_in_parts_that_share_the_newest() {
    let mut world = world();
    let tags: Vec<_> = (0..500).map(|number| format!("t{}", number * 7 % 500)).collect();
    world.push_tags("a", &tags.join(" "));

    for (rule, kept) in [("beyondNewest: 30", 30), ("idleFor: 1d", 0)] {
        let proposed = ("team".into(), retention(&format!("remove: [{{tags: ['*'], {rule}}}]")));
        let replay =
            ReplayRetention { repository: name("a"), proposed, since: world.now, now: world.now.after(3 * DAY) };
        assert_eq!(world.ask(replay.clone()), None, "too long for one part");

        let mut gone = Vec::new();
        let mut last = None;
        while let Some(part) = world.ask(ReplayRetentionPart { replay: replay.clone(), last }) {
            gone.extend(part.gone.into_iter().map(|replayed| replayed.tag.to_string()));
            last = part.next;
            if last.is_none() {
                break;
            }
        }

        let mut expected = tags[..500 - kept].to_vec();
        expected.sort();
        gone.sort();
        assert_eq!(gone, expected, "{rule}");
    }
}
