//! A second site that follows the definitions of its primary, so that a failover changes only the address.

mod going_back;

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::json;
use tempfile::TempDir;

use super::*;
use crate::gates::signed_by;
use crate::gates::signing::Key;
use crate::support::Client;
use roadstead_types::random;

const PASSWORD: &str = "correct horse battery";

/// A registry with TLS and an administrator of its own.
struct Site {
    server: Server,
    directory: TempDir,
    admin: String,
}

impl Site {
    async fn start(admin: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        let file = |key: &str, name: &str, text: String| {
            fs::write(directory.path().join(name), text).unwrap();
            format!("{key}={}", directory.path().join(name).display())
        };
        let settings = [
            file("tls.certificate", "cert.pem", made.cert.pem()),
            file("tls.key", "key.pem", made.signing_key.serialize_pem()),
            file("mirrors.credentials", "credentials.json", r#"{"auths": {}}"#.into()),
        ];
        let server =
            site(&[&settings[0], &settings[1], &settings[2], "access.anonymous=nothing", "webhooks.private=127.0.0.1"])
                .await;

        let site = Self { server, directory, admin: admin.to_owned() };
        site.give(&format!("user create {admin} --administrator"), PASSWORD);
        site
    }

    #[track_caller]
    fn run(&self, command: &str) -> String {
        self.give(command, "")
    }

    #[track_caller]
    fn give(&self, command: &str, input: &str) -> String {
        cli(&self.server, command, input).unwrap()
    }

    /// Returns its token.
    fn robot(&self, words: &str) -> String {
        let made: Value = serde_json::from_str(&self.run(&format!("robot {words} --json"))).unwrap();
        made["token"].as_str().unwrap().to_owned()
    }

    fn user(&self, name: &str) -> Client {
        self.login(name, PASSWORD)
    }

    fn login(&self, name: &str, secret: &str) -> Client {
        self.server.client().as_user(name, secret)
    }

    fn root(&self) -> Client {
        self.user(&self.admin)
    }

    /// Gives this registry an account at another one, and returns the fields of a replication from there.
    async fn connect(&mut self, other: &Self, robot: &str, token: &str) -> Value {
        let auths = json!({ "auths": { other.server.address(): { "username": robot, "password": token } } });
        fs::write(self.directory.path().join("credentials.json"), auths.to_string()).unwrap();
        self.server.terminate().await;
        self.server.restart().await;

        let ca = fs::read_to_string(other.directory.path().join("cert.pem")).unwrap();
        json!({ "from": { "url": other.server.url(), "ca": ca }, "deletions": "follow", "definitions": "follow" })
    }

    async fn follow(&mut self, primary: &Self) -> String {
        let token = primary.robot("create site --second-site");
        let replication = self.connect(primary, "site", &token).await;
        self.give("replication apply old -", &replication.to_string());
        token
    }

    /// Waits until it has all that the primary has done so far.
    async fn catch_up(&self, primary: &Self) {
        let mark = format!("mark-{}", hex::encode(random::bytes::<4>().unwrap()));
        primary.root().push_image("marks", &mark, "mark").await;
        answers(&self.root(), "marks", &mark, 200).await;
    }
}

async fn status(client: &Client, repository: &str, reference: impl std::fmt::Display) -> u16 {
    client.get(&format!("/v2/{repository}/manifests/{reference}")).await.status.as_u16()
}

async fn answers(client: &Client, repository: &str, reference: &str, expected: u16) {
    let what = format!("{repository}:{reference} gets {expected}");
    eventually(what, async || status(client, repository, reference).await == expected).await;
}

async fn sites() -> (Site, Site) {
    tokio::join!(Site::start("root"), Site::start("keeper"))
}

const HIDE: &str = "rules: [{subjects: [user:bob], repositories: ['secret/**'], deny: [pull]}]";
const READ: &str = "rules: [{subjects: [authenticated], repositories: ['**'], role: pull}]";

#[tokio::test(flavor = "multi_thread")]
async fn after_the_primary_is_killed_under_load_the_same_credentials_work_and_the_same_guards_refuse() {
    let ((mut primary, mut second), key) = (sites().await, Key::generate());
    for user in ["bob", "carol"] {
        primary.give(&format!("user create {user}"), PASSWORD);
    }
    primary.give("policy apply read -", READ);
    primary.give("policy apply hide -", HIDE);
    primary.give(
        "team apply shop -",
        "{repositories: ['shop/**'], members: [{subjects: [user:carol], role: admin}], quota: {tags: 100000}}",
    );
    primary.root().push_image("secret/plan", "1", "plan").await;
    primary.root().push_image("prod/app", "before-the-gate", "old").await;
    primary.give(
        "gate apply prod -",
        &format!("{{repositories: ['prod/**'], tags: [stable], pulls: true, mode: Enforce, {}}}", signed_by(&key)),
    );
    primary.root().push_image("prod/app", "unsigned", "new").await;
    primary.run("quota set full secret/** --bytes 1");
    primary.give("webhook apply deploy -", "{url: 'http://127.0.0.1:9/hook', repositories: ['nothing/**']}");

    let grants = json!({ "name": "shop+ci", "grants": [{ "repositories": "shop/**", "role": "push" }] });
    crate::access::api(&primary.user("carol"), "POST", "robots", &grants).await.expect(201);
    let issued = crate::access::api(&primary.user("carol"), "POST", "robots/shop+ci/tokens", &json!({})).await.json();
    let ci = issued["token"].as_str().unwrap();

    second.follow(&primary).await;
    second.catch_up(&primary).await;
    assert_eq!(second.user("root").get("/api/v1/users").await.status, 403, "no rank before the failover");

    let is_killed = AtomicBool::new(false);
    let pusher = primary.login("shop+ci", ci);
    let manifest = pusher.image("shop/web", "web").await;
    let load = async {
        for number in (0..).take_while(|_| !is_killed.load(Ordering::Relaxed)) {
            let path = format!("/v2/shop/web/manifests/{number}");
            let _ = pusher
                .request("PUT", &path)
                .header("content-type", crate::support::OCI_IMAGE)
                .body(manifest.to_string())
                .try_send()
                .await;
            let _ = pusher.request("GET", &path).try_send().await;
        }
    };
    let disaster = async {
        answers(&second.login("shop+ci", ci), "shop/web", "5", 200).await;
        primary.server.kill();
        is_killed.store(true, Ordering::Relaxed);
    };
    tokio::join!(load, disaster);

    assert_has(&second.run("replication finish old --force"), &["lacking: webhook deploy", "is finished"]);
    second.login("shop+ci", ci).push_image("shop/web", "after", "after").await;
    eventually("the quotas have counted", async || !second.run("quota list").contains("counting")).await;
    second.user("root").get("/api/v1/users").await.expect(200);
    second.root().get("/api/v1/users").await.expect(200);

    let bob = second.user("bob");
    let carol = second.user("carol");
    assert_eq!([status(&bob, "secret/plan", 1).await, status(&carol, "secret/plan", 1).await], [404, 200]);
    assert_eq!(
        [status(&bob, "prod/app", "before-the-gate").await, status(&bob, "prod/app", "unsigned").await],
        [200, 403]
    );
    second.root().put_manifest("prod/app", "stable", &image("new")).await.expect(403);
    second
        .root()
        .put_manifest(
            "secret/plan",
            "2",
            &json!({ "schemaVersion": 2, "mediaType": crate::support::OCI_INDEX, "manifests": [] }),
        )
        .await
        .expect(403);

    second.give("policy apply ban -", "rules: [{subjects: [user:carol], repositories: ['shop/**'], deny: [pull]}]");
    assert_eq!(
        status(&second.login("shop+ci", ci), "shop/web", "after").await,
        404,
        "its author still bounds the robot"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revocation_arrives_while_images_are_blocked_and_followed_objects_change_only_at_the_primary() {
    let (primary, mut second) = sites().await;
    let ci = primary.robot("create ci --allow **=pull");
    primary.root().push_image("app", "1", "one").await;
    second.follow(&primary).await;
    answers(&second.login("ci", &ci), "app", "1", 200).await;
    for command in ["robot delete ci", "robot rotate ci", "robot change ci --disabled"] {
        let refusal = cli(&second.server, command, "").unwrap_err();
        assert_has(&refusal, &["account ci follows the source of the replication old"]);
    }

    restrict(&second.server, "app").await;
    primary.root().push_image("app", "2", &"large".repeat(1000)).await;
    shows(&second.server, "Blocked").await;

    let next = primary.robot("rotate ci");
    primary.robot("rotate ci");
    answers(&second.login("ci", &ci), "app", "1", 401).await;
    answers(&second.login("ci", &next), "app", "1", 200).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_new_permission_shows_an_image_that_was_deleted_before_it() {
    let (primary, mut second) = sites().await;
    for user in ["bob", "carl", "witness"] {
        primary.give(&format!("user create {user}"), PASSWORD);
    }
    primary.run("group add contractors carl");
    primary.give("policy apply read -", READ);
    primary.give("policy apply hide -", HIDE);
    primary.give("policy apply outside -", &HIDE.replace("user:bob", "group:contractors"));
    primary.root().push_image("secret/plan", "1", "plan").await;
    second.follow(&primary).await;
    second.catch_up(&primary).await;

    restrict(&second.server, "app").await;
    primary.root().push_image("app", "1", &"large".repeat(1000)).await;
    shows(&second.server, "Blocked").await;
    primary.run("image delete secret/plan:1 --yes");
    primary.run("policy delete hide --yes");
    primary.run("group remove contractors carl");
    primary.give("policy apply public -", &READ.replace("authenticated", "anonymous"));
    primary.give("user create later", PASSWORD);
    primary.run("user delete witness");
    eventually("later revocations arrive", async || !second.run("user list").contains("witness")).await;
    assert_eq!(status(&second.root(), "secret/plan", 1).await, 200);
    for client in [second.user("bob"), second.user("carl"), second.user("later"), second.server.client().clone()] {
        assert_ne!(status(&client, "secret/plan", 1).await, 200);
    }
    assert_has(&second.run("overview"), &["the latest accounts and permissions: they wait"]);

    second.run("quota delete small");
    eventually("the rule goes", async || !second.run("policy list").contains("hide")).await;
    assert_eq!(status(&second.root(), "secret/plan", 1).await, 404);
    assert_eq!(
        [status(&second.user("carl"), "app", 1).await, status(&second.user("later"), "app", 1).await],
        [200, 200]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revocation_arrives_although_other_definitions_never_stop_changing() {
    let (primary, mut second) = sites().await;
    let ci = primary.robot("create ci --allow **=pull");
    let root = primary.root();
    root.push_image("app", "1", "one").await;
    second.follow(&primary).await;
    answers(&second.login("ci", &ci), "app", "1", 200).await;

    let changing = async {
        for number in 0_u32.. {
            let quota = json!({ "repositories": "other/**", "tags": number + 1 });
            crate::access::api(&root, "PUT", &format!("quotas/q{}", number % 50), &quota).await.expect(200);
        }
    };
    let revoking = async {
        eventually("the changes have begun", async || second.run("quota list").contains("q9")).await;
        primary.run("robot delete ci");
        answers(&second.login("ci", &ci), "app", "1", 401).await;
    };
    tokio::select! {
        () = changing => unreachable!(),
        () = revoking => {}
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_followed_user_makes_a_token_at_the_site_which_ends_with_the_password() {
    let (primary, mut second) = sites().await;
    primary.give("user create bob", PASSWORD);
    second.follow(&primary).await;
    second.catch_up(&primary).await;

    let made = crate::access::api(&second.user("bob"), "POST", "users/bob/tokens", &json!({})).await.expect(201).json();
    let bob = second.login("bob", made["token"].as_str().unwrap());
    primary.run("user change bob --description other");
    second.catch_up(&primary).await;
    bob.get("/v2/").await.expect(200);

    primary.give("user password bob", "another long password");
    eventually("the token ends", async || bob.get("/v2/").await.status == 401).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_conflict_is_named_and_one_over_a_deny_rule_holds_back_only_its_images() {
    let (primary, mut second) = sites().await;
    primary.give("policy apply hide -", HIDE);
    second.give("policy apply hide -", READ);
    let foreign = primary.robot("create ci --allow app=pull");
    let own = second.robot("create ci --allow **=push");
    let twin = primary.robot("create nodes --allow **=pull");
    second.robot("create nodes --allow **=pull");
    primary.root().push_image("secret/plan", "1", "plan").await;

    second.follow(&primary).await;
    second.catch_up(&primary).await;
    let overview = cli(&second.server, "overview", "").unwrap_or_else(|text| text);
    assert_has(
        &overview,
        &["policy hide: this registry has its own", "holds back the images of secret/**", "account ci: this"],
    );
    assert!(!overview.contains("nodes"), "{overview}");
    assert_eq!(status(&second.root(), "secret/plan", 1).await, 404);
    assert_has(
        &cli(&second.server, "replication finish old", "").unwrap_err(),
        &["secret/plan", "lacking: policy hide"],
    );

    for (robot, token, expected) in [("ci", &foreign, 401), ("ci", &own, 200), ("nodes", &twin, 200)] {
        assert_eq!(second.login(robot, token).get("/v2/").await.status, expected, "{robot}");
    }
    second.run("robot change nodes --allow **=push");
    eventually("the token leaves a robot that allows more", async || {
        second.login("nodes", &twin).get("/v2/").await.status == 401
    })
    .await;

    second.run("policy delete hide --yes");
    answers(&second.root(), "secret/plan", "1", 200).await;
    assert_has(&second.run("policy show hide"), &["user:bob"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_robot_of_a_second_site_gets_hashes_and_only_over_tls() {
    let (primary, mut second) = sites().await;
    let reader = primary.robot("create reader --allow **=pull");
    primary.give("user create carol", PASSWORD);
    primary.give("policy apply lead -", "rules: [{subjects: [user:carol], repositories: ['**'], role: admin}]");
    let path = "/api/v1/inventory/definitions?site=x&checksums=0";
    for client in [primary.login("reader", &reader), primary.root(), primary.user("carol")] {
        client.get(path).await.expect(403);
        client.get("/api/v1/inventory/settings").await.expect(403);
    }
    let own = json!({ "name": "mine", "secondSite": true, "grants": [{ "repositories": "a/**", "role": "pull" }] });
    crate::access::api(&primary.user("carol"), "POST", "robots", &own).await.expect(403);

    let mut replication = second.connect(&primary, "reader", &reader).await;
    let apply =
        |replication: &Value| cli(&second.server, "replication apply old -", &replication.to_string()).unwrap_err();
    assert_has(&apply(&replication), &["--second-site"]);
    replication["from"] = json!({ "url": primary.server.url().replace("https", "http") });
    assert_has(&apply(&replication), &["only over TLS"]);

    let token = second.follow(&primary).await;
    second.catch_up(&primary).await;
    second.login("site", &token).get(path).await.expect(403);

    let plain = site(&[]).await;
    let made: Value =
        serde_json::from_str(&cli(&plain, "robot create site --second-site --json", "").unwrap()).unwrap();
    let refusal = plain.client().as_user("site", made["token"].as_str().unwrap()).get(path).await.expect(400);
    assert_has(&refusal.json().to_string(), &["only over TLS"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_site_without_definitions_says_so_before_and_at_the_failover() {
    let (_primary, second) = second_site::pair().await;
    assert_has(&cli(&second, "overview", "").unwrap_or_else(|text| text), &["set `definitions: follow`"]);
    assert_has(&task(&second, "finish --force").unwrap(), &["lacking: accounts, tokens"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn during_the_first_copy_no_new_permission_shows_an_image_that_was_deleted_before_it() {
    let (primary, mut second) = sites().await;
    for user in ["tom", "witness"] {
        primary.give(&format!("user create {user}"), PASSWORD);
    }
    let secret = primary.root().push_image("a/secret", "1", "plan").await;
    primary.root().push_image("large", "1", &"large".repeat(3_000_000)).await;

    let token = primary.robot("create site --second-site");
    let mut replication = second.connect(&primary, "site", &token).await;
    replication["bandwidth"] = "64Ki".into();
    second.give("replication apply old -", &replication.to_string());
    answers(&second.root(), "a/secret", &secret.to_string(), 200).await;

    primary.run("image delete a/secret:1 --now --yes");
    primary.give("policy apply read -", READ);
    primary.run("user delete witness");
    eventually("later revocations arrive", async || !second.run("user list").contains("witness")).await;
    assert_eq!(status(&second.user("tom"), "a/secret", secret).await, 404);
}
