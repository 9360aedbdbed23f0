//! Gates on pulls, and that no admitted image ever stops being served.

use super::*;
use crate::support::upstream::FakeUpstream;

const PULLS: &str = "pulls: true, vulnerabilities: {severity: critical}";

#[tokio::test]
async fn an_admitted_image_is_pulled_through_a_new_advisory_an_expired_exception_and_a_lost_inventory() {
    let server = start(&[]).await;
    let (client, node) = (server.client(), robot(&server, "node", "--allow **=pull"));
    gate(&server, PULLS);
    let (scanner, (_, platforms)) = (StandIn::start(&server).await, push_platforms(client, "build/app").await);
    let excepted = push_untagged(client, "prod/app", "excepted").await;
    scanner.scan(&[excepted]).await;
    let except = |expires: &str| {
        let spec = json!({ "advisory": CVE, "repositories": ["prod/**"], "reason": "unused", "expires": expires });
        cli(&server, "exception apply old -", &spec.to_string()).unwrap()
    };
    except(&roadstead_types::time::rfc3339(now().after(3_600_000)));
    cli(&server, "promote build/app:multi prod/app:stable", "").unwrap();
    let pull_all = async || {
        for reference in ["stable".to_owned(), platforms[0].to_string(), platforms[1].to_string(), excepted.to_string()]
        {
            pull(&node, "prod/app", reference).await.expect(200);
        }
    };
    pull_all().await;
    except("2020-01-01");
    scanner.scan(&[excepted, platforms[0]]).await;
    pull_all().await;
    assert_has(&cli(&server, "promote build/app:multi prod/app:new", "").unwrap_err(), &[CVE]);
    cli(&server, "tag delete prod/app:stable --yes", "").unwrap();
    cli(&server, "tag restore prod/app:stable", "").unwrap();

    let revision = scanner.0.get("/api/v1/scanner/inventory").await.json()["revision"].take();
    assert!(scanner.0.delete(&format!("/api/v1/scanner/inventory?revision={revision}")).await.status.is_success());
    pull_all().await;
    client.put_manifest("prod/app", "new", &image("excepted")).await.expect(503);
}

#[tokio::test]
async fn a_refused_pull_names_the_reason_and_only_a_signature_opens_the_gate_not_a_use() {
    let (server, key) = (start(&[]).await, Key::generate());
    let (node, ci) = (robot(&server, "node", "--allow **=pull"), robot(&server, "ci", "--allow prod/**=push"));
    let developer = robot(&server, "developer", "--allow **=pull --allow home/**=push");
    cli(
        &server,
        "policy apply read -",
        "rules: [{subjects: ['robot:node', 'robot:developer'], repositories: ['prod/**'], deny: [push]}]",
    )
    .unwrap();
    gate(&server, &format!("pulls: true, tags: [stable], {}", signed_by(&key)));
    let digest = ci.push_image("prod/app", "dev", "new").await;
    let uses = json!({ "images": [{ "image": format!("prod/app@{digest}"), "workloads": ["a/Pod/b"] }] });
    assert!(api(&node, "PUT", "clusters/main/uses", &uses).await.status.is_success());
    for reference in ["dev".to_owned(), digest.to_string()] {
        let page = format!("see https://registry.test/prod/app@{digest}");
        assert_has(&refusal(pull(&node, "prod/app", &reference).await), &["gate prod: not signed", &page]);
        node.head(&format!("/v2/prod/app/manifests/{reference}")).await.expect(200);
    }
    let listed = cli(&server, "refusals prod/app:dev --reason gate", "").unwrap();
    assert_has(&listed, &["robot:node", "gate prod: not signed"]);
    let release = json!({ "name": "mine", "moves": [{ "from": "prod/app:dev", "to": "home/app:1" }] });
    assert_has(&refusal(api(&developer, "POST", "releases", &release).await), &["gate prod: not signed"]);
    // Its token is only for a pull, as that of cosign is before it signs.
    let token = crate::access::bearer(&ci, &["repository:prod/app:pull"]).await;
    pull(&ci.authorized(&format!("Bearer {token}")), "prod/app", "dev").await.expect(200);
    refusal(pull(&node, "prod/app", "dev").await);
    sign_with_tag(&ci, "prod/app", [digest; 2], &key).await;
    pull(&node, "prod/app", signature_tag(digest)).await.expect(200);
    pull(&node, "prod/app", "dev").await.expect(200);
    cli(&server, &format!("tag delete prod/app:{} --yes", signature_tag(digest)), "").unwrap();
    pull(&node, "prod/app", "dev").await.expect(200);
}

#[tokio::test]
async fn on_a_full_disk_a_signed_image_is_still_pulled_for_the_first_time_and_an_unsigned_one_is_not() {
    let (mut server, key) = (start(&[]).await, Key::generate());
    gate(&server, &format!("pulls: true, {}", signed_by(&key)));
    let [signed, unsigned] =
        [push_untagged(server.client(), "prod/app", "a").await, push_untagged(server.client(), "prod/app", "b").await];
    sign(server.client(), "prod/app", &image("a"), &key).await;
    cli(&server, "policy apply read -", "rules: [{subjects: [everyone], repositories: ['**'], deny: [push]}]").unwrap();
    server.terminate().await;
    let full = Server::wanting_space(2, server.data()).await;
    pull(full.client(), "prod/app", signed).await.expect(200);
    refusal(pull(full.client(), "prod/app", unsigned).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mirror_serves_an_image_once_it_is_scanned_and_its_upstream_has_a_signature() {
    let (server, upstream, key) = (start(&[]).await, FakeUpstream::start().await, Key::generate());
    upstream.change(|habits| habits.has_referrers_api = true);
    cli(&server, "mirror apply prod -", &format!("from: {}", upstream.url())).unwrap();
    gate(&server, &format!("{PULLS}, {}", signed_by(&key)));
    let (client, scanner) = (server.client(), StandIn::start(&server).await);
    let [good, bad, _] = ["good", "bad", "unsigned"].map(|tag| upstream.add_image("app", tag, tag.into()));
    for image in [&good, &bad] {
        let bundle = key.bundle(&image.digest.to_string(), COSIGN_PREDICATE);
        upstream.add_manifest("app", "", &bundle_manifest(&image.manifest, &bundle));
        upstream.add_blob("app", bundle.into());
    }
    eventually("the mirror is in force", async || client.head("/v2/prod/app/manifests/good").await.status == 200).await;
    for tag in ["good", "bad"] {
        assert_has(&refusal(pull(client, "prod/app", tag).await), &["waits for gate prod"]);
    }
    let token = scanner.post("tokens?repository=prod/app", Value::Null).await.expect(200).json()["token"].take();
    let trivy = client.authorized(&format!("Bearer {}", token.as_str().unwrap()));
    pull(&trivy, "prod/app", bad.digest).await.expect(200);
    client.push_image("bank/app", "1", "secret").await;
    assert!(pull(&trivy, "bank/app", "1").await.status.is_client_error());
    scanner.scan(&[bad.digest]).await;
    pull(client, "prod/app", "good").await.expect(200);
    assert_has(&refusal(pull(client, "prod/app", "bad").await), &[CVE]);
    assert_has(&refusal(pull(client, "prod/app", "unsigned").await), &["not signed"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mirror_that_cannot_store_a_signed_image_refuses_it_and_names_that_cause() {
    let (server, upstream, key) = (start(&[]).await, FakeUpstream::start().await, Key::generate());
    upstream.change(|habits| habits.has_referrers_api = true);
    cli(&server, "mirror apply prod -", &format!("from: {}", upstream.url())).unwrap();
    cli(&server, "quota apply prod -", "{repositories: 'prod/**', bytes: 1}").unwrap();
    gate(&server, &format!("pulls: true, {}", signed_by(&key)));
    let (client, image) = (server.client(), upstream.add_image("app", "1", "one".into()));
    let bundle = key.bundle(&image.digest.to_string(), COSIGN_PREDICATE);
    upstream.add_manifest("app", "", &bundle_manifest(&image.manifest, &bundle));
    upstream.add_blob("app", bundle.into());
    eventually("the quota is in force", async || !cli(&server, "quota list", "").unwrap().contains("counting")).await;
    eventually("the mirror is in force", async || client.head("/v2/prod/app/manifests/1").await.status == 200).await;
    assert_has(&refusal(pull(client, "prod/app", "1").await), &["not signed", "could not store it"]);
    // Manifests can exceed this limit, but not the blob of a signature.
    cli(&server, "mirror apply prod -", &format!("from: {}\nbytes: 1", upstream.url())).unwrap();
    cli(&server, "quota delete prod", "").unwrap();
    assert_has(&refusal(pull(client, "prod/app", "1").await), &["not signed", "could not store it", "; see https://"]);
    cli(&server, "mirror apply prod -", &format!("from: {}", upstream.url())).unwrap();
    pull(client, "prod/app", "1").await.expect(200);
}

#[tokio::test]
async fn the_first_pull_of_an_image_index_admits_its_inner_indexes_and_statements_but_no_later_image() {
    let server = start(&["manifests.sparse=true"]).await;
    let (client, node) = (server.client(), robot(&server, "node", "--allow **=pull"));
    cli(&server, "policy apply read -", "rules: [{subjects: ['robot:node'], repositories: ['**'], deny: [push]}]")
        .unwrap();
    gate(&server, &format!("{PULLS}, tags: [stable]"));
    let (scanner, (inner, platforms)) = (StandIn::start(&server).await, push_platforms(client, "prod/app").await);
    let (mut parts, mut later) = (vec![descriptor_of(&inner)], Vec::new());
    for (content, os, is_document) in
        [("statement", "unknown", true), ("disguised", "linux", true), ("late", "unknown", false)]
    {
        let mut manifest = client.image("prod/app", content).await;
        if is_document {
            manifest["layers"][0]["mediaType"] = json!("application/vnd.in-toto+json");
        }
        parts.push(descriptor_of(&manifest));
        parts.last_mut().unwrap()["platform"] = json!({ "os": os, "architecture": "unknown" });
        later.push(manifest);
    }
    let outer = json!({ "schemaVersion": 2, "mediaType": OCI_INDEX, "manifests": parts });
    let outer = put_by_digest(client, "prod/app", &outer).await;
    scanner.scan(&[]).await;
    pull(&node, "prod/app", outer).await.expect(200);
    scanner.scan(&platforms).await;
    pull(&node, "prod/app", digest_of(&inner)).await.expect(200);
    for (manifest, status) in later.iter().zip([200, 403, 403]) {
        let digest = put_by_digest(client, "prod/app", manifest).await;
        pull(&node, "prod/app", digest).await.expect(status);
    }
}

#[tokio::test]
async fn a_robot_or_a_token_of_a_repository_administrator_is_no_reader() {
    let server = start(&["access.anonymous=nothing"]).await;
    gate(&server, &format!("pulls: true, readers: ['robot:deleted', 'robot:site'], {}", signed_by(&Key::generate())));
    let digest = push_untagged(&robot(&server, "ci", "--allow **=push"), "prod/app", "unsigned").await;
    cli(&server, "policy apply all -", "rules: [{subjects: [authenticated], repositories: ['prod/**'], role: pull}]")
        .unwrap();
    pull(&robot(&server, "site", "--allow team/**=push"), "prod/app", digest).await.expect(200);
    let owner = robot(&server, "owner", "--allow team/**=admin");
    let new_robot = json!({ "name": "deleted", "grants": [{ "repositories": "team/**", "role": "push" }] });
    api(&owner, "POST", "robots", &new_robot).await.expect(201);
    for name in ["deleted", "site"] {
        let made = api(&owner, "POST", &format!("robots/{name}/tokens"), &json!({})).await.expect(201).json();
        let client = server.client().as_user(name, made["token"].as_str().unwrap());
        assert_has(&refusal(pull(&client, "prod/app", digest).await), &["not signed"]);
    }
}

#[tokio::test]
async fn a_token_for_trivy_ends_with_the_robot_of_its_scanner() {
    let server = start(&[]).await;
    server.client().push_image("bank/app", "1", "secret").await;
    let scanner = StandIn(robot(&server, "scanner", "--scanner"));
    let token = scanner.post("tokens?repository=bank/app", Value::Null).await.expect(200).json()["token"].take();
    let trivy = server.client().authorized(&format!("Bearer {}", token.as_str().unwrap()));
    pull(&trivy, "bank/app", "1").await.expect(200);
    cli(&server, "robot delete scanner", "").unwrap();
    pull(&trivy, "bank/app", "1").await.expect(401);
    robot(&server, "scanner", "--scanner");
    trivy.get(&format!("/v2/bank/app/blobs/{}", Digest::of(b"secret"))).await.expect(401);
}
