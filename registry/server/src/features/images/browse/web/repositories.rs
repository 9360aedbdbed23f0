//! The start page and the page of a team: repositories, grouped by the first part of their names.

use askama::Template;
use axum::extract::{Path, Query};

use super::team::{Panel, panels};
use super::{ListParameters, kind_name};
use crate::web::frame::{Frame, repository_address};
use crate::web::{PageContext, PageExtension, PageResult, markdown, page, parse_address};
use roadstead_api::browse::{ListQuery, RepositoryBody};
use roadstead_api::image_kind::ImageKind;
use roadstead_api::parameters::Limit;
use roadstead_config::AnonymousAccess;
use roadstead_protocol::access::messages::GetFirstAdministratorStatus;
use roadstead_protocol::browse::{ListOrder, RepositoryScope};
use roadstead_protocol::mirror::GetMirrors;
use roadstead_types::display::display_size;
use roadstead_types::repository_name::RepositoryName;

#[derive(Template)]
#[template(path = "images/browse/repositories.html")]
struct RepositoriesPage<'p> {
    frame: Frame,
    team: Option<&'p str>,
    filter: &'p str,
    by_name: bool,
    /// The address of the list in the other order.
    other_order: String,
    /// Whether these are the repositories of mirrors. `None` if they are not listed apart.
    is_mirrored: Option<bool>,
    /// Whether the reader can see no repository here at all.
    is_empty: bool,
    /// Whether the reader cannot push without logging in.
    needs_login: bool,
    /// The registry has no administrator yet.
    needs_setup: bool,
    first_push: [String; 3],
    /// Each team with its rows, in the order of the first ones.
    groups: Vec<(String, Vec<RepositoryBody>)>,
    next: Option<String>,
    panels: Vec<Panel>,
}

fn address_of(repository: &RepositoryBody) -> String {
    repository.name.parse().as_ref().map(repository_address).unwrap_or_default()
}

pub async fn start(context: PageExtension, Query(query): Query<ListParameters>) -> PageResult {
    show(&context, None, &query).await
}

/// Also reaches a team that has the name of a repository, or no repositories yet.
pub async fn team(context: PageExtension, Path(name): Path<String>, Query(query): Query<ListParameters>) -> PageResult {
    show(&context, Some(&parse_address(name.trim_end_matches('/'))?), &query).await
}

/// Whether the reader can see a repository below a path.
pub async fn is_team(context: &PageContext, path: &RepositoryName) -> bool {
    let (api, first) = (context.api(), ListQuery { limit: Limit(1), ..ListQuery::default() });
    api.repositories(first, api.described(Some(path))).await.is_ok_and(|found| !found.items.is_empty())
}

pub async fn show(context: &PageContext, team: Option<&RepositoryName>, query: &ListParameters) -> PageResult {
    let (api, frame) = (context.api(), team.map_or_else(|| Frame::new(context), |team| Frame::in_team(context, team)));
    let (t, mut is_mirrored) = (frame.language.texts(), None);
    if team.is_none() && query.q.is_empty() {
        let defined = api.index.query_allow_stale(GetMirrors { known: 0 }).await?.answer;
        let has_mirrors = defined.is_some_and(|defined| defined.mirrors.iter().any(|one| !one.mirror.is_group()));
        is_mirrored = has_mirrors.then_some(!query.mirrors.is_empty());
    }
    let found = api.repositories(query.list(), RepositoryScope { is_mirrored, ..api.described(team) }).await?;
    let mut groups: Vec<(String, Vec<RepositoryBody>)> = Vec::new();
    for repository in found.items {
        let first = repository.name.split_once('/').map_or("", |(first, _)| first).to_owned();
        match groups.iter_mut().find(|(known, _)| *known == first) {
            Some((_, rows)) => rows.push(repository),
            None => groups.push((first, vec![repository])),
        }
    }
    let image = format!("{}/{}alpine", frame.host, team.map(|team| format!("{team}/")).unwrap_or_default());
    let panels = if let Some(team) = team { panels(context, t, team).await? } else { Vec::new() };
    page(&RepositoriesPage {
        team: team.map(RepositoryName::as_str),
        first_push: [
            "docker pull alpine".to_owned(),
            format!("docker tag alpine {image}"),
            format!("docker push {image}"),
        ],
        needs_login: frame.person.is_none() && api.everyone < AnonymousAccess::Push,
        needs_setup: groups.is_empty()
            && frame.person.is_none()
            && api.index.query(GetFirstAdministratorStatus).await?.administrators == 0,
        is_empty: groups.is_empty() && query.q.is_empty() && query.last.is_none(),
        next: query.next(found.next),
        by_name: query.order() == ListOrder::Name,
        other_order: query.other_order(),
        filter: &query.q,
        is_mirrored,
        groups,
        panels,
        frame,
    })
}
