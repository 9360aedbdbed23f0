//! How limits are defined, and by whom.

use serde_json::{Value, json};

use super::robot_of_carol;
use crate::access::{Team, api};
use crate::support::archive::released_data;
use crate::support::assert_has;
use crate::support::cli::cli;
use crate::support::server::Server;

#[tokio::test]
async fn a_limit_that_would_not_do_what_it_says_is_refused_with_the_cause() {
    let team = Team::start().await;
    for (spec, cause) in [
        (json!({ "subjects": ["ci"], "requestsPerSecond": 1 }), "robot:<name>"),
        (json!({ "subjects": ["group:dev"], "requestsPerSecond": 1 }), "is a group"),
        (json!({ "subjects": [], "requestsPerSecond": 1 }), "1 to 100 subjects"),
        (json!({ "subjects": ["robot:ci"] }), "requestsPerSecond, bandwidth or both"),
        (json!({ "subjects": ["robot:ci"], "requestsPerSecond": 0 }), "at least 1"),
        (json!({ "subjects": ["robot:ci"], "bandwidth": "100Mbit" }), "can mean bits"),
    ] {
        assert_has(&api(&team.root, "PUT", "limits/test", &spec).await.expect(400).json().to_string(), &[cause]);
    }
}

#[tokio::test]
async fn a_repository_administrator_cannot_change_limits() {
    let team = Team::start().await;
    robot_of_carol(&team, "ci").await;
    let spec = json!({ "subjects": ["robot:ci"], "requestsPerSecond": 100 });
    api(&team.root, "PUT", "limits/test", &spec).await.expect(200);

    api(&team.carol, "PUT", "limits/test", &spec).await.expect(403);
    api(&team.carol, "DELETE", "limits/test", &Value::Null).await.expect(403);
}

#[tokio::test]
async fn the_command_line_sets_a_limit_and_warns_of_an_account_that_does_not_exist() {
    let server = Server::start().await;
    let set = cli(&server, "limit set robot:ci --requests 5 --bandwidth 20MB", "").unwrap();
    assert_has(
        &set,
        &["limit robot-ci is applied: 5 requests/s and 20MB/s for robot:ci", "there is no account robot:ci"],
    );

    cli(&server, "robot create ci --allow team/**=pull", "").unwrap();
    let shown = cli(&server, "limit show robot-ci", "").unwrap();
    assert!(!cli(&server, "limit apply robot-ci -", &shown).unwrap().contains("no account"));

    cli(&server, "limit set robot:ci --requests 7", "").unwrap();
    cli(&server, "limit set anonymous --requests 9", "").unwrap();
    assert_has(&cli(&server, "limit list", "").unwrap(), &["7 requests/s and 20MB/s", "each-anonymous"]);
}

#[tokio::test]
async fn below_its_feature_level_a_limit_answers_with_the_command_that_raises_it() {
    let directory = tempfile::tempdir().unwrap();
    let server = Server::with(released_data("data-b2863f2", directory.path())).await;
    assert_has(&cli(&server, "limit set robot:ci --requests 5", "").unwrap_err(), &["roadstead index raise"]);
}
