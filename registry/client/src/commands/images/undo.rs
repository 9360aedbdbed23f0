//! `roadstead undo`: reverts the changes at positions of the log. Repeating the command finishes one that was interrupted.

use std::collections::BTreeSet;

use anyhow::bail;
use clap::Args;

use super::print_changes;
use super::questions::Confirmation;
use crate::Failure;
use crate::api::{ApiArgs, ApiClient, is_not_found, is_temporary};
use crate::terminal::print_line;
use roadstead_api::events::{EventQuery, ListEvents};
use roadstead_api::images::{Undo, UndoBody};
use roadstead_api::preview::PlannedChange;
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::changes::EventOrder;

/// How far back an earlier undo is searched.
const EVENTS_PER_PAGE: usize = 10_000;
const MAX_EVENT_PAGES: usize = 20;

#[derive(Debug, Args)]
pub(crate) struct UndoArgs {
    /// The positions of the changes to revert, as printed by the command that made them and by `roadstead events`.
    #[arg(required = true, value_name = "POSITION")]
    positions: Vec<u64>,
    /// Revert only the changes in this repository.
    #[arg(long, value_name = "NAME")]
    repository: Option<String>,
    #[command(flatten)]
    sure: Confirmation,
    #[command(flatten)]
    api: ApiArgs,
}

/// Whether an earlier undo has reverted a position, and only other undos have changed the same tags and images since.
async fn was_reverted(client: &ApiClient, undo: &UndoBody) -> anyhow::Result<bool> {
    let only: Vec<Pattern> = undo.repository.iter().map(|name| name.parse()).collect::<Result<_, _>>()?;
    let (mut before, mut changed_later, mut is_reverted) = (None, BTreeSet::new(), false);
    for _ in 0..MAX_EVENT_PAGES {
        let query = EventQuery::new(EventOrder::Before(before), only.clone(), EVENTS_PER_PAGE);
        let page = client.call(ListEvents { query }).await?;
        for event in page.events {
            let undone: Option<u64> =
                event.cause.as_deref().and_then(|cause| cause.strip_prefix("undo:")?.parse().ok());
            match undone {
                _ if event.position <= undo.position => return Ok(is_reverted),
                Some(position) if position == undo.position && changed_later.contains(&event.image()) => {
                    return Ok(false);
                }
                Some(position) if position == undo.position => is_reverted = true,
                // Positions are reverted the latest first.
                Some(position) if position < undo.position => {}
                _ => changed_later.extend([event.image()]),
            }
        }
        let Some(next) = page.next else { break };
        before = Some(next);
    }
    Ok(is_reverted)
}

/// Reverts one position, and prints the result. Returns whether it is reverted now.
async fn revert(client: &ApiClient, request: Undo, undo: &UndoBody, json: bool) -> anyhow::Result<bool> {
    let position = undo.position;
    let answer = match client.send(request, undo).await {
        Err(error) if !is_not_found(&error) => return Err(error),
        answer => answer,
    };
    let has_changed = answer.as_ref().is_ok_and(|changes| changes.tags + changes.manifests > 0);
    if !has_changed && was_reverted(client, undo).await? {
        if json {
            print_changes(json, "", &answer.unwrap_or_default())?;
        } else {
            print_line(&format!("{position} was reverted already"));
        }
        return Ok(true);
    }
    print_changes(json, &format!("reverted {position}"), &answer?)?;
    Ok(has_changed)
}

pub(crate) fn run(arguments: UndoArgs) -> Result<(), Failure> {
    let UndoArgs { mut positions, repository, sure, api } = arguments;
    // Later changes first, as an earlier one may be hidden by them.
    positions.sort_unstable_by(|a, b| b.cmp(a));
    positions.dedup();
    api.run(|client| async move {
        let mut failed = Vec::new();
        for position in positions {
            let undo = UndoBody {
                position,
                repository: repository.as_deref().map(|name| client.without_host(name).to_owned()),
            };
            let write_once = sure.before_change(&client, &PlannedChange::Undo(undo.clone())).await?;
            match revert(&client, Undo { write_once }, &undo, api.json).await {
                Ok(true) => continue,
                Ok(false) => {}
                // The undo may still take effect, and the earlier positions depend on it.
                Err(error) if is_temporary(&error) => return Err(error),
                Err(error) => eprintln!("roadstead: {error:#}"),
            }
            failed.push(position.to_string());
        }
        if !failed.is_empty() {
            bail!("nothing was reverted at {}", failed.join(", "));
        }
        Ok(())
    })
}
