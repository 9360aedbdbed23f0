//! Files with policies, issuers and passwords: common encodings are accepted, and errors name the cause.

use crate::support::cli::{admin, run};
use crate::support::server::{Options, Server};

fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
}

async fn start_without_anonymous_access() -> Server {
    Server::with(Options::set(&["access.anonymous=nothing"])).await
}

#[tokio::test]
async fn an_invalid_policy_is_rejected_with_its_line_and_a_hint() {
    let server = start_without_anonymous_access().await;
    let rules = "rules:\n- subjects: [group:dev]\n  repositories: [team/**]\n  role: push\n";
    assert_eq!(admin(&server, &["policy", "apply", "team", "-"], rules.as_bytes()).code, Some(0));
    let deny = |subject: &str| format!("{rules}- subjects: [{subject}]\n  repositories: [x]\n  deny: [pull]\n");
    for (text, expected) in [
        (String::new(), "roadstead policy delete team"),
        ("# all of it\n# is a comment\n".into(), "roadstead policy delete team"),
        ("description: x\n#rules:\n".into(), "roadstead policy delete team"),
        ("rules:\n#- subjects: [everyone]\n".into(), "line 1: `rules`: there is no value"),
        (rules.replace("[team/**]", "[*]"), "line 3: a value that begins with `*` must be in quotes"),
        (rules.replace("push", "pusher"), "line 4: `role`: use `pull`, `create`, `push`, `delete` or `admin`"),
        (rules.replace("subjects", "subject"), "line 2: `rules`: `subject` is not a key here; use `subjects`,"),
        (rules.replace("group:dev", "group: dev"), "leave out the space after `:`"),
        (
            deny("'group:contractors '"),
            "rule 2: \"group:contractors \" matches no one; did you mean \"group:contractors\"?",
        ),
        (deny("'group:contractors, group:freelance'"), "write them as a list"),
        (deny("group:Contractors"), "did you mean \"group:contractors\"?"),
    ] {
        let answer = admin(&server, &["policy", "apply", "team", "-"], text.as_bytes());
        assert!(answer.code == Some(1) && answer.text.contains(expected), "{text}\n{}", answer.text);
        for foreign in ["expected sequence", "Option<", "invalid type", "anchor"] {
            assert!(!answer.text.contains(foreign), "{}", answer.text);
        }
    }
    let kept = admin(&server, &["policy", "show", "team"], b"");
    assert!(kept.text.contains("group:dev"), "the previous policy is not kept: {}", kept.text);
}

#[tokio::test]
async fn a_policy_file_can_have_any_common_encoding() {
    let server = start_without_anonymous_access().await;
    let rules = "description:\nrules:\n- subjects: group:dev\n  repositories: team/**\n  role: push\n";
    for (name, saved) in [
        ("clean", rules.replace("description:\n", "").into_bytes()),
        ("empty-description", rules.as_bytes().to_vec()),
        ("bom", format!("\u{feff}{rules}").into_bytes()),
        ("crlf", rules.replace('\n', "\r\n").into_bytes()),
        ("utf16", utf16(rules)),
        ("json", br#"{"rules": {"subjects": ["group:dev"], "repositories": "team/**", "role": "push"}}"#.to_vec()),
    ] {
        let answer = admin(&server, &["policy", "apply", name, "-"], &saved);
        assert_eq!(answer.code, Some(0), "{name}: {}", answer.text);
        assert!(answer.text.contains("group:dev has no members yet"), "{}", answer.text);
        let expected = admin(&server, &["policy", "show", "clean"], b"").text;
        assert_eq!(admin(&server, &["policy", "show", name], b"").text, expected, "{name}");
    }
}

#[tokio::test]
async fn an_error_about_an_issuer_names_the_invalid_file() {
    let server = start_without_anonymous_access().await;
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str, content: &[u8]| {
        let path = directory.path().join(name);
        std::fs::write(&path, content).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let issuer = |group: &str| {
        format!(
            "issuer: https://ci.example.com\naudiences: registry\nrules:\n- claims: {{a: b}}\n  groups: ['{group}']\n"
        )
    };
    let key = r#"{"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "1", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}"#;
    let good = path("ci.yaml", issuer("dev").as_bytes());
    let keys = path("keys.json", format!("\u{feff}{key}").as_bytes());
    let answer = admin(&server, &["issuer", "apply", "ci", &good, "--keys", &keys], b"");
    assert_eq!(answer.code, Some(0), "{}", answer.text);
    let certificate = rcgen::generate_simple_self_signed(["ci.example.com".to_owned()]).unwrap();
    let one_line = path("ca.pem", certificate.cert.pem().replace('\n', "\\n").as_bytes());
    let answer = admin(&server, &["issuer", "apply", "ci", &good, "--issuer-ca", &one_line], b"");
    assert_eq!(answer.code, Some(0), "{}", answer.text);
    let private = key.replace("\"x\"", "\"d\": \"nWGxne_9WmC6hEr0kuwsxERJxWl7MmkZcDusAxyuf2A\", \"x\"");
    for (file, more, expected) in [
        (path("group.yaml", issuer("dev ").as_bytes()), None, "did you mean \"dev\"?"),
        (path("empty.yaml", b"\n"), None, "roadstead issuer delete ci"),
        (good.clone(), Some(("--keys", path("no.json", b"{}"))), "no.json: this is no JSON Web Key Set"),
        (good.clone(), Some(("--keys", path("private.json", private.as_bytes()))), "private keys"),
        (
            good.clone(),
            Some(("--issuer-ca", path("no.pem", certificate.signing_key.serialize_pem().as_bytes()))),
            "no.pem: it has no certificate",
        ),
    ] {
        let more = more.as_ref().map_or(Vec::new(), |(option, file)| vec![*option, file.as_str()]);
        let answer = admin(&server, &[&["issuer", "apply", "ci", &file][..], &more].concat(), b"");
        assert!(answer.code == Some(1) && answer.text.contains(expected), "{expected}: {}", answer.text);
    }
}

#[tokio::test]
async fn a_password_from_a_file_equals_the_typed_password() {
    let server = start_without_anonymous_access().await;
    let password = "the pässword of bob";
    for (name, saved) in [
        ("bom", format!("\u{feff}{password}\r\n").into_bytes()),
        ("utf16", utf16(&format!("{password}\r\n"))),
        ("plain", password.as_bytes().to_vec()),
    ] {
        let answer = admin(&server, &["user", "create", name], &saved);
        assert_eq!(answer.code, Some(0), "{}", answer.text);
        let client = reqwest::Client::new();
        let url = format!("{}/api/v1/self", server.url());
        let answer = client.get(&url).basic_auth(name, Some(password)).send().await.unwrap();
        assert_eq!(answer.status(), 200, "{name}");
        // The value of `$(cat FILE)` in an environment variable.
        let ambient = [("ROADSTEAD_PASSWORD", format!("\u{feff}{password}\r"))];
        let ambient: Vec<_> = ambient.iter().map(|(name, value)| (*name, value.as_str())).collect();
        let answer = run(&["token", "list", "--url", server.url(), "--user", name], b"", &ambient);
        assert_eq!(answer.code, Some(0), "{}", answer.text);
    }
}

#[tokio::test]
async fn every_kind_of_document_is_applied_as_it_is_shown() {
    let server = Server::with(Options::set(&["server.public_url=https://registry.example.com"])).await;
    for (kind, text) in [
        ("policy", "rules: [{subjects: [everyone], repositories: [a], role: pull}]"),
        ("issuer", "{issuer: 'https://login.example.com', audiences: [a], rules: [{claims: {sub: a}}]}"),
        ("quota", "{repositories: a/**, bytes: 2KiB, tags: 3}"),
        ("mirror", "from: []"),
        ("retention", "{repositories: [a], untaggedFor: 7d}"),
        ("webhook", "{url: 'https://hooks.example.com', repositories: [a]}"),
    ] {
        let run = |arguments: &[&str], input: &str| {
            let answer = admin(&server, &[&[kind], arguments].concat(), input.as_bytes());
            assert_eq!(answer.code, Some(0), "{kind} {arguments:?}: {}", answer.text);
            answer.text
        };
        run(&["apply", "mine", "-"], text);
        let shown = run(&["show", "mine"], "");
        assert!(run(&["apply", "mine", "-", "--json"], &shown).contains(r#""name": "mine""#), "{kind}");
        assert_eq!(run(&["show", "mine"], ""), shown, "{kind}");
        assert!(run(&["list"], "").contains("mine"), "{kind}");
        run(&["delete", "mine"], "");
        assert_eq!(admin(&server, &[kind, "show", "other"], b"").code, Some(1), "{kind}");
    }
}

#[tokio::test]
async fn a_quota_is_read_from_its_custom_resource_and_needs_the_values_of_its_limits() {
    let server = start_without_anonymous_access().await;
    let apply = |limit: &str| {
        let text = format!(
            "apiVersion: roadstead.dev/v1alpha1\nkind: RegistryQuota\nspec:\n  registry: images\n  repositories: a\n  tags: 1\n  {limit}\n"
        );
        admin(&server, &["quota", "apply", "team", "-"], text.as_bytes())
    };
    assert!(apply("bytes: 2Ki").text.contains("at most 2.0 kB  at most 1 "));
    for (limit, cause) in [("bytes:", "`bytes`"), ("bytes: much", "is not a size")] {
        let answer = apply(limit);
        assert!(answer.code == Some(1) && answer.text.contains(cause), "{limit}: {}", answer.text);
    }
    assert!(admin(&server, &["quota", "show", "team"], b"").text.contains("bytes: 2048"));
}
