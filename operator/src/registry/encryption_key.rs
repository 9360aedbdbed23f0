//! The generated key that encrypts the secrets in the index of a registry. Pure except for a new key, which is random.
//!
//! Its Secret is written once, and outlives the Registry: the volumes and the backups need it. The registry begins to use the key with the
//! feature level that no process without it can join.

use std::collections::BTreeMap;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use k8s_openapi::api::core::v1::Secret;
use roadstead_types::digest::sha256_hex;
use roadstead_types::random;

use super::build::outliving;
use super::certificates::secrets::{secret, text};
use crate::crd::Registry;
use crate::kubernetes::names::{ENCRYPTION_KEY_FILE, Names};
use crate::kubernetes::object::Object;

/// The key of a registry.
#[derive(Clone, Debug)]
pub struct EncryptionKey {
    /// The Secret to create, if there is none.
    pub new_secret: Option<Object>,
    /// Changes with the key, so that pods restart with a key that was put back from a copy.
    pub checksum: String,
}

impl EncryptionKey {
    /// Takes the key of the Secret, whoever has created it, or generates one.
    pub fn of(registry: &Registry, secrets: &BTreeMap<String, Secret>) -> Result<Self, String> {
        let name = Names::of(registry).encryption_key();
        if let Some(existing) = secrets.get(&name) {
            let key = text(existing, ENCRYPTION_KEY_FILE).ok_or_else(|| {
                format!("the Secret {name} has no key {ENCRYPTION_KEY_FILE}: restore the Secret, or delete it to generate a new key")
            })?;
            return Ok(Self { new_secret: None, checksum: checksum(&key) });
        }

        let bytes: [u8; 32] =
            random::bytes().map_err(|error| format!("could not generate an encryption key: {error}"))?;
        let key = BASE64_STANDARD.encode(bytes);
        let checksum = checksum(&key);
        let data = BTreeMap::from([(ENCRYPTION_KEY_FILE.to_owned(), key)]);
        Ok(Self { new_secret: Some(outliving(secret(registry, &name, "Opaque", None, data))), checksum })
    }
}

fn checksum(key: &str) -> String {
    sha256_hex(key.trim().as_bytes()).chars().take(16).collect()
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test")]
mod tests {
    use serde_json::json;

    use super::*;

    fn registry() -> Registry {
        serde_json::from_value(json!({
            "apiVersion": "roadstead.dev/v1alpha1", "kind": "Registry", "metadata": { "name": "r", "namespace": "ns", "uid": "1" },
            "spec": { "hostname": "r.example.com", "storage": { "claim": {} } },
        }))
        .unwrap()
    }

    #[test]
    fn a_key_is_generated_once_and_outlives_its_registry() {
        let first = EncryptionKey::of(&registry(), &BTreeMap::new()).unwrap();
        let secret: Secret = serde_json::from_value(first.new_secret.unwrap().value).unwrap();
        assert_eq!(secret.metadata.owner_references, None);
        assert!(!secret.metadata.labels.as_ref().unwrap().contains_key("app.kubernetes.io/instance"));
        assert_eq!(BASE64_STANDARD.decode(text(&secret, "key").unwrap()).unwrap().len(), 32);

        let again = EncryptionKey::of(&registry(), &[("r-encryption-key".to_owned(), secret)].into()).unwrap();
        assert!(again.new_secret.is_none());
        assert_eq!(again.checksum, first.checksum);
        assert_ne!(EncryptionKey::of(&registry(), &BTreeMap::new()).unwrap().checksum, first.checksum);
    }

    #[test]
    fn a_secret_without_a_key_is_never_overwritten() {
        let secrets = [("r-encryption-key".to_owned(), Secret::default())].into();
        assert!(EncryptionKey::of(&registry(), &secrets).unwrap_err().contains("has no key"));
    }
}
