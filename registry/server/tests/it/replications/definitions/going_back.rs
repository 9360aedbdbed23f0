//! A former primary that follows its successor after a failover.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn an_old_primary_that_returns_has_the_revocations_of_both_sites_and_keeps_its_administrator() {
    let (mut primary, mut second) = sites().await;
    let gone = primary.robot("create gone --allow **=pull");
    let rotated = primary.robot("create rotated --allow **=pull");
    let late = primary.robot("create late --allow **=pull");
    let site_token = second.follow(&primary).await;
    second.catch_up(&primary).await;
    second.run("replication finish old");
    second.run("replication delete old");

    primary.run("robot delete late");
    second.run("robot delete gone");
    second.robot("rotate rotated");
    let latest = second.robot("rotate rotated");
    let replication = primary.connect(&second, "site", &site_token).await;
    primary.give("replication apply back -", &replication.to_string());
    primary.catch_up(&second).await;

    for (robot, token, expected) in [("gone", &gone, 401), ("rotated", &rotated, 401), ("rotated", &latest, 200)] {
        assert_eq!(primary.login(robot, token).get("/v2/").await.status, expected, "{robot}");
    }
    primary.root().get("/api/v1/users").await.expect(200);
    assert_eq!(primary.login("late", &late).get("/v2/").await.status, 401);
    assert_has(&primary.run("overview"), &["account late: it was deleted here after the source last got it"]);

    second.run("robot delete late");
    assert!(!primary.run("replication finish back").contains("lacking"));
}

#[tokio::test(flavor = "multi_thread")]
async fn what_an_old_primary_changed_too_late_stays_and_is_named_until_it_is_repeated_or_the_source_is_accepted() {
    const NEW_PASSWORD: &str = "another long password";
    let (mut primary, mut second) = sites().await;
    primary.give("user create demoted --administrator", PASSWORD);
    primary.give("user create fred", PASSWORD);
    let site_token = second.follow(&primary).await;
    second.catch_up(&primary).await;
    second.run("replication finish old");
    second.run("replication delete old");

    primary.run("user change demoted --administrator false");
    primary.give("user password fred", NEW_PASSWORD);
    primary.give("policy apply hide -", HIDE);
    let replication = primary.connect(&second, "site", &site_token).await;
    primary.give("replication apply back -", &replication.to_string());
    primary.catch_up(&second).await;
    let named = [
        "account demoted: it was changed here",
        "account fred: it was changed here",
        "policy hide: only this registry",
    ];
    assert_has(&primary.run("overview"), &named);

    second.run("user change demoted --disabled");
    second.give("user password fred", NEW_PASSWORD);
    primary.catch_up(&second).await;
    assert_eq!(primary.user("demoted").get("/v2/").await.status, 401, "a conflict stops no revocation");
    primary.login("fred", NEW_PASSWORD).get("/v2/").await.expect(200);
    let overview = primary.run("overview");
    assert!(overview.contains(named[0]) && !overview.contains("fred"), "{overview}");

    assert_has(&primary.run("replication sync back --accept-source"), &["account demoted", "now as at the source"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_primary_gets_back_no_image_that_it_deleted_too_late_until_the_source_is_accepted() {
    let (mut primary, mut second) = sites().await;
    primary.root().push_image("secret", "1", "plan").await;
    let untagged = primary.root().push_image("app", "1", "leak").await;
    primary.root().push_image("app", "1", "mended").await;
    let site_token = second.follow(&primary).await;
    second.catch_up(&primary).await;
    second.run("replication finish old");
    second.run("replication delete old");

    primary.run("image delete secret:1 --now --yes");
    primary.run(&format!("image delete app@{untagged} --now --yes"));
    let replication = primary.connect(&second, "site", &site_token).await;
    primary.give("replication apply back -", &replication.to_string());
    shows(&primary.server, "were deleted here, such as secret:1").await;
    assert_eq!(status(&primary.root(), "secret", 1).await, 404);

    let differences = cli(&primary.server, "replication diff back", "").unwrap_err();
    let is_named = |line: &str| line.contains(&untagged.to_string()) && line.contains("delete it at the source first");
    assert!(differences.lines().any(is_named), "{differences}");
    assert_has(&primary.run("replication sync back --accept-source"), &["secret:1", "is copied again"]);
    assert_eq!(status(&primary.root(), "secret", 1).await, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn while_an_old_primary_accepts_its_source_no_new_permission_shows_an_image_that_the_source_has_deleted() {
    let (mut primary, mut second) = sites().await;
    for user in ["tom", "witness"] {
        primary.give(&format!("user create {user}"), PASSWORD);
    }
    primary.root().push_image("secret", "1", "plan").await;
    let site_token = second.follow(&primary).await;
    second.catch_up(&primary).await;
    second.run("replication finish old");
    second.run("replication delete old");

    second.run("image delete secret:1 --now --yes");
    second.give("policy apply read -", READ);
    second.run("user delete witness");
    second.root().push_image("large", "1", &"large".repeat(3_000_000)).await;
    let mut replication = primary.connect(&second, "site", &site_token).await;
    replication["bandwidth"] = "64Ki".into();
    primary.give("replication apply back -", &replication.to_string());
    shows(&primary.server, "Diverged").await;

    let accept =
        primary.root().request("POST", "/api/v1/replications/back/tasks").header("content-type", "application/json");
    assert!(accept.body(r#"{"task": "sync", "acceptSource": true}"#).send().await.status.is_success());
    eventually("revocations arrive", async || !primary.run("user list").contains("witness")).await;
    assert_eq!(status(&primary.root(), "secret", 1).await, 200, "its administrator and the image are still there");
    assert_eq!(status(&primary.user("tom"), "secret", 1).await, 404);
}
