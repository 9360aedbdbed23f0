//! Requests beyond a limit get 429.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use roadstead_config::AnonymousAccess;
use serde_json::{Value, json};

use super::{exhaust, limit, refused, robot, robot_of_carol};
use crate::access::{ROOT, Team, api, bearer};
use crate::support::cluster::Cluster;
use crate::support::wait::{WAIT_TIMEOUT, eventually, within};
use crate::support::{Answer, Client, assert_has};

async fn first_refusal(client: &Client, path: &str) -> Answer {
    for _ in 0..1000 {
        let answer = client.get(path).await;
        if answer.status == 429 {
            return answer;
        }
    }
    panic!("no request for {path} was refused");
}

#[tokio::test]
async fn only_the_limited_account_gets_429_and_only_until_its_limit_is_deleted() {
    let team = Team::start().await;
    let noisy = robot(&team, "noisy").await;
    let quiet = robot(&team, "quiet").await;
    limit(&team.root, json!({ "subjects": ["robot:noisy"], "requestsPerSecond": 1 })).await;
    exhaust(&noisy).await;

    let refusal = first_refusal(&noisy, "/v2/").await.expect_error(429, "TOOMANYREQUESTS");
    assert_eq!(refusal.header("retry-after"), "1");
    assert_has(&refusal.json().to_string(), &["robot:noisy is limited to 1 a second"]);
    assert_eq!(refused(&quiet, 100).await, 0);

    api(&team.root, "DELETE", "limits/test", &Value::Null).await.expect(204);
    eventually("no request is refused", async || refused(&noisy, 100).await == 0).await;
}

#[tokio::test]
async fn every_way_in_counts_against_the_one_limit_of_an_account() {
    let team = Team::start().await;
    let noisy = robot(&team, "noisy").await;
    let with_bearer = team.registry.authorized(&format!("Bearer {}", bearer(&noisy, &[]).await));
    limit(&team.root, json!({ "subjects": ["robot:*"], "requestsPerSecond": 1 })).await;
    exhaust(&noisy).await;

    first_refusal(&with_bearer, "/v2/").await;
    for path in ["/token", "/api/v1/self", "/v2/team/app/tags/list"] {
        first_refusal(&noisy, path).await;
    }
}

#[tokio::test]
async fn the_limit_of_a_repository_administrator_covers_the_robots_that_it_has_created() {
    let team = Team::start().await;
    let first = robot_of_carol(&team, "first").await;
    let second = robot_of_carol(&team, "second").await;
    let of_administrator = robot(&team, "other").await;
    assert_eq!(refused(&second, 1).await, 0);

    limit(&team.root, json!({ "subjects": ["user:carol", "user:root"], "requestsPerSecond": 1 })).await;
    exhaust(&first).await;

    assert_has(&first_refusal(&first, "/v2/").await.json().to_string(), &["user:carol is limited"]);
    assert!(refused(&second, 20).await > 0);
    assert_eq!(refused(&of_administrator, 100).await, 0);
}

#[tokio::test]
async fn each_anonymous_address_has_the_limit_for_itself() {
    let team = Team::with(|config| config.access.anonymous = Some(AnonymousAccess::Delete)).await;
    let from = |address: &str| {
        let builder = reqwest::Client::builder().local_address(address.parse::<IpAddr>().unwrap());
        Client::with(&format!("http://{}", team.registry.address), builder)
    };
    limit(&team.root, json!({ "subjects": ["anonymous"], "requestsPerSecond": 1 })).await;

    exhaust(&from("127.0.0.1")).await;
    assert_eq!(refused(&from("127.0.0.2"), 40).await, 0);
}

#[tokio::test]
async fn anonymous_clients_beyond_their_limit_do_not_keep_accounts_at_their_address_from_logging_in() {
    let team = Team::start().await;
    team.root.push_image("public/app", "v1", "public").await;
    limit(&team.root, json!({ "subjects": ["anonymous"], "requestsPerSecond": 1 })).await;
    exhaust(&team.registry).await;

    first_refusal(&team.registry, "/v2/public/app/manifests/v1").await;
    for _ in 0..10 {
        team.registry.get("/-/login").await.expect(200);
        for path in ["/v2/", "/v2/team/app/manifests/v1", "/v2/_catalog"] {
            assert_has(team.registry.get(path).await.expect(401).header("www-authenticate"), &["Bearer realm="]);
        }
    }
}

#[tokio::test]
async fn an_administrator_beyond_its_own_limit_can_delete_it() {
    let team = Team::start().await;
    limit(&team.root, json!({ "subjects": ["user:*"], "requestsPerSecond": 1 })).await;
    exhaust(&team.root).await;

    for _ in 0..10 {
        api(&team.root, "GET", "limits/test", &Value::Null).await.expect(200);
    }
    api(&team.root, "DELETE", "limits/test", &Value::Null).await.expect(204);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn the_processes_of_a_cluster_allow_the_limit_together_however_the_requests_are_spread() {
    // Low enough that a busy machine can ask for more.
    const LIMIT: f64 = 12.0;
    const REQUESTS_AT_ONCE: usize = 12;
    let cluster = Cluster::up(3, 3, &["access.anonymous=nothing"]);
    cluster.administer_with_input(&["user", "create", "root", "--administrator"], ROOT);
    let token = cluster.administer(&["robot", "create", "ci", "--allow", "team/**=push"]);
    cluster.administer(&["limit", "set", "robot:ci", "--requests", &LIMIT.to_string()]);
    let clients: Vec<_> = cluster.clients().iter().map(|client| client.as_user("ci", token.trim())).collect();

    let admitted_per_second = async |clients: &[Client]| {
        let began = Instant::now();
        let mut admitted = 0.0;
        while began.elapsed() < Duration::from_secs(3) {
            let requests = clients.iter().cycle().take(REQUESTS_AT_ONCE).map(|client| client.get("/v2/"));
            let answers = futures::future::join_all(requests).await;
            admitted += answers.iter().filter(|answer| answer.status == 200).count() as f64;
        }
        let per_second = admitted / began.elapsed().as_secs_f64();
        eprintln!("{} processes admit {per_second:.1} requests a second", clients.len());
        per_second
    };

    for used in [&clients[..], &clients[..1]] {
        let what = format!("{} processes allow the limit", used.len());
        within(3 * WAIT_TIMEOUT, what, async || (0.8..1.2).contains(&(admitted_per_second(used).await / LIMIT))).await;
    }
}
