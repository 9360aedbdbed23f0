//! `roadstead export` and `roadstead import`. They run the copier in the command, and reach the registry as a client does.

mod export;
mod import_export;
mod import_storage;
mod layout;
mod registry;
mod storage;
mod volumes;

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::anyhow;
use clap::Args;
use futures::{StreamExt, TryStreamExt};
use serde::Serialize;
use tokio_util::io::ReaderStream;

use super::copier::{BlobStream, CopyError, CopyResult};
use crate::cli::Failure;
use crate::cli::api::ApiArgs;
use crate::cli::terminal::Progress;
use crate::upstream::api::DownloadedManifest;
pub(crate) use export::{ExportArgs, run as export};
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::replication::{Difference, TagCounts};
use roadstead_types::digest::Digest;
use roadstead_types::manifest::{self, ManifestError, OCI_IMAGE, OCI_INDEX};
use roadstead_types::repository_name::RepositoryName;

const CONCURRENT_IMAGES: usize = 8;
const READ_BYTES: usize = 256 << 10;

#[derive(Debug, Args)]
pub(crate) struct ImportArgs {
    /// An export or all its volumes, or the root directory of distribution's storage, such as /var/lib/registry.
    #[arg(required = true, value_name = "DIRECTORY")]
    directories: Vec<PathBuf>,
    /// Only the repositories that match, such as 'team/**'. Can be repeated.
    #[arg(long, value_name = "PATTERN")]
    repository: Vec<Pattern>,
    /// Put this prefix before the names of the repositories.
    #[arg(long, value_name = "PREFIX")]
    into: Option<RepositoryName>,
    /// With `follow`, delete the tags of earlier exports that this one lacks.
    #[arg(long, value_parser = ["keep", "follow"], default_value = "keep")]
    deletions: String,
    /// Where to write what the registry has of an export, for `roadstead export --since`.
    #[arg(long, value_name = "FILE", default_value = "roadstead-receipt.json")]
    receipt: PathBuf,
    /// Also read an export that is older than the last one or is from a restored registry, or a storage that seems to be Harbor's.
    #[arg(long)]
    force: bool,
    /// Also import what a mirror has fetched with its account. Only the policies of this registry protect it.
    #[arg(long)]
    allow_private: bool,
    #[command(flatten)]
    api: ApiArgs,
}

#[derive(Serialize)]
struct Imported {
    counts: TagCounts,
    deleted: u64,
    differences: Vec<Difference>,
}

pub(crate) fn import(arguments: &ImportArgs) -> Result<(), Failure> {
    match (volumes::Export::open(&arguments.directories)?, arguments.directories.as_slice()) {
        (Some(export), _) => {
            arguments.api.run(|client| async move { Box::pin(import_export::run(arguments, &export, &client)).await })
        }
        (None, [directory]) if arguments.deletions == "keep" => import_storage::run(arguments, directory),
        (None, _) => Err(anyhow!("found no export; name the directories that have {}", layout::VOLUME_FILE).into()),
    }
}

impl ImportArgs {
    fn local_name(&self, name: &str) -> String {
        self.into.as_ref().map_or_else(|| name.to_owned(), |prefix| format!("{prefix}/{name}"))
    }
}

async fn with_progress<T>(text: impl Fn() -> String, work: impl Future<Output = T>) -> T {
    let (progress, mut work) = (Progress::start(), Box::pin(work));
    loop {
        match tokio::time::timeout(Duration::from_millis(200), &mut work).await {
            Ok(result) => return result,
            Err(_) => progress.show(&text()),
        }
    }
}

fn unreadable(path: &Path, error: &io::Error) -> CopyError {
    CopyError::Unusable(format!("could not read {}: {error}", path.display()))
}

fn stream_file(file: File, path: PathBuf) -> BlobStream {
    let content = ReaderStream::with_capacity(tokio::fs::File::from_std(file), READ_BYTES);
    content.map_err(move |error| unreadable(&path, &error)).boxed()
}

/// Follows no link out of `root`, which is canonical.
fn open_within(root: &Path, path: &Path) -> io::Result<File> {
    let real = path.canonicalize()?;
    if real.starts_with(root) && real.is_file() {
        File::open(real)
    } else {
        Err(io::Error::other("it is not a file in the directory"))
    }
}

/// A file has no media type, and OCI does not require one in the manifest.
fn parse_manifest(digest: Digest, bytes: bytes::Bytes) -> CopyResult<DownloadedManifest> {
    if Digest::with_algorithm(digest.algorithm(), &bytes) != digest {
        return Err(CopyError::Unusable(format!("the manifest {digest} is damaged at the source")));
    }
    let parsed = match manifest::parse(None, &bytes) {
        Err(ManifestError::NoType) => {
            manifest::parse(Some(OCI_IMAGE), &bytes).or_else(|_| manifest::parse(Some(OCI_INDEX), &bytes))
        }
        parsed => parsed,
    };
    Ok(DownloadedManifest {
        digest,
        parsed: parsed.map_err(|error| CopyError::Unusable(error.to_string()))?,
        bytes,
        limit: None,
    })
}
