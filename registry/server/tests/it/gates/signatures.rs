//! Which signatures open a gate.

use super::exemptions::{artifact, put_artifact};
use super::signing::{SLSA_PREDICATE, Sigstore};
use super::*;
use crate::web::Browser;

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
        let spec = more.to_string().replacen('{', "{repositories: ['prod/**'], mode: Enforce, ", 1);
        assert_has(&cli(&server, "gate apply prod -", &spec).unwrap_err(), &[cause]);
    }
    cli(&server, "gate show prod", "").unwrap_err();
}

#[tokio::test]
async fn a_name_that_two_gates_have_for_different_keys_is_shown_with_its_gate() {
    let (server, [key, other]) = (start(&[]).await, [Key::generate(), Key::generate()]);
    let apply = |key| {
        cli(&server, "gate apply test -", &format!("{{repositories: ['test/**'], mode: Report, {}}}", signed_by(key)))
            .unwrap()
    };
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

#[tokio::test]
async fn a_keyless_signature_of_cosign_2_counts_under_its_tag_and_as_a_referrer_if_it_is_for_the_named_source() {
    let (server, mut sigstore) = (start(&[]).await, Sigstore::with_logs());
    let signer =
        json!({ "issuer": ISSUER, "identity": format!("{WORKFLOW}*"), "sourceOwner": "https://github.com/acme" });
    let roots = format!("{}\n{}\n", Sigstore::with_timestamps().trusted_root(), sigstore.trusted_root());
    gate(&server, &format!("signedBy: [{signer}], trustedRoot: {}", json!(roots)));
    let (client, own) = (server.client(), "https://github.com/acme/web");
    for (tag, source) in [("tag", own), ("referrer", own), ("caller", "https://github.com/evil/app")] {
        sigstore.source = Some(source);
        let digest = client.push_image("build/app", tag, tag).await;
        let (payload, annotations) = sigstore.simple_signing(&digest.to_string(), ISSUER, &format!("{WORKFLOW}v1"));
        let mut manifest = client.image("build/app", std::str::from_utf8(&payload).unwrap()).await;
        manifest["layers"][0]["mediaType"] = json!("application/vnd.dev.cosign.simplesigning.v1+json");
        manifest["layers"][0]["annotations"] = annotations;
        if tag == "referrer" {
            manifest["config"]["mediaType"] = json!("application/vnd.dev.cosign.artifact.sig.v1+json");
            manifest["subject"] = descriptor_of(&image(tag));
            put_by_digest(client, "build/app", &manifest).await;
        } else {
            client.put_manifest("build/app", &signature_tag(digest), &manifest).await.expect(201);
        }
    }
    promote(&server, "tag").unwrap();
    promote(&server, "referrer").unwrap();
    assert_has(&promote(&server, "caller").unwrap_err(), &["claims the source owner https://github.com/evil"]);
}

#[tokio::test]
async fn a_refusal_names_signatures_that_a_gate_cannot_use() {
    let (server, key) = (start(&[]).await, Key::generate());
    let client = server.client();
    gate(&server, &signed_by(&key));
    for (tag, kind, words) in [
        ("notation", "application/vnd.cncf.notary.signature", "gates cannot verify its signature of Notation"),
        ("pgp", "application/pgp-signature", "the type application/pgp-signature"),
    ] {
        client.push_image("build/app", tag, tag).await;
        let mut signature = artifact(kind, tag, Some(&image(tag)));
        signature["artifactType"] = json!(kind);
        put_artifact(client, "build/app", "", (&signature, tag)).await.expect(201);
        assert_has(&promote(&server, tag).unwrap_err(), &[words]);
    }
    let tag = signature_tag(client.push_image("build/app", "attested", "attested").await).replace(".sig", ".att");
    let attestation = artifact("application/vnd.dsse.envelope.v1+json", "envelope", None);
    put_artifact(client, "build/app", &tag, (&attestation, "envelope")).await.expect(201);
    assert_has(&promote(&server, "attested").unwrap_err(), &["under an .att tag"]);
    push_platforms(client, "build/app").await;
    for platform in ["amd64", "arm64"] {
        sign(client, "build/app", &image(platform), &key).await;
    }
    assert_has(&promote(&server, "multi").unwrap_err(), &["the image index needs its own"]);
}

#[tokio::test]
async fn lists_commands_and_pages_agree_on_whether_a_signature_is_verified() {
    let (server, key) = (start(&[]).await, Key::generate());
    let client = server.client();
    for name in ["real", "fake", "bare"] {
        client.push_image(&format!("build/{name}"), "1", name).await;
    }
    sign(client, "build/real", &image("real"), &key).await;
    attach(client, "build/fake", &image("fake"), b"{}").await;
    let states = async |name: &str| {
        let browser = Browser::new(client);
        let texts = [
            cli(&server, &format!("tag list build/{name}"), "").unwrap(),
            cli(&server, &format!("image list build/{name}"), "").unwrap(),
            cli(&server, &format!("image show build/{name}:1"), "").unwrap(),
            browser.read(&format!("/build/{name}")).await,
            browser.read(&format!("/build/{name}:1")).await,
        ];
        texts.map(|text| {
            let text = text.replace('-', " ").replace("Signed by", "verified");
            ["not verified", "verified"].into_iter().find(|state| text.contains(state)).unwrap_or_default()
        })
    };
    assert_eq!(states("real").await, ["not verified"; 5]);
    gate(&server, &signed_by(&key));
    for (name, state) in [("real", "verified"), ("fake", "not verified"), ("bare", "")] {
        assert_eq!(states(name).await, [state; 5], "{name}");
    }
    gate(&server, &signed_by(&Key::generate()));
    assert_eq!(states("real").await, ["not verified"; 5]);
}
