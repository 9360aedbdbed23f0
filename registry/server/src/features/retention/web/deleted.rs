//! The page of what a retention policy has deleted, as far as the stored events go back.

use askama::Template;
use axum::extract::{Path, Query};
use serde::Deserialize;

use crate::web::frame::{Frame, query};
use crate::web::texts::fill;
use crate::web::{PAGE_ROWS, PageContext, PageError, PageExtension, PageResult, page, parse_address};
use roadstead_api::events::{EventBody, EventQuery};
use roadstead_api::resource::Resource;
use roadstead_api::retention::Retentions;
use roadstead_protocol::changes::{EventCursor, EventOrder};
use roadstead_protocol::retention::CAUSE_PREFIX;
use roadstead_types::display::short;

#[derive(Template)]
#[template(path = "retention/deleted.html")]
struct DeletedPage {
    frame: Frame,
    name: String,
    rows: Vec<EventBody>,
    /// Whether the rows are from all stored events.
    is_complete: bool,
    next: Option<String>,
}

#[derive(Deserialize)]
pub struct DeletedParameters {
    before: Option<String>,
}

fn image_name(event: &EventBody) -> String {
    match (&event.tag, &event.digest) {
        (None, Some(digest)) => format!("{}@{}", event.repository, short(digest)),
        _ => event.image(),
    }
}

/// The latest deletions of a policy before an event, and where the next page begins.
async fn deletions(
    context: &PageContext,
    name: &str,
    before: Option<EventCursor>,
) -> Result<(Vec<EventBody>, Option<String>), PageError> {
    let cause = Some(format!("{CAUSE_PREFIX}{name}"));
    // The policy may have had other repositories before.
    let all = EventQuery::new(EventOrder::Before(before), Vec::new(), PAGE_ROWS);
    let mut events = context.api().events_with_cause(&all, cause.clone()).await?;

    // During an upgrade, an index node of the previous release lists all causes.
    events.items.retain(|event| event.cause == cause);
    Ok((events.items, events.next.filter(|_| events.more).map(|cursor| cursor.to_string())))
}

pub async fn list(
    context: PageExtension,
    Path(name): Path<String>,
    Query(parameters): Query<DeletedParameters>,
) -> PageResult {
    // Only those who manage the policy learn that it exists.
    context.call(Retentions::get(&name)).await?;

    let before = parameters.before.as_deref().map(parse_address).transpose()?;
    let (rows, next) = deletions(&context, &name, before).await?;
    page(&DeletedPage {
        frame: Frame::new(&context),
        name,
        rows,
        is_complete: before.is_none() && next.is_none(),
        next: next.map(|before| query([("before", &before)])),
    })
}
