//! A promotion never leaves behind what its source has under a tag such as `sha256-<hex>.sig`.

use serde_json::{Value, json};

use super::{assert_has, cli, json, start};
use crate::access::api;
use crate::support::server::Server;

/// Pushes `build/app:1`, and returns the tag of its signatures.
async fn push_image(server: &Server) -> String {
    format!("sha256-{}.sig", server.client().push_image("build/app", "1", "image").await.hex())
}

/// Signs as cosign 2 does: all layers have the same payload, and differ in their annotations.
async fn sign(server: &Server, repository: &str, tag: &str, signers: &[&str]) {
    let mut manifest = server.client().image(repository, "payload").await;
    let layer = |signer: &&str| {
        let mut layer = manifest["layers"][0].clone();
        layer["annotations"] = json!({ "dev.cosignproject.cosign/signature": signer });
        layer
    };
    let layers: Value = signers.iter().map(layer).collect();
    manifest["layers"] = layers;
    server.client().put_manifest(repository, tag, &manifest).await.expect(201);
}

async fn signers(server: &Server, tag: &str) -> Vec<String> {
    let manifest = server.client().get(&format!("/v2/prod/app/manifests/{tag}")).await.expect(200).json();
    let signer =
        |layer: &Value| layer["annotations"]["dev.cosignproject.cosign/signature"].as_str().unwrap().to_owned();
    manifest["layers"].as_array().unwrap().iter().map(signer).collect()
}

#[tokio::test]
async fn a_promotion_brings_a_new_signature_and_keeps_those_of_the_target() {
    let server = start(&[]).await;
    let tag = push_image(&server).await;
    sign(&server, "build/app", &tag, &["ci"]).await;
    cli(&server, "promote build/app:1 prod/app:canary", "").unwrap();

    sign(&server, "build/app", &tag, &["ci", "qa"]).await;
    let promoted = json(&server, "promote build/app:1 prod/app:stable");
    cli(&server, &format!("undo {}", promoted["positions"][0]), "").unwrap();
    assert_eq!(signers(&server, &tag).await, ["ci", "qa"]);

    sign(&server, "prod/app", &tag, &["ci", "qa", "ops"]).await;
    cli(&server, "promote build/app:1 prod/app:stable", "").unwrap();
    assert_eq!(signers(&server, &tag).await, ["ci", "qa", "ops"]);
}

#[tokio::test]
async fn a_promotion_fails_if_both_sides_have_signatures_of_their_own_until_it_names_the_tag() {
    let server = start(&[]).await;
    let tag = push_image(&server).await;
    sign(&server, "build/app", &tag, &["ci"]).await;
    sign(&server, "prod/app", &tag, &["ops"]).await;

    let failure = cli(&server, "promote build/app:1 prod/app:stable --yes", "").unwrap_err();
    assert_has(&failure, &[&format!("also promote build/app:{tag} to prod/app:{tag}")]);
    server.client().get("/v2/prod/app/manifests/stable").await.expect(404);

    for (side, signer) in [("prod", "ops"), ("build", "ci")] {
        cli(&server, &format!("promote build/app:1 prod/app:stable {side}/app:{tag} prod/app:{tag}"), "").unwrap();
        assert_eq!(signers(&server, &tag).await, [signer]);
    }
}

#[tokio::test]
async fn a_promotion_fails_if_it_may_not_move_the_tag_of_the_signatures() {
    for policy in [
        "writeOnce: [{repositories: [prod/**], tags: ['*.sig']}]",
        "rules: [{subjects: [everyone], repositories: [prod/**], deny: [overwrite]}]",
    ] {
        let server = start(&[]).await;
        let tag = push_image(&server).await;
        sign(&server, "build/app", &tag, &["ci", "qa"]).await;
        sign(&server, "prod/app", &tag, &["ci"]).await;
        cli(&server, "policy apply strict -", policy).unwrap();

        let moves = json!({ "moves": [{ "tag": "prod/app:stable", "to": "build/app:1" }] });
        api(server.client(), "POST", "moves?overrideWriteOnce=true", &moves).await.expect_error(409, "DENIED");
        assert_eq!(signers(&server, &tag).await, ["ci"]);
    }
}

#[tokio::test]
async fn a_repeated_release_brings_a_new_signature_and_is_then_in_place() {
    let server = start(&[]).await;
    let tag = push_image(&server).await;
    let release =
        || cli(&server, "release -", "{name: r, moves: [{from: 'build/app:1', to: 'prod/app:1', expect: none}]}");
    release().unwrap();

    for signed in [&["ci"][..], &["ci", "qa"]] {
        sign(&server, "build/app", &tag, signed).await;
        assert_has(&release().unwrap(), &["released r"]);
        assert_eq!(signers(&server, &tag).await, signed);
        assert_has(&release().unwrap(), &["in place already"]);
    }
}
