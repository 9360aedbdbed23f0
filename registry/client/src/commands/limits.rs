//! `roadstead limit`: slows down accounts.

use anyhow::{anyhow, bail};
use clap::{ArgGroup, Subcommand};

use super::stored::StoredCommands;
use crate::Failure;
use crate::api::{ApiArgs, ApiClient, is_not_found, print_warnings};
use crate::resource::ResourceCommand;
use crate::terminal::print_line;
use crate::times::now;
use roadstead_api::accounts::GetAccount;
use roadstead_api::limits::{Limit, missing_account};
use roadstead_api::resource::Resource;
use roadstead_api::stored::{Stored, StoredKind};
use roadstead_types::digest::Digest;

#[derive(Debug, Subcommand)]
pub(crate) enum LimitCommand {
    #[command(flatten)]
    Common(ResourceCommand<Stored<Limit>>),
    /// Limit one subject without a file. The limit is named after it, and keeps a rate that you leave out
    #[command(group(ArgGroup::new("rates").required(true).multiple(true)))]
    Set {
        /// Such as robot:ci, user:alice, 'robot:*' or anonymous.
        subject: String,
        /// The most requests a second. Further ones get status 429.
        #[arg(long, value_name = "NUMBER", group = "rates")]
        requests: Option<u32>,
        /// The most bytes a second, such as 20Mi. Transfers are slowed to it.
        #[arg(long, value_name = "SIZE", group = "rates")]
        bandwidth: Option<String>,
        #[command(flatten)]
        api: ApiArgs,
    },
}

impl StoredCommands for Limit {
    const APPLY: &str = "Create or change one. It also applies to running transfers";

    async fn print_warnings(client: &ApiClient, names: Vec<String>) {
        for name in names {
            if let Ok(limit) = client.call(Stored::<Self>::get(&name)).await {
                warn_of_missing_accounts(client, &limit.spec).await;
            }
        }
    }
}

impl LimitCommand {
    pub fn run(self) -> Result<(), Failure> {
        match self {
            Self::Common(command) => command.run(),
            Self::Set { subject, requests, bandwidth, api } => {
                let subject = subject.trim().to_owned();
                set(
                    &name_for(&subject),
                    &Limit { subjects: vec![subject], requests_per_second: requests, bandwidth },
                    &api,
                )
            }
        }
    }
}

fn set(name: &str, limit: &Limit, api: &ApiArgs) -> Result<(), Failure> {
    limit.validate().map_err(|why| anyhow!("{why}"))?;

    api.run(|client| async move {
        let before = match client.call(Stored::<Limit>::get(name)).await {
            Err(error) if is_not_found(&error) => Limit::default(),
            found => found?.spec,
        };
        if !before.subjects.is_empty() && before.subjects != limit.subjects {
            bail!("the limit {name} has other subjects; change it with `roadstead limit apply`");
        }

        let requests_per_second = limit.requests_per_second.or(before.requests_per_second);
        let bandwidth = limit.bandwidth.clone().or(before.bandwidth);
        let complete = Limit { subjects: limit.subjects.clone(), requests_per_second, bandwidth };
        let applied = client.send(Stored::<Limit>::put(name), &complete).await?;
        warn_of_missing_accounts(&client, limit).await;
        api.print(&applied, |applied| print_line(&format!("limit {name} is applied: {}", applied.spec.summary(now()))))
    })
}

async fn warn_of_missing_accounts(client: &ApiClient, limit: &Limit) {
    for (kind, name) in limit.named_accounts() {
        if client.call(GetAccount { kind, name: name.clone() }).await.is_err_and(|error| is_not_found(&error)) {
            print_warnings(&[missing_account(kind, &name).to_string()]);
        }
    }
}

/// `robot-ci` for `robot:ci`. Where that loses characters, a hash keeps the names of different subjects apart.
fn name_for(subject: &str) -> String {
    // Words such as `anonymous` cannot be names.
    let plain = if subject.contains(':') { subject.replacen(':', "-", 1) } else { format!("each-{subject}") };
    let words = plain.split(|character: char| !character.is_ascii_lowercase() && !character.is_ascii_digit());
    let name = format!("{:.50}", words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join("-"));
    if name == plain {
        return name;
    }
    format!("{}-{:.8}", name.trim_end_matches('-'), Digest::of(subject.as_bytes()).hex())
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;
    use roadstead_protocol::access::unknown_names::is_account_name;

    #[test]
    fn different_subjects_get_different_valid_names() {
        let long = format!("github:{}", "a/".repeat(100));
        let subjects = ["robot:ci", "robot:ci*", "robot:ci-*", "robot:CI", "robot:*", "anonymous", "ldap:張三", &long];
        let names = subjects.map(name_for);

        assert_eq!(names[0], "robot-ci");
        assert!(names.iter().all(|name| is_account_name(name)), "{names:?}");
        assert_eq!(names.iter().collect::<HashSet<_>>().len(), subjects.len());
    }
}
