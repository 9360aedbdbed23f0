//! The samples of the commands that define and delete a team.

use super::check;
use roadstead_protocol::access::messages::AccessChange;
use roadstead_protocol::access::policy::Role;
use roadstead_protocol::access::team::{Members, Team, TeamQuota};
use roadstead_protocol::command::Command;

#[test]
fn the_commands_of_a_team_can_be_read() {
    let team = Box::new(Team {
        description: "the shop".into(),
        repositories: vec!["shop/**".parse().unwrap()],
        members: vec![Members { subjects: vec!["group:corp:shop".parse().unwrap()], role: Role::Admin }],
        quota: Some(TeamQuota { bytes: Some(1 << 30), tags: Some(1000) }),
        retention: None,
        namespaces: vec!["shop".into()],
        namespace_selector: [("owner".into(), "shop".into())].into(),
    });

    check("command-put-team", &Command::Access(Box::new(AccessChange::PutTeam { name: "shop".into(), team })));
    check("command-delete-team", &Command::Access(Box::new(AccessChange::DeleteTeam { name: "shop".into() })));
}
