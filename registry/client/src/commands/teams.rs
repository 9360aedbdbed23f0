//! `roadstead team`: gives a team its repositories, members, quota and retention in one document.

use crate::api::files::read_document;
use crate::api::print_warnings;
use crate::resource::{FileArg, NoArgs, ResourceCommands};
use crate::table::print_rows;
use crate::terminal::print_line;
use roadstead_api::teams::{NamedTeam, TeamBody, Teams};
use roadstead_protocol::access::policy::Role;

impl ResourceCommands for Teams {
    const LIST: &str = "List the teams that you administer, with the usage of their quotas";
    const APPLY: &str = "Create a team, or replace it, from a YAML or JSON file";

    type ApplyArgs = FileArg;
    type DeleteArgs = NoArgs;

    fn read(name: &str, FileArg { file }: &FileArg) -> anyhow::Result<TeamBody> {
        read_document(file, Some(name), &format!("roadstead team delete {name}"))
    }

    fn print_list(objects: &[NamedTeam]) {
        let row = |NamedTeam { name, definition, usage, .. }: &NamedTeam| {
            let admins = definition.members.iter().filter(|members| members.role == Role::Admin);
            let admins: Vec<_> = admins.flat_map(|members| members.subjects.iter().map(String::as_str)).collect();
            let usage = usage.map(|usage| usage.text()).unwrap_or_default();
            [name.clone(), definition.repositories.join(", "), admins.join(", "), usage]
        };
        print_rows(["NAME", "REPOSITORIES", "ADMINISTRATORS", "QUOTA USED"], objects.iter().map(row));
    }

    fn print_applied(team: &NamedTeam) {
        print_warnings(&team.warnings);
        print_line(&format!("team {} is applied: it has {}", team.name, team.definition.repositories.join(", ")));
    }
}
