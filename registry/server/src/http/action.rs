//! [`Action`]: the meaning of a request line, parsed once and completely.
//!
//! `http` calls [`Action::parse`], and then authorizes, counts and dispatches by the result, never by the path. So no
//! path can be authorized as one thing and served as another, and no endpoint can exist without a permission. Pure. The
//! parser must not accept two spellings of one resource, except for percent-encoding, which is decoded exactly once.
//! `mirror_names` gives the spellings of a mirrored repository one name before anything else sees the action.

mod query;
mod slash_redirect;

use http::Method;
use percent_encoding::percent_decode_str;

use crate::api::operation::Operation;
use crate::web::OpenedPage;
pub use query::PageRequest;
use query::Parameters;
use roadstead_core::api_error::ActionError;
use roadstead_core::push::upload_id::RawUploadId;
use roadstead_types::digest::{Algorithm, Digest};
use roadstead_types::reference::{Reference, Tag, TagError};
use roadstead_types::repository_name::RepositoryName;
use roadstead_upstream::deltas::DeltaRequest;
pub use slash_redirect::corrected_path;

/// What a client requests.
#[derive(Clone, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum Action {
    /// `GET` or `POST /token`: the token service, which is not part of the distribution specification.
    IssueToken { post: bool },
    /// `/api/v1/…`: the administration API.
    Administer(Operation),
    /// A page for a browser, whose path the module `page` reads.
    OpenPage(Box<OpenedPage>),
    /// `GET /v2/`: checks whether the registry supports the API.
    CheckVersion,
    /// `GET /v2/_catalog`.
    ListRepositories { page: PageRequest },
    /// `GET` or `HEAD /v2/<name>/blobs/<digest>`.
    GetBlob { repository: RepositoryName, digest: Digest, head: bool },
    /// `DELETE /v2/<name>/blobs/<digest>`.
    DeleteBlob { repository: RepositoryName, digest: Digest },
    /// `POST /v2/<name>/blobs/uploads/`.
    StartUpload { repository: RepositoryName, start: UploadStart },
    /// `GET /v2/<name>/blobs/uploads/<id>`.
    UploadStatus { repository: RepositoryName, upload: RawUploadId },
    /// `PATCH /v2/<name>/blobs/uploads/<id>`.
    AppendUpload { repository: RepositoryName, upload: RawUploadId },
    /// `PUT /v2/<name>/blobs/uploads/<id>?digest=`.
    FinishUpload { repository: RepositoryName, upload: RawUploadId, digest: Digest },
    /// `DELETE /v2/<name>/blobs/uploads/<id>`.
    CancelUpload { repository: RepositoryName, upload: RawUploadId },
    /// `GET` or `HEAD /v2/<name>/manifests/<reference>`.
    GetManifest { repository: RepositoryName, reference: Reference, head: bool },
    /// `PUT /v2/<name>/manifests/<reference>?tag=…`. `tags` are those from the parameters, without duplicates.
    PutManifest { repository: RepositoryName, reference: Reference, tags: Vec<Tag> },
    /// `DELETE /v2/<name>/manifests/<digest>`.
    DeleteManifest { repository: RepositoryName, digest: Digest },
    /// `DELETE /v2/<name>/manifests/<tag>`.
    DeleteTag { repository: RepositoryName, tag: Tag },
    /// `GET /v2/<name>/tags/list`.
    ListTags { repository: RepositoryName, page: PageRequest },
    /// `GET /v2/<name>/_roadstead/tags/history?tag=`: an extension, under a name that the specification reserves for
    /// extensions.
    TagHistory { repository: RepositoryName, tag: Tag, page: PageRequest },
    /// `GET /v2/<name>/_roadstead/blobs/delta?digest=&base=&offset=`.
    GetDelta { repository: RepositoryName, request: DeltaRequest },
    /// `GET /v2/<name>/_roadstead/blobs/probe?bytes=`.
    ProbeLink { repository: RepositoryName, bytes: u64 },
    /// `GET /v2/<name>/referrers/<digest>`.
    ListReferrers { repository: RepositoryName, subject: Digest, artifact_type: Option<String>, page: PageRequest },
}

/// How an upload begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UploadStart {
    /// An upload session. The client can announce the digest algorithm that it will finish with.
    Session { algorithm: Option<Algorithm> },
    /// The body of this request is the whole blob.
    Whole { digest: Digest },
    /// Link the blob of another repository. If that fails, begin a session.
    Mount { digest: Digest, from: MountSource },
}

/// The repository to mount a blob from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MountSource {
    Repository(RepositoryName),
    /// There is no `from`: any repository that the caller may read.
    Anywhere,
    /// `from` is not a valid repository name, so no blob can be found.
    Nowhere,
}

/// The resource in a path, before the method is considered.
enum Route<'a> {
    Version,
    Catalog,
    Blob(&'a [String], &'a str),
    Uploads(&'a [String]),
    Upload(&'a [String], &'a str),
    Manifest(&'a [String], &'a str),
    Tags(&'a [String]),
    History(&'a [String]),
    Delta(&'a [String]),
    Probe(&'a [String]),
    Referrers(&'a [String], &'a str),
}

/// The repository of a shared or a mutable reference to an action.
macro_rules! repository_of {
    ($action:expr) => {
        match $action {
            Action::IssueToken { .. }
            | Action::Administer(_)
            | Action::OpenPage(_)
            | Action::CheckVersion
            | Action::ListRepositories { .. } => None,
            Action::GetBlob { repository, .. }
            | Action::DeleteBlob { repository, .. }
            | Action::StartUpload { repository, .. }
            | Action::UploadStatus { repository, .. }
            | Action::AppendUpload { repository, .. }
            | Action::FinishUpload { repository, .. }
            | Action::CancelUpload { repository, .. }
            | Action::GetManifest { repository, .. }
            | Action::PutManifest { repository, .. }
            | Action::DeleteManifest { repository, .. }
            | Action::DeleteTag { repository, .. }
            | Action::ListTags { repository, .. }
            | Action::TagHistory { repository, .. }
            | Action::GetDelta { repository, .. }
            | Action::ProbeLink { repository, .. }
            | Action::ListReferrers { repository, .. } => Some(repository),
        }
    };
}

impl Action {
    /// Parses the method, the raw path and the raw query of a request.
    pub fn parse(method: &Method, path: &str, query: Option<&str>) -> Result<Self, ActionError> {
        if path == "/token" {
            return match *method {
                Method::GET => Ok(Self::IssueToken { post: false }),
                Method::POST => Ok(Self::IssueToken { post: true }),
                _ => Err(ActionError::Method { allow: "GET, POST" }),
            };
        }

        if let Some(rest) = path.strip_prefix(roadstead_api::endpoint::PREFIX) {
            return Operation::parse(method, rest, query).map(Self::Administer);
        }

        let rest = match path.strip_prefix("/v2") {
            Some("") => "",
            Some(rest) => rest.strip_prefix('/').ok_or(ActionError::Route)?,
            None => return Err(ActionError::Route),
        };

        // A `%2f` does not end its segment: it can only join parts of a name.
        let segments: Vec<String> =
            rest.split('/').map(|segment| percent_decode_str(segment).decode_utf8_lossy().into_owned()).collect();
        let route = route(&segments)?;
        let parameters = Parameters::new(query.unwrap_or_default());
        build(method, &route, &parameters)
    }

    /// The name in metrics, logs and audit. Most are the name of the variant, so renaming one changes them.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Administer(operation) => operation.name(),
            Self::GetBlob { head: true, .. } => "head_blob",
            Self::GetManifest { head: true, .. } => "head_manifest",
            _ => self.into(),
        }
    }

    /// The tag, digest or upload ID in the request.
    pub fn reference(&self) -> Option<String> {
        match self {
            Self::GetBlob { digest, .. }
            | Self::DeleteBlob { digest, .. }
            | Self::FinishUpload { digest, .. }
            | Self::GetDelta { request: DeltaRequest { digest, .. }, .. }
            | Self::DeleteManifest { digest, .. }
            | Self::StartUpload { start: UploadStart::Whole { digest } | UploadStart::Mount { digest, .. }, .. }
            | Self::ListReferrers { subject: digest, .. } => Some(digest.to_string()),
            Self::UploadStatus { upload, .. }
            | Self::AppendUpload { upload, .. }
            | Self::CancelUpload { upload, .. } => Some(upload.0.clone()),
            Self::GetManifest { reference, .. } | Self::PutManifest { reference, .. } => Some(reference.to_string()),
            Self::DeleteTag { tag, .. } | Self::TagHistory { tag, .. } => Some(tag.as_str().to_owned()),
            Self::IssueToken { .. }
            | Self::Administer(_)
            | Self::OpenPage(_)
            | Self::CheckVersion
            | Self::ListRepositories { .. }
            | Self::StartUpload { .. }
            | Self::ProbeLink { .. }
            | Self::ListTags { .. } => None,
        }
    }

    /// The repository to mount a blob from.
    pub const fn source(&self) -> Option<&RepositoryName> {
        match self {
            Self::StartUpload {
                start: UploadStart::Mount { from: MountSource::Repository(repository), .. }, ..
            } => Some(repository),
            _ => None,
        }
    }

    /// The account, group, policy, quota or issuer in an administration request.
    pub fn subject(&self) -> Option<&str> {
        match self {
            Self::Administer(operation) => operation.subject(),
            _ => None,
        }
    }

    /// The repository of a request for content that a mirror or a replication can fetch.
    pub const fn pulled_repository(&self) -> Option<&RepositoryName> {
        match self {
            Self::GetManifest { repository, .. }
            | Self::GetBlob { repository, .. }
            | Self::ListTags { repository, .. }
            | Self::ListReferrers { repository, .. } => Some(repository),
            _ => None,
        }
    }

    /// Whether the action changes nothing and its request has no body.
    pub fn is_read(&self) -> bool {
        if let Self::OpenPage(request) = self {
            return request.method.is_safe();
        }
        matches!(
            self,
            Self::CheckVersion
                | Self::ListRepositories { .. }
                | Self::GetBlob { .. }
                | Self::UploadStatus { .. }
                | Self::GetManifest { .. }
                | Self::ListTags { .. }
                | Self::TagHistory { .. }
                | Self::GetDelta { .. }
                | Self::ProbeLink { .. }
                | Self::ListReferrers { .. }
        )
    }

    /// The repository in the request. `None` for actions that concern the whole registry.
    pub const fn repository(&self) -> Option<&RepositoryName> {
        repository_of!(self)
    }

    /// For the other spellings of a mirrored repository.
    pub const fn repository_mut(&mut self) -> Option<&mut RepositoryName> {
        repository_of!(self)
    }
}

/// Parses the path from its end, because any word can be part of a repository name.
fn route(segments: &[String]) -> Result<Route<'_>, ActionError> {
    // `_roadstead` and `_catalog` cannot be part of a name.
    if let [name @ .., extension, component, module] = segments
        && extension == "_roadstead"
    {
        return match (component.as_str(), module.as_str()) {
            ("tags", "history") => Ok(Route::History(name)),
            ("blobs", "delta") => Ok(Route::Delta(name)),
            ("blobs", "probe") => Ok(Route::Probe(name)),
            _ => Err(ActionError::Route),
        };
    }
    match segments {
        [only] if only.is_empty() => Ok(Route::Version),
        [only] if only == "_catalog" => Ok(Route::Catalog),
        [name @ .., blobs, uploads, last] if blobs == "blobs" && uploads == "uploads" => {
            Ok(if last.is_empty() { Route::Uploads(name) } else { Route::Upload(name, last) })
        }
        [name @ .., kind, last] => match kind.as_str() {
            "blobs" => Ok(Route::Blob(name, last)),
            "manifests" => Ok(Route::Manifest(name, last)),
            "referrers" => Ok(Route::Referrers(name, last)),
            "tags" if last == "list" => Ok(Route::Tags(name)),
            _ => Err(ActionError::Route),
        },
        _ => Err(ActionError::Route),
    }
}

fn build(method: &Method, route: &Route<'_>, parameters: &Parameters) -> Result<Action, ActionError> {
    let get = *method == Method::GET;
    let head = *method == Method::HEAD;
    match route {
        Route::Version if get || head => Ok(Action::CheckVersion),
        Route::Catalog if get || head => Ok(Action::ListRepositories { page: parameters.page()? }),
        Route::Blob(name, digest) => match method.as_str() {
            "GET" | "HEAD" => Ok(Action::GetBlob { repository: repository(name)?, digest: digest.parse()?, head }),
            "DELETE" => Ok(Action::DeleteBlob { repository: repository(name)?, digest: digest.parse()? }),
            _ => Err(ActionError::Method { allow: "GET, HEAD, DELETE" }),
        },
        Route::Uploads(name) => match method.as_str() {
            "POST" => Ok(Action::StartUpload { repository: repository(name)?, start: parameters.upload_start()? }),
            _ => Err(ActionError::Method { allow: "POST" }),
        },
        Route::Upload(name, upload) => {
            let upload = RawUploadId((*upload).to_owned());
            match method.as_str() {
                "GET" | "HEAD" => Ok(Action::UploadStatus { repository: repository(name)?, upload }),
                "PATCH" => Ok(Action::AppendUpload { repository: repository(name)?, upload }),
                "PUT" => {
                    let repository = repository(name)?;
                    let digest = parameters.first("digest").ok_or(ActionError::DigestMissing)?.parse()?;
                    Ok(Action::FinishUpload { repository, upload, digest })
                }
                "DELETE" => Ok(Action::CancelUpload { repository: repository(name)?, upload }),
                _ => Err(ActionError::Method { allow: "GET, HEAD, PATCH, PUT, DELETE" }),
            }
        }
        Route::Manifest(name, text) => match method.as_str() {
            "GET" | "HEAD" => {
                let repository = repository(name)?;
                Ok(Action::GetManifest { repository, reference: reference(text, ActionError::TagUnknown)?, head })
            }
            "PUT" => {
                let repository = repository(name)?;
                let reference = reference(text, ActionError::Tag)?;
                Ok(Action::PutManifest { repository, reference, tags: parameters.tags()? })
            }
            "DELETE" => {
                let repository = repository(name)?;
                Ok(match reference(text, ActionError::TagUnknown)? {
                    Reference::Digest(digest) => Action::DeleteManifest { repository, digest },
                    Reference::Tag(tag) => Action::DeleteTag { repository, tag },
                })
            }
            _ => Err(ActionError::Method { allow: "GET, HEAD, PUT, DELETE" }),
        },
        Route::Tags(name) if get || head => {
            Ok(Action::ListTags { repository: repository(name)?, page: parameters.page()? })
        }
        Route::History(name) if get || head => {
            let repository = repository(name)?;
            let tag =
                parameters.first("tag").ok_or(ActionError::TagMissing)?.parse().map_err(ActionError::TagUnknown)?;
            Ok(Action::TagHistory { repository, tag, page: parameters.page()? })
        }
        Route::Delta(name) if get => {
            Ok(Action::GetDelta { repository: repository(name)?, request: parameters.delta()? })
        }
        Route::Probe(name) if get => {
            Ok(Action::ProbeLink { repository: repository(name)?, bytes: parameters.probe_bytes()? })
        }
        Route::Delta(_) | Route::Probe(_) => Err(ActionError::Method { allow: "GET" }),
        Route::Referrers(name, subject) if get || head => Ok(Action::ListReferrers {
            repository: repository(name)?,
            subject: subject.parse()?,
            artifact_type: parameters.first("artifactType").filter(|text| !text.is_empty()).map(str::to_owned),
            page: parameters.page()?,
        }),
        _ => Err(ActionError::Method { allow: "GET, HEAD" }),
    }
}

/// Some clients encode the whole name: `team%2Fapp`.
fn repository(components: &[String]) -> Result<RepositoryName, ActionError> {
    Ok(components.join("/").parse()?)
}

/// A tag cannot contain a colon, so a text with one must be a digest.
fn reference(text: &str, wrong: fn(TagError) -> ActionError) -> Result<Reference, ActionError> {
    if text.contains(':') {
        return Ok(Reference::Digest(text.parse()?));
    }
    text.parse().map(Reference::Tag).map_err(wrong)
}
