//! An HTTP/1.1 client with persistent connections, plain or over TLS, as clients of registries use it.

use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use bytes::{Bytes, BytesMut};
use http::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, HOST};
use http::{HeaderMap, Method, Request, Response, StatusCode};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::client::conn::http1::{Builder, SendRequest};
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use tokio::net::{TcpSocket, TcpStream};

use crate::tls::Records;

pub type Body = UnsyncBoxBody<Bytes, Infallible>;

/// The address of a server and its TLS settings.
#[derive(Clone, Debug)]
pub struct Endpoint {
    pub address: SocketAddr,
    pub tls: Option<Arc<rustls::ClientConfig>>,
}

pub struct Connection {
    host: String,
    /// The `Authorization` header of all requests.
    pub authorization: Option<String>,
    sender: SendRequest<Body>,
}

/// A response with its complete body.
#[derive(Debug)]
pub struct FullResponse {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl Endpoint {
    pub async fn connect(&self) -> Result<Connection> {
        let stream =
            TcpStream::connect(self.address).await.with_context(|| format!("could not connect to {}", self.address))?;
        self.handshake(stream).await
    }

    /// Connects from another address of the loopback interface.
    pub async fn connect_from(&self, source: Ipv4Addr) -> Result<Connection> {
        let socket = TcpSocket::new_v4()?;
        socket.bind((source, 0).into())?;
        let stream =
            socket.connect(self.address).await.with_context(|| format!("could not connect to {}", self.address))?;
        self.handshake(stream).await
    }

    async fn handshake(&self, stream: TcpStream) -> Result<Connection> {
        stream.set_nodelay(true)?;
        let mut builder = Builder::new();
        // Reads large bodies in large pieces.
        builder.max_buf_size(1 << 20);
        let sender = match &self.tls {
            None => {
                let (sender, driver) = builder.handshake(TokioIo::new(stream)).await?;
                tokio::spawn(driver);
                sender
            }
            Some(config) => {
                let connector = tokio_rustls::TlsConnector::from(Arc::clone(config));
                let name = ServerName::IpAddress(self.address.ip().into());
                let (stream, session) =
                    connector.connect(name, stream).await.context("TLS handshake failed")?.into_inner();
                let records = Records::new(stream, session.dangerous_extract_secrets()?)?;
                let (sender, driver) = builder.handshake(TokioIo::new(records)).await?;
                tokio::spawn(driver);
                sender
            }
        };
        Ok(Connection { host: self.address.to_string(), authorization: None, sender })
    }

    pub async fn connect_many(&self, count: usize) -> Result<Vec<Connection>> {
        let mut all = Vec::with_capacity(count);
        for _ in 0..count {
            all.push(self.connect().await?);
        }
        Ok(all)
    }
}

/// The parts of a request that differ between calls. The path includes the query.
#[derive(Debug)]
pub struct RequestSpec<'a> {
    pub method: Method,
    pub path: &'a str,
    pub content_type: Option<&'a str>,
    pub accept: Option<&'a str>,
    pub content_range: Option<String>,
    pub range: Option<String>,
}

impl<'a> RequestSpec<'a> {
    pub const fn new(method: Method, path: &'a str) -> Self {
        Self { method, path, content_type: None, accept: None, content_range: None, range: None }
    }

    pub const fn get(path: &'a str) -> Self {
        Self::new(Method::GET, path)
    }
}

impl Connection {
    /// Sends a request with a body of `length` bytes.
    pub async fn send(&mut self, spec: RequestSpec<'_>, length: u64, body: Body) -> Result<Response<Incoming>> {
        let mut request = Request::builder().method(spec.method).uri(spec.path).header(HOST, &self.host);
        request = request.header(CONTENT_LENGTH, length);
        if let Some(text) = &self.authorization {
            request = request.header(AUTHORIZATION, text);
        }
        if let Some(text) = spec.content_type {
            request = request.header(CONTENT_TYPE, text);
        }
        if let Some(text) = spec.accept {
            request = request.header("accept", text);
        }
        if let Some(text) = &spec.content_range {
            request = request.header("content-range", text);
        }
        if let Some(text) = &spec.range {
            request = request.header("range", text);
        }
        self.sender.ready().await?;
        Ok(self.sender.send_request(request.body(body)?).await?)
    }

    /// Sends a request with a short body and reads the complete response.
    pub async fn call(&mut self, spec: RequestSpec<'_>, body: Bytes) -> Result<FullResponse> {
        let response = self.send(spec, body.len() as u64, full_body(body)).await?;
        read_response(response).await
    }

    pub async fn get(&mut self, path: &str) -> Result<FullResponse> {
        self.call(RequestSpec::get(path), Bytes::new()).await
    }
}

pub fn full_body(bytes: Bytes) -> Body {
    Full::new(bytes).boxed_unsync()
}

pub fn stream_body(pieces: impl Iterator<Item = Bytes> + Send + 'static) -> Body {
    let frames = pieces.map(|piece| Ok::<_, Infallible>(Frame::data(piece)));
    StreamBody::new(futures::stream::iter(frames)).boxed_unsync()
}

pub async fn read_response(response: Response<Incoming>) -> Result<FullResponse> {
    let (parts, mut body) = response.into_parts();
    let mut whole = BytesMut::new();
    let mut first: Option<Bytes> = None;
    while let Some(frame) = body.frame().await {
        let Ok(data) = frame?.into_data() else { continue };
        // Most bodies arrive in one piece, which is not copied.
        if whole.is_empty() && first.is_none() {
            first = Some(data);
        } else {
            if let Some(first) = first.take() {
                whole.extend_from_slice(&first);
            }
            whole.extend_from_slice(&data);
        }
    }
    let body = first.unwrap_or_else(|| whole.freeze());
    Ok(FullResponse { status: parts.status, headers: parts.headers, body })
}

impl FullResponse {
    pub fn expect(self, status: StatusCode) -> Result<Self> {
        ensure!(
            self.status == status,
            "got {} instead of {status}: {}",
            self.status,
            String::from_utf8_lossy(&self.body)
        );
        Ok(self)
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// The `Location` header: path and query, without the host.
    pub fn location(&self) -> Result<String> {
        Ok(path_of(self.header("location").context("the response has no Location header")?))
    }
}

/// The path and query of a URL.
pub fn path_of(address: &str) -> String {
    match address.split_once("://") {
        Some((_, rest)) => rest.find('/').map_or("/", |at| &rest[at..]).to_owned(),
        None => address.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_location_keeps_its_encoded_query() {
        assert_eq!(
            path_of("http://127.0.0.1:5/v2/a/blobs/uploads/x?_state=a%2Fb"),
            "/v2/a/blobs/uploads/x?_state=a%2Fb"
        );
        assert_eq!(path_of("/v2/a?x=1"), "/v2/a?x=1");
    }
}
