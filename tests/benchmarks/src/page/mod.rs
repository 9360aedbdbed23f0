//! Writes the page of benchmarks from one run of P32, and one of P45 if there is any.

mod floods;
mod limits;
mod plot;
mod preloads;
pub mod report;
mod table;

use std::fmt::Write as _;
use std::path::Path;

use anyhow::{Context, Result};

use crate::cases::floods::BESIDE_PEERS;
use crate::cases::production::rollout::{self, CASE};
use crate::figure::Spread;
use crate::runner::{Results, Row};
use crate::server::Product;

/// A group of figures, each with its words on the page.
struct Section {
    title: &'static str,
    plot: &'static str,
    text: &'static str,
    figures: &'static [(&'static str, &'static str)],
}

const SECTIONS: [Section; 4] = [
    Section {
        title: "A large layer",
        plot: "layer",
        text: "One client pulls a layer of 512 MiB from a process that has just started with an empty disk.",
        figures: &[
            (rollout::COLD, "speed, MB/s"),
            (rollout::FIRST_BYTE, "time to the first byte, ms"),
            (rollout::SLOW, "speed if one connection to the bucket in twenty has 2 MB/s, MB/s"),
            (rollout::RANGES, "speed in ranges of 8 MiB over eight connections, MB/s"),
        ],
    },
    Section {
        title: "A rollout",
        plot: "rollout",
        text: "40 nodes pull an image of 101 MiB at once from two processes with empty disks. Then five more nodes pull it one after the other, and their median counts.",
        figures: &[
            (rollout::ROLLOUT, "time until all 40 nodes have the image, s"),
            (rollout::ROLLOUT_READ, "copies of the image that the bucket sends"),
            (rollout::ROLLOUT_MEMORY, "peak memory of a process, MiB"),
            (rollout::NEXT_NODE, "time for the next node, s"),
        ],
    },
    Section {
        title: "Pushes",
        plot: "pushes",
        text: "The large layer is pushed in one request. A small image has a layer of 64 KiB, a config and a new tag.",
        figures: &[
            (rollout::PUSH, "speed of the large layer, MB/s"),
            (rollout::SMALL_IMAGE, "time for one small image, ms"),
            (rollout::SMALL_IMAGES, "small images a second, from 32 clients"),
        ],
    },
    Section {
        title: "Manifests",
        plot: "manifests",
        text: "32 clients pull a manifest by its tag. Roadstead confirms with its leader that the tag is current.",
        figures: &[(rollout::MANIFESTS, "manifests a second")],
    },
];

const HEAD: &str = "# Benchmarks

These figures come from one run of `make bench`, which writes this page. [Deltas between sites](benchmarks-of-deltas.md) have a page of their own. Each product has two registry processes on one bucket, and serves TLS. Roadstead also has three index nodes, and checks a robot's token on each request; the others check none. Settings are the defaults, except that logs are off, no product redirects clients to the bucket, and zot neither deduplicates nor collects garbage.

The bucket is a model of a hosted one. A request waits 30 ms, and then moves 90 MB/s down or 45 MB/s up. Any number of requests run at once. Clients, processes and bucket share one machine, and the clients compare every byte. So whatever does not wait for the bucket is limited by the CPUs of that machine.
";

const TAIL: &str = "## Repeat it

`make bench` takes some minutes after its build. `ZOT=/path/to/zot make bench` includes zot, which is not available as a package. Rounds in which the host of a virtual machine takes more than 10 % of the CPU time are repeated. [CONTRIBUTING](../../CONTRIBUTING.md#benchmarks) describes the other cases, which check for regressions.
";

/// Writes the page, and the plots into a directory of the same name next to it.
pub fn write(path: &Path, results: &Results) -> Result<()> {
    let name = path.file_stem().and_then(|name| name.to_str()).context("the page has no file name")?;
    let row = results.row(CASE.id).with_context(|| format!("the page needs the results of {}", CASE.id))?;
    let (plots, products) = (path.with_file_name(name), row.measured.products());
    std::fs::create_dir_all(&plots)?;
    let rounds = row.measured.runs.iter().filter(|(product, _)| *product == Product::Roadstead).count();
    let mut page = format!(
        "{HEAD}\n{}, in {rounds} rounds in which the products take turns. A figure is the median, with the minimum and the maximum in \
         parentheses.\n",
        describe_run(results, row)
    );
    let names: Vec<_> = products.iter().map(|product| product.name()).collect();
    for Section { title, plot, text, figures } in SECTIONS {
        std::fs::write(plots.join(format!("{plot}.svg")), plot::bars(figures, &row.measured))?;
        writeln!(page, "\n## {title}\n\n{text}\n\n![{title}]({name}/{plot}.svg)\n")?;
        writeln!(page, "| | {} |\n|---|{}", names.join(" | "), "---|".repeat(names.len()))?;
        for (figure, words) in figures {
            let cell = |product: &Product| row.measured.spread(*product, figure).map_or("–".to_owned(), format_spread);
            writeln!(page, "| {words} | {} |", products.iter().map(cell).collect::<Vec<_>>().join(" | "))?;
        }
    }
    for (product, error) in &row.measured.missing {
        writeln!(page, "\n{} could not be measured: {error}.", product.name())?;
    }
    write!(page, "\n{TAIL}")?;

    if let Some(row) = results.row(BESIDE_PEERS.id) {
        let (section, plot) = floods::section(results, row, &format!("{name}/floods.svg"))?;
        std::fs::write(plots.join("floods.svg"), plot)?;
        page.push_str(&section);
    }

    let (section, plot) = preloads::section(&format!("{name}/preloads.svg"))?;
    std::fs::write(plots.join("preloads.svg"), plot)?;
    Ok(std::fs::write(path, page + &section)?)
}

/// The machine, the versions and the time of a case, without a full stop.
fn describe_run(results: &Results, row: &Row) -> String {
    let machine = if row.machine.is_empty() { &results.machine } else { &row.machine };
    let versions = if row.versions.is_empty() { &results.versions } else { &row.versions };
    let products = row.measured.products();
    let versions = versions.iter().filter(|(product, _)| products.contains(product));
    let versions: Vec<_> = versions.map(|(_, version)| &**version).collect();
    format!("Machine: {machine}. Versions: {}. Measured {}", versions.join(", "), row.time)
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

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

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
    fn a_run_of_the_floods_changes_only_their_section() {
        let published = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference");
        let mut results = Results::read(&published.join("benchmarks/results.json")).unwrap();
        let mut row = results.rows[0].clone();
        row.measured.id = BESIDE_PEERS.id.to_owned();
        row.measured.runs =
            vec![(Product::Roadstead, BESIDE_PEERS.figures.iter().map(|name| ((*name).to_owned(), 7.0)).collect())];
        row.versions = vec![(Product::Roadstead, "a later version".to_owned())];
        results.insert(row);

        let directory = tempfile::tempdir().unwrap();
        write(&directory.path().join("benchmarks.md"), &results).unwrap();
        let sections = |directory: &Path| -> (Vec<String>, Vec<String>) {
            let page = std::fs::read_to_string(directory.join("benchmarks.md")).unwrap();
            page.split("\n## ").map(str::to_owned).partition(|section| section.starts_with("Beside a noisy client"))
        };
        let (floods, others) = sections(directory.path());
        assert_eq!(others, sections(&published).1);
        assert!(
            floods[0].contains("a later version") && floods[0].contains("push tags | **7.00 / 7.00 / 7.00** (7) |")
        );
    }

    #[test]
    fn the_published_page_is_written_from_the_published_results() {
        let published = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference");
        let directory = tempfile::tempdir().unwrap();
        let results = Results::read(&published.join("benchmarks/results.json")).unwrap();
        write(&directory.path().join("benchmarks.md"), &results).unwrap();
        for file in ["benchmarks.md", "benchmarks/layer.svg"] {
            let read = |directory: &Path| std::fs::read_to_string(directory.join(file)).unwrap();
            assert_eq!(read(directory.path()), read(&published), "run make bench ONLY=page");
        }
    }
}
