//! The section on a quiet client beside floods, from one run of P45.

use std::fmt::Write as _;

use anyhow::Result;

use super::{describe_run, format_number, plot};
use crate::cases::floods::{BESIDE_PEERS, Flood};
use crate::runner::{Results, Row};
use crate::server::Product;

const TITLE: &str = "Beside a noisy client";
const TEXT: &str = "\
One client floods a registry. Another, at another address, pulls and pushes images of 200 kB and lists 1,000 tags, each on a new connection. A cell has the 99th percentile of its **pull / push / list** in ms, and the fewest samples of the three. An operation that fails or takes 5 s counts as 5 s.

Each product is one process with 1,000 repositories, on a directory and without TLS. Only Roadstead checks tokens. The others log no requests and collect no garbage, and zot does not sync what is pushed, which is its default. `ZOT=/path/to/zot make bench ONLY=P45` writes this section.";

const OPERATIONS: [&str; 3] = ["pull", "push", "list"];

fn words(flood: Flood) -> String {
    let work = match flood {
        Flood::Manifests => "pull a manifest",
        Flood::Lists => "list repositories and tags",
        Flood::Tags => "push tags",
        Flood::LargePulls => "pull 64 MiB",
        Flood::SlowPulls => "pull at 200 kB/s each",
        Flood::LargePushes => "push 16 to 64 MiB",
        other => return other.name(),
    };
    format!("{} connections {work}", flood.connections())
}

fn cell(row: &Row, product: Product, flood: Flood) -> Option<String> {
    let value = |column: &str| Some(row.measured.spread(product, &flood.figure(column))?.median);
    let p99 = |operation: &&str| value(&format!("{operation} p99, ms")).map(format_number);
    let latencies: Vec<String> = OPERATIONS.iter().map(p99).collect::<Option<_>>()?;
    Some(format!("**{}** ({})", latencies.join(" / "), value("samples")?))
}

/// The text of the section, and its plot.
pub fn section(results: &Results, row: &Row, plot_path: &str) -> Result<(String, String)> {
    let products = row.measured.products();
    let names: Vec<_> = products.iter().map(|product| product.name()).collect();
    let mut text = format!("\n## {TITLE}\n\n{TEXT}\n\n{}.\n\n![{TITLE}]({plot_path})\n\n", describe_run(results, row));
    writeln!(text, "| flood | {} |\n|---|{}", names.join(" | "), "---|".repeat(names.len()))?;
    for flood in BESIDE_PEERS.floods() {
        let cells = products.iter().map(|product| cell(row, *product, flood).unwrap_or_else(|| "–".to_owned()));
        writeln!(text, "| {} | {} |", words(flood), cells.collect::<Vec<_>>().join(" | "))?;
    }
    for (product, error) in &row.measured.missing {
        writeln!(text, "\n{} could not be measured: {error}.", product.name())?;
    }

    let group =
        |flood: Flood| (flood.figure("pull p99, ms"), format!("p99 of a small pull while {}, ms", words(flood)));
    let groups: Vec<_> = BESIDE_PEERS.floods().map(group).collect();
    let groups: Vec<_> = groups.iter().map(|(figure, words)| (figure.as_str(), words.as_str())).collect();
    Ok((text, plot::bars(&groups, &row.measured)))
}
