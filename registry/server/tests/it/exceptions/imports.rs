//! `roadstead exception import`, and what its exceptions cover.

use super::*;
use crate::access::api;
use crate::web::Browser;

const APP: &str = "pkg:oci/app?repository_url=registry.test/prod/app";

fn within(program: &str) -> Value {
    statement(
        "fixed",
        json!({ "@id": format!("pkg:golang/example.org/{program}"), "subcomponents": [{ "@id": LIBRARY }] }),
    )
}

/// Whether `vulnerabilities`, `affected`, the list of what runs and the page show the finding in `build/app` as excepted.
async fn shown_as_excepted(server: &Server) -> [bool; 4] {
    let get = async |path: &str| server.client().get(&format!("/api/v1/{path}")).await.expect(200).json();
    [
        get("vulnerabilities?repository=build/app&tag=1").await["platforms"][0]["findings"][0]["exception"].is_string(),
        get(&format!("affected?advisory={CVE}")).await["images"][0]["packages"][0]["exception"].is_string(),
        get("running-findings").await["advisories"][0]["excepted"] == true,
        Browser::new(server.client()).read("/build/app:1?tab=security").await.contains("exception cve-2099-1-"),
    ]
}

#[tokio::test]
async fn a_statement_about_a_program_covers_only_that_program_and_all_answers_agree() {
    let server = start(&["server", "tool"], "example.org/parser").await;
    let robot: Value =
        serde_json::from_str(&cli(&server, "robot create r --allow **=pull --json", "").unwrap()).unwrap();
    let (reporter, uses) = (
        server.client().as_user("r", robot["token"].as_str().unwrap()),
        json!({ "images": [{ "image": "build/app:1" }] }),
    );
    assert!(api(&reporter, "PUT", "clusters/main/uses", &uses).await.status.is_success());
    for (program, said, is_covered) in [
        ("other", "matches no finding", false),
        ("server", "covers only a part", false),
        ("tool", "1 exception made", true),
    ] {
        assert_has(&import(&server, "--repository **", &[within(program)]).unwrap(), &[said]);
        assert_eq!(is_admitted(&server), is_covered, "{program}");
        assert_eq!(shown_as_excepted(&server).await, [is_covered; 4], "{program}");
    }
}

#[tokio::test]
async fn a_statement_about_another_distribution_architecture_image_or_host_admits_nothing() {
    let server = start(&[], "openssl").await;
    for (options, product) in [
        ("--repository prod/**", "pkg:apk/alpine/openssl"),
        ("--repository prod/**", "pkg:deb/debian/openssl?os_distro=trixie&os_name=debian&os_version=13"),
        ("--repository prod/**", "pkg:deb/debian/openssl@3.0.1-1?arch=arm64"),
        ("--repository prod/**", "pkg:oci/web"),
        ("", "pkg:oci/app?repository_url=vendor.test/prod/app"),
    ] {
        assert_has(
            &import(&server, options, &[statement("fixed", product)]).unwrap(),
            &["1 exception made", "no finding"],
        );
        assert!(!is_admitted(&server), "{product}");
    }
    let own = "pkg:deb/debian/openssl@3.0.1-1?os_distro=bookworm&os_name=debian&os_version=12";
    import(
        &server,
        "--repository prod/**",
        &[statement("fixed", json!({ "@id": "pkg:oci/app", "subcomponents": [own] }))],
    )
    .unwrap();
    assert!(is_admitted(&server));
}

#[tokio::test]
async fn statements_that_cannot_be_kept_are_counted_and_a_later_affected_ends_an_exception() {
    let server = start(&[], "openssl").await;
    let tagged = statement("fixed", format!("{APP}&tag=1"));
    assert_has(
        &import(&server, "", std::slice::from_ref(&tagged)).unwrap_err(),
        &["1 statement skipped", "nothing was imported"],
    );
    let said = import(&server, "", &[tagged, statement("fixed", APP)]).unwrap();
    assert_has(&said, &["a tag of an image", "1 exception made; 1 statement skipped"]);

    let retraction = [statement("fixed", APP), statement("affected", APP)];
    assert_has(&import(&server, "--dry-run", &retraction).unwrap(), &["would be deleted: cve-2099-1-"]);
    assert!(is_admitted(&server));
    assert_has(&import(&server, "", &retraction).unwrap(), &["deleted: cve-2099-1-"]);
    assert!(!is_admitted(&server) && stored(&server) == 0);
}

#[tokio::test]
async fn a_document_past_the_limit_changes_nothing() {
    let server = Server::start().await;
    import(&server, "--repository prod/**", &[statement("fixed", "pkg:npm/old")]).unwrap();
    let mut large = statement("fixed", "");
    large["products"] = (0..10_001).map(|number| format!("pkg:npm/a@{number}")).collect();
    let refusal = import(&server, "--repository prod/**", &[large, statement("affected", "pkg:npm/old")]).unwrap_err();
    assert_has(&refusal, &["at most 10000", "nothing was imported"]);
    assert_eq!(stored(&server), 1);
}

#[tokio::test]
async fn an_sbom_that_cannot_be_read_is_an_error_and_is_read_only_for_an_exception_that_needs_it() {
    let team = crate::access::Team::start().await;
    let scanner = StandIn::of_team(&team).await;
    team.root.push_image("team/app", "1", "app").await;
    scanner.scan_as(|_| sbom(&[]), |_| true, json!([])).await;
    let put = async |path: &str, spec: Value| api(&team.root, "PUT", path, &spec).await.expect(200);
    put(
        "gates/prod",
        json!({ "repositories": ["prod/**"], "mode": "Enforce", "vulnerabilities": { "severity": "low" } }),
    )
    .await;
    let check = async || team.root.get("/api/v1/gate-checks?repository=team/app&tag=1&target=prod/app:1").await;
    assert_eq!(check().await.expect(200).json()["admitted"], false);
    let expires = roadstead_types::time::rfc3339(team.registry.index.time().after(3_600_000));
    let exception = |pattern| json!({ "advisory": CVE, "repositories": [pattern], "purl": OPENSSL, "reason": "r", "expires": expires });

    let set_down = |is_down| team.registry.store.0.down.store(is_down, std::sync::atomic::Ordering::SeqCst);
    set_down(true);
    put("exceptions/a", exception("bank/**")).await;
    assert_eq!(check().await.expect(200).json()["admitted"], false);
    put("exceptions/a", exception("prod/**")).await;
    assert_has(&check().await.expect(503).json().to_string(), &["could not read an SBOM"]);
    set_down(false);
    assert_eq!(check().await.expect(200).json()["admitted"], true);
    set_down(true);
    assert_eq!(check().await.expect(200).json()["admitted"], true, "what was read is remembered");
}
