//! Definitions from the configuration and from the command line.

use serde_json::{Value, json};

use super::*;
use crate::access::{Team, api};
use crate::support::cli::{admin, run};
use crate::support::server::{Options, Server};
use crate::support::wait::eventually;

fn listed(server: &Server) -> Vec<(String, String)> {
    let all: Vec<Value> = serde_json::from_str(&admin(server, &["mirror", "list", "--json"], b"").text).unwrap();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    all.iter().map(|mirror| (text(&mirror["name"]), text(&mirror["managedBy"]))).collect()
}

fn pairs(expected: &[(&str, &str)]) -> Vec<(String, String)> {
    expected.iter().map(|(name, managed_by)| ((*name).to_owned(), (*managed_by).to_owned())).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mirror_is_applied_shown_listed_and_deleted_on_the_command_line() {
    let (server, upstream) =
        (Server::with(Options::set(&["mirrors.private=127.0.0.1"])).await, FakeUpstream::start().await);
    let apply = |text: &str| admin(&server, &["mirror", "apply", "docker.io", "-"], text.as_bytes());
    let output = apply(&format!("\u{feff}from: {}\r\nbytes: 10Gi\r\n", upstream.url()));
    assert_eq!(output.text, format!("mirror docker.io: images under docker.io/ come from {}\n", upstream.url()));
    let image = upstream.add_image("library/app", "v1", small("layer"));
    pull(server.client(), APP, "v1", &image).await;
    let shown = admin(&server, &["mirror", "show", "docker.io"], b"").text;
    assert!(shown.contains("bytes: 10Gi") && shown.contains("fresh: 5m") && apply(&shown).code == Some(0), "{shown}");
    assert!(admin(&server, &["mirror", "list"], b"").text.contains("docker.io  administrator"));
    assert!(admin(&server, &["status"], b"").text.contains("docker.io  administrator"));
    assert!(admin(&server, &["mirror", "apply", "docker.io"], b"").text.contains("exists with other settings"));
    assert!(admin(&server, &["mirror", "apply", "hub.yaml"], b"").text.contains("mirror apply NAME hub.yaml"));
    assert!(apply("fresh: soon").text.contains("stdin: fresh: "));

    // Its images stay for a day, so a deletion by mistake costs nothing.
    assert_eq!(admin(&server, &["mirror", "delete", "docker.io"], b"").code, Some(0));
    upstream.forget_requests();
    server.client().get(&manifest_path(APP, "v2")).await.expect(404);
    assert!(admin(&server, &["mirror", "list"], b"").text.contains("(deleted)"));
    apply(&shown);
    pull(server.client(), APP, "v1", &image).await;
    assert_eq!(upstream.count("", ""), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_definition_is_changed_only_by_what_manages_it() {
    let directory = tempfile::tempdir().unwrap();
    let (file, data) = (directory.path().join("mirrors.yaml"), Some(directory.path().join("data")));
    std::fs::write(&file, "registry: images/main\nmirrors: [{name: ghcr.io}]").unwrap();
    let set = vec!["mirrors.public=docker.io, quay.io".to_owned(), format!("mirrors.file={}", file.display())];
    let mut server = Server::with(Options { set, data: data.clone(), ..Options::default() }).await;
    assert_eq!(admin(&server, &["mirror", "apply", "own.example"], b"").code, Some(0));
    for (name, managed_by) in
        [("docker.io", "managed by the configuration"), ("ghcr.io", "managed by the Registry images/main")]
    {
        for verb in ["apply", "delete"] {
            let output = admin(&server, &["mirror", verb, name], b"");
            assert!(output.code == Some(1) && output.text.contains(managed_by), "{}", output.text);
        }
    }

    std::fs::write(&file, "mirrors: [{name: gcr.io}, {name: own.example, fresh: 1s}]").unwrap();
    let [docker, quay, gcr] = ["docker.io", "quay.io", "gcr.io"].map(|name| (name, "configuration"));
    let own = ("own.example", "administrator");
    eventually("the file is read again", async || listed(&server) == pairs(&[docker, gcr, own, quay])).await;
    eventually("the refusal is logged", async || server.log().contains("own.example is managed by an administrator"))
        .await;
    let (status, report) = server.admin("/readyz").await;
    assert!(status == 200 && report.contains("own.example is managed by an administrator"), "{report}");
    std::fs::write(&file, "mirrors: [{name: gcr.io, fresh: soon}]").unwrap();
    eventually("the mistake is logged", async || server.log().contains("mirror 1: fresh")).await;
    assert_eq!(listed(&server).len(), 4);

    server.terminate().await;
    assert_eq!(listed(&Server::with(Options { data, ..Options::default() }).await), pairs(&[own]));
}

#[tokio::test]
async fn a_mirror_needs_the_names_of_the_registry() {
    let public = [
        "config",
        "check",
        "--listen",
        "0.0.0.0:5000",
        "--set",
        "access.anonymous=pull",
        "--set",
        "mirrors.public=a.io",
    ];
    assert!(run(&public, b"", &[]).text.contains("mirrors need server.public_url"));
    assert_eq!(run(&[&public[..], &["--set", "server.public_url=https://r.example"]].concat(), b"", &[]).code, Some(0));
    assert!(
        run(&["config", "check", "--set", "mirrors.public=hub"], b"", &[]).text.contains("mirrors.public contains")
    );
    assert!(run(&["config", "check", "--set", "mirrors.private=*.example.com"], b"", &[]).text.contains("wildcards"));

    let team = Team::with(|config| config.server.listen = "0.0.0.0:5000".parse().unwrap()).await;
    let refusal = api(&team.root, "PUT", "mirrors/a.io", &json!({})).await.expect(400);
    assert!(refusal.json().to_string().contains("server.public_url"));
}

#[tokio::test]
async fn only_administrators_define_mirrors_and_never_over_pushed_images() {
    let team = Team::start().await;
    for method in ["GET", "PUT", "DELETE"] {
        api(&team.bob, method, "mirrors/a.io", &json!({})).await.expect(403);
    }
    team.root.push_image("a.io/app", "v1", "pushed").await;
    let refusal = api(&team.root, "PUT", "mirrors/a.io", &json!({})).await.expect(409);
    assert!(refusal.json().to_string().contains("a.io/app has pushed content"));
    api(&team.root, "PUT", "mirrors/a.io", &json!({ "from": [], "hosts": ["a.example"] })).await.expect(200);
    for taken in [json!({ "aliases": ["a.io"] }), json!({ "hosts": ["a.example"] })] {
        api(&team.root, "PUT", "mirrors/b.io", &taken).await.expect(409);
    }
    let audit = team.root.get("/api/v1/audit?order=desc").await.expect(200).json();
    assert_eq!(
        (&audit["records"][0]["action"], &audit["records"][0]["subject"]),
        (&json!("put_mirror"), &json!("a.io"))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mirror_can_have_a_port_of_its_own() {
    let (directory, upstream) = (tempfile::tempdir().unwrap(), FakeUpstream::start().await);
    // The definition needs the number before the start. No other test uses this address, so the port is still free then.
    let address = std::net::TcpListener::bind("127.42.0.1:0").unwrap().local_addr().unwrap();
    let mut set = settings(directory.path(), &upstream, &format!("hosts: [':{}']", address.port()));
    set.push(format!("mirrors.listen={address}"));
    let _server = Server::with(Options { set, ..Options::default() }).await;
    let image = upstream.add_image("library/app", "v1", small("layer"));
    pull(&Client::new(&format!("http://{address}")), "library/app", "v1", &image).await;
}

#[tokio::test]
async fn a_mirror_cannot_take_the_address_of_the_registry() {
    let team = Team::with(|config| config.server.public_url = vec!["https://r.example:8443".into()]).await;
    for (host, status) in [("r.example", 400), ("R.example:8443", 400), (":8443", 400), ("r.example:9443", 200)] {
        api(&team.root, "PUT", "mirrors/a.io", &json!({ "hosts": [host] })).await.expect(status);
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "mirrors: [{name: a.io, hosts: [localhost]}]").unwrap();
    let checked = run(&["config", "check", "--set", &format!("mirrors.file={}", file.path().display())], b"", &[]);
    assert!(checked.text.contains("the address of the registry itself"), "{}", checked.text);
}
