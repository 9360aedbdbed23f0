//! API operations on the notes of repositories and tags.

use http::StatusCode;

use super::{ApiContext, ApiResult, done, json as reply};
use crate::api_error::{ApiError, bad_request};
use roadstead_protocol::access::messages::AccessChange;
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::admin_api::notes::{NoteChange, NotesBody};
use roadstead_protocol::admin_api::retention::check_tag_pattern;
use roadstead_protocol::command::Command;
use roadstead_protocol::feature_level::UPKEEP_LEVEL;
use roadstead_protocol::upkeep::{GetNotes, MAX_DEPRECATION_BYTES, MAX_DESCRIPTION_BYTES, UpkeepChange};
use roadstead_types::image_name::ImageName;
use roadstead_types::repository_name::RepositoryName;

impl ApiContext<'_> {
    pub async fn notes(&self, image: &ImageName) -> Result<NotesBody, ApiError> {
        self.check_level(UPKEEP_LEVEL).await?;
        let query = GetNotes { repository: image.repository.clone(), tag: image.tag.clone(), now: self.index.time() };
        Ok(self.query(query).await?.into())
    }
}

/// Returns the description and the deprecations of a repository, and what retention does with a tag.
#[utoipa::path(get, path = "/api/v1/notes", params(("repository" = String, Query), ("tag" = Option<String>, Query)), responses((status = 200, body = NotesBody)))]
pub async fn get(context: ApiContext<'_>, image: &ImageName) -> ApiResult {
    reply(StatusCode::OK, &context.notes(image).await?)
}

/// A text with Unix line ends, and without space around it.
fn clean(field: &str, text: &str, most: usize) -> Result<String, ApiError> {
    let text = text.trim().replace("\r\n", "\n");
    if text.len() > most {
        return Err(bad_request(format!("{field} can have at most {most} bytes")));
    }
    Ok(text)
}

/// Describes a repository, or deprecates it or some of its tags. Needs the role `push`.
#[utoipa::path(patch, path = "/api/v1/notes", params(("repository" = String, Query)), request_body = NoteChange, responses((status = 204, description = "The notes are changed")))]
pub async fn change(context: ApiContext<'_>, repository: &RepositoryName, body: NoteChange) -> ApiResult {
    let mut changes = Vec::new();
    if let Some(text) = &body.description {
        let text = clean("description", text, MAX_DESCRIPTION_BYTES)?;
        changes.push(UpkeepChange::Describe { repository: repository.clone(), text });
    }
    if let Some(text) = &body.deprecated {
        let (tags, text) = (body.tags.unwrap_or_else(|| "*".into()), clean("deprecated", text, MAX_DEPRECATION_BYTES)?);
        check_tag_pattern(&tags).map_err(bad_request)?;
        changes.push(UpkeepChange::Deprecate { repository: repository.clone(), tags, text });
    }
    if changes.is_empty() {
        return Err(bad_request("set description, deprecated or both"));
    }
    context.precheck(Verb::Overwrite, repository).await?;
    for change in changes {
        context.submit(Command::Access(Box::new(AccessChange::Upkeep(Box::new(change))))).await?;
    }
    done()
}
