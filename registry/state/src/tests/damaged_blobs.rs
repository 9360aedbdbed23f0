//! The count of damaged blobs, which spares each `HEAD` the search for them.

use super::*;
use roadstead_protocol::changes::DeleteImages;
use roadstead_protocol::command::{MarkDamaged, MarkIntact};
use roadstead_protocol::feature_level::{RELEASE_0_4_LEVEL, RELEASE_0_5_LEVEL};

fn is_counting(world: &World) -> bool {
    world.records.all().any(|((table, key), _)| *table == Table::Counts && key[0] == b'D')
}

#[test]
fn a_damaged_blob_counts_once_and_until_it_is_intact_replaced_or_deleted() {
    let digest = Digest::of(b"layer");
    for level in [RELEASE_0_4_LEVEL, RELEASE_0_5_LEVEL] {
        for end in 0..3 {
            let mut world = World::at(level);
            let key = object(world.now, 1);
            world.ok(commit("a", digest, Some(stored(b"layer", &key))));
            for _ in 0..2 {
                world.ok(Command::MarkDamaged(MarkDamaged { digest, key: key.clone() }));
            }
            assert_eq!(is_counting(&world), level == RELEASE_0_5_LEVEL);

            let delete = DeleteImages { repository: name("a"), digest: None, now: true, overrides_write_once: false };
            let ends = [
                commit("a", digest, Some(stored(b"layer", &object(world.now, 2)))),
                Command::DeleteImages(delete),
                Command::MarkIntact(MarkIntact { digest, keys: vec![key] }),
            ];
            drop(world.run(ends[end].clone()));
            assert!(!is_counting(&world), "{end}");
        }
    }
}
