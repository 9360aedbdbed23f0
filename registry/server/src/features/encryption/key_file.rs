//! Reads and creates `access.encryption_key_file`. A file that exists is never written to.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, fchown};
use std::path::Path;

use anyhow::Context as _;
use base64::prelude::{BASE64_STANDARD, Engine};

use roadstead_config::input::text::decode_lossy;
use roadstead_config::{Config, EncryptionKeys};
use roadstead_types::random;

/// Adds the key of the file to the configuration, if the file exists.
pub(crate) fn load(config: &mut Config) -> anyhow::Result<()> {
    let path = config.encryption_key_file();
    let bytes = match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        read => read.with_context(|| format!("could not read {} (access.encryption_key_file)", path.display()))?,
    };

    let key = EncryptionKeys::decode_key(decode_lossy(&bytes).trim()).with_context(|| {
        format!(
            "could not read {} (access.encryption_key_file): it is not 32 bytes in base64; put your copy of the key there. If there \
             is none, delete the file: webhooks then need their secrets again",
            path.display()
        )
    })?;
    config.access.encryption_keys.set_file_key(key);
    Ok(())
}

/// Like [`load`], but creates a missing file first.
pub(crate) fn load_or_create(config: &mut Config) -> anyhow::Result<()> {
    load(config)?;
    if config.access.encryption_keys.of_file().is_some() {
        return Ok(());
    }

    let path = config.encryption_key_file();
    create(&path).with_context(|| format!("could not create {} (access.encryption_key_file)", path.display()))?;
    tracing::info!(file = %path.display(), "created the key that encrypts secrets; keep a copy apart from the store");
    load(config)
}

/// Creates a file with a new key. Fails if it exists.
pub(crate) fn create(path: &Path) -> anyhow::Result<()> {
    let path = std::path::absolute(path)?;
    let directory = path.parent().context("it is a directory")?;
    // Only its owner can read a temporary file.
    let mut file = tempfile::NamedTempFile::new_in(directory)?;
    writeln!(file, "{}", BASE64_STANDARD.encode(random::bytes::<32>()?))?;

    // The user of the registry must be able to read what a command under sudo has created. Other users cannot give a file away.
    let _ = fchown(file.as_file(), Some(fs::metadata(directory)?.uid()), None);

    file.as_file().sync_all()?;
    file.persist_noclobber(&path)?;
    Ok(File::open(directory)?.sync_all()?)
}
