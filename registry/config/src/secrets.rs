//! Hides secrets wherever the configuration is shown: in `config show`, in errors and in debug output. Pure.

use std::fmt;

use serde::Serialize;
use toml::{Table, Value};

use super::input::text::is_secret_content;

/// The keys whose values are never printed.
pub const SECRET_KEYS: [&str; 4] = [
    "access.encryption_keys",
    "access.ldap.bind_password",
    "storage.azure.account_key",
    "storage.s3.secret_access_key",
];

/// What is printed in place of a secret.
pub const HIDDEN_SECRET: &str = "***";

/// Returns a value without secrets. Credentials in URLs are hidden, too (`https://user:password@host/?signature=…`), and keys and tokens in
/// place of the path of their file.
pub fn redact_value(key: &str, text: &str) -> String {
    if SECRET_KEYS.contains(&key) || is_secret_content(text) {
        return HIDDEN_SECRET.into();
    }
    let Some((scheme, rest)) = text.split_once("://") else { return text.to_owned() };
    let end = rest.find(['/', '?', '#']).unwrap_or(rest.len());
    let (authority, path) = rest.split_at(end);
    let host = authority.rsplit_once('@').map_or(authority.to_owned(), |(_, host)| format!("{HIDDEN_SECRET}@{host}"));
    let path = path.split_once('?').map_or(path.to_owned(), |(path, _)| format!("{path}?{HIDDEN_SECRET}"));
    format!("{scheme}://{host}{path}")
}

/// Hides the secrets in a table of the configuration, whose keys start with `path`.
pub fn redact_table(table: &mut Table, path: &str) {
    for (name, value) in table {
        let key = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
        hide_value(&key, value);
    }
}

fn hide_value(key: &str, value: &mut Value) {
    match value {
        Value::String(text) => *text = redact_value(key, text),
        Value::Array(list) => list.iter_mut().for_each(|item| hide_value(key, item)),
        Value::Table(table) => redact_table(table, key),
        _ => {}
    }
}

/// Formats a section for debug output.
pub(super) fn fmt_redacted(path: &str, section: &impl Serialize, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let Ok(mut table) = Table::try_from(section) else { return f.write_str(path) };
    redact_table(&mut table, path);
    write!(f, "{path} {table}")
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::super::keys::all_keys;
    use super::*;

    #[test]
    fn every_key_with_the_name_of_a_secret_is_hidden() {
        let is_secret = |key: &String| {
            ["password", "secret", "encryption_keys", "account_key"].iter().any(|word| key.contains(word))
        };
        let mut named: Vec<_> = all_keys().into_iter().filter(is_secret).collect();
        named.sort();
        assert_eq!(named, SECRET_KEYS);
    }

    #[test]
    fn only_the_credentials_of_a_url_are_hidden() {
        for (text, expected) in [
            ("https://me:geheim@minio:9000/x", "https://***@minio:9000/x"),
            ("https://geheim@minio", "https://***@minio"),
            ("https://minio/a?X-Amz-Signature=geheim", "https://minio/a?***"),
            ("https://minio:9000", "https://minio:9000"),
            ("info,roadstead=debug", "info,roadstead=debug"),
        ] {
            assert_eq!(redact_value("storage.s3.endpoint", text), expected);
        }
        assert_eq!(redact_value("access.ldap.bind_password", "geheim"), HIDDEN_SECRET);
    }

    #[test]
    fn a_key_or_a_token_in_place_of_its_path_is_hidden() {
        for content in ["-----BEGIN PRIVATE KEY-----\nMIIE\n", "eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJ4In0.c2ln"] {
            assert_eq!(redact_value("tls.key", content), HIDDEN_SECRET);
            let error = super::super::input::text::read(content.as_ref()).unwrap_err().to_string();
            assert!(!error.contains(content) && error.contains("give the path"), "{error}");
        }
    }
}
