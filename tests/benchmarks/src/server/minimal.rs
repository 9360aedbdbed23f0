//! The least that a push costs: a server that only receives, decrypts, hashes and writes a blob, past the page cache.
//!
//! It has one thread, serves one connection at a time, and copies each byte once after the kernel has. So it uses no HTTP library.

use std::fs::File;
use std::io::Write as _;
use std::net::Ipv4Addr;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use roadstead_sha256::Sha256;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection};
use sha2::Digest as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;

use super::StartOptions;
use crate::tls::Records;

/// The first argument with which the benchmark runs itself as this server.
pub const VERB: &str = "minimal-server";
/// `O_DIRECT` needs buffers and lengths that are multiples of this: <https://man7.org/linux/man-pages/man2/open.2.html>.
const ALIGNMENT: usize = 4096;
const WRITE_BYTES: usize = 1 << 20;

pub(super) fn command(start: &StartOptions) -> Result<Command> {
    let certificate = start.settings.certificate.as_ref().context("the minimal server needs TLS")?;
    let mut command = Command::new(&start.program);
    command.arg(VERB).arg(start.port.to_string()).args([&start.data, &certificate.path, &certificate.key_path]);
    Ok(command)
}

/// Serves until the process is killed.
pub async fn serve(arguments: &[String]) -> Result<()> {
    let [port, directory, certificate, key] = arguments else { bail!("usage: {VERB} PORT DIRECTORY CERTIFICATE KEY") };
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = ServerConfig::builder_with_provider(provider).with_protocol_versions(&[&rustls::version::TLS13])?;
    let chain = vec![CertificateDer::from_pem_file(certificate)?];
    let mut config = builder.with_no_client_auth().with_single_cert(chain, PrivateKeyDer::from_pem_file(key)?)?;
    config.enable_secret_extraction = true; // needed by `Records`
    let config = Arc::new(config);

    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port.parse()?)).await?;
    loop {
        let (socket, _) = listener.accept().await?;
        let Err(error) = serve_connection(socket, Arc::clone(&config), Path::new(directory)).await;
        println!("the connection has ended: {error:#}");
    }
}

async fn serve_connection(
    socket: TcpStream,
    config: Arc<ServerConfig>,
    directory: &Path,
) -> Result<std::convert::Infallible> {
    let mut stream = handshake(socket, config).await?;
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            head.push(stream.read_u8().await?.into());
        }

        let status = if let Some(rest) = head.strip_prefix("PUT /upload?digest=sha256:") {
            let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
            let length = length.context("the request has no length")?.parse()?;
            let digest = store(&mut stream, length, directory).await?;
            if rest.starts_with(&format!("{digest} ")) { "201 Created" } else { "400 Bad Request" }
        } else if head.starts_with("POST ") {
            "202 Accepted"
        } else {
            "200 OK"
        };
        stream
            .write_all(format!("HTTP/1.1 {status}\r\nlocation: /upload\r\ncontent-length: 0\r\n\r\n").as_bytes())
            .await?;
        stream.flush().await?;
    }
}

/// Gives rustls one record at a time, so that it reads nothing of the first request.
async fn handshake(mut socket: TcpStream, config: Arc<ServerConfig>) -> Result<Records> {
    socket.set_nodelay(true)?;
    let mut session = ServerConnection::new(config)?;
    while session.is_handshaking() {
        let mut header = [0; 5];
        socket.read_exact(&mut header).await?;
        let mut content = vec![0; usize::from(u16::from_be_bytes([header[3], header[4]]))];
        socket.read_exact(&mut content).await?;

        let record = [&header[..], &content].concat();
        let mut unread = record.as_slice();
        while !unread.is_empty() {
            session.read_tls(&mut unread)?;
            session.process_new_packets()?;
        }

        let mut answer = Vec::new();
        while session.wants_write() {
            session.write_tls(&mut answer)?;
        }
        socket.write_all(&answer).await?;
    }
    Records::new(socket, session.dangerous_extract_secrets()?)
}

/// Writes and syncs a file whose name is the SHA-256 of its bytes, and returns that name.
async fn store(stream: &mut Records, length: usize, directory: &Path) -> Result<String> {
    let unfinished = directory.join("upload");
    let direct = rustix::fs::OFlags::DIRECT.bits().cast_signed();
    let mut file = File::options().write(true).create(true).truncate(true).custom_flags(direct).open(&unfinished)?;
    let mut memory = vec![0; WRITE_BYTES + ALIGNMENT];
    let start = memory.as_ptr().align_offset(ALIGNMENT);
    let buffer = &mut memory[start..start + WRITE_BYTES];

    let mut hasher = Sha256::new();
    for at in (0..length).step_by(WRITE_BYTES) {
        let count = WRITE_BYTES.min(length - at);
        stream.read_exact(&mut buffer[..count]).await?;
        hasher.update(&buffer[..count]);
        file.write_all(&buffer[..count.next_multiple_of(ALIGNMENT)])?;
    }

    file.set_len(length as u64)?;
    file.sync_data()?;
    let name = hex::encode(hasher.finalize());
    std::fs::rename(unfinished, directory.join(&name))?;
    Ok(name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::content::Content;
    use crate::http::Endpoint;
    use crate::process::free_port;
    use crate::tls::Certificate;

    #[tokio::test]
    async fn the_minimal_server_stores_all_bytes_and_checks_their_digest() -> Result<()> {
        // The temporary directory may be on a file system without `O_DIRECT`.
        let directory = tempfile::tempdir_in(std::env::current_exe()?.parent().context("no directory")?)?;
        let certificate = Certificate::new(directory.path())?;
        let port = free_port()?;
        let paths = [directory.path(), &certificate.path, &certificate.key_path].map(|path| path.display().to_string());
        let arguments = [&[port.to_string()][..], &paths].concat();

        let content = Content::unique(2 * WRITE_BYTES as u64 + 5);
        let client = async {
            let endpoint = Endpoint { address: (Ipv4Addr::LOCALHOST, port).into(), tls: Some(certificate.client()) };
            let mut connection = endpoint.connect().await?;
            connection.push("app", content, &content.digest()).await?;
            assert!(connection.push("app", Content::unique(10), &content.digest()).await.is_err());
            anyhow::Ok(())
        };
        // The server is polled first, so it listens before the client connects.
        tokio::select! { biased; ended = serve(&arguments) => ended?, pushed = client => pushed? }

        let stored = std::fs::read(directory.path().join(content.digest().trim_start_matches("sha256:")))?;
        assert!(stored.len() as u64 == content.size && content.is_at(0, &stored));
        Ok(())
    }
}
