//! The credentials of upstreams, from files in the format of Docker's `config.json`. They are never stored in the index. The files are read
//! again after a second, so a new password needs no restart.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use serde::Deserialize;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::credential_helper;
use roadstead_config::input::text;
use roadstead_protocol::mirror::{DOCKER_HUB, DOCKER_HUB_ALIASES};

const FILE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long the answer of a helper is used, unless the upstream refuses it. The shortest tokens of clouds are valid for an hour.
const HELPER_ANSWER_TTL: Duration = Duration::from_mins(5);
/// The name under which Docker stores the login of Docker Hub.
const DOCKER_HUB_SERVER: &str = "https://index.docker.io/v1/";

#[derive(Clone, PartialEq, Eq)]
pub enum Credential {
    Password {
        user: String,
        secret: String,
    },
    /// An OAuth 2 refresh token for the token service.
    IdentityToken(String),
    /// A bearer token for the registry itself.
    RegistryToken(String),
}

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Credential")
    }
}

/// What a file says about a host.
#[derive(Clone, Debug, PartialEq, Eq)]
enum FileEntry {
    Credential(Credential),
    Helper(String),
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct DockerConfig {
    auths: Option<BTreeMap<String, Auth>>,
    cred_helpers: Option<BTreeMap<String, String>>,
    creds_store: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Auth {
    #[serde(rename = "auth")]
    encoded: Option<String>,
    username: Option<String>,
    password: Option<String>,
    identitytoken: Option<String>,
    registrytoken: Option<String>,
}

/// The host in a key of the file, which may have a scheme and a path.
fn host_of(key: &str) -> String {
    let rest = key.trim().split_once("://").map_or(key.trim(), |(_, rest)| rest);
    let host = rest.split('/').next().unwrap_or_default().trim_end_matches(":443").to_ascii_lowercase();
    if DOCKER_HUB_ALIASES.contains(&host.as_str()) { DOCKER_HUB.to_owned() } else { host }
}

/// The value for a host. Of several keys, the one that `docker login` writes counts, or else the shortest: the others have a path.
fn for_host<'m, T>(map: Option<&'m BTreeMap<String, T>>, host: &str) -> Option<&'m T> {
    let matching = map?.iter().filter(|(key, _)| host_of(key) == host);
    matching.min_by_key(|(key, _)| (*key != DOCKER_HUB_SERVER, key.len())).map(|(_, value)| value)
}

impl Auth {
    fn credential(&self) -> Result<Option<Credential>, String> {
        let given = |field: &Option<String>| field.clone().filter(|text| !text.is_empty());
        if let Some(token) = given(&self.registrytoken) {
            return Ok(Some(Credential::RegistryToken(token)));
        }
        if let Some(token) = given(&self.identitytoken) {
            return Ok(Some(Credential::IdentityToken(token)));
        }
        let Some(mut encoded) = given(&self.encoded) else {
            let pair = given(&self.username).zip(given(&self.password));
            return Ok(pair.map(|(user, secret)| Credential::Password { user, secret }));
        };
        // `echo user:password | base64` adds a line end, and wraps long lines.
        encoded.retain(|character| !character.is_whitespace() && character != '=');
        let decoded = STANDARD_NO_PAD.decode(encoded).ok().and_then(|bytes| String::from_utf8(bytes).ok());
        match decoded.as_deref().and_then(|pair| pair.trim_end_matches(['\r', '\n']).split_once(':')) {
            Some((user, secret)) => Ok(Some(Credential::Password { user: user.to_owned(), secret: secret.to_owned() })),
            None => Err("`auth` is not user:password in base64".into()),
        }
    }
}

/// Finds a host in the text of a file. Errors never quote the text.
fn find_in(text: &str, host: &str) -> Result<Option<FileEntry>, String> {
    if text.trim().is_empty() {
        return Ok(None);
    }
    let config: DockerConfig = serde_json::from_str(text).map_err(|error| {
        format!(
            "it is not JSON in the format of Docker's config.json: see line {}, column {}",
            error.line(),
            error.column()
        )
    })?;
    let host = host_of(host);
    let helper = |name: Option<&String>| name.filter(|name| !name.is_empty()).cloned().map(FileEntry::Helper);
    if let Some(helper) = helper(for_host(config.cred_helpers.as_ref(), &host)) {
        return Ok(Some(helper));
    }
    let credential = for_host(config.auths.as_ref(), &host).map(Auth::credential).transpose()?.flatten();
    Ok(credential.map(FileEntry::Credential).or_else(|| helper(config.creds_store.as_ref())))
}

/// The files in `mirrors.credentials`. Cheap to clone.
#[derive(Clone, Debug)]
pub struct CredentialFiles(Arc<[PathBuf]>);

impl CredentialFiles {
    pub fn new(paths: &[String]) -> Self {
        Self(paths.iter().map(PathBuf::from).collect())
    }

    /// Checks that all files can be read.
    pub fn check(&self) -> Result<(), String> {
        self.0.iter().try_for_each(|path| Self::find_in_file(path, "").map(drop))
    }

    fn find_in_file(path: &Path, host: &str) -> Result<Option<FileEntry>, String> {
        let text = text::read(path).map_err(|error| format!("{:#}", anyhow::Error::from(error)))?;
        find_in(&text, host).map_err(|why| format!("could not use {}: {why}", text::shown_path(path).display()))
    }

    /// The entry of the first file that has one. Blocks on the disk.
    fn find(&self, host: &str) -> Result<Option<FileEntry>, String> {
        self.0.iter().find_map(|path| Self::find_in_file(path, host).transpose()).transpose()
    }
}

/// The current credential of one upstream.
#[derive(Debug)]
pub struct Account {
    files: CredentialFiles,
    host: String,
    cached: Mutex<Option<CachedCredential>>,
}

#[derive(Debug)]
struct CachedCredential {
    credential: Result<Option<Credential>, String>,
    entry: Option<FileEntry>,
    read: Instant,
    /// When a helper must run again.
    expires: Instant,
}

impl Account {
    pub const fn new(files: CredentialFiles, host: String) -> Self {
        Self { files, host, cached: Mutex::const_new(None) }
    }

    pub async fn credential(&self) -> Result<Option<Credential>, String> {
        if self.files.0.is_empty() {
            return Ok(None);
        }
        let mut cached = self.cached.lock().await;
        if let Some(cached) = cached.as_ref().filter(|cached| cached.read.elapsed() < FILE_CHECK_INTERVAL) {
            return cached.credential.clone();
        }
        let (files, host) = (self.files.clone(), self.host.clone());
        let entry = tokio::task::spawn_blocking(move || files.find(&host)).await.map_err(|error| error.to_string())?;
        let is_current = |cached: &CachedCredential| {
            entry.as_ref() == Ok(&cached.entry) && cached.credential.is_ok() && cached.expires > Instant::now()
        };
        let (credential, expires) = match (cached.take().filter(is_current), entry.clone()) {
            (Some(cached), _) => (cached.credential, cached.expires),
            (None, entry) => (self.resolve(entry).await, Instant::now() + HELPER_ANSWER_TTL),
        };
        let entry = entry.ok().flatten();
        *cached = Some(CachedCredential { credential: credential.clone(), entry, read: Instant::now(), expires });
        credential
    }

    async fn resolve(&self, entry: Result<Option<FileEntry>, String>) -> Result<Option<Credential>, String> {
        match entry? {
            None => Ok(None),
            Some(FileEntry::Credential(credential)) => Ok(Some(credential)),
            Some(FileEntry::Helper(helper)) => {
                let server = if host_of(&self.host) == DOCKER_HUB { DOCKER_HUB_SERVER } else { &self.host };
                credential_helper::run(&helper, server).await
            }
        }
    }

    /// Reads the file and runs the helper again at the next use, because the upstream has refused the credential.
    pub async fn invalidate(&self) {
        *self.cached.lock().await = None;
    }
}
