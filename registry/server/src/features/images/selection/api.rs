//! The API operations that preview and delete a selection. Both begin with the same plan of the index.

use std::sync::LazyLock;

use crate::api::{ApiContext, ApiResult, Handler, conflict, parse};
use crate::web::forms::fingerprint;
use roadstead_api::accounts::time;
use roadstead_api::images::Changes;
use roadstead_api::selection::{DeleteSelection, PreviewSelection, Selection, SelectionPreview, Spared};
use roadstead_core::api_error::bad_request;
use roadstead_memory_cache::Cache;
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::command::Command;
use roadstead_protocol::image_list::{DeleteSelected, DeletionPlan, ImageFilter, MAX_SELECTED, PlanDeletion, Selected};
use roadstead_types::repository_name::RepositoryName;

const MAX_UNFINISHED_DELETIONS: u64 = 1000;

/// Where the last step of each unfinished deletion has stopped. The next one begins there, and so does not examine again what stays. It
/// finds all matches wherever it begins.
static NEXT_STARTS: LazyLock<Cache<String, Vec<u8>>> = LazyLock::new(|| Cache::new(MAX_UNFINISHED_DELETIONS));

async fn plan(
    context: ApiContext<'_>,
    repository: RepositoryName,
    selection: Selection,
    step_start: Option<Vec<u8>>,
) -> ApiResult<DeletionPlan> {
    let Selection { tags, containing, untagged, digests, before, keep_images, expect: _ } = selection;
    context.check_deletion()?;
    context.precheck(Verb::Delete, &repository).await?;

    let filter = match (tags, containing, untagged) {
        (Some(pattern), None, false) if !pattern.is_empty() => ImageFilter::Tags(pattern),
        (None, Some(text), false) if !text.is_empty() => ImageFilter::Containing(text),
        (None, None, true) if keep_images => {
            return Err(bad_request("keepImages is only for tags; remove it, or untagged"));
        }
        (None, None, true) => ImageFilter::Untagged,
        _ => return Err(bad_request("a selection needs a value in exactly one of tags, containing and untagged")),
    };

    if digests.as_ref().is_some_and(|digests| digests.len() > MAX_SELECTED) {
        return Err(bad_request(format!("a selection has at most {MAX_SELECTED} digests")));
    }
    let digests = digests.map(|digests| digests.iter().map(|digest| parse(digest)).collect()).transpose()?;
    let before = before.as_deref().map(time).transpose().map_err(bad_request)?;

    let now = context.index.time();
    let caller = context.caller();
    Ok(context
        .query(PlanDeletion { repository, filter, digests, before, keeps_images: keep_images, caller, now, step_start })
        .await??)
}

fn name(selected: &Selected) -> String {
    selected.tag.as_ref().map_or_else(|| selected.digest.to_string(), |(tag, _)| tag.to_string())
}

/// What a person has agreed to.
fn fingerprint_of(plan: &DeletionPlan) -> String {
    fingerprint(&(&plan.selected, plan.images, plan.can_undo))
}

impl Handler for PreviewSelection {
    async fn handle(self, context: ApiContext<'_>, selection: Selection) -> ApiResult<SelectionPreview> {
        let plan = plan(context, self.repository, selection, None).await?;

        let mut deletes: Vec<_> = plan.selected.iter().map(name).collect();
        let mut spared: Vec<_> =
            plan.spared.iter().map(|(selected, reason)| Spared { name: name(selected), reason: *reason }).collect();
        deletes.sort_unstable();
        spared.sort_unstable_by(|one, other| one.name.cmp(&other.name));

        Ok(SelectionPreview {
            fingerprint: fingerprint_of(&plan),
            deletes,
            images: plan.images,
            freed_bytes: plan.freed_bytes,
            spared_count: plan.spared_count,
            spared,
            recent: plan.recent,
            remaining: plan.remaining,
            partial: plan.is_partial,
            undoable: plan.can_undo,
            silent_clusters: plan.silent_clusters,
        })
    }
}

impl Handler for DeleteSelection {
    async fn handle(self, context: ApiContext<'_>, selection: Selection) -> ApiResult<Changes> {
        let deletion = fingerprint(&(&self.repository.0, Selection { expect: None, ..selection.clone() }));
        // A preview begins at the start.
        let start = NEXT_STARTS.get(&deletion).filter(|_| selection.expect.is_none()).unwrap_or_default();
        let plan = plan(context, self.repository.0.clone(), selection.clone(), Some(start)).await?;
        if selection.expect.is_some_and(|expected| expected != fingerprint_of(&plan)) {
            return Err(conflict(
                "nothing was deleted, because the selection has changed since its preview; try again",
            ));
        }

        let mut changes = Changes::default();
        if !plan.selected.is_empty() {
            let delete = DeleteSelected {
                repository: self.repository.0,
                selected: plan.selected,
                keeps_images: selection.keep_images,
            };
            changes.add(context.submit_change(Command::DeleteSelected(delete)).await?);
            changes.more = plan.remaining > 0 || plan.is_partial;
        }

        if changes.more {
            NEXT_STARTS.insert(deletion, plan.next_start);
        } else {
            NEXT_STARTS.remove(&deletion);
        }

        if !plan.can_undo {
            changes.positions.clear();
        }
        Ok(changes)
    }
}
