//! `roadstead traffic` and `roadstead refusals`: who loads the registry, and why it has refused requests.

use std::net::IpAddr;

use anyhow::Context;
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};

use crate::Failure;
use crate::api::ApiArgs;
use crate::table::print_table;
use crate::terminal::{count, escape_invisible};
use crate::times::parse_duration;
use roadstead_api::activity::{
    Coverage, GetTraffic, ListRefusals, RefusalList, RefusalRecord, TrafficBody, TrafficCounts, TrafficOrder,
    image_filter, repository_filter, split_image,
};
use roadstead_api::parameters::{Limit, Value};
use roadstead_protocol::activity::refusals::RefusalReason;
use roadstead_types::display::display_size;

#[derive(Debug, Args)]
pub(crate) struct TrafficArgs {
    /// Only requests to this repository and those below it, or to those that match a pattern.
    repository: Option<String>,
    /// Only requests of this account, such as robot:ci, or of anonymous clients.
    #[arg(long, value_name = "NAME")]
    account: Option<String>,
    /// How far to look back, up to 15m. Default: 5m.
    #[arg(long, value_name = "DURATION", value_parser = minutes)]
    since: Option<u64>,
    /// The order. Default: share, the larger of the shares of all requests and of all bytes.
    #[arg(long, value_name = "ORDER", value_parser = choice::<TrafficOrder>())]
    sort: Option<TrafficOrder>,
    /// How many clients, and how many repositories, to list.
    #[arg(long, short = 'n', value_name = "N", default_value_t = 10)]
    limit: usize,
    #[command(flatten)]
    api: ApiArgs,
}

#[derive(Debug, Args)]
pub(crate) struct RefusalsArgs {
    /// Only requests for this image, for this repository and those below it, or for those that match a pattern.
    image: Option<String>,
    /// Only requests of this account, such as robot:ci, or of anonymous clients.
    #[arg(long, value_name = "NAME")]
    account: Option<String>,
    /// Only requests from this IP address.
    #[arg(long, value_name = "ADDRESS")]
    address: Option<IpAddr>,
    /// Only refusals with this reason.
    #[arg(long, value_name = "REASON", value_parser = choice::<RefusalReason>())]
    reason: Option<RefusalReason>,
    /// How far to look back. Default and maximum: 1h.
    #[arg(long, value_name = "DURATION", value_parser = minutes)]
    since: Option<u64>,
    /// Also list the routine refusals, which successful pulls and pushes cause too.
    #[arg(long)]
    all: bool,
    /// How many refusals to list.
    #[arg(long, short = 'n', value_name = "N", default_value_t = 50)]
    limit: usize,
    #[command(flatten)]
    api: ApiArgs,
}

fn minutes(text: &str) -> Result<u64, String> {
    Ok(parse_duration(text)?.as_secs().div_ceil(60))
}

fn choice<T: Value + Clone + Send + Sync + 'static>() -> impl TypedValueParser<Value = T> {
    PossibleValuesParser::new(T::choices()).try_map(|text| T::parse(&text))
}

pub(crate) fn traffic(
    TrafficArgs { repository, account, since, sort, limit, api }: TrafficArgs,
) -> Result<(), Failure> {
    let api = &api;
    api.run(|client| async move {
        let (typed, _) = split_image(client.without_host(repository.as_deref().unwrap_or_default().trim()));
        let repository = repository_filter(typed).with_context(|| format!("could not use {typed:?}"))?;

        let found = client.call(GetTraffic { minutes: since, repository, account, sort, limit: Limit(limit) }).await?;
        api.print(&found, print_traffic)
    })
}

fn print_traffic(TrafficBody { coverage, total, clients, repositories, more }: &TrafficBody) {
    print_coverage(coverage);

    let row = |name: String, counts: TrafficCounts| {
        [name, counts.requests.to_string(), display_size(counts.received), display_size(counts.sent)]
    };
    let numbers = ["REQUESTS", "RECEIVED", "SENT"];
    let headings = |first| [first, numbers[0], numbers[1], numbers[2]];

    let clients = clients.iter().map(|client| {
        let anonymous =
            || client.address.as_ref().map_or("anonymous".to_owned(), |address| format!("anonymous {address}"));
        row(client.account.clone().unwrap_or_else(anonymous), client.counts)
    });
    print_table(headings("CLIENT"), &numbers, clients.chain([row("(total)".to_owned(), *total)]));

    println!();
    print_table(
        headings("REPOSITORY"),
        &numbers,
        repositories.iter().map(|found| row(found.name.clone(), found.counts)),
    );
    if *more {
        eprintln!("these are the largest; --limit lists more");
    }
}

pub(crate) fn refusals(arguments: RefusalsArgs) -> Result<(), Failure> {
    let RefusalsArgs { image, account, address, reason, since, all, limit, api } = arguments;
    let api = &api;
    api.run(|client| async move {
        let (typed, reference) = split_image(client.without_host(image.as_deref().unwrap_or_default().trim()));
        let wanted = ListRefusals {
            minutes: since,
            repository: image_filter(typed).with_context(|| format!("could not use {typed:?}"))?,
            reference: reference.map(str::to_owned),
            account,
            address,
            reason,
            all: all.then_some(true),
            limit: Limit(limit),
        };
        api.print(&client.call(wanted).await?, print_refusals)
    })
}

fn print_refusals(RefusalList { coverage, refusals, more, routine }: &RefusalList) {
    print_coverage(coverage);

    let or_dash = |text: String| if text.is_empty() { "-".to_owned() } else { text };
    let row = |refusal: &RefusalRecord| {
        [
            refusal.last.clone(),
            refusal.count.to_string(),
            refusal.account.clone().unwrap_or_else(|| "anonymous".to_owned()),
            or_dash(refusal.address.clone().unwrap_or_default()),
            refusal.attempt.into_str().to_owned(),
            or_dash(refusal.image()),
            refusal.reason.into_str().to_owned(),
            refusal.detail.to_string(),
        ]
    };
    if refusals.is_empty() {
        println!("no such refusals were recorded");
    } else {
        let headings = ["LAST", "TIMES", "ACCOUNT", "ADDRESS", "ATTEMPT", "IMAGE", "REASON", "DETAIL"];
        print_table(headings, &["TIMES"], refusals.iter().map(row));
    }

    if *more {
        eprintln!("these are the newest; --limit lists more");
    }
    if *routine > 0 {
        eprintln!("--all adds {}, such as the 401 that asks a client to log in", count(*routine, "routine refusal"));
    }
}

/// On standard output, so that a copy of the table does not look complete.
fn print_coverage(Coverage { since, processes, gaps, .. }: &Coverage) {
    let by = if processes.is_empty() { String::new() } else { format!(", by {}", processes.join(", ")) };
    println!("{}", escape_invisible(&format!("counted since {since}{by}")));
    for gap in gaps {
        println!("incomplete: {}", escape_invisible(gap));
    }
    println!();
}
