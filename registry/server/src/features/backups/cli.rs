//! `roadstead backup`: creates, lists, verifies and deletes backups. The leader creates and deletes them. `list` and
//! `verify` read the store directly, so they work while no registry runs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use clap::Subcommand;
use serde_json::json;

use roadstead_client::admin::{AdminArgs, AdminClient};
use roadstead_client::api::print_json;
use roadstead_client::kubernetes::{KubernetesRegistry, pod_of};
use roadstead_client::times::parse_duration;
use roadstead_client::{Failure, block_on};
use roadstead_config::{Config, StorageKind};
use roadstead_index::archive::restore::{FoundBackup, find_backups};
use roadstead_index::archive::verify::{Verifier, VerifyReport};
use roadstead_index::archive::{layout, object_io, owner};
use roadstead_index::metrics::IndexMetrics;
use roadstead_protocol::command::StoredSnapshot;
use roadstead_protocol::query::PinnedBackup;
use roadstead_protocol::rpc::messages::CreateBackup;
use roadstead_protocol::rpc::paths::{
    BACKUP_DELETE_PATH, BACKUP_LIST_PATH, BACKUP_NOW_PATH, BACKUP_WRITING_PATH, MARK_LOST_PATH,
};
use roadstead_store::Store;
use roadstead_store::instrumented::StoreMetrics;

/// How often to check whether a backup is complete.
const BACKUP_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// After this time without a process that writes the backup, `backup now` reports a failure. A new leader may still complete it.
const BACKUP_STALL_TIMEOUT: Duration = Duration::from_secs(15);
/// How long `list` waits for the leader to report how long backups are retained.
const BACKUP_RETENTION_TIMEOUT: Duration = Duration::from_secs(3);
/// How long `verify` waits for a registry, which need not run.
const MARK_LOST_TIMEOUT: Duration = Duration::from_secs(8);

#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Back up everything that has been acknowledged, and wait until the backup is complete.
    Now {
        /// The name of the backup. Default: the current date and time.
        #[arg(long)]
        name: Option<String>,
        /// Delete the backup automatically after this time, such as 30m, 12h or 7d. Default: keep it until it is
        /// deleted.
        #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
        keep: Option<Duration>,
        /// Print JSON instead of text.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// List the backups in the store.
    List {
        /// The id of the cluster whose backups are listed. Default: the cluster that owns the store.
        #[arg(long, value_name = "ID")]
        cluster: Option<String>,
        /// Print JSON instead of text.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Verify a backup, or the archive and all backups, and look for every object that they refer to. Exits with 1 when anything is
    /// damaged or missing.
    Verify {
        /// The name of the backup. Default: the archive and all backups.
        name: Option<String>,
        /// Has no effect: the objects are always looked for.
        #[arg(long)]
        objects: bool,
        /// The id of the cluster whose backups are verified. Default: the cluster that owns the store.
        #[arg(long, value_name = "ID")]
        cluster: Option<String>,
        /// Print JSON instead of text.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Delete a backup. Objects that only this backup refers to are garbage-collected afterwards.
    Delete {
        name: String,
        #[command(flatten)]
        admin: AdminArgs,
    },
}

pub(crate) fn run(verb: BackupCommand) -> Result<(), Failure> {
    block_on(async {
        match verb {
            BackupCommand::Now { name, keep, json, admin } => now(&admin.connect().await?, name, keep, json).await?,
            BackupCommand::Delete { name, admin } => delete(&admin.connect().await?, name).await?,
            BackupCommand::List { cluster, json, admin } => match &admin.kubernetes {
                Some(registry) => run_in_pod(registry, "list", None, cluster, json).await?,
                None => list(&admin.config.load()?, cluster, json).await?,
            },
            BackupCommand::Verify { name, objects: _, cluster, json, admin } => match &admin.kubernetes {
                Some(registry) => run_in_pod(registry, "verify", name, cluster, json).await?,
                None => verify(&admin.config.load()?, name, cluster, json).await?,
            },
        }
        Ok(())
    })
}

/// Only the Pods of a Registry can read its store, and only the leader knows which backups are retained.
async fn run_in_pod(
    registry: &KubernetesRegistry,
    verb: &str,
    name: Option<String>,
    cluster: Option<String>,
    as_json: bool,
) -> Result<(), Failure> {
    let cluster = cluster.map(|cluster| format!("--cluster={cluster}"));
    let arguments =
        [Some("backup"), Some(verb), as_json.then_some("--json"), cluster.as_deref(), Some("--"), name.as_deref()];

    let leader = pod_of(&AdminClient::in_kubernetes(registry).await?.names[0]);
    let is_done = registry.run_in(&leader, &arguments.into_iter().flatten().collect::<Vec<_>>()).await?;
    if is_done { Ok(()) } else { Err(Failure::AlreadyReported) }
}

async fn delete(admin: &AdminClient, name: String) -> anyhow::Result<()> {
    admin.call_leader::<_, ()>(BACKUP_DELETE_PATH, &name).await?;
    println!("deleted {name}");
    Ok(())
}

async fn now(admin: &AdminClient, name: Option<String>, keep: Option<Duration>, as_json: bool) -> anyhow::Result<()> {
    let keep = keep.map(|keep| u64::try_from(keep.as_millis()).unwrap_or(u64::MAX));
    let (name, snapshot) = create(admin, &CreateBackup { name, keep }).await?;
    if as_json {
        println!("{}", json!({ "name": name, "position": snapshot.position, "bytes": snapshot.length }));
    } else {
        println!("made {name}: position {}, {} bytes", snapshot.position, snapshot.length);
    }
    Ok(())
}

/// Makes a backup, and waits until it is complete. Returns its name and its snapshot.
pub(crate) async fn create(admin: &AdminClient, request: &CreateBackup) -> anyhow::Result<(String, StoredSnapshot)> {
    let name: String = admin.call_leader(BACKUP_NOW_PATH, request).await?;

    let mut last_progress = Instant::now();
    loop {
        let pins: Vec<PinnedBackup> = admin.call_leader(BACKUP_LIST_PATH, &()).await?;
        let Some(pin) = pins.into_iter().find(|pin| pin.name == name) else {
            bail!("could not create the backup {name}; check that the store has space, and read the leader's log");
        };
        if let Some(snapshot) = pin.snapshot {
            return Ok((name, snapshot));
        }

        // A former leader can still complete the backup.
        if admin.call_leader::<_, Vec<String>>(BACKUP_WRITING_PATH, &()).await?.contains(&name) {
            last_progress = Instant::now();
        } else if last_progress.elapsed() > BACKUP_STALL_TIMEOUT {
            bail!(
                "could not create the backup {name}: no process writes it, because the store refuses it or the process has stopped; see \
                 the log of the leader. If `roadstead backup list` does not show the backup as kept, run `roadstead backup delete {name}` \
                 and create it again"
            );
        }
        tokio::time::sleep(BACKUP_POLL_INTERVAL).await;
    }
}

/// Opens the store and finds the cluster whose backups are meant.
pub(super) async fn open_store(
    config: &Config,
    cluster: Option<String>,
    option: &str,
) -> anyhow::Result<(Arc<dyn Store>, String)> {
    let storage = &config.storage;
    if !config.cluster.index.is_empty() && storage.kind == StorageKind::Directory && storage.directory.is_none() {
        bail!(
            "could not open the store: this configuration names index nodes and no store; add the [storage] section of the cluster"
        );
    }

    let metrics = StoreMetrics::register(&prometheus::Registry::new()).context("could not set up metrics")?;
    // No registry needs the space that a restore takes from a nearly full volume.
    let mut config = config.clone();
    config.server.min_free_bytes = 0;
    let store = roadstead_store::open::open(&config, metrics).await.context("could not open the store")?;

    if let Some(cluster) = cluster {
        return Ok((store, cluster));
    }
    let Some(owner) = owner::read_owner(store.as_ref()).await? else {
        bail!(
            "could not find out which cluster owns the store: the store does not say whose it is; check that {} is the right one and \
             mounted, then name the cluster with {option}",
            config.store_name()
        );
    };
    Ok((store, owner.cluster))
}

pub(super) async fn list_backups(store: &dyn Store, cluster: &str) -> anyhow::Result<Vec<FoundBackup>> {
    Ok(find_backups(&object_io::list(store, &layout::cluster_prefix(cluster)).await?, cluster))
}

async fn list(config: &Config, cluster: Option<String>, as_json: bool) -> anyhow::Result<()> {
    let (store, cluster) = open_store(config, cluster, "--cluster").await?;
    // Only the index knows how long backups are retained, and it need not run. It is asked first, so the store has had each complete one.
    let pins = tokio::time::timeout(BACKUP_RETENTION_TIMEOUT, async {
        AdminClient::preferring_socket(config).await?.call_leader::<_, Vec<PinnedBackup>>(BACKUP_LIST_PATH, &()).await
    });
    let pins = pins.await.ok().and_then(Result::ok);
    let backups = list_backups(store.as_ref(), &cluster).await?;

    // A pin without a snapshot belongs to a backup that is still being written or deleted.
    let fits = |pin: &&PinnedBackup, backup: &FoundBackup| {
        pin.name == backup.name && pin.epoch == backup.epoch && pin.snapshot.is_some()
    };
    let until = |backup: &FoundBackup| {
        let pin = pins.as_ref()?.iter().find(|pin| fits(pin, backup))?;
        Some(pin.keep_until.map(|time| time.0))
    };

    if as_json {
        let rows: Vec<_> = backups
            .iter()
            .map(|backup| {
                let snapshot = &backup.snapshot;
                json!({ "name": backup.name, "epoch": backup.epoch, "position": snapshot.name.position,
                    "time": snapshot.time(), "bytes": snapshot.length, "pinned": pins.as_ref().map(|_| until(backup).is_some()),
                    "keep_until": until(backup).flatten() })
            })
            .collect();
        return print_json(&rows);
    }

    println!("{:<32} {:>5} {:>10} {:>20} {:>12}  KEPT", "NAME", "EPOCH", "POSITION", "TIME (UTC)", "BYTES");
    for backup in &backups {
        let snapshot = &backup.snapshot;
        let kept = match (&pins, until(backup)) {
            (None, _) => "?".to_owned(),
            (Some(_), None) => "not pinned".to_owned(),
            (Some(_), Some(None)) => "until deleted".to_owned(),
            (Some(_), Some(Some(time))) => format!("until {}", time_of(time)),
        };
        let FoundBackup { name, epoch, .. } = backup;
        let position = snapshot.name.position;
        println!(
            "{name:<32} {epoch:>5} {position:>10} {:>20} {:>12}  {kept}",
            time_of(snapshot.time()),
            snapshot.length
        );
    }

    let complete_pins = pins.iter().flatten().filter(|pin| pin.snapshot.is_some());
    for pin in complete_pins.filter(|pin| !backups.iter().any(|backup| fits(pin, backup))) {
        println!("the store has lost the backup {0}; remove its record with `roadstead backup delete {0}`", pin.name);
    }
    Ok(())
}

/// Formats a time, given in milliseconds since 1970.
fn time_of(milliseconds: u64) -> String {
    let day = roadstead_types::object_key::utc_day(roadstead_types::time::Time(milliseconds));
    let seconds = milliseconds / 1000 % 86_400;
    let hours = seconds / 3600;
    let minutes = seconds / 60 % 60;
    let seconds = seconds % 60;
    format!("{:04}-{:02}-{:02} {hours:02}:{minutes:02}:{seconds:02}", day / 10_000, day / 100 % 100, day % 100)
}

async fn verify(config: &Config, name: Option<String>, cluster: Option<String>, as_json: bool) -> anyhow::Result<()> {
    let (store, cluster) = open_store(config, cluster, "--cluster").await?;
    let mut backups = list_backups(store.as_ref(), &cluster).await?;
    let mut verifier = Verifier::new(Arc::clone(&store), cluster.clone());
    let mut reports: BTreeMap<String, VerifyReport> = BTreeMap::new();

    if let Some(name) = &name {
        backups.retain(|backup| backup.name == *name);
        if backups.is_empty() {
            bail!("there is no backup {name}; `roadstead backup list` shows what there is");
        }
    } else if let Some(owner) = owner::read_owner(store.as_ref()).await?.filter(|owner| owner.cluster == cluster) {
        let keys = object_io::list(store.as_ref(), &layout::snapshots_prefix(&cluster, owner.epoch)).await?;
        if !keys.is_empty() {
            // A Pod can write only to its data directory.
            let scratch = tempfile::tempdir().or_else(|_| tempfile::tempdir_in(&config.server.data));
            let scratch =
                scratch.context("could not create a temporary directory for the archived state; set TMPDIR")?;
            let metrics = IndexMetrics::register(&prometheus::Registry::new()).context("could not set up metrics")?;
            let report = verifier.archive(owner.epoch, scratch.path(), metrics).await?;
            reports.insert(format!("archive of epoch {}", owner.epoch), report);
        }
    }

    for backup in &backups {
        let report = verifier.backup(backup).await?;
        reports.insert(format!("backup {}", backup.name), report);
    }

    if as_json {
        print_json(&reports)?;
    } else {
        for (title, report) in &reports {
            let objects_checked =
                report.objects.map(|count| format!(", {count} objects looked for")).unwrap_or_default();
            println!(
                "{title}: position {}, {} snapshots, {} segments with {} entries, {} bytes read{objects_checked}: {}",
                report.position,
                report.snapshots,
                report.segments,
                report.entries,
                report.bytes,
                if report.problems.is_empty() { "ok" } else { "DAMAGED" }
            );
            for problem in &report.problems {
                println!("  {problem}");
            }
            for image in &report.images {
                println!("  push again: {image}");
            }
        }
    }

    if reports.values().any(|report| !report.images.is_empty()) {
        report_loss(config).await;
    }

    let damaged = reports.values().filter(|report| !report.problems.is_empty()).count();
    if reports.is_empty() {
        bail!("could not verify anything: cluster {cluster} has neither an archive nor a backup");
    }
    anyhow::ensure!(damaged == 0, "{damaged} of {} are damaged", reports.len());
    Ok(())
}

/// Makes the registry mark its lost blobs. Until then it confirms them to clients, which then do not upload them.
async fn report_loss(config: &Config) {
    let call =
        async { AdminClient::preferring_socket(config).await?.call_leader::<_, bool>(MARK_LOST_PATH, &()).await };
    let answer = tokio::time::timeout(MARK_LOST_TIMEOUT, call).await.context("it does not answer");
    match answer.and_then(|answer| answer) {
        Ok(true) => {}
        Ok(false) => {
            eprintln!("the registry is still looking for its lost blobs; push once its log says that it has finished");
        }
        Err(error) => {
            eprintln!(
                "could not tell the registry which blobs are lost: {error:#}; before you push, verify again on the host of its leader"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_has_a_number_and_a_unit() {
        assert_eq!(parse_duration("90s"), Ok(Duration::from_secs(90)));
        assert_eq!(parse_duration("7d"), Ok(Duration::from_hours(168)));
        for wrong in ["", "7", "d", "-1d", "0h", "99999999999999999999d", "7ä"] {
            assert!(parse_duration(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_time_is_shown_in_utc() {
        assert_eq!(time_of(1_709_251_199_000), "2024-02-29 23:59:59");
    }
}
