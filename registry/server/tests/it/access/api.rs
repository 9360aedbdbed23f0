//! The administrators' API: permissions, error messages, lists, the audit log and the OpenAPI description.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use roadstead::api::operation::Operation;
use roadstead_protocol::access::messages::AccessChange;
use roadstead_protocol::command::Command;
use roadstead_types::digest::Digest;
use serde_json::{Value, json};

use super::{BOB, ROOT, Team, api};
use crate::support::cli::run;
use crate::support::cluster::text;
use crate::support::receiver::{Receiver, Reply};
use crate::support::server::roadstead;
use crate::support::{Client, Registry, raw};

const NONE: Value = Value::Null;

#[tokio::test]
async fn cve_2024_22278_each_operation_checks_its_own_permission() {
    let team = Team::start().await;
    team.robot("ci", &[("team/**", "push")]).await;
    let (anonymous, bob, root) = ((*team.registry).clone(), team.bob.clone(), team.root.clone());
    // The statuses are those for an anonymous caller, for bob and for the administrator.
    for (method, path, body, statuses) in [
        ("GET", "openapi.json", NONE, [200, 200, 200]),
        ("GET", "self", NONE, [401, 200, 200]),
        ("POST", "first-administrator/offer", json!({}), [403, 403, 403]),
        ("GET", "users", NONE, [401, 403, 200]),
        ("POST", "users", json!({ "name": "new" }), [401, 403, 201]),
        ("GET", "users/bob", NONE, [401, 200, 200]),
        ("GET", "users/carol", NONE, [401, 403, 200]),
        ("PATCH", "users/carol", json!({ "description": "x" }), [401, 403, 200]),
        ("PATCH", "users/carol", json!({ "administrator": true }), [401, 403, 200]),
        ("PATCH", "users/carol", json!({ "administrator": false }), [401, 403, 200]),
        ("PATCH", "users/bob", json!({ "description": "me" }), [401, 403, 200]),
        ("PUT", "users/carol/password", json!({ "password": "taken over" }), [401, 403, 204]),
        ("GET", "users/bob/tokens", NONE, [401, 200, 200]),
        ("GET", "users/carol/tokens", NONE, [401, 403, 200]),
        ("POST", "users/carol/tokens", json!({}), [401, 403, 201]),
        ("POST", "users/bob/tokens", json!({}), [401, 201, 201]),
        ("GET", "robots", NONE, [401, 403, 200]),
        ("GET", "robots/ci", NONE, [401, 403, 200]),
        ("POST", "robots", json!({ "name": "newbot" }), [401, 403, 201]),
        ("POST", "robots/ci/tokens", json!({}), [401, 403, 201]),
        ("DELETE", "robots/ci/tokens/0000000000000000", NONE, [401, 403, 404]),
        ("GET", "groups", NONE, [401, 403, 200]),
        ("PATCH", "groups/ops", json!({ "add": ["bob"] }), [401, 403, 204]),
        ("GET", "policies", NONE, [401, 403, 200]),
        ("GET", "policies/team", NONE, [401, 403, 200]),
        ("PUT", "policies/mine", json!({}), [401, 403, 400]),
        ("PUT", "policies/mine", json!({ "rules": [] }), [401, 403, 200]),
        ("DELETE", "policies/mine", NONE, [401, 403, 204]),
        ("PUT", "managed-by/users/bob", json!({ "object": "RegistryUser/bob" }), [401, 403, 204]),
        ("PUT", "managed-by/users/bob", json!({ "object": "" }), [401, 403, 400]),
        ("GET", "managed-by/users/bob", NONE, [401, 403, 200]),
        ("DELETE", "managed-by/users/bob", NONE, [401, 403, 204]),
        ("GET", "audit", NONE, [401, 403, 200]),
        ("GET", "clusters", NONE, [401, 200, 200]),
        ("PUT", "clusters/main/uses", json!({ "images": [] }), [401, 204, 204]),
        ("DELETE", "clusters/main/uses", NONE, [401, 204, 404]),
        ("GET", "quotas", NONE, [401, 403, 200]),
        ("PUT", "quotas/mine", json!({ "repositories": "a/**", "tags": 1 }), [401, 403, 200]),
        ("GET", "quotas/mine", NONE, [401, 403, 200]),
        ("DELETE", "quotas/mine", NONE, [401, 403, 204]),
        ("GET", "explain?verb=pull&repository=a", NONE, [401, 403, 200]),
        ("DELETE", "robots/ci", NONE, [401, 403, 204]),
        ("DELETE", "users/new", NONE, [401, 403, 204]),
    ] {
        for (client, status) in [&anonymous, &bob, &root].into_iter().zip(statuses) {
            let answer = api(client, method, path, &body).await;
            assert_eq!(answer.status.as_u16(), status, "{method} {path}: {}", String::from_utf8_lossy(&answer.body));
        }
    }
}

/// Uses the ID of another account's token in the path of one's own account.
#[tokio::test]
async fn cve_2022_31667_a_token_cannot_be_deleted_through_another_account() {
    let team = Team::start().await;
    let carols = team.token("users/carol", &json!({})).await;
    let id = carols["id"].as_str().unwrap();
    api(&team.bob, "DELETE", &format!("users/bob/tokens/{id}"), &NONE).await.expect_error(404, "NAME_UNKNOWN");
    api(&team.bob, "DELETE", &format!("users/carol/tokens/{id}"), &NONE).await.expect_error(403, "DENIED");
    api(&team.bob, "GET", "robots/carol", &NONE).await.expect_error(403, "DENIED");
    api(&team.root, "GET", "robots/carol", &NONE).await.expect_error(404, "NAME_UNKNOWN");
    let token = carols["token"].as_str().unwrap();
    team.registry.as_user("carol", token).get("/v2/").await.expect(200);
}

#[tokio::test]
async fn the_one_time_token_creates_the_first_administrator_once() {
    let registry = Registry::start().await;
    let take = |token: &str, name: &str| {
        let (client, body) = ((*registry).clone(), json!({ "token": token, "name": name, "password": "a good one" }));
        async move { api(&client, "POST", "first-administrator", &body).await }
    };
    let token = || roadstead_protocol::access::secret::TokenSecret::new().unwrap();
    let (offered, other) = (token(), token());
    take(&other.text(), "eve").await.expect_error(404, "NAME_UNKNOWN");
    let offer = |hash, expires| Command::Access(Box::new(AccessChange::CreateSetupToken { hash, expires }));
    let now = registry.index.time();
    registry.index.submit(None, offer(other.hash(), now.before(1))).await.unwrap();
    take(&other.text(), "eve").await.expect_error(404, "NAME_UNKNOWN");
    registry.index.submit(None, offer(offered.hash(), now.after(60_000))).await.unwrap();
    take(&other.text(), "eve").await.expect_error(404, "NAME_UNKNOWN");
    take("rst_nonsense", "eve").await.expect(400);
    let takes = (0..4).map(|n| take(&offered.text(), ["ann", "ben", "cat", "dan"][n]));
    let answers: Vec<_> = futures::future::join_all(takes.collect::<Vec<_>>())
        .await
        .iter()
        .map(|answer| answer.status.as_u16())
        .collect();
    assert_eq!(answers.iter().filter(|status| **status == 201).count(), 1, "{answers:?}");
    take(&offered.text(), "eve").await.expect_error(409, "DENIED");
    let error = registry.index.submit(None, offer(other.hash(), now.after(60_000))).await.unwrap_err();
    assert!(error.to_string().contains("there is an administrator already"), "{error}");
    let first = ["ann", "ben", "cat", "dan"][answers.iter().position(|status| *status == 201).unwrap()];
    let audit = api(&registry.as_user(first, "a good one"), "GET", "audit", &NONE).await.expect(200).json();
    let record = audit["records"].as_array().unwrap().last().unwrap();
    let said = ["action", "subject", "from"].map(|name| record[name].as_str().unwrap());
    assert_eq!(said, ["take_first", first, "127.0.0.1"]);
    let anonymous_records =
        api(&registry.as_user(first, "a good one"), "GET", "audit?who=anonymous", &NONE).await.expect(200);
    assert_eq!(anonymous_records.json()["records"].as_array().unwrap().last(), Some(record));
}

/// Tries the default credentials of other registries.
#[tokio::test]
async fn cve_2026_4404_there_are_no_default_accounts() {
    let registry = Registry::start().await;
    for (name, password) in
        [("admin", "Harbor12345"), ("admin", "admin"), ("admin", "admin123"), ("root", ""), ("admin", "")]
    {
        registry.as_user(name, password).get("/v2/").await.expect_error(401, "UNAUTHORIZED");
    }
    api(&registry, "GET", "users", &NONE).await.expect_error(401, "UNAUTHORIZED");
}

#[tokio::test]
async fn the_last_administrator_cannot_be_removed() {
    let team = Team::start().await;
    for (method, path, body) in [
        ("DELETE", "users/root", NONE),
        ("PATCH", "users/root", json!({ "administrator": false })),
        ("PATCH", "users/root", json!({ "disabled": true })),
        ("PATCH", "users/root", json!({ "expires": "2100-01-01T00:00:00Z" })),
    ] {
        api(&team.root, method, path, &body).await.expect_error(409, "DENIED");
    }
    api(&team.root, "PATCH", "users/bob", &json!({ "administrator": true })).await.expect(200);
    api(&team.root, "DELETE", "users/root", &NONE).await.expect(204);
    api(&team.bob, "GET", "users", &NONE).await.expect(200);
}

#[tokio::test]
async fn an_invalid_request_is_explained_and_changes_nothing() {
    let team = Team::start().await;
    let before = api(&team.root, "GET", "users", &NONE).await.expect(200).json();
    for (method, path, body, says) in [
        ("POST", "users", json!({ "name": "Not A Name" }), "cannot be the name"),
        ("POST", "users", json!({ "name": "anonymous" }), "cannot be the name"),
        ("POST", "users", json!({ "name": "x", "password": "short" }), "8 to 1024 bytes"),
        ("POST", "users", json!({ "name": "x", "expires": "soon" }), "2027-01-31T12:00:00Z"),
        ("POST", "users", json!({ "name": "x", "grants": [{ "repositories": "a", "role": "pull" }] }), "only robots"),
        ("POST", "users", json!({ "name": "x", "admin": true }), "`admin` is not a key here"),
        ("POST", "users", json!({}), "name"),
        ("POST", "robots", json!({ "name": "x", "password": "long enough" }), "no password"),
        ("POST", "robots", json!({ "name": "x", "administrator": true }), "cannot be an administrator"),
        ("POST", "robots", json!({ "name": "x", "grants": [{ "repositories": "A", "role": "pull" }] }), "pattern"),
        ("POST", "robots", json!({ "name": "x", "grants": [{ "repositories": "a" }] }), "either a role or verbs"),
        ("PATCH", "groups/Ops", json!({ "add": ["bob"] }), "name of a group"),
        (
            "PUT",
            "policies/x",
            json!({ "rules": [{ "subjects": ["bob"], "repositories": ["a"], "role": "pull" }] }),
            "is not a subject",
        ),
        (
            "PUT",
            "policies/x",
            json!({ "rules": [{ "subjects": [], "repositories": ["a"], "role": "pull" }] }),
            "mean nothing",
        ),
        ("PUT", "policies/X", json!({ "rules": [] }), "name of a policy"),
        ("PUT", "quotas/x", json!({ "repositories": "a/**" }), "limits bytes, tags or both"),
        ("PUT", "quotas/x", json!({ "repositories": "a**", "tags": 1 }), "repositories of a quota"),
        ("GET", "explain?verb=fly&repository=a", NONE, "verb must be pull, push"),
        ("GET", "explain?repository=a", NONE, "the verb is missing"),
        ("GET", "explain?subject=group:d*&verb=pull&repository=a", NONE, "name one group"),
    ] {
        let answer = api(&team.root, method, path, &body).await.expect(400);
        let message = answer.json()["errors"][0]["message"].as_str().unwrap().to_owned();
        assert!(message.contains(says), "{method} {path} {body}: {message}");
    }
    api(&team.root, "POST", "users", &json!({ "name": "bob" })).await.expect_error(409, "DENIED");
    api(&team.root, "POST", "robots", &json!({ "name": "bob" })).await.expect_error(409, "DENIED");
    api(&team.root, "PATCH", "users/nobody", &json!({})).await.expect_error(404, "NAME_UNKNOWN");
    api(&team.root, "PATCH", "groups/ops", &json!({ "add": ["bob", "nobody"] }))
        .await
        .expect_error(404, "NAME_UNKNOWN");
    api(&team.root, "GET", "nothing", &NONE).await.expect_error(404, "UNSUPPORTED");
    api(&team.root, "PUT", "users", &json!({})).await.expect_error(405, "UNSUPPORTED");
    assert_eq!(api(&team.root, "GET", "users", &NONE).await.expect(200).json(), before);
    team.registry.as_user("bob", BOB).get("/v2/").await.expect(200);
}

#[tokio::test]
async fn the_openapi_description_has_every_operation_with_its_schemas() {
    let registry = Registry::start().await;
    let described = api(&registry, "GET", "openapi.json", &NONE).await.expect(200).json();
    let scanner = format!("repository=a&lease=1&revision=1&key=a&digest=sha256:{}", "0".repeat(64));
    let mut count = 0;
    for (path, methods) in described["paths"].as_object().unwrap() {
        let path = path.strip_prefix("/api/v1/").unwrap().replace("{kind}", "users").replace(['{', '}'], "");
        for (method, operation) in methods.as_object().unwrap() {
            let query = match path.as_str() {
                "explain" => "repository=a&verb=pull",
                "selection/delete" | "unreferenced-blobs/delete" => "repository=a",
                "inventory/changes" => "after=id.1.2.3",
                "inventory/expiry" => "item=a:1",
                "inventory/definitions" => "site=id",
                "comparison" => "from=a:1&to=a:2",
                _ if path.starts_with("scanner/") => &scanner,
                _ => "repository=a&tag=b",
            };
            let parsed = Operation::parse(&method.to_uppercase().parse().unwrap(), &path, Some(query))
                .unwrap_or_else(|error| panic!("{method} {path}: {error}"));
            assert_eq!(parsed.name().strip_prefix("api_"), operation["operationId"].as_str());
            let (status, success) = operation["responses"].as_object().unwrap().iter().next().unwrap();
            assert_eq!(success["content"]["application/json"]["schema"].is_null(), status == "204", "{method} {path}");
            assert_eq!(operation["responses"]["default"]["$ref"], "#/components/responses/Error", "{method} {path}");
            count += 1;
        }
    }
    // The tags of the past have the path of the tags.
    assert_eq!(count, 157);
    for reference in described.to_string().split(r##""$ref":"#"##).skip(1) {
        let pointer = reference.split('"').next().unwrap();
        assert!(described.pointer(pointer).is_some_and(Value::is_object), "{pointer}");
    }
    assert!(described["components"]["schemas"]["Rule"]["properties"]["deny"].is_object());
    let upstreams = &described["components"]["schemas"]["MirrorBody"]["properties"]["from"];
    assert_eq!(upstreams["items"]["anyOf"][0]["type"], "string");
}

#[tokio::test]
async fn a_missing_document_is_reported_alike_for_all_kinds() {
    let team = Team::start().await;
    for (plural, noun) in [
        ("policies", "policy"),
        ("quotas", "quota"),
        ("issuers", "issuer"),
        ("mirrors", "mirror"),
        ("retentions", "retention"),
        ("webhooks", "webhook"),
        ("replications", "replication"),
        ("gates", "gate"),
        ("exceptions", "exception"),
    ] {
        for method in ["GET", "DELETE"] {
            let answer = api(&team.root, method, &format!("{plural}/no"), &NONE).await.expect(404);
            assert_eq!(answer.json()["errors"][0]["message"], format!("there is no {noun} no"), "{method}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_that_the_registry_does_not_know_points_to_its_version() {
    for (status, body, is_unknown) in [
        (405, r#"{"errors":[{"code":"UNSUPPORTED","message":"method not allowed"}]}"#, true),
        (404, r#"{"errors":[{"code":"UNSUPPORTED","message":"not found"}]}"#, true),
        (404, r#"{"errors":[{"code":"NAME_UNKNOWN","message":"there is no quota team"}]}"#, false),
    ] {
        let older = Receiver::start(move |_| Reply::WithBody(status, body)).await;
        let output = run(&["quota", "show", "team", "--url", &older.url], b"", &[]);
        assert_eq!(output.text.contains("may be older than this command"), is_unknown, "{}", output.text);
    }
}

#[tokio::test]
async fn lists_of_accounts_come_in_pages() {
    let team = Team::start().await;
    for n in 0..7 {
        let kind = if n % 2 == 0 { "users" } else { "robots" };
        api(&team.root, "POST", kind, &json!({ "name": format!("x{n}") })).await.expect(201);
    }
    let names = |client: &Client, path: &str| {
        let (client, path) = (client.clone(), path.to_owned());
        async move {
            let page = api(&client, "GET", &path, &NONE).await.expect(200).json();
            let names: Vec<_> = page["users"]
                .as_array()
                .unwrap()
                .iter()
                .map(|user| user["name"].as_str().unwrap().to_owned())
                .collect();
            (names, page["more"].as_bool().unwrap())
        }
    };
    assert_eq!(names(&team.root, "users?n=3").await, (vec!["bob".into(), "carol".into(), "root".into()], true));
    assert_eq!(names(&team.root, "users?n=3&last=root").await, (vec!["x0".into(), "x2".into(), "x4".into()], true));
    assert_eq!(names(&team.root, "users?n=3&last=x4").await, (vec!["x6".into()], false));
}

#[tokio::test]
async fn the_audit_log_has_changes_and_denials_with_caller_and_address() {
    let team = Team::start().await;
    let audit = |query: &str| {
        let (root, path) = (team.root.clone(), format!("audit{query}"));
        async move { api(&root, "GET", &path, &NONE).await.expect(200).json() }
    };
    let begin = audit("").await["records"].as_array().unwrap().last().unwrap()["position"].as_u64().unwrap();
    let digest = team.bob.push_image("kept/app", "v1", "one").await;
    let second = team.bob.image("kept/app", "two").await;
    team.bob.put_manifest("kept/app", "v1", &second).await.expect_error(403, "DENIED");
    team.root.delete("/v2/kept/app/manifests/v1").await.expect(202);
    api(&team.root, "PATCH", "groups/ops", &json!({ "add": ["bob"] })).await.expect(204);
    let records = audit(&format!("?after={begin}")).await;
    let listed: Vec<_> = records["records"]
        .as_array()
        .unwrap()
        .iter()
        .map(|record| {
            assert_eq!(record["from"], "127.0.0.1");
            let text = |key: &str| record[key].as_str().unwrap_or_default().to_owned();
            (
                text("who"),
                text("action"),
                text("repository"),
                record["tags"][0].as_str().unwrap_or_default().to_owned(),
                text("subject"),
                record["allowed"].as_bool().unwrap(),
            )
        })
        .collect();
    let line = |who: &str, action: &str, repository: &str, tag: &str, subject: &str, allowed| {
        (who.to_owned(), action.to_owned(), repository.to_owned(), tag.to_owned(), subject.to_owned(), allowed)
    };
    assert_eq!(
        listed,
        [
            line("user:bob", "put_manifest", "kept/app", "v1", "", true),
            line("user:bob", "put_manifest", "kept/app", "v1", "", false),
            line("user:root", "delete_tag", "kept/app", "v1", "", true),
            line("user:root", "change_group", "", "", "ops", true),
        ]
    );
    assert_eq!(records["records"][0]["digest"], digest.to_string());
    assert_eq!(
        (&records["records"][0]["detail"], &records["records"][3]["detail"]),
        (&Value::Null, &json!("added bob"))
    );
    let bobs = audit(&format!("?after={begin}&who=user:bob&n=1")).await;
    assert_eq!(bobs["records"].as_array().unwrap().len(), 1);
    let next = bobs["next"].as_u64().unwrap();
    assert_eq!(audit(&format!("?after={next}&who=user:bob&repository=kept/app")).await["records"][0]["allowed"], false);
}

#[tokio::test]
async fn the_request_log_has_a_line_for_each_request() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("audit.jsonl");
    let registry = Registry::with(|config| {
        config.log.audit = Some(file.clone());
        config.access.anonymous = Some(roadstead_config::AnonymousAccess::Pull);
    })
    .await;
    registry.get("/v2/team/app/manifests/v1").await.expect(404);
    let answer = registry.delete("/v2/team/app/manifests/v1").await.expect(401);
    let id = answer.header("x-request-id").to_owned();
    let lines = || -> Vec<Value> {
        let text = std::fs::read_to_string(&file).unwrap_or_default();
        text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    };
    crate::support::wait::eventually("both lines are there", async || lines().len() == 2).await;
    let expected = json!({ "id": id, "who": null, "from": "127.0.0.1", "action": "delete_tag", "repository": "team/app",
        "reference": "v1", "status": 401, "allowed": false, "reason": "challenge", "received": 0, "sent": answer.body.len() });
    let mut line = lines().remove(1);
    assert!(line.as_object_mut().unwrap().remove("seconds").unwrap().as_f64().unwrap() > 0.0);
    assert!(line.as_object_mut().unwrap().remove("time").unwrap().as_str().unwrap().ends_with('Z'));
    assert_eq!(line, expected);
    // Further lines: failed logins without an account, the digest and the source of a mount, and the account of an API
    // request.
    let mallory = registry.as_user("mallory", "wrong-password");
    let mount = format!("/v2/team/app/blobs/uploads/?mount={}&from=other/app", Digest::of(b"x"));
    mallory.get("/v2/").await.expect(401);
    mallory.get("/token?scope=repository:a/b:pull").await.expect(401);
    registry.request("POST", &mount).send().await.expect(401);
    registry.get("/api/v1/users/bob").await.expect(401);
    crate::support::wait::eventually("all lines are there", async || lines().len() == 6).await;
    let said = |line: &Value, names: &[&str]| names.iter().map(|name| line[*name].clone()).collect::<Value>();
    let lines_now = lines();
    assert_eq!(said(&lines_now[2], &["action", "who", "tried"]), json!(["check_version", null, null]));
    assert_eq!(said(&lines_now[3], &["action", "who", "tried"]), json!(["issue_token", null, null]));
    let mounted = said(&lines_now[4], &["repository", "reference", "source"]);
    assert_eq!(mounted, json!(["team/app", Digest::of(b"x").to_string(), "other/app"]));
    assert_eq!(said(&lines_now[5], &["action", "subject"]), json!(["api_get_account", "bob"]));
    std::fs::rename(&file, directory.path().join("audit.old")).unwrap();
    registry.get("/v2/").await.expect(401);
    crate::support::wait::eventually("a new file is created", async || lines().len() == 1).await;
}

#[tokio::test]
async fn the_request_log_names_a_rejected_login_only_if_the_name_is_an_account() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("audit.jsonl");
    let team = Team::with(|config| config.log.audit = Some(file.clone())).await;
    for path in ["/v2/", "/token?scope=repository:a/b:pull"] {
        team.registry.as_user("my-password", "bob").get(path).await.expect(401);
        team.registry.as_user("bob", "wrong-password").get(path).await.expect(401);
    }

    let lines = || std::fs::read_to_string(&file).unwrap_or_default();
    crate::support::wait::eventually("bob is named", async || lines().matches(r#""tried":"bob""#).count() == 2).await;
    assert!(!lines().contains("my-password"), "{}", lines());
}

#[tokio::test]
async fn the_request_log_marks_a_hidden_repository_as_denied() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("audit.jsonl");
    let team = Team::with(|config| config.log.audit = Some(file.clone())).await;
    let digest = Digest::of(b"x");
    for (path, status) in [("manifests/v1", 404), ("tags/list", 404), ("blobs", 404), ("referrers", 200)] {
        let path = if path.contains('/') { path.to_owned() } else { format!("{path}/{digest}") };
        team.bob.get(&format!("/v2/team/secret/x/{path}")).await.expect(status);
        team.bob.get(&format!("/v2/team/app/{path}")).await.expect(status);
    }
    let lines = || std::fs::read_to_string(&file).unwrap_or_default();
    crate::support::wait::eventually("all lines are there", async || lines().lines().count() == 8).await;
    for line in lines().lines() {
        let line: Value = serde_json::from_str(line).unwrap();
        assert_eq!(line["allowed"], line["repository"] == "team/app", "{line}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_login_names_the_password_variable_that_was_used() {
    let team = Team::start().await;
    let mut command = roadstead();
    command.args(["user", "show", "bob", "--user", "bob", "--url"]).arg(format!("http://{}", team.registry.address));
    let right = command.env("ROADSTEAD_PASSWORD", BOB).output().unwrap();
    assert!(right.status.success(), "{}", text(&right));
    let wrong = text(&command.env("ROADSTEAD_PASSWORD", ROOT).output().unwrap());
    assert!(wrong.contains("the password in ROADSTEAD_PASSWORD was used: is it that of bob?"), "{wrong}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_denied_operation_names_the_permission_it_needs() {
    let team = Team::start().await;
    for (path, needed) in
        [("groups", "needs a registry administrator"), ("users/root", "needs the owner of the account")]
    {
        let answer = api(&team.bob, "GET", path, &NONE).await.expect(403);
        let text = answer.json()["errors"][0]["message"].to_string();
        assert!(text.contains(needed), "{path}: {text}");
    }
}

#[tokio::test]
async fn an_overlong_name_is_rejected() {
    let team = Team::start().await;
    let long = "n".repeat(65_536);
    api(&team.root, "PATCH", "groups/g", &json!({ "add": [long] })).await.expect(400);
    api(&team.root, "PATCH", "groups/g", &json!({ "remove": [long] })).await.expect(400);
    api(&team.root, "PATCH", "groups/g", &json!({ "add": ["bob"] })).await.expect(204);
}

/// Sends only the head of each request. The response must not wait for the body.
#[tokio::test]
async fn a_denied_request_is_rejected_before_its_body_is_read() {
    let team = Team::start().await;
    let bob = format!("authorization: Basic {}\r\n", STANDARD.encode(format!("bob:{BOB}")));
    for (path, authorization, status) in
        [("users", String::new(), 401), ("users", bob.clone(), 403), ("users/root/tokens", bob, 403)]
    {
        let head = format!(
            "POST /api/v1/{path} HTTP/1.1\r\nhost: localhost\r\n{authorization}content-type: application/json\r\n\
             content-length: 900000\r\nconnection: close\r\n\r\n"
        );
        let answer = raw::exchange(&team.registry.address.to_string(), head.as_bytes()).await;
        assert_eq!(raw::status(&answer), status, "{path}: {answer}");
    }
    // Creating the first administrator needs no login, so its request must be small.
    let long = json!({ "token": "x".repeat(20_000), "name": "eve", "password": "the password of eve" });
    api(&team.registry, "POST", "first-administrator", &long).await.expect_error(413, "SIZE_INVALID");
}
