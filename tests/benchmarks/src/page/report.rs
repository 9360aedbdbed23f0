//! The report of all cases that were measured: their figures and targets. It is for regression checks, and is not published.

use std::fmt::Write as _;

use anyhow::Result;

use super::table::{Line, Table};
use super::{format_number, format_spread, limits};
use crate::cases::{self, Case};
use crate::figure::{Baseline, Better, Target, TargetResult};
use crate::runner::{Results, Row};
use crate::server::Product;

fn rows(results: &Results) -> impl Iterator<Item = (Case, &Row)> {
    cases::all().into_iter().filter_map(|case| results.row(case.id).map(|row| (case, row)))
}

pub fn render(results: &Results) -> Result<String> {
    let mut page = format!("# Benchmark report\n\nMachine: {}.\n\n", results.machine);
    writeln!(page, "| product | version | durability of an acknowledged write |\n|---|---|---|")?;
    for (product, version) in &results.versions {
        writeln!(page, "| {} | {version} | {} |", product.name(), product.durability())?;
    }
    writeln!(page, "\n## All targets\n\n| case | target | measured | result |\n|---|---|---|---|")?;
    for (case, row) in rows(results) {
        for target in case.targets {
            writeln!(
                page,
                "| {} {} | {} |{}",
                case.id,
                case.title,
                describe_target(target),
                result_cells(target, row)
            )?;
        }
    }
    for (case, row) in rows(results) {
        write_section(&mut page, &case, row, &results.machine)?;
    }
    Ok(page)
}

/// The two cells of a target: the ratio and the result.
fn result_cells(target: &Target, row: &Row) -> String {
    match target.evaluate(&row.measured) {
        Some(decision) => format!(" {} | {} |", format_ratio(target, decision.ratio), result_text(&decision)),
        None => " – | not measured |".to_owned(),
    }
}

const fn result_text(decision: &TargetResult) -> &'static str {
    if decision.is_met { "met" } else { "**missed**" }
}

fn write_section(page: &mut String, case: &Case, row: &Row, machine: &str) -> Result<()> {
    let measured = &row.measured;
    writeln!(
        page,
        "\n## {}: {}\n\n{}{}.",
        case.id,
        case.title,
        case.description[..1].to_uppercase(),
        &case.description[1..]
    )?;
    let pinned = if case.needs.pinned { " The server runs on one CPU and the clients on another." } else { "" };
    let runs = measured.runs.iter().filter(|(product, _)| *product == Product::Roadstead).count();
    let quick = if row.is_quick { " **Quick run: a tenth of the sizes.**" } else { "" };
    let waits_for_disk = if case.needs.waits_for_disk {
        " Each run waits first until the disk has recovered its write speed."
    } else {
        ""
    };
    let elsewhere = if row.machine.is_empty() || row.machine == machine {
        String::new()
    } else {
        format!(" on another machine ({})", row.machine)
    };
    let stolen = row.stolen.map_or(String::new(), |share| format!(" CPU steal: {:.0} %.", 100.0 * share));
    writeln!(
        page,
        "Interleaved runs: {runs}.{pinned}{waits_for_disk}{quick} Measured {}{elsewhere}.{stolen}\n",
        row.time
    )?;
    let table = Table::of(case, measured);
    writeln!(page, "| | {} |", table.columns.join(" | "))?;
    writeln!(page, "|---|{}", "---|".repeat(table.columns.len()))?;
    for Line { name, cells, .. } in table.rows {
        let cells = cells.into_iter().map(|spread| spread.map_or("–".to_owned(), format_spread));
        writeln!(page, "| {name} | {} |", cells.collect::<Vec<_>>().join(" | "))?;
    }
    let mut is_missed = false;
    for target in case.targets {
        if let Some(decision) = target.evaluate(measured) {
            is_missed |= !decision.is_met;
            let with = decision.with.map_or(String::new(), |product| format!(" ({})", product.name()));
            writeln!(
                page,
                "\nTarget: {}. Measured: {}{with}: {}.",
                describe_target(target),
                format_ratio(target, decision.ratio),
                result_text(&decision)
            )?;
        }
    }
    if let Some((figure, limit_figure)) = case.limit
        && let (Some(ours), [before, after]) = (measured.spread(Product::Roadstead, figure), &row.calibration)
        && let (Some(before), Some(after)) = (before.get(limit_figure), after.get(limit_figure))
    {
        let share = 100.0 * ours.median / f64::midpoint(*before, *after);
        writeln!(
            page,
            "\nShare of the machine's limit: {share:.0} % ({limit_figure}: {} before, {} after).",
            format_number(*before),
            format_number(*after)
        )?;
    }
    if let Some(limit) = limits::design_limit(case.id).filter(|_| is_missed) {
        writeln!(page, "\n{limit}")?;
    }
    for note in &measured.notes {
        writeln!(page, "\n{note}.")?;
    }
    for (product, error) in &measured.missing {
        writeln!(page, "\n{} could not be measured: {error}.", product.name())?;
    }
    Ok(())
}

fn describe_target(target: &Target) -> String {
    let word = match target.better {
        Better::Higher => "at least",
        Better::Lower => "at most",
    };
    let baseline = match target.baseline {
        Baseline::BestOther => " the best other product",
        Baseline::Distribution => " distribution",
        Baseline::ZotCommit => " zot with commit",
        Baseline::Etcd => " etcd",
        Baseline::Before => " the earlier program",
        Baseline::Minimal => " the minimal server",
        Baseline::Absolute => return format!("{} {word} {}", target.figure, format_number(target.ratio)),
        Baseline::OwnFigure(other) => {
            return format!("{} {word} {} × {other}", target.figure, format_number(target.ratio));
        }
    };
    format!("{} {word} {} ×{baseline}", target.figure, format_number(target.ratio))
}

fn format_ratio(target: &Target, ratio: f64) -> String {
    if target.baseline == Baseline::Absolute { format_number(ratio) } else { format!("{} ×", format_number(ratio)) }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::figure::{CaseResult, Figures};

    #[test]
    fn the_report_shows_met_missed_and_unmeasured_targets() {
        let run = |product, rate: f64| {
            let figures: Figures =
                [("GET/s", rate), ("p50, µs", 10.0), ("p99, µs", 20.0)].map(|(n, v)| (n.to_owned(), v)).into();
            (product, figures)
        };
        let measured = |id: &str, ours: f64| CaseResult {
            id: id.to_owned(),
            runs: vec![run(Product::Roadstead, ours), run(Product::Distribution, 10.0)],
            missing: vec![(Product::Zot, "it crashed".to_owned())],
            notes: vec!["distribution: only 7 of 10 tags".to_owned()],
        };
        let row = |measured, machine: &str| Row {
            measured,
            is_quick: true,
            calibration: Default::default(),
            time: "now".to_owned(),
            machine: machine.to_owned(),
            versions: Vec::new(),
            stolen: Some(0.07),
        };
        let results = Results {
            machine: "one".to_owned(),
            versions: vec![(Product::Roadstead, "1".to_owned())],
            rows: vec![row(measured("P1", 50.0), "one"), row(measured("P2", 30.0), "two")],
        };
        let page = render(&results).unwrap();
        for expected in [
            "| GET/s at least 4.00 × the best other product | 5.00 × | met |",
            "| GET/s at least 4.00 × distribution | 3.00 × | **missed** |",
            "| GET/s at least 20.0 × zot with commit | – | not measured |",
            "zot could not be measured: it crashed.",
            "distribution: only 7 of 10 tags.",
            "Quick",
            "Measured now.",
            "Measured now on another machine (two).",
            "CPU steal: 7 %.",
        ] {
            assert!(page.contains(expected), "{expected}: {page}");
        }
    }
}
