//! Writes the benchmark page: a table, a plot and the results of the targets for each case.

mod limits;
mod plot;
mod table;

use std::fmt::Write as _;
use std::path::Path;

use anyhow::{Context, Result};

use crate::cases::{self, Case};
use crate::figure::{Baseline, Better, Spread, Target, Verdict};
use crate::runner::{Results, Row};
use crate::server::Product;

use table::{Line, Table};

/// Writes the page, and the plots into a directory of the same name next to it. If this directory has an `elsewhere.json` with results of a
/// second machine, the page compares them.
pub fn write(path: &Path, results: &Results) -> Result<()> {
    let name = path.file_stem().and_then(|name| name.to_str()).context("the page has no file name")?;
    let plots = path.with_file_name(name);
    std::fs::create_dir_all(&plots)?;
    for (case, row) in rows(results) {
        std::fs::write(plots.join(format!("{}.svg", case.id)), plot::bars(&Table::of(&case, &row.measured)))?;
    }
    let elsewhere = Results::read(&plots.join("elsewhere.json"))?;
    std::fs::write(path, render(results, &elsewhere, name)?)?;
    Ok(())
}

fn rows(results: &Results) -> impl Iterator<Item = (Case, &Row)> {
    cases::all().into_iter().filter_map(|case| results.row(case.id).map(|row| (case, row)))
}

fn render(results: &Results, elsewhere: &Results, plots: &str) -> Result<String> {
    let mut page = String::from(HEAD);
    writeln!(page, "\nMachine: {}.\n", results.machine)?;
    writeln!(page, "| product | version | durability of an acknowledged write |\n|---|---|---|")?;
    for (product, version) in &results.versions {
        writeln!(page, "| {} | {version} | {} |", product.name(), product.durability())?;
    }
    if !results.versions.iter().any(|(product, _)| *product == Product::Zot) {
        writeln!(
            page,
            "\nzot is not included, because it is not available as a package. `ZOT=/path/to/zot make bench` includes it."
        )?;
    }
    write_targets(&mut page, results, elsewhere)?;
    for (case, row) in rows(results) {
        write_section(&mut page, &case, row, plots, &results.machine)?;
    }
    Ok(page)
}

/// Lists all targets with their results, also of the second machine if there is one.
fn write_targets(page: &mut String, results: &Results, elsewhere: &Results) -> Result<()> {
    writeln!(page, "\n## All targets\n")?;
    let compares = !elsewhere.rows.is_empty();
    if compares {
        writeln!(page, "Second machine: {} (`benchmarks/elsewhere.json`).\n", elsewhere.machine)?;
        if let (Some(first), Some(second)) = (results.calibrated(SHA256), elsewhere.calibrated(SHA256)) {
            let (first, second) = (format_number(first), format_number(second));
            writeln!(
                page,
                "One core computes SHA-256 at {first} GB/s on the first machine and at {second} GB/s on the second."
            )?;
            writeln!(page, "Large pushes (P6 and P7) cannot be faster than that.\n")?;
        }
    }
    let more = if compares { (" second machine | result |", "---|---|") } else { ("", "") };
    writeln!(page, "| case | target | measured | result |{}\n|---|---|---|---|{}", more.0, more.1)?;
    for (case, row) in rows(results) {
        let second = elsewhere.row(case.id);
        for target in case.targets {
            let quick = if row.is_quick { " (quick)" } else { "" };
            let (id, anchor, title, requirement) = (case.id, anchor(&case), case.title, describe_target(target));
            write!(page, "| [{id}](#{anchor}){quick} {title} | {requirement} |{}", result_cells(target, Some(row)))?;
            writeln!(page, "{}", if compares { result_cells(target, second) } else { String::new() })?;
        }
    }
    Ok(())
}

/// The two cells of a target: the ratio and the result.
fn result_cells(target: &Target, row: Option<&Row>) -> String {
    match row.and_then(|row| target.judge(&row.measured)) {
        Some(verdict) => format!(" {} | {} |", format_ratio(target, verdict.ratio), result_text(&verdict)),
        None => " – | not measured |".to_owned(),
    }
}

const fn result_text(verdict: &Verdict) -> &'static str {
    if verdict.is_met { "met" } else { "**missed**" }
}

fn write_section(page: &mut String, case: &Case, row: &Row, plots: &str, machine: &str) -> Result<()> {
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
    writeln!(page, "![{}]({plots}/{}.svg)\n", case.title, case.id)?;
    let table = Table::of(case, measured);
    writeln!(page, "| | {} |", table.columns.join(" | "))?;
    writeln!(page, "|---|{}", "---|".repeat(table.columns.len()))?;
    for Line { name, cells, .. } in table.rows {
        let cells = cells.into_iter().map(|spread| spread.map_or("–".to_owned(), format_spread));
        writeln!(page, "| {name} | {} |", cells.collect::<Vec<_>>().join(" | "))?;
    }
    let mut is_missed = false;
    for target in case.targets {
        if let Some(verdict) = target.judge(measured) {
            is_missed |= !verdict.is_met;
            let with = verdict.with.map_or(String::new(), |product| format!(" ({})", product.name()));
            writeln!(
                page,
                "\nTarget: {}. Measured: {}{with}: {}.",
                describe_target(target),
                format_ratio(target, verdict.ratio),
                result_text(&verdict)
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

fn anchor(case: &Case) -> String {
    let text = format!("{}: {}", case.id, case.title).to_lowercase();
    let allowed = text.chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-'));
    allowed.map(|c| if c == ' ' { '-' } else { c }).collect()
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

fn format_spread(spread: Spread) -> String {
    if spread.max <= spread.min {
        return format_number(spread.median);
    }
    format!("**{}** ({}–{})", format_number(spread.median), format_number(spread.min), format_number(spread.max))
}

/// Formats a number with three significant digits, or more if it is 1000 or larger.
pub fn format_number(value: f64) -> String {
    let digits = match value.abs() {
        value if value >= 100.0 => 0,
        value if value >= 10.0 => 1,
        value if value >= 1.0 => 2,
        _ => 3,
    };
    let text = format!("{value:.digits$}");
    if digits > 0 || value < 10_000.0 {
        return text;
    }
    // Groups of three digits.
    let mut grouped = String::new();
    for (at, digit) in text.chars().enumerate() {
        if at > 0 && (text.len() - at) % 3 == 0 {
            grouped.push(' ');
        }
        grouped.push(digit);
    }
    grouped
}

/// The calibration figure that limits large pushes.
const SHA256: &str = "SHA-256 of a core, GB/s";

const HEAD: &str = "# Benchmarks

This page compares roadstead with other registries, and its index with etcd. All products run on one machine and are measured in
interleaved runs (A, B, A, B …) by the same clients. The clients follow the OCI distribution specification and compare every byte that
they pull with what was pushed. Logs are off. Each figure is the median of the runs, with the minimum and the maximum in parentheses.

`make bench` writes this page and `benchmarks/results.json`. `make bench ONLY=P9` measures one case again. `make bench QUICK=1` runs all
cases in some minutes, with a tenth of the sizes, and does not change this page.

CPU steal is the share of the wanted CPU time that the host of a virtual machine gave to other guests. Rounds with more than 10 % are
measured again, up to half as many rounds more. The least disturbed rounds count.

The targets state how much better roadstead must be to justify a migration. They were set before the first measurement. \"The best other
product\" is the best of those that were measured. \"zot with commit\" syncs data before it acknowledges a push, as the others do. \"Share
of the machine's limit\" compares a figure with what the machine itself could do directly before and after the case.
";

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::figure::{CaseResult, Figures};

    #[test]
    fn numbers_have_three_significant_digits() {
        for (value, text) in [
            (0.1234, "0.123"),
            (1.234, "1.23"),
            (12.34, "12.3"),
            (123.4, "123"),
            (1234.0, "1234"),
            (123_456.0, "123 456"),
        ] {
            assert_eq!(format_number(value), text);
        }
    }

    #[test]
    fn the_page_shows_met_missed_and_unmeasured_targets() {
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
            stolen: Some(0.07),
        };
        let results = Results {
            machine: "one".to_owned(),
            versions: vec![(Product::Roadstead, "1".to_owned())],
            rows: vec![row(measured("P1", 50.0), "one"), row(measured("P2", 30.0), "two")],
        };
        let elsewhere =
            Results { machine: "three".to_owned(), rows: vec![row(measured("P1", 20.0), "three")], ..results.clone() };
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("benchmarks.md");
        write(&path, &results).unwrap();
        let alone = std::fs::read_to_string(&path).unwrap();
        assert!(!alone.contains("econd machine"), "{alone}");
        elsewhere.write(&directory.path().join("benchmarks/elsewhere.json")).unwrap();
        write(&path, &results).unwrap();
        let page = std::fs::read_to_string(&path).unwrap();
        for expected in [
            "Second machine: three (`benchmarks/elsewhere.json`).",
            "| GET/s at least 4.00 × the best other product | 5.00 × | met | 2.00 × | **missed** |",
            "| GET/s at least 4.00 × distribution | 3.00 × | **missed** | – | not measured |",
            "| GET/s at least 20.0 × zot with commit | – | not measured | – | not measured |",
            "zot could not be measured: it crashed.",
            "distribution: only 7 of 10 tags.",
            "zot is not included",
            "Quick",
            "Measured now.",
            "Measured now on another machine (two).",
            "CPU steal: 7 %.",
        ] {
            assert!(page.contains(expected), "{expected}: {page}");
        }
        let plot = std::fs::read_to_string(directory.path().join("benchmarks/P1.svg")).unwrap();
        assert!(plot.contains("roadstead") && plot.contains("GET/s"));
    }
}
