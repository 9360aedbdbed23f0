//! Mistakes in `spec.scanning`.

use super::*;

#[test]
fn a_mistake_in_scanning_names_its_field() {
    let check = |mut scanning: Value| {
        scanning["image"] = json!("trivy");
        problems(&registry(json!({ "scanning": scanning })), &[]).join("\n")
    };
    assert_eq!(check(json!({ "database": "tools/db", "interval": "2 hours", "diskSize": "20GB" })), "");
    for (scanning, expected) in [
        (json!({ "interval": "soon" }), "InvalidSettings: spec.scanning.interval"),
        (json!({ "interval": "0s" }), "InvalidSettings: spec.scanning.interval"),
        (json!({ "diskSize": "0" }), "InvalidSettings: spec.scanning.diskSize"),
        (json!({ "database": " " }), "InvalidSettings: spec.scanning: the name of a database is blank"),
        (json!({ "javaDatabase": "https://a/b" }), "InvalidSettings: spec.scanning: the Java database"),
        (json!({ "securityContext": { "runAsUser": 0 } }), "ForbiddenPods: spec.scanning: securityContext"),
    ] {
        let found = check(scanning);
        assert!(found.starts_with(expected), "{found}");
    }
}

#[test]
fn settings_cannot_run_trivy_in_the_pods_that_have_the_keys() {
    let found = problems(&registry(json!({ "settings": { "scanning.enabled": "true" } })), &[]);
    assert!(found[0].contains("scanning.enabled is set by the operator"), "{found:?}");
}
