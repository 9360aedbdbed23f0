//! Samples of what protects tags and images from unintended changes.

use super::{check, commands, entries, followed, sample, state};
use crate::state::tables::keys;
use crate::state::tables::{Records, Table};
use roadstead_protocol::changes::{DeleteImages, MoveTags, Undo};
use roadstead_protocol::command::{Command, PutManifest, RaiseLevel, Refusal, Reply};
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;

#[test]
fn overrides_of_write_once_tags_of_all_released_versions_can_be_read() {
    let repository = "team/app".parse().unwrap();
    let commands = vec![
        Command::MoveTags(MoveTags { moves: Vec::new(), partial: false, cause: None, overrides_write_once: true }),
        Command::DeleteImages(DeleteImages { repository, digest: None, now: false, overrides_write_once: true }),
        Command::Undo(Undo { position: 7, repository: None, overrides_write_once: true }),
    ];
    check("commands-overriding", &commands);
    assert!(commands.iter().all(|command| command.reader_level() == RELEASE_0_5_LEVEL));
}

#[test]
fn refusals_of_promotions_of_all_released_versions_can_be_read() {
    let refusal = Refusal::AttachmentsDiffer {
        repository: "prod/app".parse().unwrap(),
        from: "build/app".parse().unwrap(),
        tag: "sha256-e3a9.sig".parse().unwrap(),
    };
    check::<Reply>("reply-attachments-differ", &Err(refusal));
}

#[test]
fn the_record_of_a_manifest_that_was_pushed_again_keeps_its_form() {
    let first = commands().into_iter().find_map(|command| match command {
        Command::PutManifest(put) => Some(*put),
        _ => None,
    });
    let again = PutManifest { tags: Vec::new(), condition: None, ..first.unwrap() };
    let key = keys::in_repository(&again.repository, &again.digest);

    let later =
        vec![Command::RaiseLevel(RaiseLevel { level: RELEASE_0_5_LEVEL }), Command::PutManifest(Box::new(again))];
    let records = state(followed(entries(), later).iter().map(|(_, entry)| entry));
    let record = records.get(Table::Manifests, &key).unwrap().unwrap();
    assert!(String::from_utf8_lossy(&record).contains("pushed_again"));
    assert_eq!(sample("manifest-pushed-again-v1.msgpack", &record), record);
}
