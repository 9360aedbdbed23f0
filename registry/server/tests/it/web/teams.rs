//! The start page, and the page of a team.

use serde_json::json;

use super::{Browser, text};
use crate::access::{BOB, ROOT, Team, api};

async fn browser(team: &Team, name: &str, password: &str) -> Browser {
    let browser = Browser::new(&team.registry);
    browser.log_in(name, password).await;
    browser
}

#[tokio::test]
async fn the_page_of_a_team_shows_each_reader_only_what_that_reader_may_see() {
    let team = Team::start().await;
    for repository in ["team/app", "team/secret/app", "teams/other", "public/app"] {
        team.root.push_image(repository, "v1", "one").await;
    }
    team.robot("ours", &[("team/**", "push")]).await;
    team.robot("theirs", &[("teams/**", "push")]).await;
    api(&team.root, "PUT", "quotas/size", &json!({ "repositories": "team/**", "tags": 777 })).await.expect(200);
    let shown = |page: String| {
        ["team/app", "team/secret", "group:dev", "robot:ours", "/ 777", "teams/", "theirs"]
            .map(|part| page.contains(part))
    };
    assert_eq!(
        shown(browser(&team, "root", ROOT).await.read("/team").await),
        [true, true, true, true, true, false, false]
    );
    let bob = browser(&team, "bob", BOB).await;
    assert_eq!(shown(bob.read("/team").await), [true, false, false, false, false, false, false]);
    bob.get("/team/secret").await.expect(404);
    let anonymous = Browser::new(&team.registry);
    assert_eq!(shown(anonymous.read("/-/team/team").await), [false; 7]);
    assert!(anonymous.read("/public").await.contains("public/app"));
    for (path, is_public) in [("public", true), ("team", false)] {
        let list = team.root.get(&format!("/api/v1/repositories?team={path}")).await.json();
        assert_eq!(list["repositories"][0]["about"]["public"], is_public, "{path}");
    }
}

#[tokio::test]
async fn the_start_page_lists_mirrors_apart_and_its_filter_finds_both() {
    let team = Team::start().await;
    api(&team.root, "PUT", "mirrors/hub", &json!({ "from": [] })).await.expect(200);
    for repository in ["team/app", "hub/app"] {
        team.root.push_image(repository, "v1", "one").await;
    }
    let root = browser(&team, "root", ROOT).await;
    for (path, expected) in [("/", [true, false]), ("/?mirrors=true", [false, true]), ("/?q=app", [true, true])] {
        let page = root.read(path).await;
        assert_eq!(["team/app", "hub/app"].map(|name| page.contains(name)), expected, "{path}");
    }
}

#[tokio::test]
async fn a_refused_document_is_shown_again_with_the_reason() {
    let team = Team::start().await;
    let root = browser(&team, "root", ROOT).await;
    for kind in ["policies", "issuers", "mirrors", "retentions", "webhooks"] {
        let answer = root.post(&format!("/-/{kind}/save"), &[("name", "mine"), ("text", "wrong: 1 # my work")]).await;
        let page = text(&answer.expect(400));
        assert!(page.contains("# my work</textarea>") && page.contains("line 1"), "{page}");
    }
}
