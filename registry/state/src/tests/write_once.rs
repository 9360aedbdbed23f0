//! Write-once tags bind every request that does not override them.

use serde_json::json;

use super::changes::{delete, move_tags, tag_move, target, undo};
use super::dice::{Dice, seeds};
use super::refusals::promote;
use super::*;
use roadstead_protocol::access::caller::Denial;
use roadstead_protocol::access::messages::AccessChange;
use roadstead_protocol::changes::Undo;
use roadstead_protocol::command::Evaluated;
use roadstead_protocol::feature_level::{RELEASE_0_4_LEVEL, RELEASE_0_5_LEVEL};

const SEEDS: u64 = 12;
const STEPS: u8 = 60;
const PROTECTED: [&str; 2] = ["v1", "v2"];

fn start(level: u32) -> World {
    let mut world = super::changes::world_at(level);
    let policy = serde_json::from_value(json!({ "writeOnce": [{ "repositories": ["a"], "tags": ["v*"] }] })).unwrap();
    world.ok(Command::Access(Box::new(AccessChange::PutPolicy { name: "releases".into(), policy })));
    world
}

/// Applies random requests of an administrator on the host. Returns the first that has changed a write-once tag.
fn first_violation(seed: u64, level: u32) -> Option<Command> {
    let mut dice = Dice(seed);
    let mut world = start(level);
    let images: Vec<_> = (0..3).map(|number| world.push_image("build", &[number], &[])).collect();

    for step in 0..STEPS {
        let text = dice.pick(&["v1", "v2", "latest"]);
        let image = dice.pick(&images);
        let command = match dice.below(8) {
            0 => put(manifest("a", &[step], &[], &[], &[text])),
            1 => promote(vec![("build", tag_move("a", text, Some(image)))], dice.below(2) == 0),
            2 => move_tags(vec![tag_move("a", text, dice.pick(&[None, Some(image)]))]),
            3 => delete_tag("a", text, None),
            4 => delete_manifest("a", image),
            5 => delete("a", dice.pick(&[None, Some(image)])),
            _ => undo(world.position - dice.below(4) as u64),
        };

        let before = PROTECTED.map(|text| target(&world, "a", text));
        drop(world.run(command.clone()));
        let after = PROTECTED.map(|text| target(&world, "a", text));
        if before.iter().zip(&after).any(|(before, after)| before.is_some() && before != after) {
            return Some(command);
        }
    }
    None
}

#[test]
fn no_request_changes_a_write_once_tag_without_an_override() {
    for seed in seeds(SEEDS) {
        assert_eq!(first_violation(seed, RELEASE_0_5_LEVEL), None, "seed {seed}");
    }
}

#[test]
fn entries_of_an_earlier_level_still_change_write_once_tags() {
    assert!((0..SEEDS).any(|seed| first_violation(seed, RELEASE_0_4_LEVEL).is_some()));
}

#[test]
fn a_large_repository_with_a_write_once_tag_loses_nothing_in_the_first_step_of_its_deletion() {
    let mut world = start(RELEASE_0_5_LEVEL);
    let mut images: Vec<_> = (0..60).map(|number| world.push_image("a", &[number], &[])).collect();
    images.sort();
    world.ok(move_tags(vec![tag_move("a", "v1", images.pop())]));

    assert_eq!(world.run(delete("a", None)), Err(Refusal::Forbidden { denial: Denial::WriteOnce }));
}

#[test]
fn an_override_needs_its_level_also_with_the_decisions_of_gates() {
    let command = Command::Undo(Undo { position: 1, repository: None, overrides_write_once: true });
    let evaluated = Command::Evaluated(Box::new(Evaluated { revision: 0, decisions: Vec::new(), command }));
    assert_eq!(evaluated.reader_level(), RELEASE_0_5_LEVEL);
}
