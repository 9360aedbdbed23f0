//! `roadstead du`: what takes the space.

use std::cmp::Reverse;

use anyhow::ensure;
use clap::Args;
use futures::{StreamExt, stream};
use serde::Serialize;

use crate::cli::Failure;
use crate::cli::api::{ApiArgs, ApiClient, is_not_found};
use crate::cli::table::{Align, print_table};
use crate::cli::terminal::Progress;
use crate::display_size::display_size;
use roadstead_api::browse::{ListQuery, ListRepositories};
use roadstead_api::image_list::GetSpace;

const CONCURRENT_REQUESTS: usize = 4;

#[derive(Debug, Args)]
pub(crate) struct DuArgs {
    /// Only this repository and those below it, such as payments.
    path: Option<String>,
    #[command(flatten)]
    api: ApiArgs,
}

#[derive(Serialize)]
struct Usage {
    repository: String,
    own: u64,
    shared: u64,
}

async fn measure(client: &ApiClient, repository: String) -> anyhow::Result<Usage> {
    let (mut usage, mut last) = (Usage { repository, own: 0, shared: 0 }, None);
    loop {
        let page = client.call(GetSpace { repository: usage.repository.parse()?, last }).await?;
        usage.own += page.own;
        usage.shared += page.shared;
        let Some(next) = page.next else { return Ok(usage) };
        last = Some(next.parse()?);
    }
}

pub(crate) fn run(DuArgs { path, api }: &DuArgs) -> Result<(), Failure> {
    api.run(|client| async move {
        let path = client.without_host(path.as_deref().unwrap_or_default()).trim_matches('/');
        let request = |last| ListRepositories {
            list: ListQuery { contains: path.to_owned(), last, ..ListQuery::default() },
            team: None,
        };
        let mut repositories = client.list_all(request, |page| (page.repositories, page.next)).await?;
        if !path.is_empty() {
            repositories.retain(|repository| format!("{}/", repository.name).starts_with(&format!("{path}/")));
            ensure!(!repositories.is_empty(), "there is no repository at or below {path:?}");
        }
        let (total, progress, mut all) = (repositories.len(), Progress::start(), Vec::new());
        let mut answers = stream::iter(repositories)
            .map(|repository| measure(&client, repository.name))
            .buffered(CONCURRENT_REQUESTS);
        while let Some(answer) = answers.next().await {
            match answer {
                // It was deleted meanwhile. If the first is missing, the registry may be too old to answer.
                Err(error) if is_not_found(&error) && !all.is_empty() => {}
                usage => all.push(usage?),
            }
            progress.show(&format!("measured {} of {total} repositories", all.len()));
        }
        drop(progress);
        all.sort_by_key(|usage| Reverse((usage.own, usage.shared)));
        api.print(&all, |all| {
            let row = |Usage { repository, own, shared }: &Usage| {
                [repository.clone(), display_size(*own), display_size(*shared), display_size(own + shared)]
            };
            let columns =
                [("REPOSITORY", Align::Left), ("OWN", Align::Right), ("SHARED", Align::Right), ("TOTAL", Align::Right)];
            print_table(columns, &all.iter().map(row).collect::<Vec<_>>());
        })
    })
}
