//! Samples of what protects tags and images from unintended changes.

use super::check;
use roadstead_protocol::changes::{DeleteImages, MoveTags, Undo};
use roadstead_protocol::command::{Command, Refusal, Reply};
use roadstead_protocol::feature_level::DRAFT_LEVEL;

#[test]
fn overrides_of_write_once_tags_of_all_released_versions_can_be_read() {
    let repository = "team/app".parse().unwrap();
    let commands = vec![
        Command::MoveTags(MoveTags { moves: Vec::new(), partial: false, cause: None, overrides_write_once: true }),
        Command::DeleteImages(DeleteImages { repository, digest: None, now: false, overrides_write_once: true }),
        Command::Undo(Undo { position: 7, repository: None, overrides_write_once: true }),
    ];
    check("commands-overriding", &commands);
    assert!(commands.iter().all(|command| command.reader_level() == DRAFT_LEVEL));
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
