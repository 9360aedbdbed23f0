//! Quotas: the counted usage always equals the actual usage, and no push exceeds a quota.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;

use super::*;
use crate::tables::keys;
use roadstead_protocol::access::messages::{AccessChange, ListQuotas};
use roadstead_protocol::access::quota::Quota;
use roadstead_protocol::feature_level::SCALE_LEVEL;

fn world() -> World {
    World::new()
}

fn quota(name: &str, repositories: &str, bytes: Option<u64>, tags: Option<u64>) -> Command {
    let quota = Quota { repositories: repositories.parse().unwrap(), bytes, tags };
    Command::Access(Box::new(AccessChange::PutQuota { name: name.into(), quota }))
}

fn delete(name: &str) -> Command {
    Command::Access(Box::new(AccessChange::DeleteQuota { name: name.into() }))
}

/// The counted usage of a quota: bytes and tags of each share.
fn counted(world: &World, name: &str) -> BTreeMap<String, (u64, u64)> {
    let view = world.ask(ListQuotas { shares: 1000, name: None }).into_iter().find(|view| view.name == name).unwrap();
    assert!(view.is_counted, "{view:?}");
    view.shares.into_iter().map(|(share, bytes, tags)| (share, (bytes, tags))).collect()
}

/// The actual usage, from a scan of all tables.
fn recounted(world: &World, pattern: &str) -> BTreeMap<String, (u64, u64)> {
    let shares: roadstead_protocol::access::quota::QuotaPattern = pattern.parse().unwrap();
    let (mut digests, mut found): (BTreeSet<_>, BTreeMap<String, (u64, u64)>) = Default::default();
    for table in [Table::Links, Table::Manifests, Table::Tags] {
        world
            .records
            .scan(table, &[], &[], false, &mut |key, _| {
                let (repository, rest) = keys::after_repository(key).unwrap();
                let Some(share) = shares.share_of(repository.as_str()) else {
                    return std::ops::ControlFlow::Continue(());
                };
                let entry = found.entry(share.to_owned()).or_default();
                if table == Table::Tags {
                    entry.1 += 1;
                } else {
                    let digest = keys::digest_at(rest).unwrap();
                    let size = if table == Table::Links {
                        crate::records::blobs::get(&world.records, &digest).unwrap().unwrap().size
                    } else {
                        crate::records::manifests::get(&world.records, &repository, &digest).unwrap().unwrap().size
                    };
                    if digests.insert((share.to_owned(), digest)) {
                        entry.0 += size;
                    }
                }
                std::ops::ControlFlow::Continue(())
            })
            .unwrap();
    }
    found.retain(|_, held| *held != (0, 0));
    found
}

#[test]
fn a_push_beyond_the_quota_is_refused_with_the_figures_and_changes_nothing() {
    let mut world = world();
    world.ok(quota("team", "team/**", Some(100), Some(2)));
    world.expire();
    world.push_blob("team/a", &[1; 60]);
    world.push_blob("team/b", &[1; 60]);
    assert_eq!(counted(&world, "team")["team"], (60, 0), "each digest counts once");
    let refusal = world.refused(commit("team/a", Digest::of(&[2; 41]), Some(inline(&[2; 41]))));
    let exceeded = |what: &str, needed, most| Refusal::QuotaExceeded {
        quota: "team".into(),
        share: "team".into(),
        what: what.into(),
        needed,
        most,
    };
    assert_eq!(refusal, exceeded("bytes", 101, 100));
    world.push_blob("other", &[2; 41]);
    let mount = |to: &str| {
        Command::MountBlob(roadstead_protocol::command::MountBlob {
            repository: name(to),
            digest: Digest::of(&[2; 41]),
            from: vec![name("other")],
        })
    };
    assert_eq!(world.refused(mount("team/a")), exceeded("bytes", 101, 100));
    world.ok(mount("elsewhere"));
    world.ok(Command::DeleteBlob(link("team/a", Digest::of(&[1; 60]))));
    assert_eq!(world.refused(mount("team/a")), exceeded("bytes", 101, 100), "team/b still links the blob");
    world.ok(Command::DeleteBlob(link("team/b", Digest::of(&[1; 60]))));
    world.ok(mount("team/a"));

    let mut world = World { records: world.records, ..world };
    world.ok(quota("team", "team/**", None, Some(2)));
    world.push_image("team/c", b"x", &["one", "two"]);
    let blob = Digest::of(b"x");
    let image = |tags: &[&str]| put(manifest("team/c", b"x", &[(blob, 1)], &[], tags));
    assert_eq!(world.refused(image(&["two", "three"])), exceeded("tags", 3, 2));
    world.ok(image(&["one"]));
    world.ok(delete_tag("team/c", "one", None));
    world.ok(image(&["three"]));
}

#[test]
fn a_quota_below_the_existing_usage_only_lets_the_usage_shrink() {
    let mut world = world();
    world.push_blob("home/alice/x", &[1; 50]);
    world.push_blob("home/bob/x", &[1; 50]);
    world.ok(quota("homes", "home/*/**", Some(40), None));
    world.expire();
    let held = counted(&world, "homes");
    assert_eq!(held, BTreeMap::from([("home/alice".into(), (50, 0)), ("home/bob".into(), (50, 0))]));
    world.refused(commit("home/alice/x", Digest::of(b"more"), Some(inline(b"more"))));
    // Pushing a blob that the share already has does not increase its usage.
    world.push_blob("home/alice/y", &[1; 50]);
    world.push_blob("home/carol/x", &[3; 40]);
    world.ok(Command::DeleteBlob(link("home/alice/x", Digest::of(&[1; 50]))));
    world.ok(Command::DeleteBlob(link("home/alice/y", Digest::of(&[1; 50]))));
    world.push_blob("home/alice/x", b"more");
    world.ok(delete("homes"));
    world.push_blob("home/alice/x", &[9; 100]);
    world.expire();
    assert!(
        world.records.all().all(|((table, _), _)| *table != Table::Usage),
        "usage records of the deleted quota are left"
    );
    assert_eq!(world.refused(delete("homes")), Refusal::QuotaUnknown { name: "homes".into() });
}

#[test]
fn an_invalid_quota_is_refused() {
    let mut world = World::at(SCALE_LEVEL - 1);
    assert!(matches!(world.refused(quota("x", "a", None, None)), Refusal::AccessInvalid { .. }));
    assert!(matches!(world.refused(quota("X", "a", Some(1), None)), Refusal::AccessInvalid { .. }));
    for number in 0..100 {
        world.ok(quota(&format!("q{number}"), "a/**", Some(1), None));
    }
    assert!(matches!(world.refused(quota("more", "a/**", Some(1), None)), Refusal::AccessInvalid { .. }));
    world.ok(quota("q1", "a/**", Some(2), None));
    world.raise(SCALE_LEVEL);
    world.ok(quota("more", "a/**", Some(1), None));
}

#[test]
fn a_push_does_not_read_the_quotas_of_others() {
    let mut world = World::at(INITIAL_LEVEL);
    for number in 0..300 {
        world.ok(quota(&format!("q{number}"), &format!("team-{number}/**"), Some(100), None));
    }
    world.expire();
    world.push_blob("team-7/a", &[1; 60]);
    let counting = Counting::new(&world.records);
    let mut transaction = Transaction::new(&counting);
    let command = commit("team-7/a", Digest::of(&[2; 60]), Some(inline(&[2; 60])));
    let refusal = apply(&mut transaction, world.position + 1, &world.proposal(command)).unwrap().unwrap_err();
    assert!(matches!(refusal, Refusal::QuotaExceeded { quota, .. } if quota == "q7"));
    assert!(!counting.seen.borrow().contains(&Table::Quotas));
}

#[derive(Clone, Debug)]
enum Act {
    Blob(usize, usize),
    Image(usize, usize, usize),
    DeleteBlob(usize, usize),
    DeleteImage(usize, usize),
    DeleteTag(usize, usize),
    Mount(usize, usize, usize),
    Quota(usize, bool),
    Drop(usize),
    Step,
    Later,
}

const REPOSITORIES: [&str; 5] = ["home/alice/x", "home/alice/y", "home/bob/x", "team", "team/a"];
const PATTERNS: [&str; 4] = ["**", "home/*/**", "team/**", "home/alice/x"];

fn act() -> impl Strategy<Value = Act> {
    let (repository, content) = (0..REPOSITORIES.len(), 0..4_usize);
    prop_oneof![
        (repository.clone(), content.clone()).prop_map(|(r, c)| Act::Blob(r, c)),
        (repository.clone(), content.clone(), 0..3_usize).prop_map(|(r, c, t)| Act::Image(r, c, t)),
        (repository.clone(), content.clone()).prop_map(|(r, c)| Act::DeleteBlob(r, c)),
        (repository.clone(), content.clone()).prop_map(|(r, c)| Act::DeleteImage(r, c)),
        (repository.clone(), 0..3_usize).prop_map(|(r, t)| Act::DeleteTag(r, t)),
        (repository.clone(), repository, content).prop_map(|(r, f, c)| Act::Mount(r, f, c)),
        (0..PATTERNS.len(), any::<bool>()).prop_map(|(p, tight)| Act::Quota(p, tight)),
        (0..PATTERNS.len()).prop_map(Act::Drop),
        Just(Act::Step),
        Just(Act::Later),
    ]
}

fn image(repository: usize, content: usize, tags: &[&str]) -> PutManifest {
    let bytes = [content as u8; 30];
    manifest(REPOSITORIES[repository], &bytes, &[(Digest::of(&bytes), 30)], &[], tags)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    /// Also holds for changes while a new quota is still being counted, and for refused pushes.
    #[test]
    fn the_counted_usage_equals_the_actual_usage(acts in proptest::collection::vec(act(), 1..60), is_scaled: bool) {
        let mut world = World::at(if is_scaled { SCALE_LEVEL } else { 2 });
        let mut quotas = BTreeSet::new();
        for act in acts {
            let command = match act {
                Act::Blob(r, c) => commit(REPOSITORIES[r], Digest::of(&[c as u8; 30]), Some(inline(&[c as u8; 30]))),
                Act::Image(r, c, t) => put(image(r, c, &[["a", "b", "c"][t]])),
                Act::DeleteBlob(r, c) => Command::DeleteBlob(link(REPOSITORIES[r], Digest::of(&[c as u8; 30]))),
                Act::DeleteImage(r, c) => delete_manifest(REPOSITORIES[r], image(r, c, &[]).digest),
                Act::DeleteTag(r, t) => delete_tag(REPOSITORIES[r], ["a", "b", "c"][t], None),
                Act::Mount(r, f, c) => Command::MountBlob(roadstead_protocol::command::MountBlob {
                    repository: name(REPOSITORIES[r]), digest: Digest::of(&[c as u8; 30]), from: vec![name(REPOSITORIES[f])],
                }),
                Act::Quota(p, tight) => {
                    quotas.insert(p);
                    let most = if tight { 100 } else { 1_000_000 };
                    quota(&format!("q{p}"), PATTERNS[p], Some(most), Some(most))
                }
                Act::Drop(p) => {
                    quotas.remove(&p);
                    delete(&format!("q{p}"))
                }
                Act::Step => Command::Expire(Expire { limit: 1 }),
                Act::Later => {
                    world.later(25 * HOUR);
                    continue;
                }
            };
            drop(world.run(command));
        }
        world.expire();
        for p in quotas {
            prop_assert_eq!(counted(&world, &format!("q{p}")), recounted(&world, PATTERNS[p]), "{}", PATTERNS[p]);
        }
    }
}
