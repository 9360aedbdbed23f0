//! TLS 1.3 records after the handshake (RFC 8446 §5), decrypted in place and copied once. rustls copies them more often, and the client
//! shares the CPUs with the server that it measures.

use std::io;
use std::ops::Range;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use anyhow::{Result, bail};
use aws_lc_rs::aead::{AES_128_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use rustls::{ConnectionTrafficSecrets, ExtractedSecrets};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// The header of a record: type, version and length.
type RecordHeader = [u8; 5];
/// The maximum content of a record, and its maximum overhead.
const MAX_RECORD_CONTENT: usize = 1 << 14;
const MAX_RECORD_OVERHEAD: usize = size_of::<RecordHeader>() + 256;
const BUFFER_SIZE: usize = 512 << 10;

const ALERT: u8 = 21;
const HANDSHAKE: u8 = 22;
const APPLICATION_DATA: u8 = 23;

/// A connection after the handshake, which rustls performs.
pub struct Records {
    socket: TcpStream,
    opening: Direction,
    sealing: Direction,
    /// Received bytes: `open` is decrypted, and `sealed` follows it.
    buffer: Box<[u8]>,
    open: Range<usize>,
    sealed: Range<usize>,
    /// Encrypted bytes to send. Those before `sent` have been sent.
    out: Vec<u8>,
    sent: usize,
}

impl Records {
    pub fn new(socket: TcpStream, secrets: ExtractedSecrets) -> Result<Self> {
        Ok(Self {
            socket,
            opening: Direction::new(secrets.rx)?,
            sealing: Direction::new(secrets.tx)?,
            buffer: vec![0; BUFFER_SIZE].into(),
            open: 0..0,
            sealed: 0..0,
            out: Vec::new(),
            sent: 0,
        })
    }

    /// Decrypts the next record if it has arrived completely.
    fn open_next(&mut self) -> io::Result<bool> {
        let Some((head, rest)) = self.buffer[self.sealed.clone()].split_first_chunk_mut() else { return Ok(false) };
        let length = usize::from(u16::from_be_bytes([head[3], head[4]]));
        let Some(record) = rest.get_mut(..length) else { return Ok(false) };
        let begin = self.sealed.start + head.len();
        self.sealed.start = begin + length;
        let opened = self.opening.open(*head, record)?;
        // The plaintext is the content, its type, and optional zeros as padding.
        let end = opened.iter().rposition(|byte| *byte != 0).unwrap_or_default();
        match opened.get(end) {
            Some(&APPLICATION_DATA) => self.open = begin..begin + end,
            Some(&HANDSHAKE) => {} // session tickets, which are not used
            Some(&ALERT) => return Err(io::ErrorKind::ConnectionAborted.into()),
            _ => return Err(io::ErrorKind::InvalidData.into()),
        }
        Ok(true)
    }

    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.sent < self.out.len() {
            self.sent += ready!(Pin::new(&mut self.socket).poll_write(cx, &self.out[self.sent..]))?;
        }
        self.out.clear();
        self.sent = 0;
        Poll::Ready(Ok(()))
    }
}

/// The keys and the record number of one direction.
struct Direction {
    key: LessSafeKey,
    iv: [u8; 12],
    next: u64,
}

impl Direction {
    fn new((next, secrets): (u64, ConnectionTrafficSecrets)) -> Result<Self> {
        let ConnectionTrafficSecrets::Aes128Gcm { key, iv } = secrets else {
            bail!("the server chose a cipher suite other than AES-128-GCM")
        };
        let key = LessSafeKey::new(UnboundKey::new(&AES_128_GCM, key.as_ref())?);
        Ok(Self { key, iv: iv.as_ref().try_into()?, next })
    }

    /// The nonce of the next record (RFC 8446 §5.3).
    fn nonce(&mut self) -> Nonce {
        let mut nonce = self.iv;
        nonce[4..].iter_mut().zip(self.next.to_be_bytes()).for_each(|(byte, number)| *byte ^= number);
        self.next += 1;
        Nonce::assume_unique_for_key(nonce)
    }

    fn open<'r>(&mut self, head: RecordHeader, record: &'r mut [u8]) -> io::Result<&'r mut [u8]> {
        let nonce = self.nonce();
        self.key.open_in_place(nonce, Aad::from(head), record).map_err(io::Error::other)
    }

    fn seal(&mut self, content: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
        let [high, low] = ((content.len() + 1 + AES_128_GCM.tag_len()) as u16).to_be_bytes();
        let head = [APPLICATION_DATA, 3, 3, high, low];
        out.extend_from_slice(&head);
        let begin = out.len();
        out.extend_from_slice(content);
        out.push(APPLICATION_DATA);
        let nonce = self.nonce();
        let tag = self.key.seal_in_place_separate_tag(nonce, Aad::from(head), &mut out[begin..]);
        out.extend_from_slice(tag.map_err(io::Error::other)?.as_ref());
        Ok(())
    }
}

impl AsyncRead for Records {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, to: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let it = &mut *self;
        let before = to.filled().len();
        loop {
            let count = it.open.len().min(to.remaining());
            to.put_slice(&it.buffer[it.open.start..][..count]);
            it.open.start += count;
            if to.remaining() == 0 {
                return Poll::Ready(Ok(()));
            }
            if it.open_next()? {
                continue;
            }
            if to.filled().len() > before {
                return Poll::Ready(Ok(()));
            }
            if it.sealed.is_empty() || it.buffer.len() - it.sealed.end < MAX_RECORD_CONTENT + MAX_RECORD_OVERHEAD {
                it.buffer.copy_within(it.sealed.clone(), 0);
                it.sealed = 0..it.sealed.len();
            }
            let mut free = ReadBuf::new(&mut it.buffer[it.sealed.end..]);
            ready!(Pin::new(&mut it.socket).poll_read(cx, &mut free))?;
            match free.filled().len() {
                0 => return Poll::Ready(Ok(())),
                count => it.sealed.end += count,
            }
        }
    }
}

impl AsyncWrite for Records {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let it = &mut *self;
        ready!(it.poll_send(cx))?;
        let now = &bytes[..bytes.len().min(BUFFER_SIZE)];
        now.chunks(MAX_RECORD_CONTENT).try_for_each(|content| it.sealing.seal(content, &mut it.out))?;
        // The next write or flush sends the rest.
        if let Poll::Ready(sent) = it.poll_send(cx) {
            sent?;
        }
        Poll::Ready(Ok(now.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_send(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send(cx))?;
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::pem::PemObject;
    use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
    use tokio::io::{AsyncReadExt, AsyncWriteExt, copy, split};
    use tokio::net::TcpListener;
    use tokio_rustls::{TlsAcceptor, TlsConnector};

    use super::*;
    use crate::tls::Certificate;

    #[tokio::test]
    async fn records_are_compatible_with_rustls() -> Result<()> {
        let directory = tempfile::tempdir()?;
        let certificate = Certificate::new(directory.path())?;
        let chain = vec![CertificateDer::from_pem_file(&certificate.path)?];
        let key = PrivateKeyDer::from_pem_file(&certificate.key_path)?;
        let server = rustls::ServerConfig::builder().with_no_client_auth().with_single_cert(chain, key)?;
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        tokio::spawn(async move {
            let stream = TlsAcceptor::from(std::sync::Arc::new(server)).accept(listener.accept().await?.0).await?;
            let (mut from, mut to) = split(stream);
            copy(&mut from, &mut to).await
        });
        let stream = TcpStream::connect(address).await?;
        let name = ServerName::IpAddress(address.ip().into());
        let (stream, session) = TlsConnector::from(certificate.client()).connect(name, stream).await?.into_inner();
        let (mut from, mut to) = split(Records::new(stream, session.dangerous_extract_secrets()?)?);
        // The sizes are not multiples of a record or a buffer.
        let content: Vec<u8> = (0..3_000_001_u32).map(|number| (number % 251) as u8).collect();
        let mut back = vec![0; content.len()];
        tokio::try_join!(
            async {
                for piece in content.chunks(70_001) {
                    to.write_all(piece).await?;
                }
                to.flush().await
            },
            from.read_exact(&mut back)
        )?;
        assert!(back == content, "the echoed bytes differ");
        to.shutdown().await?;
        Ok(())
    }
}
