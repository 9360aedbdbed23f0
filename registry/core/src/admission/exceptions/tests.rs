//! Which findings exceptions cover: by any ID of an advisory, and by the package URLs in an SBOM.

#![allow(clippy::unwrap_used)]

use std::io::Write;

use roadstead_config::input::document;
use roadstead_scanner::sbom::graph::Graph;
use roadstead_types::finding::Severity;
use roadstead_types::time::Time;
use serde_json::{Value, json};

use super::*;

fn finding(ids: &str) -> Finding {
    let mut aliases: Vec<_> = ids.split(' ').map(String::from).collect();
    let (advisory, package, version) = (aliases.remove(0), "example.org/lib".into(), "v1.0.0".into());
    Finding { advisory, aliases, severity: Severity::High, package, version, fixed: None, title: String::new() }
}

fn exceptions(all: &[&str]) -> Exceptions {
    let mut exceptions = Exceptions::default();
    for (number, fields) in all.iter().enumerate() {
        let spec = format!("{{repositories: ['prod/**'], reason: r, expires: 2030-01-01, {fields}}}");
        exceptions.add(number.to_string(), document::read(&spec).unwrap()).unwrap();
    }
    exceptions
}

fn is_covered(exceptions: &Exceptions, finding: &Finding) -> bool {
    let digests = [b"index".as_slice(), b"platform"].map(Digest::of);
    let scope = ExceptionScope { repository: &"prod/app".parse().unwrap(), digests: &digests, now: Time(0) };
    exceptions.of_finding(finding, scope).is_some()
}

#[test]
fn an_advisory_is_all_its_ids() {
    for (exception, ids, expected) in [
        ("advisory: ghsa-a", "CVE-1 GHSA-a", true),
        ("advisory: CVE-1", "GHSA-a CVE-1", true),
        ("advisory: GO-1, aliases: [GHSA-a]", "CVE-1 GHSA-a", true),
        ("advisory: GO-1, aliases: [CVE-1, GHSA-a]", "CVE-1", true),
        ("advisory: CVE-1, aliases: [GHSA-a]", "GHSA-a", true),
        ("advisory: GHSA-b", "CVE-1 GHSA-a", false),
        ("advisory: GHSA-a, package: other", "CVE-1 GHSA-a", false),
    ] {
        assert_eq!(is_covered(&exceptions(&[exception]), &finding(ids)), expected, "{exception} for {ids}");
    }
}

#[test]
fn an_exception_for_one_cve_of_a_vendors_advisory_leaves_the_others() {
    for (all, ids, expected) in [
        (&["advisory: CVE-1"][..], "SUSE-SU-1 CVE-1", true),
        (&["advisory: CVE-1"], "SUSE-SU-1 CVE-1 CVE-2", false),
        (&["advisory: CVE-1, aliases: [SUSE-SU-1]"], "SUSE-SU-1 CVE-1 CVE-2", false),
        (&["advisory: CVE-1", "advisory: CVE-2"], "SUSE-SU-1 CVE-1 CVE-2", true),
        (&["advisory: CVE-1", "advisory: CVE-2, package: other"], "SUSE-SU-1 CVE-1 CVE-2", false),
        (&["advisory: SUSE-SU-1"], "SUSE-SU-1 CVE-1 CVE-2", true),
        (&["advisory: CVE-1, aliases: [DSA-1]"], "CVE-2 DSA-1", false),
        (&["advisory: DSA-1"], "CVE-2 DSA-1", true),
    ] {
        assert_eq!(is_covered(&exceptions(all), &finding(ids)), expected, "{all:?} for {ids}");
    }
}

/// Each edge leads from a reference to one that it contains. A reference is the name of a Go module, and digits that tell its copies apart.
fn graph(edges: &[(&str, &str)]) -> Graph {
    let references: std::collections::BTreeSet<_> = edges.iter().map(|(_, child)| *child).collect();
    let component = |reference: &str| {
        let name = format!("example.org/{}", reference.trim_end_matches(char::is_numeric));
        let purl = format!("pkg:golang/{name}@v1.0.0");
        json!({ "bom-ref": reference, "type": "library", "name": name, "version": "v1.0.0", "purl": purl })
    };
    let components: Vec<Value> = references.into_iter().map(component).collect();
    let dependencies: Vec<_> =
        edges.iter().map(|(parent, child)| json!({ "ref": parent, "dependsOn": [child] })).collect();
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(json!({ "components": components, "dependencies": dependencies }).to_string().as_bytes()).unwrap();
    Graph::parse(&gzip.finish().unwrap()).unwrap()
}

#[test]
fn exceptions_with_package_urls_must_cover_each_copy_of_a_package_on_each_way_to_it() {
    let in_a = "advisory: CVE-1, program: 'pkg:golang/example.org/a', purl: 'pkg:golang/example.org/lib'";
    let in_b = &in_a.replace("org/a", "org/b");
    let one = [("image", "a"), ("a", "lib")].as_slice();
    let two = [("image", "a"), ("a", "lib1"), ("image", "b"), ("b", "lib2")].as_slice();
    for (all, edges, expected) in [
        (&[in_a][..], one, true),
        (&[in_b], one, false),
        (&[&in_a.replace("org/lib", "org/other")], one, false),
        (&[&in_a.replace("org/a", "org/a@v2.0.0")], one, false),
        (&["advisory: CVE-1, purl: 'pkg:golang/example.org/a'"], one, true),
        (&["advisory: CVE-1, purl: 'pkg:npm/example.org/lib'"], one, false),
        (&[in_a], two, false),
        (&[in_a, in_b], two, true),
        (&["advisory: CVE-1, purl: 'pkg:golang/example.org/lib'"], two, true),
        (&[in_a], &[("image", "a"), ("a", "lib"), ("image", "b"), ("b", "lib")], false),
        (&[in_a], &[("image", "a"), ("a", "lib"), ("image", "lib")], false),
        (&[in_a], &[("image", "a"), ("a", "c"), ("c", "lib"), ("lib", "c")], true),
        (&[in_a], &[("image", "a"), ("c", "lib"), ("lib", "c")], false),
        (&[in_a], &[("image", "a")], false),
    ] {
        let (mut exceptions, found) = (exceptions(all), finding("CVE-1"));
        assert!(!is_covered(&exceptions, &found), "nothing is covered without the SBOM");
        let lineage = Arc::new(Lineage::of(&graph(edges), &found.package, &found.version));
        exceptions.lineages.insert((Digest::of(b"platform"), found.package.clone(), found.version.clone()), lineage);
        assert_eq!(is_covered(&exceptions, &found), expected, "{all:?} for {edges:?}");
    }
}
