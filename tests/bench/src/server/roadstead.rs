//! Starts roadstead as a single process, with its default settings where possible.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::Result;
use tokio::process::Command;

use super::StartOptions;

/// The name of the mirror.
pub const MIRROR: &str = "upstream";

/// The settings of a mirror, whose definition is written into `directory`.
pub fn mirror_settings(directory: &Path, upstream: SocketAddr) -> Result<Vec<String>> {
    let file = std::path::absolute(directory.join("mirrors.yaml"))?;
    std::fs::write(&file, format!("mirrors: [{{name: {MIRROR}, from: ['http://{upstream}']}}]"))?;
    Ok(vec![format!("mirrors.file={}", file.display()), format!("mirrors.private={upstream}")])
}

pub fn command(start: &StartOptions) -> Result<Command> {
    let mut command = Command::new(&start.program);
    command.arg("serve").arg("--data").arg(&start.data).args(["--listen", &format!("127.0.0.1:{}", start.port)]);
    command.args(["--admin-listen", "127.0.0.1:0", "--set", "log.filter=error"]);
    let mut set = |key: &str, value: &str| {
        command.arg("--set").arg(format!("{key}={value}"));
    };
    if let Some(certificate) = &start.settings.certificate {
        set("tls.certificate", &certificate.path.to_string_lossy());
        set("tls.key", &certificate.key_path.to_string_lossy());
    }
    if let Some(s3) = &start.s3 {
        set("storage.kind", "s3");
        set("storage.s3.endpoint", &s3.endpoint);
        set("storage.s3.bucket", &s3.bucket);
        set("storage.s3.prefix", "roadstead");
        set("storage.s3.region", "us-east-1");
        set("storage.s3.path_style", "true");
        set("storage.s3.access_key_id", &s3.access_key);
        set("storage.s3.secret_access_key", &s3.secret_key);
    }
    if start.settings.needs_accounts {
        set("access.anonymous", "nothing");
    }
    if start.settings.reclaims {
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
