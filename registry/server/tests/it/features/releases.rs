//! Releases from files.

use super::{assert_has, cli, push, start};

/// docker/cli#2375, docker/buildx#1660
#[tokio::test]
async fn a_release_moves_all_tags_at_one_position_or_none_and_can_be_repeated() {
    let server = start(&[]).await;
    push(&server, "build/api:7 build/web:7 prod/api:stable").await;
    let digest = async |repository, tag| {
        let answer = server.client().head(&format!("/v2/{repository}/manifests/{tag}")).await;
        answer.headers.get("docker-content-digest").map(|digest| digest.to_str().unwrap().to_owned())
    };
    let before = digest("prod/api", "stable").await.unwrap();
    let release = |expect: &str| {
        let moves = format!(
            "- {{from: 'build/web:7', to: 'prod/web:stable'}}\n- {{from: 'build/api:7', to: 'prod/api:stable', expect: {expect}}}"
        );
        cli(&server, "release -", &format!("name: '2027.1'\nmoves:\n{moves}"))
    };
    assert_has(&release("none").unwrap_err(), &["prod/api:stable: its condition failed"]);
    assert_has(&release("").unwrap_err(), &["`expect`: there is no value"]);
    assert_eq!(digest("prod/web", "stable").await, None);

    assert_has(&release(&format!("'{before}'")).unwrap(), &["released 2027.1: 2 tags", "roadstead undo"]);
    assert_eq!(digest("prod/api", "stable").await, digest("build/api", "7").await);
    let events = server.client().get("/api/v1/events?n=2").await.json()["events"].take();
    assert!(events[0]["position"] == events[1]["position"] && events[1]["cause"] == "release:2027.1", "{events}");
    assert_has(&release(&format!("'{before}'")).unwrap(), &["in place already"]);
}
