//! Raises the feature level after an upgrade, so that the fixes of a release take effect without an administrator.
//!
//! The previous release cannot open an index at the new level. So the leader first makes a backup, which that release can restore.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;

use crate::archive::backups::{BackupError, Backups, name_of_time};
use crate::local::LocalIndex;
use crate::{Index, IndexError, feature_level};
use roadstead_config::telemetry::LogDedup;
use roadstead_protocol::feature_level::{MAX_SUPPORTED_LEVEL, RELEASED_LEVEL};
use roadstead_protocol::rpc::client::causes;
use roadstead_protocol::rpc::messages::{CreateBackup, Fault};
use roadstead_store::Store;
use roadstead_types::object_key::DAY_MILLIS;
use roadstead_types::time::Time;

/// How long the backup is kept.
const WAY_BACK_MS: u64 = 7 * DAY_MILLIS;
/// How often the leader looks whether all members are upgraded.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The pause after an attempt that has written a backup, or has tried to.
const RETRY_DELAY: Duration = Duration::from_mins(1);

/// Why the level stays as it is.
#[derive(Debug, thiserror::Error)]
enum RaiseError {
    #[error("{0}")]
    Members(String),
    #[error("could not make the backup that is the way back")]
    Backup(#[from] BackupError),
    #[error(transparent)]
    Index(#[from] IndexError),
    #[error(transparent)]
    Raise(#[from] Fault),
}

/// Raises the level of an index to that of this release. Clones share their attempts.
#[derive(Clone, Debug)]
pub struct LevelRaise {
    backups: Backups,
    /// Locked during an attempt.
    log: Arc<Mutex<LogDedup>>,
}

impl LevelRaise {
    pub fn new(index: Index, store: Arc<dyn Store>) -> Self {
        Self { backups: Backups::new(index, store), log: Arc::new(Mutex::new(LogDedup::new())) }
    }

    /// Tries until the level is in force, whenever this node is the leader. Never returns.
    pub async fn run(self) {
        while let Some(pause) = self.attempt().await {
            tokio::time::sleep(pause).await;
        }
        std::future::pending::<()>().await;
    }

    /// Raises the level if that is possible now. Returns the pause before the next attempt; `None` if the level is in force.
    pub async fn attempt(&self) -> Option<Duration> {
        let local = self.backups.index().local()?;
        let log = self.log.lock().await;
        let Ok(in_force) = local.node().level() else { return Some(POLL_INTERVAL) };
        if in_force >= target_level() || !self.backups.index().is_leader() {
            local.set_raise_error(None);
            return (in_force < target_level()).then_some(POLL_INTERVAL);
        }

        let raised = self.raise(local).await;
        local.set_raise_error(raised.as_ref().err().map(|error| causes(error)));
        let error = raised.err()?;
        if log.is_due(&error.to_string()) {
            tracing::warn!(in_force, error = causes(&error), "could not raise the feature level; trying again");
        }
        Some(if matches!(error, RaiseError::Members(_)) { POLL_INTERVAL } else { RETRY_DELAY })
    }

    async fn raise(&self, local: &LocalIndex) -> Result<(), RaiseError> {
        let index = self.backups.index();
        let target = target_level();
        // A new leader may not have applied the raise of its predecessor yet.
        if index.level().await? >= target {
            return Ok(());
        }
        feature_level::check_members(local, target).await.map_err(RaiseError::Members)?;

        let CreateBackup { name, keep } = way_back(target, index.time());
        let started = self.backups.start(name, keep).await?;
        let backup = self.backups.finish(started).await?;

        let level = feature_level::enable(local, Some(target)).await?;
        tracing::info!(
            level,
            backup = backup.name,
            "raised the feature level; to go back within seven days, restore this backup with the previous version"
        );
        Ok(())
    }
}

/// The backup to make before the level is raised to `target`.
pub fn way_back(target: u32, now: Time) -> CreateBackup {
    CreateBackup { name: Some(format!("before-level-{target}-{}", name_of_time(now))), keep: Some(WAY_BACK_MS) }
}

/// A draft is never the target, because a later build may refuse its data. Only the build for tests of upgrades can be told otherwise.
fn target_level() -> u32 {
    let is_test = cfg!(feature = "next-level") && std::env::var_os("RAISE_TO_NEXT_LEVEL").is_some();
    if is_test { MAX_SUPPORTED_LEVEL } else { RELEASED_LEVEL }
}
