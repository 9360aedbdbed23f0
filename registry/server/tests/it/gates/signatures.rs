//! Which signatures open a gate.

use super::signing::{SLSA_PREDICATE, Sigstore};
use super::*;

const ISSUER: &str = "https://token.actions.githubusercontent.com";
const WORKFLOW: &str = "https://github.com/acme/app/.github/workflows/release.yml@refs/tags/";

fn promote(server: &Server, tag: &str) -> Result<String, String> {
    cli(server, &format!("promote build/app:{tag} prod/app:{tag}"), "")
}

#[tokio::test]
async fn only_a_signature_of_the_named_key_over_this_digest_counts_in_either_format() {
    let (server, key, other) = (start(&[]).await, Key::generate(), Key::generate());
    let client = server.client();
    gate(&server, &signed_by(&key));
    let mut digests = Vec::new();
    for tag in ["bundle", "tag", "wrong-key", "copied", "junk"] {
        digests.push(client.push_image("build/app", tag, tag).await);
    }
    sign(client, "build/app", &image("bundle"), &key).await;
    sign_with_tag(client, "build/app", [digests[1]; 2], &key).await;
    sign(client, "build/app", &image("wrong-key"), &other).await;
    sign_with_tag(client, "build/app", [digests[2]; 2], &other).await;
    attach(client, "build/app", &image("copied"), &key.bundle(&digests[0].to_string(), COSIGN_PREDICATE)).await;
    sign_with_tag(client, "build/app", [digests[3], digests[1]], &key).await;
    attach(client, "build/app", &image("junk"), b"{\"mediaType\":").await;
    for (tag, is_signed) in [("bundle", true), ("tag", true), ("wrong-key", false), ("copied", false), ("junk", false)]
    {
        let signers = client.get(&format!("/api/v1/signers?repository=build/app&tag={tag}")).await.expect(200).json();
        assert_eq!(signers["verified"], json!(Vec::from_iter(is_signed.then_some("CI"))), "{tag}");
        match promote(&server, tag) {
            Ok(_) => assert!(is_signed, "{tag}"),
            Err(text) => assert!(!is_signed && text.contains("not signed by a named signer ("), "{tag}: {text}"),
        }
    }
}

#[tokio::test]
async fn a_keyless_bundle_needs_the_root_the_issuer_the_identity_and_the_predicate() {
    let (server, sigstore, other) = (start(&[]).await, Sigstore::with_logs(), Sigstore::with_logs());
    let signer = json!({ "issuer": ISSUER, "identity": format!("{WORKFLOW}*"), "predicate": SLSA_PREDICATE });
    gate(&server, &format!("signedBy: [{signer}], trustedRoot: {}", json!(sigstore.trusted_root())));
    let identity = format!("{WORKFLOW}v1");
    for (tag, sigstore, predicate, issuer, identity) in [
        ("right", &sigstore, SLSA_PREDICATE, ISSUER, identity.as_str()),
        ("root", &other, SLSA_PREDICATE, ISSUER, &identity),
        ("predicate", &sigstore, COSIGN_PREDICATE, ISSUER, &identity),
        ("issuer", &sigstore, SLSA_PREDICATE, "https://gitlab.com", &identity),
        ("identity", &sigstore, SLSA_PREDICATE, ISSUER, &identity.replace("acme", "evil")),
    ] {
        let digest = server.client().push_image("build/app", tag, tag).await.to_string();
        attach(server.client(), "build/app", &image(tag), &sigstore.bundle(&digest, predicate, issuer, identity)).await;
        assert_eq!(promote(&server, tag).is_ok(), tag == "right", "{tag}");
    }
    assert_has(&cli(&server, "check prod/app:right", "").unwrap(), &[&format!("signed by {identity}")]);
}

#[tokio::test]
async fn the_signature_of_an_index_covers_its_platforms_and_later_junk_does_not_displace_it() {
    let (server, key) = (start(&[]).await, Key::generate());
    gate(&server, &signed_by(&key));
    let (index, [amd, _]) = push_platforms(server.client(), "build/app").await;
    sign(server.client(), "build/app", &index, &key).await;
    for number in 0..200 {
        attach(server.client(), "build/app", &index, number.to_string().as_bytes()).await;
    }
    promote(&server, "multi").unwrap();
    cli(&server, &format!("tag move prod/app:amd prod/app@{amd}"), "").unwrap();
}

#[tokio::test]
async fn a_gate_with_a_malformed_key_or_root_is_not_applied() {
    let (server, pem) = (start(&[]).await, Key::generate().public_pem());
    for (more, cause) in [
        (json!({ "signedBy": [{ "key": "cosign.pub" }] }), "PEM"),
        (json!({ "signedBy": [{ "key": pem.replace("PUBLIC", "PRIVATE") }] }), "private"),
        (json!({ "signedBy": [{ "key": pem.replacen("MF", "", 1) }] }), "key"),
        (json!({ "signedBy": [{ "issuer": ISSUER }] }), "identity"),
        (json!({ "signedBy": [{ "issuer": ISSUER, "identity": "a@b.test" }], "trustedRoot": "{}" }), "root"),
        (json!({}), "signedBy, vulnerabilities or both"),
    ] {
        let spec = more.to_string().replacen('{', "{repositories: ['prod/**'], ", 1);
        assert_has(&cli(&server, "gate apply prod -", &spec).unwrap_err(), &[cause]);
    }
    cli(&server, "gate show prod", "").unwrap_err();
}

#[tokio::test]
async fn a_name_that_two_gates_have_for_different_keys_is_shown_with_its_gate() {
    let (server, [key, other]) = (start(&[]).await, [Key::generate(), Key::generate()]);
    let apply =
        |key| cli(&server, "gate apply test -", &format!("{{repositories: ['test/**'], {}}}", signed_by(key))).unwrap();
    let signers =
        async || server.client().get("/api/v1/signers?repository=build/app&tag=1").await.json()["verified"].take();
    gate(&server, &signed_by(&key));
    apply(&other);
    server.client().push_image("build/app", "1", "one").await;
    sign(server.client(), "build/app", &image("one"), &other).await;
    assert_eq!(signers().await, json!(["CI of gate test"]));
    sign(server.client(), "build/app", &image("one"), &key).await;
    assert_eq!(signers().await, json!(["CI"]));
}
