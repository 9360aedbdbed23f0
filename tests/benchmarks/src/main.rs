//! Benchmarks roadstead and other registries on one machine, in interleaved runs.
//!
//! `tests/benchmarks/run` builds and installs the binaries, and runs this binary.

#![allow(clippy::print_stdout, missing_debug_implementations)]

mod bucket;
mod calibrate;
mod cases;
mod content;
mod figure;
mod http;
mod link;
mod load;
mod oci_client;
mod page;
mod process;
mod remote;
mod runner;
mod s3;
mod server;
mod steal_time;
mod tls;
mod upstream;

use std::num::NonZero;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::Parser;

use crate::cases::Plan;
use crate::cases::floods::Flood;
use crate::runner::Results;
use crate::server::{Programs, minimal};

#[derive(Debug, Parser)]
struct Arguments {
    #[command(flatten)]
    programs: Programs,
    /// Only these cases, such as P1,P2. `page` measures nothing and writes the page again from the stored results.
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// A short run of some minutes: a tenth of the sizes and counts, and one run of each case.
    #[arg(long)]
    quick: bool,
    #[arg(long, default_value = "5")]
    runs: NonZero<usize>,
    /// Only these floods of P43 to P45.
    #[arg(long, value_delimiter = ',')]
    floods: Vec<Flood>,
    /// Directory for the data of the registries during the benchmark.
    #[arg(long)]
    data: PathBuf,
    /// JSON file with all results. Cases that are not measured keep their results there.
    #[arg(long)]
    results: PathBuf,
    /// Page to write from the results of P32 and P45. Its plots go into a directory of the same name next to it.
    #[arg(long, conflicts_with_all = ["quick", "floods"])]
    page: Option<PathBuf>,
    /// File to write with all figures and targets.
    #[arg(long)]
    report: Option<PathBuf>,
}

impl Arguments {
    fn plan(&self) -> Plan {
        let floods = self.floods.clone().leak();
        if self.quick {
            Plan { divisor: 10, runs: 1, time: Duration::from_secs(2), fill_timeout: Duration::from_secs(30), floods }
        } else {
            Plan {
                divisor: 1,
                runs: self.runs.get(),
                time: Duration::from_secs(5),
                fill_timeout: Duration::from_mins(2),
                floods,
            }
        }
    }
}

fn main() -> Result<()> {
    let raw_arguments: Vec<String> = std::env::args().skip(1).collect();
    if let [verb, numbers @ ..] = raw_arguments.as_slice()
        && verb == "s3-proxy"
    {
        return proxy(numbers);
    }
    // One thread runs all clients but those of floods, so they never use more than one CPU.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    if let [verb, rest @ ..] = raw_arguments.as_slice()
        && verb == minimal::VERB
    {
        return runtime.block_on(minimal::serve(rest));
    }

    let mut arguments = Arguments::parse();
    arguments.programs.minimal = Some(std::env::current_exe()?);
    let results = runtime.block_on(measure(&arguments))?;
    if let Some(path) = &arguments.page {
        page::write(path, &results)?;
        println!("{}", path.display());
    }
    if let Some(path) = &arguments.report {
        std::fs::write(path, page::report::render(&results)?)?;
        println!("{}", path.display());
    }
    let failed: Vec<&str> =
        results.rows.iter().filter(|row| row.is_roadstead_missing()).map(|row| &*row.measured.id).collect();
    ensure!(failed.is_empty(), "could not measure roadstead in {}; see the output above", failed.join(" "));
    Ok(())
}

/// Runs the proxy in front of an S3 server: `s3-proxy LISTEN UPSTREAM MILLISECONDS`.
fn proxy(numbers: &[String]) -> Result<()> {
    let [listen, upstream, latency] = numbers else { anyhow::bail!("usage: s3-proxy LISTEN UPSTREAM MILLISECONDS") };
    let latency = Duration::from_millis(latency.parse()?);
    tokio::runtime::Runtime::new()?.block_on(s3::proxy(listen.parse()?, upstream.parse()?, latency))
}

async fn measure(arguments: &Arguments) -> Result<Results> {
    let programs = &arguments.programs;
    let cases = cases::all();
    for wanted in arguments.only.iter().filter(|wanted| *wanted != "page") {
        let known: Vec<&str> = cases.iter().map(|case| case.id).collect();
        ensure!(known.contains(&wanted.as_str()), "unknown case {wanted}; the cases are {}", known.join(" "));
    }
    std::fs::create_dir_all(&arguments.data)?;
    let mut results = Results::read(&arguments.results)?;
    let plan = arguments.plan();
    for case in cases {
        if arguments.only.is_empty() || arguments.only.iter().any(|wanted| wanted == case.id) {
            let measured = runner::run(&case, programs, &plan, &arguments.data).await?;
            results.insert(measured);
            results.write(&arguments.results)?;
        }
    }
    Ok(results)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use clap::Parser;

    use super::Arguments;

    #[test]
    fn invalid_arguments_are_refused() {
        let parse = |more: &[&str]| {
            let needed = ["roadstead-bench", "--roadstead", "/bin/sh", "--data", "data", "--results", "results.json"];
            Arguments::try_parse_from(needed.iter().chain(more)).map_err(|error| error.to_string())
        };
        assert_eq!(parse(&["--zot", "/bin/sh"]).unwrap().runs.get(), 5);
        assert!(parse(&["--runs", "0"]).unwrap_err().contains("--runs"));
        assert!(parse(&["--floods", "rain"]).unwrap_err().contains("large-pulls"));
        assert!(parse(&["--floods", "tags", "--page", "page.md"]).unwrap_err().contains("cannot be used with"));
        for no_program in ["/nowhere", "/etc", "/etc/passwd"] {
            assert!(parse(&["--zot", no_program]).unwrap_err().contains("not an executable file"));
        }
    }
}
