//! `roadstead replication`: manages replications, and waits for their tasks.

use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, bail};
use clap::Subcommand;

use crate::Failure;
use crate::api::files::{display_name, read_document};
use crate::api::{ApiClient, is_temporary, print_warnings};
use crate::connection_test::TestArgs;
use crate::resource::{FileArg, NameArgs, NoArgs, ResourceCommand, ResourceCommands};
use crate::table::print_rows;
use crate::terminal::{Progress, count, escape_invisible, print_line};
use roadstead_api::replications::{
    CheckReplication, NamedReplication, Pushes, ReplicationBody, ReplicationState, Replications, RunReplication,
    TaskRequest,
};
use roadstead_api::resource::Resource;
use roadstead_config::input::pem;
use roadstead_protocol::followed::Lack;
use roadstead_protocol::replication::{Coverage, Difference, TagCounts, Task};
use roadstead_types::backoff::backoff;

/// How long a command waits for a registry that does not answer.
const MAX_SILENCE: Duration = Duration::from_mins(1);

#[derive(Debug, Subcommand)]
pub(crate) enum ReplicationCommand {
    #[command(flatten)]
    Common(ResourceCommand<Replications>),
    /// Check the address of the other registry, and the login.
    Check(TestArgs),
    /// Compare tags, manifests, layers and signatures of both sides. Exits with 0 if the copy is complete.
    Diff(NameArgs),
    /// Copy now what is missing or damaged, and wait for the end.
    Sync {
        #[command(flatten)]
        task: NameArgs,
        /// Replace and delete the tags and manifests that differ from the source, even if only this registry has them.
        #[arg(long)]
        accept_source: bool,
    },
    /// Sync, compare, and stop using the source if nothing is missing.
    Finish {
        #[command(flatten)]
        task: NameArgs,
        /// Finish although some images could not be copied.
        #[arg(long)]
        accept_missing: bool,
        /// Finish at once, because the source is lost. What was not copied stays behind.
        #[arg(long)]
        force: bool,
    },
}

impl ResourceCommands for Replications {
    const LIST: &str = "List the replications, how far they have come, and why they fail";
    const APPLY: &str = "Create or change a replication, which begins to copy at once";

    type ApplyArgs = FileArg;
    type DeleteArgs = NoArgs;

    fn read(name: &str, FileArg { file }: &FileArg) -> anyhow::Result<ReplicationBody> {
        let mut body: ReplicationBody = read_document(file, Some(name), "roadstead replication delete")?;
        // A private key among the certificates is not sent.
        for (field, remote) in [("from", &mut body.from), ("to", &mut body.to)] {
            if let Some(ca) = remote.as_mut().and_then(|remote| remote.ca.as_mut()) {
                *ca =
                    pem::inline_certificates(ca).map_err(|why| anyhow!("{}: {field}.ca: {why}", display_name(file)))?;
            }
        }
        Ok(body)
    }

    fn print_list(all: &[NamedReplication]) {
        let row = |named: &NamedReplication| {
            let NamedReplication { name, definition, state, .. } = named;
            let is_incomplete = *state == ReplicationState::Incomplete && named.problem().is_some();
            let advice =
                if is_incomplete { format!("; see `roadstead replication sync {name}`") } else { String::new() };
            [
                name.clone(),
                definition.direction(),
                if named.is_lagging() { format!("{state}, lagging") } else { state.to_string() },
                format!("{}s", named.lag_seconds),
                named.counts().to_string(),
                format!("{}{advice}", named.problem().unwrap_or_default()),
            ]
        };

        print_rows(["NAME", "COPIES", "STATE", "LAG", "LAST COMPARISON", "PROBLEM"], all.iter().map(row));
        for NamedReplication { name, savings, .. } in all.iter().filter(|named| !named.savings.is_empty()) {
            print_line(&format!("deltas of {name}: {savings}"));
        }
    }

    fn print_applied(NamedReplication { name, definition, state, warnings, .. }: &NamedReplication) {
        print_warnings(warnings);
        print_line(&match (state, definition.pushes) {
            (ReplicationState::Finished, _) => format!("replication {name} is finished"),
            (_, Pushes::Refuse) if definition.to.is_none() => {
                format!("replication {name} is applied; its repositories refuse pushes")
            }
            _ => format!("replication {name} is applied"),
        });
    }
}

pub(crate) fn run(command: &ReplicationCommand) -> Result<(), Failure> {
    let (NameArgs { name, api }, request) = match command {
        ReplicationCommand::Common(common) => return common.run(),
        ReplicationCommand::Check(test) => {
            return test.run::<Replications>(
                |file| Replications::read(&test.name, &FileArg { file }),
                async |client, body| Ok(vec![client.send(CheckReplication { name: test.name.clone() }, &body).await?]),
            );
        }
        ReplicationCommand::Diff(arguments) => (arguments, Task::Diff.into()),
        ReplicationCommand::Sync { task, accept_source } => {
            (task, TaskRequest { accept_source: *accept_source, ..Task::Sync.into() })
        }
        ReplicationCommand::Finish { task, accept_missing, force } => {
            (task, TaskRequest { accept_missing: *accept_missing, force: *force, ..Task::Finish.into() })
        }
    };
    let task = request.task;

    api.run(|client| async move {
        let before = client.call(Replications::get(name)).await?;
        if task != Task::Finish || before.state != ReplicationState::Finished {
            client.send(RunReplication { name: name.clone() }, &request).await?;
        }

        let after = wait(&client, name, task).await?;
        let is_finished = after.state == ReplicationState::Finished;
        if is_finished && task == Task::Finish && (request.force || after.report(task).is_none()) {
            return api.print(&after, print_detached);
        }

        let report = after
            .report(if is_finished { Task::Finish } else { task })
            .filter(|_| after.definition == before.definition);
        let report = report.context("the replication was changed meanwhile; run the command again")?;

        api.print(report, |report| {
            print_lacks(&after.lacks);
            // "0 missing" must not stand for a source that was never read.
            if report.error.is_none() || report.counts != TagCounts::default() {
                print_report(report.counts, report.coverage.as_ref(), &report.differences);
            }
            if is_finished {
                print_line(&format!("replication {name} is finished"));
            }
        })?;

        match report.problem() {
            Some(_) if task == Task::Finish && is_finished => Ok(()),
            Some(why) if task == Task::Finish && report.error.is_none() => {
                bail!("{why}; repair it, or finish with --accept-missing")
            }
            Some(why) if task == Task::Finish => {
                bail!("{}; if the source is lost, finish with --force", escape_invisible(&why))
            }
            Some(why) => bail!("{}", escape_invisible(&why)),
            None => Ok(()),
        }
    })
}

fn print_lacks(lacks: &[Lack]) {
    for lack in lacks {
        print_line(&format!("lacking: {lack}"));
    }
}

fn print_detached(NamedReplication { name, position, synced, lacks, .. }: &NamedReplication) {
    print_lacks(lacks);

    let position = position
        .filter(|_| synced.is_some())
        .map(|position| format!(" at position {position} of its source"))
        .unwrap_or_default();
    let loss = synced
        .as_ref()
        .map_or_else(|| "it was never complete".to_owned(), |time| format!("changes after {time} may be missing"));
    print_line(&format!("replication {name} is finished{position}; {loss}"));
}

async fn wait(client: &ApiClient, name: &str, task: Task) -> anyhow::Result<NamedReplication> {
    let progress = Progress::start();
    let mut answered = Instant::now();
    let mut rounds = 0;

    loop {
        match client.call(Replications::get(name)).await {
            Ok(named) if !named.pending.contains(&task) => return Ok(named),
            Ok(named) => {
                answered = Instant::now();
                let counts = named.running.get(&task).or_else(|| named.running.values().next());
                progress.show(&counts.map_or_else(|| "waiting for a registry process".to_owned(), ToString::to_string));
            }
            Err(error) if is_temporary(&error) && answered.elapsed() < MAX_SILENCE => {}
            Err(error) => return Err(error),
        }

        rounds += 1;
        tokio::time::sleep(backoff(Duration::from_millis(100), Duration::from_secs(2), rounds / 20)).await;
    }
}

pub(super) fn print_report(counts: TagCounts, coverage: Option<&Coverage>, differences: &[Difference]) {
    let row = |Difference { conflict, image, reason, unseen }| {
        let state = if unseen { "unseen" } else { "missing" };
        [image, if conflict { "conflict" } else { state }.to_owned(), reason]
    };
    if !differences.is_empty() {
        print_rows(["IMAGE", "STATE", "REASON"], differences.iter().cloned().map(row));
    }

    if let Some(Coverage { repositories, unseen, notes }) = coverage {
        for note in notes {
            print_line(&format!("note: {note}"));
        }
        let noun = if *repositories == 1 { "repository" } else { "repositories" };
        let unseen =
            if *unseen > 0 { format!("; {} could not be seen", count(*unseen, "other item")) } else { String::new() };
        print_line(&format!("looked at {repositories} {noun}{unseen}"));
    }

    print_line(&format!("tags: {counts}"));
}
