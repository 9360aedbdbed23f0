//! Tags of a whole release: the form that promotes several images in one step, and the tags of a repository as they were at a time.

use askama::Template;
use axum::extract::{Path, Query};
use axum::routing::get;
use axum::{Form, Router};
use serde::Deserialize;

use super::notice;
use crate::api::Handler;
use crate::web::forms::{go_to, invalid_field, time_field, typed_image};
use crate::web::frame::{Done, Frame, query, repository_address};
use crate::web::questions::Question;
use crate::web::{PAGE_ROWS, PageExtension, PageResult, page, parse_address};
use roadstead_api::history::{ListTagsAt, PastTag};
use roadstead_api::images::{MoveTags, TagMoveBody, TagMoves};
use roadstead_api::parameters::Limit;
use roadstead_api::preview::PlannedChange;
use roadstead_protocol::changes::Moment;
use roadstead_types::display::short;
use roadstead_types::repository_name::RepositoryName;

pub fn routes() -> Router {
    Router::new().route("/-/promote", get(promote_form).post(promote)).route("/-/past/{*repository}", get(past))
}

#[derive(Template)]
#[template(path = "images/changes/promote.html")]
struct PromotePage {
    frame: Frame,
}

async fn promote_form(context: PageExtension) -> PageResult {
    page(&PromotePage { frame: Frame::new(&context) })
}

#[derive(Deserialize)]
struct PromoteForm {
    /// An image and a tag in each line.
    moves: String,
    #[serde(default)]
    release: String,
    /// See [`Question::answer`].
    #[serde(default)]
    confirmed: String,
}

async fn promote(context: PageExtension, Form(form): Form<PromoteForm>) -> PageResult {
    let mut moves = Vec::new();
    for line in form.moves.lines().filter(|line| !line.trim().is_empty()) {
        let [from, to] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            return Err(invalid_field(format!(
                "{line:?} is not an image and a tag; write it as build/app:7f3c prod/app:stable"
            )));
        };
        let (tag, to) = (typed_image(&context, to).to_owned(), Some(typed_image(&context, from).to_owned()));
        moves.push(TagMoveBody { tag, to, ..TagMoveBody::default() });
    }
    let question = Question::of_change(&context, &PlannedChange::Moves(moves.clone())).await?;
    if let Some(page) = question.ask(&context, &form.confirmed, &[("moves", &form.moves), ("release", &form.release)]) {
        return page;
    }
    let release = Some(form.release.trim().to_owned()).filter(|name| !name.is_empty());
    let name = release.clone().or_else(|| moves.first().map(|first| first.tag.clone())).unwrap_or_default();
    let write_once = question.agreed_override();
    let result = MoveTags { write_once }.handle(context.api(), TagMoves { moves, partial: false, release }).await;
    go_to("/-/changes", notice(Done::Moved, &name, result)?)
}

#[derive(Template)]
#[template(path = "images/changes/past.html")]
struct PastPage {
    frame: Frame,
    name: String,
    repository_address: String,
    at: String,
    rows: Vec<PastTag>,
    next: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct PastParameters {
    at: String,
    last: Option<String>,
}

async fn past(
    context: PageExtension,
    Path(text): Path<String>,
    Query(parameters): Query<PastParameters>,
) -> PageResult {
    let name: RepositoryName = parse_address(&text)?;
    let PastParameters { at, last } = parameters;
    let moment =
        Moment::Time(time_field(&at)?.map_or_else(|| context.request.app.index.time(), |minute| *minute.end()));
    let found =
        context.call(ListTagsAt { repository: name.clone(), at: moment, last, limit: Limit(PAGE_ROWS) }).await?;
    let frame = Frame::in_repository(&context, &name).await?;
    page(&PastPage {
        rows: found.tags,
        next: found.next.map(|last| query([("at", &at), ("last", &last)])),
        repository_address: repository_address(&name),
        name: name.to_string(),
        at,
        frame,
    })
}
