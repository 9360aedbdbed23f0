//! Checks the expiry of the certificates that a registry uses, whoever issued them, by reading them from their Secrets.
//! Pure.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::jiff::Timestamp;
use roadstead_config::input::certificates::validity;
use roadstead_config::input::pem;

use super::ca_rotation::SECONDS_PER_DAY;
use super::peer_certificates;
use crate::crd::Registry;
use crate::kubernetes::names::Names;

/// A renewal is late when less than this time, or less than a sixth of the lifetime, is left.
const MAX_RENEWAL_MARGIN: i64 = 14 * SECONDS_PER_DAY;

/// The validity period of a certificate, in seconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    pub from: i64,
    pub until: i64,
}

impl Validity {
    /// When the renewal becomes overdue.
    pub fn renewal_overdue_at(self) -> i64 {
        self.until - MAX_RENEWAL_MARGIN.min((self.until - self.from) / 6)
    }
}

/// The state of the certificates in a Secret: the validity of the one that expires first, or what is wrong with one of
/// them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateState {
    pub secret: String,
    pub validity: Result<Validity, CertificateProblem>,
}

/// Why the validity of a certificate is unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CertificateProblem {
    /// The Secret does not exist: it was not issued yet, or was deleted.
    Missing,
    Unreadable(String),
}

/// The certificates in use. The one that clients see comes first.
pub fn in_use(registry: &Registry, secrets: &BTreeMap<String, Secret>) -> Vec<CertificateState> {
    let names = Names::of(registry);
    let used = std::iter::once(names.tls_of(registry))
        .chain(peer_certificates(registry).into_iter().map(|peers| peers.secret));
    let state = |name: String| {
        let validity = secrets
            .get(&name)
            .ok_or(CertificateProblem::Missing)
            .and_then(|secret| earliest_expiry(secret).map_err(CertificateProblem::Unreadable));
        CertificateState { secret: name, validity }
    };
    used.map(state).collect()
}

/// The validity periods by Secret.
pub fn validity_by_secret(states: &[CertificateState]) -> BTreeMap<String, Validity> {
    states.iter().filter_map(|state| Some((state.secret.clone(), *state.validity.as_ref().ok()?))).collect()
}

/// Checks that all certificates are valid. An error has the reason and the message for a condition.
pub fn check_expiry(states: &[CertificateState], now: i64) -> Result<(), (&'static str, String)> {
    let mut soon = Ok(());
    for CertificateState { secret, validity } in states {
        match validity {
            Err(CertificateProblem::Missing) => {
                return Err(("Missing", format!("the Secret {secret} with a certificate in use does not exist")));
            }
            Err(CertificateProblem::Unreadable(why)) => {
                return Err(("Unreadable", format!("the Secret {secret}: {why}")));
            }
            Ok(validity) if validity.until <= now => {
                let message =
                    format!("the certificate in the Secret {secret} expired at {}", format_time(validity.until));
                return Err(("Expired", message));
            }
            Ok(validity) if validity.renewal_overdue_at() <= now => {
                let message =
                    format!("the certificate in the Secret {secret} expires soon, at {}", format_time(validity.until));
                soon = soon.and(Err(("ExpiresSoon", message)));
            }
            Ok(_) => {}
        }
    }
    soon
}

pub fn format_time(seconds: i64) -> String {
    Timestamp::from_second(seconds).map_or_else(|_| seconds.to_string(), |time| time.to_string())
}

fn earliest_expiry(secret: &Secret) -> Result<Validity, String> {
    let is_web = |file: &str| file == "tls.crt";
    let is_peer = |file: &str| file.strip_suffix(".pem").is_some_and(|name| !name.ends_with("-key") && name != "ca");
    let data = secret.data.iter().flatten();
    let files = data.filter(|(file, _)| is_web(file) || is_peer(file));
    let periods = files.map(|(file, bytes)| read(&bytes.0).map_err(|why| format!("{file} {why}")));
    let periods: Vec<Validity> = periods.collect::<Result<_, _>>()?;
    periods.into_iter().min_by_key(|period| period.until).ok_or_else(|| "it has no certificate".into())
}

/// Reads the validity of the first certificate in a file. The following ones are its issuers.
pub(super) fn read(text: &[u8]) -> Result<Validity, String> {
    let certificates =
        pem::certificates(text).map_err(|error| format!("is not a certificate in PEM format: {error}"))?;
    let period = certificates.first().and_then(validity).ok_or("is not a certificate with an expiry date")?;
    Ok(Validity { from: period.from as i64, until: period.until as i64 })
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test")]
mod tests {
    use k8s_openapi::ByteString;
    use serde_json::json;

    use super::*;
    use crate::registry::certificates::ca_rotation::{CERTIFICATE_LIFETIME_DAYS, PEERS_CA_LIFETIME_DAYS};
    use crate::registry::certificates::{CertificateRequest, issue};

    const NOW: i64 = 1_800_000_000;

    fn registry(spec: &serde_json::Value) -> Registry {
        let mut value = json!({
            "apiVersion": "roadstead.dev/v1alpha1",
            "kind": "Registry",
            "metadata": { "name": "r", "namespace": "ns", "uid": "1" },
            "spec": { "hostname": "r.example.com", "storage": { "s3": { "bucket": "images" } } },
        });
        value["spec"].as_object_mut().unwrap().extend(spec.as_object().unwrap().clone());
        serde_json::from_value(value).unwrap()
    }

    /// A certificate that was issued at this time.
    fn issued(at: i64) -> String {
        let leaf = CertificateRequest {
            file: "tls".into(),
            hosts: vec!["r.example.com".into()],
            addresses: Vec::new(),
            role: None,
        };
        issue::issue_certificate(&issue::create_ca("test", at, PEERS_CA_LIFETIME_DAYS).unwrap(), &leaf, at)
            .unwrap()
            .0
            .certificate
    }

    fn secrets(contents: &[(&str, &[(&str, &str)])]) -> BTreeMap<String, Secret> {
        let secret = |files: &[(&str, &str)]| Secret {
            data: Some(files.iter().map(|(file, text)| ((*file).into(), ByteString(text.as_bytes().into()))).collect()),
            ..Secret::default()
        };
        contents.iter().map(|(name, files)| ((*name).to_owned(), secret(files))).collect()
    }

    #[test]
    fn the_expiry_is_checked_regardless_of_the_issuer() {
        let own = registry(&json!({ "tls": { "secretName": "own" } }));
        let end = NOW + CERTIFICATE_LIFETIME_DAYS * SECONDS_PER_DAY;
        let valid = issued(NOW);
        let chain = format!("{valid}{}", issued(NOW - 400 * SECONDS_PER_DAY));
        for (what, text, now, reason) in [
            ("new", valid.as_str(), NOW, None),
            ("more than two weeks", &valid, end - 14 * SECONDS_PER_DAY - 1, None),
            ("two weeks", &valid, end - 14 * SECONDS_PER_DAY, Some("ExpiresSoon")),
            ("a second before the end", &valid, end - 1, Some("ExpiresSoon")),
            ("the end", &valid, end, Some("Expired")),
            ("an expired issuer after it", &chain, NOW, None),
            ("an empty file", "", NOW, Some("Unreadable")),
            ("no PEM", "MIIB", NOW, Some("Unreadable")),
            (
                "an invalid certificate",
                "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n",
                NOW,
                Some("Unreadable"),
            ),
        ] {
            let states = in_use(&own, &secrets(&[("own", &[("tls.crt", text), ("tls.key", "x")])]));
            let result = check_expiry(&states[..1], now);
            assert_eq!(result.as_ref().err().map(|(reason, _)| *reason), reason, "{what}: {result:?}");
            assert!(result.is_ok() || result.unwrap_err().1.contains("the Secret own"), "{what}");
        }
    }

    #[test]
    fn short_lived_certificates_do_not_always_expire_soon() {
        let states =
            |from: i64, until: i64| [CertificateState { secret: "own".into(), validity: Ok(Validity { from, until }) }];
        let days = |days: i64| NOW + days * SECONDS_PER_DAY;
        assert_eq!(check_expiry(&states(days(-4), days(2)), NOW), Ok(()));
        assert!(check_expiry(&states(days(-5), days(1)), NOW).is_err());
    }

    #[test]
    fn a_secret_that_was_not_issued_yet_is_missing() {
        let manager = registry(&json!({ "tls": { "certManager": { "issuerRef": { "name": "i" } } } }));
        let peers: &[(&str, &str)] = &[("r-index-0.pem", &issued(NOW))];
        let mut contents = vec![("r-index-peers", peers), ("r-registry-peers", peers)];
        assert_eq!(check_expiry(&in_use(&manager, &secrets(&contents)), NOW).unwrap_err().0, "Missing");
        let web = issued(NOW);
        let web: &[(&str, &str)] = &[("tls.crt", &web)];
        contents.push(("r-tls", web));
        assert_eq!(check_expiry(&in_use(&manager, &secrets(&contents)), NOW), Ok(()));
    }

    #[test]
    fn only_secrets_in_use_are_checked() {
        let (old, new) = (issued(NOW - 60 * SECONDS_PER_DAY), issued(NOW));
        let peers: &[(&str, &str)] =
            &[("r-index-0.pem", &new), ("r-index-1.pem", &old), ("r-index-0-key.pem", "x"), ("ca.pem", "x")];
        let all = secrets(&[
            ("r-tls", &[("tls.crt", &old)]),
            ("own", &[("tls.crt", &new)]),
            ("r-index-peers", peers),
            ("other", &[("tls.crt", "x")]),
        ]);
        let expiry_of = |spec: &serde_json::Value| -> BTreeMap<String, i64> {
            validity_by_secret(&in_use(&registry(spec), &all))
                .into_iter()
                .map(|(secret, validity)| (secret, validity.until))
                .collect()
        };
        let end = |at: i64| at + CERTIFICATE_LIFETIME_DAYS * SECONDS_PER_DAY;
        let old_end = end(NOW - 60 * SECONDS_PER_DAY);
        assert_eq!(
            expiry_of(&json!({})),
            [("r-tls".to_owned(), old_end), ("r-index-peers".to_owned(), old_end)].into()
        );
        let own = expiry_of(&json!({ "tls": { "secretName": "own" } }));
        assert_eq!(own, [("own".to_owned(), end(NOW)), ("r-index-peers".to_owned(), old_end)].into());
        assert_eq!(expiry_of(&json!({ "storage": { "claim": {} } })), [("r-tls".to_owned(), old_end)].into());
    }
}
