//! `roadstead session`: the browsers in which people are logged in.

use clap::Subcommand;

use crate::cli::Failure;
use crate::cli::api::{ApiArgs, complete_subject, print_json};
use crate::cli::table::{Align, print_table};
use roadstead_api::people::{DeleteSession, ListSessions, SessionBody};

#[derive(Debug, Subcommand)]
pub(crate) enum SessionCommand {
    /// List the browsers in which a person is logged in.
    List {
        /// The person: user:NAME, or as policies name people of LDAP and of issuers. A name without a type is a user.
        subject: String,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// Log a browser out.
    End {
        /// The ID of the session, from the list.
        id: String,
        #[command(flatten)]
        api: ApiArgs,
    },
}

pub(crate) fn run(verb: SessionCommand) -> Result<(), Failure> {
    match verb {
        SessionCommand::List { subject, api } => api.run(|client| async move {
            let sessions = client.call(ListSessions { subject: Some(complete_subject(&subject)) }).await?.sessions;
            if api.json {
                return print_json(&sessions);
            }
            let row = |session: SessionBody| [session.id, session.created, session.from.unwrap_or_default()];
            let columns = [("SESSION", Align::Left), ("LOGIN", Align::Left), ("ADDRESS", Align::Left)];
            print_table(columns, &sessions.into_iter().map(row).collect::<Vec<_>>());
            Ok(())
        }),
        SessionCommand::End { id, api } => api.run(|client| async move { client.call(DeleteSession { id }).await }),
    }
}
