//! The third stage of a request: authorizes its action, and calls the handler of its resource.

use bytes::Bytes;
use http::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderValue, LOCATION};
use http::request::Parts;
use http::{Method, Response, StatusCode};

use super::admit::pace_request;
use crate::http::action::{Action, corrected_path};
use crate::http::body::Body;
use crate::http::response::{self, HandlerResult};
use crate::http::{
    HandlerContext, access, administration, blobs, catalog, deltas, manifests, mirrored, pull_through, referrers,
    replicated, tags, uploads,
};
use crate::web;
use roadstead_core::api_error::{ActionError, ApiError, Code, internal_error};
use roadstead_core::push::receive::RequestBody;
use roadstead_index::IndexError;
use roadstead_upstream::REPLICATION_HEADER;

/// The body of a request that may be dispatched more than once.
pub(super) struct RepeatableBody {
    /// `None` once a handler has taken it.
    unread: Option<RequestBody>,
    /// The body of an administration request, once it is read.
    saved: Bytes,
}

impl RepeatableBody {
    pub const fn new(body: RequestBody) -> Self {
        Self { unread: Some(body), saved: Bytes::new() }
    }

    /// Whether another attempt would get all of the body that the action needs.
    pub fn is_available_for(&self, action: &Action) -> bool {
        self.unread.is_some() || action.is_read() || matches!(action, Action::Administer(_))
    }
}

pub(super) async fn dispatch(call: &HandlerContext, action: &Action, body: &mut RepeatableBody) -> HandlerResult {
    access::check(&call.context, action).await?;

    let paced = |body| pace_request(&call.services, &call.admission, body);
    match action {
        Action::Administer(operation) => {
            body.unread = body.unread.take().map(paced);
            Box::pin(administration::run(call, operation, &mut body.unread, &mut body.saved)).await
        }
        action => call_handler(call, body.unread.take().map(paced).unwrap_or_default(), action.clone()).await,
    }
}

/// Every request reserves memory for the largest handler here, and moves it several times. The handlers
/// that can submit a command are boxed, so that pulls of manifests do not pay for them.
async fn call_handler(call: &HandlerContext, body: RequestBody, action: Action) -> HandlerResult {
    // A replication gets only what is stored, so that no request can go in a circle.
    if let Some(sender) = call.headers.get(REPLICATION_HEADER) {
        replicated::refuse_own(call, sender)?;
        Box::pin(replicated::refuse_restricted(call, sender, &action)).await?;
    } else if let Some(repository) = mirrored::repository(call, &action) {
        return Box::pin(pull_through::answer(call, repository, action)).await;
    } else if let Some(repository) = replicated::repository(call, &action) {
        return Box::pin(pull_through::answer(call, repository, action)).await;
    }

    match action {
        // The index would refuse a blob only after all its bytes were stored.
        Action::StartUpload { .. } | Action::AppendUpload { .. } | Action::FinishUpload { .. }
            if call.context.app.index.is_read_only() =>
        {
            Err(IndexError::ReadOnly.into())
        }
        Action::OpenPage(request) => {
            Ok(Box::pin(web::respond(crate::features::web_ui(), &call.context, &call.headers, &request, body))
                .await?
                .map(Body::full))
        }
        Action::IssueToken { .. } | Action::Administer(_) => {
            Err(internal_error().cause(anyhow::anyhow!("another handler answers this action")))
        }
        Action::CheckVersion => version(call.headers.get(REPLICATION_HEADER)),
        Action::ListRepositories { page } => catalog::list(call, &page).await,
        Action::GetBlob { repository, digest, head: false } => Box::pin(blobs::get(call, repository, digest)).await,
        Action::GetBlob { repository, digest, head: true } => Box::pin(blobs::head(call, repository, digest)).await,
        Action::GetDelta { repository, request } => Box::pin(deltas::get(call, repository, request)).await,
        Action::ProbeLink { repository, bytes } => Box::pin(deltas::probe(call, repository, bytes)).await,
        Action::DeleteBlob { repository, digest } => Box::pin(blobs::delete(call, repository, digest)).await,
        Action::StartUpload { repository, start } => Box::pin(uploads::start(call, body, repository, start)).await,
        Action::UploadStatus { repository, upload } => uploads::status(call, &repository, &upload).await,
        Action::AppendUpload { repository, upload } => {
            Box::pin(uploads::write(call, body, repository, upload, None)).await
        }
        Action::FinishUpload { repository, upload, digest } => {
            Box::pin(uploads::write(call, body, repository, upload, Some(digest))).await
        }
        Action::CancelUpload { repository, upload } => Box::pin(uploads::cancel(call, &repository, &upload)).await,
        Action::GetManifest { repository, reference, head } => manifests::get(call, repository, reference, head).await,
        Action::PutManifest { repository, reference, tags } => {
            Box::pin(manifests::put(call, body, repository, reference, tags)).await
        }
        Action::DeleteManifest { repository, digest } => Box::pin(manifests::delete(call, repository, digest)).await,
        Action::DeleteTag { repository, tag } => Box::pin(manifests::delete_tag(call, repository, tag)).await,
        Action::ListTags { repository, page } => tags::list(call, repository, &page).await,
        Action::TagHistory { repository, tag, page } => tags::history(call, repository, tag, &page).await,
        Action::ListReferrers { repository, subject, artifact_type, page } => {
            referrers::list(call, referrers::query(repository, subject, artifact_type, &page)?).await
        }
    }
}

/// A replication gets its mark back. So it learns that this is a Roadstead, even through a proxy that hides the API.
pub(super) fn version(replication: Option<&HeaderValue>) -> HandlerResult {
    let builder =
        replication.into_iter().fold(Response::builder(), |builder, mark| builder.header(REPLICATION_HEADER, mark));
    response::json(builder, "application/json", &serde_json::json!({}))
}

/// Answers a path that is no action. Simple load balancers request `/`. A path with a missing or extra slash is
/// redirected.
pub(super) fn answer_unknown_path(parts: &Parts, error: ActionError) -> HandlerResult {
    let method = &parts.method;
    let path = parts.uri.path();
    if path == "/" && matches!(*method, Method::GET | Method::HEAD) {
        let builder = Response::builder().header(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
        let text = "this is a container registry; its API begins at /v2/\n";
        return response::send(builder.header(CONTENT_TYPE, "text/plain"), Body::full(text));
    }

    let query = parts.uri.query();
    let target = corrected_path(method, path, query).map(|path| match query {
        Some(query) => format!("{path}?{query}"),
        None => path,
    });
    let Some(Ok(target)) = target.map(HeaderValue::try_from) else { return Err(error.into()) };

    // After 301, clients repeat only GET requests.
    let status = if method.is_safe() { StatusCode::MOVED_PERMANENTLY } else { StatusCode::PERMANENT_REDIRECT };
    let text = "the path has a missing or an extra slash; use the path in the Location header";
    Err(ApiError::new(status, Code::Unsupported, text).header(LOCATION, target))
}
