//! Vulnerabilities of other registries that allowed access without permission. Each test shows that Roadstead does not
//! have them.

use std::time::Instant;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use roadstead_protocol::access::messages::{ListKeys, SigningKey};
use serde_json::{Value, json};

use super::{BOB, Team, bearer};
use crate::support::{Registry, raw};

fn encoded(value: &Value) -> String {
    URL_SAFE_NO_PAD.encode(value.to_string())
}

/// The header and the claims of a token.
fn parts(token: &str) -> (Value, Value) {
    let decode = |part: &str| serde_json::from_slice(&URL_SAFE_NO_PAD.decode(part).unwrap()).unwrap();
    let mut parts = token.split('.');
    (decode(parts.next().unwrap()), decode(parts.next().unwrap()))
}

/// Signs a token with any header, claims and key.
fn signed(key: &SigningKey, header: &Value, claims: &Value) -> String {
    let message = format!("{}.{}", encoded(header), encoded(claims));
    let header: jsonwebtoken::Header = jsonwebtoken::Header::new(jsonwebtoken::Algorithm::EdDSA);
    let key = jsonwebtoken::EncodingKey::from_ed_der(&key.private);
    let signature = jsonwebtoken::crypto::sign(message.as_bytes(), &key, header.alg).unwrap();
    format!("{message}.{signature}")
}

/// Tokens that contain their own key or select another algorithm.
#[tokio::test]
async fn cve_2025_24976_a_token_is_verified_only_with_the_registrys_keys() {
    let team = Team::start().await;
    let good = bearer(&team.bob, &["repository:team/x:pull,push"]).await;
    let signing_key = team.registry.index.query(ListKeys).await.unwrap().remove(0);
    let (header, claims) = parts(&good);
    let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ED25519).unwrap();
    let other_key = SigningKey {
        encrypted_with: None,
        id: signing_key.id.clone(),
        private: pair.serialize_der().into(),
        public: bytes::Bytes::copy_from_slice(pair.public_key_raw()),
        created: signing_key.created,
    };
    let with = |changes: Value| {
        let mut header = header.clone();
        header.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        header
    };
    let jwk = json!({ "kty": "OKP", "crv": "Ed25519", "x": URL_SAFE_NO_PAD.encode(&other_key.public) });
    let by_hmac = |secret: &[u8]| {
        let header = encoded(&with(json!({ "alg": "HS256" })));
        let message = format!("{header}.{}", encoded(&claims));
        let key = jsonwebtoken::EncodingKey::from_secret(secret).unwrap();
        format!(
            "{message}.{}",
            jsonwebtoken::crypto::sign(message.as_bytes(), &key, jsonwebtoken::Algorithm::HS256).unwrap()
        )
    };
    let attempts = [
        ("another key with the right id", signed(&other_key, &header, &claims)),
        ("another key in jwk", signed(&other_key, &with(json!({ "jwk": jwk })), &claims)),
        ("another key by jku", signed(&other_key, &with(json!({ "jku": "https://example.com/keys" })), &claims)),
        ("another key in x5c", signed(&other_key, &with(json!({ "x5c": ["AAAA"] })), &claims)),
        ("the right key, and a jwk", signed(&signing_key, &with(json!({ "jwk": jwk })), &claims)),
        ("an unknown crit", signed(&signing_key, &with(json!({ "crit": ["x"], "x": 1 })), &claims)),
        ("another id", signed(&other_key, &with(json!({ "kid": "0000" })), &claims)),
        ("no id", signed(&signing_key, &json!({ "typ": "JWT", "alg": "EdDSA" }), &claims)),
        ("alg none", format!("{}.{}.", encoded(&with(json!({ "alg": "none" }))), encoded(&claims))),
        ("hmac with the public key", by_hmac(&signing_key.public)),
        ("no signature", format!("{}.{}.", encoded(&header), encoded(&claims))),
        ("another signature", format!("{}x", good.trim_end_matches(|c: char| c != '.'))),
    ];
    for (what, token) in attempts {
        team.registry.authorized(&format!("Bearer {token}")).get("/v2/").await.expect(401);
        assert_ne!(token, good, "{what}");
    }
    team.registry
        .authorized(&format!("Bearer {}", signed(&signing_key, &header, &claims)))
        .get("/v2/")
        .await
        .expect(200);
}

/// Tokens for another registry, and tokens that are expired or not valid yet.
#[tokio::test]
async fn serverless_registry_154_a_token_is_valid_only_for_this_registry_and_until_it_expires() {
    let team = Team::start().await;
    let good = bearer(&team.bob, &["repository:team/x:pull"]).await;
    let signing_key = team.registry.index.query(ListKeys).await.unwrap().remove(0);
    let (header, claims) = parts(&good);
    let now = claims["iat"].as_u64().unwrap();
    for (what, change, status) in [
        ("nothing", json!({}), 200),
        ("aud", json!({ "aud": "another" }), 401),
        ("aud as a list", json!({ "aud": [claims["aud"], "another"] }), 401),
        ("iss", json!({ "iss": "another" }), 401),
        ("expired", json!({ "exp": now - 1 }), 401),
        ("not valid yet", json!({ "nbf": now + 60 }), 401),
        ("exp as text", json!({ "exp": "9999999999" }), 401),
        ("no exp", json!({ "exp": null }), 401),
        ("the proof of another account", json!({ "proof": { "account": "root", "by": { "Password": 1 } } }), 401),
    ] {
        let mut claims = claims.clone();
        claims.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
        let token = signed(&signing_key, &header, &claims);
        let answer = team.registry.authorized(&format!("Bearer {token}")).get("/v2/").await;
        assert_eq!(answer.status.as_u16(), status, "{what}");
    }
    let holder = team.registry.authorized(&format!("Bearer {good}"));
    holder.request("POST", "/v2/team/x/blobs/uploads/").send().await.expect_error(401, "UNAUTHORIZED");
    holder.get("/v2/team/y/manifests/v1").await.expect_error(401, "UNAUTHORIZED");
}

/// A header that consists of separators must not cost much time or memory.
#[tokio::test]
async fn cve_2025_30204_a_header_of_dots_is_cheap() {
    let team = Team::start().await;
    for length in [100, 8 << 10, 1 << 20] {
        let began = Instant::now();
        let request = format!(
            "GET /v2/ HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer {}\r\nconnection: close\r\n\r\n",
            ".".repeat(length)
        );
        let answer = raw::exchange(&team.registry.address.to_string(), request.as_bytes()).await;
        let status: u16 = answer.split(' ').nth(1).unwrap_or("0").parse().unwrap_or(0);
        assert!([0, 400, 401, 431].contains(&status), "{length}: {answer}");
        assert!(began.elapsed().as_secs() < 5);
    }
}

/// Removing a user from a group applies to the next request, even with a token that was issued before.
#[tokio::test]
async fn cve_2025_23208_removing_a_user_from_a_group_applies_at_once() {
    let team = Team::start().await;
    team.bob.push_blob("team/x", b"x").await;
    let token = bearer(&team.bob, &["repository:team/x:pull,push"]).await;
    super::api(&team.root, "PATCH", "groups/dev", &json!({ "remove": ["bob"] })).await.expect(204);
    team.bob.request("POST", "/v2/team/x/blobs/uploads/").send().await.expect_error(403, "DENIED");
    team.registry
        .authorized(&format!("Bearer {token}"))
        .request("POST", "/v2/team/x/blobs/uploads/")
        .send()
        .await
        .expect_error(403, "DENIED");
}

/// Other spellings of a path get the same decision, or an error.
#[tokio::test]
async fn go_2022_0785_every_spelling_of_a_path_is_authorized_alike() {
    let team = Team::start().await;
    team.root.push_image("hidden/x", "v1", "layer").await;
    for path in [
        "/v2/_catalog",
        "/v2/_catalog/",
        "//v2/_catalog",
        "/v2//_catalog",
        "/V2/_catalog",
        "/v2/%5fcatalog",
        "/v2/./_catalog",
        "/v2/x/../_catalog",
        "/v2%2f_catalog",
        "/v2/hidden/x/manifests/v1",
        "/v2/hidden%2fx/manifests/v1",
        "/v2/hidden/x/manifests%2fv1",
        "/v2/%68idden/x/manifests/v1",
        "/v2/hidden//x/manifests/v1",
        "/v2/team/../hidden/x/manifests/v1",
        "/api/v1/users",
        "//api/v1/users",
        "/api//v1/users",
        "/api/v1/%75sers",
        "/api/v1/users/",
        "/API/v1/users",
    ] {
        for client in [&*team.registry, &team.carol] {
            let answer = client.get(path).await;
            let status = answer.status.as_u16();
            let is_empty_list = answer.body.starts_with(b"{\"repositories\":[]");
            // The redirect leads to the normal path, which is authorized.
            let is_sent_on = status == 301 && answer.header("location").starts_with("/v2/");
            let is_good = status >= 400 || is_empty_list || is_sent_on;
            assert!(is_good, "{path}: {status} {}", String::from_utf8_lossy(&answer.body));
        }
    }
}

/// The response time must not reveal whether a user exists.
#[tokio::test]
async fn go_2023_2109_an_unknown_user_takes_as_long_as_a_wrong_password() {
    let team = Team::start().await;
    let time = |name: &'static str| {
        // A new password each time, since known wrong passwords are rejected from the cache.
        let client = team.registry.as_user(name, &format!("wrong password {:?}", Instant::now()));
        async move {
            let began = Instant::now();
            client.get("/v2/").await.expect_error(401, "UNAUTHORIZED");
            began.elapsed()
        }
    };
    // The first attempts are not delayed, and the fastest one is closest to the time of the hash.
    let (mut known, mut unknown) = (Vec::new(), Vec::new());
    for _ in 0..3 {
        known.push(time("carol").await);
        unknown.push(time("nobody").await);
    }
    let (known, unknown) = (known.into_iter().min().unwrap(), unknown.into_iter().min().unwrap());
    assert!(unknown * 3 > known, "{unknown:?} for an unknown user, {known:?} for an existing one");
}

#[tokio::test]
async fn a_malformed_authorization_header_does_not_count_as_anonymous() {
    let team = Team::start().await;
    team.root.push_image("public/x", "v1", "open").await;
    team.registry.get("/v2/public/x/manifests/v1").await.expect(200);
    let good = bearer(&team.bob, &["repository:team/app:pull"]).await;
    let signed_otherwise = format!("Bearer {}x", good.trim_end_matches(|c: char| c != '.'));
    for header in ["Basic", "Basic !!!", "Basic Ym9i", "Digest x", "Basic Ym9iOgA=", "x", &signed_otherwise] {
        team.registry.authorized(header).get("/v2/public/x/manifests/v1").await.expect(401);
    }
    // A text that cannot be a token counts as anonymous (Homebrew sends the first one).
    team.root.push_image("hidden/x", "v1", "secret").await;
    for header in ["Bearer QQ==", "Bearer x", "bearer a.b.c", "Bearer"] {
        let client = team.registry.authorized(header);
        client.get("/v2/public/x/manifests/v1").await.expect(200);
        let answer = client.get("/v2/hidden/x/manifests/v1").await.expect_error(401, "UNAUTHORIZED");
        assert!(answer.header("www-authenticate").contains("error=\"invalid_token\""), "{answer:?}");
        client.request("POST", "/v2/public/x/blobs/uploads/").send().await.expect_error(401, "UNAUTHORIZED");
        client.get("/v2/").await.expect_error(401, "UNAUTHORIZED");
    }
    // Reserved names and other spellings are no accounts.
    for name in ["anonymous", "everyone", "token", "machine", "user:bob", "BOB", " bob", "bob\0"] {
        team.registry.as_user(name, BOB).get("/v2/").await.expect(401);
    }
}

/// A page of another site makes a browser with stored credentials submit a form.
#[tokio::test]
async fn go_2022_0876_a_form_of_another_site_changes_nothing() {
    let team = Team::start().await;
    let body = json!({ "name": "eve", "administrator": true }).to_string();
    for content_type in ["text/plain", "application/x-www-form-urlencoded", "multipart/form-data; boundary=x"] {
        let request =
            team.root.request("POST", "/api/v1/users").header("content-type", content_type).body(body.clone());
        request.send().await.expect_error(415, "UNSUPPORTED");
    }
    team.root.request("POST", "/api/v1/users").body(body).send().await.expect_error(415, "UNSUPPORTED");
    super::api(&team.root, "GET", "users/eve", &json!(null)).await.expect_error(404, "NAME_UNKNOWN");
    // No response makes a browser store credentials, or allows another site to read it.
    for path in ["/v2/", "/api/v1/users", "/v2/_catalog"] {
        let answer = team.registry.get(path).await.expect(401);
        assert!(answer.header("www-authenticate").starts_with("Bearer "), "{path}");
        assert_eq!(answer.header("access-control-allow-origin"), "");
        assert_eq!(answer.header("set-cookie"), "");
    }
}

/// Browsers attach stored credentials even to requests that a page of another site causes.
#[tokio::test]
async fn a_page_of_another_site_changes_nothing() {
    let team = Team::start().await;
    let request =
        |method: &str, path: &str, site: &str| team.bob.request(method, path).header("sec-fetch-site", site).send();
    for site in ["cross-site", "same-site"] {
        request("POST", "/v2/team/app/blobs/uploads/", site).await.expect_error(403, "DENIED");
        request("POST", "/api/v1/users/bob/tokens", site).await.expect_error(403, "DENIED");
        request("GET", "/v2/", site).await.expect(200);
    }
    request("POST", "/v2/team/app/blobs/uploads/", "same-origin").await.expect(202);
}

/// Old browsers, and all over plain HTTP, send no `Sec-Fetch-Site`.
#[tokio::test]
async fn a_foreign_origin_alone_changes_nothing() {
    let team = Team::start().await;
    let request = |method: &str, path: &str, origin: &str| {
        team.bob.request(method, path).header("host", "registry.example:5000").header("origin", origin)
    };
    let upload = "/v2/team/app/blobs/uploads/";

    for origin in ["http://evil.example", "http://registry.example:8080", "null"] {
        request("POST", upload, origin).send().await.expect_error(403, "DENIED");
        request("POST", "/api/v1/users/bob/tokens", origin).send().await.expect_error(403, "DENIED");
        request("GET", "/v2/", origin).send().await.expect(200);
    }

    request("POST", upload, "http://registry.example:5000").send().await.expect(202);
    let proxied = request("POST", upload, "https://front.example").header("x-forwarded-host", "front.example");
    proxied.send().await.expect(202);
}

/// A page in a browser on the host of a registry that allows everything to local clients. The site's DNS name now
/// resolves to 127.0.0.1, so its requests reach the registry.
#[tokio::test]
async fn dns_rebinding_reads_and_changes_nothing() {
    let registry = Registry::with(|config| config.access.anonymous = None).await;
    registry.push_image("team/app", "v1", "one").await;
    let request = |method: &str, path: &str| registry.request(method, path).header("host", "evil.example:5000");
    for (method, path) in [
        ("GET", "/v2/_catalog"),
        ("GET", "/v2/team/app/tags/list"),
        ("GET", "/v2/team/app/manifests/v1"),
        ("DELETE", "/v2/team/app/manifests/v1"),
        ("POST", "/v2/team/app/blobs/uploads/"),
        ("GET", "/token?scope=repository:team/app:pull,delete"),
    ] {
        let answer = request(method, path).send().await.expect_error(421, "DENIED");
        assert!(answer.json()["errors"][0]["message"].as_str().unwrap().contains("server.public_url"), "{answer:?}");
        let forwarded =
            request(method, path).header("x-forwarded-host", "localhost").header("forwarded", "host=localhost");
        forwarded.send().await.expect_error(421, "DENIED");
    }
    // An anonymous token does not help either.
    for path in ["/token", "/token?scope=repository:team/app:pull,delete"] {
        let token = registry.get(path).await.expect(200).json();
        let bearer = format!("Bearer {}", token["token"].as_str().unwrap());
        request("DELETE", "/v2/team/app/manifests/v1")
            .header("authorization", &bearer)
            .send()
            .await
            .expect_error(421, "DENIED");
    }
    registry.get("/v2/team/app/manifests/v1").await.expect(200);
}

/// Errors about a request body do not quote it, since it may contain secrets.
#[tokio::test]
async fn an_error_does_not_quote_a_secret() {
    let team = Team::start().await;
    for (method, path) in [("PUT", "users/bob/password"), ("POST", "users"), ("POST", "first-administrator")] {
        let answer = super::api(&team.root, method, path, &json!("a secret of mine")).await.expect(400);
        let text = String::from_utf8_lossy(&answer.body).into_owned();
        assert!(text.contains("line 1") && !text.contains("a secret of mine"), "{text}");
    }
}
