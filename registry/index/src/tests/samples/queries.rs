//! The snapshots of the first five feature levels answer queries.

use super::*;

#[test]
fn snapshots_of_all_released_versions_can_be_read_and_queried() {
    for (name, records) in snapshots("snapshot", &header(20, 1), entries()) {
        let status = GetStatus.answer(&records).unwrap();
        assert_eq!(status.cluster.unwrap().id, "c", "{name}");
        assert_eq!(status.counts.manifests, 2, "{name}");
        let reference = Reference::Tag("latest".parse().unwrap());
        let query = GetManifest {
            repository: "team/app".parse().unwrap(),
            reference,
            bytes: true,
            cached_digest: None,
            allow_stale: false,
        };
        let Lookup::Here(manifest) = query.answer(&records).unwrap() else { panic!("{name}: no manifest") };
        assert_eq!(manifest.bytes.unwrap(), &b"{\"schemaVersion\":2}"[..], "{name}");
    }
}

#[test]
fn snapshots_with_accounts_of_all_released_versions_can_be_read_and_queried() {
    for (name, records) in snapshots("snapshot-access", &header(40, 2), access_entries()) {
        let alice = GetAccount { name: "alice".into() }.answer(&records).unwrap().unwrap();
        assert_eq!(alice.groups, ["dev".to_owned(), "ops".to_owned()].into(), "{name}");
        let token = GetToken { id: "0123456789abcdef".into() }.answer(&records).unwrap().unwrap();
        assert_eq!((token.account.as_str(), token.last_used), ("ci", Some(TIME)), "{name}");
        assert_eq!(ListPolicies.answer(&records).unwrap().len(), 1, "{name}");
        assert_eq!(ListKeys.answer(&records).unwrap().len(), 1, "{name}");
        assert_eq!(ListQuotas { shares: 9, name: None }.answer(&records).unwrap().len(), 1, "{name}");
        assert_eq!(GetFirstAdministratorStatus.answer(&records).unwrap().administrators, 1, "{name}");
    }
}

#[test]
fn snapshots_with_issuers_of_all_released_versions_can_be_read_and_queried() {
    for (name, records) in snapshots("snapshot-issuers", &header(60, 3), issuer_entries()) {
        let issuers = ListIssuers.answer(&records).unwrap();
        assert_eq!(issuers.iter().map(|view| view.name.as_str()).collect::<Vec<_>>(), ["github"], "{name}");
        assert!(issuers[0].version > 0 && issuers[0].issuer.rules.len() == 2, "{name}");
    }
}

#[test]
fn snapshots_with_audited_changes_of_all_released_versions_can_be_read_and_queried() {
    for (name, records) in snapshots("snapshot-audit", &header(80, 4), audit_entries()) {
        let ask = ListAudit { after: 0, limit: 100, repository: None, who: None };
        let changes: Vec<_> = ask.answer(&records).unwrap().items.into_iter().map(|record| record.change).collect();
        let last = Command::Access(changes.last().unwrap().clone().unwrap());
        assert_eq!(Some(&last), audit_commands().last(), "{name}");
        assert_eq!(changes.iter().flatten().count(), 1, "{name}: records from before that level have no change");
    }
}

#[test]
fn snapshots_with_recorded_segments_of_all_released_versions_can_be_read_and_queried() {
    for (name, records) in snapshots("snapshot-scale", &header(100, 5), scale_entries()) {
        let (repository, upload) = ("team/app".parse().unwrap(), UploadId("01019b76daa80000cafe".into()));
        let found = GetUpload { repository, upload, without_segments: false }.answer(&records).unwrap();
        let Some(Upload::Open { offset, segments, .. }) = found else { panic!("{name}: {found:?}") };
        assert_eq!((offset, segments.len()), (10, 2), "{name}");
        let quotas = ListQuotas { shares: 9, name: None }.answer(&records).unwrap();
        assert!(quotas.iter().any(|quota| quota.name == "scale"), "{name}");
    }
}
