//! The life cycle of a CA, and checks with real keys and handshakes that no peer ever meets a certificate that it does
//! not trust.

#![allow(clippy::unwrap_used, reason = "a test")]

mod copies;
mod rotation;

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use roadstead_protocol::rpc::Role;
use roadstead_protocol::rpc::identity::{IdentityPem, TlsIdentity, caller_of};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConnection, RootCertStore, ServerConnection};
use serde_json::{Value, json};

use super::ca_rotation::{
    CERTIFICATE_LIFETIME_DAYS, CaKeyPair, CertificateAuthority, PEERS_CA_LIFETIME_DAYS, RotationFacts, RotationStage,
    RotationStep, SECONDS_PER_DAY, is_renewal_due,
};
use super::issue::{self, IssuedCertificate};
use super::*;
use crate::kubernetes::object::Object;

const SECOND: &str = "second";

/// A CA with fake certificates, for tests that do not read them.
fn pair(name: &str, from: i64) -> CaKeyPair {
    let certificate = format!("certificate of {name}");
    CaKeyPair {
        name: name.into(),
        certificate,
        key: format!("key of {name}"),
        from,
        until: from + PEERS_CA_LIFETIME_DAYS * SECONDS_PER_DAY,
    }
}

fn now() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() as i64
}

fn registry(spec: &Value) -> Registry {
    let mut value = json!({
        "apiVersion": "roadstead.dev/v1alpha1",
        "kind": "Registry",
        "metadata": { "name": "r", "namespace": "ns", "uid": "1" },
        "spec": { "hostname": "r.example.com", "storage": { "s3": { "bucket": "images" } } },
    });
    for (name, field) in spec.as_object().unwrap() {
        value["spec"][name] = field.clone();
    }
    serde_json::from_value(value).unwrap()
}

#[test]
fn each_step_of_a_rotation_waits_for_the_previous_one() {
    let stable = || CertificateAuthority::new(pair("one", 0), Some("first".into()));
    let trusting = || stable().start_rotation(pair("two", 1), None);
    let issuing = || trusting().switch_signer();
    let due = PEERS_CA_LIFETIME_DAYS * SECONDS_PER_DAY / 3 * 2;
    let wait = |what: &str| RotationStep::Wait(format!("{what}: the pod r-index-1 has not loaded it"));
    let not_loaded = || Err("the pod r-index-1 has not loaded it".to_owned());
    let untrusted = "not every pod trusts the new CA yet";
    let unshown = "not every pod shows a certificate of the new CA yet";
    for (what, authority, at, requested, all_trust, all_show, next) in [
        ("nothing to do", stable(), 0, Some("first"), Ok(()), Ok(()), RotationStep::Nothing),
        ("no request", stable(), 0, None, Ok(()), Ok(()), RotationStep::Nothing),
        ("a new request", stable(), 0, Some(SECOND), Ok(()), Ok(()), RotationStep::Start),
        (
            "the first request",
            CertificateAuthority::new(pair("one", 0), None),
            0,
            Some("first"),
            Ok(()),
            Ok(()),
            RotationStep::Start,
        ),
        ("a second before two thirds", stable(), due - 1, Some("first"), Ok(()), Ok(()), RotationStep::Nothing),
        ("two thirds", stable(), due, Some("first"), Ok(()), Ok(()), RotationStep::Start),
        ("long after two thirds", stable(), due * 9, None, Ok(()), Ok(()), RotationStep::Start),
        (
            "a renewal starts even if a pod is down",
            stable(),
            due,
            None,
            not_loaded(),
            not_loaded(),
            RotationStep::Start,
        ),
        ("not all trust", trusting(), 0, None, not_loaded(), Ok(()), wait(untrusted)),
        ("all trust", trusting(), 0, None, Ok(()), not_loaded(), RotationStep::Switch),
        ("no third CA is created", trusting(), due * 9, Some(SECOND), not_loaded(), not_loaded(), wait(untrusted)),
        ("not all show", issuing(), 0, None, Ok(()), not_loaded(), wait(unshown)),
        ("a pod no longer trusts the new CA", issuing(), 0, None, not_loaded(), Ok(()), wait(unshown)),
        ("all show", issuing(), 0, None, Ok(()), Ok(()), RotationStep::Finish),
        ("the next rotation has to wait", issuing(), due * 9, Some(SECOND), Ok(()), not_loaded(), wait(unshown)),
    ] {
        let facts = RotationFacts { now: at, requested, all_trust, all_show };
        assert_eq!(authority.next(&facts), next, "{what}");
    }
}

#[test]
fn a_request_causes_one_rotation_that_removes_the_old_ca() {
    let mut authority = CertificateAuthority::new(pair("one", 0), None);
    let mut stages = Vec::new();
    for passes in 0..9 {
        let facts = RotationFacts { now: passes, requested: Some("please"), all_trust: Ok(()), all_show: Ok(()) };
        authority = match authority.next(&facts) {
            RotationStep::Nothing | RotationStep::Wait(_) => authority,
            RotationStep::Start => {
                authority.start_rotation(pair(&format!("created in pass {passes}"), passes), Some("please".into()))
            }
            RotationStep::Switch => authority.switch_signer(),
            RotationStep::Finish => authority.finish_rotation(),
        };
        stages.push((authority.stage, authority.current.name.clone()));
    }
    let expected = [
        (RotationStage::Trusting, "one"),
        (RotationStage::Issuing, "created in pass 0"),
        (RotationStage::Stable, "created in pass 0"),
    ];
    assert_eq!(stages[..3], expected.map(|(stage, name)| (stage, name.to_owned())));
    assert!(stages[3..].iter().all(|stage| *stage == stages[2]), "there was another rotation: {stages:?}");
    assert_eq!(authority.other, None);
    // A rotation by age keeps the annotation value of the last requested one.
    assert_eq!(authority.start_rotation(pair("by age", 9), None).asked.as_deref(), Some("please"));
}

#[test]
fn a_rotation_without_a_new_ca_keeps_the_current_one() {
    let broken = CertificateAuthority {
        other: None,
        ..CertificateAuthority::new(pair("one", 0), None).start_rotation(pair("two", 1), None)
    };
    let repaired = broken.switch_signer();
    assert_eq!((repaired.stage, repaired.current.name.as_str()), (RotationStage::Stable, "one"));
}

#[test]
fn a_ca_is_renewed_after_two_thirds_of_its_lifetime() {
    let authority = pair("one", 1000);
    let due = 1000 + PEERS_CA_LIFETIME_DAYS * SECONDS_PER_DAY / 3 * 2;
    assert!(!is_renewal_due(&authority, 1000) && !is_renewal_due(&authority, due - 1));
    assert!(is_renewal_due(&authority, due) && is_renewal_due(&authority, authority.until + 1));
}

/// A CA in each stage of a rotation that starts now.
fn stages(at: i64) -> [CertificateAuthority; 4] {
    let stable = CertificateAuthority::new(issue::create_ca("test", at - 1, PEERS_CA_LIFETIME_DAYS).unwrap(), None);
    let trusting = stable.clone().start_rotation(issue::create_ca("test", at, PEERS_CA_LIFETIME_DAYS).unwrap(), None);
    let issuing = trusting.clone().switch_signer();
    let finished = issuing.clone().finish_rotation();
    [stable, trusting, issuing, finished]
}

fn node_leaf(ordinal: u32) -> CertificateRequest {
    peer_certificates(&registry(&json!({})))[0].leaves[ordinal as usize].clone()
}

fn host(ordinal: u32) -> String {
    node_leaf(ordinal).hosts[0].clone()
}

fn leaf_of(authority: &CertificateAuthority, leaf: &CertificateRequest, at: i64) -> IssuedCertificate {
    issue::issue_certificate(&authority.current, leaf, at).unwrap().0
}

/// Verifies a server certificate at a time, with these trusted CAs.
fn verify(issued: &IssuedCertificate, trust: &str, host: &str, at: i64) -> Result<(), rustls::Error> {
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(trust.as_bytes()) {
        roots.add(certificate.unwrap()).unwrap();
    }
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider).build().unwrap();
    let certificate = CertificateDer::from_pem_slice(issued.certificate.as_bytes()).unwrap();
    let at = UnixTime::since_unix_epoch(Duration::from_secs(at as u64));
    let host = ServerName::try_from(host.to_owned()).unwrap();
    verifier.verify_server_cert(&certificate, &[], &host, &[], at).map(drop)
}

#[test]
fn every_certificate_in_use_is_trusted_at_every_stage() {
    let at = now();
    let [stable, trusting, issuing, finished] = stages(at);
    let leaf = |authority: &CertificateAuthority| leaf_of(authority, &node_leaf(0), at);
    let (old, new) = (leaf(&stable), leaf(&finished));
    // During a step, a pod has loaded either the previous or the next state.
    for (what, shown, trusted, is_valid) in [
        ("no rotation", vec![&old], vec![&stable], true),
        ("pods learn to trust the new CA", vec![&old], vec![&stable, &trusting], true),
        ("the new CA starts to sign", vec![&old, &new], vec![&trusting, &issuing], true),
        ("the old CA is removed", vec![&new], vec![&issuing, &finished], true),
        ("the rotation is finished", vec![&new], vec![&finished], true),
        ("without the first step", vec![&new], vec![&stable], false),
        ("without the second step", vec![&old], vec![&finished], false),
    ] {
        for trust in &trusted {
            for shown in &shown {
                let result = verify(shown, &trust.trusted_certificates(), &host(0), at);
                assert_eq!(result.is_ok(), is_valid, "{what}: {:?} {result:?}", trust.stage);
            }
        }
    }
    let issuer = |authority: &CertificateAuthority| authority.current.certificate.trim_end().to_owned();
    for authority in [&stable, &trusting, &issuing, &finished] {
        assert!(
            authority.trusted_certificates().contains(&issuer(authority)),
            "{:?} does not trust the CA that signs",
            authority.stage
        );
    }
}

#[test]
fn the_switch_does_not_change_the_trusted_certificates() {
    // Otherwise every pod would have to reload it before the old CA is removed.
    let [_, trusting, issuing, _] = stages(now());
    assert_eq!(trusting.trusted_certificates(), issuing.trusted_certificates());
}

#[test]
fn a_certificate_is_only_valid_for_its_host_and_its_lifetime() {
    let at = now();
    let [authority, ..] = stages(at);
    let leaf = leaf_of(&authority, &node_leaf(1), at);
    let is_valid = |host: &str, at: i64| verify(&leaf, &authority.trusted_certificates(), host, at).is_ok();
    assert!(is_valid(&host(1), at));
    assert!(is_valid(&host(1), at - 3000), "clocks differ");
    assert!(is_valid(&host(1), at + CERTIFICATE_LIFETIME_DAYS * SECONDS_PER_DAY - 1));
    assert!(!is_valid(&host(1), at + CERTIFICATE_LIFETIME_DAYS * SECONDS_PER_DAY + 1), "it has expired");
    assert!(!is_valid(&host(1), at - SECONDS_PER_DAY), "it is not valid yet");
    assert!(!is_valid(&host(0), at), "it belongs to another node");
    assert!(!is_valid("r-index-1", at) && !is_valid("localhost", at));
    let other_ca = CertificateAuthority::new(issue::create_ca("test", at, PEERS_CA_LIFETIME_DAYS).unwrap(), None);
    assert!(verify(&leaf, &other_ca.trusted_certificates(), &host(1), at).is_err());
}

#[test]
fn no_certificate_outlives_its_ca() {
    let at = now();
    let authority = issue::create_ca("test", at, PEERS_CA_LIFETIME_DAYS).unwrap();
    let late = authority.until - SECONDS_PER_DAY;
    assert_eq!(
        issue::issue_certificate(&authority, &node_leaf(0), at).unwrap().1,
        at + CERTIFICATE_LIFETIME_DAYS * SECONDS_PER_DAY
    );
    assert_eq!(issue::issue_certificate(&authority, &node_leaf(0), late).unwrap().1, authority.until);
}

#[test]
fn names_of_cas_and_keys_are_unique() {
    let at = now();
    let [stable, trusting, ..] = stages(at);
    let other = trusting.other.unwrap();
    assert_ne!(stable.current.name, other.name);
    assert_ne!(stable.current.key, other.key);
    let keys = [leaf_of(&stable, &node_leaf(0), at).key, leaf_of(&stable, &node_leaf(0), at).key];
    assert!(keys[0] != keys[1] && keys[0] != stable.current.key);
}

fn identity(leaf: &CertificateRequest, authority: &CertificateAuthority) -> TlsIdentity {
    let issued = leaf_of(authority, leaf, now());
    let (certificate, key) = (issued.certificate.into_bytes(), issued.key.into_bytes());
    TlsIdentity::in_memory(&IdentityPem { certificate, key, ca: authority.trusted_certificates().into_bytes() })
        .unwrap()
}

/// Performs a TLS handshake in memory. Returns the role of the client.
fn handshake(server: &TlsIdentity, client: &TlsIdentity, host: &str) -> Result<Role, String> {
    let name = ServerName::try_from(host.to_owned()).unwrap();
    let mut client = ClientConnection::new(client.client_config(), name).unwrap();
    let mut server = ServerConnection::new(server.server_config()).unwrap();
    while client.is_handshaking() || server.is_handshaking() {
        let mut wire = Vec::new();
        client.write_tls(&mut wire).unwrap();
        server.read_tls(&mut wire.as_slice()).unwrap();
        server.process_new_packets().map_err(|error| format!("the server refuses: {error}"))?;
        let mut wire = Vec::new();
        server.write_tls(&mut wire).unwrap();
        client.read_tls(&mut wire.as_slice()).unwrap();
        client.process_new_packets().map_err(|error| format!("the client refuses: {error}"))?;
    }
    Ok(caller_of(server.peer_certificates()).map_err(|error| error.to_string())?.role)
}

#[test]
fn peers_recognize_the_role_of_a_caller() {
    let [authority, ..] = stages(now());
    let process = peer_certificates(&registry(&json!({})))[1].leaves[0].clone();
    let operator = CertificateRequest {
        file: String::new(),
        hosts: vec!["operator".into()],
        addresses: Vec::new(),
        role: Some(Role::Admin),
    };
    let node = identity(&node_leaf(0), &authority);
    for (leaf, role) in [(node_leaf(1), Role::Index), (process, Role::Registry), (operator, Role::Admin)] {
        assert_eq!(handshake(&node, &identity(&leaf, &authority), &host(0)), Ok(role));
    }
    let wrong_host = handshake(&node, &identity(&node_leaf(1), &authority), &host(2));
    assert!(wrong_host.unwrap_err().starts_with("the client refuses"), "node 0 is not node 2");
    let other_ca = CertificateAuthority::new(issue::create_ca("test", now(), PEERS_CA_LIFETIME_DAYS).unwrap(), None);
    assert!(handshake(&node, &identity(&node_leaf(1), &other_ca), &host(0)).is_err());
}

#[test]
fn peers_can_connect_during_every_step_of_a_rotation() {
    let [stable, trusting, issuing, finished] = stages(now());
    for step in [[&stable, &trusting], [&trusting, &issuing], [&issuing, &finished]] {
        for server in step {
            for client in step {
                let result = handshake(&identity(&node_leaf(0), server), &identity(&node_leaf(1), client), &host(0));
                assert_eq!(result, Ok(Role::Index), "{:?} calls {:?}", client.stage, server.stage);
            }
        }
    }
}

#[test]
fn the_client_certificate_is_valid_for_every_name_of_the_registry() {
    let at = now();
    let [authority, ..] = stages(at);
    let wanted = client_certificate(&registry(&json!({})), Some("10.96.0.7".parse().unwrap()), &[]).unwrap();
    assert!(wanted.is_web);
    let leaf = leaf_of(&authority, &wanted.leaves[0], at);
    for host in ["r.example.com", "r.ns.svc", "r.ns", "r", "r.ns.svc.cluster.local", "10.96.0.7"] {
        assert_eq!(verify(&leaf, &authority.trusted_certificates(), host, at), Ok(()), "{host}");
    }
    assert!(verify(&leaf, &authority.trusted_certificates(), "10.96.0.8", at).is_err());
    assert_eq!(wanted.leaves[0].role, None, "it is not a peer certificate");
    let other_issuers = [json!({ "secretName": "s" }), json!({ "certManager": { "issuerRef": { "name": "i" } } })];
    for tls in other_issuers {
        assert_eq!(client_certificate(&registry(&json!({ "tls": tls })), None, &[]), None);
    }
}

#[test]
fn no_ingress_gets_a_certificate_for_a_host_name_that_another_registry_holds() {
    let taken = [TakenHost { host: "r.example.com".into(), holder: "other/r".into() }];
    let has_the_name = |spec| {
        let wanted = client_certificate(&registry(&spec), None, &taken).unwrap();
        wanted.leaves[0].hosts.contains(&taken[0].host)
    };
    assert!(!has_the_name(json!({ "exposure": { "ingress": {} } })));
    assert!(has_the_name(json!({})), "clients that reach the Service itself still verify the name");
}

#[test]
fn long_host_names_are_supported() {
    let at = now();
    let long = format!("{}.example.com", ["a"; 60].join("."));
    let [authority, ..] = stages(at);
    let wanted = client_certificate(&registry(&json!({ "hostname": long })), None, &[]).unwrap();
    assert_eq!(
        verify(&leaf_of(&authority, &wanted.leaves[0], at), &authority.trusted_certificates(), &long, at),
        Ok(())
    );
}

#[test]
fn every_possible_index_node_has_a_certificate() {
    let wanted = peer_certificates(&registry(&json!({})));
    let secrets: Vec<&str> = wanted.iter().map(|wanted| wanted.secret.as_str()).collect();
    assert_eq!(secrets, ["r-index-peers", "r-registry-peers"]);
    let files: Vec<&str> = wanted[0].leaves.iter().map(|leaf| leaf.file.as_str()).collect();
    assert_eq!(files, ["r-index-0", "r-index-1", "r-index-2", "r-index-3", "r-index-4"]);
    assert!(wanted[0].leaves.iter().all(|leaf| leaf.role == Some(Role::Index) && leaf.hosts.len() == 1));
    assert!(wanted[1].leaves.iter().all(|leaf| leaf.role == Some(Role::Registry)));
    let single = peer_certificates(&registry(&json!({ "storage": { "claim": {} } })));
    assert_eq!((single.len(), single[0].leaves[0].hosts[0].as_str()), (1, "r-0.r-index.ns.svc"));
}

fn live(object: &Object) -> Secret {
    serde_json::from_value(object.value.clone()).unwrap()
}

fn file(object: &Object, file: &str) -> String {
    secrets::text(&live(object), file).unwrap()
}

#[test]
fn certificates_are_only_reissued_when_something_changes() {
    let at = now();
    let [stable, trusting, issuing, _] = stages(at);
    let registry = registry(&json!({}));
    let wanted = |host: &str| {
        let mut wanted = client_certificate(&registry, None, &[]).unwrap();
        wanted.leaves[0].hosts[0] = host.into();
        wanted
    };
    let with_address = || client_certificate(&registry, Some("10.96.0.7".parse().unwrap()), &[]).unwrap();
    let leaves = |wanted: &CertificateSecret, authority: &CertificateAuthority, live: Option<&Secret>, at: i64| {
        secrets::certificate_secret(&registry, wanted, authority, live, at).unwrap()
    };
    let same = wanted("r.example.com");
    let first = leaves(&same, &stable, None, at);
    assert_eq!(secrets::expires_at(&live(&first)), Some(at + CERTIFICATE_LIFETIME_DAYS * SECONDS_PER_DAY));
    let due = CERTIFICATE_LIFETIME_DAYS * SECONDS_PER_DAY / 3 * 2;
    let without = |key: &str| {
        let mut secret = live(&first);
        secret.data.as_mut().unwrap().remove(key).unwrap();
        secret
    };
    let unreadable = || {
        let mut secret = live(&first);
        secret.metadata.annotations = Some([("roadstead.dev/issued".into(), "?".into())].into());
        secret
    };
    for (what, wanted, authority, secret, at, is_kept) in [
        ("nothing has changed", same.clone(), &stable, live(&first), at + 1, true),
        ("a second before two thirds", same.clone(), &stable, live(&first), at + due - 1, true),
        ("two thirds", same.clone(), &stable, live(&first), at + due, false),
        ("there is a new CA to trust", same.clone(), &trusting, live(&first), at + 1, true),
        ("another CA signs", same.clone(), &issuing, live(&first), at + 1, false),
        ("another host", wanted("other.example.com"), &stable, live(&first), at + 1, false),
        ("another IP address", with_address(), &stable, live(&first), at + 1, false),
        ("the key is missing", same.clone(), &stable, without("tls.key"), at + 1, false),
        ("the certificate is missing", same.clone(), &stable, without("tls.crt"), at + 1, false),
        ("the annotation is unreadable", same.clone(), &stable, unreadable(), at + 1, false),
        ("only the CA certificates are missing", same.clone(), &stable, without("ca.crt"), at + 1, true),
    ] {
        let next = leaves(&wanted, authority, Some(&secret), at);
        assert_eq!(file(&next, "tls.crt") == file(&first, "tls.crt"), is_kept, "{what}");
        assert_eq!(file(&next, "tls.key") == file(&first, "tls.key"), is_kept, "{what}");
        assert_eq!(file(&next, "ca.crt"), authority.trusted_certificates(), "{what}");
        assert_eq!(leaves(&wanted, authority, Some(&live(&next)), at), next, "{what}: the result is not stable");
    }
}

#[test]
fn all_certificates_of_a_secret_are_issued_together() {
    let at = now();
    let [stable, _, issuing, _] = stages(at);
    let registry = registry(&json!({}));
    let wanted = &peer_certificates(&registry)[0];
    let first = secrets::certificate_secret(&registry, wanted, &stable, None, at).unwrap();
    let next = secrets::certificate_secret(&registry, wanted, &issuing, Some(&live(&first)), at).unwrap();
    for ordinal in 0..MAX_INDEX_NODES {
        let issued = |object: &Object| IssuedCertificate {
            certificate: file(object, &format!("r-index-{ordinal}.pem")),
            key: file(object, &format!("r-index-{ordinal}-key.pem")),
        };
        assert_eq!(verify(&issued(&first), &file(&first, "ca.pem"), &host(ordinal), at), Ok(()));
        assert_eq!(verify(&issued(&next), &file(&next, "ca.pem"), &host(ordinal), at), Ok(()));
        assert_ne!(issued(&first), issued(&next));
    }
    assert_eq!(secrets::text(&live(&next), "ca.pem"), Some(issuing.trusted_certificates()));
    assert_eq!(secrets::text(&live(&next), "none"), None);
}

#[test]
fn a_stored_ca_can_be_read() {
    let registry = registry(&json!({}));
    for authority in stages(now()) {
        let object = secrets::ca_secret(&registry, "r-peers-ca", &authority).unwrap();
        assert_eq!(secrets::read_ca(Some(&live(&object))), Ok(Some(authority.clone())));
        assert_eq!(file(&object, "ca.crt"), authority.trusted_certificates());
    }
    assert_eq!(secrets::read_ca(None), Ok(None), "there is none yet");
}

#[test]
fn an_unreadable_ca_is_an_error() {
    let valid = serde_json::to_string(&CertificateAuthority::new(pair("one", 0), None)).unwrap();
    for (what, data) in [
        ("no data", None),
        ("another key", Some(("ca.crt", String::new()))),
        ("an empty file", Some(("authority.json", String::new()))),
        ("a truncated file", Some(("authority.json", valid[..valid.len() / 2].to_owned()))),
        ("a stage of a later version", Some(("authority.json", valid.replace("Stable", "Resting")))),
        ("no key", Some(("authority.json", valid.replace("\"key\"", "\"clef\"")))),
    ] {
        let mut secret = Secret::default();
        secret.metadata.name = Some("r-peers-ca".into());
        secret.data = data.map(|(key, text)| [(key.to_owned(), ByteString(text.into_bytes()))].into());
        let error = secrets::read_ca(Some(&secret)).unwrap_err();
        assert!(error.contains("the Secret r-peers-ca"), "{what}: {error}");
        assert!(error.contains("restore the Secret, or delete it to create a new CA"), "{what}: {error}");
        assert!(!error.contains("key of one"), "{what}: the message contains a key");
        let mut observed = crate::registry::observe::Observed::default();
        observed.secrets.insert("r-peers-ca".into(), secret);
        let certificates =
            crate::registry::certificates::rotation::rotate(&registry(&json!({})), &observed, None, now());
        assert!(certificates.failed.unwrap().contains("restore the Secret"), "{what}");
        let others: Vec<_> = certificates.objects.iter().map(|object| object.name.as_str()).collect();
        assert_eq!(others, ["r-clients-ca", "r-tls"], "{what}: the certificate for clients is still renewed");
    }
}
