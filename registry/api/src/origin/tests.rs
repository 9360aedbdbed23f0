//! The origin of requests that came through different proxies.

#![allow(clippy::unwrap_used)]

use super::*;

/// Builds a request from lines: one `:authority` or header per line.
fn request(text: &str) -> (Uri, HeaderMap) {
    let (mut uri, mut headers) = (Uri::from_static("/v2/"), HeaderMap::new());
    for line in text.split('\n').map(str::trim).filter(|line| !line.is_empty()) {
        let (name, value) = line.split_once(": ").unwrap();
        if name == ":authority" {
            uri = format!("http://{value}/v2/").parse().unwrap();
        } else {
            headers.append(HeaderName::try_from(name).unwrap(), value.parse().unwrap());
        }
    }
    (uri, headers)
}

/// The origin of a request from `peer`. 10.0.0.0/8 is trusted.
fn origin_of(peer: &str, is_tls: bool, text: &str, public: &[&str]) -> String {
    let (uri, headers) = request(text);
    let public: Vec<String> = public.iter().map(ToString::to_string).collect();
    let trusted = ["10.0.0.0/8".parse().unwrap()];
    let peer = peer.parse().unwrap();
    client_origin(&OriginFacts { uri: &uri, headers: &headers, is_tls, peer, trusted: &trusted, public: &public })
        .to_string()
}

const ANYONE: &str = "192.0.2.1";
const LOOPBACK: &str = "127.0.0.1";
const TRUSTED: &str = "10.1.2.3";

#[test]
fn the_origin_is_the_host_that_the_client_names() {
    for (text, expected) in [
        ("host: registry.example.com", "http://registry.example.com"),
        ("host: registry.example.com:5000", "http://registry.example.com:5000"),
        ("host: Registry.Example.com.", "http://registry.example.com"),
        ("host: registry.example.com:443", "https://registry.example.com:443"),
        ("host: [2001:db8::1]:5000", "http://[2001:db8::1]:5000"),
        ("host: [2001:db8::1]", "http://[2001:db8::1]"),
        (":authority: a.example:5000\nhost: b.example", "http://a.example:5000"),
        ("", "http://localhost"),
        ("host: a\"b", "http://localhost"),
        ("host: a:b", "http://localhost"),
    ] {
        for peer in [ANYONE, LOOPBACK, TRUSTED] {
            assert_eq!(origin_of(peer, false, text, &[]), expected, "{peer} {text:?}");
        }
    }
    assert_eq!(origin_of(ANYONE, true, "host: a.example:5000", &[]), "https://a.example:5000");
    assert_eq!(origin_of(ANYONE, true, "host: a.example\nx-forwarded-proto: http", &[]), "https://a.example");
}

#[test]
fn forwarded_headers_are_lists_in_any_case_of_which_the_first_is_the_clients() {
    let host = "host: 127.0.0.1:5000\n";
    for (text, expected) in [
        ("x-forwarded-proto: https", "https://127.0.0.1:5000"),
        ("x-forwarded-proto: HTTPS, http\nx-forwarded-host: a.example", "https://a.example"),
        ("x-forwarded-proto: https\nx-forwarded-proto: http\nx-forwarded-host: a.example, proxy", "https://a.example"),
        ("x-forwarded-proto: https\nx-forwarded-host: a.example\nx-forwarded-port: 8443", "https://a.example:8443"),
        ("x-forwarded-proto: https\nx-forwarded-host: a.example:1\nx-forwarded-port: 2", "https://a.example:1"),
        ("x-forwarded-proto: https\nx-forwarded-host: a.example\nx-forwarded-port: 443, 80", "https://a.example"),
        ("x-forwarded-proto: https\nx-forwarded-host: a.example\nx-forwarded-port: 80", "https://a.example"),
        ("forwarded: for=192.0.2.1;proto=https;host=\"a.example:8443\", for=x;host=b", "https://a.example:8443"),
        ("forwarded: for=\"[2001:db8::1]:4711\"; Proto=HTTPS, for=x;proto=http;Host=b.example", "https://b.example"),
        ("forwarded: for=\"a;proto=https\"", "http://127.0.0.1:5000"),
        ("forwarded: for=\"a\\\";proto=https", "http://127.0.0.1:5000"),
    ] {
        for peer in [LOOPBACK, TRUSTED] {
            assert_eq!(origin_of(peer, false, &format!("{host}{text}"), &[]), expected, "{peer} {text:?}");
        }
    }
}

#[test]
fn an_untrusted_proxy_can_only_change_the_scheme_to_https() {
    let text = "host: a.example\nx-forwarded-proto: https, http\nx-forwarded-host: b.example\nx-forwarded-port: 8443";
    assert_eq!(origin_of(ANYONE, false, text, &[]), "https://a.example");
    assert_eq!(
        origin_of(ANYONE, false, "host: a.example\nforwarded: proto=https;host=b.example", &[]),
        "https://a.example"
    );
}

#[test]
fn a_client_in_a_trusted_network_keeps_the_host_that_it_names() {
    let public = ["https://a.example"];
    assert_eq!(origin_of(TRUSTED, true, "host: 10.96.0.7", &public), "https://10.96.0.7");
    assert_eq!(origin_of(TRUSTED, true, "host: node.example:30443", &public), "https://node.example:30443");

    let proxied = "host: 10.96.0.7\nx-forwarded-for: 192.0.2.1";
    assert_eq!(origin_of(TRUSTED, true, proxied, &public), "https://a.example");
}

#[test]
fn public_url_supplies_the_scheme_of_its_host_and_what_a_trusted_proxy_omits() {
    let public = ["https://a.example", "https://b.example:8443", "http://c.example:5000", "https://c.example"];
    for (peer, text, expected) in [
        // TLS was terminated by a proxy that sends no HTTP headers.
        (ANYONE, "host: a.example", "https://a.example"),
        (ANYONE, "host: A.example:5000", "https://a.example:5000"),
        (ANYONE, "host: b.example", "https://b.example:8443"),
        (ANYONE, "host: b.example:8443", "https://b.example:8443"),
        // Two origins with the same host.
        (ANYONE, "host: c.example:5000", "http://c.example:5000"),
        (ANYONE, "host: c.example", "https://c.example"),
        // Another host name is kept, unless it comes from a trusted proxy without a forwarded host.
        (ANYONE, "host: d.example", "http://d.example"),
        (LOOPBACK, "host: 127.0.0.1:5000", "http://127.0.0.1:5000"),
        (TRUSTED, "host: 10.0.0.9:5000\nx-forwarded-proto: http", "https://a.example"),
        (TRUSTED, "host: backend", "https://a.example"),
        (TRUSTED, "", "https://a.example"),
        (TRUSTED, "host: c.example:5000", "http://c.example:5000"),
        (TRUSTED, "host: backend\nx-forwarded-proto: https\nx-forwarded-host: d.example", "https://d.example"),
        (TRUSTED, "host: b.example\nx-forwarded-proto: https\nx-forwarded-port: 443", "https://b.example"),
    ] {
        assert_eq!(origin_of(peer, false, text, &public), expected, "{peer} {text:?}");
    }
}

#[test]
fn only_loopback_names_mean_this_registry() {
    let is_ours = |text: &str| {
        let (uri, headers) = request(text);
        is_known_host(&uri, &headers)
    };
    for host in [
        "localhost",
        "LocalHost:5000",
        "localhost.",
        "a.localhost:1",
        "127.0.0.1:5000",
        "127.1.2.3",
        "[::1]:5000",
        "[::1]",
        "[0:0:0:0:0:0:0:1]",
        "[::ffff:127.0.0.1]:5000",
    ] {
        assert!(is_ours(&format!("host: {host}")) && is_ours(&format!(":authority: {host}")), "{host}");
    }
    for host in [
        "evil.example",
        "localhost.evil.example",
        "evillocalhost",
        "127.0.0.1.evil.example",
        "example.com",
        "192.0.2.1",
        "[2001:db8::1]",
        "nonsense",
        "?",
        "a b",
        "localhost:5000:x",
        "localhost@evil.example",
    ] {
        assert!(!is_ours(&format!("host: {host}")), "{host}");
    }
    // HTTP/1.0 allows a request without a host, but browsers always send one.
    assert!(is_ours(""));
    assert!(
        is_ours(":authority: localhost\nhost: evil.example") && !is_ours(":authority: evil.example\nhost: localhost")
    );
    assert!(!is_ours("host: evil.example\nx-forwarded-host: localhost"), "a page can set this header");
    // A proxy that does not pass `Host` on.
    assert!(!is_ours("host: 127.0.0.1:5000\nx-forwarded-host: evil.example"));
    assert!(!is_ours("host: 127.0.0.1:5000\nforwarded: for=192.0.2.1;host=evil.example"));
    assert!(!is_ours("host: 127.0.0.1:5000\nx-forwarded-host: localhost\nx-forwarded-for: 192.0.2.1"));
}

#[test]
fn clients_of_other_machines_have_no_loopback_default() {
    let is_ours = |text: &str| {
        let (uri, headers) = request(text);
        is_known_host(&uri, &headers)
    };
    for (client, is_here) in [("192.0.2.1", false), ("2001:db8::1", false), ("127.0.0.1", true), ("::1", true)] {
        for header in ["x-forwarded-for", "x-real-ip"] {
            assert_eq!(is_ours(&format!("host: localhost:5000\n{header}: {client}")), is_here, "{header}: {client}");
        }
    }
}

#[test]
fn an_image_name_loses_the_host_of_the_origin_in_any_spelling_and_no_other() {
    let origin = Origin::parse("https://registry.example.com:443").unwrap();
    for own in ["registry.example.com", "Registry.Example.com", "registry.example.com:443"] {
        assert_eq!(origin.strip_host(&format!("{own}/team/app:1")), Some("team/app:1"), "{own}");
    }
    for other in ["registry.example.com:5000/team/app:1", "example.com/team/app:1", "team/app:1", "app:1"] {
        assert_eq!(origin.strip_host(other), None, "{other}");
    }
}
