//! `roadstead audit`: shows changes, and what gates have refused.

use std::cmp::Reverse;

use crate::times::time_or_age;
use anyhow::ensure;
use clap::Args;

use crate::Failure;
use crate::api::{ApiArgs, complete_subject};
use crate::terminal::{escape_invisible, print_line, quote_name};
use roadstead_api::audit::{AuditOrder, AuditPage, AuditRecord, ListAudit};
use roadstead_api::parameters::Limit;
use roadstead_types::time::Time;

/// Characters of a record's detail that a line shows.
const MAX_DETAIL_CHARS: usize = 300;

#[derive(Debug, Args)]
pub(crate) struct AuditArgs {
    /// Show only records of this repository.
    #[arg(long, value_name = "NAME")]
    repository: Option<String>,
    /// Show only records of this subject: user:NAME, robot:NAME, anonymous or machine. A name without a type is a user.
    #[arg(long, value_name = "SUBJECT")]
    who: Option<String>,
    /// Show only records after this position of the log.
    #[arg(long, value_name = "POSITION", default_value_t = 0, conflicts_with_all = ["newest_first", "since", "until"])]
    after: u64,
    /// Show the newest records first.
    #[arg(long)]
    newest_first: bool,
    /// Show only records from this time on, the newest first: a time such as 2026-01-31T23:59:59Z, or an age such as 2h or 7d.
    #[arg(long, value_name = "TIME", value_parser = time_or_age)]
    since: Option<Time>,
    /// Show only records up to this time, the newest first. Written as for --since.
    #[arg(long, value_name = "TIME", value_parser = time_or_age)]
    until: Option<Time>,
    /// Show at most this many records.
    #[arg(long, short = 'n', value_name = "NUMBER")]
    limit: Option<usize>,
    #[command(flatten)]
    api: ApiArgs,
}

/// Prints the records; with `--json` one JSON object per line.
pub(crate) fn run(arguments: AuditArgs) -> Result<(), Failure> {
    let AuditArgs { repository, who, after, newest_first, since, until, limit, api } = arguments;
    let is_newest_first = newest_first || since.is_some() || until.is_some();
    api.run(|client| async move {
        let repository = repository.map(|name| client.without_host(&name).parse()).transpose()?;

        let mut left = limit.unwrap_or(usize::MAX);
        let mut is_found = false;
        let mut from = None;
        loop {
            let order = if is_newest_first {
                AuditOrder::NewestFirst { before: from, since, until }
            } else {
                AuditOrder::OldestFirst { after: from.unwrap_or(after) }
            };
            let who = who.as_deref().map(complete_subject);
            let request = ListAudit { order, limit: Limit::default(), repository: Option::clone(&repository), who };
            let AuditPage { records, next } = client.call(request).await?;

            // Older versions ignore the parameters of this order, and would answer the same page without end.
            ensure!(
                !is_newest_first || records.is_sorted_by_key(|record| Reverse(record.position)),
                "the version of this registry lists the audit only from its beginning; leave out --newest-first, --since and --until"
            );

            for record in records.iter().take(left) {
                is_found = true;
                if api.json { println!("{}", serde_json::to_string(&record)?) } else { print_line(&line(record)) }
            }

            left = left.saturating_sub(records.len());
            from = next;
            if left == 0 || next.is_none() {
                break;
            }
        }

        if let Some(who) = who.filter(|_| !is_found) {
            eprintln!(
                "roadstead: no record found of {} (robots are named robot:NAME; `roadstead refusals` shows refused requests)",
                escape_invisible(&complete_subject(&who))
            );
        }
        Ok(())
    })
}

/// Formats a record as one line. Its names were chosen by clients.
fn line(record: &AuditRecord) -> String {
    let mut what = record.repository.clone().unwrap_or_default();
    for tag in &record.tags {
        what = format!("{what}:{tag}");
    }
    if let Some(digest) = &record.digest {
        what = format!("{what}@{digest}");
    }
    let objects = record.subject.as_deref().map(quote_name).into_iter().chain([what]).chain(record.others.clone());
    let what = objects.filter(|object| !object.is_empty()).collect::<Vec<_>>().join(" ");

    let who = record.who.as_deref().map_or_else(|| "anonymous".to_owned(), quote_name);
    let from = record.from.as_deref().unwrap_or("-");
    let allowed = if record.allowed { "" } else { "REFUSED " };
    let detail = record.detail.as_deref().map(|detail| format!(" ({})", shortened(detail))).unwrap_or_default();
    format!("{} {who} {from} {allowed}{} {what}{detail}", record.time, record.action)
}

/// Shortens a detail to one line; `--json` prints all of it.
fn shortened(text: &str) -> std::borrow::Cow<'_, str> {
    match text.char_indices().nth(MAX_DETAIL_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]).into(),
        None => text.into(),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_long_detail_is_shortened() {
        assert_eq!(shortened("added bob"), "added bob");
        let (long, short) = ("ä".repeat(MAX_DETAIL_CHARS + 1), "ä".repeat(MAX_DETAIL_CHARS));
        assert_eq!(shortened(&short), short);
        assert_eq!(shortened(&long), format!("{short}…"));
    }

    #[test]
    fn a_name_with_spaces_does_not_look_like_other_columns() {
        let formatted = |who: &str, subject: &str| {
            let record = json!({
                "position": 1, "time": "2026-11-28T12:00:00Z", "who": who, "from": "192.0.2.7", "action": "put_policy",
                "subject": subject, "detail": "added bob", "allowed": false,
            });
            line(&serde_json::from_value(record).unwrap())
        };
        assert_eq!(
            formatted("user:bob", "team"),
            "2026-11-28T12:00:00Z user:bob 192.0.2.7 REFUSED put_policy team (added bob)"
        );
        assert_eq!(
            formatted("corp:eve 192.0.2.1 put_policy", "a b"),
            "2026-11-28T12:00:00Z \"corp:eve 192.0.2.1 put_policy\" 192.0.2.7 REFUSED put_policy \"a b\" (added bob)"
        );
    }
}
