//! Output, errors, logs and audit records never contain passwords, tokens and keys of accounts, issuers and logins.
//! Each secret in these tests contains a mark, and all output is searched for it.

use serde_json::json;

use crate::support::cli::{CommandOutput, admin, run};
use crate::support::issuer::Issuer;
use crate::support::server::{Options, Server};
use crate::support::wait::eventually;

/// Only letters and digits, so that it can be a key in a document, and long enough for a password.
const MARK: &str = "Zq7MarkedSecret8Xw";

struct CollectedOutput {
    printed: Vec<(String, String)>,
}

impl CollectedOutput {
    fn add(&mut self, what: impl Into<String>, output: CommandOutput) {
        self.printed.push((what.into(), output.text));
    }
}

#[tokio::test]
async fn no_output_contains_a_secret() {
    let directory = tempfile::tempdir().unwrap();
    let requests = directory.path().join("requests.log");
    let audit = format!("log.audit={}", requests.display());
    let server =
        Server::with(Options::set(&["access.anonymous=nothing", "log.filter=info,roadstead=debug", &audit])).await;
    let path = |name: &str, content: &str| {
        let path = directory.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, content).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let mut collected = CollectedOutput { printed: Vec::new() };
    by_stdin_and_environment(&server, &mut collected);
    by_files(&server, &mut collected, &path);
    by_requests(&server, &mut collected).await;
    by_tokens_of_issuers(&server, &mut collected).await;
    collected.add("audit", admin(&server, &["audit", "--json"], b""));
    collected.printed.push(("log".into(), server.log()));
    eventually("the requests are logged", async || {
        std::fs::read_to_string(&requests).is_ok_and(|text| text.contains("api_"))
    })
    .await;
    collected.printed.push(("requests".into(), std::fs::read_to_string(&requests).unwrap()));
    assert!(collected.printed.iter().any(|(what, text)| what == "audit" && text.contains("set_password")));
    assert!(server.log().contains("does not identify a caller"), "{}", server.log());
    let leaks: Vec<_> = collected.printed.iter().filter(|(_, text)| text.contains(MARK)).collect();
    assert!(leaks.is_empty(), "{leaks:#?}");
}

fn by_stdin_and_environment(server: &Server, collected: &mut CollectedOutput) {
    let line = format!("{MARK}\n");
    let latin = [MARK.as_bytes(), b"\xE4\n"].concat();
    collected.add("create", admin(server, &["user", "create", "root", "--administrator"], line.as_bytes()));
    collected.add("change", admin(server, &["user", "password", "root"], line.as_bytes()));
    collected.add("latin", admin(server, &["user", "password", "root"], &latin));
    collected.add("long", admin(server, &["user", "password", "root"], MARK.repeat(100).as_bytes()));
    let url = server.url();
    let wrong = format!("{MARK}-");
    for (what, environment) in [
        ("password", vec![("ROADSTEAD_PASSWORD", MARK), ("ROADSTEAD_USER", "root")]),
        ("wrong password", vec![("ROADSTEAD_PASSWORD", wrong.as_str()), ("ROADSTEAD_USER", "root")]),
        ("token", vec![("ROADSTEAD_TOKEN", MARK)]),
        ("token of two lines", vec![("ROADSTEAD_TOKEN", "a\nZq7MarkedSecret8Xw")]),
    ] {
        collected.add(what, run(&["user", "list", "--url", url], b"", &environment));
    }
    collected.add("first", run(&["user", "first", "eve", "--url", url, "--token", MARK], line.as_bytes(), &[]));
    // `ftp` is not supported, and the server has no TLS.
    for scheme in ["http", "ftp", "https"] {
        let url = format!("{scheme}://root:{MARK}@{}", server.address());
        collected.add(scheme, run(&["user", "list", "--url", &url], b"", &[]));
    }
}

fn by_files(server: &Server, collected: &mut CollectedOutput, path: &dyn Fn(&str, &str) -> String) {
    let issuer = "issuer: https://ci.example.com\naudiences: [x]\nrules: [{claims: {}}]\n";
    let pem = format!("-----BEGIN PRIVATE KEY-----\n{MARK}\n");
    let documents = [
        MARK.to_owned(),
        format!("{MARK}: x"),
        format!("password: {MARK}"),
        format!("rules: {MARK}"),
        format!("rules: [{{role: {MARK}, subjects: [everyone], repositories: [a]}}]"),
        format!("rules: *{MARK}"),
        format!("description: \"{MARK}"),
        format!("{issuer}clientSecret: {{a: {MARK}}}"),
        format!("{issuer}clientSecret: {MARK}\nownsNames: {MARK}"),
        format!("{issuer}keys: {MARK}"),
        format!("{issuer}keys: '{{\"keys\":[{{\"kty\":\"oct\",\"k\":\"{MARK}\"}}]}}'"),
        format!("{issuer}ca: |\n  {}", pem.replace('\n', "\n  ")),
        format!("{issuer}clientId: x\nclientSecret: {MARK}"),
    ];
    for (number, text) in documents.iter().enumerate() {
        for kind in ["policy", "issuer"] {
            collected
                .add(format!("{kind} {number}: {text}"), admin(server, &[kind, "apply", "ci", "-"], text.as_bytes()));
        }
    }
    let good = path("ci.yaml", issuer);
    let keys = format!("{{\"keys\": \"{MARK}\"}}");
    for (option, content) in [("--keys", MARK), ("--keys", keys.as_str()), ("--issuer-ca", pem.as_str())] {
        let file = path("beside", content);
        collected.add(option, admin(server, &["issuer", "apply", "ci", &good, option, &file], b""));
        collected.add("--ca", run(&["user", "list", "--url", server.url(), "--ca", &file], b"", &[]));
        collected.add("login --ca", run(&["login", server.url(), "--ca", &file], b"", &[]));
    }
    // Malformed credential files of clients.
    for content in [
        format!("{{\"auths\": {{\"x\": {{\"auth\": \"{MARK}\"}}}}"),
        format!("{{\"x\": \"{MARK}\"}}"),
        format!("{{\"x\": {{\"issuer\": \"x\", \"client_id\": 1, \"id_token\": \"{MARK}\"}}}}"),
    ] {
        let home = path("home/.docker/config.json", &content).replace("/.docker/config.json", "");
        for logins in ["", content.as_str()] {
            path("home/.config/roadstead/logins.json", logins);
            collected
                .add(content.clone(), run(&["logout", "x"], b"", &[("HOME", home.as_str()), ("XDG_CONFIG_HOME", "")]));
        }
    }
}

async fn by_requests(server: &Server, collected: &mut CollectedOutput) {
    let client = reqwest::Client::new();
    for (method, path, body) in [
        ("POST", "users", format!(r#"{{"name": "x", "password": ["{MARK}"]}}"#)),
        ("POST", "users", format!(r#"{{"name": "x", "{MARK}": 1}}"#)),
        ("POST", "users", format!(r#"{{"name": "x", "password": {MARK}}}"#)),
        ("POST", "users", format!(r#"{{"name": "x", "password": "long enough", "disabled": "{MARK}"}}"#)),
        ("PUT", "users/root/password", format!(r#""{MARK}""#)),
        ("PUT", "issuers/ci", format!(r#"{{"clientSecret": ["{MARK}"]}}"#)),
        ("POST", "first-administrator", format!(r#"{{"token": "{MARK}", "name": "x", "password": 1}}"#)),
    ] {
        let request = client.request(method.parse().unwrap(), format!("{}/api/v1/{path}", server.url()));
        let request = request.basic_auth("root", Some(MARK)).header("content-type", "application/json");
        let answer = request.body(body.clone()).send().await.unwrap();
        assert_eq!(answer.status(), 400, "{body}");
        collected.printed.push((body, answer.text().await.unwrap()));
    }
}

/// Any claim of a token may be confidential, so none appears in the log.
async fn by_tokens_of_issuers(server: &Server, collected: &mut CollectedOutput) {
    let issuer = Issuer::start().await;
    let trusted =
        json!({ "issuer": issuer.url, "audiences": ["registry"], "nameClaim": "email", "rules": [{ "claims": {} }] });
    collected.add("issuer", admin(server, &["issuer", "apply", "corp", "-"], trusted.to_string().as_bytes()));
    for claims in [json!({ "email": MARK }), json!({ "jti": MARK }), json!({ "aud": MARK }), json!({ "exp": MARK })] {
        let token = issuer.sign(&claims);
        let request = reqwest::Client::new().get(format!("{}/v2/", server.url())).bearer_auth(&token);
        let answer = request.send().await.unwrap();
        assert_eq!(answer.status(), 401, "{claims}");
        collected
            .printed
            .push((claims.to_string(), format!("{:?} {}", answer.headers().clone(), answer.text().await.unwrap())));
        assert!(!server.log().contains(&token), "{claims}");
    }
}
