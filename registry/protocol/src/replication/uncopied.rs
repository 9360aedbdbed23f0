//! Protected tags that a change would create here, although the source of a replication may have them already.

use serde::{Deserialize, Serialize};

use super::{InventoryItem, Replication, ReplicationCommand};
use crate::access::caller::Caller;
use crate::changes::{MountManifest, MoveTags, TagMove, Undo};
use crate::command::Command;
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;

/// Returns the tags of a change that are not here, that the caller could not move if they were, and whose misses a replication fetches.
/// The answer has one [`UncopiedTags`] for each such replication.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ListUncopiedTags {
    /// `None` for an administrator on the host.
    pub caller: Option<Caller>,
    /// The tags that the change names.
    pub tags: Vec<(RepositoryName, Tag, Digest)>,
    /// A mounted image brings the tags of its attachments.
    pub mounts: Vec<MountManifest>,
    pub undo: Option<Undo>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct UncopiedTags {
    pub name: String,
    pub replication: Replication,
    pub tags: Vec<UncopiedTag>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct UncopiedTag {
    pub repository: RepositoryName,
    pub tag: Tag,
    /// The image that the change would give it.
    pub digest: Digest,
    /// Otherwise the caller lacks the verb `overwrite`.
    pub is_write_once: bool,
}

impl ListUncopiedTags {
    /// The query about a command of a client. `None` if the command sets no tag.
    pub fn of(command: &Command, caller: Option<Caller>) -> Option<Self> {
        let mut query = Self { caller, ..Self::default() };
        match command {
            Command::PutManifest(put) => {
                query.tags.extend(put.tags.iter().map(|tag| (put.repository.clone(), tag.clone(), put.digest)));
            }
            Command::MoveTags(moves) => query.add_moves(moves),
            Command::MountManifest(mount) => query.mounts.push(mount.clone()),
            Command::Promote(promote) => {
                query.add_moves(&promote.moves);
                query.mounts.clone_from(&promote.mounts);
            }
            Command::Undo(undo) => query.undo = Some(undo.clone()),
            Command::Replication(command) => query.add_imports(command),
            _ => {}
        }

        let is_empty = query.tags.is_empty() && query.mounts.is_empty() && query.undo.is_none();
        (!is_empty).then_some(query)
    }

    fn add_moves(&mut self, moves: &MoveTags) {
        for TagMove { repository, tag, to, .. } in &moves.moves {
            self.tags.extend(to.map(|digest| (repository.clone(), tag.clone(), digest)));
        }
    }

    fn add_imports(&mut self, command: &ReplicationCommand) {
        match command {
            ReplicationCommand::CopyTags { holder: None, repository, tags } => {
                self.tags.extend(tags.iter().map(|copy| (repository.clone(), copy.tag.clone(), copy.digest)));
            }
            ReplicationCommand::PushTag { repository, tag: copy } => {
                self.tags.push((repository.clone(), copy.tag.clone(), copy.digest));
            }
            ReplicationCommand::ImportExport(export) if !export.dry_run => {
                for InventoryItem { repository, tag, digest, .. } in export.tags.iter().filter(|item| !item.deleted) {
                    self.tags.extend(tag.clone().map(|tag| (repository.clone(), tag, *digest)));
                }
            }
            _ => {}
        }
    }
}
