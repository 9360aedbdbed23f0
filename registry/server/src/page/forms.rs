//! What the buttons of the pages do. Each change leads to the next page, which says what was done and offers to undo it.

use std::ops::RangeInclusive;

use askama::Template;
use axum::extract::Path;
use axum::response::{IntoResponse, Redirect};
use axum::{Extension, Form};
use http::header::SET_COOKIE;
use http::{HeaderValue, StatusCode};
use serde::Deserialize;

use super::browse::use_lines;
use super::cookies::{LANGUAGE_COOKIE, THEME_COOKIE, set_cookie};
use super::frame::{Done, Frame, address, repository_address, theme};
use super::questions::Question;
use super::texts::{Language, Texts};
use super::{PageError, PageResult, Visit, Visitor, page};
use crate::admin_api::{ApiResult, Handler};
use crate::api_error::{ActionError, ApiError, Code, bad_request};
use roadstead_api::images::{Changes, DeleteImages, MoveTags, Permanent, TagMoveBody, TagMoves, Undo, UndoBody};
use roadstead_api::preview::{PlannedChange, first_names};
use roadstead_types::image_name::ImageName;
use roadstead_types::time::{self, Time};

/// How long a browser remembers the language and the colors, in seconds.
const DISPLAY_SECONDS: u64 = 365 * 24 * 3600;

/// Prevents open redirects: returns a local path, or `/`. Other sites could follow after `//` and `/\`.
pub fn own_path(text: &str) -> &str {
    let is_own = text.starts_with('/')
        && !text[1..].starts_with(['/', '\\'])
        && text.bytes().all(|byte| byte.is_ascii_graphic());
    if is_own { text } else { "/" }
}

#[allow(clippy::unnecessary_wraps)] // the form of all handlers
pub fn go_to(path: &str, cookies: impl IntoIterator<Item = HeaderValue>) -> PageResult {
    let mut response = Redirect::to(own_path(path)).into_response();
    response.headers_mut().extend(cookies.into_iter().map(|cookie| (SET_COOKIE, cookie)));
    Ok(response)
}

pub fn invalid_field(message: impl Into<String>) -> PageError {
    bad_request(message).into()
}

fn image(text: &str) -> Result<ImageName, PageError> {
    text.parse().map_err(|_| PageError::from(ApiError::from(ActionError::Route)))
}

/// The text of a field, unless it is empty.
pub fn given(text: &str) -> Option<&str> {
    Some(text.trim()).filter(|text| !text.is_empty())
}

/// An image as people type or paste it, without the host of this registry.
pub fn typed_image<'t>(visit: &Visit, text: &'t str) -> &'t str {
    let text = text.trim();
    visit.request.origin.strip_host(text).unwrap_or(text)
}

/// The minute in a field of the type `datetime-local`, taken as UTC. `None` if the field is empty.
pub fn time_field(text: &str) -> Result<Option<RangeInclusive<Time>>, PageError> {
    if text.is_empty() {
        return Ok(None);
    }
    let start = time::parse(&format!("{text}:00Z"));
    let start = start.ok_or_else(|| invalid_field(format!("{text:?} is not a time; write it as 2026-01-31T23:59")))?;
    Ok(Some(start..=start.after(59_999)))
}

/// What a change did, and the position with which it can be undone if it was one.
pub fn changes(result: ApiResult<Changes>) -> Result<Option<u64>, PageError> {
    let changes = result?;
    if changes.tags + changes.manifests == 0
        && let Some(skipped) = changes.skips.first()
    {
        let text = format!("{}: {}", skipped.image, skipped.reason);
        return Err(ApiError::new(StatusCode::CONFLICT, Code::Denied, text).into());
    }
    Ok(match changes.positions.as_slice() {
        [position] => Some(*position),
        _ => None,
    })
}

#[derive(Template)]
#[template(path = "delete.html")]
struct DeletePage {
    frame: Frame,
    t: &'static Texts,
    image: String,
    address: String,
    is_tag: bool,
    /// A mirror has fetched it, so it cannot be restored.
    is_copy: bool,
    explanation: &'static str,
    uses: Vec<String>,
    /// The tags of the image or the repository.
    tags: String,
    question: Question,
}

/// Asks before something is deleted, and says what goes, who uses it and what protects it.
pub async fn confirm_deletion(Extension(visit): Visitor, Path(text): Path<String>) -> PageResult {
    let name = image(&text)?;
    let frame = Frame::new(&visit);
    let t = frame.language.texts();
    let uses = match visit.api().uses(&name).await {
        Ok(uses) => use_lines(t, &uses),
        Err(error) if error.status.is_server_error() => vec![t.uses_incomplete.to_owned()],
        Err(_) => Vec::new(),
    };
    let is_tag = name.tag.is_some() && name.digest.is_none();
    let is_copy = visit.api().has_only_copies(&name.repository).await?;
    let explanation = match name.reference() {
        _ if is_copy => t.deletes_copy,
        None => t.deletes_repository,
        Some(_) if is_tag => "",
        Some(_) => t.deletes_image,
    };
    let preview = visit.api().preview(&PlannedChange::Delete(name.to_string())).await?;
    let (tags, question) = (first_names(&preview.tags, preview.tag_count), Question::of_preview(t, &preview));
    page(&DeletePage {
        tags,
        question,
        t,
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

pub async fn delete(Extension(visit): Visitor, Form(form): Form<DeleteForm>) -> PageResult {
    let name = image(&form.image)?;
    let moves = vec![TagMoveBody { tag: name.to_string(), ..TagMoveBody::default() }];
    let is_tag = form.what == "tag";
    let change = if is_tag { PlannedChange::Moves(moves.clone()) } else { PlannedChange::Delete(name.to_string()) };
    let fields = [("image", form.image.as_str()), ("what", &form.what)];
    if let Some(page) = Question::of_change(&visit, &change).await?.ask(&visit, &form.confirmed, &fields) {
        return page;
    }
    let result = if is_tag {
        MoveTags {}.handle(visit.api(), TagMoves { moves, ..TagMoves::default() }).await
    } else {
        DeleteImages { permanent: Permanent(form.what == "now"), image: name.clone() }.handle(visit.api(), ()).await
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

pub async fn move_tag(Extension(visit): Visitor, Form(form): Form<MoveForm>) -> PageResult {
    let name = typed_image(&visit, &form.tag);
    let (to, expect) = (Some(form.to.clone()), form.expect.clone());
    let moves = vec![TagMoveBody { tag: name.to_owned(), to, expect, ..TagMoveBody::default() }];
    let mut fields = vec![("tag", name), ("to", &form.to)];
    fields.extend(form.expect.as_deref().map(|expect| ("expect", expect)));
    let question = Question::of_change(&visit, &PlannedChange::Moves(moves.clone())).await?;
    if let Some(page) = question.ask(&visit, &form.confirmed, &fields) {
        return page;
    }
    let moves = TagMoves { moves, ..TagMoves::default() };
    let undo = changes(MoveTags {}.handle(visit.api(), moves).await)?;
    go_to(&format!("/-/history/{name}"), Done::Moved.cookie(name, undo))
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

pub async fn undo(Extension(visit): Visitor, Form(form): Form<UndoForm>) -> PageResult {
    let body = UndoBody { position: form.position, repository: given(&form.repository).map(str::to_owned) };
    let position = form.position.to_string();
    let fields = [
        ("position", position.as_str()),
        ("repository", &form.repository),
        ("image", &form.image),
        ("next", &form.next),
    ];
    let question = Question::of_change(&visit, &PlannedChange::Undo(body.clone())).await?;
    if let Some(page) = question.ask(&visit, &form.confirmed, &fields) {
        return page;
    }
    let undo = changes(Undo {}.handle(visit.api(), body).await)?;
    go_to(&form.next, Done::Undone.cookie(&form.image, undo))
}

#[derive(Debug, Deserialize)]
pub struct DisplayForm {
    language: Option<String>,
    theme: Option<String>,
    #[serde(default)]
    next: String,
}

/// Changes the language or the colors of all pages in this browser.
pub async fn display(Form(form): Form<DisplayForm>) -> PageResult {
    let language = form.language.as_deref().and_then(Language::from_tag);
    let language = language.and_then(|language| set_cookie(LANGUAGE_COOKIE, language.tag(), DISPLAY_SECONDS));
    let colors = form.theme.as_deref().and_then(|name| match theme(name) {
        Some(name) => set_cookie(THEME_COOKIE, name, DISPLAY_SECONDS),
        None => set_cookie(THEME_COOKIE, "", 0),
    });
    go_to(&form.next, language.into_iter().chain(colors))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_form_leads_only_to_pages_of_this_registry() {
        for path in ["/", "/team/app:1?platform=linux%2Farm64", "/-/changes"] {
            assert_eq!(own_path(path), path);
        }
        for path in ["", "//evil.example", "/\\evil.example", "https://evil.example", "/\t/evil.example", "a"] {
            assert_eq!(own_path(path), "/", "{path:?}");
        }
    }
}
