//! Starts roadstead as a single process, with its default settings where possible.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::Result;
use tokio::process::Command;

use super::StartOptions;
use crate::s3::S3;
use crate::tls::Certificate;

/// The name of the mirror.
pub const MIRROR: &str = "upstream";

/// The prefix of the objects in a bucket.
pub const BUCKET_PREFIX: &str = "roadstead";

/// The settings of a mirror, whose definition is written into `directory`.
pub fn mirror_settings(directory: &Path, upstream: SocketAddr) -> Result<Vec<String>> {
    let file = std::path::absolute(directory.join("mirrors.yaml"))?;
    std::fs::write(&file, format!("mirrors: [{{name: {MIRROR}, from: ['http://{upstream}']}}]"))?;
    Ok(vec![format!("mirrors.file={}", file.display()), format!("mirrors.private={upstream}")])
}

/// The settings for TLS and for a bucket.
pub fn roadstead_settings(certificate: Option<&Certificate>, bucket: Option<&S3>) -> Vec<String> {
    let tls = certificate.map(|Certificate { path, key_path, .. }| {
        [format!("tls.certificate={}", path.display()), format!("tls.key={}", key_path.display())]
    });
    let storage = bucket.map(|S3 { endpoint, bucket, access_key, secret_key }| {
        [
            "storage.kind=s3".to_owned(),
            format!("storage.s3.endpoint={endpoint}"),
            format!("storage.s3.bucket={bucket}"),
            format!("storage.s3.prefix={BUCKET_PREFIX}"),
            "storage.s3.region=us-east-1".to_owned(),
            "storage.s3.path_style=true".to_owned(),
            format!("storage.s3.access_key_id={access_key}"),
            format!("storage.s3.secret_access_key={secret_key}"),
        ]
    });
    tls.into_iter().flatten().chain(storage.into_iter().flatten()).collect()
}

pub fn command(start: &StartOptions) -> Result<Command> {
    let mut command = Command::new(&start.program);
    command.arg("serve").arg("--data").arg(&start.data).args(["--listen", &format!("127.0.0.1:{}", start.port)]);
    command.args(["--admin-listen", "127.0.0.1:0", "--set", "log.filter=error", "--set", "access.anonymous=delete"]);
    for setting in roadstead_settings(start.settings.certificate.as_ref(), start.s3.as_ref()) {
        command.args(["--set", &setting]);
    }
    command.args(start.settings.more.iter().flat_map(|setting| ["--set", setting]));
    let mut set = |key: &str, value: &str| {
        command.arg("--set").arg(format!("{key}={value}"));
    };
    if start.settings.needs_accounts {
        set("access.anonymous", "nothing");
    }
    if start.settings.replicates {
        set("mirrors.private", "127.0.0.1");
        set("mirrors.lease_seconds", "3");
    }
    if let Some(seconds) = start.settings.grace {
        set("reclaim.grace_seconds", &seconds.to_string());
    }
    if start.settings.reclaims {
        set("reclaim.undo_seconds", "0");
        set("reclaim.grace_seconds", "1");
        set("reclaim.reader_pause_seconds", "1");
        set("reclaim.interval_seconds", "1");
    }
    if let Some(upstream) = start.settings.upstream {
        for setting in mirror_settings(start.directory.path(), upstream)? {
            command.args(["--set", &setting]);
        }
    }
    Ok(command)
}
