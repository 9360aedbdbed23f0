//! Answers the requests of the fake upstream.

use std::io::{self, Write};
use std::time::Duration;

use base64::Engine as _;
use bytes::Bytes;
use futures::stream;
use http::request::Parts;
use http::response::Builder;
use http::{Method, Request, Response};
use http_body::Frame;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::Incoming;
use serde_json::{Value, json};

use super::{Login, SeenRequest, Shared, State};
use crate::support::{OCI_INDEX, descriptor_of, digest_of};

type Reply = Response<UnsyncBoxBody<Bytes, io::Error>>;

const CHUNK_BYTES: usize = 32 << 10;
const TAGS_PER_PAGE: usize = 2;
const POLL: Duration = Duration::from_millis(5);

fn full(builder: Builder, body: impl Into<Bytes>) -> Reply {
    builder.body(Full::new(body.into()).map_err(|never| match never {}).boxed_unsync()).unwrap()
}

fn status(status: u16) -> Builder {
    Response::builder().status(status)
}

fn missing(code: &str) -> Reply {
    let builder = status(404).header("docker-distribution-api-version", "registry/2.0");
    full(builder.header("content-type", "application/json"), json!({ "errors": [{ "code": code }] }).to_string())
}

fn header(request: &Parts, name: &str) -> Option<String> {
    request.headers.get(name).map(|value| value.to_str().unwrap().to_owned())
}

fn parameter(form: &[u8], name: &str) -> Option<String> {
    form_urlencoded::parse(form).find(|(key, _)| key == name).map(|(_, value)| value.into_owned())
}

pub async fn handle(shared: Shared, is_elsewhere: bool, request: Request<Incoming>) -> io::Result<Reply> {
    let (request, body) = request.into_parts();
    let body = body.collect().await.map_err(io::Error::other)?.to_bytes();
    let (line, authorization) = (format!("{} {}", request.method, request.uri), header(&request, "authorization"));
    let described = format!("{line} {}", authorization.as_deref().unwrap_or_default());
    shared.lock().unwrap().requests.push(SeenRequest {
        line,
        authorization,
        range: header(&request, "range"),
        is_elsewhere,
    });
    let is_silent =
        |habits: &super::Habits| habits.is_silent || habits.silent_at.is_some_and(|part| described.contains(part));
    while is_silent(&shared.lock().unwrap().habits) {
        tokio::time::sleep(POLL).await;
    }
    let mut state = shared.lock().unwrap();
    if let Some(code) = state.habits.status {
        return Ok(full(status(code), "<html>sorry</html>"));
    }
    let mut answers = state.habits.answers.iter_mut();
    if let Some(fixed) =
        answers.find(|fixed| fixed.times > 0 && fixed.words.split(' ').all(|word| described.contains(word)))
    {
        fixed.times -= 1;
        let builder =
            fixed.headers.iter().fold(status(fixed.status), |builder, (name, value)| builder.header(*name, value));
        return Ok(full(builder, fixed.body.clone()));
    }
    let path = request.uri.path();
    if path == "/token" {
        return Ok(state.token(&request, &body));
    }
    let rest = path.strip_prefix("/v2/").unwrap_or_default();
    if rest == "_catalog" {
        return Ok(state.catalog(&request));
    }
    let mut parts = rest.rsplitn(3, '/');
    let [reference, kind, repository] = [(); 3].map(|()| parts.next().unwrap_or_default());
    if !is_elsewhere {
        if let Some(refusal) = state.check_login(&request, repository) {
            return Ok(refusal);
        }
        if let Some(origin) = state.habits.redirect.as_ref().filter(|_| matches!(kind, "manifests" | "blobs")) {
            return Ok(full(status(307).header("location", format!("{origin}{path}?signature=secret")), ""));
        }
    }
    let key = (repository.to_owned(), reference.to_owned());
    Ok(match kind {
        "" => full(status(200), "{}"),
        "manifests" => state.manifest(&request, &key),
        "blobs" => state.blob(&shared, &request, &key),
        "tags" => state.tags(&request, repository),
        "referrers" if state.habits.has_referrers_api => state.referrers(&key),
        _ => full(status(404), "<html>not found</html>"),
    })
}

impl State {
    fn has_password(&self, request: &Parts) -> Option<bool> {
        let pair = base64::engine::general_purpose::STANDARD.encode(format!("mirror:{}", self.habits.password));
        header(request, "authorization").map(|value| value == format!("Basic {pair}"))
    }

    fn token(&self, request: &Parts, body: &[u8]) -> Reply {
        let (form, is_known) = if request.method == Method::POST {
            (body, Some(parameter(body, "refresh_token").as_ref() == Some(&self.habits.password)))
        } else {
            (request.uri.query().unwrap_or_default().as_bytes(), self.has_password(request))
        };
        if is_known == Some(false) || parameter(form, "service").as_deref() != Some("fake") {
            return full(status(401), "");
        }
        let (who, scope) =
            (if is_known.is_some() { "account" } else { "anonymous" }, parameter(form, "scope").unwrap_or_default());
        full(
            status(200),
            json!({ "access_token": format!("{who}.{}.{scope}", self.habits.token_generation) }).to_string(),
        )
    }

    fn check_login(&self, request: &Parts, repository: &str) -> Option<Reply> {
        let habits = &self.habits;
        let challenge = match habits.login {
            Login::None => return None,
            Login::Basic => match self.has_password(request) {
                Some(true) => return None,
                Some(false) => return Some(full(status(403), "")),
                None => "Basic realm=\"fake\"".to_owned(),
            },
            Login::Bearer => {
                let is = |who: &str| {
                    let token = format!("Bearer {who}.{}.repository:{repository}:pull", habits.token_generation);
                    header(request, "authorization") == Some(token)
                };
                if is("account") || (is("anonymous") && !habits.private.contains(repository)) {
                    return None;
                }
                let realm = habits.realm.clone().unwrap_or_else(|| format!("http://{}", self.host));
                format!("Bearer realm=\"{realm}/token\",service=\"fake\"")
            }
        };
        let is_hidden = habits.hides_challenge && !repository.is_empty();
        Some(full(if is_hidden { status(401) } else { status(401).header("www-authenticate", challenge) }, ""))
    }

    fn manifest(&mut self, request: &Parts, key: &(String, String)) -> Reply {
        let accept = header(request, "accept").unwrap_or_default();
        let is_accepted = |manifest: &&Value| accept.contains(manifest["mediaType"].as_str().unwrap_or_default());
        let Some(manifest) = self.manifests.get(key).filter(is_accepted) else { return missing("MANIFEST_UNKNOWN") };
        let mut builder =
            status(200).header("content-type", manifest["mediaType"].as_str().unwrap_or("application/json"));
        if let Some(left) = &mut self.habits.pulls_left {
            if request.method == Method::GET {
                let Some(fewer) = left.checked_sub(1) else {
                    let refusal = status(429).header("retry-after", "300").header("ratelimit-limit", "100;w=21600");
                    return full(refusal.header("ratelimit-remaining", "0;w=21600"), "");
                };
                *left = fewer;
            }
            builder = builder
                .header("ratelimit-limit", "100;w=21600")
                .header("ratelimit-remaining", format!("{left};w=21600"));
        }
        if !self.habits.omits_digest {
            builder = builder.header("docker-content-digest", digest_of(manifest).to_string());
        }
        let mut bytes = serde_json::to_vec(manifest).unwrap();
        if self.habits.corrupts {
            bytes.push(b' ');
        }
        if self.habits.compresses_manifests {
            let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
            encoder.write_all(&bytes).unwrap();
            (bytes, builder) = (encoder.finish().unwrap(), builder.header("content-encoding", "gzip"));
        }
        full(builder, bytes)
    }

    fn blob(&self, shared: &Shared, request: &Parts, key: &(String, String)) -> Reply {
        let Some(mut bytes) = self.blobs.get(key).cloned() else { return missing("BLOB_UNKNOWN") };
        if self.habits.corrupts {
            bytes = [&[!bytes[0]], &bytes[1..]].concat().into();
        }
        let (mut builder, mut range) = (status(200), 0..bytes.len());
        if let Some(text) = header(request, "range").filter(|_| !self.habits.ignores_range) {
            let (start, end) = text.strip_prefix("bytes=").unwrap().split_once('-').unwrap();
            range = start.parse().unwrap()..end.parse::<usize>().map_or(bytes.len(), |last| last + 1);
            builder =
                status(206).header("content-range", format!("bytes {}-{}/{}", range.start, range.end - 1, bytes.len()));
        }
        if !self.habits.omits_length {
            builder = builder.header("content-length", range.len());
        }
        let start = range.start;
        let chunks = stream::unfold((shared.clone(), bytes, range), move |(shared, bytes, mut range)| async move {
            let habits = || shared.lock().unwrap().habits.clone();
            if range.is_empty() {
                return None;
            }
            while habits().holds_at.is_some_and(|offset| range.start >= offset) {
                tokio::time::sleep(POLL).await;
            }
            if habits().breaks_after.is_some_and(|length| range.start - start >= length) {
                // So that what was sent arrives before the connection is closed.
                tokio::time::sleep(POLL * 4).await;
                return Some((Err(io::Error::other("broken")), (shared, bytes, 0..0)));
            }
            let chunk = bytes.slice(range.start..range.end.min(range.start + CHUNK_BYTES));
            if let Some(rate) = habits().rate {
                tokio::time::sleep(Duration::from_secs_f64(chunk.len() as f64 / rate as f64)).await;
            }
            range.start += chunk.len();
            shared.lock().unwrap().blob_bytes_sent += chunk.len();
            Some((Ok(Frame::data(chunk)), (shared, bytes, range)))
        });
        builder.body(StreamBody::new(chunks).boxed_unsync()).unwrap()
    }

    /// It wants the password and no token, as Harbor does. A page ends early and without a link, as that of distribution on S3 can.
    fn catalog(&self, request: &Parts) -> Reply {
        if self.habits.login != Login::None && self.has_password(request) != Some(true) {
            return full(status(401).header("www-authenticate", "Basic realm=\"fake\""), "");
        }
        let last = parameter(request.uri.query().unwrap_or_default().as_bytes(), "last").unwrap_or_default();
        let mut names: Vec<_> = self.manifests.keys().map(|(name, _)| name).filter(|name| **name > last).collect();
        names.dedup();
        names.truncate(2);
        full(status(200), json!({ "repositories": names }).to_string())
    }

    fn tags(&self, request: &Parts, repository: &str) -> Reply {
        let last = parameter(request.uri.query().unwrap_or_default().as_bytes(), "last").unwrap_or_default();
        let references = self.manifests.keys().filter(|(name, _)| name == repository).map(|(_, reference)| reference);
        if references.clone().next().is_none() {
            return missing("NAME_UNKNOWN");
        }
        let mut tags: Vec<_> = references.filter(|tag| !tag.contains(':') && **tag > last).collect();
        let mut builder = status(200);
        if tags.len() > TAGS_PER_PAGE {
            tags.truncate(TAGS_PER_PAGE);
            builder = builder.header("link", format!("<list?last={}>; rel=\"next\"", tags[TAGS_PER_PAGE - 1]));
        }
        full(builder, json!({ "name": repository, "tags": tags }).to_string())
    }

    fn referrers(&self, (repository, subject): &(String, String)) -> Reply {
        let attached = self.manifests.iter().filter(|((name, reference), manifest)| {
            name == repository && reference.contains(':') && manifest["subject"]["digest"] == subject.as_str()
        });
        let describe = |(_, manifest): (_, &Value)| {
            let mut descriptor = descriptor_of(manifest);
            descriptor["artifactType"] = manifest["artifactType"].clone();
            descriptor
        };
        let manifests: Vec<_> = attached.map(describe).collect();
        full(status(200), json!({ "schemaVersion": 2, "mediaType": OCI_INDEX, "manifests": manifests }).to_string())
    }
}
