//! Pulls from a repository whose replication has `onMiss: fetch`. What is not copied yet is passed through from the source, after the
//! index has authorized the caller. What was deleted here stays deleted.

use std::time::Duration;

use http::header::HeaderValue;
use http::{Method, Response, StatusCode};

use super::action::Action;
use super::pull_through::{PullThrough, RemoteList, respond_with_blob};
use super::response::HandlerResult;
use super::{HandlerContext, blobs, conditions, gated, manifests, tags};
use crate::api::conflict;
use crate::features::mirrors::blobs::BlobBody;
use crate::features::replications::{CopyError, ReplicatedRepository, own_mark};
use roadstead_core::api_error::{ApiError, Code, forbidden};
use roadstead_core::error_mapping;
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::mirror::{GetRestriction, split_mirror};
use roadstead_protocol::query::{ListReferrers, ListTags, Page, Referrer};
use roadstead_protocol::replication::{CopyState, GetCopies};
use roadstead_types::digest::Digest;
use roadstead_types::manifest::Manifest;
use roadstead_types::reference::{Reference, Tag};
use roadstead_types::repository_name::RepositoryName;
use roadstead_upstream::Identity::Account;
use roadstead_upstream::UpstreamError;
use roadstead_upstream::copy::{COMMAND_MARK, RESTRICTED_REASON};

/// Less than containerd waits for a response.
const SOURCE_TIMEOUT: Duration = Duration::from_secs(15);
const REFERENCES_PER_QUERY: usize = 1000;

/// A replication that reaches its own registry would find everything complete.
pub fn refuse_own(call: &HandlerContext, sender: &HeaderValue) -> Result<(), ApiError> {
    if *sender != own_mark(&call.context.app.index) {
        return Ok(());
    }
    let text = "this address leads to the registry of the replication itself; give the source a host name of its own";
    Err(conflict(text))
}

/// A replication cannot read a restricted repository, since its copy would not be restricted. `HEAD` stays open, for pushing.
pub async fn refuse_restricted(call: &HandlerContext, sender: &HeaderValue, action: &Action) -> Result<(), ApiError> {
    let copied = match action {
        Action::GetManifest { head: true, .. } | Action::GetBlob { head: true, .. } => None,
        Action::GetDelta { repository, .. } => Some(repository),
        _ => action.pulled_repository(),
    };
    let Some(repository) = copied else { return Ok(()) };

    let index = &call.context.app.index;
    let query = GetRestriction { repository: repository.clone() };
    if sender == COMMAND_MARK || split_mirror(repository).is_none() || index.query(query).await?.is_none() {
        return Ok(());
    }
    call.context.precheck(Verb::Pull, repository).await?;
    Err(forbidden(RESTRICTED_REASON))
}

/// The repository of a request that may need the source. HEAD of a blob does not, since a client that sees it would not push it.
pub fn repository(call: &HandlerContext, action: &Action) -> Option<ReplicatedRepository> {
    match action {
        Action::GetBlob { head: true, .. } => None,
        _ => call.services.replications.fetching(action.pulled_repository()?),
    }
}

impl PullThrough for ReplicatedRepository {
    async fn manifest(&self, call: &HandlerContext, reference: Reference, head: bool) -> HandlerResult {
        let pull = Pull { call, repository: self };
        match manifests::get(call, self.name.clone(), reference.clone(), head).await {
            Err(error) if is_miss(&error) => Box::pin(pull.manifest(reference, head)).await,
            stored => stored,
        }
    }

    /// `HEAD` does not come here: see [`repository`].
    async fn blob(&self, call: &HandlerContext, digest: Digest, _: bool) -> HandlerResult {
        let pull = Pull { call, repository: self };
        match blobs::get(call, self.name.clone(), digest).await {
            Err(error) if is_miss(&error) => Box::pin(pull.blob(digest)).await,
            stored => stored,
        }
    }

    async fn remote_tags(
        &self,
        call: &HandlerContext,
        query: &ListTags,
        is_stored: bool,
    ) -> Result<RemoteList<Tag>, ApiError> {
        let mut listed = match ask(self.active.remote.list_tags(&self.path, Account)).await {
            Err(_) if is_stored => return Ok(incomplete()),
            Ok(None) if !is_stored => return Err(tags::unknown_repository()),
            listed => listed?.unwrap_or_default(),
        };

        listed.retain(|tag| self.active.replication.may_copy(tag) && query.last.as_deref() < Some(tag.as_str()));
        let pull = Pull { call, repository: self };
        pull.undeleted(listed, query.limit, Reference::Tag).await
    }

    async fn remote_referrers(
        &self,
        call: &HandlerContext,
        query: &ListReferrers,
        _: &Page<Referrer>,
    ) -> Result<RemoteList<Referrer>, ApiError> {
        let pull = Pull { call, repository: self };
        let listed = match ask(self.active.remote.list_referrers(&self.path, &query.subject, Account)).await {
            Err(_) if !pull.is_absent(Reference::Digest(query.subject)).await? => return Ok(incomplete()),
            listed => listed?.unwrap_or_default(),
        };

        pull.undeleted(listed, usize::MAX, |referrer| Reference::Digest(referrer.digest)).await
    }
}

/// The list of a source that has failed.
fn incomplete<T>() -> RemoteList<T> {
    let warning = "this list may be incomplete, since the source of the replication has failed";
    RemoteList { items: None, warning: Some(warning.to_owned()) }
}

/// Copies the parts of a pushed manifest, which its client may have seen here and so has not pushed. Returns whether all are here now.
pub async fn copy_parts(call: &HandlerContext, name: &RepositoryName, manifest: &Manifest) -> Result<bool, ApiError> {
    let Some(repository) = call.services.replications.fetching(name) else { return Ok(false) };
    let pull = Pull { call, repository: &repository };
    if !matches!(pull.states(Vec::new()).await, Ok(Some(_))) {
        return Ok(false);
    }
    match pull.repository.copy_parts(manifest).await {
        Ok(()) => Ok(true),
        Err(CopyError::Lost(_) | CopyError::Unusable(_)) => Ok(false),
        Err(CopyError::Refused(why)) => Err(forbidden(why)),
        Err(error) => Err(unavailable(error)),
    }
}

/// A damaged image is no miss: the answer of the source would keep a client from repairing it.
fn is_miss(error: &ApiError) -> bool {
    error.status == StatusCode::NOT_FOUND && !error.hides && !matches!(error.code, Code::ManifestBlobUnknown)
}

fn unavailable(error: impl std::fmt::Display) -> ApiError {
    let text = format!("this is not copied yet, and the source of the replication has failed: {error}");
    error_mapping::upstream_failure(text)
}

/// `None` if the source has no such thing. Many registries deny access to a repository that they lack.
async fn ask<T>(request: impl Future<Output = Result<T, UpstreamError>>) -> Result<Option<T>, ApiError> {
    match tokio::time::timeout(SOURCE_TIMEOUT, request).await.map_err(|_| unavailable("timed out"))? {
        Err(UpstreamError::NotFound { .. } | UpstreamError::Denied(_)) => Ok(None),
        answer => answer.map(Some).map_err(unavailable),
    }
}

struct Pull<'c> {
    call: &'c HandlerContext,
    repository: &'c ReplicatedRepository,
}

impl Pull<'_> {
    /// Authorizes the caller. `None` if the replication has ended.
    async fn states(&self, references: Vec<Reference>) -> Result<Option<Vec<CopyState>>, ApiError> {
        let copies =
            self.call.context.query(GetCopies { repository: self.repository.name.clone(), references }).await?;
        Ok((copies.replication.as_ref() == Some(&self.repository.active.name)).then_some(copies.states))
    }

    async fn is_absent(&self, reference: Reference) -> Result<bool, ApiError> {
        Ok(self.states(vec![reference]).await?.is_some_and(|states| states == [CopyState::Absent]))
    }

    /// The first items of the source that were not deleted here: more than `enough`, if there are so many.
    async fn undeleted<T: Clone>(
        &self,
        items: Vec<T>,
        enough: usize,
        reference: fn(T) -> Reference,
    ) -> Result<RemoteList<T>, ApiError> {
        let mut left = Vec::new();
        for items in items.chunks(REFERENCES_PER_QUERY) {
            let states = self.states(items.iter().cloned().map(reference).collect()).await?.unwrap_or_default();
            left.extend(
                items.iter().zip(states).filter(|(_, state)| !state.is_deleted()).map(|(item, _)| item.clone()),
            );
            if left.len() > enough {
                break;
            }
        }
        Ok(RemoteList { items: Some(left.into()), warning: None })
    }

    async fn manifest(&self, reference: Reference, head: bool) -> HandlerResult {
        let Self { call, repository } = self;
        let app = &self.call.context.app;
        let is_selected = !matches!(&reference, Reference::Tag(tag) if !repository.active.replication.may_copy(tag));
        if is_selected && self.is_absent(reference.clone()).await? {
            let request = repository.active.remote.get_manifest(
                &repository.path,
                &reference,
                Account,
                app.config.manifests.max_bytes,
            );
            match ask(request).await {
                Ok(Some(found)) => {
                    // A client may pin what it gets, so it gets nothing that could stay behind.
                    repository.add_miss(&reference, found.digest).await.map_err(error_mapping::unavailable)?;

                    let manifest = found.as_stored(app.index.time());
                    let asked = manifests::Asked::new(&reference, head);
                    if let Reference::Tag(tag) = &reference {
                        gated::refuse_uncopied(call, &repository.name, &manifest, tag).await?;
                    }
                    return manifests::respond(call, &repository.name, manifest, Response::builder(), (asked, false))
                        .await;
                }
                // Clients send HEAD before a push, which must work without the source.
                Err(error) if !head => return Err(error),
                Ok(None) | Err(_) => {}
            }
        }

        // It may have arrived meanwhile.
        manifests::get(call, repository.name.clone(), reference, head).await
    }

    async fn blob(&self, digest: Digest) -> HandlerResult {
        let Self { call, repository } = self;
        let request = |range| repository.active.remote.blob(Method::GET, &repository.path, &digest, range, Account);
        let range = conditions::range(&call.headers, &digest);

        if self.states(Vec::new()).await?.is_some()
            && let Some(response) = ask(request(range.cloned())).await?
        {
            let body = BlobBody::passed(
                response,
                async { Ok(request(None).await?) },
                (digest, None),
                repository.active.passed_bytes.clone(),
            );
            return respond_with_blob(digest, body.await.map_err(unavailable)?);
        }

        blobs::get(call, repository.name.clone(), digest).await
    }
}
