//! The storage directory of distribution as the source of the copier. Its layout is described in distribution's
//! `registry/storage/paths.go`. No link is followed out of it.

use std::fs;
use std::io::{self, Read, Seek};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use anyhow::Context;
use async_trait::async_trait;

use super::super::copier::{BlobStream, CopyError, CopyResult, Source};
use super::{open_within, parse_manifest, stream_file, unreadable};
use crate::upstream::api::DownloadedManifest;
use roadstead_config::input::text;
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::time::Time;

/// Distribution takes no larger manifest.
const MAX_DOCUMENT_BYTES: u64 = 4 << 20;

/// The directory `docker/registry/v2`.
pub struct Storage(PathBuf);

pub struct StoredRepository<'s> {
    storage: &'s Storage,
    directory: PathBuf,
}

pub struct TagLink {
    pub tag: Tag,
    pub digest: Digest,
    pub pushed: Option<Time>,
}

/// The names of the directories in one that need not exist, without those that file managers add.
fn subdirectories(path: &Path) -> CopyResult<Vec<String>> {
    let entries = match fs::read_dir(path).and_then(Iterator::collect::<io::Result<Vec<_>>>) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        entries => entries.map_err(|error| unreadable(path, &error))?,
    };
    let directories = entries.iter().filter(|entry| entry.path().is_dir());
    Ok(directories
        .map(|entry| entry.file_name().to_string_lossy().into_owned())
        .filter(|name| !name.starts_with(['.', '@']))
        .collect())
}

impl Storage {
    /// Takes the root directory, the one above it, or one on the way to `v2`.
    pub fn open(directory: &Path) -> anyhow::Result<Self> {
        fs::read_dir(directory).with_context(|| format!("could not read {}", directory.display()))?;
        let places = ["registry/docker/registry/v2", "docker/registry/v2", "registry/v2", "v2", ""]
            .map(|rest| directory.join(rest));
        let found = places.iter().find(|place| place.join("repositories").is_dir()).with_context(|| {
            format!(
                "{} is no export, and not the storage of distribution; name the directory that has volume.json or docker/registry/v2",
                directory.display()
            )
        })?;
        Ok(Self(found.canonicalize()?))
    }

    /// Sorted by name.
    pub fn repositories(&self) -> anyhow::Result<Vec<String>> {
        let (mut names, mut prefixes) = (Vec::new(), vec![String::new()]);
        while let Some(prefix) = prefixes.pop() {
            let directory = self.0.join("repositories").join(&prefix);
            for name in subdirectories(&directory)? {
                anyhow::ensure!(
                    !directory.join(&name).is_symlink(),
                    "{prefix}{name} is a symbolic link; replace it with what it leads to"
                );
                if name == "_manifests" {
                    names.push(prefix.trim_end_matches('/').to_owned());
                } else if !name.starts_with('_') {
                    prefixes.push(format!("{prefix}{name}/"));
                }
            }
        }
        names.sort();
        Ok(names)
    }

    /// Whether it lies in a data volume beside Harbor's logs of jobs, or has manifests but no tag at all.
    pub fn seems_to_be_harbors(&self, names: &[String]) -> bool {
        let is_untagged = |name: &String| self.repository(name).tag_names().is_ok_and(|tags| tags.is_empty());
        self.0.ancestors().nth(4).is_some_and(|volume| volume.join("job_logs").is_dir())
            || (!names.is_empty() && names.iter().all(is_untagged))
    }

    pub fn repository(&self, name: &str) -> StoredRepository<'_> {
        StoredRepository { storage: self, directory: self.0.join("repositories").join(name) }
    }

    fn document(&self, path: &Path) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        open_within(&self.0, path)?.take(MAX_DOCUMENT_BYTES).read_to_end(&mut bytes).map(|_| bytes)
    }
}

impl StoredRepository<'_> {
    pub fn tag_names(&self) -> CopyResult<Vec<String>> {
        subdirectories(&self.directory.join("_manifests/tags"))
    }

    pub fn tag(&self, name: &str) -> CopyResult<TagLink> {
        let path = self.directory.join("_manifests/tags").join(name).join("current/link");
        let bytes = self.storage.document(&path).map_err(|error| unreadable(&path, &error))?;
        let digest = text::decode(&bytes).ok().and_then(|text| text.trim().parse().ok());
        let age = fs::metadata(&path)
            .and_then(|file| file.modified())
            .ok()
            .and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        Ok(TagLink {
            tag: name.parse().map_err(|error| CopyError::Unusable(format!("{error}")))?,
            digest: digest.ok_or_else(|| CopyError::Unusable(format!("{} has no digest", path.display())))?,
            pushed: age.map(|age| Time(age.as_millis() as u64)),
        })
    }

    /// All manifests, with or without a tag. The deletion of one leaves its directory without a link.
    pub fn revisions(&self) -> CopyResult<Vec<Digest>> {
        let (root, mut digests) = (self.directory.join("_manifests/revisions"), Vec::new());
        for algorithm in subdirectories(&root)? {
            let linked = subdirectories(&root.join(&algorithm))?
                .into_iter()
                .filter(|hex| root.join(&algorithm).join(hex).join("link").exists());
            digests.extend(linked.filter_map(|hex| format!("{algorithm}:{hex}").parse::<Digest>().ok()));
        }
        Ok(digests)
    }

    /// Reads content that the repository has a link to, in the directory `links`.
    fn content<T>(
        &self,
        (kind, links): (&str, &str),
        digest: Digest,
        read: impl FnOnce(&Path) -> io::Result<T>,
    ) -> CopyResult<T> {
        let (algorithm, hex) = (digest.algorithm().name(), digest.hex());
        let path = self.storage.0.join(format!("blobs/{algorithm}/{hex:.2}/{hex}/data"));
        let linked = fs::metadata(self.directory.join(format!("{links}/{algorithm}/{hex}/link")));
        linked.and_then(|_| read(&path)).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => CopyError::lost(kind, digest),
            _ => unreadable(&path, &error),
        })
    }
}

#[async_trait]
impl Source for StoredRepository<'_> {
    async fn manifest(&self, digest: Digest) -> CopyResult<DownloadedManifest> {
        let bytes = self.content(("manifest", "_manifests/revisions"), digest, |path| self.storage.document(path))?;
        parse_manifest(digest, bytes.into())
    }

    async fn blob(&self, digest: Digest, _: Option<u64>, offset: u64) -> CopyResult<BlobStream> {
        self.content(("blob", "_layers"), digest, |path| {
            let mut file = open_within(&self.storage.0, path)?;
            file.seek(io::SeekFrom::Start(offset))?;
            Ok(stream_file(file, path.to_owned()))
        })
    }
}
