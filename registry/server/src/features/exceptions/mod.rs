//! Exceptions for users: `roadstead exception add` and `import`. `super::stored` has what all stored kinds have.

mod vex;
mod web;

use std::path::PathBuf;

use anyhow::anyhow;
use clap::Subcommand;

use super::stored::{MoreCommands, StoredFeature};
use crate::cli::Failure;
use crate::cli::api::ApiArgs;
use crate::cli::api::files::{display_name, read_text};
use crate::cli::table::print_rows;
use crate::cli::terminal::{count, print_line};
use crate::cli::times::{now, parse_duration};
use roadstead_api::exceptions::Exception;
use roadstead_api::resource::Resource;
use roadstead_api::stored::{Stored, StoredKind};
use roadstead_types::digest::Digest;
use roadstead_types::time::{Time, rfc3339};

impl StoredFeature for Exception {
    type Commands = ExceptionCommand;

    fn check(&self, now: Time) -> Result<(), String> {
        self.check_expiry(now)
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum ExceptionCommand {
    /// Let gates ignore an advisory, or let one image pass a whole gate in an emergency
    Add {
        /// The advisory, such as CVE-2021-44228.
        #[arg(required_unless_present = "gate", conflicts_with = "gate")]
        advisory: Option<String>,
        /// Instead of an advisory: the gate that the image of --digest passes, for at most a day.
        #[arg(long, value_name = "NAME", requires = "digest")]
        gate: Option<String>,
        /// Where it applies, such as 'prod/**'; may be repeated.
        #[arg(long = "repository", value_name = "PATTERN", required = true)]
        repositories: Vec<String>,
        /// Only in this package.
        #[arg(long, value_name = "NAME")]
        package: Option<String>,
        /// Only in this image.
        #[arg(long)]
        digest: Option<Digest>,
        /// Why the risk is accepted.
        #[arg(long, value_name = "TEXT")]
        reason: String,
        /// A day such as 2027-03-31, a time, or a duration from now such as 30d. At most a year.
        #[arg(long, value_name = "WHEN", value_parser = expiry)]
        expires: String,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// Make exceptions of the statements `not_affected` and `fixed` in an OpenVEX document
    Import {
        /// The document; `-` reads stdin.
        file: PathBuf,
        /// Where they apply, such as 'prod/**'; may be repeated. Default: the repositories that the document names.
        #[arg(long = "repository", value_name = "PATTERN")]
        repositories: Vec<String>,
        /// A day such as 2027-03-31, a time, or a duration from now. At most a year.
        #[arg(long, value_name = "WHEN", value_parser = expiry, default_value = "90d")]
        expires: String,
        /// Show the exceptions, and make none.
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        api: ApiArgs,
    },
}

fn expiry(text: &str) -> Result<String, String> {
    match (Exception { expires: text.to_owned(), ..Exception::default() }.expiry(), parse_duration(text)) {
        (Ok(time), _) if time <= now() => Err(format!("{text} is in the past")),
        (Ok(time), _) => Ok(rfc3339(time)),
        (_, Ok(duration)) => Ok(rfc3339(now().after(duration.as_millis() as u64))),
        _ => Err(format!("{text:?} is not a day (2027-03-31), a time (2027-03-31T12:00:00Z) or a duration (30d)")),
    }
}

/// The name follows from the scope, so that the same command again only changes the reason and the expiry.
fn name(exception: &Exception) -> String {
    let Exception { advisory, gate, repositories, package, version, digest, .. } = exception;
    let subject = advisory.as_ref().or(gate.as_ref()).map(|text| text.to_lowercase()).unwrap_or_default();
    let words: Vec<_> = subject.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty()).collect();
    let scope = serde_json::json!([subject, gate.is_some(), repositories, package, version, digest]).to_string();
    let stem = format!("{:.40}", words.join("-"));
    format!("{}-{:.10}", stem.trim_end_matches('-'), hex::encode(Digest::of(scope.as_bytes()).raw()))
        .trim_start_matches('-')
        .to_owned()
}

impl MoreCommands for ExceptionCommand {
    fn run(self) -> Result<(), Failure> {
        let (all, ignored, is_dry, api) = match self {
            Self::Add { advisory, gate, repositories, package, digest, reason, expires, api } => {
                let digest = digest.map(|digest| digest.to_string());
                let exception = Exception {
                    advisory,
                    gate,
                    repositories,
                    package,
                    digest,
                    reason,
                    expires,
                    ..Exception::default()
                };
                (vec![exception], 0, false, api)
            }
            Self::Import { file, repositories, expires, dry_run, api } => {
                let (all, ignored) = vex::exceptions(&read_text(&file)?, &repositories, &expires)
                    .map_err(|why| anyhow!("{}: {why}; nothing was imported", display_name(&file)))?;
                (all, ignored, dry_run, api)
            }
        };
        // All are checked before the first is made.
        for exception in &all {
            let subject = exception.advisory.as_ref().or(exception.gate.as_ref()).map_or("", String::as_str);
            exception
                .validate()
                .and_then(|_| exception.check_expiry(now()))
                .map_err(|why| anyhow!("{subject}: {why}"))?;
        }
        let (all, api): (std::collections::BTreeMap<_, _>, _) =
            (all.into_iter().map(|it| (name(&it), it)).collect(), &api);
        api.run(|client| async move {
            for (done, (name, exception)) in all.iter().filter(|_| !is_dry).enumerate() {
                let stopped = || format!("could not make the exception {name}, after {done} others");
                client
                    .send(Stored::<Exception>::put(name), exception)
                    .await
                    .map_err(|error| if done == 0 { error } else { error.context(stopped()) })?;
            }
            api.print(&all, |all| {
                print_rows(["NAME", "EXCEPTION"], all.iter().map(|(name, it)| [name.clone(), it.summary(now())]));
                let others = if ignored == 0 {
                    String::new()
                } else {
                    format!("; {} with another status ignored", count(ignored.into(), "statement"))
                };
                print_line(&format!(
                    "{} {}{others}",
                    count(all.len() as u64, "exception"),
                    if is_dry { "would be made" } else { "made" }
                ));
            })
        })
    }
}
