//! `manifests/<reference>`: pull, push, delete.

mod push;
mod repair;

use std::sync::LazyLock;

use bytes::{Bytes, BytesMut};
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, ETAG, IF_MATCH, IF_NONE_MATCH, WARNING};
use http::response::Builder;
use http::{Response, StatusCode};
use http_body_util::BodyExt;

use self::push::ManifestPush;
use super::body::Body;
use super::response::{self, DOCKER_CONTENT_DIGEST, HandlerResult, OCI_SUBJECT, OCI_TAG};
use super::{HandlerContext, announced_length, blobs, conditions, gated, tags};
use roadstead_core::api_error::{ApiError, Code, bad_request, internal_error};
use roadstead_core::error_mapping;
use roadstead_core::listener::ClientDisconnected;
use roadstead_core::push::receive::RequestBody;
use roadstead_fair::{FairPermit, FairSemaphore, Reserve, Share};
use roadstead_index::IndexError;
use roadstead_index::client::QueryAnswer;
use roadstead_protocol::command::{Command, DeleteManifest, DeleteTag};
use roadstead_protocol::query::{GetManifest, Lookup, Manifest};
use roadstead_protocol::scan::SCANNER_SUBJECT;
use roadstead_types::digest::Digest;
use roadstead_types::manifest::{self, ManifestError};
use roadstead_types::reference::{Reference, Tag};
use roadstead_types::repository_name::RepositoryName;
use roadstead_upstream::REPLICATION_HEADER;

/// The size that nearly all manifests stay below.
const SMALL_MANIFEST_BYTES: usize = 64 << 10;
/// A push can set 100 tags, and clients refuse that many headers.
const MAX_WARNINGS: usize = 3;
/// Limits how many larger manifests are buffered at once, so that slow clients cannot exhaust memory.
static LARGE_MANIFESTS: LazyLock<FairSemaphore> =
    LazyLock::new(|| FairSemaphore::with_reserve(64, Reserve::for_budget(64)));

/// How a client has asked for a manifest.
#[derive(Clone, Copy, Debug)]
pub struct Asked<'a> {
    head: bool,
    tag: Option<&'a Tag>,
}

impl<'a> Asked<'a> {
    pub const fn new(reference: &'a Reference, head: bool) -> Self {
        Self { head, tag: if let Reference::Tag(tag) = reference { Some(tag) } else { None } }
    }
}

/// Returns the manifest with the media type that it was pushed with, regardless of `Accept`. Another type would have
/// another digest.
pub async fn get(call: &HandlerContext, repository: RepositoryName, reference: Reference, head: bool) -> HandlerResult {
    let QueryAnswer { answer, stale } = find(call, &repository, reference.clone(), head).await?;
    let manifest = match answer {
        Lookup::Here(manifest) => manifest,
        Lookup::Nothing => {
            let text = "there is no such manifest in this repository";
            return Err(ApiError::new(StatusCode::NOT_FOUND, Code::ManifestUnknown, text));
        }
        Lookup::NoRepository => return Err(tags::unknown_repository()),
    };
    if head {
        repair::check_head(call, &repository, manifest.is_damaged).await?;
    }

    let asked = Asked::new(&reference, head);
    respond(call, &repository, manifest, response::mark_stale(Response::builder(), stale), (asked, stale)).await
}

pub async fn find(
    call: &HandlerContext,
    repository: &RepositoryName,
    reference: Reference,
    head: bool,
) -> Result<QueryAnswer<Lookup<Manifest>>, IndexError> {
    let query = GetManifest {
        repository: repository.clone(),
        reference,
        bytes: !head,
        cached_digest: None,
        allow_stale: false,
    };
    match call.context.query_allow_stale(query.clone()).await {
        Err(error @ IndexError::Unavailable { .. }) if call.context.app.config.manifests.stale_tags => {
            Box::pin(last_known_manifest(call, query)).await.ok_or(error)
        }
        answer => answer,
    }
}

/// `is_stale` tells that the index has no quorum.
pub async fn respond(
    call: &HandlerContext,
    repository: &RepositoryName,
    mut manifest: Manifest,
    builder: Builder,
    (Asked { head, tag }, is_stale): (Asked<'_>, bool),
) -> HandlerResult {
    // HEAD stays open: a push begins with it, and containerd prints only the reason of a refused GET.
    if manifest.is_unadmitted && !head {
        let warning = Box::pin(gated::admit(call, repository, &manifest, tag)).await?;
        manifest.warnings.extend(warning);
    }

    let is_use = !call.headers.contains_key(REPLICATION_HEADER)
        && call.context.subject() != Some(SCANNER_SUBJECT)
        && !call.context.caller.is_preload();
    // HEAD counts, too: a node that has the image sends nothing else.
    if is_use && manifest.fetched.is_some() && !is_stale {
        Box::pin(call.services.mirrors.record_use(repository, &manifest)).await;
    }
    // HEAD by digest is what clients send before a push.
    if is_use && (!head || tag.is_some()) {
        call.context.app.pulls.record(repository, &manifest.digest, call.context.subject());
    }

    let builder = manifest
        .warnings
        .iter()
        .fold(builder, |builder, text| response::warn(builder, text))
        .header(ETAG, conditions::etag(&manifest.digest))
        .header(DOCKER_CONTENT_DIGEST, manifest.digest.to_string());
    if conditions::not_modified(&call.headers, &manifest.digest) {
        return response::empty(builder.status(StatusCode::NOT_MODIFIED));
    }

    let counts = &call.context.app.pull_counts;
    let client = call.context.client_address();
    if is_use && !head {
        counts.count(repository, &manifest.digest, tag, client);
    } else if is_use && let Some(tag) = tag {
        counts.resolve(repository, &manifest.digest, tag, client);
    }

    let builder = builder.header(CONTENT_TYPE, manifest.media_type).header(CONTENT_LENGTH, manifest.size);
    match manifest.bytes {
        _ if head => response::empty(builder),
        Some(bytes) if bytes.len() as u64 == manifest.size => response::send(builder, Body::full(bytes)),
        _ => Err(internal_error().cause(anyhow::anyhow!("the content of manifest {} is incomplete", manifest.digest))),
    }
}

/// The last known answer of an index node, if it has the manifest. A stale "not found" may be wrong, so it is not returned.
async fn last_known_manifest(call: &HandlerContext, query: GetManifest) -> Option<QueryAnswer<Lookup<Manifest>>> {
    let answer = call.context.query_allow_stale(GetManifest { allow_stale: true, ..query }).await.ok()?;
    matches!(answer.answer, Lookup::Here(_)).then_some(answer)
}

pub async fn put(
    call: &HandlerContext,
    body: RequestBody,
    repository: RepositoryName,
    reference: Reference,
    mut tags: Vec<Tag>,
) -> HandlerResult {
    let condition = conditions::write_condition(&call.headers)?;
    if condition.is_some() && (!tags.is_empty() || matches!(reference, Reference::Digest(_))) {
        let text = "a condition applies to the tag in the path; push by tag and without tag parameters";
        return Err(bad_request(text));
    }

    let limit = call.context.app.config.manifests.max_bytes;
    if announced_length(&call.headers).is_some_and(|length| length > limit) {
        return Err(too_large(limit));
    }
    let (bytes, large_permit) = collect(body, limit).await?;

    let content_type = call.headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let manifest = manifest::parse(content_type, &bytes).map_err(|error| invalid(&error))?;
    let subject = manifest.subject;
    let tag_parameters = tags.clone();

    let digest = match &reference {
        Reference::Digest(expected) => verify_digest(*expected, &bytes)?,
        Reference::Tag(tag) => {
            tags.retain(|other| other != tag);
            tags.insert(0, tag.clone());
            Digest::of(&bytes)
        }
    };
    let push = ManifestPush { repository, digest, bytes, tags, condition };

    // Large manifests queue for the index, for seconds if there are many. They are cancelled when their client disconnects.
    let cancel_on_disconnect = call.disconnected.clone().filter(|_| large_permit.is_some());
    let submission = push.submit(call, manifest);
    let (flaws, warnings) = match cancel_on_disconnect {
        None => submission.await?,
        Some(ClientDisconnected(token)) => {
            token.run_until_cancelled(Box::pin(submission)).await.ok_or_else(client_disconnected)??
        }
    };

    if !push.tags.is_empty() {
        call.context.app.pull_counts.uncount(&push.repository, &digest, call.context.client_address());
    }

    let mut builder = response::created(format!("/v2/{}/manifests/{digest}", push.repository), &digest);
    if !flaws.is_empty() {
        builder = builder.header(WARNING, format!("299 - \"{flaws}\""));
    }
    builder = warnings.iter().take(MAX_WARNINGS).fold(builder, |builder, text| response::warn(builder, text));
    if let Some(subject) = subject {
        builder = builder.header(OCI_SUBJECT, subject.to_string());
    }
    if !tag_parameters.is_empty() {
        // One header for all tags: clients reject responses with more than about a hundred headers.
        let tags: Vec<&str> = tag_parameters.iter().map(Tag::as_str).collect();
        builder = builder.header(OCI_TAG, tags.join(", "));
    }
    response::empty(builder)
}

pub async fn delete(call: &HandlerContext, repository: RepositoryName, digest: Digest) -> HandlerResult {
    blobs::check_deletion_enabled(&call.context.app)?;
    if call.headers.contains_key(IF_MATCH) || call.headers.contains_key(IF_NONE_MATCH) {
        return Err(bad_request("a condition applies to tags only; delete by digest without one"));
    }
    call.context.submit(Command::DeleteManifest(DeleteManifest { repository, digest })).await?;
    response::deleted()
}

pub async fn delete_tag(call: &HandlerContext, repository: RepositoryName, tag: Tag) -> HandlerResult {
    blobs::check_deletion_enabled(&call.context.app)?;
    let condition = conditions::write_condition(&call.headers)?;
    call.context.submit(Command::DeleteTag(DeleteTag { repository, tag, condition })).await?;
    response::deleted()
}

/// Only for logs and metrics. As after a timeout, the manifest may have been stored.
fn client_disconnected() -> ApiError {
    bad_request("the client disconnected before the manifest was stored")
}

fn too_large(limit: u64) -> ApiError {
    let text = format!("the manifest is larger than {limit} bytes; put large content into a blob");
    ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, Code::ManifestInvalid, text)
}

fn invalid(error: &ManifestError) -> ApiError {
    let code = if matches!(error, ManifestError::Schema1) { Code::Unsupported } else { Code::ManifestInvalid };
    ApiError::new(StatusCode::BAD_REQUEST, code, error.to_string())
}

/// Checks that `bytes` have the digest `expected`.
fn verify_digest(expected: Digest, bytes: &[u8]) -> Result<Digest, ApiError> {
    let actual = Digest::with_algorithm(expected.algorithm(), bytes);
    if actual == expected {
        return Ok(actual);
    }
    let text = format!("the content has digest {actual}, not {expected}");
    Err(ApiError::new(StatusCode::BAD_REQUEST, Code::DigestInvalid, text))
}

/// Reads a body of at most `limit` bytes and rejects a larger one as soon as it exceeds the limit. A large body gets a
/// permit, which must be held as long as its bytes.
async fn collect(mut body: RequestBody, limit: u64) -> Result<(Bytes, Option<FairPermit>), ApiError> {
    let mut bytes = BytesMut::new();
    let mut permit = None;
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| {
            ApiError::new(StatusCode::BAD_REQUEST, Code::SizeInvalid, "the request body ended early; push again")
                .cause(anyhow::anyhow!("{error}"))
        })?;
        let data = frame.into_data().unwrap_or_default();

        if bytes.len() as u64 + data.len() as u64 > limit {
            return Err(too_large(limit));
        }
        if permit.is_none() && bytes.len() + data.len() > SMALL_MANIFEST_BYTES {
            let too_many = || error_mapping::try_again("too many large manifests are being pushed; try again");
            permit = Some(LARGE_MANIFESTS.try_acquire(Share::current(), 1).ok_or_else(too_many)?);
        }

        bytes.extend_from_slice(&data);
    }
    Ok((bytes.freeze(), permit))
}
