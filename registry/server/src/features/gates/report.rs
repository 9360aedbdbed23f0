//! The report of a gate: what it says about each tag that it guards, a page at a time.

use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};

use super::definition;
use crate::api::{ApiContext, ApiResult, Handler};
use crate::features::stored::stored_spec;
use roadstead_api::gates::{Gate, GateReport, ReportGate, ReportedTag};
use roadstead_core::admission::Subject;
use roadstead_core::admission::evaluation::reasons_in_one_line;
use roadstead_core::admission::rules::{CompiledGate, Rules};
use roadstead_core::api_error::bad_request;
use roadstead_protocol::gate::GateScope;
use roadstead_protocol::query::{ListRepositories, ListTags};
use roadstead_types::image_name::ImageName;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;

/// What one page of a report examines.
const TAGS_PER_PAGE: usize = 200;
const REPOSITORIES_PER_QUERY: usize = 1000;
/// An evaluation can wait for the store, for a signature or an SBOM.
const CONCURRENT_EVALUATIONS: usize = 8;

struct ListedTag {
    repository: RepositoryName,
    tag: Tag,
    is_in_mirror: bool,
}

enum Verdict {
    /// The gate does not guard the tag, or the tag was deleted after it was listed.
    Skipped,
    Passed,
    Failed(ReportedTag),
}

impl Handler for ReportGate {
    async fn handle(self, context: ApiContext<'_>, spec: Gate) -> ApiResult<GateReport> {
        // One with a name may be stored already, and then stays in force with its flaws.
        if self.name.is_none() {
            definition::refuse_flaws(context, &spec).await?;
        }

        let stored = match &self.name {
            Some(name) => stored_spec::<Gate>(context, name).await?,
            None => None,
        };
        let spec = spec.inheriting(stored.as_ref().map(|(stored, _)| stored));

        let gate = Arc::new(CompiledGate::new(self.name.unwrap_or_else(|| "trial".into()), spec).map_err(bad_request)?);
        let rules = Rules::current(context.index).await?;

        let tags = list_page(context, &gate.scope, self.last.as_deref()).await?;
        let next = tags.get(TAGS_PER_PAGE - 1).map(|last| format!("{}:{}", last.repository, last.tag));
        let mut report = GateReport { next, ..GateReport::default() };

        let evaluations: Vec<_> = tags.into_iter().map(|listed| evaluate(context, &rules, &gate, listed)).collect();
        let mut verdicts = stream::iter(evaluations).buffered(CONCURRENT_EVALUATIONS);
        while let Some(verdict) = verdicts.try_next().await? {
            match verdict {
                Verdict::Skipped => {}
                Verdict::Passed => report.passed += 1,
                Verdict::Failed(tag) => report.failed.push(tag),
            }
        }
        Ok(report)
    }
}

/// The tags in the repositories of a gate, after `REPOSITORY:TAG`.
async fn list_page(context: ApiContext<'_>, scope: &GateScope, after: Option<&str>) -> ApiResult<Vec<ListedTag>> {
    let after = after.and_then(|after| after.split_once(':'));
    let mut last = after.map(|(repository, _)| repository.to_owned());
    let mut last_tag = after.map(|(_, tag)| tag.to_owned());
    let mut names: Vec<RepositoryName> = last.iter().filter_map(|name| name.parse().ok()).collect();

    let mut page = Vec::new();
    loop {
        for repository in names.iter().filter(|name| scope.covers(name)) {
            let is_in_mirror = context.mirror_of(repository).await.is_some();
            let limit = TAGS_PER_PAGE - page.len();
            let query = ListTags { repository: repository.clone(), last: last_tag.take(), limit };
            let tags = context.index.query(query).await?.into_iter().flat_map(|page| page.items);
            page.extend(tags.map(|tag| ListedTag { repository: repository.clone(), tag, is_in_mirror }));
            if page.len() == TAGS_PER_PAGE {
                return Ok(page);
            }
        }

        last_tag = None;
        names = context.index.query(ListRepositories { last, limit: REPOSITORIES_PER_QUERY }).await?.items;
        last = names.last().map(ToString::to_string);
        if last.is_none() {
            return Ok(page);
        }
    }
}

async fn evaluate(
    context: ApiContext<'_>,
    rules: &Rules,
    gate: &Arc<CompiledGate>,
    ListedTag { repository, tag, is_in_mirror }: ListedTag,
) -> ApiResult<Verdict> {
    let is_guarded = gate.scope.pulls || (!is_in_mirror && gate.scope.guards(&repository, &tag));
    if !is_guarded {
        return Ok(Verdict::Skipped);
    }

    let image = ImageName { repository: repository.clone(), tag: Some(tag.clone()), digest: None };
    let Some(digest) = context.current(&image).await? else { return Ok(Verdict::Skipped) };
    let subject = Subject { is_pull: is_in_mirror, is_awaited: false, ..Subject::new(repository, digest) };
    if context.admission().is_exempt(&subject, Some(&tag)).await? {
        return Ok(Verdict::Skipped);
    }

    let (_, results) = context.admission().evaluate(rules, &[gate], &subject).await?;
    let Some(result) = results.first().filter(|result| !result.reasons.is_empty()) else { return Ok(Verdict::Passed) };
    Ok(Verdict::Failed(ReportedTag {
        repository: subject.repository.to_string(),
        tag: tag.to_string(),
        digest: digest.to_string(),
        reason: reasons_in_one_line(result),
    }))
}
