//! What is read from an SBOM, and what is refused.

#![allow(clippy::unwrap_used, reason = "a test")]

use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};

use super::*;

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn read(components: &[Value]) -> Result<Vec<Package>, SbomError> {
    packages(&gzip(json!({"bomFormat": "CycloneDX", "components": components}).to_string().as_bytes()))
}

fn system(family: &str, release: &str) -> Value {
    json!({"type": "operating-system", "name": family, "version": release})
}

fn library(name: &str, version: &str, purl: &str, properties: &[(&str, &str)]) -> Value {
    let property = |(name, value): &(&str, &str)| json!({"name": if name.contains(':') { (*name).into() } else { format!("{TRIVY}{name}") }, "value": value});
    let properties: Value = properties.iter().map(property).collect();
    json!({"type": "library", "name": name, "version": version, "purl": purl, "properties": properties})
}

#[test]
fn names_are_those_of_their_ecosystem() {
    let mut jar = library("core", "2.0", "pkg:maven/org.example/core@2.0", &[("PkgType", "jar")]);
    jar["group"] = "org.example".into();
    let mut npm = library("tool", "1.0", "pkg:npm/%40a/tool@1.0", &[("PkgType", "node-pkg"), ("PkgID", "@a/Tool@1.0")]);
    npm["group"] = "@a".into();
    let packages = read(&[jar.clone(), npm, jar]).unwrap();
    let shown: Vec<_> = packages.iter().map(|it| (it.name(), it.version(), it.kind())).collect();
    assert_eq!(shown, [("@a/Tool", "1.0", "npm"), ("org.example:core", "2.0", "jar")]);
}

#[test]
fn everything_that_decides_findings_is_part_of_the_identity() {
    let bash = |release, purl, more: &[_]| {
        let bash = library("bash", "5-1", purl, &[more, &[("PkgType", "redhat"), ("SrcName", "bash")]].concat());
        read(&[system("redhat", release), bash]).unwrap()
    };
    let purl = "pkg:rpm/redhat/bash@5-1?arch=x86_64";
    let plain = bash("9", purl, &[]);
    assert_eq!(plain, bash("9", purl, &[("LayerDigest", "sha256:1"), ("FilePath", "a")]));
    assert_ne!(plain, bash("8", purl, &[]));
    assert_ne!(plain, bash("9", "pkg:rpm/redhat/bash@5-1?arch=aarch64", &[]));
    let names = ["SrcName", "SrcEpoch", "SrcVersion", "SrcRelease", "Modularitylabel", "ContentSet", "NVR", "Arch"];
    for name in names.into_iter().chain([THIRD_PARTY]) {
        assert_ne!(plain, bash("9", purl, &[(name, "1")]), "{name}");
    }
}

#[test]
fn one_package_selects_the_matcher_of_all() {
    let matcher = |family, name, version| {
        let [first, other] = [("a", "1"), (name, version)].map(|it| library(it.0, it.1, "", &[("PkgType", family)]));
        read(&[system(family, "1"), first, other]).unwrap()[0].group().system.as_ref().unwrap().matcher
    };
    assert_eq!(matcher("debian", "b", "1.root.io.1"), Matcher::RootIo);
    assert_eq!(matcher("alpine", "seal-b", "1-r20072"), Matcher::RootIo);
    assert_eq!(matcher("alpine", "b", "1-r2007"), Matcher::Standard);
    assert_eq!(matcher("redhat", "b", "1.root.io.1"), Matcher::Standard);
    assert_eq!(matcher("redhat", "seal-b", "1"), Matcher::Seal);
}

#[test]
fn an_sbom_that_would_look_cleaner_than_it_is_is_refused() {
    let foreign = library("lodash", "1", "pkg:npm/lodash@1", &[]);
    let orphan = library("bash", "1", "pkg:deb/debian/bash@1", &[("PkgType", "debian")]);
    for components in [&[foreign][..], &[orphan], &[system("debian", "12"), system("alpine", "3")]] {
        assert!(matches!(read(components), Err(SbomError::Content(_))));
    }
    assert!(matches!(packages(&gzip(br#"{"bomFormat": "other"}"#)), Err(SbomError::Content(_))));
    let whole = gzip(br#"{"bomFormat": "CycloneDX"}"#);
    assert!(matches!(packages(&whole[..whole.len() - 1]), Err(SbomError::Gzip(_))));
}

#[test]
fn an_sbom_beyond_a_limit_is_refused() {
    assert!(decompress_up_to(&gzip(&[0; 100]), 100).is_ok());
    assert!(matches!(decompress_up_to(&gzip(&[0; 101]), 100), Err(SbomError::TooLarge)));
    let many = vec![json!({"type": "library", "name": "a"}); MAX_PACKAGES + 1];
    let many = json!({"bomFormat": "CycloneDX", "components": many}).to_string();
    assert!(matches!(Document::parse(many.as_bytes()), Err(SbomError::TooManyPackages)));
    let long = library(&"a".repeat(MAX_TEXT_BYTES + 1), "1", "", &[("PkgType", "jar")]);
    assert!(matches!(read(&[long]), Err(SbomError::TooLong)));
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn junk_never_panics(bytes: Vec<u8>, texts in prop::array::uniform5("(pkg:|seal-|é|/|@|\\?|arch=|-r1|[0-9]){0,6}")) {
        prop_assert!(packages(&bytes).is_err() && packages(&gzip(&bytes)).is_err());
        let [name, version, purl, id, epoch] = &texts;
        let properties = [("PkgType", "alpine"), ("PkgID", id), ("SrcName", id), ("SrcEpoch", epoch)];
        let _ = read(&[system("alpine", version), library(name, version, purl, &properties)]);
    }
}
