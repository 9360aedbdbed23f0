//! Scans: the completeness of each result with its event, and the version of Trivy.

use super::super::{TIME, object, segment};
use super::script::{Script, image, repository_name};
use super::stored_snapshots;
use crate::state::query::Query;
use roadstead_protocol::command::{Command, ManifestPart, MountBlob, Outcome, PutManifest};
use roadstead_protocol::scan::queries::{GetScanStatus, GetScans};
use roadstead_protocol::scan::{Database, ImageCounts, InventoryChange, Reading, Rematched, ScanCommand, ScanState};
use roadstead_types::assessment::{Assessment, Completeness};
use roadstead_types::digest::Digest;
use roadstead_types::finding::{FindingCounts, Severity};
use roadstead_types::reference::Reference;
use roadstead_types::segment::SegmentLocation;

const REPOSITORY: &str = "scanned/app";

fn scan(command: ScanCommand) -> Command {
    Command::Scan(Box::new(command))
}

/// The entries of level 11 have taken this lease.
fn inventory(change: InventoryChange) -> Command {
    scan(ScanCommand::Inventory { lease: 2, change })
}

/// Longer than the index stores it.
fn engine() -> String {
    format!("0.70.0-{}", "f".repeat(64))
}

fn assessed(completeness: Completeness, reason: &str) -> Assessment {
    Assessment { completeness, reason: Some(reason.into()) }
}

/// Pushes an image and stores its SBOM. Returns a result without findings.
fn read(script: &mut Script, label: &str, assessment: Option<Assessment>) -> ImageCounts {
    let blobs = vec![ManifestPart { digest: Digest::of(b"hello"), size: 5 }];
    let digest = script.push(PutManifest { blobs, ..image(REPOSITORY, label) });
    script.done(scan(ScanCommand::Claim { digest, lease: 1 }));
    let sbom = segment(SegmentLocation::Object(object(&format!("sbom-{label}"))));
    let reading = Reading::Read { sbom, engine: "0.70.0".into() };
    let position = script.done(scan(ScanCommand::Finish { digest, lease: 1, reading }));
    ImageCounts { digest, read: TIME.after(position), counts: Some(FindingCounts::default()), assessment }
}

pub fn at_level_12(script: &mut Script) {
    let from = repository_name("gated/app");
    let mount =
        MountBlob { repository: repository_name(REPOSITORY), digest: Digest::of(b"hello"), from: vec![from.clone()] };
    script.add(Command::MountBlob(mount), Ok(Outcome::Mounted { from }));
    let mut findings = FindingCounts::default();
    findings.add(Severity::Critical, true);
    let with_findings = |result: ImageCounts| ImageCounts { counts: Some(findings), ..result };
    let long_reason = format!("two\nlines {}", "é".repeat(300));

    let recovered = read(script, "recovered", Some(assessed(Completeness::Partial, "a layer is damaged")));
    let worsened = read(script, "worsened", Some(Assessment::COMPLETE));
    let lost = read(script, "lost", Some(Assessment::COMPLETE));
    let no_packages = read(script, "no-packages", Some(assessed(Completeness::NoPackages, "it has one binary")));
    let counts = vec![
        with_findings(read(script, "complete", Some(Assessment::COMPLETE))),
        with_findings(read(script, "end-of-life", Some(assessed(Completeness::EndOfLife, "Debian 9")))),
        with_findings(read(script, "partial", Some(assessed(Completeness::Partial, &long_reason)))),
        // The index stores no assessment for these three.
        read(script, "outdated", Some(assessed(Completeness::Outdated, "from 0.3"))),
        with_findings(read(script, "unassessed", None)),
        ImageCounts { counts: None, ..read(script, "unmatched", Some(Assessment::COMPLETE)) },
        recovered.clone(),
        worsened.clone(),
        lost.clone(),
        no_packages.clone(),
    ];
    script.done(inventory(InventoryChange::Stage(segment(SegmentLocation::Object(object("base-12"))))));
    let database = Database { built: TIME, digest: None };
    let rematched = Rematched { database, disagreements: 0, found: Vec::new(), engine: Some(engine()) };
    script.done(inventory(InventoryChange::SwitchBase(rematched)));
    script.done(inventory(InventoryChange::Count { counts, is_last: false }));

    // A result that begins or ceases to be partial causes another event.
    let counts = vec![
        ImageCounts { assessment: Some(Assessment::COMPLETE), ..recovered },
        ImageCounts { assessment: Some(assessed(Completeness::Partial, "the database lacks its system")), ..worsened },
    ];
    script.done(inventory(InventoryChange::Count { counts, is_last: true }));
    script.done(scan(ScanCommand::Requeue { digests: vec![lost.digest], is_lost: true }));
    script.done(scan(ScanCommand::Requeue { digests: vec![no_packages.digest], is_lost: false }));
}

#[test]
fn snapshots_of_level_12_tell_how_complete_each_scan_is() {
    for (name, records) in stored_snapshots() {
        for (label, state, completeness) in [
            ("complete", ScanState::Scanned, Some(Completeness::Complete)),
            ("recovered", ScanState::Scanned, Some(Completeness::Complete)),
            ("end-of-life", ScanState::Scanned, Some(Completeness::EndOfLife)),
            ("outdated", ScanState::Scanned, Some(Completeness::Outdated)),
            ("unassessed", ScanState::Scanned, Some(Completeness::Outdated)),
            ("no-packages", ScanState::Unsupported, Some(Completeness::NoPackages)),
            ("partial", ScanState::Unsupported, Some(Completeness::Partial)),
            ("worsened", ScanState::Unsupported, Some(Completeness::Partial)),
            ("unmatched", ScanState::Unsupported, None),
            ("lost", ScanState::Queued, None),
        ] {
            let reference = Reference::Digest(image(REPOSITORY, label).digest);
            let scans = GetScans { repository: repository_name(REPOSITORY), reference };
            let (_, platforms) = scans.answer(&records).unwrap().into_option().unwrap();
            assert_eq!((platforms[0].state, platforms[0].completeness()), (state, completeness), "{name}: {label}");
        }
        let status = GetScanStatus.answer(&records).unwrap();
        assert_eq!((status.assessed.values().sum::<u64>(), status.outdated()), (6, 3), "{name}");
        assert_eq!(status.inventory.engine.as_deref(), Some(&engine()[..64]), "{name}");
    }
}
