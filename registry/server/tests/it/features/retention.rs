//! Retention as an administrator uses it. The rules of the evaluation are tested with the state machine.

use serde_json::json;

use super::{assert_has, cli, json, push, start};
use crate::support::server::Server;
use crate::support::wait::eventually;

const RULES: &str = "repositories: ['team/**']\nkeep: [latest]\nremove: [{tags: ['*'], beyondNewest: 1}]\n";

async fn tags(server: &Server, repository: &str) -> Vec<String> {
    serde_json::from_value(server.client().get(&format!("/v2/{repository}/tags/list")).await.json()["tags"].take())
        .unwrap_or_default()
}

async fn wait_for_a_pass(server: &Server) {
    let passes = async || server.metric("roadstead_retention_passes_total").await.unwrap();
    let before = passes().await;
    eventually("two passes", async || passes().await >= before + 2.0).await;
}

#[tokio::test]
async fn a_retention_reports_then_warns_then_deletes_and_can_be_undone() {
    let server = start(&["retention.interval_seconds=1"]).await;
    push(&server, "team/app:1 team/app:2 team/app:latest other:1 other:2").await;
    assert_has(
        &cli(&server, "retention try -", RULES).unwrap(),
        &["team/app:1 ", "beyond the newest 1", "expiring with mode Remove: 1; kept: 2"],
    );
    assert_has(
        &cli(&server, "retention apply team -", &format!("{RULES}warnFor: 0s")).unwrap(),
        &["only reports", "no space is freed"],
    );
    wait_for_a_pass(&server).await;
    assert_eq!(tags(&server, "team/app").await.len(), 3);
    assert_has(
        &cli(&server, "retention report team --all", "").unwrap(),
        &["team keeps latest", "team keeps the newest 1 of *"],
    );

    cli(&server, "retention apply team -", &format!("{RULES}mode: Remove")).unwrap();
    let warning =
        async || server.client().head("/v2/team/app/manifests/1").await.expect(200).headers.get("warning").cloned();
    eventually("a warning", async || warning().await.is_some()).await;
    assert_has(
        warning().await.unwrap().to_str().unwrap(),
        &["299 - \"team/app:1: retention team deletes this tag after 20"],
    );
    assert_has(&cli(&server, "note team/app:1", "").unwrap(), &["retention: expires on 20", "by team"]);
    let page = server.client().request("GET", "/team/app:1").header("accept", "text/html").send().await.expect(200);
    assert_has(&String::from_utf8_lossy(&page.body), &["Expires on 20", "by team"]);

    cli(&server, "retention apply team -", &format!("{RULES}mode: Remove\nwarnFor: 0s")).unwrap();
    eventually("the deletion", async || tags(&server, "team/app").await == ["2", "latest"]).await;
    let event = server.client().get("/api/v1/events?n=1").await.json()["events"][0].take();
    assert_eq!((&event["type"], &event["cause"]), (&json!("tag.deleted"), &json!("retention:team")));
    assert_has(&cli(&server, "audit", "").unwrap(), &["put_retention", "apply_retention"]);
    cli(&server, &format!("undo {}", event["position"]), "").unwrap();
    wait_for_a_pass(&server).await;
    assert_eq!((tags(&server, "team/app").await.len(), tags(&server, "other").await.len()), (3, 2));
}

#[tokio::test]
async fn the_brake_stops_all_deletions_of_a_repository_until_they_are_confirmed() {
    let server = start(&[]).await;
    // More than one page of a scan and of a report.
    let image = server.client().image("team/big", "old").await;
    for hundred in 0..11 {
        let tags: Vec<_> = (0..100).map(|number| format!("tag=t{hundred}-{number}")).collect();
        let reference = format!("{}?{}", crate::support::digest_of(&image), tags.join("&"));
        server.client().put_manifest("team/big", &reference, &image).await.expect(201);
    }
    push(&server, "team/big:new team/small:1 team/small:2").await;
    cli(&server, "retention apply team -", &format!("{RULES}mode: Remove\nwarnFor: 0s")).unwrap();
    eventually("the small repository", async || tags(&server, "team/small").await == ["2"]).await;
    assert_has(
        &cli(&server, "retention list", "").unwrap(),
        &["1100 of 1101 tags in team/big", "roadstead retention confirm team"],
    );
    assert_eq!(json(&server, "retention report team")["items"].as_array().unwrap().len(), 1102);
    let over_limit = "roadstead_retention_braked_repositories{retention=\"team\"} 1";
    eventually("the metric", async || server.admin("/metrics").await.1.contains(over_limit)).await;
    assert_eq!(server.metric("roadstead_retention_deleted_tags_total").await, Some(1.0));
    assert_has(&cli(&server, "retention confirm team", "").unwrap(), &["has resumed in 1 repository"]);
    eventually("the deletions", async || tags(&server, "team/big").await == ["new"]).await;
}

#[tokio::test]
async fn the_pages_of_a_report_share_one_ranking() {
    let server = start(&[]).await;
    let image = server.client().image("team/big", "old").await;
    for hundred in 10..21 {
        let tags: Vec<_> = (0..100).map(|number| format!("tag=t{hundred}-{number}")).collect();
        let reference = format!("{}?{}", crate::support::digest_of(&image), tags.join("&"));
        server.client().put_manifest("team/big", &reference, &image).await.expect(201);
    }
    cli(&server, "retention apply team -", RULES).unwrap();
    cli(&server, "user create alice --administrator", "the password of alice").unwrap();
    let (path, alice) = ("/api/v1/retentions/team/report", server.client().as_user("alice", "the password of alice"));
    let next = alice.get(path).await.expect(200).json()["next"].take();
    // A second reading of all tags would find this one, and let the last hundred go.
    alice.push_image("team/big", "a", "new").await;
    let rest = alice.get(&format!("{path}?last={}", next.as_str().unwrap())).await.expect(200).json();
    assert_eq!(rest["items"].as_array().unwrap().iter().filter(|item| item["goes"].is_null()).count(), 100);
}

#[tokio::test]
async fn try_apply_and_the_report_warn_of_the_highest_version_and_a_rule_can_keep_it() {
    let server = start(&[]).await;
    push(&server, "team/app:1.12 team/app:1.9").await;
    for command in ["retention try -", "retention apply team -", "retention report team"] {
        let stdin = if command.ends_with('-') { RULES } else { "" };
        assert_has(&cli(&server, command, stdin).unwrap(), &["team/app:1.12 would go", "orderBy: Version"]);
    }
    let rules = RULES.replace("1}", "1, count: images, orderBy: version}") + "mode: Remove\nwarnFor: 0s";
    assert!(!cli(&server, "retention apply team -", &rules).unwrap().contains("would go"));
    assert_has(&cli(&server, "retention show team", "").unwrap(), &["Images", "Version"]);
    eventually("the deletion", async || tags(&server, "team/app").await == ["1.12"]).await;
}

#[tokio::test]
async fn the_pulls_of_a_reader_do_not_count_while_it_is_one() {
    let mut server = start(&[]).await;
    push(&server, "team/app:scanned team/app:pulled").await;
    let robot = json(&server, "robot create scanner --allow team/**=pull");
    cli(&server, "retention apply team -", &format!("{RULES}readers: ['robot:scanner']")).unwrap();
    // A process reads the readers when it starts, and sends its pulls when it stops.
    server.terminate().await;
    server.restart().await;
    let scanner = server.client().as_user("scanner", robot["token"].as_str().unwrap());
    scanner.get("/v2/").await.expect(200);
    scanner.get("/v2/team/app/manifests/scanned").await.expect(200);
    server.client().get("/v2/team/app/manifests/pulled").await.expect(200);
    server.terminate().await;
    server.restart().await;
    let is_pulled = async |tag| {
        server.client().get(&format!("/api/v1/uses?repository=team/app&tag={tag}")).await.json()["pulled"].is_string()
    };
    assert_eq!((is_pulled("scanned").await, is_pulled("pulled").await), (false, true));
    cli(&server, "retention apply team -", RULES).unwrap();
    assert!(is_pulled("scanned").await);
}

#[tokio::test]
async fn readers_count_beyond_the_reach_of_the_retention_that_names_them() {
    let mut server = start(&[]).await;
    push(&server, "team/app:1 team/secret:1").await;
    let robot = json(&server, "robot create scanner --allow team/**=pull");
    cli(&server, "user create alice", "the password of alice").unwrap();
    let rules = "rules:\n- {subjects: ['user:alice'], repositories: ['team/**'], role: admin}\n\
                 - {subjects: ['user:alice'], repositories: [team/secret], deny: [pull, delete]}";
    cli(&server, "policy apply owners -", rules).unwrap();
    let body = json!({ "repositories": ["team/**"], "untaggedFor": "7d", "readers": ["robot:scanner"] }).to_string();
    let alice = server.client().as_user("alice", "the password of alice");
    let put = alice.request("PUT", "/api/v1/retentions/team").header("content-type", "application/json");
    assert!(put.body(body).send().await.status.is_success());
    server.terminate().await;
    server.restart().await;
    let scanner = server.client().as_user("scanner", robot["token"].as_str().unwrap());
    scanner.get("/v2/").await.expect(200);
    for repository in ["app", "secret"] {
        scanner.get(&format!("/v2/team/{repository}/manifests/1")).await.expect(200);
    }
    server.terminate().await;
    server.restart().await;
    let is_pulled = async |repository| {
        server.client().get(&format!("/api/v1/uses?repository=team/{repository}&tag=1")).await.json()["pulled"]
            .is_string()
    };
    assert_eq!((is_pulled("app").await, is_pulled("secret").await), (false, true));
}

#[tokio::test]
async fn a_trial_replaces_the_retention_of_its_file_and_names_others_that_keep_tags() {
    let (server, directory) = (start(&[]).await, tempfile::tempdir().unwrap());
    push(&server, "team/app:latest team/app:2 team/app:other").await;
    cli(&server, "retention apply team -", RULES).unwrap();
    let (file, rules) =
        (directory.path().join("team.yaml"), "repositories: ['team/**']\nremove: [{tags: [latest, '2'], idleFor: 9d}]");
    std::fs::write(&file, rules).unwrap();
    assert_has(
        &cli(&server, &format!("retention try {} --all", file.display()), "").unwrap(),
        &["Remove: 2; kept: 1", "no rule names it"],
    );
    assert_has(&cli(&server, "retention try -", rules).unwrap(), &["Remove: 1; kept: 2", "--name team"]);
    assert_has(&cli(&server, "retention try -", &rules.replace("team/**", "team")).unwrap(), &["match no repository"]);
}

#[tokio::test]
async fn a_replay_shows_what_would_have_gone() {
    let server = start(&[]).await;
    push(&server, "team/app:1 team/app:2").await;
    let replayed = cli(&server, "retention try - --since 60d", &format!("{RULES}warnFor: 0s")).unwrap();
    assert_has(&replayed, &["team/app:1 ", "would have expired: 1; used later: 0", "uses are known only since"]);
    assert_eq!(tags(&server, "team/app").await.len(), 2);
}

#[tokio::test]
async fn rules_that_are_not_understood_are_refused_with_the_cause() {
    let server = start(&["retention.in_kubernetes=true"]).await;
    for (rules, cause) in [
        ("remove: [{tags: ['pr-*']}]", "remove[0]: a rule needs idleFor, beyondNewest or both"),
        ("remove: [{tags: ['*'], beyondNewest: 0}]", "beyondNewest must be 1 to"),
        ("remove: [{tags: ['*'], idleFor: 1d, count: Images}]", "count and orderBy need beyondNewest"),
        ("remove: [{tags: ['*'], beyondNewest: 1, orderBy: semver}]", "Version"),
        ("remove: [{tags: ['*'], beyondNewest: 1, orderBy: }]", "orderBy"),
        ("remove: [{tags: ['*'], idleFor: 3M}]", "idleFor: \"3M\" is not a valid duration"),
        ("remove: [{tags: ['*'], idleFor: '14'}]", "is not a valid duration"),
        ("remove: [{tags: [], idleFor: 1d}]", "tags needs 1 to"),
        ("keep: ['master|stable.*']", "no regular expression"),
        ("keep: ['.*']", "no regular expression"),
        ("kepp: [v1]", "kepp"),
        ("untaggedFor: 7d\nreaders: [scanner]", "robot:scanner"),
        ("untaggedFor: 7d\nmode: Remove", "uses.enabled=true"),
    ] {
        assert_has(
            &cli(&server, "retention apply team -", &format!("repositories: [a]\n{rules}")).unwrap_err(),
            &[cause],
        );
    }
    assert_eq!(cli(&server, "retention list", "").unwrap().lines().count(), 1, "only the headings");
    let doubtful = "repositories: [a]\nkeep: ['1.*']\nuntaggedFor: 3m";
    let warnings = cli(&server, "retention apply team -", doubtful).unwrap();
    assert_has(&warnings, &["m means minutes"]);
}

#[tokio::test]
async fn a_repository_admin_sees_and_tries_only_what_is_about_the_managed_repositories() {
    let server = start(&[]).await;
    push(&server, "prod:1 prod:2").await;
    cli(&server, "user create alice", "the password of alice").unwrap();
    cli(
        &server,
        "policy apply owners -",
        "rules: [{subjects: ['user:alice'], repositories: ['team/**'], role: admin}]",
    )
    .unwrap();
    cli(&server, "retention apply all -", &RULES.replace("team/**", "**")).unwrap();
    cli(&server, "webhook apply all -", "url: https://hooks.example.com\nrepositories: ['**']\ntags: [none]").unwrap();
    let alice = server.client().as_user("alice", "the password of alice");
    let send = async |method, path: &str, repositories: &str| {
        let body =
            json!({ "repositories": [repositories], "remove": [{ "tags": ["*"], "beyondNewest": 1 }] }).to_string();
        alice
            .request(method, &format!("/api/v1/retentions/{path}"))
            .header("content-type", "application/json")
            .body(body)
            .send()
            .await
    };
    send("PUT", "own", "team/**").await.expect(200);
    send("PUT", "all", "team/**").await.expect(403);
    send("POST", "own/try", "**").await.expect(403);
    assert_eq!(send("POST", "own/try?last=prod:0", "team/**").await.expect(200).json()["items"], json!([]));
    assert_eq!(alice.get("/api/v1/retentions").await.json()["retentions"].as_array().unwrap().len(), 1);
    for path in ["retentions/all", "retentions/all/report", "webhooks/all", "webhooks/all/failures"] {
        alice.get(&format!("/api/v1/{path}")).await.expect(404);
    }
    server.client().get("/api/v1/retentions").await.expect(401);
}
