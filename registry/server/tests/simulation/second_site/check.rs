//! Checks the guarantees of a second site against the events of both sites. Pure.

use std::collections::{BTreeMap, BTreeSet};

use roadstead_protocol::changes::{Event, EventChange};
use roadstead_protocol::replication::ReplicationRecord;
use roadstead_types::digest::Digest;
use roadstead_types::time::Time;

pub const REAL_STATES: &str = "its states are those of the primary, in their order";
pub const WHOLE_RELEASES: &str = "the tags of a release move together";
pub const WHOLE_IMAGES: &str = "a tag comes after its signature";
pub const HONEST_LAG: &str = "it has all that is older than its lag";
pub const SELF_SUFFICIENT: &str = "it serves without the primary";

pub const RELEASE: [&str; 2] = ["release-a", "release-b"];

/// The layer and the signature of each image.
pub type Images = BTreeMap<Digest, (Digest, Digest)>;

/// When the primary acknowledged each manifest. Its event has the time of the proposal, which under faults is seconds before the commit.
pub type Acknowledged = BTreeMap<Digest, Time>;

/// The tags at the start, and after each entry that changes one.
pub fn states(events: &[Event]) -> Vec<BTreeMap<&str, Digest>> {
    let (mut tags, mut all) = (BTreeMap::new(), vec![BTreeMap::new()]);
    for entry in events.chunk_by(|one, next| one.cursor.position == next.cursor.position) {
        for event in entry {
            match &event.change {
                EventChange::TagSet { tag, digest, .. } => _ = tags.insert(tag.as_str(), *digest),
                EventChange::TagDeleted { tag, .. } => _ = tags.remove(tag.as_str()),
                EventChange::ManifestPushed { .. } | EventChange::ManifestDeleted { .. } | EventChange::Security(_) => {
                }
            }
        }
        all.push(tags.clone());
    }
    all.dedup();
    all
}

pub fn broken(
    primary: &[Event],
    second: &[Event],
    images: &Images,
    mut acknowledged: Acknowledged,
    records: &[ReplicationRecord],
) -> BTreeSet<&'static str> {
    let (mut real, ours, mut manifests) = (states(primary).into_iter(), states(second), BTreeSet::new());
    eprintln!("second site: {} of {} states, {} images", ours.len(), real.len(), images.len());
    assert!(ours.len() > 3, "INVALID: too few states");
    let is_signed = second.iter().all(|event| match &event.change {
        EventChange::ManifestPushed { digest } => manifests.insert(*digest),
        EventChange::ManifestDeleted { digest } => manifests.remove(digest),
        EventChange::TagSet { digest, .. } => manifests.contains(&images[digest].1),
        EventChange::TagDeleted { .. } | EventChange::Security(_) => true,
    });
    // An undo repeats the event.
    let pushes: Vec<_> = primary
        .iter()
        .filter_map(|event| {
            let EventChange::ManifestPushed { digest } = &event.change else { return None };
            Some((event.cursor.position, acknowledged.remove(digest)?))
        })
        .collect();
    let is_honest =
        records.iter().filter_map(|record| record.following.as_ref().zip(record.synced)).all(|(following, synced)| {
            pushes.iter().all(|(position, time)| {
                let holds = *position <= following.checkpoint.position || synced <= *time;
                if !holds {
                    eprintln!(
                        "second site: synced at {synced:?} with {following:?}, but it lacks {position} of {time:?}"
                    );
                }
                holds
            })
        });
    let results = [
        (REAL_STATES, ours.iter().all(|state| real.any(|real| real == *state))),
        (WHOLE_RELEASES, ours.iter().all(|state| state.get(RELEASE[0]) == state.get(RELEASE[1]))),
        (WHOLE_IMAGES, is_signed),
        (HONEST_LAG, is_honest),
    ];
    results.into_iter().filter(|(_, holds)| !holds).map(|(guarantee, _)| guarantee).collect()
}
