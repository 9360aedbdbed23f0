//! API operations that evaluate images without changing them.

use std::sync::Arc;

use crate::api::{ApiContext, ApiResult, Handler};
use roadstead_api::gates::{self as api, Check, Signers};
use roadstead_core::admission::Subject;
use roadstead_core::admission::rules::{CompiledGate, Rules};
use roadstead_core::api_error::bad_request;
use roadstead_protocol::access::policy::Verb;
use roadstead_types::digest::Digest;
use roadstead_types::image_name::ImageName;
use roadstead_types::reference::Reference;

impl ApiContext<'_> {
    /// The digest of an image that its repository has, and the caller can pull.
    async fn existing(&self, image: &ImageName) -> ApiResult<Digest> {
        self.stored_digest(image, Reference::Digest(self.resolve(image).await?)).await
    }
}

impl Handler for api::CheckImage {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<Check> {
        check(context, &self, true).await
    }
}

/// See [`Subject::is_awaited`].
pub(super) async fn check(context: ApiContext<'_>, request: &api::CheckImage, is_awaited: bool) -> ApiResult<Check> {
    let source = request.image.repository.clone();
    let digest = context.existing(&request.image).await?;
    let parse =
        |text: &String| context.without_own_host(text).parse().map_err(|why| bad_request(format!("{text:?}: {why}")));
    let target = request.target.as_ref().map(parse).transpose()?;
    let (repository, tag) =
        target.map_or((source.clone(), None), |ImageName { repository, tag, .. }| (repository, tag));

    // The gates of a repository, and the signatures in it, are for those who may use it.
    if context.precheck(Verb::Pull, &repository).await.is_err() {
        context.precheck(Verb::Push, &repository).await?;
    }

    let rules = Rules::current(context.index).await?;
    let is_pull = context.mirror_of(&repository).await.is_some();
    let applies = |gate: &&Arc<CompiledGate>| match &tag {
        _ if is_pull => gate.scope.pulls && gate.scope.covers(&repository),
        Some(tag) if !gate.scope.pulls => gate.scope.guards(&repository, tag),
        _ => gate.scope.covers(&repository),
    };
    let gates: Vec<_> = rules.gates.iter().filter(applies).collect();
    let is_guarded = !gates.is_empty();

    let sources = Vec::from_iter(Some(source).filter(|source| *source != repository));
    let subject = Subject { sources, is_pull, is_awaited, ..Subject::new(repository.clone(), digest) };
    // Without a target, the question is about the name that the image was given by.
    let tag = if request.target.is_some() { tag.as_ref() } else { request.image.tag.as_ref() };
    let exempt = is_guarded && context.admission().is_exempt(&subject, tag).await?;

    let mut gates = if exempt { Vec::new() } else { context.admission().evaluate(&rules, &gates, &subject).await?.1 };
    if let Some(source) = subject.sources.first() {
        let source = Subject { is_awaited, ..Subject::new(source.clone(), digest) };
        gates.extend(context.admission().objections_of_source(&rules, source, tag).await?);
    }

    let mut check = Check { digest: digest.to_string(), admitted: false, gates, exempt };
    // A mistyped target must not pass for a checked one.
    check.admitted = is_guarded && check.refusals().count() == 0;
    Ok(check)
}

impl Handler for api::GetSigners {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<Signers> {
        let digest = context.existing(&self.image).await?;
        let rules = Rules::current(context.index).await?;
        Ok(context.admission().signers(&rules, &Subject::new(self.image.repository, digest)).await?)
    }
}
