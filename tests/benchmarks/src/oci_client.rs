//! Client operations of the OCI distribution specification. Each operation checks the status and all bytes of the response.

use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use http::{Method, StatusCode};
use http_body_util::BodyExt as _;

use crate::content::{Content, digest};
use crate::http::{Connection, FullResponse, RequestSpec, full_body, read_response, stream_body};

pub const MANIFEST_MEDIA_TYPE: &str = "application/vnd.oci.image.manifest.v1+json";
const CONFIG_MEDIA_TYPE: &str = "application/vnd.oci.image.config.v1+json";
const LAYER_MEDIA_TYPE: &str = "application/vnd.oci.image.layer.v1.tar";
const SLOW_BYTES_PER_SECOND: f64 = 200e3;

/// A blob as a manifest describes it.
#[derive(Clone, Debug)]
pub struct Blob {
    pub digest: String,
    pub size: u64,
}

/// A manifest and its digest.
#[derive(Clone, Debug)]
pub struct Manifest {
    pub digest: String,
    pub bytes: Bytes,
}

impl Manifest {
    /// A manifest of about `size` bytes, padded with an annotation.
    pub fn of(config: &Blob, layers: &[Blob], note: &str, size: usize) -> Self {
        let descriptor = |media_type: &str, blob: &Blob| {
            let Blob { digest, size } = blob;
            serde_json::json!({ "mediaType": media_type, "digest": digest, "size": size })
        };
        let mut manifest = serde_json::json!({
            "schemaVersion": 2, "mediaType": MANIFEST_MEDIA_TYPE,
            "config": descriptor(CONFIG_MEDIA_TYPE, config),
            "layers": layers.iter().map(|layer| descriptor(LAYER_MEDIA_TYPE, layer)).collect::<Vec<_>>(),
            "annotations": { "note": note },
        });
        let short = manifest.to_string().len();
        manifest["annotations"]["fill"] = "x".repeat(size.saturating_sub(short + 10)).into();
        let bytes = Bytes::from(manifest.to_string());
        Self { digest: digest(&bytes), bytes }
    }
}

/// The duration of a push, and the time from its last byte to the response.
#[derive(Clone, Copy, Debug)]
pub struct Pushed {
    pub took: Duration,
    pub finish: Duration,
}

impl Connection {
    pub async fn start_upload(&mut self, repository: &str) -> Result<String> {
        let path = format!("/v2/{repository}/blobs/uploads/");
        self.call(RequestSpec::new(Method::POST, &path), Bytes::new()).await?.expect(StatusCode::ACCEPTED)?.location()
    }

    /// Pushes a blob with POST and one PUT.
    pub async fn push(&mut self, repository: &str, content: Content, digest: &str) -> Result<Pushed> {
        let started_at = Instant::now();
        let ended = std::sync::Arc::new(std::sync::Mutex::new(Instant::now()));
        let last = std::sync::Arc::clone(&ended);
        let pieces = content.all().inspect(move |_| {
            if let Ok(mut last) = last.lock() {
                *last = Instant::now();
            }
        });
        self.push_pieces(repository, content.size, digest, pieces).await?;
        let finish = ended.lock().map_or_else(|_| started_at.elapsed(), |last| last.elapsed());
        Ok(Pushed { took: started_at.elapsed(), finish })
    }

    /// Like [`Self::push`], for any bytes.
    pub async fn push_pieces(
        &mut self,
        repository: &str,
        size: u64,
        digest: &str,
        pieces: impl Iterator<Item = Bytes> + Send + 'static,
    ) -> Result<()> {
        let at = self.start_upload(repository).await?;
        let path = with_digest(&at, digest);
        let spec =
            RequestSpec { content_type: Some("application/octet-stream"), ..RequestSpec::new(Method::PUT, &path) };
        let response = self.send(spec, size, stream_body(pieces)).await?;
        read_response(response).await?.expect(StatusCode::CREATED).map(drop)
    }

    /// Pushes a blob with POST, a PATCH for each chunk, and an empty PUT.
    pub async fn push_in_chunks(
        &mut self,
        repository: &str,
        content: Content,
        digest: &str,
        chunk: u64,
    ) -> Result<Pushed> {
        let started_at = Instant::now();
        let mut at = self.start_upload(repository).await?;
        for start in (0..content.size).step_by(chunk as usize) {
            at = self.push_chunk(&at, content, start..content.size.min(start + chunk)).await?;
        }
        let last = Instant::now();
        self.finish_upload(&at, digest).await?;
        Ok(Pushed { took: started_at.elapsed(), finish: last.elapsed() })
    }

    /// Sends one PATCH, and returns the new location of the upload.
    pub async fn push_chunk(&mut self, at: &str, content: Content, Range { start, end }: Range<u64>) -> Result<String> {
        let spec = RequestSpec {
            content_type: Some("application/octet-stream"),
            content_range: Some(format!("{start}-{}", end - 1)),
            ..RequestSpec::new(Method::PATCH, at)
        };
        let response = self.send(spec, end - start, stream_body(content.pieces(start, end - start))).await?;
        read_response(response).await?.expect(StatusCode::ACCEPTED)?.location()
    }

    /// Where an upload that is not empty continues.
    pub async fn uploaded_bytes(&mut self, at: &str) -> Result<u64> {
        let response = self.get(at).await?.expect(StatusCode::NO_CONTENT)?;
        let last = response.header("range").and_then(|range| range.strip_prefix("0-"));
        Ok(last.context("the response has no Range header")?.parse::<u64>()? + 1)
    }

    pub async fn finish_upload(&mut self, at: &str, digest: &str) -> Result<()> {
        let path = with_digest(at, digest);
        self.call(RequestSpec::new(Method::PUT, &path), Bytes::new()).await?.expect(StatusCode::CREATED).map(drop)
    }

    /// Pushes a small blob.
    pub async fn push_bytes(&mut self, repository: &str, bytes: Bytes) -> Result<Blob> {
        let blob = Blob { digest: digest(&bytes), size: bytes.len() as u64 };
        let at = self.start_upload(repository).await?;
        let path = with_digest(&at, &blob.digest);
        let spec =
            RequestSpec { content_type: Some("application/octet-stream"), ..RequestSpec::new(Method::PUT, &path) };
        self.call(spec, bytes).await?.expect(StatusCode::CREATED)?;
        Ok(blob)
    }

    pub async fn put_manifest(&mut self, repository: &str, reference: &str, manifest: &Manifest) -> Result<()> {
        let path = format!("/v2/{repository}/manifests/{reference}");
        let spec = RequestSpec { content_type: Some(MANIFEST_MEDIA_TYPE), ..RequestSpec::new(Method::PUT, &path) };
        let response = self.call(spec, manifest.bytes.clone()).await?.expect(StatusCode::CREATED)?;
        let received =
            response.header("docker-content-digest").context("the response has no Docker-Content-Digest header")?;
        ensure!(received == manifest.digest, "got digest {received} instead of {}", manifest.digest);
        Ok(())
    }

    /// Pushes a config and a layer, and returns a manifest of them, which is not pushed.
    pub async fn prepare(&mut self, repository: &str, size: usize) -> Result<Manifest> {
        let config = self.push_bytes(repository, format!("{{\"of\":\"{repository}\"}}").into()).await?;
        let layer = self.push_bytes(repository, format!("a layer of {repository}").into()).await?;
        Ok(Manifest::of(&config, &[layer], repository, size))
    }

    /// Pulls a manifest and compares its bytes.
    pub async fn get_manifest(&mut self, path: &str, manifest: &Manifest) -> Result<()> {
        let spec = RequestSpec { accept: Some(MANIFEST_MEDIA_TYPE), ..RequestSpec::get(path) };
        let response = self.call(spec, Bytes::new()).await?.expect(StatusCode::OK)?;
        // The digest was computed from the same bytes.
        ensure!(response.body == manifest.bytes, "{path}: the bytes differ from {}", manifest.digest);
        Ok(())
    }

    /// Requests a manifest with HEAD and compares its digest.
    pub async fn head_manifest(&mut self, path: &str, manifest: &Manifest) -> Result<()> {
        let spec = RequestSpec { accept: Some(MANIFEST_MEDIA_TYPE), ..RequestSpec::new(Method::HEAD, path) };
        let response = self.call(spec, Bytes::new()).await?.expect(StatusCode::OK)?;
        let received =
            response.header("docker-content-digest").context("the response has no Docker-Content-Digest header")?;
        ensure!(received == manifest.digest, "{path}: got digest {received} instead of {}", manifest.digest);
        Ok(())
    }

    /// Pulls a blob and compares its bytes.
    pub async fn get_blob(&mut self, repository: &str, digest: &str, content: Content) -> Result<()> {
        self.time_first_byte(repository, digest, content).await.map(drop)
    }

    /// Like [`Self::get_blob`]. Returns the time until the first byte of the body.
    pub async fn time_first_byte(&mut self, repository: &str, digest: &str, content: Content) -> Result<Duration> {
        self.download(&blob_path(repository, digest), content, None, None).await
    }

    pub async fn get_range(
        &mut self,
        repository: &str,
        digest: &str,
        content: Content,
        range: Range<u64>,
    ) -> Result<()> {
        self.download(&blob_path(repository, digest), content, Some(range), None).await.map(drop)
    }

    /// Like [`Self::get_blob`], but reads slowly until a time.
    pub async fn get_blob_slowly(
        &mut self,
        repository: &str,
        digest: &str,
        content: Content,
        until: Instant,
    ) -> Result<()> {
        self.download(&blob_path(repository, digest), content, None, Some(until)).await.map(drop)
    }

    async fn download(
        &mut self,
        path: &str,
        content: Content,
        range: Option<Range<u64>>,
        slow_until: Option<Instant>,
    ) -> Result<Duration> {
        let (began, mut first) = (Instant::now(), None);
        let status = if range.is_some() { StatusCode::PARTIAL_CONTENT } else { StatusCode::OK };
        let header = range.as_ref().map(|range| format!("bytes={}-{}", range.start, range.end - 1));
        let response =
            self.send(RequestSpec { range: header, ..RequestSpec::get(path) }, 0, full_body(Bytes::new())).await?;
        ensure!(response.status() == status, "{path}: {}", response.status());
        let (mut body, Range { start: mut at, end }) = (response.into_body(), range.unwrap_or(0..content.size));
        while let Some(frame) = body.frame().await {
            let Ok(data) = frame?.into_data() else { continue };
            ensure!(content.is_at(at, &data), "{path}: the bytes differ after offset {at}");
            at += data.len() as u64;
            first.get_or_insert_with(|| began.elapsed());
            if slow_until.is_some_and(|until| Instant::now() < until) {
                tokio::time::sleep(Duration::from_secs_f64(data.len() as f64 / SLOW_BYTES_PER_SECOND)).await;
            }
        }
        ensure!(at == end, "{path}: ended at {at} instead of {end}");
        Ok(first.unwrap_or_default())
    }

    /// A page of a list, and the path of the next page.
    pub async fn page(&mut self, path: &str) -> Result<(FullResponse, Option<String>)> {
        let response = self.get(path).await?.expect(StatusCode::OK)?;
        let next = response.header("link").map(next_of).transpose()?;
        Ok((response, next))
    }
}

/// The items of a page.
pub fn items(response: &FullResponse, field: &str) -> Result<Vec<String>> {
    let mut value: serde_json::Value = serde_json::from_slice(&response.body)?;
    // Some registries return `null` at the end of a list.
    Ok(serde_json::from_value::<Option<_>>(value[field].take())?.unwrap_or_default())
}

fn blob_path(repository: &str, digest: &str) -> String {
    format!("/v2/{repository}/blobs/{digest}")
}

fn with_digest(at: &str, digest: &str) -> String {
    format!("{at}{}digest={digest}", if at.contains('?') { '&' } else { '?' })
}

fn next_of(link: &str) -> Result<String> {
    let address = link.strip_prefix('<').and_then(|rest| rest.split_once('>')).context("the Link header has no URL")?;
    Ok(crate::http::path_of(address.0))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_manifest_is_padded_to_the_requested_size() {
        let blob = Blob { digest: digest(b"x"), size: 1 };
        let manifest = Manifest::of(&blob, &[blob.clone(), blob.clone()], "n", 1500);
        assert_eq!(manifest.bytes.len(), 1500);
        assert_eq!(manifest.digest, digest(&manifest.bytes));
    }

    #[test]
    fn a_link_header_gives_the_next_page() {
        assert_eq!(next_of("</v2/a/tags/list?last=b&n=2>; rel=\"next\"").unwrap(), "/v2/a/tags/list?last=b&n=2");
        assert!(next_of("x").is_err());
    }

    #[test]
    fn a_digest_is_added_to_the_query_of_a_location() {
        assert_eq!(with_digest("/u", "sha256:a"), "/u?digest=sha256:a");
        assert_eq!(with_digest("/u?_state=x", "sha256:a"), "/u?_state=x&digest=sha256:a");
    }
}
