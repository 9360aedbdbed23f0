//! What the status says about each type of storage.

use super::causes::reason_and_message;
use super::*;

fn shared() -> Registry {
    registry(&json!({ "storage": { "shared": { "claimName": "layers" } } }))
}

fn with_claim(phase: &str) -> Observed {
    let claim = json!({ "metadata": { "name": "layers" }, "status": { "phase": phase } });
    Observed { shared_claim: serde_json::from_value(claim).unwrap(), ..Observed::default() }
}

#[test]
fn the_status_says_where_the_objects_are() {
    for (storage, expected) in [
        (json!({ "s3": { "bucket": "b", "prefix": "p" } }), "s3://b/p"),
        (json!({ "azure": { "account": "a", "container": "c", "prefix": "p" } }), "azure://a/c/p"),
        (json!({ "gcs": { "bucket": "b" } }), "gs://b"),
        (json!({ "shared": { "claimName": "layers" } }), "shared://layers"),
        (json!({ "claim": {} }), "claim"),
    ] {
        let status =
            status(&registry(&json!({ "storage": storage })), &Observed::default(), &Findings::default(), &now());
        assert_eq!(status.storage.as_deref(), Some(expected));
    }
}

#[test]
fn a_shared_volume_that_does_not_work_is_the_cause_of_pods_that_are_not_ready() {
    let event =
        (("PersistentVolumeClaim".to_owned(), "layers".to_owned()), "only ReadWriteOnce is supported".to_owned());
    let reporting = |reason, why| Observed {
        stores: [("r-index-1".to_owned(), failing(reason, why))].into(),
        ..with_claim("Bound")
    };
    for (observed, reason, words) in [
        (Observed::default(), "ClaimMissing", "there is no PersistentVolumeClaim layers"),
        (with_claim("Lost"), "ClaimNotBound", "layers is Lost"),
        (Observed { events: [event].into(), ..with_claim("Pending") }, "ClaimNotBound", "only ReadWriteOnce"),
        (
            reporting(FailureReason::StoreNotShared, "/d is not shared with n"),
            "StoreFails",
            "not shared with n; the PersistentVolumeClaim layers needs",
        ),
        (
            reporting(FailureReason::StoreNotWritable, "could not write /d"),
            "StoreFails",
            "could not write /d; check that the volume",
        ),
        (reporting(FailureReason::Unknown, "any words"), "StoreFails", "any words"),
    ] {
        for kind in ["Ready", "Degraded", "Healthy"] {
            let (found, message) = reason_and_message(&shared(), &observed, kind);
            assert!(found == reason && message.contains(words), "{kind}: {found}: {message}");
        }
    }
    assert!(problems::problems(&shared(), &with_claim("Bound"), &Findings::default()).is_empty());
}

#[test]
fn the_storage_counts_as_unused_until_a_pod_of_the_current_spec_has_served_from_it() {
    let mut deployment = workload("Deployment", 1, &json!([]));
    deployment["spec"]["template"] = json!({ "metadata": { "annotations": { "roadstead.dev/template": "current" } } });
    let pod_of = |template: &str, waits: Option<&str>| {
        let mut pod = pod(Component::Registry, waits);
        pod.annotations_mut().insert("roadstead.dev/template".into(), template.into());
        pod
    };

    let mut registry = registry(&json!({ "storage": { "s3": { "bucket": "b" } } }));
    for (what, pod, is_unused) in [
        ("no pod is ready", pod_of("current", Some("CrashLoopBackOff")), Some(true)),
        ("a pod of the previous bucket is ready", pod_of("previous", None), Some(true)),
        ("a pod serves", pod_of("current", None), None),
        ("the bucket fails later", pod_of("current", Some("CrashLoopBackOff")), None),
    ] {
        let found = Findings { failed: Some("the Ingress is refused".into()), ..Findings::default() };
        let status = status(&registry, &observed(&[pod], &deployment), &found, &now());
        assert_eq!(status.storage_unused, is_unused, "{what}");
        registry.status = Some(status);
    }
}

#[test]
fn a_registry_that_has_skipped_its_restore_says_so_and_is_not_healthy() {
    let restored = registry(&json!({ "storage": { "s3": { "bucket": "b" } }, "bootstrap": { "backup": "nightly" } }));
    for (skips_backup, expected) in [(false, "True Restored"), (true, "False NothingRestored")] {
        let view = IndexState { is_bootstrapped: true, skips_backup, ..IndexState::default() };
        let found = Findings { view: Some(&view), ..Findings::default() };
        assert_eq!(condition(&restored, &Observed::default(), &found, "Restored"), expected);

        let problems = problems::problems(&restored, &Observed::default(), &found);
        assert_eq!(problems.iter().any(|problem| problem.reason == "NothingRestored"), skips_backup);
    }
}

#[test]
fn storage_failures_are_reported_with_their_cause() {
    let store =
        |state: &StoreState| Observed { stores: [("r-0".to_owned(), state.clone())].into(), ..Observed::default() };
    let rejected = failing(FailureReason::Unknown, "403 SignatureDoesNotMatch");
    let registry = registry(&json!({}));
    let found = Findings::default();
    for (state, degraded, reachable) in [
        (StoreState::Usable, "False Fine", "True StoreAnswers"),
        (StoreState::Starting, "False Fine", "True StoreAnswers"),
        (rejected.clone(), "True StoreFails", "False StoreFails"),
    ] {
        assert_eq!(condition(&registry, &store(&state), &found, "Degraded"), degraded, "{state:?}");
        assert_eq!(condition(&registry, &store(&state), &found, "StorageReachable"), reachable, "{state:?}");
    }
    let all = problems::problems(&registry, &store(&rejected), &found);
    assert_eq!(all[0].message, "r-0 cannot use the object storage: 403 SignatureDoesNotMatch");
}

#[test]
fn a_claim_without_a_volume_is_reported_with_its_class() {
    use crate::registry::observe::Class;
    let claim = |class: Option<&str>, volume: Option<&str>| {
        serde_json::from_value(json!({
            "metadata": { "name": "data-r-0" },
            "spec": { "storageClassName": class, "volumeName": volume },
            "status": { "phase": if volume.is_some() { "Bound" } else { "Pending" } },
        }))
        .unwrap()
    };
    let classes = [("fsat".to_owned(), Class::Missing), ("fast".to_owned(), Class::Fixed)];
    for (what, class, volume, message) in [
        ("misspelled class", Some("fsat"), None, "the StorageClass fsat, which does not exist"),
        ("no default class", None, None, "no default class"),
        ("provisioning", Some("fast"), None, ""),
        ("the class is unknown", Some("slow"), None, ""),
        ("deleted class with an existing volume", Some("fsat"), Some("v"), ""),
    ] {
        let classes = classes.clone().into();
        let observed = Observed { claims: vec![claim(class, volume)], classes, ..Observed::default() };
        let problems = problems::problems(&registry(&json!({})), &observed, &Findings::default());
        assert_eq!(problems.is_empty(), message.is_empty(), "{what}");
        assert!(
            problems.iter().all(|problem| problem.reason == "StorageClassMissing" && problem.message.contains(message)),
            "{what}: {problems:?}"
        );
    }
}
