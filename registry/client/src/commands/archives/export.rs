//! `roadstead export`: writes one state of the registry, without what the other side has.

mod deltas;
mod plan;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, ensure};
use clap::Args;
use futures::{StreamExt, TryStreamExt, stream};
use serde::Serialize;
use serde_json::json;
use tokio::io::AsyncWriteExt;

use super::folder::Folder;
use super::layout::{CONTENTS_FILE, Contents, MIN_VOLUME_BYTES, RESERVED_BYTES, VERSION, VOLUME_FILE, VolumeLabel};
use super::registry::{Registry, RemoteRepository, inventory};
use super::volumes::{Export, UNFINISHED_DIRECTORY};
use super::{CONCURRENT_IMAGES, begin_report, with_progress};
use crate::Failure;
use crate::api::{ApiArgs, ApiClient};
use crate::terminal::{count, print_line};
pub(super) use plan::foreign_layer;
use plan::{Manifests, plan};
use roadstead_config::input::quantities::parse_bytes;
use roadstead_protocol::access::pattern::{Pattern, matches_any};
use roadstead_protocol::access::policy::Role;
use roadstead_protocol::delta::Savings;
use roadstead_types::digest::Digest;
use roadstead_types::display::display_size;
use roadstead_types::manifest::OCI_INDEX;
use roadstead_types::repository_name::RepositoryName;
use roadstead_upstream::copy::copier::Source;
use roadstead_upstream::copy::tally::Summary;

const HIDDEN_REASON: &str =
    "a policy denies it to all robots; export it with --url and the account of an administrator";
/// What file systems and their operating systems leave at the root of a disk, besides names with a leading dot.
const ENTRIES_OF_DISKS: [&str; 9] = [
    "lost+found",
    "system volume information",
    "$recycle.bin",
    "recycler",
    "desktop.ini",
    "thumbs.db",
    "lost.dir",
    "@eadir",
    "#recycle",
];

#[derive(Debug, Args)]
pub(crate) struct ExportArgs {
    /// A new or empty directory, or that of an interrupted export.
    directory: PathBuf,
    /// Only the repositories that match, such as 'team/**'. Can be repeated.
    #[arg(long, value_name = "PATTERN")]
    repository: Vec<Pattern>,
    /// Leave out what the other side has: name the receipt of its last import, or roadstead.json of an earlier export.
    #[arg(long, value_name = "FILE")]
    since: Option<PathBuf>,
    /// Write new layers whole, as other tools need them. By default, `--since` writes only what has changed in them, if the other side can read that.
    #[arg(long)]
    no_deltas: bool,
    /// Divide the export into directories of at most this size, such as 25GB.
    #[arg(long, value_name = "SIZE", value_parser = parse_volume_size)]
    volume_size: Option<u64>,
    #[command(flatten)]
    api: ApiArgs,
}

#[derive(Serialize)]
struct Exported {
    tags: u64,
    bytes: u64,
    volumes: u64,
    #[serde(skip_serializing_if = "Savings::is_empty")]
    savings: Savings,
    #[serde(flatten)]
    summary: Summary,
}

fn parse_volume_size(text: &str) -> Result<u64, &'static str> {
    parse_bytes(text).filter(|size| *size >= MIN_VOLUME_BYTES).ok_or("write a size of 1Mi or more, such as 25GB or 4Gi")
}

fn read_since(path: &Path) -> anyhow::Result<Contents> {
    let inner = [path.join(CONTENTS_FILE), path.join("volume-1").join(CONTENTS_FILE)];
    let bytes = fs::read(inner.iter().find(|file| file.exists()).map_or(path, PathBuf::as_path));
    bytes
        .map_err(Into::into)
        .and_then(|bytes| Contents::read(&bytes))
        .with_context(|| format!("could not read {}", path.display()))
}

pub(crate) fn run(arguments: &ExportArgs) -> Result<(), Failure> {
    let ExportArgs { directory, since, api, .. } = arguments;
    let since = since.as_deref().map(read_since).transpose()?;

    let is_content = |name: &str| !name.starts_with('.') && !ENTRIES_OF_DISKS.contains(&name.to_lowercase().as_str());
    let mut entries = fs::read_dir(directory).into_iter().flatten().flatten();
    if !directory.join(UNFINISHED_DIRECTORY).exists()
        && entries.any(|entry| is_content(&entry.file_name().to_string_lossy()))
    {
        return Err(anyhow!("{} is not empty; name a new directory", directory.display()).into());
    }

    api.run_transfer(Role::Pull, |client| async move {
        let exported = Box::pin(export(arguments, since, &client)).await;
        let exported = exported.with_context(|| format!("could not export to {}", directory.display()))?;

        api.print(&exported, |Exported { tags, bytes, volumes, savings, summary }| {
            super::print_summary(summary);
            super::print_savings(*savings);
            print_line(&format!(
                "exported {} with {} in {}",
                count(*tags, "tag"),
                display_size(*bytes),
                count(*volumes, "volume")
            ));
        })?;
        exported.summary.check("export")
    })
}

/// With `--kubernetes`, the selected repositories as an administrator sees them. Unlike the robot of the export, no rule denies it any.
async fn repositories_of_administrator(arguments: &ExportArgs) -> anyhow::Result<BTreeSet<RepositoryName>> {
    if arguments.api.admin.kubernetes.is_none() {
        return Ok(BTreeSet::new());
    }
    let admin = arguments.api.connect().await?;
    let (_, items) = inventory(&admin, arguments.repository.iter().cloned().collect()).await?;
    Ok(items.into_keys().map(|key| key.0).collect())
}

async fn export(arguments: &ExportArgs, since: Option<Contents>, client: &ApiClient) -> anyhow::Result<Exported> {
    let registry = Registry::new(client)?;
    let done = Cell::new(0);
    let mut hidden = repositories_of_administrator(arguments).await?;
    let (checkpoint, items) = inventory(client, arguments.repository.iter().cloned().collect()).await?;
    client.say_if_anonymous();

    let visible: BTreeSet<_> = items.keys().map(|key| &key.0).collect();
    hidden.retain(|name| !visible.contains(name));
    let names: Vec<_> = visible.into_iter().chain(&hidden).map(RepositoryName::as_str).collect();
    let tally = begin_report(
        &arguments.repository,
        &names,
        "mirrors are not exported, and you can pull no repository that matches",
    )?;
    for name in &hidden {
        tally.unseen(name.as_str(), &HIDDEN_REASON);
    }

    let mut vanished: BTreeSet<_> =
        since.iter().flat_map(|since| &since.items).map(|item| item.repository.clone()).collect();
    vanished.retain(|name| arguments.repository.is_empty() || matches_any(&arguments.repository, name.as_str()));
    for name in items.values().map(|item| &item.repository).chain(&hidden) {
        vanished.remove(name);
    }

    let mut contents = Contents {
        vanished,
        version: VERSION,
        checkpoint,
        items: items.into_values().collect(),
        blobs: BTreeMap::new(),
        omitted: BTreeMap::new(),
        files: BTreeMap::new(),
        part_bytes: arguments.volume_size.map(|size| size - RESERVED_BYTES),
        withheld: BTreeMap::new(),
        tells_restores: true,
        deltas: BTreeMap::new(),
        reads_deltas: since.as_ref().is_some_and(|since| since.reads_deltas),
    };

    let manifests = with_progress(
        || format!("{} manifests read", done.get()),
        plan(&registry, &mut contents, since.as_ref(), (&tally, &done)),
    )
    .await?;

    let unfinished = arguments.directory.join(UNFINISHED_DIRECTORY);
    if let Some(since) = since.filter(|since| since.reads_deltas && !arguments.no_deltas) {
        done.set(0);
        let written = deltas::write(&registry, &mut contents, (&manifests, &since), &unfinished, (&tally, &done));
        with_progress(|| format!("deltas for {}", display_size(done.get())), written).await?;
    }

    let documents = documents(&contents, &manifests)?;
    let used = documents.iter().map(|(_, bytes)| bytes.len() as u64).sum();
    ensure!(
        contents.part_bytes.is_none_or(|most| used <= most),
        "the lists alone have {}; choose a larger --volume-size",
        display_size(used)
    );

    fs::create_dir_all(&unfinished)?;
    let export = Export { contents, volumes: [Folder::open(&unfinished)?].into() };
    let contents = &export.contents;
    let bytes = export.contents.files.values().sum();

    // The files of deltas are there already.
    let missing =
        contents.files.keys().filter(|digest| manifests.contains_key(digest) || contents.blobs.contains_key(digest));
    let downloads = stream::iter(missing).map(async |digest| {
        let name = manifests.get(digest).map_or_else(|| &contents.blobs[digest], |(name, _)| name);
        let result = download(
            (&export, &unfinished),
            &registry.repository(name),
            (*digest, manifests.contains_key(digest)),
            &done,
        )
        .await;
        result.with_context(|| format!("{name}@{digest}"))
    });

    let savings = contents.savings();
    done.set(savings.sent_bytes);
    with_progress(
        || format!("{} of {}", display_size(done.get()), display_size(bytes)),
        downloads.buffer_unordered(CONCURRENT_IMAGES).try_collect::<()>(),
    )
    .await?;

    let volumes = contents.volumes(used);
    let id = contents.digest()?;
    for (parts, number) in volumes.iter().zip(1..) {
        let volume =
            arguments.directory.join(arguments.volume_size.map(|_| format!("volume-{number}")).unwrap_or_default());
        fs::create_dir_all(volume.join("blobs"))?;
        for part in parts {
            fs::rename(unfinished.join(&part.path), with_parent(volume.join(&part.path))?)?;
        }

        let label = (VOLUME_FILE, serde_json::to_vec(&VolumeLabel { export: id, number, of: volumes.len() })?);
        for (name, bytes) in documents.iter().filter(|_| number == 1).chain([&label]) {
            let mut file = File::create(volume.join(name))?;
            file.write_all(bytes).and_then(|()| file.sync_all())?;
        }
    }
    fs::remove_dir_all(unfinished)?;

    let summary = tally.take();
    Ok(Exported {
        tags: summary.counts.equal + summary.counts.copied,
        bytes,
        volumes: volumes.len() as u64,
        savings,
        summary,
    })
}

fn with_parent(path: PathBuf) -> std::io::Result<PathBuf> {
    path.parent().map_or(Ok(()), fs::create_dir_all).map(|()| path)
}

/// The files that only the first volume has.
fn documents(contents: &Contents, manifests: &Manifests) -> anyhow::Result<[(&'static str, Vec<u8>); 3]> {
    let tagged: BTreeSet<_> = contents.items.iter().filter(|item| item.tag.is_some()).map(|item| item.digest).collect();
    let descriptors =
        contents.items.iter().filter(|item| item.tag.is_some() || !tagged.contains(&item.digest)).filter_map(|item| {
            let mut descriptor = manifests.get(&item.digest)?.1.clone();
            descriptor["annotations"] = json!({ "org.opencontainers.image.ref.name": item.key().to_string() });
            Some(descriptor)
        });
    let index = json!({ "schemaVersion": 2, "mediaType": OCI_INDEX, "manifests": descriptors.collect::<Vec<_>>() });

    Ok([
        ("oci-layout", br#"{"imageLayoutVersion":"1.0.0"}"#.to_vec()),
        ("index.json", serde_json::to_vec(&index)?),
        (CONTENTS_FILE, serde_json::to_vec(contents)?),
    ])
}

/// Goes on after the bytes of an earlier run, and starts again if they turn out to be wrong.
async fn download(
    (export, directory): (&Export, &Path),
    source: &RemoteRepository<'_>,
    (digest, is_manifest): (Digest, bool),
    done: &Cell<u64>,
) -> anyhow::Result<()> {
    let mut result = Ok(());
    for resumes in [true, false] {
        for part in export.contents.parts(digest) {
            let mut file = tokio::fs::File::options()
                .create(true)
                .append(true)
                .open(with_parent(directory.join(&part.path))?)
                .await?;
            if !resumes {
                file.set_len(0).await?;
            }

            let mut offset = part.bytes.start + file.metadata().await?.len();
            done.update(|done| done + offset - part.bytes.start);
            let mut content = if offset >= part.bytes.end {
                continue;
            } else if is_manifest {
                stream::iter([Ok(source.manifest(digest).await?.bytes.slice(offset as usize..))]).boxed()
            } else {
                source.blob(digest, None, offset).await?
            };

            while offset < part.bytes.end
                && let Some(mut bytes) = content.try_next().await?
            {
                bytes.truncate((part.bytes.end - offset) as usize);
                file.write_all(&bytes).await?;
                offset += bytes.len() as u64;
                done.update(|done| done + bytes.len() as u64);
            }

            file.flush().await?;
            file.sync_all().await?;
        }

        result = export.verify(digest, |_| {}).await;
        if result.is_ok() {
            break;
        }
    }
    result
}
