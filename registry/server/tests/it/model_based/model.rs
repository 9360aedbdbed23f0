//! A model of the registry made of maps. It has no clock, so nothing expires.

use std::collections::{BTreeMap, BTreeSet};

use roadstead_types::digest::Digest;
use serde_json::{Value, json};

use super::operations::{Condition, Name, Operation, Outcome, REPOSITORIES, TAGS, World, part};

#[derive(Debug, Default)]
pub struct Model {
    repositories: BTreeMap<usize, Repository>,
    uploads: BTreeMap<usize, Upload>,
}

#[derive(Debug, Default)]
struct Repository {
    blobs: BTreeSet<usize>,
    manifests: BTreeSet<usize>,
    tags: BTreeMap<usize, usize>,
}

#[derive(Debug)]
struct Upload {
    repository: usize,
    state: UploadState,
}

#[derive(Debug)]
enum UploadState {
    /// The chunks that are not empty.
    Open(Vec<Vec<u8>>),
    Finished(usize),
    Cancelled,
}

fn success(status: u16, content: Value) -> Outcome {
    Outcome { status, code: None, content }
}

fn error(status: u16, code: &str) -> Outcome {
    Outcome { status, code: Some(code.into()), content: Value::Null }
}

/// The response to a HEAD request has no error code.
fn without_code(outcome: Outcome, head: bool) -> Outcome {
    if head { Outcome { code: None, ..outcome } } else { outcome }
}

fn text(digest: Digest) -> Value {
    json!(digest.to_string())
}

fn range(length: usize) -> Value {
    json!(format!("0-{}", length.saturating_sub(1)))
}

impl Model {
    fn exists(&self, repository: usize) -> bool {
        let has_content = |content: &Repository| {
            !(content.blobs.is_empty() && content.manifests.is_empty() && content.tags.is_empty())
        };
        self.repositories.get(&repository).is_some_and(has_content)
    }

    fn has_blob(&self, repository: usize, blob: usize) -> bool {
        self.repositories.get(&repository).is_some_and(|content| content.blobs.contains(&blob))
    }

    fn content_mut(&mut self, repository: usize) -> &mut Repository {
        self.repositories.entry(repository).or_default()
    }

    /// The response for content that a repository does not have.
    fn absent(&self, repository: usize, code: &str) -> Outcome {
        error(404, if self.exists(repository) { code } else { "NAME_UNKNOWN" })
    }

    fn find(&self, repository: usize, name: Name) -> Option<usize> {
        let content = self.repositories.get(&repository)?;
        match name {
            Name::Tag(tag) => content.tags.get(&tag).copied(),
            Name::Digest(manifest) => content.manifests.contains(&manifest).then_some(manifest),
        }
    }

    pub fn apply(&mut self, world: &World, operation: &Operation) -> Outcome {
        match *operation {
            Operation::PushBlob { repository, blob, .. } => {
                self.content_mut(repository).blobs.insert(blob);
                success(201, text(world.blob(blob)))
            }
            Operation::GetBlob { repository, blob, head } => {
                if self.has_blob(repository, blob) {
                    success(200, text(world.blob(blob)))
                } else {
                    without_code(self.absent(repository, "BLOB_UNKNOWN"), head)
                }
            }
            Operation::DeleteBlob { repository, blob } => self.delete_blob(world, repository, blob),
            Operation::Mount { repository, blob, from } => {
                let mut sources = (0..REPOSITORIES.len())
                    .filter(|source| from.is_none_or(|from| from == *source) || *source == repository);
                if sources.any(|source| self.has_blob(source, blob)) {
                    self.content_mut(repository).blobs.insert(blob);
                    success(201, Value::Null)
                } else {
                    success(202, Value::Null)
                }
            }
            Operation::Begin { upload, repository } => {
                self.uploads.insert(upload, Upload { repository, state: UploadState::Open(Vec::new()) });
                success(202, Value::Null)
            }
            Operation::Append { upload, blob, half, claim } => {
                let part = part(world, blob, half);
                match self.uploads.get_mut(&upload).map(|upload| &mut upload.state) {
                    Some(UploadState::Open(content)) => {
                        if !part.is_empty() && claim.is_some_and(|start| start != content.concat().len() as u64) {
                            return error(416, "BLOB_UPLOAD_INVALID");
                        }
                        content.extend((!part.is_empty()).then(|| part.to_vec()));
                        success(202, range(content.concat().len()))
                    }
                    _ => error(404, "BLOB_UPLOAD_UNKNOWN"),
                }
            }
            Operation::Status { upload } => match self.uploads.get(&upload).map(|upload| &upload.state) {
                Some(UploadState::Open(content)) => success(204, range(content.concat().len())),
                _ => error(404, "BLOB_UPLOAD_UNKNOWN"),
            },
            Operation::Finish { upload, blob } => self.finish(world, upload, blob),
            Operation::Cancel { upload } => match self.uploads.get_mut(&upload).map(|upload| &mut upload.state) {
                Some(state @ UploadState::Open(_)) => {
                    *state = UploadState::Cancelled;
                    success(204, Value::Null)
                }
                _ => error(404, "BLOB_UPLOAD_UNKNOWN"),
            },
            Operation::Put { repository, manifest, tag, condition } => {
                self.put(world, repository, manifest, tag, condition)
            }
            Operation::Get { repository, name, head } => match self.find(repository, name) {
                Some(manifest) => success(200, text(world.manifests[manifest].digest)),
                None => without_code(self.absent(repository, "MANIFEST_UNKNOWN"), head),
            },
            Operation::Delete { repository, name, condition } => self.delete(world, repository, name, condition),
            Operation::ListTags { repository, n, last } => {
                if !self.exists(repository) {
                    return error(404, "NAME_UNKNOWN");
                }
                let tags = self.content_mut(repository).tags.keys().map(|tag| TAGS[*tag]);
                success(200, page(tags, n, last.map(|last| TAGS[last])))
            }
            Operation::ListRepositories { n, last } => {
                let existing = (0..REPOSITORIES.len()).filter(|repository| self.exists(*repository));
                success(
                    200,
                    page(existing.map(|repository| REPOSITORIES[repository]), n, last.map(|last| REPOSITORIES[last])),
                )
            }
            Operation::ListReferrers { repository, subject, filter } => {
                let mut listed: Vec<_> = self
                    .repositories
                    .get(&repository)
                    .into_iter()
                    .flat_map(|content| &content.manifests)
                    .map(|manifest| &world.manifests[*manifest])
                    .filter(|document| document.subject == Some(subject))
                    .filter(|document| !filter || document.artifact_type.as_deref() == Some("application/x"))
                    .map(|document| json!([document.digest.to_string(), document.artifact_type]))
                    .collect();
                listed.sort_by_key(ToString::to_string);
                success(200, json!(listed))
            }
        }
    }

    fn delete_blob(&mut self, world: &World, repository: usize, blob: usize) -> Outcome {
        if !self.has_blob(repository, blob) {
            return error(404, "BLOB_UNKNOWN");
        }
        let content = self.content_mut(repository);
        if content.manifests.iter().any(|manifest| world.manifests[*manifest].blobs.contains(&blob)) {
            return error(405, "UNSUPPORTED");
        }
        content.blobs.remove(&blob);
        success(202, Value::Null)
    }

    fn finish(&mut self, world: &World, upload: usize, blob: usize) -> Outcome {
        let Some(repository) = self.uploads.get(&upload).map(|upload| upload.repository) else {
            return error(404, "BLOB_UPLOAD_UNKNOWN");
        };
        let has_blob = self.has_blob(repository, blob);
        let Some(upload) = self.uploads.get_mut(&upload) else { return error(404, "BLOB_UPLOAD_UNKNOWN") };
        match &upload.state {
            UploadState::Open(content) if content.concat() == world.blobs[blob] => {
                upload.state = UploadState::Finished(blob);
                self.content_mut(repository).blobs.insert(blob);
                success(201, text(world.blob(blob)))
            }
            UploadState::Open(content) if sent_again(content).as_ref() == Some(&world.blobs[blob]) => {
                self.content_mut(repository).blobs.insert(blob);
                success(201, text(world.blob(blob)))
            }
            UploadState::Open(_) => error(400, "DIGEST_INVALID"),
            UploadState::Finished(finished) if *finished == blob && has_blob => success(201, text(world.blob(blob))),
            UploadState::Finished(_) | UploadState::Cancelled => error(404, "BLOB_UPLOAD_UNKNOWN"),
        }
    }

    /// The response if the condition does not hold for a tag that points to `current`.
    fn check_condition(world: &World, condition: Condition, current: Option<usize>) -> Option<Outcome> {
        let holds = match condition {
            Condition::None => true,
            Condition::Matches(manifest) => current == Some(manifest),
            Condition::Exists => current.is_some(),
            Condition::Absent => current.is_none(),
        };
        let digest = current.map_or(String::new(), |manifest| world.manifests[manifest].digest.to_string());
        (!holds).then(|| Outcome { content: json!(digest), ..error(412, "DENIED") })
    }

    fn put(
        &mut self,
        world: &World,
        repository: usize,
        manifest: usize,
        tag: Option<usize>,
        condition: Condition,
    ) -> Outcome {
        let document = &world.manifests[manifest];
        match tag {
            None if condition != Condition::None => return error(400, "UNSUPPORTED"),
            None => {}
            Some(tag) => {
                let current = self.find(repository, Name::Tag(tag));
                if let Some(failed) = Self::check_condition(world, condition, current) {
                    return failed;
                }
            }
        }
        let empty = Repository::default();
        let content = self.repositories.get(&repository).unwrap_or(&empty);
        let is_complete = document.blobs.iter().all(|blob| content.blobs.contains(blob))
            && document.children.iter().all(|child| content.manifests.contains(child));
        if !is_complete {
            return error(400, "MANIFEST_BLOB_UNKNOWN");
        }
        let content = self.content_mut(repository);
        content.manifests.insert(manifest);
        if let Some(tag) = tag {
            content.tags.insert(tag, manifest);
        }
        success(201, text(document.digest))
    }

    fn delete(&mut self, world: &World, repository: usize, name: Name, condition: Condition) -> Outcome {
        let current = self.find(repository, name);
        match name {
            Name::Digest(_) if condition != Condition::None => return error(400, "UNSUPPORTED"),
            Name::Digest(_) => {}
            Name::Tag(_) => {
                if let Some(failed) = Self::check_condition(world, condition, current) {
                    return failed;
                }
            }
        }
        let Some(manifest) = current else { return self.absent(repository, "MANIFEST_UNKNOWN") };
        let content = self.content_mut(repository);
        match name {
            Name::Tag(tag) => {
                content.tags.remove(&tag);
            }
            Name::Digest(_) => {
                if content.manifests.iter().any(|parent| world.manifests[*parent].children.contains(&manifest)) {
                    return error(405, "UNSUPPORTED");
                }
                content.manifests.remove(&manifest);
                content.tags.retain(|_, tagged| *tagged != manifest);
            }
        }
        success(202, Value::Null)
    }
}

/// A page of a list, and whether there is a next one.
fn page<'a>(all: impl Iterator<Item = &'a str>, n: usize, last: Option<&str>) -> Value {
    let after: Vec<_> = all.filter(|item| last.is_none_or(|last| *item > last)).collect();
    let items: Vec<_> = after.iter().take(n).collect();
    json!([items, n > 0 && after.len() > n])
}

/// The content from the last chunk on that repeats the beginning of the upload.
fn sent_again(chunks: &[Vec<u8>]) -> Option<Vec<u8>> {
    let repeats = |at: &usize| chunks[*at].iter().zip(&chunks[0]).all(|(one, other)| one == other);
    (1..chunks.len()).rfind(repeats).map(|at| chunks[at..].concat())
}
