//! Tests that the problems of scanners are named, and never make a registry that serves look unready.

use super::*;
use crate::registry::scanning::ScannersApplied;

/// A registry that serves, with one scanner.
fn serving(scanner: Pod, available: i64, conditions: &Value) -> Observed {
    let mut observed = observed(&[pod(Component::All, None)], &workload("StatefulSet", 1, &json!([])));
    let deployment = serde_json::from_value(workload("Deployment", available, conditions)).unwrap();
    observed.scanners.objects.insert((Kind::named("Deployment").unwrap(), "r-scanner".into()), deployment);
    observed.scanners.pods.push(scanner);
    observed
}

fn applied(database: Option<&str>, warnings: &[&str]) -> ScannersApplied {
    let coverage = json!({
        "database": database, "unscanned": 0, "partial": false, "running": 0, "runningUnscanned": 0, "runningElsewhere": 0,
    });
    let scans = json!({
        "enabled": true, "images": {}, "coverage": coverage, "warnings": warnings, "needsConfirmation": false, "problems": [],
    });
    ScannersApplied { is_changed: false, scans: serde_json::from_value(scans).unwrap() }
}

#[test]
fn scanners_affect_healthy_only_by_their_spec_and_never_affect_ready() {
    let scanner = |waits, available| serving(pod(Component::Scanner, waits), available, &json!([]));
    let quota = json!([{ "type": "ReplicaFailure", "status": "True", "message": "exceeded quota: cpu=1" }]);
    let rejected = serving(pod(Component::Scanner, None), 0, &quota);
    let (fine, old) = (|| Ok(applied(Some("today"), &[])), ReconcileError::new("FeatureLevelTooLow", "raise it"));
    for (mirror, observed, scanners, expected, advice, is_healthy) in [
        ("ghcr.io", scanner(None, 1), fine(), "True ScannersRun", "the database of today", true),
        ("quay.io", scanner(None, 1), fine(), "True ScannersRun", "the database of today", true),
        ("ghcr.io", scanner(None, 1), Ok(applied(None, &[])), "Unknown NoDatabase", "logs deployment/r-scanner", true),
        (
            "ghcr.io",
            scanner(None, 1),
            Ok(applied(Some("May"), &["it is old"])),
            "False NeedsAttention",
            "it is old",
            true,
        ),
        ("quay.io", scanner(None, 1), Ok(applied(None, &[])), "False MirrorMissing", "spec.mirrors", false),
        ("ghcr.io", scanner(None, 0), fine(), "Unknown ScannersStarting", "starting", false),
        ("ghcr.io", scanner(Some("ErrImagePull"), 0), fine(), "False ScannersFail", "spec.scanning.imagePull", false),
        ("ghcr.io", rejected, fine(), "False FailedCreate", "lower spec.scanning.resources", false),
        ("ghcr.io", scanner(None, 0), Err(old), "False FeatureLevelTooLow", "raise it", false),
    ] {
        let registry = registry(&json!({ "scanning": { "image": "trivy" }, "mirrors": [{ "name": mirror }] }));
        let found = Findings { scanners: Some(scanners), ..Findings::default() };
        let of = |kind| condition(&registry, &observed, &found, kind);
        assert_eq!([of("Scanning"), of("Ready"), of("Degraded")], [expected, "True Serving", "False Fine"]);
        assert_eq!(of("Healthy").starts_with("True"), is_healthy, "{expected}");
        let message = scanning::condition(&registry, &observed, &found).unwrap().message;
        assert!(message.contains(advice), "{message}");
    }
}

#[test]
fn a_registry_without_scanners_has_no_condition_for_them() {
    assert!(scanning::condition(&registry(&json!({})), &Observed::default(), &Findings::default()).is_none());
}
