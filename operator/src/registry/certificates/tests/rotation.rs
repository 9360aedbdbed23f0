//! Tests of the rotation with existing Secrets.

use super::*;
use crate::registry::certificates::rotation::{self, rotate};
use crate::registry::observe::Observed;

#[test]
fn an_unreadable_client_ca_does_not_affect_peers() {
    let mut observed = Observed::default();
    let mut unreadable = Secret::default();
    unreadable.metadata.name = Some("r-clients-ca".into());
    observed.secrets.insert("r-clients-ca".into(), unreadable);
    let certificates = rotate(&registry(&json!({})), &observed, None, now());
    assert!(certificates.failed.unwrap().contains("r-clients-ca"));
    assert!(certificates.identity.is_some(), "the operator can call the index nodes");
    assert!(certificates.objects.iter().any(|object| object.name == "r-index-peers"));
}

#[test]
fn the_client_ca_is_renewed_before_it_expires() {
    let at = now();
    let entry = |secret: &Object| (secret.name.clone(), live(secret));
    let step = |observed: &Observed, at: i64| {
        let certificates = rotate(&registry(&json!({})), observed, None, at);
        let mut next = observed.clone();
        next.secrets.extend(certificates.objects.iter().map(entry));
        let authority = secrets::read_ca(next.secrets.get("r-clients-ca")).unwrap().unwrap();
        (next, authority)
    };
    let (first, authority) = step(&Observed::default(), at);
    let until = authority.current.until;
    for (what, then, switches_by) in [
        ("in time", until - 365 * SECONDS_PER_DAY, until - 30 * SECONDS_PER_DAY),
        ("paused until 40 days before the end", until - 40 * SECONDS_PER_DAY, until - 26 * SECONDS_PER_DAY),
        ("paused until ten days before the end", until - 10 * SECONDS_PER_DAY, until - 7 * SECONDS_PER_DAY + 60),
        ("paused until three days before the end", until - 3 * SECONDS_PER_DAY, until - 3 * SECONDS_PER_DAY + 60),
        ("paused until long after the end", until + 30 * SECONDS_PER_DAY, until + 30 * SECONDS_PER_DAY + 60),
        ("it was created by a clock that was ahead", at - 30 * SECONDS_PER_DAY, at - 30 * SECONDS_PER_DAY + 60),
    ] {
        let (mut observed, authority) = step(&first, then);
        assert_eq!(authority.stage, RotationStage::Trusting, "{what}");
        let mut authority = authority;
        for _ in 0..4 {
            (observed, authority) = step(&observed, switches_by);
        }
        assert_eq!(authority.stage, RotationStage::Stable, "{what}");
        assert!(authority.current.until > until || then < at, "{what}: the new one signs");
    }
    let (observed, _) = step(&first, until - 40 * SECONDS_PER_DAY);
    let (_, authority) = step(&observed, until - 27 * SECONDS_PER_DAY);
    assert_eq!(authority.stage, RotationStage::Trusting, "clients have two weeks to trust it");
}

#[test]
fn the_ca_of_a_user_secret_is_only_published_if_it_is_valid() {
    let own = registry(&json!({ "tls": { "secretName": "own" } }));
    let valid = issue::create_ca("test", now(), PEERS_CA_LIFETIME_DAYS).unwrap().certificate;
    for (what, text, trust) in [
        ("none", None, Some(None)),
        ("empty", Some(" \n".to_owned()), Some(None)),
        ("one", Some(valid.clone()), Some(Some(valid.clone()))),
        (
            "two, with comments",
            Some(format!("# a\n{valid}# b\n{valid}")),
            Some(Some(format!("# a\n{valid}# b\n{valid}"))),
        ),
        ("no PEM", Some("MIIB".into()), None),
        (
            "an invalid second one",
            Some(format!("{valid}-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n")),
            None,
        ),
    ] {
        let mut secret = Secret::default();
        secret.metadata.name = Some("own".into());
        secret.data = text.map(|text| [("ca.crt".to_owned(), ByteString(text.into_bytes()))].into());
        let mut observed = Observed::default();
        observed.secrets.insert("own".into(), secret);
        let before = json!({ "metadata": { "name": "r-ca" }, "data": { "ca.crt": "before" } });
        let map = crate::kubernetes::object::Kind::named("ConfigMap").unwrap();
        observed.objects.insert((map, "r-ca".into()), serde_json::from_value(before).unwrap());
        let certificates = rotate(&own, &observed, None, now());
        if let Some(trust) = trust {
            assert_eq!((certificates.unusable_trust, certificates.clients_trust), (None, trust), "{what}");
        } else {
            assert!(certificates.unusable_trust.unwrap().contains("the Secret own"), "{what}");
            assert_eq!((certificates.failed, certificates.clients_trust), (None, Some("before".into())), "{what}");
        }
    }
}

#[test]
fn an_invalid_registry_still_renews_the_certificates_of_its_objects() {
    let (at, registry) = (now(), registry(&json!({})));
    let built = rotate(&registry, &Observed::default(), None, at).objects;
    let secret_of = |owner: Option<&str>| {
        let mut secret = Secret::default();
        secret.metadata.owner_references = owner.map(|uid| {
            vec![k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference {
                uid: uid.into(),
                ..Default::default()
            }]
        });
        secret
    };
    let own = registry.metadata.uid.clone().unwrap();
    let peers: &[&str] = &["r-peers-ca", "r-index-peers", "r-registry-peers"];
    for (what, secrets, renewed) in [
        ("there are no Secrets", vec![], vec![]),
        ("only the peers' CA exists", vec![("r-peers-ca", Some(own.as_str()))], peers.to_vec()),
        (
            "both CAs exist",
            vec![("r-peers-ca", Some(own.as_str())), ("r-clients-ca", Some(&own))],
            [peers, &["r-clients-ca", "r-tls"]].concat(),
        ),
        ("a Secret without its CA", vec![("r-index-peers", Some(own.as_str()))], vec![]),
        ("the CA has another owner", vec![("r-peers-ca", Some("other"))], vec![]),
        (
            "a Secret belongs to a user",
            vec![("r-clients-ca", Some(own.as_str())), ("r-tls", None)],
            vec!["r-clients-ca"],
        ),
    ] {
        let mut observed = Observed::default();
        observed.secrets.extend(secrets.into_iter().map(|(name, owner)| (name.to_owned(), secret_of(owner))));
        let names: Vec<String> =
            rotation::renewable(&registry, &observed, &built).into_iter().map(|object| object.name).collect();
        assert_eq!(names, renewed, "{what}");
    }
}
