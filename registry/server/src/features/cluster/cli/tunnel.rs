//! `roadstead index tunnel`: joins standard input and output to the socket for administrators.

use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::path::Path;

use anyhow::Context;

use roadstead_client::admin::socket_path;

const BUFFER_BYTES: usize = 64 << 10;

/// Ends when the registry closes the connection, which it does after the end of the input.
pub(super) fn run(data: &Path) -> anyhow::Result<()> {
    let path = socket_path(data);
    let socket = UnixStream::connect(&path).with_context(|| format!("could not connect to {}", path.display()))?;
    let sending = socket.try_clone()?;
    std::thread::spawn(move || {
        let _ = pass_on(io::stdin(), &sending);
        let _ = sending.shutdown(Shutdown::Both);
    });
    Ok(pass_on(&socket, io::stdout())?)
}

/// Unlike `io::copy`, it flushes each piece.
fn pass_on(mut from: impl Read, mut to: impl Write) -> io::Result<()> {
    let mut buffer = vec![0; BUFFER_BYTES];
    loop {
        let length = from.read(&mut buffer)?;
        if length == 0 {
            return Ok(());
        }
        to.write_all(&buffer[..length])?;
        to.flush()?;
    }
}
