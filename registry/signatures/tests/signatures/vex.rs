//! OpenVEX documents: what becomes of their products, and what is refused.

use roadstead_signatures::vex::{self, MAX_STATEMENTS, PackageRef, Product, Statement, Vex, VexError};
use roadstead_types::digest::Digest;
use serde_json::{Value, json};

use crate::{image, other_image};

const APP: &str = "pkg:oci/app?repository_url=ghcr.io/acme/app";

pub fn document(statements: &[Value]) -> String {
    json!({"@context": "https://openvex.dev/ns/v0.2.0", "timestamp": "2026-01-02T00:00:00Z", "statements": statements})
        .to_string()
}

pub fn fixed(product: impl Into<Value>) -> Value {
    json!({"vulnerability": {"name": "CVE-2099-1"}, "status": "fixed", "products": [product.into()]})
}

fn affected(product: impl Into<Value>) -> Value {
    with(fixed(product), "status", "affected")
}

fn with(mut statement: Value, field: &str, value: impl Into<Value>) -> Value {
    statement[field] = value.into();
    statement
}

fn products(statements: &[Value]) -> Vec<Product> {
    vex::parse(&document(statements)).unwrap().statements.into_iter().flat_map(|s| s.products).collect()
}

fn product(repository: Option<&str>, digest: Option<Digest>, packages: &[(&str, Option<&str>)]) -> Product {
    let packages =
        packages.iter().map(|&(name, version)| PackageRef { name: name.into(), version: version.map(Into::into) });
    Product { repository: repository.map(Into::into), digest, packages: packages.collect() }
}

#[track_caller]
fn assert_refused(statement: Value, cause: &str) {
    let first = with(fixed(APP), "vulnerability", "CVE-2099-9");
    let message = vex::parse(&document(&[first, statement])).unwrap_err().to_string();
    assert!(message.starts_with("could not import statement 2: ") && message.contains(cause), "{message}");
}

#[test]
fn only_not_affected_and_fixed_are_imported() {
    let not_affected = json!({
        "vulnerability": {"@id": "https://example.com/2", "name": "CVE-2099-2", "aliases": ["CVE-2099-2", "GHSA-aaaa"]},
        "products": [{"@id": APP}],
        "status": "not_affected",
        "justification": "vulnerable_code_not_present",
        "impact_statement": "Built without\nthe parser.",
        "status_notes": "Checked with nm.",
    });
    let others = [affected("cpe:/a:acme:app"), with(fixed(APP), "status", "under_investigation")];
    let vex = vex::parse(&format!("\u{feff}{}", document(&[&[not_affected], &others[..]].concat())));
    let statement = Statement {
        advisory: "CVE-2099-2".into(),
        aliases: vec!["GHSA-aaaa".into()],
        reason: "not_affected: vulnerable_code_not_present: Built without the parser.".into(),
        products: vec![product(Some("acme/app"), None, &[])],
    };
    assert_eq!(vex, Ok(Vex { statements: vec![statement], ignored: 2 }));
}

#[test]
fn the_older_form_applies_its_subcomponents_to_every_product() {
    let statement = json!({
        "vulnerability": "CVE-2099-1",
        "status": "fixed",
        "products": [APP, "pkg:docker/acme/web"],
        "subcomponents": ["pkg:npm/lodash"],
    });
    let expected = ["acme/app", "acme/web"].map(|name| product(Some(name), None, &[("lodash", None)]));
    assert_eq!(products(&[statement]), expected);
}

#[test]
fn an_image_becomes_a_repository_without_host_and_a_digest() {
    let (digest, hex) = (image(), image().hex());
    for (written, repository, digest) in [
        (json!("pkg:oci/app?repository_url=localhost:5000%2Facme%2Fapp"), Some("acme/app"), None),
        (json!("pkg:oci/app?repository_url=https://ghcr.io/acme/"), Some("acme/app"), None),
        (json!("pkg:docker/acme/app?repository_url=gcr.io"), Some("acme/app"), None),
        (json!(format!("pkg:docker/ghcr.io/acme/app@{digest}")), Some("acme/app"), Some(digest)),
        (json!(format!("pkg:oci/app@sha256%3A{hex}?tag=v1")), None, Some(digest)),
        (json!({"@id": "https://acme.example/app", "identifiers": {"purl": APP}}), Some("acme/app"), None),
        (json!({"@id": APP, "hashes": {"sha-256": hex}}), Some("acme/app"), Some(digest)),
        (json!({"hashes": {"sha-256": hex}}), None, Some(digest)),
    ] {
        assert_eq!(products(&[fixed(written.clone())]), [product(repository, digest, &[])], "{written}");
    }
}

#[test]
fn a_package_is_named_as_trivy_prints_it() {
    for (purl, name, version) in [
        ("pkg:maven/org.acme/core@2.4?type=jar", "org.acme:core", Some("2.4")),
        ("pkg:npm/%40acme/ui@1.0.0", "@acme/ui", Some("1.0.0")),
        ("pkg:npm/@acme/ui", "@acme/ui", None),
        ("pkg:golang/golang.org/x/net@v0.1.0", "golang.org/x/net", Some("v0.1.0")),
        ("pkg:deb/debian/libstdc%2B%2B6@12.2%2Bdeb12u1?arch=all", "libstdc++6", Some("12.2+deb12u1")),
        ("pkg:rpm/redhat/openssl@3.0.7-1?epoch=1", "openssl", Some("1:3.0.7-1")),
        ("pkg:apk/alpine/musl", "musl", None),
        ("pkg:pypi/requests@2.0", "requests", Some("2.0")),
    ] {
        assert_eq!(products(&[fixed(purl)]), [product(None, None, &[(name, version)])]);
        let part = json!({"@id": APP, "subcomponents": [{"@id": purl}]});
        assert_eq!(products(&[fixed(part)]), [product(Some("acme/app"), None, &[(name, version)])]);
    }
}

#[test]
fn a_restriction_that_an_exception_cannot_express_is_refused() {
    for (product, cause) in [
        (json!(format!("{APP}&tag=v1")), "tag"),
        (json!("pkg:docker/acme/app@v1"), "tag"),
        (json!("pkg:oci/app@sha256:abc"), "full digest"),
        (json!("pkg:oci/app"), "ambiguous"),
        (json!("pkg:docker/acme/*"), "not a repository name"),
        (json!(format!("pkg:oci/app@{}?arch=arm64", image())), "arch=arm64"),
        (json!("pkg:deb/debian/curl@8?distro=debian-12"), "distro=debian-12"),
        (json!("pkg:golang/example.com/lib#parser"), "subpath"),
        (json!("pkg:generic/openssl"), "no package"),
        (json!("pkg:npm/lodash@"), "not a valid package URL"),
        (json!("ghcr.io/acme/app"), "not a package URL"),
        (json!({}), "not a package URL"),
        (json!({"identifiers": {"cpe22": "cpe:/a:acme:app"}}), "cpe:/a:acme:app"),
        (json!({"@id": APP, "identifiers": {"purl": "pkg:docker/acme/web"}}), "differ"),
        (json!({"@id": APP, "hashes": {"md5": "00"}}), "hashes"),
        (json!({"@id": format!("pkg:oci/app@{}", image()), "hashes": {"sha-256": other_image().hex()}}), "different"),
        (json!({"@id": "pkg:npm/lodash", "hashes": {"sha-256": image().hex()}}), "hashes"),
        (json!({"@id": "pkg:npm/app", "subcomponents": ["pkg:npm/lodash"]}), "dependencies"),
        (json!({"@id": APP, "subcomponents": ["lodash"]}), "not a package URL"),
        (json!({"@id": APP, "subcomponents": [APP]}), "cannot be limited"),
        (json!({"@id": APP, "subcomponent": ["pkg:npm/lodash"]}), "unknown field"),
    ] {
        assert_refused(fixed(product), cause);
    }
}

#[test]
fn an_incomplete_statement_is_refused() {
    let not_affected = with(fixed(APP), "status", "not_affected");
    assert_refused(with(not_affected.clone(), "impact_statement", " "), "without a reason");
    assert_refused(with(not_affected, "justification", "trust_me"), "trust_me");
    assert_refused(with(fixed(APP), "products", json!([])), "no product");
    assert_refused(with(fixed(APP), "products", Value::Null), "no product");
    assert_refused(with(fixed(APP), "status", "resolved"), "resolved");
    assert_refused(with(fixed(APP), "vulnerability", ""), "no vulnerability");
    assert_refused(with(fixed(APP), "timestamp", "yesterday"), "timestamp");
    assert_refused(with(fixed(APP), "subcomponent", json!(["pkg:npm/lodash"])), "subcomponent");
}

#[test]
fn the_latest_statement_wins_wherever_it_stands() {
    // The document's timestamp, which `fixed` inherits, is 00:00 UTC.
    let at = |time: &str| with(affected(APP), "timestamp", time);
    assert_eq!(products(&[at("2026-01-01T23:30:00-01:00"), fixed(APP)]), []);
    assert_eq!(products(&[fixed(APP), at("2026-01-02T00:30:00+01:00")]).len(), 1);
    assert_eq!(products(&[fixed(APP), affected(APP)]), []);
    assert_eq!(products(&[fixed(APP), affected(APP), fixed(APP)]).len(), 1);
    assert_eq!(products(&[fixed(APP), fixed(APP)]).len(), 1);
}

#[test]
fn a_later_statement_cancels_what_it_covers_and_nothing_else() {
    let by_alias = with(affected(APP), "vulnerability", json!({"name": "GHSA-aaaa", "aliases": ["cve-2099-1"]}));
    assert_eq!(products(&[fixed(APP), by_alias]), []);
    assert_eq!(products(&[fixed("pkg:npm/a@1"), affected("pkg:npm/a")]), []);
    assert_eq!(products(&[fixed("pkg:npm/a@1"), affected("pkg:npm/a@2")]).len(), 1);
    assert_eq!(products(&[fixed(APP), affected("pkg:docker/acme/web")]).len(), 1);
    assert_eq!(products(&[fixed(APP), with(affected(APP), "vulnerability", "CVE-2099-2")]).len(), 1);

    let parts = |purls: &[&str]| json!({"@id": APP, "subcomponents": purls});
    let left = products(&[fixed(parts(&["pkg:npm/a", "pkg:npm/b"])), affected(parts(&["pkg:npm/a"]))]);
    assert_eq!(left, [product(Some("acme/app"), None, &[("b", None)])]);
    assert_eq!(products(&[fixed(parts(&["pkg:npm/a"])), affected(parts(&["pkg:npm/a"]))]), []);
}

#[test]
fn a_statement_that_is_canceled_in_part_is_refused() {
    for narrower in [format!("pkg:oci/app@{}", image()), format!("{APP}&tag=v1"), "pkg:npm/a".into()] {
        let error = vex::parse(&document(&[fixed(APP), affected(narrower)])).unwrap_err();
        assert!(error.to_string().starts_with("could not import statement 1: the later statement 2"), "{error}");
    }
}

#[test]
fn other_formats_and_junk_are_refused() {
    assert_eq!(vex::parse(r#"{"document":{"csaf_version":"2.0"}}"#), Err(VexError::OtherFormat("CSAF")));
    assert_eq!(vex::parse(r#"{"bomFormat":"CycloneDX"}"#), Err(VexError::OtherFormat("CycloneDX")));
    for junk in
        ["", "[]", "null", "{}", "statements: []", r#"{"@context":"https://openvex.dev/ns"}"#, &"[".repeat(9999)]
    {
        assert!(matches!(vex::parse(junk), Err(VexError::Malformed(_))), "{junk}");
    }
}

#[test]
fn the_size_of_a_document_is_limited() {
    let mut statements: Vec<_> = (0..MAX_STATEMENTS).map(|n| fixed(format!("pkg:npm/a@{n}"))).collect();
    assert_eq!(products(&statements).len(), MAX_STATEMENTS);
    statements.push(fixed(APP));
    assert!(matches!(vex::parse(&document(&statements)), Err(VexError::TooLarge(_))));

    let square = with(with(fixed(APP), "products", vec![APP; 1000]), "subcomponents", vec!["pkg:npm/a"; 1000]);
    assert!(matches!(vex::parse(&document(&[square])), Err(VexError::TooLarge(_))));
}
