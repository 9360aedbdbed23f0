//! The record of the last restore that `restore --once` has made in a data directory.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;

use roadstead_index::archive::restore::FoundBackup;
use roadstead_index::atomic_file::write_atomically;

pub(super) struct LastRestore {
    file: PathBuf,
    /// What identifies the restore.
    lines: Vec<String>,
}

impl LastRestore {
    pub fn new(data: &Path, id: Option<&str>) -> Self {
        let lines = id.map(|id| format!("id {id}")).into_iter().collect();
        Self { file: data.join("restored-backup"), lines }
    }

    /// Adds the name of the backup, and the ids of its snapshots: a later backup may get the same name. An expired one has none.
    pub fn add_backup(&mut self, name: &str, backups: &[FoundBackup]) {
        let ids = backups.iter().filter(|backup| backup.name == name).map(|backup| backup.snapshot.name.id.clone());
        self.lines.push(name.to_owned());
        self.lines.extend(ids);
    }

    pub fn is_recorded(&self) -> anyhow::Result<bool> {
        let recorded = match fs::read_to_string(&self.file) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(false),
            read => read.with_context(|| format!("could not read {}", self.file.display()))?,
        };
        Ok(self.lines.iter().all(|line| recorded.lines().any(|found| found == line)))
    }

    /// The record is durable before the registry accepts pushes, which a second restore would lose.
    pub fn record(&self) -> anyhow::Result<()> {
        write_atomically(&self.file, (self.lines.join("\n") + "\n").as_bytes())
            .with_context(|| format!("restored, but could not write {}", self.file.display()))
    }
}
