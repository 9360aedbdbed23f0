//! The requests of the distribution specification that read from a registry. Manifests are verified here; blobs by the caller.

use std::collections::BTreeMap;
use std::io::Read;
use std::time::Duration;

use bytes::Bytes;
use http::header::{ACCEPT, CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, LINK, RANGE};
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use reqwest::{Response, Url};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::transport::{read_body, too_large};
use super::{Identity, Upstream, UpstreamError};
use roadstead_protocol::query::Referrer;
use roadstead_types::digest::Digest;
use roadstead_types::manifest::{self, DOCKER_IMAGE, DOCKER_LIST, Manifest, ManifestError, OCI_IMAGE, OCI_INDEX};
use roadstead_types::reference::{Reference, Tag};

/// The most bytes of all pages of a list, and the most pages.
const MAX_LIST_BYTES: u64 = 16 << 20;
const MAX_LIST_PAGES: usize = 500;

/// Docker Hub's limit of pulls, from `ratelimit-limit: 100;w=21600` and `ratelimit-remaining`
/// (<https://docs.docker.com/docker-hub/usage/pulls/>). GET requests for manifests count, HEAD requests do not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RateLimit {
    pub remaining: u64,
    pub limit: u64,
    pub window: Option<Duration>,
}

#[derive(Clone, Copy, Debug)]
pub struct ManifestHead {
    /// Some registries send none.
    pub digest: Option<Digest>,
    pub limit: Option<RateLimit>,
}

/// A verified manifest.
#[derive(Clone, Debug)]
pub struct DownloadedManifest {
    pub digest: Digest,
    pub bytes: Bytes,
    pub parsed: Manifest,
    pub limit: Option<RateLimit>,
}

fn text<'h>(headers: &'h HeaderMap, name: &str) -> Option<&'h str> {
    headers.get(name)?.to_str().ok()
}

fn rate_limit(headers: &HeaderMap) -> Option<RateLimit> {
    let number = |name: &str| text(headers, name)?.split([';', ',']).next()?.trim().parse().ok();
    let window = text(headers, "ratelimit-limit")?.split([';', ',']).find_map(|part| part.trim().strip_prefix("w="));
    Some(RateLimit {
        remaining: number("ratelimit-remaining")?,
        limit: number("ratelimit-limit")?,
        window: window.and_then(|seconds| seconds.parse().ok()).map(Duration::from_secs),
    })
}

/// All types that the registry can store. GHCR answers 404 for an image index without its type.
fn accept_manifests() -> HeaderMap {
    let types = HeaderValue::try_from([OCI_INDEX, DOCKER_LIST, OCI_IMAGE, DOCKER_IMAGE, "*/*"].join(", "));
    types.into_iter().map(|types| (ACCEPT, types)).collect()
}

fn successful(response: Response) -> Result<Response, UpstreamError> {
    if response.status() == StatusCode::OK { Ok(response) } else { Err(UpstreamError::of(&response)) }
}

/// Reads a document, which some registries compress although they were asked not to.
async fn read_document(response: Response, limit: u64) -> Result<Bytes, UpstreamError> {
    let is_compressed = response.headers().get(CONTENT_ENCODING).is_some_and(|encoding| encoding == "gzip");
    let body = read_body(response, limit).await?;
    if !is_compressed {
        return Ok(body);
    }
    let mut plain = Vec::new();
    let read = flate2::read::GzDecoder::new(&body[..]).take(limit + 1).read_to_end(&mut plain);
    read.map_err(|_| UpstreamError::Invalid("it has sent damaged gzip".into()))?;
    if plain.len() as u64 > limit { Err(too_large(limit)) } else { Ok(plain.into()) }
}

/// The announced length of a response, also for HEAD.
pub fn content_length(response: &Response) -> Option<u64> {
    text(response.headers(), CONTENT_LENGTH.as_str())?.parse().ok()
}

/// The first byte of a partial response, and the size of the whole blob.
pub fn content_range(response: &Response) -> Option<(u64, Option<u64>)> {
    let (range, size) = text(response.headers(), CONTENT_RANGE.as_str())?.strip_prefix("bytes ")?.split_once('/')?;
    Some((range.split_once('-')?.0.parse().ok()?, size.parse().ok()))
}

/// The next page of a list (RFC 8288).
fn next_page(response: &Response) -> Option<Url> {
    let links = response.headers().get_all(LINK).iter().filter_map(|value| value.to_str().ok());
    let mut links = links.flat_map(|value| value.split('<')).filter_map(|link| link.split_once('>'));
    let (target, _) = links.find(|(_, parameters)| parameters.contains("next"))?;
    response.url().join(target).ok()
}

#[derive(Deserialize)]
struct TagPage {
    tags: Option<Vec<String>>,
}

#[derive(Deserialize)]
struct ReferrerPage {
    manifests: Option<Vec<Descriptor>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Descriptor {
    media_type: String,
    digest: Digest,
    size: u64,
    artifact_type: Option<String>,
    annotations: Option<BTreeMap<String, String>>,
}

impl Upstream {
    pub async fn head_manifest(
        &self,
        repository: &str,
        reference: &Reference,
        identity: Identity,
    ) -> Result<ManifestHead, UpstreamError> {
        let url = self.url(repository, &format!("manifests/{reference}"))?;
        let response = successful(self.send(Method::HEAD, url, &accept_manifests(), repository, identity).await?)?;
        let digest = text(response.headers(), "docker-content-digest").and_then(|digest| digest.parse().ok());
        Ok(ManifestHead { digest, limit: rate_limit(response.headers()) })
    }

    /// Downloads a manifest of at most `limit` bytes.
    pub async fn get_manifest(
        &self,
        repository: &str,
        reference: &Reference,
        identity: Identity,
        limit: u64,
    ) -> Result<DownloadedManifest, UpstreamError> {
        let url = self.url(repository, &format!("manifests/{reference}"))?;
        let response = successful(self.send(Method::GET, url, &accept_manifests(), repository, identity).await?)?;
        let content_type = text(response.headers(), CONTENT_TYPE.as_str()).map(str::to_owned);
        let pull_limit = rate_limit(response.headers());
        let bytes = read_document(response, limit).await?;
        // Behind a redirect, object storage sends a generic type. Then the type in the manifest counts.
        let parsed = manifest::parse(content_type.as_deref(), &bytes).or_else(|_| manifest::parse(None, &bytes));
        let parsed = parsed.map_err(|error| {
            UpstreamError::Invalid(match error {
                ManifestError::Schema1 => "the image has the obsolete schema 1, which is not supported".into(),
                _ => "it has sent something that is not a manifest of OCI or Docker".into(),
            })
        })?;
        let digest = match reference {
            Reference::Tag(_) => Digest::of(&bytes),
            Reference::Digest(digest) if Digest::with_algorithm(digest.algorithm(), &bytes) == *digest => *digest,
            Reference::Digest(_) => {
                return Err(UpstreamError::Invalid("it has sent a manifest with a wrong digest".into()));
            }
        };
        Ok(DownloadedManifest { digest, bytes, parsed, limit: pull_limit })
    }

    /// Requests a blob with GET or HEAD. With a `range`, the status can also be 206 or 416.
    pub async fn blob(
        &self,
        method: Method,
        repository: &str,
        digest: &Digest,
        range: Option<HeaderValue>,
        identity: Identity,
    ) -> Result<Response, UpstreamError> {
        let headers: HeaderMap = range.into_iter().map(|range| (RANGE, range)).collect();
        let url = self.url(repository, &format!("blobs/{digest}"))?;
        let response = self.send(method, url, &headers, repository, identity).await?;
        match response.status() {
            StatusCode::PARTIAL_CONTENT | StatusCode::RANGE_NOT_SATISFIABLE if !headers.is_empty() => Ok(response),
            _ => successful(response),
        }
    }

    /// Succeeds if the repository exists and is visible. It does not count as a pull.
    pub async fn check_visible(&self, repository: &str, identity: Identity) -> Result<(), UpstreamError> {
        let url = self.url(repository, "tags/list?n=1")?;
        successful(self.send(Method::GET, url, &HeaderMap::new(), repository, identity).await?).map(drop)
    }

    async fn pages<T: DeserializeOwned>(
        &self,
        repository: &str,
        resource: &str,
        identity: Identity,
    ) -> Result<Vec<T>, UpstreamError> {
        let (mut next, mut pages, mut room) = (Some(self.url(repository, resource)?), Vec::new(), MAX_LIST_BYTES);
        while let Some(url) = next {
            if pages.len() == MAX_LIST_PAGES {
                return Err(UpstreamError::Invalid(format!("its list has more than {MAX_LIST_PAGES} pages")));
            }
            let response = successful(self.send(Method::GET, url, &accept_manifests(), repository, identity).await?)?;
            next = next_page(&response);
            let body = read_document(response, room).await?;
            room -= body.len() as u64;
            pages.push(
                serde_json::from_slice(&body).map_err(|_| UpstreamError::Invalid("its list is not JSON".into()))?,
            );
        }
        Ok(pages)
    }

    pub async fn list_tags(&self, repository: &str, identity: Identity) -> Result<Vec<Tag>, UpstreamError> {
        let pages = self.pages::<TagPage>(repository, "tags/list?n=1000", identity).await?;
        Ok(pages.into_iter().filter_map(|page| page.tags).flatten().filter_map(|tag| tag.parse().ok()).collect())
    }

    /// The referrers of a manifest. Without the API they are in an image index under a tag ("Unavailable Referrers API").
    pub async fn list_referrers(
        &self,
        repository: &str,
        subject: &Digest,
        identity: Identity,
    ) -> Result<Vec<Referrer>, UpstreamError> {
        let pages = match self.pages::<ReferrerPage>(repository, &format!("referrers/{subject}"), identity).await {
            Err(UpstreamError::NotFound | UpstreamError::Invalid(_)) => {
                let tag = format!("manifests/{}-{:.64}", subject.algorithm().name(), subject.hex());
                self.pages(repository, &tag, identity).await?
            }
            pages => pages?,
        };
        let referrer = |Descriptor { media_type, digest, size, artifact_type, annotations }| Referrer {
            digest,
            media_type,
            size,
            artifact_type,
            annotations: annotations.unwrap_or_default(),
        };
        Ok(pages.into_iter().filter_map(|page| page.manifests).flatten().map(referrer).collect())
    }
}
