//! Tests that a Registry that does not do what its spec says never looks healthy, and gets advice that helps.

use super::*;

fn serving() -> Observed {
    observed(&[pod(Component::All, None)], &workload("StatefulSet", 1, &json!([])))
}

#[test]
fn a_registry_is_healthy_only_while_it_does_what_its_spec_says() {
    let typo = [ValidationError { reason: "InvalidSettings", message: "a typo".into() }];
    let expired = CertificateState { secret: "own".into(), validity: Ok(Validity { from: 0, until: NOW - 1 }) };
    let no_bucket = Observed {
        stores: [("r-0".to_owned(), failing(FailureReason::StoreUnavailable, "refused"))].into(),
        ..serving()
    };
    let (fine, plain) = (Findings::default, || json!({}));
    for (spec, observed, found, expected, reason) in [
        (plain(), serving(), fine(), "Healthy", "Serving"),
        (plain(), serving(), Findings { waits_for_turn: Some("a/b".into()), ..fine() }, "Healthy", "Serving"),
        (plain(), serving(), Findings { copies_valid_until: Some(NOW), ..fine() }, "Healthy", "Serving"),
        (plain(), serving(), Findings { validation_errors: &typo, ..fine() }, "Stalled", "InvalidSettings"),
        (json!({ "paused": true }), serving(), fine(), "Stalled", "Paused"),
        (plain(), serving(), Findings { is_changed: true, ..fine() }, "Reconciling", "Working"),
        (plain(), serving(), Findings { failed: Some("no".into()), ..fine() }, "Reconciling", "ApplyFailed"),
        (plain(), serving(), Findings { certificates_in_use: vec![expired], ..fine() }, "Reconciling", "Expired"),
        (plain(), no_bucket, fine(), "Reconciling", "StoreFails"),
        (plain(), Observed::default(), fine(), "Reconciling", "NoPodsReady"),
        (json!({ "nodes": { "trust": true } }), serving(), fine(), "Reconciling", "NothingReported"),
    ] {
        for kind in ["Healthy", "Reconciling", "Stalled"] {
            let condition = condition(&registry(&spec), &observed, &found, kind);
            assert_eq!(condition.starts_with("True"), kind == expected, "{reason}: {kind} is {condition}");
            assert!(condition.ends_with(reason) || (kind != expected && kind != "Healthy"), "{kind} is {condition}");
        }
    }
}

#[test]
fn a_slow_disk_is_a_problem_that_names_its_pod() {
    let why = "the disk of this index node is slow";
    let observed = Observed { slow_disks: [("r-0".to_owned(), why.to_owned())].into(), ..serving() };

    let found = problems::problems(&registry(&json!({})), &observed, &Findings::default());
    let slow = found.iter().find(|problem| problem.reason == "IndexDiskSlow").unwrap();
    assert!(slow.message.starts_with(&format!("r-0: {why}")), "{}", slow.message);
}

#[test]
fn the_advice_for_rejected_pods_fits_the_cause() {
    for (why, expected) in [
        (
            "failed quota: q: must specify limits.cpu for: roadstead",
            "the quota demands limits.cpu: set it in spec.pods",
        ),
        ("must specify limits.cpu for: a; requests.memory for: a", "the quota demands limits.cpu and requests.memory:"),
        ("exceeded quota: q, requested: limits.memory=1Gi", "raise the quota of the namespace, or lower spec.pods"),
        ("maximum memory usage per Container is 512Mi, but limit is 1Gi", "set spec.pods.resources within"),
    ] {
        let advice = advice::for_rejected_pods(why, "spec.pods").unwrap();
        assert!(advice.starts_with(expected), "{why}: {advice}");
    }
}

#[test]
fn a_failed_image_pull_names_the_pull_secrets_of_its_pods() {
    for (component, waits, expected) in [
        (Component::All, "ErrImagePull: 401 Unauthorized", "may pull the image in spec.pods.imagePullSecrets"),
        (Component::Index, "ImagePullBackOff", "spec.index.pods.imagePullSecrets if the image needs a login"),
    ] {
        let observed = observed(&[pod(component, Some(waits))], &workload("StatefulSet", 0, &json!([])));
        let all = problems::problems(&registry(&json!({})), &observed, &Findings::default());
        assert!(all[0].message.contains(expected), "{all:?}");
    }
}

#[test]
fn a_bucket_that_rejects_writes_is_not_reported_as_the_wrong_bucket() {
    let stores = [
        ("r-5f", failing(FailureReason::StoreMissing, "any words")),
        ("r-index-0", StoreState::Usable),
        ("r-index-1", failing(FailureReason::StoreNotWritable, "rejects every write")),
    ];
    let observed = Observed { stores: stores.map(|(pod, state)| (pod.into(), state)).into(), ..Observed::default() };
    let all = problems::problems(&registry(&json!({})), &observed, &Findings::default());
    assert_eq!(all[0].message, "r-index-1 cannot use the object storage: rejects every write");
}

#[test]
fn a_condition_says_60_days_ahead_that_copies_of_the_ca_must_be_replaced() {
    for (seconds, expected) in [(60 * 86_400 + 1, "True Valid"), (60 * 86_400, "False ReplaceCopies")] {
        let found = Findings { copies_valid_until: Some(NOW + seconds), ..Findings::default() };
        assert_eq!(condition(&registry(&json!({})), &serving(), &found, "CaCopiesValid"), expected);
    }
}
