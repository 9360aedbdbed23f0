//! Accounts on a disk that takes no new data.

use crate::support::cli::cli;
use crate::support::server::Server;

#[tokio::test]
async fn access_can_be_taken_away_on_a_disk_that_takes_no_new_accounts() {
    let data = tempfile::tempdir().unwrap();
    let mut server = Server::wanting_space(0, data.path()).await;
    cli(&server, "user create olga", "the password of olga").unwrap();
    cli(&server, "robot create ci --allow team/**=push", "").unwrap();
    server.terminate().await;

    let server = Server::wanting_space(2, data.path()).await;
    for command in ["robot create other", "token create --account ci"] {
        let refusal = cli(&server, command, "").unwrap_err();
        assert!(refusal.contains("out of storage space"), "{command}: {refusal}");
    }
    for command in [
        "robot rotate ci",
        "robot change ci --allow team/app=pull",
        "robot change ci --disabled",
        "user change olga --disabled",
        "robot delete ci",
    ] {
        cli(&server, command, "").unwrap_or_else(|error| panic!("{command}: {error}"));
    }
    server.client().as_user("olga", "the password of olga").get("/v2/").await.expect(401);
}
