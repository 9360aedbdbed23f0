//! The notations that each type of key accepts, and the errors for all others.

#![allow(clippy::unwrap_used)]

use super::super::keys::all_keys;
use super::*;

fn text(text: &str) -> Value {
    Value::String(text.into())
}

#[test]
fn a_value_means_the_same_however_it_is_written() {
    let (grace, budget, listen) = ("reclaim.grace_seconds", "uploads.budget_bytes", "server.listen");
    for (key, written, expected) in [
        (grace, text("1h"), Value::Integer(3600)),
        (grace, text("1h30m"), Value::Integer(5400)),
        (grace, text(" 86_400 "), Value::Integer(86_400)),
        (grace, text("\"3600\""), Value::Integer(3600)),
        (grace, Value::Integer(3600), Value::Integer(3600)),
        ("archive.seconds", text("1m"), Value::Integer(60)),
        ("history.days", text("2w"), Value::Integer(14)),
        ("blobs.scrub_days", text("720h"), Value::Integer(30)),
        ("cluster.election_milliseconds", text("2s"), Value::Integer(2000)),
        (budget, text("64MiB"), Value::Integer(64 << 20)),
        ("server.min_body_rate", text("1 KiB"), Value::Integer(1024)),
        ("delete.enabled", text("False"), Value::Boolean(false)),
        ("delete.enabled", text("no"), Value::Boolean(false)),
        ("storage.kind", text("S3"), text("s3")),
        (listen, text("localhost:5740"), text("127.0.0.1:5740")),
        (listen, text("localhost"), text("127.0.0.1:5000")),
        (listen, text(":5740"), text("0.0.0.0:5740")),
        (listen, text("*:5740"), text("0.0.0.0:5740")),
        (listen, text("0.0.0.0"), text("0.0.0.0:5000")),
        (listen, text("::"), text("[::]:5000")),
        (listen, text("[::1]"), text("[::1]:5000")),
        (listen, text("[::1]:1"), text("[::1]:1")),
        ("server.admin_listen", text("localhost"), text("127.0.0.1:5002")),
        ("cluster.index", text("[\"a:1\", \"b:1\"]"), Value::Array(vec![text("a:1"), text("b:1")])),
        ("storage.s3.bucket", text("2024"), text("2024")),
        ("storage.s3.prefix", text("\"x\""), text("\"x\"")),
    ] {
        assert_eq!(parse_value(key, &written), Ok(expected), "{key} = {written}");
    }
    let addresses: Table = toml::from_str("'a:1' = 'localhost:2'").unwrap();
    let expected: Table = toml::from_str("'a:1' = '127.0.0.1:2'").unwrap();
    assert_eq!(parse_value("cluster.addresses", &Value::Table(addresses)), Ok(Value::Table(expected)));
}

#[test]
fn ambiguous_and_invalid_values_are_refused_with_what_to_write() {
    for (key, written, expected) in [
        ("reclaim.grace_seconds", text("1x"), "a number of seconds"),
        ("reclaim.grace_seconds", text("500ms"), "a number of seconds"),
        ("reclaim.grace_seconds", Value::Integer(-1), "a number of seconds"),
        ("history.days", text("36h"), "a number of days"),
        ("uploads.budget_bytes", text("64M"), "64MiB or 500MB"),
        ("server.max_connections", text("many"), "a whole number"),
        ("server.listen", Value::Integer(5000), "127.0.0.1:5000 (this machine alone) or 0.0.0.0:5000"),
        ("server.listen", text("5000"), "127.0.0.1:5000"),
        ("server.listen", text(""), "127.0.0.1:5000"),
        ("server.listen", text("::1:5000"), "127.0.0.1:5000"),
        ("server.listen", text("registry.example.com:5000"), "127.0.0.1:5000"),
        ("server.listen", text("http://localhost:5000"), "127.0.0.1:5000"),
        ("access.anonymous", Value::Boolean(true), r#""nothing", "pull", "push" or "delete""#),
        ("log.format", text("xml"), r#""text" or "json""#),
        ("delete.enabled", text("maybe"), "true or false"),
        ("storage.s3.bucket", Value::Integer(2024), "a text in quotes"),
        ("server.trusted_proxies", text("10.0.0.0/99"), "networks such as 10.0.0.0/8"),
        ("cluster.addresses", text("a:1"), "a table in the configuration file"),
    ] {
        let wrong = parse_value(key, &written).unwrap_err();
        assert!(wrong.expected.contains(expected), "{key} = {written}: {wrong:?}");
        assert!(wrong.value.is_some(), "{wrong:?}");
    }
    let wrong = parse_value("access.ldap.bind_password", &Value::Integer(1234)).unwrap_err();
    assert_eq!(wrong.value, None);
}

#[test]
fn errors_describe_values_without_names_of_rust_types() {
    for key in all_keys() {
        let kind = KeyType::of(&key);
        let expected = kind.expected();
        let is_foreign = ["u64", "usize", "struct", "enum", "variant", "string", "sequence", "map"]
            .iter()
            .any(|word| expected.contains(word));
        assert!(!expected.is_empty() && !is_foreign, "{key}: {expected}");
        assert_eq!(
            matches!(kind, KeyType::Address(_)),
            key.starts_with("server.") && key.ends_with("listen"),
            "{key}: {kind:?}"
        );
        assert_ne!(kind, KeyType::Choice(Vec::new()), "{key}");
    }
}

#[test]
fn the_plain_form_can_be_read_by_every_version() {
    for (key, written, plainly) in [
        ("reclaim.grace_seconds", "1h", "3600"),
        ("delete.enabled", "No", "false"),
        ("storage.s3.prefix", " x", " x"),
        ("reclaim.grace_seconds", "1x", "1x"),
        ("no.such.key", "1h", "1h"),
    ] {
        assert_eq!(plain_form(key, written), plainly);
    }
}
