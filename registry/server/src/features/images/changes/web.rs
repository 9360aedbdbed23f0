//! The buttons that delete, move and restore images. Each change leads to the next page, which says what was done and offers to undo it.

pub(crate) mod deleted;
mod releases;

use askama::Template;
use axum::Form;
use axum::Router;
use axum::extract::Path;
use axum::routing::{get, post};
use http::HeaderValue;
use serde::Deserialize;

use crate::api::{ApiResult, Handler, conflict};
use crate::features::gates::web::refusal;
use crate::features::images::browse::web::use_lines;
use crate::web::forms::{given, go_to, typed_image};
use crate::web::frame::{Done, Frame, address, repository_address};
use crate::web::questions::Question;
use crate::web::{PageError, PageExtension, PageResult, page, parse_address};
use roadstead_api::images::{Changes, DeleteImages, MoveTags, Permanent, TagMoveBody, TagMoves, Undo, UndoBody};
use roadstead_api::preview::{PlannedChange, PreviewChange, first_names};
use roadstead_api::statistics::display_freed;
use roadstead_types::image_name::ImageName;

pub fn routes() -> Router {
    Router::new()
        .route("/-/delete/{*image}", get(confirm_deletion))
        .route("/-/delete", post(delete))
        .route("/-/move", post(move_tag))
        .route("/-/undo", post(undo))
        .route("/-/deleted/{*repository}", get(deleted::list))
        .merge(releases::routes())
}

/// What a change did, and the position with which it can be undone if it was one.
pub fn changes(result: ApiResult<Changes>) -> Result<Option<u64>, PageError> {
    let changes = result?;
    if changes.tags + changes.manifests == 0
        && let Some(skipped) = changes.skips.first()
    {
        let text = format!("{}: {}", skipped.image, skipped.reason);
        return Err(conflict(text).into());
    }
    Ok(match changes.positions.as_slice() {
        [position] => Some(*position),
        _ => None,
    })
}

/// The cookie for the notice of a change that has set tags, with the warnings of gates.
fn notice(done: Done, image: &str, result: ApiResult<Changes>) -> Result<Option<HeaderValue>, PageError> {
    let warnings = result.as_ref().map(|changes| changes.warnings.clone()).unwrap_or_default();
    Ok(done.cookie_of_change(image, changes(result)?, &warnings))
}

#[derive(Template)]
#[template(path = "images/changes/delete.html")]
struct DeletePage {
    frame: Frame,
    image: String,
    address: String,
    is_tag: bool,
    /// A mirror has fetched it, so it cannot be restored.
    is_copy: bool,
    explanation: &'static str,
    uses: Vec<String>,
    /// The tags of the image or the repository.
    tags: String,
    freed: Option<String>,
    freed_permanently: Option<String>,
    /// The deleted images that hold layers which a permanent deletion would free otherwise.
    restorable: Vec<String>,
    question: Question,
}

/// Asks before something is deleted, and says what goes, who uses it and what protects it.
pub async fn confirm_deletion(context: PageExtension, Path(text): Path<String>) -> PageResult {
    let name: ImageName = parse_address(&text)?;
    let frame = Frame::new(&context);
    let t = frame.language.texts();
    let uses = match context.api().uses(&name).await {
        Ok(uses) => use_lines(t, &uses),
        Err(error) if error.status.is_server_error() => vec![t.uses_incomplete.to_owned()],
        Err(_) => Vec::new(),
    };
    let is_tag = name.tag.is_some() && name.digest.is_none();
    let is_copy = context.api().has_only_copies(&name.repository).await?;
    let explanation = match name.reference() {
        _ if is_copy => t.deletes_copy,
        None => t.deletes_repository,
        Some(_) if is_tag => "",
        Some(_) => t.deletes_image,
    };
    let preview = context.send(PreviewChange {}, PlannedChange::Delete(name.to_string())).await?;
    let (tags, question) = (first_names(&preview.tags, preview.tag_count), Question::of_preview(t, &preview));
    page(&DeletePage {
        freed: preview.freed.map(display_freed),
        freed_permanently: preview.permanent.as_ref().map(|permanent| display_freed(permanent.freed)),
        restorable: preview.permanent.into_iter().flat_map(|permanent| permanent.restorable.holders).collect(),
        tags,
        question,
        address: address(&name),
        image: name.to_string(),
        is_tag,
        is_copy,
        explanation,
        uses,
        frame,
    })
}

#[derive(Debug, Deserialize)]
pub struct DeleteForm {
    image: String,
    /// `tag`: only the tag. `now`: permanently, to free the space.
    #[serde(default)]
    what: String,
    /// See [`Question::answer`].
    #[serde(default)]
    confirmed: String,
}

pub async fn delete(context: PageExtension, Form(form): Form<DeleteForm>) -> PageResult {
    let name: ImageName = parse_address(&form.image)?;
    let moves = vec![TagMoveBody { tag: name.to_string(), ..TagMoveBody::default() }];
    let is_tag = form.what == "tag";
    let change = if is_tag { PlannedChange::Moves(moves.clone()) } else { PlannedChange::Delete(name.to_string()) };
    let fields = [("image", form.image.as_str()), ("what", &form.what)];
    let question = Question::of_change(&context, &change).await?;
    if let Some(page) = question.ask(&context, &form.confirmed, &fields) {
        return page;
    }

    let write_once = question.agreed_override();
    let result = if is_tag {
        MoveTags { write_once }.handle(context.api(), TagMoves { moves, ..TagMoves::default() }).await
    } else {
        DeleteImages { permanent: Permanent(form.what == "now"), write_once, image: name.clone() }
            .handle(context.api(), ())
            .await
    };
    let undo = changes(result)?;
    let next = if name.reference().is_some() { repository_address(&name.repository) } else { "/".to_owned() };
    go_to(&next, Done::Deleted.cookie(&name.to_string(), undo))
}

#[derive(Debug, Deserialize)]
pub struct MoveForm {
    tag: String,
    to: String,
    /// The digest that the page showed, or `none`. Absent: the tag is moved wherever it points.
    expect: Option<String>,
    /// See [`Question::answer`].
    #[serde(default)]
    confirmed: String,
}

pub async fn move_tag(context: PageExtension, Form(form): Form<MoveForm>) -> PageResult {
    let name = typed_image(&context, &form.tag);
    let (to, expect) = (Some(form.to.clone()), form.expect.clone());
    let moves = vec![TagMoveBody { tag: name.to_owned(), to, expect, ..TagMoveBody::default() }];
    let mut fields = vec![("tag", name), ("to", &form.to)];
    fields.extend(form.expect.as_deref().map(|expect| ("expect", expect)));
    let question = Question::of_change(&context, &PlannedChange::Moves(moves.clone())).await?;
    if let Some(page) = question.ask(&context, &form.confirmed, &fields) {
        return page;
    }
    let write_once = question.agreed_override();
    let result = MoveTags { write_once }.handle(context.api(), TagMoves { moves, ..TagMoves::default() }).await;
    if let Err(error) = &result
        && let Some(page) = refusal::explain(&context, &form.to, name, error).await
    {
        return page;
    }
    go_to(&format!("/-/history/{name}"), notice(Done::Moved, name, result)?)
}

#[derive(Debug, Deserialize)]
pub struct UndoForm {
    position: u64,
    /// Empty for all repositories.
    repository: String,
    /// What the page showed, for the notice.
    #[serde(default)]
    image: String,
    #[serde(default)]
    next: String,
    /// See [`Question::answer`].
    #[serde(default)]
    confirmed: String,
}

pub async fn undo(context: PageExtension, Form(form): Form<UndoForm>) -> PageResult {
    let body = UndoBody { position: form.position, repository: given(&form.repository).map(str::to_owned) };
    let position = form.position.to_string();
    let fields = [
        ("position", position.as_str()),
        ("repository", &form.repository),
        ("image", &form.image),
        ("next", &form.next),
    ];
    let question = Question::of_change(&context, &PlannedChange::Undo(body.clone())).await?;
    if let Some(page) = question.ask(&context, &form.confirmed, &fields) {
        return page;
    }
    let result = Undo { write_once: question.agreed_override() }.handle(context.api(), body).await;
    go_to(&form.next, notice(Done::Undone, &form.image, result)?)
}
