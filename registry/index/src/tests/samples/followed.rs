//! The sample of the command that applies the definitions of a source.

use super::check;
use roadstead_protocol::access::delegation::Author;
use roadstead_protocol::access::messages::PutToken;
use roadstead_protocol::command::Command;
use roadstead_protocol::followed::{Definition, FollowDefinitions, Item, Key, Kind, Token};
use roadstead_protocol::replication::{Checkpoint, Holder};
use roadstead_types::time::Time;

#[test]
fn the_command_that_follows_definitions_can_be_read() {
    let put = PutToken {
        id: "0123".into(),
        account: "shop+ci".into(),
        hash: vec![7; 32].into(),
        description: "CI".into(),
        expires: None,
        limits: None,
        keep: None,
    };
    let token = Item {
        bounds: vec![Author { subject: "team:shop".into(), ..Author::default() }],
        ..Item::of(Definition::Token(Box::new(Token { put, created: Time(5), made_by: None })))
    };
    let follow = FollowDefinitions {
        holder: Holder { name: "primary".into(), id: 1 },
        checkpoint: Checkpoint { registry: "one".into(), epoch: 1, position: 20, time: Time(9) },
        revision: 18,
        changes: vec![(Key(Kind::Token, "0123".into()), token), (Key(Kind::Policy, "old".into()), Item::default())],
        is_narrowed: false,
        ends_conflicts: false,
        has_more: false,
    };

    check("command-follow-definitions", &Command::FollowDefinitions(Box::new(follow)));
}
