//! By default, the store has no secret in usable form, and the loss of the key costs only those secrets.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine};

use crate::access::bearer;
use crate::support::archive::{released_data, serve, settings, succeed, wait_until_archived};
use crate::support::cli::cli;
use crate::support::cluster::{Cluster, text};
use crate::support::receiver::{OK, Receiver};
use crate::support::s3::FakeS3;
use crate::support::server::{Options, Server};
use crate::support::wait::eventually;
use crate::support::{Client, assert_has};

const KEY_FILE: &str = "encryption.key";
const AUTHORIZATION: &str = "hidden-header";
const WEBHOOKS: [&str; 3] =
    ["access.anonymous=delete", "webhooks.private=127.0.0.1", "server.public_url=https://registry.test"];

fn with_webhooks(mut set: Vec<String>) -> Vec<String> {
    set.extend(WEBHOOKS.map(str::to_owned));
    set
}

fn definition(receiver: &Receiver) -> String {
    format!("{{url: '{}/hook', repositories: ['**'], secret: signing, authorization: {AUTHORIZATION}}}", receiver.url)
}

fn run(server: &Server, command: &str) -> String {
    cli(server, command, "").unwrap()
}

async fn assert_delivers(server: &Server, receiver: &Receiver, tag: &str) {
    server.client().push_image("a", tag, tag).await;
    let subject = format!("a:{tag}");
    eventually("the webhook delivers with its secrets", async || {
        receiver
            .attempts()
            .iter()
            .any(|sent| sent.subject() == subject && sent.header("authorization") == AUTHORIZATION)
    })
    .await;
}

async fn token(client: &Client) -> String {
    bearer(client, &["repository:a:pull"]).await
}

async fn accepts(client: &Client, token: &str) -> bool {
    client.authorized(&format!("Bearer {token}")).get("/v2/").await.status == 200
}

/// The header of a token names the key that has signed it.
fn signer(token: &str) -> &str {
    token.split_once('.').unwrap().0
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_without_the_key_names_the_webhooks_and_the_same_document_repairs_them() {
    let bucket = FakeS3::start().await;
    let set = with_webhooks(settings(&bucket));
    let receiver = Receiver::start(|_| OK).await;
    let original = tempfile::tempdir().unwrap();
    let mut server = serve(set.clone(), original.path()).await;
    cli(&server, "webhook apply deploy -", &definition(&receiver)).unwrap();
    assert_delivers(&server, &receiver, "before").await;
    token(server.client()).await;
    wait_until_archived(&server).await;
    server.terminate().await;

    let key = fs::read_to_string(original.path().join(KEY_FILE)).unwrap();
    for secret in [AUTHORIZATION, key.trim()] {
        let has_secret = |object: &[u8]| object.windows(secret.len()).any(|window| window == secret.as_bytes());
        assert!(!bucket.edit(|objects| objects.values().any(|object| has_secret(object))));
    }

    let data = tempfile::tempdir().unwrap();
    assert_has(&succeed(&["restore", "--take-over"], &set, data.path()).await, &["webhook deploy: apply it"]);
    let server = serve(set, data.path()).await;
    assert!(accepts(server.client(), &token(server.client()).await).await);
    server.client().get("/v2/a/manifests/before").await.expect(200);
    for command in ["status", "overview", "webhook list"] {
        assert_has(&run(&server, command), &["deploy", "secrets is missing"]);
    }

    cli(&server, "webhook apply deploy -", &definition(&receiver)).unwrap();
    assert_delivers(&server, &receiver, "after").await;
    for command in ["status", "overview"] {
        assert!(!run(&server, command).contains("deploy"), "{command}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_generated_key_is_private_and_outlasts_a_restore_and_keys_that_are_set_later() {
    let set = with_webhooks(Vec::new());
    let receiver = Receiver::start(|_| OK).await;
    let data = tempfile::tempdir().unwrap();
    let file = data.path().join(KEY_FILE);
    let mut server = serve(set.clone(), data.path()).await;
    cli(&server, "webhook apply deploy -", &definition(&receiver)).unwrap();
    run(&server, "backup now --name nightly");
    server.terminate().await;
    let key = fs::read(&file).unwrap();
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);

    let said = succeed(&["restore", "--backup", "nightly", "--take-over", "--force"], &set, data.path()).await;
    assert!(!said.contains("webhook deploy"), "{said}");
    let listed = format!("access.encryption_keys={}", BASE64_STANDARD.encode([1; 32]));
    let server = serve([set, vec![listed]].concat(), data.path()).await;
    assert_delivers(&server, &receiver, "v1").await;
    assert_eq!(fs::read(&file).unwrap(), key);
}

#[tokio::test]
async fn a_key_file_is_never_overwritten_and_never_created_in_the_store() {
    let data = tempfile::tempdir().unwrap();
    let file = data.path().join(KEY_FILE);
    fs::write(&file, "cut off").unwrap();
    let refused = Server::try_start(Options { data: Some(data.path().into()), ..Options::default() }).unwrap_err();
    assert_has(&refused, &[KEY_FILE, "not 32 bytes in base64"]);
    assert_eq!(fs::read(&file).unwrap(), b"cut off");

    let store = tempfile::tempdir().unwrap();
    let store = store.path().display();
    let set = [format!("storage.directory={store}"), format!("access.encryption_key_file={store}/key")];
    let refused = Server::try_start(Options { set: set.into(), ..Options::default() }).unwrap_err();
    assert_has(&refused, &["access.encryption_key_file is in storage.directory"]);
}

/// Whether a copy that has only the store can read the secrets of the webhook in a new backup.
async fn does_backup_reveal_webhook(server: &Server, name: &str) -> bool {
    run(server, &format!("backup now --name {name}"));
    let set = [format!("storage.directory={}", server.data().display())];
    let copy = tempfile::tempdir().unwrap();
    !succeed(&["restore", "--backup", name], &set, copy.path()).await.contains("webhook deploy: apply it")
}

#[tokio::test(flavor = "multi_thread")]
async fn stored_secrets_stay_plain_for_the_previous_release_and_are_encrypted_after_the_raise() {
    let directory = tempfile::tempdir().unwrap();
    let options = released_data("data-00444070", directory.path());
    let server = Server::with(Options { set: with_webhooks(options.set.clone()), ..options }).await;
    let receiver = Receiver::start(|_| OK).await;
    cli(&server, "webhook apply deploy -", &definition(&receiver)).unwrap();
    let plain = token(server.client()).await;
    assert!(does_backup_reveal_webhook(&server, "before").await);

    run(&server, "index raise");
    let client = server.client();
    eventually("the signing key is replaced", async || signer(&token(client).await) != signer(&plain)).await;
    assert!(accepts(client, &plain).await, "running pulls go on");
    let mut attempt = 0;
    eventually("the webhook is encrypted", async || {
        attempt += 1;
        !does_backup_reveal_webhook(&server, &format!("after-{attempt}")).await
    })
    .await;
    assert_delivers(&server, &receiver, "v1").await;
}

/// Restarts a process of a cluster with another key file.
fn restart_with_key(cluster: &Cluster, name: &str, file: &Path) {
    cluster.stop(name);
    cluster.start_with(name, &[("ROADSTEAD_ACCESS_ENCRYPTION_KEY_FILE", file.to_str().unwrap())]);
}

async fn wait_until_serving(client: &Client) {
    eventually("the process serves", async || {
        client.request("GET", "/v2/").try_send().await.is_ok_and(|answer| answer.status != 503)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn a_cluster_needs_a_key_to_begin_but_not_to_go_on() {
    let cluster = Cluster::up(1, 1, &[]);
    let missing = cluster.path().join("missing.key");
    assert!(!cluster.administer(&["status"]).contains("encryption"));

    restart_with_key(&cluster, "registry-1", &missing);
    eventually("the process is refused", async || cluster.log("registry-1").contains("this process has no key")).await;

    restart_with_key(&cluster, "index-1", &missing);
    cluster.leader().await;
    restart_with_key(&cluster, "registry-1", &missing);
    wait_until_serving(&cluster.client(0)).await;
    cluster.client(0).push_image("a", "v1", "one").await;
    for command in ["status", "overview"] {
        assert_has(&cluster.administer(&[command]), &["no key that encrypts secrets", "openssl rand"]);
    }

    cluster.stop("index-1");
    cluster.wipe("index-1");
    restart_with_key(&cluster, "index-1", &missing);
    cluster.wait_until_empty("index-1").await;
    assert_has(&text(&cluster.admin(&["init"])), &["could not bootstrap", "openssl rand"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster: make test-system ONLY=faults"]
async fn processes_with_different_keys_accept_the_tokens_of_each_other_and_the_status_names_the_cause() {
    let cluster = Cluster::up(1, 2, &[]);
    let other = cluster.path().join("other.key");
    fs::write(&other, BASE64_STANDARD.encode([1; 32])).unwrap();
    let first = token(&cluster.client(0)).await;
    restart_with_key(&cluster, "registry-2", &other);
    wait_until_serving(&cluster.client(1)).await;

    let second = token(&cluster.client(1)).await;
    for (client, own) in cluster.clients().iter().zip([&first, &second]) {
        eventually("both tokens are accepted", async || {
            accepts(client, &first).await && accepts(client, &second).await
        })
        .await;
        assert_eq!(signer(&token(client).await), signer(own), "no process replaces its key again");
    }
    assert_has(&cluster.administer(&["status"]), &["a registry process has another encryption key"]);
}
