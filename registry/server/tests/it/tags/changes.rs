//! Moves of tags, undo, events and uses: over HTTP, and with the commands that people type.

use futures::StreamExt;
use roadstead_protocol::access::secret::TokenSecret;
use roadstead_types::digest::Digest;
use serde_json::{Value, json};

use crate::access::{Team, api};
use crate::support::cli::admin;
use crate::support::server::Server;
use crate::support::{Client, OCI_INDEX, Registry, descriptor_of, digest_of};

const NONE: Value = Value::Null;

async fn start() -> Registry {
    Registry::with(|config| config.reclaim.undo_seconds = 3600).await
}

async fn target(client: &Client, image: &str) -> Option<String> {
    let (name, tag) = image.split_once(':').unwrap();
    let answer = client.get(&format!("/v2/{name}/manifests/{tag}")).await;
    (answer.status == 200).then(|| answer.header("docker-content-digest").to_owned())
}

#[tokio::test]
async fn images_are_promoted_together_with_their_platforms_and_attachments() {
    let registry = start().await;
    let platform = registry.image("build/app", "layer").await;
    registry.put_manifest("build/app", &digest_of(&platform).to_string(), &platform).await.expect(201);
    let index = json!({ "schemaVersion": 2, "mediaType": OCI_INDEX, "manifests": [descriptor_of(&platform)] });
    registry.put_manifest("build/app", "7f3c", &index).await.expect(201);
    let digest = digest_of(&index).to_string();
    let mut signature = registry.image("build/app", "signature").await;
    signature["subject"] = descriptor_of(&index);
    registry.put_manifest("build/app", &digest_of(&signature).to_string(), &signature).await.expect(201);
    let web = registry.push_image("build/web", "7f3c", "web").await;

    let promotion = |expect: &str| {
        json!({ "release": "2027.1", "moves": [
            { "tag": "prod/app:stable", "to": "build/app:7f3c", "expect": expect },
            { "tag": "prod/web:stable", "to": format!("build/web@{web}") },
        ]})
    };
    api(&registry, "POST", "moves", &promotion(&web.to_string())).await.expect_error(409, "DENIED");
    assert_eq!(target(&registry, "prod/web:stable").await, None, "all move or none");
    let changes = api(&registry, "POST", "moves", &promotion("none")).await.expect(200).json();
    assert_eq!((&changes["tags"], &changes["manifests"]), (&json!(2), &json!(4)));
    assert_eq!(target(&registry, "prod/app:stable").await.as_deref(), Some(digest.as_str()));
    registry.get(&format!("/v2/prod/app/blobs/{}", Digest::of(b"layer"))).await.expect(200);
    let referrers = registry.get(&format!("/v2/prod/app/referrers/{digest}")).await.expect(200).json();
    assert_eq!(referrers["manifests"].as_array().unwrap().len(), 1);

    let undone =
        api(&registry, "POST", "undo", &json!({ "position": changes["positions"][0] })).await.expect(200).json();
    assert_eq!(undone["tags"], 2);
    assert_eq!((target(&registry, "prod/app:stable").await, target(&registry, "prod/web:stable").await), (None, None));
}

#[tokio::test]
async fn the_own_host_in_a_promotion_is_not_part_of_the_repository() {
    let registry = Registry::with(|config| config.server.public_url = vec!["https://images.example/".into()]).await;
    let manifest = registry.image("build/app", "layer").await;
    registry.put_manifest("build/app", "7f3c", &manifest).await.expect(201);
    let to = "images.example/build/app:7f3c";
    let moves = json!([{ "tag": "images.example/prod/app:1", "to": to }, { "tag": "docker.io/app:1", "to": to }]);
    api(&registry, "POST", "moves", &json!({ "moves": moves })).await.expect(200);
    let catalog = registry.get("/v2/_catalog").await.expect(200).json();
    assert_eq!(catalog["repositories"], json!(["build/app", "docker.io/app", "prod/app"]));
}

#[tokio::test]
async fn a_deleted_image_is_listed_and_can_be_restored() {
    let registry = start().await;
    let image = registry.push_image("team/app", "v1", "layer").await.to_string();
    // A client deletes it by the API of the specification.
    registry.delete(&format!("/v2/team/app/manifests/{image}")).await.expect(202);
    registry.get("/v2/team/app/tags/list").await.expect(404);
    let deleted = api(&registry, "GET", "deleted?repository=team%2Fapp", &NONE).await.expect(200).json();
    assert_eq!(deleted["deleted"][0]["digest"], image);
    let past = format!("tags?repository=team%2Fapp&at={}", deleted["deleted"][0]["position"].as_u64().unwrap() - 1);
    assert_eq!(
        api(&registry, "GET", &past, &NONE).await.expect(200).json()["tags"],
        json!([{ "tag": "v1", "digest": image }])
    );
    let restore = json!({ "moves": [{ "tag": "team/app:v1", "restore": true }] });
    api(&registry, "POST", "moves", &restore).await.expect(200);
    assert_eq!(target(&registry, "team/app:v1").await, Some(image));
    registry.get(&format!("/v2/team/app/blobs/{}", Digest::of(b"layer"))).await.expect(200);
}

#[tokio::test]
async fn a_change_needs_the_same_permissions_as_a_push_or_a_deletion() {
    let team = Team::with(|config| config.reclaim.undo_seconds = 3600).await;
    let secret = team.root.push_image("carol/app", "v1", "secret").await;
    let shared = team.root.push_image("read/app", "v1", "read").await;
    let other = team.root.push_image("read/app", "v2", "other").await;
    let moved = |tag: &str, to: &str| json!({ "moves": [{ "tag": tag, "to": to }] });
    // `bob` may push to `team/**`, and pull `read/**`.
    api(&team.bob, "POST", "moves", &moved("team/app:v1", &format!("read/app@{shared}"))).await.expect(200);
    // An image that may not be pulled gets the same answer as a pull.
    let hidden = team.bob.get("/v2/carol/app/manifests/v1").await.status.as_u16();
    api(&team.bob, "POST", "moves", &moved("team/app:v1", &format!("carol/app@{secret}"))).await.expect(hidden);
    api(&team.bob, "POST", "moves", &moved("read/app:v1", &other.to_string())).await.expect(403);
    api(&team.bob, "DELETE", "images?repository=team%2Fapp", &NONE).await.expect(403);
    let changes = api(&team.root, "POST", "moves", &moved("read/app:v1", &other.to_string())).await.expect(200).json();
    let undo = json!({ "position": changes["positions"][0] });
    api(&team.bob, "POST", "undo", &undo).await.expect(403);
    api(&team.carol, "POST", "undo", &undo).await.expect(404);
    assert_eq!(target(&team.root, "read/app:v1").await, Some(other.to_string()));

    let events = api(&team.bob, "GET", "events", &NONE).await.expect(200).json();
    let events = events["events"].as_array().unwrap();
    assert!(!events.is_empty() && events.iter().all(|event| event["repository"] != "carol/app"), "{events:?}");
    assert_eq!(api(&team.carol, "GET", "events", &NONE).await.expect(200).json()["events"], json!([]));
}

#[tokio::test]
async fn a_promotion_that_is_refused_leaves_nothing_behind() {
    let team = Team::with(|config| config.reclaim.undo_seconds = 3600).await;
    let rule = json!({ "subjects": ["user:bob"], "repositories": ["prod/**"], "role": "create" });
    api(&team.root, "PUT", "policies/prod", &json!({ "rules": [rule] })).await.expect(200);
    let new = team.root.push_image("read/app", "new", "new").await;
    team.root.push_image("prod/app", "held", "old").await;
    let moves = json!({ "moves": [{ "tag": "prod/app:held", "to": "read/app:new" }] });
    api(&team.bob, "POST", "moves", &moves).await.expect(403);
    team.root.get(&format!("/v2/prod/app/manifests/{new}")).await.expect(404);
}

#[tokio::test]
async fn the_history_of_a_tag_names_positions_and_short_digests_that_undo_and_moves_accept() {
    let registry = start().await;
    let first = registry.push_image("team/app", "v1", "1").await.to_string();
    let second = registry.push_image("team/app", "v1", "2").await.to_string();
    let history = api(&registry, "GET", "history?repository=team%2Fapp&tag=v1", &NONE).await.expect(200).json();
    let newest = &history["changes"][0];
    assert_eq!((&newest["before"], &newest["digest"]), (&json!(first), &json!(second)));
    api(&registry, "POST", "undo", &json!({ "position": newest["position"] })).await.expect(200);
    assert_eq!(target(&registry, "team/app:v1").await, Some(first));
    let short = &second[.."sha256:".len() + 12];
    for to in [short.to_owned(), format!("team/app@{short}")] {
        let moves = json!({ "moves": [{ "tag": "team/app:v2", "to": to }] });
        api(&registry, "POST", "moves", &moves).await.expect(200);
        assert_eq!(target(&registry, "team/app:v2").await, Some(second.clone()), "{to}");
    }
    let unknown = json!({ "moves": [{ "tag": "team/app:v2", "to": "sha256:000000000000" }] });
    api(&registry, "POST", "moves", &unknown).await.expect(404);
    api(&registry, "GET", "history?repository=team%2Fapp&tag=v9", &NONE).await.expect(404);
}

#[tokio::test]
async fn a_deletion_that_cannot_be_undone_names_no_position_for_it() {
    for (window, positions) in [(3600, 1), (0, 0)] {
        let registry = Registry::with(|config| config.reclaim.undo_seconds = window).await;
        registry.push_image("a", "v1", "1").await;
        let deleted = api(&registry, "DELETE", "images?repository=a&tag=v1", &NONE).await.expect(200).json();
        assert_eq!(deleted["positions"].as_array().unwrap().len(), positions, "{window}: {deleted}");
    }
}

#[tokio::test]
async fn who_sees_only_a_part_of_a_change_learns_how_to_undo_that_part() {
    let team = Team::with(|config| config.reclaim.undo_seconds = 3600).await;
    for name in ["team/app", "carol/app"] {
        team.root.push_image(name, "v1", name).await;
    }
    let moves = json!({ "moves": [{ "tag": "team/app:v1" }, { "tag": "carol/app:v1" }] });
    let changes = api(&team.root, "POST", "moves", &moves).await.expect(200).json();
    let position = &changes["positions"][0];
    let denied = api(&team.bob, "POST", "undo", &json!({ "position": position })).await.expect_error(403, "DENIED");
    assert!(String::from_utf8_lossy(&denied.body).contains("team/app"), "{denied:?}");
    let part = json!({ "position": position, "repository": "team/app" });
    api(&team.bob, "POST", "undo", &part).await.expect(200);
}

#[tokio::test]
async fn a_request_for_events_waits_until_there_is_one() {
    let registry = start().await;
    registry.push_image("a", "v1", "1").await;
    let latest = api(&registry, "GET", "events?n=1", &NONE).await.expect(200).json()["events"][0]["id"].clone();
    let path = format!("events?after={}&wait=30&repository=b", latest.as_str().unwrap());
    let waiting = api(&registry, "GET", &path, &NONE);
    let pushing = async {
        registry.push_image("a", "v2", "2").await;
        registry.push_image("b", "v1", "3").await
    };
    let (answer, pushed) = tokio::join!(waiting, pushing);
    let event = &answer.expect(200).json()["events"][0];
    assert_eq!((&event["repository"], &event["digest"]), (&json!("b"), &json!(pushed.to_string())));
    api(&registry, "GET", "events?after=9.1.0", &NONE).await.expect_error(410, "UNSUPPORTED");
}

/// Reads until a text was received, and returns everything.
async fn read(
    stream: &mut (impl futures::Stream<Item = reqwest::Result<bytes::Bytes>> + Unpin),
    until: &str,
) -> String {
    let mut text = String::new();
    while !text.contains(until) {
        text.push_str(std::str::from_utf8(&stream.next().await.unwrap().unwrap()).unwrap());
    }
    text
}

#[tokio::test]
async fn a_stream_of_events_goes_on_after_the_last_one_that_was_received() {
    let registry = start().await;
    let open = async |last: Option<String>| {
        let request = reqwest::Client::new().get(format!("http://{}/api/v1/events", registry.address));
        let request = request.header("accept", "text/event-stream");
        let request = last.into_iter().fold(request, |request, last| request.header("last-event-id", last));
        let response = request.send().await.unwrap().error_for_status().unwrap();
        assert_eq!(response.headers()["content-type"], "text/event-stream");
        response.bytes_stream()
    };
    let mut stream = open(None).await;
    registry.push_image("a", "v1", "1").await;
    let text = read(&mut stream, "event: tag.set").await;
    assert_eq!(text.matches("event: manifest.pushed").count(), 1, "{text}");
    let last = text.lines().filter_map(|line| line.strip_prefix("id: ")).next_back().unwrap().to_owned();
    drop(stream);
    registry.push_image("a", "v2", "2").await;
    let text = read(&mut open(Some(last)).await, "event: tag.set").await;
    assert!(text.contains("\"tag\":\"v2\"") && !text.contains("\"tag\":\"v1\""), "{text}");
}

#[tokio::test]
async fn a_cluster_s_list_belongs_to_its_reporter() {
    let team = Team::start().await;
    let image = team.root.push_image("read/app", "v1", "layer").await;
    let report = json!({ "images": [{ "image": format!("docker.io/read/app@{image}"), "workloads": ["shop/Deployment/cart"] }] });
    let path = "clusters/prod/uses";
    api(&team.registry, "PUT", path, &report).await.expect(401);
    api(&team.bob, "PUT", path, &report).await.expect(204);
    api(&team.carol, "PUT", path, &json!({ "images": [] })).await.expect(403);
    let uses = api(&team.root, "GET", "uses?repository=read%2Fapp&tag=v1", &NONE).await.expect(200).json();
    assert_eq!(uses["uses"][0]["workloads"], json!(["shop/Deployment/cart"]));
    api(&team.carol, "GET", "uses?repository=read%2Fapp&tag=v1", &NONE).await.expect(404);
    api(&team.root, "PUT", path, &json!({ "images": [] })).await.expect(204);
    let uses = api(&team.bob, "GET", "uses?repository=read%2Fapp", &NONE).await.expect(200).json();
    assert_eq!(uses["uses"], json!([]));
}

/// "Who moved latest last night, to what, does it run anywhere, and put it back."
#[tokio::test]
async fn a_moved_tag_is_found_and_put_back_with_two_commands() {
    let server = Server::start().await;
    let old = server.client().push_image("team/app", "latest", "old").await;
    let new = server.client().push_image("team/app", "latest", "new").await;
    let run = |arguments: &[&str]| {
        let output = admin(&server, arguments, b"");
        (output.code, output.text)
    };
    let (_, text) = run(&["robot", "create", "reporter"]);
    let token = text.split_whitespace().find(|word| TokenSecret::parse(word).is_some()).unwrap();
    let reporter = server.client().as_user("reporter", token);
    let report = json!({ "images": [{ "image": "team/app:latest", "workloads": ["shop/CronJob/report"] }] });
    api(&reporter, "PUT", "clusters/main/uses", &report).await.expect(204);
    let (code, events) = run(&["events", "--repository", "team/**"]);
    let short = |digest: &Digest| digest.to_string()[..19].to_owned();
    let moved = format!("team/app:latest moved from {} to {}", short(&old), short(&new));
    let line = events.lines().find(|line| line.contains(&moved)).unwrap_or_else(|| panic!("{code:?} {events}"));
    assert!(line.ends_with("; used in main by shop/CronJob/report"), "{line}");
    let position = line.split(' ').next().unwrap();
    let (code, text) = run(&["undo", position]);
    assert!(code == Some(0) && text.contains("1 tag,"), "{text}");
    assert_eq!(target(server.client(), "team/app:latest").await, Some(old.to_string()));

    // Without a terminal to ask on, the deletion of a used image is refused.
    let (code, text) = run(&["uses", "team/app:latest"]);
    assert!(code == Some(0) && text.contains("main shop/CronJob/report"), "{text}");
    let (code, text) = run(&["image", "delete", "team/app"]);
    assert!(code == Some(1) && text.contains("add --yes"), "{text}");
    let (code, text) = run(&["image", "delete", "team/app", "--yes"]);
    assert!(code == Some(0), "{text}");
    assert_eq!(target(server.client(), "team/app:latest").await, None);
    let positions = text.split("roadstead undo ").nth(1).unwrap().split('`').next().unwrap();
    let (code, text) = run(&[&["undo"], positions.split(' ').collect::<Vec<_>>().as_slice()].concat());
    assert_eq!((code, target(server.client(), "team/app:latest").await), (Some(0), Some(old.to_string())), "{text}");
}

#[tokio::test]
async fn a_move_and_its_undo_are_in_the_audit_of_each_repository_and_managers_see_only_their_part() {
    let team = Team::start().await;
    let policy = json!({ "rules": [{ "subjects": ["user:carol"], "repositories": ["shop/**"], "role": "admin" }] });
    api(&team.root, "PUT", "policies/owners", &policy).await.expect(200);
    team.root.push_image("build/app", "1", "one").await;
    let moves = ["bank/app:a", "shop/app:b"].map(|tag| json!({ "tag": tag, "to": "build/app:1" }));
    let moved = api(&team.root, "POST", "moves", &json!({ "moves": moves })).await.expect(200).json();
    api(&team.root, "POST", "undo", &json!({ "position": moved["positions"][0] })).await.expect(200);
    for (client, expected) in
        [(&team.root, json!(["bank/app", ["a"], ["shop/app:b"]])), (&team.carol, json!(["shop/app", ["b"], null]))]
    {
        let audit = api(client, "GET", "audit?order=desc&repository=shop/app", &NONE).await.expect(200).json();
        for (number, action) in ["undo", "move_tags"].into_iter().enumerate() {
            let record = &audit["records"][number];
            assert_eq!(record["action"], action);
            assert_eq!(json!([record["repository"], record["tags"], record["others"]]), expected, "{action}");
        }
    }
    api(&team.root, "POST", "moves", &json!({ "moves": [{ "tag": "build/app:1" }] })).await.expect(200);
    assert_eq!(api(&team.root, "GET", "audit?order=desc", &NONE).await.json()["records"][0]["action"], "delete_tag");
}

#[tokio::test]
async fn a_list_at_the_printed_time_of_a_change_has_that_change() {
    let registry = start().await;
    let digest = registry.push_image("app", "v1", "one").await;
    let history = api(&registry, "GET", "history?repository=app&tag=v1", &NONE).await.expect(200).json();
    let path = format!("tags?repository=app&at={}", history["changes"][0]["time"].as_str().unwrap());
    assert_eq!(api(&registry, "GET", &path, &NONE).await.expect(200).json()["tags"][0]["digest"], digest.to_string());
}

#[tokio::test]
async fn the_audit_from_and_until_the_printed_time_of_a_record_has_that_record() {
    let team = Team::start().await;
    team.root.push_image("app", "v1", "one").await;
    let newest = async |query: &str| {
        api(&team.root, "GET", &format!("audit?{query}"), &NONE).await.expect(200).json()["records"][0].clone()
    };
    let record = newest("order=desc").await;
    let time = record["time"].as_str().unwrap();
    assert_eq!(newest(&format!("since={time}&until={time}")).await, record);
    assert!(newest("until=2000-01-01T00:00:00Z").await.is_null());
}

#[tokio::test]
async fn a_deletion_with_a_mistyped_parameter_deletes_nothing() {
    let registry = start().await;
    let image = registry.push_image("app", "v1", "one").await.to_string();
    for mistake in ["tags=v2", "Tag=v2", "reference=v2", "tag=v1&tag=v2", "tag=v1&now=no", "tag=v1&now="] {
        api(&registry, "DELETE", &format!("images?repository=app&{mistake}"), &NONE).await.expect(400);
        assert_eq!(target(&registry, "app:v1").await.as_ref(), Some(&image), "{mistake}");
    }
}

#[tokio::test]
async fn only_a_deletion_with_a_true_now_is_for_good() {
    let registry = start().await;
    for (now, positions) in [("false", 1), ("False", 1), ("0", 1), ("true", 0), ("True", 0), ("1", 0)] {
        registry.push_image("app", "v1", now).await;
        let deleted = api(&registry, "DELETE", &format!("images?repository=app&tag=v1&now={now}"), &NONE).await;
        assert_eq!(deleted.expect(200).json()["positions"].as_array().unwrap().len(), positions, "{now}");
    }
}

#[tokio::test]
async fn the_cursor_of_an_event_that_never_was_is_gone() {
    let registry = start().await;
    registry.push_image("app", "v1", "one").await;
    let latest = api(&registry, "GET", "events", &NONE).await.expect(200).json()["latest"].clone();
    api(&registry, "GET", &format!("events?after={}", latest.as_str().unwrap()), &NONE).await.expect(200);
    let gone = api(&registry, "GET", "events?after=1.8123.0", &NONE).await.expect(410).json();
    assert_eq!(gone["errors"][0]["detail"]["latest"], latest);
    let stream = reqwest::Client::new().get(format!("http://{}/api/v1/events", registry.address));
    let stream = stream.header("accept", "text/event-stream").header("last-event-id", "1.8123.0");
    assert_eq!(stream.send().await.unwrap().status(), 410);
}

#[tokio::test]
async fn the_cursor_of_another_registry_stays_gone_when_the_log_has_grown_past_it() {
    let (first, second) = (start().await, start().await);
    first.push_image("app", "v1", "one").await;
    let page = api(&first, "GET", "events", &NONE).await.expect(200).json();
    let (cursor, id) = (page["latest"].as_str().unwrap(), page["registry"].as_str().unwrap());
    for tag in ["v1", "v2", "v3"] {
        second.push_image("other", tag, tag).await;
    }
    let path = format!("events?after={cursor}&registry={id}");
    api(&first, "GET", &path, &NONE).await.expect(200);
    let gone = api(&second, "GET", &path, &NONE).await.expect(410).json();
    let unnamed = api(&second, "GET", &format!("events?after={cursor}"), &NONE).await.expect(200).json();
    assert_eq!(gone["errors"][0]["detail"]["registry"], unnamed["registry"]);
    let stream = async |address| {
        let request = reqwest::Client::new().get(format!("http://{address}/api/v1/{path}"));
        request.header("accept", "text/event-stream").send().await.unwrap()
    };
    assert_eq!(stream(&first.address).await.headers()["roadstead-registry"], id);
    assert_eq!(stream(&second.address).await.status(), 410);
}

#[tokio::test]
async fn the_uses_of_a_repository_include_its_deleted_images() {
    let team = Team::with(|config| config.reclaim.undo_seconds = 3600).await;
    let image = team.root.push_image("app", "v1", "one").await;
    let report = json!({ "images": [{ "image": format!("app@{image}"), "workloads": ["shop/Deployment/cart"] }] });
    api(&team.root, "PUT", "clusters/prod/uses", &report).await.expect(204);
    api(&team.root, "DELETE", "images?repository=app&tag=v1", &NONE).await.expect(200);
    let uses = api(&team.root, "GET", "uses?repository=app", &NONE).await.expect(200).json();
    assert_eq!(uses["uses"][0]["workloads"], json!(["shop/Deployment/cart"]));
}

#[tokio::test]
async fn commands_take_digests_as_lists_print_them() {
    let server = Server::start().await;
    let digest = server.client().push_image("team/app", "v1", "one").await.to_string();
    server.client().push_image("team/app", "v2", "two").await;
    let short = &digest[.."sha256:".len() + 12];
    assert!(admin(&server, &["tag", "list", "team/app"], b"").text.contains(short));
    let image = format!("team/app@{short}");
    let commands: [&[&str]; 5] = [
        &["image", "show", &image],
        &["uses", &image],
        &["promote", &image, "prod/app:stable"],
        &["tag", "move", "team/app:v1", "team/app:v2", "--expect", short],
        &["image", "delete", &image],
    ];
    for arguments in commands {
        let output = admin(&server, arguments, b"");
        assert_eq!(output.code, Some(0), "{arguments:?}: {}", output.text);
    }
    assert_eq!(target(server.client(), "prod/app:stable").await.as_ref(), Some(&digest));
    server.client().get(&format!("/v2/team/app/manifests/{digest}")).await.expect(404);
    // Only another repository has it now, and the rest of this one stays.
    let output = admin(&server, &["image", "delete", &image], b"");
    assert!(output.code == Some(1) && output.text.contains("no image of team/app"), "{}", output.text);
    assert!(target(server.client(), "team/app:v2").await.is_some());
}
