//! What a gate says about findings, scans and exceptions.

#![allow(clippy::unwrap_used)]

use roadstead_config::input::document;
use roadstead_types::assessment::{Assessment, Completeness};
use roadstead_types::finding::Severity;

use super::*;
use roadstead_protocol::scan::ScanState;

const NOW: Time = Time(1_767_225_600_000);
const DAY: u64 = 86_400_000;

fn finding(advisory: &str, severity: Severity, has_fix: bool) -> Finding {
    let (package, version, fixed) = ("log4j-core".into(), "2.14.1".into(), has_fix.then(|| "2.17.1".into()));
    Finding { advisory: advisory.into(), aliases: Vec::new(), severity, package, version, fixed, title: String::new() }
}

fn platform(state: ScanState, findings: Option<Vec<Finding>>) -> (PlatformScan, Option<Vec<Finding>>) {
    let reason = (state == ScanState::Unsupported).then(|| "Plan 9".into());
    let (digest, is_stored, can_be_prioritized) = (Digest::of(b"platform"), true, false);
    (
        PlatformScan {
            digest,
            platform: None,
            is_stored,
            state,
            reason,
            read: None,
            counts: None,
            assessment: None,
            can_be_prioritized,
        },
        findings,
    )
}

fn scanned(findings: Vec<Finding>) -> Vec<(PlatformScan, Option<Vec<Finding>>)> {
    vec![platform(ScanState::Scanned, Some(findings))]
}

/// Evaluates an image of `prod/app` with a database of this age.
fn result(
    rule: &str,
    platforms: Vec<(PlatformScan, Option<Vec<Finding>>)>,
    age: u64,
    exception: Option<&str>,
) -> GateResult {
    let spec = document::read(&format!("{{repositories: ['**'], vulnerabilities: {{{rule}}}}}")).unwrap();
    let (repository, mut exceptions) = (&"prod/app".parse().unwrap(), Exceptions::default());
    if let Some(fields) = exception {
        exceptions.add("e".into(), document::read(&format!("{{reason: r, {fields}}}")).unwrap()).unwrap();
    }
    let facts =
        Facts { repository, digests: vec![Digest::of(b"index")], platforms, database: Some(NOW.before(age)), now: NOW };
    evaluate(&CompiledGate::new("prod".into(), spec).unwrap(), &facts, None, &exceptions)
}

#[test]
fn findings_count_from_the_severity_on_and_by_default_also_without_a_fix() {
    let findings = [("A", Severity::Medium, true), ("B", Severity::High, true), ("C", Severity::Critical, false)];
    for (rule, expected) in [
        ("severity: critical", "C"),
        ("severity: high, fixable: true", "B"),
        ("severity: medium, fixable: false", "CBA"),
    ] {
        let found = scanned(findings.map(|(name, severity, has_fix)| finding(name, severity, has_fix)).into());
        assert_eq!(result(rule, found, 0, None).reasons.iter().map(|it| &it[..1]).collect::<String>(), expected);
    }
}

#[test]
fn an_image_without_a_current_result_passes_only_where_that_is_allowed_and_waits_only_for_a_scan_under_way() {
    for (platform, age, is_waiting) in [
        (platform(ScanState::Queued, None), 0, true),
        (platform(ScanState::Unsupported, None), 0, false),
        (platform(ScanState::Scanned, Some(Vec::new())), 7 * DAY + 1, false),
    ] {
        let refused = result("severity: low", vec![platform.clone()], age, None);
        assert!(refused.reasons[0].starts_with("not scanned") && refused.waiting == is_waiting, "{refused:?}");
        assert!(result("severity: low, unscanned: Allow", vec![platform], age, None).reasons.is_empty());
    }
    let mixed = [scanned(vec![finding("A", Severity::Low, true)]), vec![platform(ScanState::Queued, None)]].concat();
    assert!(!result("severity: low", mixed, 0, None).waiting);
    assert!(result("severity: low", Vec::new(), 30 * DAY, None).reasons.is_empty(), "a chart needs no scan");
}

#[test]
fn an_incomplete_result_counts_as_unscanned_and_its_findings_count_too() {
    use Completeness::{EndOfLife, NoPackages, Partial};
    let passes = |completeness, findings, rule: &str| {
        let mut platforms = scanned(findings);
        platforms[0].0.assessment = Some(Assessment::new(completeness, "why"));
        result(&format!("severity: low, {rule}"), platforms, 0, None).reasons.is_empty()
    };
    for (rule, expected) in [
        ("", [true, false, false]),
        ("noPackages: Allow", [true, true, false]),
        ("unscanned: Allow", [true, true, true]),
        ("unscanned: Allow, noPackages: Refuse", [true, false, true]),
    ] {
        assert_eq!([EndOfLife, NoPackages, Partial].map(|it| passes(it, Vec::new(), rule)), expected, "{rule}");
        assert!([NoPackages, Partial].into_iter().all(|it| !passes(it, vec![finding("A", Severity::Low, true)], rule)));
    }
}

#[test]
fn an_exception_covers_only_its_scope_and_only_until_it_expires() {
    let [index, own, other] = [b"index".as_slice(), b"platform", b"other"].map(Digest::of);
    let valid = "repositories: ['prod/**'], expires: 2026-01-02";
    for (fields, is_covered) in [
        (format!("advisory: cve-1, {valid}"), true),
        (format!("advisory: GHSA-1, aliases: [CVE-1], {valid}"), true),
        (format!("advisory: CVE-1, package: log4j-core, version: 2.14.1, digest: '{own}', {valid}"), true),
        (format!("gate: prod, digest: '{index}', {valid}"), true),
        (format!("advisory: CVE-11, {valid}"), false),
        (format!("advisory: CVE-1, package: log4j-api, {valid}"), false),
        (format!("advisory: CVE-1, package: log4j-core, version: 2.15.0, {valid}"), false),
        (format!("advisory: CVE-1, digest: '{other}', {valid}"), false),
        (format!("gate: other, digest: '{index}', {valid}"), false),
        (format!("gate: prod, digest: '{own}', {valid}"), false),
        ("advisory: CVE-1, repositories: ['prod/web'], expires: 2026-01-02".into(), false),
        ("advisory: CVE-1, repositories: ['prod/**'], expires: 2026-01-01".into(), false),
    ] {
        let evaluated = result("severity: low", scanned(vec![finding("CVE-1", Severity::Low, true)]), 0, Some(&fields));
        assert_eq!([evaluated.reasons.is_empty(), evaluated.exceptions == ["e"]], [is_covered; 2], "{fields}");
    }
}

#[test]
fn a_refusal_is_one_line_with_three_reasons_whatever_an_image_names_its_packages() {
    let package = format!("a\r\nWarning: {}", "x".repeat(900));
    let hostile = |at: u32| Finding { package: package.clone(), ..finding(&at.to_string(), Severity::Low, true) };
    let line = one_line(&result("severity: low", scanned((0..150).map(hostile).collect()), 0, None));
    assert!(line.ends_with("; and 147 more") && line.len() < 600 && !line.contains(char::is_control), "{line}");
}
