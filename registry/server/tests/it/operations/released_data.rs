//! The data directory of the first release works with all later feature levels.
//!
//! b2863f2 wrote `testdata/data-b2863f2.tar.gz` for these pushes: one image as `many:t000` to `many:t599`, another as
//! `team/app:v1` and `latest`, and a third as `team/app:v2` and `latest`.

use std::process::Command;

use crate::support::cli::admin;
use crate::support::server::{Options, Server};
use crate::support::wait::eventually;

#[tokio::test]
async fn every_tag_of_the_first_release_is_found_after_the_feature_level_is_raised() {
    let directory = tempfile::tempdir().unwrap();
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/../testdata/data-b2863f2.tar.gz");
    assert!(Command::new("tar").args(["-xzf", archive, "-C"]).arg(directory.path()).status().unwrap().success());
    let server = Server::with(Options { data: Some(directory.path().join("data")), ..Options::default() }).await;
    let client = server.client();
    let latest_first = async |repository: &str| -> Vec<String> {
        let list =
            client.get(&format!("/api/v1/tags?repository={repository}&sort=pushed&n=1000")).await.expect(200).json();
        list["tags"].as_array().unwrap().iter().map(|tag| tag["tag"].as_str().unwrap().to_owned()).collect()
    };
    let manifest = async |tag: &str| client.get(&format!("/v2/team/app/manifests/{tag}")).await.expect(200).body;
    let move_back = ["tag", "move", "team/app:latest", "team/app:v1"];

    eventually("the log says how to raise the level", async || server.log().contains("roadstead index raise")).await;
    let refused = admin(&server, &move_back, b"");
    assert!(refused.code != Some(0) && refused.text.contains("roadstead index raise"), "{}", refused.text);
    assert_eq!(admin(&server, &["index", "raise"], b"").code, Some(0));

    eventually("the tags are sorted", async || latest_first("team/app").await == ["latest", "v2", "v1"]).await;
    let many: Vec<_> = (0..600).rev().map(|number| format!("t{number:03}")).collect();
    assert_eq!(latest_first("many").await, many);
    assert_eq!(manifest("latest").await, manifest("v2").await);
    let moved = admin(&server, &move_back, b"");
    assert_eq!(manifest("latest").await, manifest("v1").await, "{}", moved.text);
}
