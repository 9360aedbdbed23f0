//! The directory of a volume, and small files that must be complete after any crash, such as the identity of a volume.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::Path;

use serde::de::DeserializeOwned;

/// Creates a directory that only its owner can read, or restricts an existing one: it holds password hashes and keys.
pub fn create_private_dir(directory: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    if fs::metadata(directory)?.permissions().mode() & 0o077 != 0
        && let Err(error) = fs::set_permissions(directory, fs::Permissions::from_mode(0o700))
    {
        // The root of a volume may belong to another user.
        tracing::warn!(%error, directory = %directory.display(), "other users can read the index; set the mode to 0700");
    }
    Ok(())
}

/// Replaces the content of a file atomically and durably: after a crash it is either the old or the new one.
pub fn write_atomically(file: &Path, content: &[u8]) -> io::Result<()> {
    let temporary = file.with_extension("new");
    let mut new = File::create(&temporary)?;
    new.write_all(content)?;
    new.sync_all()?;
    fs::rename(&temporary, file)?;
    match file.parent() {
        Some(directory) => File::open(directory)?.sync_all(),
        None => Ok(()),
    }
}

/// Reads a file of JSON; `None` when there is no such file.
pub fn read_json<T: DeserializeOwned>(file: &Path) -> io::Result<Option<T>> {
    match fs::read(file) {
        Ok(text) => Ok(Some(serde_json::from_slice(&text)?)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn only_the_owner_can_read_the_directory_of_an_index() {
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        let directory = tempfile::tempdir().unwrap();
        let (made, found) = (directory.path().join("a/made"), directory.path().join("found"));
        fs::create_dir(&found).unwrap();
        fs::set_permissions(&found, fs::Permissions::from_mode(0o755)).unwrap();
        for index in [made, found] {
            create_private_dir(&index).unwrap();
            assert_eq!(mode(&index), 0o700);
        }
    }
}
