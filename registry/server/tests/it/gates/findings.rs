//! Questions about findings, and what the registry takes from a scanner.

use std::sync::atomic::Ordering;

use super::*;
use crate::access::Team;
use crate::web::Browser;

async fn affected(client: &Client, query: &str) -> Vec<String> {
    let found = client.get(&format!("/api/v1/affected?{query}")).await.expect(200).json();
    found["images"].as_array().unwrap().iter().map(|it| it["repository"].as_str().unwrap().to_owned()).collect()
}

async fn team() -> (Team, StandIn) {
    let team = Team::start().await;
    api(&team.root, "POST", "robots", &json!({ "name": "scanner", "scanner": true })).await.expect(201);
    let token = team.token("robots/scanner", &json!({})).await;
    let scanner = StandIn(team.registry.as_user("scanner", token["token"].as_str().unwrap()));
    (team, scanner)
}

#[tokio::test]
async fn what_is_no_advisory_is_a_package_and_near_matches_come_only_from_images_that_the_caller_can_pull() {
    let (team, scanner) = team().await;
    let digest = team.root.push_image("team/app", "1", "app").await;
    scanner.scan(&[]).await;
    for query in ["advisory=Log4j-Core".to_owned(), format!("advisory=log4j-core&version={digest}")] {
        assert_eq!(affected(&team.bob, &query).await, ["team/app"]);
    }
    let similar = async |client: &Client, query| {
        client.get(&format!("/api/v1/affected?{query}")).await.expect(200).json()["similar"].take()
    };
    assert_eq!(similar(&team.bob, "package=log4j").await, json!([{ "name": "log4j-core" }]));
    assert_eq!(
        similar(&team.bob, "package=log4j-core&version=2").await,
        json!([{ "name": "log4j-core", "version": digest }])
    );
    assert_eq!(similar(&team.carol, "package=log4j").await, Value::Null);
}

#[tokio::test]
async fn an_answer_about_all_images_begins_with_what_it_covers() {
    let server = start(&[]).await;
    server.client().push_image("team/app", "1", "app").await;
    let text = cli(&server, "affected log4j-core", "").unwrap();
    assert!(text.starts_with("nothing is known") && !text.contains("no scanned image"), "{text}");
    StandIn::start(&server).await;
    let text = cli(&server, "affected log4j", "").unwrap();
    assert!(
        text.starts_with("this covers 1 completely scanned image") && text.contains("images have log4j-core"),
        "{text}"
    );
    let packages = server.client().get("/api/v1/packages?repository=team/app&tag=1").await.expect(200).json();
    assert_eq!((&packages["scanned"], &packages["packages"][0]["name"]), (&json!(true), &json!("log4j-core")));
}

#[tokio::test]
async fn pages_find_a_package_by_its_name_and_name_an_affected_image_by_its_tag() {
    let server = start(&[]).await;
    let digest = server.client().push_image("team/app", "1.4", "app").await;
    StandIn::start(&server).await.scan(&[digest]).await;
    let browser = Browser::new(server.client());
    for wanted in [CVE, "log4j-core"] {
        assert_has(&browser.read(&format!("/-/security?q={wanted}")).await, &["href=\"/team/app:1.4?tab=security"]);
    }
    assert_has(&browser.read("/-/security?q=log4j").await, &[">log4j-core</a>"]);
    assert_has(&browser.read(&format!("/team/app@{digest}")).await, &["<h1 class=\"name\">team/app:1.4 "]);
    assert_has(&browser.read("/team/app:1.4?tab=packages").await, &["log4j-core", "found by its scan"]);
    assert_has(&browser.read("/").await, &["1 critical", "href=\"/team/app:1.4?tab=security"]);
}

#[tokio::test]
async fn no_page_calls_an_image_clean_in_which_no_package_was_found() {
    let server = start(&[]).await;
    server.client().push_image("team/app", "1", "random bytes").await;
    let empty = |_: &str| {
        let metadata = json!({ "properties": [{ "name": "roadstead:AllLayersRead", "value": "true" }] });
        let document = json!({ "bomFormat": "CycloneDX", "metadata": metadata, "components": [] });
        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        gzip.write_all(document.to_string().as_bytes()).unwrap();
        gzip.finish().unwrap()
    };
    StandIn(robot(&server, "scanner", "--scanner")).scan_as(empty, |_| false, json!([])).await;
    for path in ["/", "/team/app", "/team/app:1", "/team/app:1?tab=security"] {
        let page = Browser::new(server.client()).read(path).await;
        assert!(page.contains("no packages found") && !page.contains("no findings"), "{path}: {page}");
    }
}

#[tokio::test]
async fn the_audit_page_says_that_a_gate_was_saved() {
    let team = Team::start().await;
    let spec = json!({ "repositories": ["prod/**"], "mode": "Report", "vulnerabilities": { "severity": "critical" } });
    assert!(api(&team.root, "PUT", "gates/prod", &spec).await.status.is_success());
    let browser = Browser::new(&team.registry);
    browser.log_in("root", crate::access::ROOT).await;
    assert_has(&browser.read("/-/audit").await, &["Gate saved"]);
}

#[tokio::test]
async fn affected_begins_with_what_runs_and_has_only_what_the_caller_can_pull() {
    let (team, scanner) = team().await;
    let mut digests = Vec::new();
    for repository in ["team/idle", "team/running", "team/secret/db", "bank/app"] {
        digests.push(team.root.push_image(repository, "1", repository).await);
    }
    team.root.push_image("team/clean", "1", "clean").await;
    scanner.scan(&digests).await;
    team.root.push_image("bank/new", "1", "unscanned").await;
    let used = |name| json!({ "image": format!("registry.test/{name}:1"), "workloads": ["shop/Deployment/cart"] });
    let uses = json!({ "images": [used("team/running"), used("team/secret/db"), used("bank/new"), used("not/here")] });
    assert!(api(&team.root, "PUT", "clusters/main/uses", &uses).await.status.is_success());

    let advisory = format!("advisory={}", CVE.to_lowercase());
    assert_eq!(affected(&team.root, &advisory).await.len(), 4);
    assert_eq!(affected(&team.bob, &advisory).await, ["team/running", "team/idle"]);
    assert_eq!(affected(&team.bob, "package=log4j-core&running=true").await, ["team/running"]);
    assert_eq!(affected(&team.carol, "package=log4j-core").await, [""; 0]);
    for path in [&format!("affected?{advisory}"), "running-findings", "scans", "events?security=true"] {
        let text = String::from_utf8(team.bob.get(&format!("/api/v1/{path}")).await.expect(200).body).unwrap();
        assert!(
            ["secret", "bank", digests[2].hex().as_ref()].iter().all(|word| !text.contains(word)),
            "{path}: {text}"
        );
    }
    for (client, unscanned) in [(&team.root, 1), (&team.bob, 0)] {
        assert_eq!(client.get("/api/v1/scans").await.json()["coverage"]["runningUnscanned"], unscanned);
    }
    assert_eq!(team.root.get("/api/v1/scans").await.json()["coverage"]["runningElsewhere"], 1);
    for path in ["vulnerabilities", "scans/sbom", "signers", "gate-checks"] {
        team.bob.get(&format!("/api/v1/{path}?repository=team/idle&tag=1")).await.expect(200);
        assert!(
            team.bob.get(&format!("/api/v1/{path}?repository=team/secret/db&tag=1")).await.status.is_client_error(),
            "{path}"
        );
    }
}

#[tokio::test]
async fn pages_of_affected_images_have_each_once() {
    let (team, scanner) = team().await;
    let mut digests = Vec::new();
    for number in 0..7 {
        digests.push(team.root.push_image(&format!("team/{number}"), "1", &(number / 2).to_string()).await);
    }
    scanner.scan(&digests).await;
    api(
        &team.root,
        "PUT",
        "clusters/main/uses",
        &json!({ "images": [{ "image": "team/2:1" }, { "image": "team/6:1" }] }),
    )
    .await;
    let (mut all, mut last) = (Vec::new(), Some(String::new()));
    while let Some(after) = last {
        let page = team.root.get(&format!("/api/v1/affected?advisory={CVE}&n=2{after}")).await.expect(200).json();
        all.extend(page["images"].as_array().unwrap().iter().map(|image| image["repository"].to_string()));
        last = page["next"].as_str().map(|next| format!("&last={next}"));
    }
    all.sort();
    assert_eq!(all, (0..7).map(|number| format!("\"team/{number}\"")).collect::<Vec<_>>());
}

#[tokio::test]
async fn a_platform_has_the_tags_the_uses_and_the_exceptions_of_all_image_indexes_above_it() {
    let server = start(&[]).await;
    let (client, scanner) = (server.client(), StandIn::start(&server).await);
    let (inner, [_, arm]) = push_platforms(client, "shop/app").await;
    let outer = json!({ "schemaVersion": 2, "mediaType": OCI_INDEX, "manifests": [descriptor_of(&inner)] });
    client.put_manifest("shop/app", "outer", &outer).await.expect(201);
    client.push_image("shop/copy", "alone", "arm64").await;
    scanner.scan(&[arm]).await;
    let uses =
        json!({ "images": [{ "image": "registry.test/shop/app:outer", "workloads": ["shop/Deployment/cart"] }] });
    assert!(
        api(&robot(&server, "reporter", "--allow **=pull"), "PUT", "clusters/main/uses", &uses)
            .await
            .status
            .is_success()
    );
    let except = format!(
        "exception add {CVE} --repository shop/app --digest {} --reason unused --expires 1d",
        digest_of(&outer)
    );
    cli(&server, &except, "").unwrap();

    let found = client.get(&format!("/api/v1/affected?advisory={CVE}")).await.expect(200).json();
    let [app, copy] = found["images"].as_array().unwrap().as_slice() else { panic!("{found}") };
    assert_eq!(app["indexes"], json!([digest_of(&inner), digest_of(&outer)]));
    assert_eq!([&app["tags"], &copy["tags"]], [&json!(["multi", "outer"]), &json!(["alone"])]);
    for (image, is_above) in [(app, true), (copy, false)] {
        let shown =
            cli(&server, &format!("vulnerabilities {}@{arm}", image["repository"].as_str().unwrap()), "").unwrap();
        let facts = [
            image["uses"][0]["image"] == "shop/app:outer",
            image.to_string().contains("cve-2099-1-"),
            shown.contains("cve-2099-1-"),
        ];
        assert_eq!(facts, [is_above; 3], "{image} {shown}");
    }
}

#[tokio::test]
async fn a_list_of_workloads_that_is_cut_says_so() {
    let server = start(&[]).await;
    let (client, scanner) = (server.client(), StandIn::start(&server).await);
    let (manifest, mut images) = (client.image("shop/app", "one").await, Vec::new());
    for tag in 0..101 {
        client.put_manifest("shop/app", &tag.to_string(), &manifest).await.expect(201);
        images.push(json!({ "image": format!("shop/app:{tag}"), "workloads": [format!("shop/Job/{tag}")] }));
    }
    scanner.scan(&[digest_of(&manifest)]).await;
    let reporter = robot(&server, "reporter", "--allow **=pull");
    for (count, is_cut) in [(100, false), (101, true)] {
        assert!(
            api(&reporter, "PUT", "clusters/main/uses", &json!({ "images": images[..count] }))
                .await
                .status
                .is_success()
        );
        let page = Browser::new(client).read(&format!("/-/security?q={CVE}")).await;
        for text in [cli(&server, &format!("affected {CVE} --running"), "").unwrap(), page] {
            assert_eq!(text.contains("list is incomplete"), is_cut, "{text}");
        }
    }
    let other = client.push_image("shop/app", "other", "other").await;
    let found = |digests: &[Digest]| json!({ "advisory": CVE, "severity": "high", "package": "a", "repository": "shop/app", "digests": digests });
    scanner.scan_and_announce(&[], json!([found(&[other]), found(&[other, digest_of(&manifest)])])).await;
    let events = cli(&server, "events --security", "").unwrap();
    let lines = events.lines().filter(|line| line.contains(CVE));
    let mut facts: Vec<_> =
        lines.map(|line| ["and other images", "not all workloads"].map(|words| line.contains(words))).collect();
    facts.sort_unstable();
    assert_eq!(facts, [[false; 2], [true; 2]], "{events}");
}

#[tokio::test]
async fn a_check_moves_an_image_to_the_front_of_the_queue_and_its_page_does_not() {
    let server = start(&[]).await;
    let (client, scanner) = (server.client(), StandIn::start(&server).await);
    let mut digests = Vec::new();
    for tag in ["viewed", "checked"] {
        digests.push(client.push_image("prod/app", tag, tag).await.to_string());
    }
    gate(&server, CRITICAL);
    assert_has(&Browser::new(client).read("/prod/app:viewed").await, &["scan is under way"]);
    cli(&server, "check prod/app:checked", "").unwrap_err();
    assert_eq!(scanner.claim().await.unwrap().1, digests[1]);
}

#[tokio::test]
async fn a_damaged_inventory_answers_nothing_until_it_is_built_again_and_a_store_that_is_down_discards_nothing() {
    let (team, scanner) = team().await;
    let bad = team.root.push_image("team/app", "1", "bad").await;
    scanner.scan(&[bad]).await;
    let path = format!("/api/v1/affected?advisory={CVE}");
    team.registry.store.0.down.store(true, Ordering::SeqCst);
    assert_has(&team.root.get(&path).await.expect(503).json().to_string(), &["try again"]);
    team.registry.store.0.down.store(false, Ordering::SeqCst);
    assert_eq!(affected(&team.root, &format!("advisory={CVE}")).await, ["team/app"]);
    scanner.scan(&[bad]).await;
    team.registry.store.damage(3);
    for path in [&path, "/api/v1/vulnerabilities?repository=team/app&tag=1"] {
        assert_has(&team.root.get(path).await.expect(503).json().to_string(), &["built again"]);
    }
    scanner.scan(&[bad]).await;
    assert_eq!(affected(&team.root, &format!("advisory={CVE}")).await, ["team/app"]);
}

#[tokio::test]
async fn a_malformed_sbom_or_a_late_one_leaves_no_object_and_no_clean_image() {
    let (team, scanner) = team().await;
    team.root.push_image("team/app", "1", "new").await;
    let ((path, digest), objects) = (scanner.claim().await.unwrap(), team.registry.store.count());
    let read = |bytes: &[u8]| json!({ "read": { "sbom": { "base64": STANDARD.encode(bytes) }, "engine": "test" } });
    let sbom = StandIn::sbom(&digest);
    for malformed in [b"".as_slice(), b"{\"bomFormat\":\"CycloneDX\"}", &sbom[..sbom.len() / 2]] {
        scanner.post(&path, read(malformed)).await.expect(400);
    }
    scanner.post(&format!("results?digest={digest}&lease=1"), read(&sbom)).await.expect(409);
    assert_eq!(team.registry.store.count(), objects);
    scanner.post(&path, json!({ "unsupported": { "reason": "Plan 9" } })).await;
    let found = team.bob.get("/api/v1/vulnerabilities?repository=team/app&tag=1").await.json()["platforms"][0].take();
    assert_eq!(
        [&found["state"], &found["reason"], &found["findings"]],
        [&json!("unsupported"), &json!("Plan 9"), &Value::Null]
    );
}

#[test]
fn serve_with_scans_and_without_trivy_says_how_to_get_it() {
    let data = tempfile::tempdir().unwrap();
    let arguments = [
        "serve",
        "--scan",
        "--listen",
        "127.0.0.1:0",
        "--admin-listen",
        "127.0.0.1:0",
        "--data",
        data.path().to_str().unwrap(),
    ];
    let output = crate::support::cli::run(&arguments, b"", &[("PATH", "/nonexistent")]);
    assert_ne!(output.code, Some(0));
    assert_has(&output.text, &["trivy", "https://trivy.dev"]);
}

#[tokio::test]
async fn only_callers_who_may_push_to_a_repository_see_the_names_of_its_workloads() {
    let (team, scanner) = team().await;
    let mut digests = Vec::new();
    let mut used = Vec::new();
    let mut found = Vec::new();
    for (repository, workload) in [("team/app", "own/Deployment/cart"), ("read/app", "merger/Deployment/room")] {
        let digest = team.root.push_image(repository, "1", repository).await;
        digests.push(digest);
        used.push(json!({ "image": format!("{repository}:1"), "workloads": [workload] }));
        found.push(
            json!({ "advisory": CVE, "severity": "high", "package": "a", "repository": repository, "digests": [digest] }),
        );
    }
    api(&team.root, "PUT", "clusters/main/uses", &json!({ "images": used })).await.expect(204);
    scanner.scan_and_announce(&digests, json!(found)).await;

    let advisory = format!("affected?advisory={CVE}");
    for paths in
        [&["uses?repository=team/app", "uses?repository=read/app"][..], &[&advisory], &["events?security=true"]]
    {
        for (client, sees_all) in [(&team.root, true), (&team.bob, false)] {
            let mut text = String::new();
            for path in paths {
                text += &client.get(&format!("/api/v1/{path}")).await.expect(200).json().to_string();
            }
            assert!(text.contains("own/Deployment") && text.contains("read/app"), "{text}");
            assert_eq!(text.contains("merger"), sees_all, "{text}");
        }
    }
}

#[tokio::test]
async fn a_copy_of_an_image_shows_only_the_workloads_that_name_its_repository() {
    let (team, scanner) = team().await;
    let digest = team.bob.push_image("team/copy", "1", "a public image").await;
    let used = json!([
        { "image": "docker.io/library/public:1", "workloads": ["merger/Deployment/room"] },
        { "image": format!("docker.io/library/public@{digest}"), "workloads": ["merger/Job/pinned"] },
        { "image": "registry.test/team/copy:moved", "workloads": ["own/Deployment/cart"] },
        { "image": format!("registry.test/team/copy:1@{digest}"), "workloads": ["own/Job/pinned"] },
        { "image": digest, "workloads": ["merger/Deployment/room", "own/Deployment/cart"] },
    ]);
    api(&team.root, "PUT", "clusters/main/uses", &json!({ "images": used })).await.expect(204);
    let found = json!([{ "advisory": CVE, "severity": "high", "package": "a", "repository": "team/copy", "digests": [digest] }]);
    scanner.scan_and_announce(&[digest], found).await;

    let advisory = format!("affected?advisory={CVE}");
    for path in ["uses?repository=team/copy", &advisory, "events?security=true"] {
        let text = team.bob.get(&format!("/api/v1/{path}")).await.expect(200).json().to_string();
        assert!(text.contains("own/Deployment") && text.contains("own/Job") && !text.contains("merger"), "{text}");
    }
    for path in ["uses?repository=team/copy", &advisory] {
        let text = team.root.get(&format!("/api/v1/{path}")).await.expect(200).json().to_string();
        assert!(text.contains("merger/Deployment") && text.contains("merger/Job"), "{text}");
    }
}
