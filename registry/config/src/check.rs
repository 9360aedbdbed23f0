//! Validates the configuration beyond the types of its keys. Pure; every command that reads the configuration calls it.
//! Each message says what to change.

mod storage;

use tracing_subscriber::EnvFilter;

use super::{Config, Ldap, PRESIGNED_URL_LIFETIME, Role, StorageKind, origin};
use crate::ldap_filter::fill_filter;

const MIB: u64 = 1 << 20;

/// The largest inline blob. It fits into one entry of the log with room to spare.
const MAX_INLINE_BYTES: u64 = 4 * MIB;

/// The longest duration: about ten years, far below the overflow of clocks.
const MAX_CONFIGURED_SECONDS: u64 = 10 * 366 * 24 * 3600;

/// A store that contains the data directory is no separate place: it has the live index, too.
fn is_key_file_in_store(config: &Config) -> bool {
    let store = config.store_directory();
    config.storage.kind == StorageKind::Directory
        && config.access.encryption_key_file.as_ref().is_some_and(|file| file.starts_with(store))
        && !config.server.data.starts_with(store)
}

/// Returns a sentence for each violated rule; empty if the configuration is valid.
pub fn check(config: &Config) -> Vec<String> {
    let mut problems = Vec::new();
    let mut rule = |broken: bool, message: &str| {
        if broken {
            problems.push(message.to_owned());
        }
    };

    let server = &config.server;
    let is_public = !server.listen.ip().is_loopback();
    rule(
        is_public && config.access.anonymous.is_none(),
        "server.listen is reachable from other machines, but access.anonymous is not set; set it to \"nothing\", \"pull\", \"push\" or \
         \"delete\" (each includes those before it), or listen on 127.0.0.1",
    );
    rule(
        !is_public && !server.public_url.is_empty() && config.access.anonymous.is_none(),
        "server.public_url is set, so other machines may reach this registry, but access.anonymous is not set; set it to \"nothing\", \
         \"pull\", \"push\" or \"delete\" (each includes those before it)",
    );

    rule(
        config.access.encryption_keys.decode().is_none(),
        "access.encryption_keys contains an invalid key; create one with `openssl rand -base64 32`",
    );
    rule(
        is_key_file_in_store(config),
        "access.encryption_key_file is in storage.directory, so each copy of the store would have the key; keep the file elsewhere",
    );

    rule(
        server.listen == server.admin_listen && server.listen.port() != 0,
        "server.listen and server.admin_listen are the same address; use different ports",
    );
    rule(
        !is_public && server.plain_listen.is_some_and(|address| !address.ip().is_loopback()),
        "server.plain_listen is reachable from other machines, but server.listen is not; use the same host in both",
    );
    rule(server.data.as_os_str().is_empty(), "server.data is empty; set it to the data directory");

    for (key, addresses) in [("server.public_url", &server.public_url), ("server.cors_origins", &server.cors_origins)] {
        rule(
            addresses.iter().any(|address| origin(address).as_ref() != Some(address)),
            &format!(
                "{key} contains an invalid origin; write it as https://registry.example.com or http://host:port, without a path or a user"
            ),
        );
    }

    if let Err(why) = config.scanning.databases() {
        rule(true, &format!("scanning: {why}"));
    }
    rule(
        config.scanning.enabled && (server.role == crate::Role::Index || config.tls.client_ca.is_some()),
        "scanning.enabled needs a process that serves clients without tls.client_ca; run `roadstead scanner` instead",
    );

    for (key, value) in [
        ("server.max_connections", server.max_connections as u64),
        ("server.header_seconds", server.header_seconds),
        ("server.idle_seconds", server.idle_seconds),
        ("server.min_body_rate", server.min_body_rate),
        ("storage.s3.attempt_seconds", config.storage.s3.attempt_seconds),
        ("storage.s3.attempts", config.storage.s3.attempts.into()),
        ("storage.azure.attempt_seconds", config.storage.azure.attempt_seconds),
        ("storage.azure.attempts", config.storage.azure.attempts.into()),
        ("storage.gcs.attempt_seconds", config.storage.gcs.attempt_seconds),
        ("storage.gcs.attempts", config.storage.gcs.attempts.into()),
        ("uploads.ttl_seconds", config.uploads.ttl_seconds),
        ("mirrors.check_seconds", config.mirrors.check_seconds),
        ("mirrors.timeout_seconds", config.mirrors.timeout_seconds),
        ("mirrors.lease_seconds", config.mirrors.lease_seconds),
        ("mirrors.downloads", config.mirrors.downloads.into()),
        ("reclaim.interval_seconds", config.reclaim.interval_seconds),
        ("retention.interval_seconds", config.retention.interval_seconds),
        ("scanning.interval_seconds", config.scanning.interval_seconds),
        ("webhooks.timeout_seconds", config.webhooks.timeout_seconds),
        ("history.per_tag", config.history.per_tag),
        ("archive.seconds", config.archive.seconds),
        ("archive.snapshot_entries", config.archive.snapshot_entries),
        ("archive.snapshot_bytes", config.archive.snapshot_bytes),
        ("archive.snapshot_seconds", config.archive.snapshot_seconds),
    ] {
        rule(value == 0, &format!("{key} is 0; it must be at least 1"));
        let is_too_long = key.ends_with("seconds") && value > MAX_CONFIGURED_SECONDS;
        rule(is_too_long, &format!("{key} is longer than ten years ({MAX_CONFIGURED_SECONDS} seconds)"));
    }

    let kubernetes = &config.access.kubernetes;
    rule(
        kubernetes.audience.is_none() && kubernetes.rbac_namespace.is_some(),
        "access.kubernetes.rbac_namespace needs access.kubernetes.audience, to validate tokens; set the audience to the host name of this \
         registry",
    );
    rule(
        kubernetes.audience.as_deref() == Some(""),
        "access.kubernetes.audience is empty; set it to the host name of this registry, or remove it",
    );
    rule(
        !crate::input::address::is_issuer_url(&kubernetes.api),
        "access.kubernetes.api is not a valid URL; write it as https://host, or http:// for a loopback address",
    );

    let cluster = &config.cluster;
    let peer_files = [&cluster.certificate, &cluster.key, &cluster.ca];
    let set_count = peer_files.iter().filter(|file| file.is_some()).count();
    rule(
        set_count != 0 && set_count != peer_files.len(),
        "only some of cluster.certificate, cluster.key and cluster.ca are set; set all three (`roadstead certificates` creates the files)",
    );
    let is_clustered = server.role != Role::All;
    rule(
        is_clustered && set_count == 0,
        "server.role needs cluster.certificate, cluster.key and cluster.ca, with which peers authenticate each other; `roadstead \
         certificates` creates the files",
    );
    rule(
        is_clustered && config.storage.kind == StorageKind::Directory && config.storage.directory.is_none(),
        "server.role needs a store that all processes share; set storage.kind to \"s3\", \"azure\" or \"gcs\", or set storage.directory to a shared directory",
    );

    rule(
        server.role == Role::Index && cluster.name.as_deref().is_none_or(|name| !is_host_and_port(name)),
        "server.role = \"index\" needs cluster.name; set it to the host:port at which peers connect to this node",
    );
    rule(
        server.role == Role::Registry && cluster.index.is_empty(),
        "server.role = \"registry\" needs cluster.index; list the index nodes, each as host:port",
    );
    rule(
        !cluster.index.iter().all(|name| is_host_and_port(name)),
        "cluster.index contains an invalid address; write each as host:port",
    );

    rule(
        !(100..=60_000).contains(&cluster.election_milliseconds),
        "cluster.election_milliseconds must be between 100 and 60000",
    );
    rule(cluster.snapshot_entries < 10, "cluster.snapshot_entries must be at least 10");

    rule(
        config.tls.certificate.is_some() != config.tls.key.is_some(),
        "only one of tls.certificate and tls.key is set; set both for HTTPS, or none for HTTP",
    );
    rule(
        config.tls.client_ca.is_some() && config.tls.certificate.is_none(),
        "tls.client_ca needs tls.certificate and tls.key, since clients send certificates only over HTTPS",
    );

    ldap(&config.access.ldap, &mut rule);
    mirrors(config, &mut rule);
    outgoing("mirrors", config.mirrors.proxy.as_deref(), &config.mirrors.private, &mut rule);
    outgoing("webhooks", config.webhooks.proxy.as_deref(), &config.webhooks.private, &mut rule);

    storage::check(config, &mut rule);

    rule(config.cache.read_ahead_bytes < 4 * MIB, "cache.read_ahead_bytes must be at least 4 MiB (4194304)");
    for (key, bytes) in [("memory_bytes", Some(config.cache.memory_bytes)), ("disk_bytes", config.cache.disk_bytes)] {
        let is_too_small = bytes.is_some_and(|bytes| (1..4 * MIB).contains(&bytes));
        rule(is_too_small, &format!("cache.{key} must be 0, or at least 4 MiB (4194304)"));
    }

    let blobs = &config.blobs;
    let presigned = PRESIGNED_URL_LIFETIME.as_secs();
    rule(
        blobs.redirect && config.reclaim.reader_pause_seconds < presigned,
        &format!(
            "reclaim.reader_pause_seconds is less than {presigned}, the seconds for which the URLs of blobs.redirect are valid; increase \
             it"
        ),
    );

    rule(blobs.inline_limit > MAX_INLINE_BYTES, "blobs.inline_limit must be at most 4 MiB (4194304)");
    rule(
        !(4 * MIB..=8 * MIB).contains(&config.manifests.max_bytes),
        "manifests.max_bytes must be between 4 MiB (4194304), the minimum of the specification, and 8 MiB (8388608), the maximum for an \
         entry of the log",
    );

    rule(
        config.archive.snapshots < 2,
        "archive.snapshots must be at least 2, so that a damaged snapshot does not prevent a restore",
    );
    rule(
        EnvFilter::try_new(&config.log.filter).is_err(),
        "log.filter is invalid; write it as info, or as warn,roadstead=debug",
    );

    problems
}

fn mirrors(config: &Config, rule: &mut impl FnMut(bool, &str)) {
    let mirrors = &config.mirrors;
    let server = &config.server;
    rule(
        mirrors.has_definitions() && !server.knows_own_names(),
        "mirrors need server.public_url, to tell the names of this registry from those of upstreams; set it to the URLs that clients use",
    );
    rule(
        server.listen.ip().is_loopback() && mirrors.listen.iter().any(|address| !address.ip().is_loopback()),
        "mirrors.listen is reachable from other machines, but server.listen is not; use the same host in both",
    );

    let is_host = |host: &String| host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-:".contains(&byte));
    for (key, hosts) in
        [("ecr", &mirrors.ecr), ("artifact_registry", &mirrors.artifact_registry), ("acr", &mirrors.acr)]
    {
        rule(
            !hosts.iter().all(is_host),
            &format!("mirrors.{key} takes exact hosts; write each without https://, a path or *"),
        );
    }
}

/// Checks how the section `mirrors` or `webhooks` connects to other hosts.
fn outgoing(section: &str, proxy: Option<&str>, private: &[String], rule: &mut impl FnMut(bool, &str)) {
    // The password of a proxy is hidden only in a URL with a scheme. With `#`, `?` or `/` in it, the user would be taken for the host.
    let ends_early = |url: &str| {
        let credentials = url.split_once("://").and_then(|(_, rest)| rest.rsplit_once('@'));
        credentials.is_some_and(|(credentials, _)| credentials.contains(['#', '?', '/']))
    };
    rule(
        proxy.is_some_and(|proxy| !is_http_address(proxy) || ends_early(proxy)),
        &format!(
            "{section}.proxy is not a valid URL; write it as http://host:port, and percent-encode special characters of a password"
        ),
    );

    let is_host = |text: &String| {
        text.parse::<http::uri::Authority>().is_ok() && !text.contains(['@', '*']) && !text.starts_with('.')
    };
    rule(
        !private.iter().all(|text| is_host(text) || text.parse::<ipnet::IpNet>().is_ok()),
        &format!(
            "{section}.private contains an invalid entry; write each as host, host:port or a network such as 10.0.0.0/8, without wildcards"
        ),
    );
}

fn ldap(ldap: &Ldap, rule: &mut impl FnMut(bool, &str)) {
    let Some(url) = &ldap.url else {
        return rule(
            *ldap != Ldap::default(),
            "access.ldap.url is not set, but other keys of access.ldap are; set it to the URL of the LDAP server, or remove them",
        );
    };

    let is_plain = url.starts_with("ldap://");
    let is_encrypted = !is_plain || ldap.start_tls;
    rule(!is_ldap_address(url), "access.ldap.url is not a valid URL; write it as ldaps://host or ldaps://host:port");
    rule(
        !is_encrypted && is_ldap_address(url) && !is_loopback(url),
        "access.ldap.url is ldap:// to another machine without TLS, so passwords could be read on the network; use ldaps://, or set \
         access.ldap.start_tls",
    );
    rule(
        ldap.start_tls && !is_plain,
        "access.ldap.start_tls is for ldap:// only, since ldaps:// always uses TLS; remove it, or change the URL",
    );

    rule(
        ldap.ca.is_some() && !is_encrypted,
        "access.ldap.ca is set, but the connection does not use TLS; use ldaps://, or remove access.ldap.ca",
    );
    rule(
        ldap.certificate.is_some() != ldap.key.is_some(),
        "only one of access.ldap.certificate and access.ldap.key is set; set both, or none",
    );
    rule(
        ldap.certificate.is_some() && !is_encrypted,
        "access.ldap.certificate is set, but the connection does not use TLS; use ldaps://, or set access.ldap.start_tls",
    );

    let is_empty = |text: &Option<String>| text.as_ref().is_some_and(String::is_empty);
    rule(
        ldap.bind_dn.is_some() != ldap.bind_password.is_some()
            || is_empty(&ldap.bind_dn)
            || is_empty(&ldap.bind_password),
        "only one of access.ldap.bind_dn and access.ldap.bind_password is set; set both, or none for anonymous searches",
    );
    rule(
        ldap.user_base.as_ref().is_none_or(String::is_empty),
        "access.ldap.user_base is not set; set it to the base DN of users, such as ou=people,dc=example,dc=com",
    );

    let is_filter = |filter: &str| ldap3::parse_filter(fill_filter(filter, Some("x"), "x")).is_ok();
    rule(
        !ldap.user_filter.contains("{user}") || !is_filter(&ldap.user_filter),
        "access.ldap.user_filter is not a valid filter with {user}; write it as (uid={user})",
    );
    let has_placeholder = ldap.group_filter.contains("{dn}") || ldap.group_filter.contains("{user}");
    rule(
        !has_placeholder || !is_filter(&ldap.group_filter),
        "access.ldap.group_filter is not a valid filter with {dn} or {user}; write it as (member={dn})",
    );

    for (key, attribute) in [("name_attribute", &ldap.name_attribute), ("group_attribute", &ldap.group_attribute)] {
        let is_name = |b: u8| b.is_ascii_alphanumeric() || b"-.;".contains(&b);
        rule(
            attribute.is_empty() || !attribute.bytes().all(is_name),
            &format!("access.ldap.{key} is not the name of an attribute, such as uid or cn"),
        );
    }
}

/// Whether the text is the URL of an LDAP server: a host and an optional port.
fn is_ldap_address(text: &str) -> bool {
    let host = |scheme: &str| text.strip_prefix(scheme).map(|rest| rest.strip_suffix('/').unwrap_or(rest));
    host("ldaps://").or_else(|| host("ldap://")).is_some_and(|rest| {
        let has_host = rest.parse::<http::uri::Authority>().is_ok_and(|authority| !authority.host().is_empty());
        has_host
            && !rest.contains('@')
            && rest
                .rsplit_once(':')
                .is_none_or(|(_, port)| port.ends_with(']') || port.parse::<u16>().is_ok_and(|port| port > 0))
    })
}

fn is_loopback(address: &str) -> bool {
    let uri = address.parse::<http::Uri>();
    let host = uri.as_ref().ok().and_then(http::Uri::host).unwrap_or_default();
    let ip = host.trim_start_matches('[').trim_end_matches(']').parse::<std::net::IpAddr>();
    host == "localhost" || ip.is_ok_and(|ip| ip.is_loopback())
}

fn is_host_and_port(text: &str) -> bool {
    text.rsplit_once(':').is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok_and(|port| port > 0))
}

fn is_http_address(text: &str) -> bool {
    let is_http = |uri: &http::Uri| matches!(uri.scheme_str(), Some("http" | "https")) && uri.host().is_some();
    text.parse::<http::Uri>().as_ref().is_ok_and(is_http)
}

#[cfg(test)]
mod tests;
