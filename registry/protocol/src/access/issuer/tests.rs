//! How the claims of a token become a caller, and which settings of an issuer are valid.

#![allow(clippy::unwrap_used)]

use serde_json::json;

use super::*;

fn claims(value: &Value) -> Map<String, Value> {
    value.as_object().unwrap().clone()
}

fn issuer(value: Value) -> Issuer {
    let mut document = json!({ "issuer": "https://ci.example.com", "audiences": ["registry"], "rules": [{}] });
    document.as_object_mut().unwrap().extend(value.as_object().unwrap().clone());
    serde_json::from_value(document).unwrap()
}

#[test]
fn rules_map_the_claims_of_a_token_to_groups_and_an_account() {
    let ci = issuer(json!({ "rules": [
        { "claims": { "repository": "acme/*", "ref": "refs/heads/main" }, "groups": ["release"] },
        { "claims": { "repository": "acme/*" }, "groups": ["ci"], "account": "ci-{owner}" },
    ] }));
    let token = |change: Value| {
        let mut all =
            json!({ "sub": "repo:acme/app", "repository": "acme/app", "ref": "refs/heads/x", "owner": "acme" });
        all.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
        ci.identify("github", &claims(&all)).ok()
    };
    let known = token(json!({})).unwrap();
    assert_eq!((known.subject.as_str(), known.name.as_deref()), ("github:repo:acme/app", None));
    assert_eq!((known.groups, known.account.as_deref()), (["ci".to_owned()].into(), Some("ci-acme")));
    let known = token(json!({ "ref": "refs/heads/main" })).unwrap();
    assert_eq!(known.groups, ["ci".to_owned(), "release".to_owned()].into());
    for (what, change) in [
        ("another owner", json!({ "repository": "evil/app" })),
        ("an owner whose name is only in the middle", json!({ "repository": "evil/acme/x" })),
        ("no name", json!({ "sub": "" })),
        ("a name that breaks a line", json!({ "sub": "a\nb" })),
        ("a claim of the account is missing", json!({ "owner": null })),
        ("a claim of the account says two things", json!({ "owner": ["a", "b"] })),
    ] {
        assert_eq!(token(change), None, "{what}");
    }
}

#[test]
fn a_claim_is_selected_by_name_or_path_and_a_list_matches_by_one_item() {
    let all = claims(&json!({
        "sub": "s", "a/b": "whole", "a": { "b": "path" }, "kubernetes.io": { "namespace": "apps", "pod": { "uid": 7 } },
        "groups": ["x", "y", { "z": 1 }], "admin": true,
    }));
    for (claim, expected) in [
        ("a/b", vec!["whole"]),
        ("kubernetes.io/namespace", vec!["apps"]),
        ("kubernetes.io/pod/uid", vec!["7"]),
        ("kubernetes.io/pod", vec![]),
        ("groups", vec!["x", "y"]),
        ("admin", vec!["true"]),
        ("none", vec![]),
        ("none/x", vec![]),
    ] {
        assert_eq!(texts(&all, claim), expected, "{claim}");
    }
    let rule = |claim: &str, wanted: &str| IssuerRule {
        claims: Some([(claim.to_owned(), wanted.to_owned())].into()),
        ..IssuerRule::default()
    };
    assert!(
        rule("groups", "y").fits(&all)
            && !rule("groups", "z").fits(&all)
            && rule("kubernetes.io/namespace", "app*").fits(&all)
    );
    assert!(IssuerRule::default().fits(&all));
}

#[test]
fn groups_of_an_issuer_have_its_name_as_a_prefix() {
    let dex = issuer(json!({ "groupsClaim": "groups", "nameClaim": "email", "ownsNames": true }));
    let token = |change: Value| {
        let mut all = claims(&json!({ "sub": "1", "email": "a@b.c", "email_verified": true }));
        all.extend(claims(&change));
        all
    };
    let known = dex.identify("corp", &token(json!({ "groups": ["dev", "corp:dev", ""] }))).unwrap();
    assert_eq!(known.groups, ["corp:dev".to_owned(), "corp:corp:dev".to_owned()].into());
    assert_eq!(known.name.as_deref(), Some("a@b.c"));
    assert_eq!(
        dex.identify("corp", &token(json!({ "groups": ["dev", "a\nb"] }))),
        Err(ExternalIdentityError::Group { claim: "groups".into() }),
        "a rule may deny something to the group"
    );
}

#[test]
fn an_email_address_is_used_only_if_the_issuer_has_verified_it() {
    let issuers = [
        issuer(json!({ "nameClaim": "email" })),
        issuer(json!({ "rules": [{ "claims": { "email": "*@acme.com" } }] })),
        issuer(json!({ "rules": [{ "account": "{email}" }] })),
    ];
    let token = |verified: Value| claims(&json!({ "sub": "1", "email": "a@acme.com", "email_verified": verified }));
    for issuer in &issuers {
        for verified in [json!(false), json!("false"), json!(null), json!("yes"), json!(1)] {
            assert!(
                issuer.identify("corp", &token(verified.clone())).is_err(),
                "{verified}: the user may have entered any address"
            );
        }
        // Some providers send a string.
        for verified in [json!(true), json!("true")] {
            assert!(issuer.identify("corp", &token(verified)).is_ok());
        }
    }
    let unnamed = issuer(json!({})).identify("corp", &token(json!(false))).unwrap();
    assert_eq!(unnamed.subject, "corp:1", "the address does not matter if it is not used");
}

#[test]
fn the_reason_for_a_rejection_names_the_claim() {
    // A token of Microsoft Entra ID: https://learn.microsoft.com/entra/identity-platform/id-token-claims-reference
    let entra = claims(&json!({ "sub": "x", "preferred_username": "bob@example.com", "email": "bob@example.com" }));
    let why = |change: Value| issuer(change).identify("corp", &entra).unwrap_err().to_string();
    for (change, words) in [
        (json!({ "nameClaim": "email" }), ["email_verified", "preferred_username"]),
        (json!({ "nameClaim": "upn" }), ["\"upn\"", "nameClaim"]),
        (json!({ "rules": [{ "claims": { "email": "*@example.com" } }] }), ["email_verified", "no rule matches"]),
        (json!({ "rules": [{ "account": "{nick}" }] }), ["{nick}", "lacks a claim"]),
    ] {
        let why = why(change.clone());
        assert!(words.iter().all(|word| why.contains(word)) && !why.contains("bob"), "{change}: {why}");
    }
    let known = issuer(json!({ "nameClaim": "preferred_username" })).identify("corp", &entra).unwrap();
    assert_eq!(known.subject, "corp:bob@example.com");
}

#[test]
fn invalid_settings_are_rejected() {
    assert_eq!(issuer(json!({})).problems(), Vec::<String>::new());
    for (what, change) in [
        ("audiences", json!({ "audiences": [] })),
        ("audiences", json!({ "audiences": [""] })),
        ("rules", json!({ "rules": [] })),
        ("issuer", json!({ "issuer": "http://example.com" })),
        ("issuer", json!({ "issuer": "https://user@example.com" })),
        ("issuer", json!({ "issuer": "https://" })),
        ("keys", json!({ "keys": "{}" })),
        ("keys", json!({ "keys": "{\"keys\":[{\"kty\":\"oct\"}]}" })),
        ("ca", json!({ "ca": "x" })),
        ("group", json!({ "rules": [{ "groups": ["corp:dev"] }] })),
        ("account", json!({ "rules": [{ "account": "" }] })),
    ] {
        let problems = issuer(change).problems();
        assert!(problems.len() == 1 && problems[0].contains(what), "{what}: {problems:?}");
    }
    for (name, is_good) in
        [("github", true), ("kube", true), ("user", false), ("x", false), ("a-b", false), ("group", false)]
    {
        assert_eq!(is_issuer_name(name), is_good, "{name}");
    }
    for (address, is_good) in [
        ("http://127.0.0.1:5556/dex", true),
        ("http://127.0.0.1.evil.com", false),
        ("http://localhost/", true),
        ("ftp://x", false),
    ] {
        assert_eq!(is_issuer_url(address), is_good, "{address}");
    }
}

#[test]
fn a_token_is_rejected_if_it_leaves_out_a_claim_that_groups_depend_on() {
    let overage = json!({ "sub": "s", "tid": "ours", "_claim_names": { "groups": "src1" } });
    let implicit = json!({ "sub": "s", "tid": "ours", "hasgroups": true });
    let by_rule = |tenant: &str| json!({ "rules": [{}, { "claims": { "tid": tenant, "groups": "guests" }, "groups": ["guests"] }] });
    for token in [&overage, &implicit] {
        let identify = |settings: Value| issuer(settings).identify("corp", &claims(token)).map(drop);
        for settings in [json!({ "groupsClaim": "groups" }), by_rule("ours")] {
            assert_eq!(identify(settings), Err(ExternalIdentityError::LeftOut { claim: "groups".into() }), "{token}");
        }
        for settings in [json!({}), json!({ "groupsClaim": "roles" }), by_rule("another")] {
            assert_eq!(identify(settings), Ok(()), "nothing depends on the groups of {token}");
        }
    }

    let nested = issuer(json!({ "groupsClaim": "access/roles" }));
    assert!(nested.identify("corp", &claims(&json!({ "sub": "s", "_claim_names": { "access": "a" } }))).is_err());
    assert!(nested.identify("corp", &claims(&json!({ "sub": "s" }))).is_ok(), "a person can be in no group");
}
