//! Encrypts secrets before they are stored in the index, so that a copy of the index or of its archive does not reveal them. The keys come
//! from `access.encryption_keys` and `access.encryption_key_file`, and are never written to the store.

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use bytes::Bytes;
use sha2::{Digest as _, Sha256};

use roadstead_config::EncryptionKeys;
use roadstead_protocol::feature_level::{OLDEST_SERVED_LEVEL, RELEASE_0_5_LEVEL};
use roadstead_types::digest::sha256_hex;
use roadstead_types::random::{self, RandomError};

/// The keys of a process. All of them decrypt.
#[derive(Default)]
pub struct SecretCipher {
    /// Each with its ID. The first one encrypts.
    keys: Vec<(String, LessSafeKey)>,
    /// The feature level from which on every process that can run understands what that key encrypts.
    encrypts_from: u32,
}

/// Omits the keys.
impl std::fmt::Debug for SecretCipher {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("SecretCipher").field(&self.keys.len()).finish()
    }
}

/// An encrypted secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncryptedSecret {
    pub key_id: String,
    /// The nonce and the ciphertext with its tag.
    pub bytes: Bytes,
}

impl SecretCipher {
    /// The configuration was checked, so all keys are valid.
    pub fn new(keys: &EncryptionKeys) -> Self {
        let listed = keys.decode().unwrap_or_default();
        let encrypts_from = if listed.is_empty() { RELEASE_0_5_LEVEL } else { OLDEST_SERVED_LEVEL };
        Self { encrypts_from, ..Self::of_keys(listed.into_iter().chain(keys.of_file())) }
    }

    /// A cipher with one key that follows from another secret, if there is one.
    pub fn derived_from(secret: Option<&str>) -> Self {
        Self::of_keys(secret.map(|secret| Sha256::digest(format!("roadstead derived key\0{secret}")).into()))
    }

    fn of_keys(keys: impl IntoIterator<Item = [u8; 32]>) -> Self {
        let named = |key: [u8; 32]| {
            // The ID tells which key is needed, and nothing about its value.
            let id = sha256_hex(&[b"roadstead key id ".as_slice(), &key].concat()).chars().take(16).collect();
            Some((id, cipher(&key)?))
        };
        Self { keys: keys.into_iter().filter_map(named).collect(), encrypts_from: 0 }
    }

    pub const fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// The IDs of the keys. The first one encrypts.
    pub fn key_ids(&self) -> Vec<String> {
        self.keys.iter().map(|(id, _)| id.clone()).collect()
    }

    pub fn has_key(&self, key_id: &str) -> bool {
        self.keys.iter().any(|(id, _)| id == key_id)
    }

    /// Whether secrets are encrypted while this feature level is in force.
    pub const fn encrypts_at(&self, level: u32) -> bool {
        !self.is_empty() && level >= self.encrypts_from
    }

    /// Encrypts a secret with the first key. `context` must be the same when it is decrypted, so that a secret cannot take the place of
    /// another one. `None` if nothing is encrypted at this feature level.
    pub fn encrypt(&self, level: u32, context: &str, secret: &[u8]) -> Result<Option<EncryptedSecret>, RandomError> {
        let Some((id, key)) = self.keys.first().filter(|_| self.encrypts_at(level)) else { return Ok(None) };
        Ok(seal(key, context, secret)?.map(|bytes| EncryptedSecret { key_id: id.clone(), bytes }))
    }

    /// Decrypts a secret. `None` if its key is not configured here, or the secret was changed.
    pub fn decrypt(&self, context: &str, key_id: &str, bytes: &[u8]) -> Option<Bytes> {
        let (_, key) = self.keys.iter().find(|(id, _)| id == key_id)?;
        open(key, context, bytes)
    }
}

fn cipher(key: &[u8; 32]) -> Option<LessSafeKey> {
    Some(LessSafeKey::new(UnboundKey::new(&AES_256_GCM, key).ok()?))
}

fn seal(key: &LessSafeKey, context: &str, secret: &[u8]) -> Result<Option<Bytes>, RandomError> {
    let nonce: [u8; NONCE_LEN] = random::bytes()?;
    let mut sealed = secret.to_vec();
    let sealing =
        key.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::from(context.as_bytes()), &mut sealed);
    // It fails only for secrets of many gigabytes.
    Ok(sealing.is_ok().then(|| [nonce.as_slice(), &sealed].concat().into()))
}

fn open(key: &LessSafeKey, context: &str, bytes: &[u8]) -> Option<Bytes> {
    let (nonce, sealed) = bytes.split_first_chunk::<NONCE_LEN>()?;
    let mut secret = sealed.to_vec();
    let opened = key.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::from(context.as_bytes()), &mut secret);
    let length = opened.ok()?.len();
    secret.truncate(length);
    Some(secret.into())
}

/// Encrypts a token of an issuer with the key of a session, which the index does not have in plain text.
pub fn encrypt_for_session(key: &[u8; 32], token: &str) -> Result<Option<Bytes>, RandomError> {
    cipher(key).map_or(Ok(None), |key| seal(&key, SESSION_CONTEXT, token.as_bytes()))
}

pub fn decrypt_for_session(key: &[u8; 32], bytes: &[u8]) -> Option<String> {
    String::from_utf8(open(&cipher(key)?, SESSION_CONTEXT, bytes)?.to_vec()).ok()
}

const SESSION_CONTEXT: &str = "session";

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use base64::prelude::{BASE64_STANDARD, Engine};

    use super::*;

    fn cipher(keys: &[u8]) -> SecretCipher {
        let keys: Vec<_> = keys.iter().map(|key| BASE64_STANDARD.encode([*key; 32])).collect();
        SecretCipher::new(&serde_json::from_value(keys.into()).unwrap())
    }

    #[test]
    fn a_secret_can_be_read_with_its_key_and_context_only() {
        let encrypted = cipher(&[1]).encrypt(RELEASE_0_5_LEVEL, "key:a", b"secret").unwrap().unwrap();
        assert!(!encrypted.bytes.windows(6).any(|window| window == b"secret"));
        let EncryptedSecret { key_id, bytes } = &encrypted;
        // The key was replaced, and the old one still decrypts.
        assert_eq!(cipher(&[2, 1]).decrypt("key:a", key_id, bytes).as_deref(), Some(b"secret".as_slice()));
        assert_eq!(cipher(&[2]).decrypt("key:a", key_id, bytes), None);
        assert_eq!(cipher(&[1]).decrypt("key:b", key_id, bytes), None);
        let mut changed = bytes.to_vec();
        *changed.last_mut().unwrap() ^= 1;
        assert_eq!(cipher(&[1]).decrypt("key:a", key_id, &changed), None);
        assert_eq!(cipher(&[1]).decrypt("key:a", key_id, b"short"), None);
        assert_eq!(cipher(&[]).encrypt(RELEASE_0_5_LEVEL, "key:a", b"secret").unwrap(), None);
    }
}
