//! Authenticates tokens of external issuers: finds the issuer that a token names, gets its keys, checks the token and
//! derives the caller.
//!
//! Only issuers that an administrator has configured are trusted. The index stores them, and checks with each request
//! that their settings have not changed. Keys are fetched from the address that the issuer publishes. The request
//! contains nothing of the token.

mod keys;

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use jsonwebtoken::jwk::{Jwk, JwkSet, PublicKeyUse};
use jsonwebtoken::{Algorithm, DecodingKey, Validation};
use serde_json::{Map, Value};

use self::keys::IssuerKeyCache;
use roadstead_index::{Index, IndexError};
use roadstead_memory_cache::Cache;
use roadstead_protocol::access::caller::{AccountCredentials, CredentialKind, IssuerVersion};
use roadstead_protocol::access::issuer::{ExternalIdentity, ExternalIdentityError};
use roadstead_protocol::access::messages::{IssuerView, ListIssuers, SessionIdentity};
use roadstead_protocol::access::secret::BearerToken;
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;
use roadstead_types::time::Time;

/// Entries of the cache of checked tokens.
const MAX_CACHED_ISSUER_TOKENS: u64 = 20_000;
/// How long the list of issuers is cached. Changes are noticed earlier: a token that the cached list rejects is checked
/// with a new list, and the index checks each request.
const ISSUER_LIST_TTL: Duration = Duration::from_mins(1);
/// How long the keys of an issuer are cached.
const ISSUER_KEYS_TTL: Duration = Duration::from_mins(10);
/// How far the clock of an issuer can be ahead, and how long a token can still be valid, in seconds. The lifetime is
/// limited because a stolen token cannot be revoked.
const ISSUER_CLOCK_LEEWAY_SECS: u64 = 30;
const DAY_SECS: u64 = 24 * 3600;
const MAX_ISSUER_TOKEN_LIFETIME_SECS: u64 = 7 * DAY_SECS;
/// The longest token that is parsed. It has room for 1,000 groups with the longest names.
const MAX_ISSUER_TOKEN_BYTES: usize = 384 << 10;
/// Asymmetric algorithms: only the issuer can sign, and its public key is enough to check a signature.
const ISSUER_SIGNATURE_ALGORITHMS: [Algorithm; 9] = [
    Algorithm::RS256,
    Algorithm::RS384,
    Algorithm::RS512,
    Algorithm::PS256,
    Algorithm::PS384,
    Algorithm::PS512,
    Algorithm::ES256,
    Algorithm::ES384,
    Algorithm::EdDSA,
];

/// A caller that an issuer has authenticated.
#[derive(Clone, Debug)]
pub struct VerifiedToken {
    pub identity: SessionIdentity,
    /// When the token expires, in seconds since 1970.
    pub expires: u64,
}

/// The caller of a token. `cache_key` is set if cached settings of the issuer were used, which may have changed since.
#[derive(Debug)]
pub struct VerifiedCaller {
    pub issuer_token: Arc<VerifiedToken>,
    pub cache_key: Option<[u8; 32]>,
}

/// Why the token of an external issuer was rejected. For the log; the client only learns that it must log in.
#[derive(Debug, thiserror::Error)]
pub enum ExternalError {
    #[error("the token is not a JSON Web Token that names its issuer")]
    Form,
    #[error(
        "the token has {} KiB, but the limit is {} KiB, which fits 1,000 groups; have the provider send only the groups that policies name",
        .bytes.div_ceil(1 << 10), MAX_ISSUER_TOKEN_BYTES >> 10
    )]
    TooLarge { bytes: usize },
    #[error("the token names the issuer {issuer:?}, which is not trusted")]
    Issuer { issuer: String },
    #[error("the token is signed with {algorithm:?}, which is not accepted")]
    Algorithm { algorithm: Algorithm },
    #[error("the issuer {issuer} has no key {key:?}")]
    Key { issuer: String, key: Option<String> },
    #[error("could not get the keys of the issuer {issuer}: {reason}")]
    Keys { issuer: String, reason: String },
    #[error("the token is not signed by the issuer {issuer}")]
    Signature { issuer: String, source: jsonwebtoken::errors::Error },
    #[error("the token is for another audience; the issuer {issuer} is trusted only for the audiences in its settings")]
    Audience { issuer: String },
    #[error("the times of the token (exp, nbf or iat) are missing or not numbers")]
    NoTime,
    #[error("the token expired {seconds} seconds ago")]
    Expired { seconds: u64 },
    #[error(
        "the token becomes valid in {seconds} seconds; check that the clocks of the issuer {issuer} and of this registry agree"
    )]
    TooEarly { issuer: String, seconds: u64 },
    #[error(
        "the token is valid for {days} more days, but tokens of issuers can be valid for at most {}; have the issuer {issuer} use a shorter lifetime",
        MAX_ISSUER_TOKEN_LIFETIME_SECS / DAY_SECS
    )]
    TooLong { issuer: String, days: u64 },
    #[error("the token is signed by the issuer {issuer}, but does not identify a caller: {reason}")]
    Unknown { issuer: String, reason: ExternalIdentityError },
    #[error(transparent)]
    Index(#[from] IndexError),
}

impl ExternalError {
    /// Whether the token is valid, but does not tell all groups of its holder.
    pub const fn has_unknown_groups(&self) -> bool {
        use ExternalIdentityError::{Group, LeftOut};
        matches!(self, Self::Unknown { reason: LeftOut { .. } | Group { .. }, .. })
    }
}

/// Checks the tokens of external issuers.
#[allow(missing_debug_implementations, reason = "the caches hold credentials")]
pub struct IssuerTokenVerifier {
    checked: Cache<[u8; 32], Arc<VerifiedToken>>,
    issuers: Mutex<Issuers>,
    list_query: tokio::sync::Mutex<()>,
    keys: IssuerKeyCache,
}

#[derive(Default)]
struct Issuers {
    known: Vec<IssuerView>,
    fetched_at: Option<Instant>,
}

impl Default for IssuerTokenVerifier {
    fn default() -> Self {
        Self {
            // No longer than the keys, which the issuer may revoke.
            checked: Cache::builder().max_capacity(MAX_CACHED_ISSUER_TOKENS).time_to_live(ISSUER_KEYS_TTL).build(),
            issuers: Mutex::default(),
            list_query: tokio::sync::Mutex::default(),
            keys: IssuerKeyCache::default(),
        }
    }
}

/// Whether a text is a token that names another issuer than `own`. The token is not verified.
pub fn is_external(text: &str, own: &str) -> bool {
    unverified_claims(text)
        .is_some_and(|claims| claims.get("iss").and_then(Value::as_str).is_some_and(|issuer| issuer != own))
}

/// The claims of a token, which is not verified.
pub(super) fn unverified_claims(text: &str) -> Option<Map<String, Value>> {
    use base64::Engine as _;
    // Counting first avoids splitting a header that consists of dots (CVE-2025-30204).
    if text.len() > MAX_ISSUER_TOKEN_BYTES
        || !text.starts_with("ey")
        || text.bytes().filter(|b| *b == b'.').take(3).count() != 2
    {
        return None;
    }
    let payload = text.split('.').nth(1)?;
    let payload = base64::engine::general_purpose::URL_SAFE_NO_PAD.decode(payload).ok()?;
    serde_json::from_slice(&payload).ok()
}

impl IssuerTokenVerifier {
    /// The caller of a token that is in the cache.
    pub fn cached(&self, index: &Index, token: &BearerToken<'_>) -> Option<VerifiedCaller> {
        let issuer_token =
            self.checked.get(&token.cache_key).filter(|issuer_token| seconds(index.time()) < issuer_token.expires)?;
        Some(VerifiedCaller { issuer_token, cache_key: Some(token.cache_key) })
    }

    /// Verifies a token and derives its caller.
    pub async fn verify(&self, index: &Index, token: &BearerToken<'_>) -> Result<VerifiedCaller, ExternalError> {
        let BearerToken { text, cache_key } = *token;
        let claims = unverified_claims(text).ok_or(ExternalError::Form)?;
        let issuer_url = claims.get("iss").and_then(Value::as_str).ok_or(ExternalError::Form)?;

        let mut max_age = ISSUER_LIST_TTL;
        loop {
            let (fitting, is_new) = self.issuers_with_url(index, issuer_url, max_age).await?;
            let mut last_error = ExternalError::Issuer { issuer: issuer_url.chars().take(200).collect() };
            // Several issuers can have the same address, with different audiences and rules.
            for view in fitting {
                match self.verify_for(index, &view, text).await {
                    Ok(issuer_token) => {
                        let issuer_token = Arc::new(issuer_token);
                        self.checked.insert(cache_key, Arc::clone(&issuer_token));
                        return Ok(VerifiedCaller { issuer_token, cache_key: (!is_new).then_some(cache_key) });
                    }
                    // The next issuer would give the caller other groups, to which a rule may deny nothing.
                    Err(error) if error.has_unknown_groups() => {
                        last_error = error;
                        break;
                    }
                    Err(error @ ExternalError::Index(_)) => return Err(error),
                    Err(error) => last_error = error,
                }
            }

            if is_new {
                return Err(last_error);
            }
            // The cached list may be outdated, so the next round gets a new one.
            max_age = Duration::ZERO;
        }
    }

    /// Gets the keys of an issuer, unless they are cached.
    pub async fn prefetch_keys(&self, view: &IssuerView) -> Result<(), ExternalError> {
        self.keys.get(view, ISSUER_KEYS_TTL).await.map(drop)
    }

    /// Removes a cached token, because the settings of its issuer have changed.
    pub fn invalidate(&self, cache_key: &[u8; 32]) {
        if self.checked.remove(cache_key).is_some() {
            self.list().fetched_at = None;
        }
    }

    /// The issuers with this URL, from a list that is at most `max_age` old, and whether the list was fetched just now.
    async fn issuers_with_url(
        &self,
        index: &Index,
        issuer_url: &str,
        max_age: Duration,
    ) -> Result<(Vec<IssuerView>, bool), IndexError> {
        let began = Instant::now();
        let cached = || {
            let list = self.list();
            let fetched_at =
                list.fetched_at.filter(|fetched_at| *fetched_at >= began || fetched_at.elapsed() < max_age)?;
            let matching = list.known.iter().filter(|view| view.issuer.issuer == issuer_url).cloned().collect();
            Some((matching, fetched_at >= began))
        };
        if let Some(matching) = cached() {
            return Ok(matching);
        }

        let _guard = self.list_query.lock().await;
        // Another request may have fetched the list in the meantime.
        if let Some(matching) = cached() {
            return Ok(matching);
        }

        let fetched_at = Instant::now();
        let issuers = index.query(ListIssuers).await?;
        let exists = |name: &str, version: u64| issuers.iter().any(|view| view.name == name && view.version == version);
        self.keys.retain(exists);

        let matching = issuers.iter().filter(|view| view.issuer.issuer == issuer_url).cloned().collect();
        *self.list() = Issuers { known: issuers, fetched_at: Some(fetched_at) };
        Ok((matching, true))
    }

    /// Verifies a token of this issuer, without the cache.
    pub async fn verify_for(
        &self,
        index: &Index,
        view: &IssuerView,
        text: &str,
    ) -> Result<VerifiedToken, ExternalError> {
        if text.len() > MAX_ISSUER_TOKEN_BYTES {
            return Err(ExternalError::TooLarge { bytes: text.len() });
        }

        let issuer = || view.name.clone();
        let header = jsonwebtoken::decode_header(text).map_err(|_| ExternalError::Form)?;
        if !ISSUER_SIGNATURE_ALGORITHMS.contains(&header.alg) || header.crit.is_some() {
            return Err(ExternalError::Algorithm { algorithm: header.alg });
        }
        let key = self.key(view, header.kid.as_deref(), header.alg).await?;

        let mut validation = Validation::new(header.alg);
        // The times are checked below with the clock of the index, which can differ from that of this machine.
        validation.validate_exp = false;
        validation.validate_nbf = false;
        validation.set_required_spec_claims(&["exp", "iss", "aud"]);
        validation.set_issuer(&[&view.issuer.issuer]);
        validation.set_audience(&view.issuer.audiences);

        let decoded = jsonwebtoken::decode::<Map<String, Value>>(text, &key, &validation);
        let claims = match decoded {
            Ok(data) => data.claims,
            Err(error) if matches!(error.kind(), jsonwebtoken::errors::ErrorKind::InvalidAudience) => {
                return Err(ExternalError::Audience { issuer: issuer() });
            }
            Err(source) => return Err(ExternalError::Signature { issuer: issuer(), source }),
        };

        // A malformed time is an error. It must not count as absent.
        let time = |claim: &str| match claims.get(claim) {
            None => Ok(None),
            Some(value) => value.as_f64().map(|number| Some(number.max(0.0) as u64)).ok_or(ExternalError::NoTime),
        };
        let expires = time("exp")?.ok_or(ExternalError::NoTime)?;
        let begins = time("nbf")?.or(time("iat")?).unwrap_or_default();
        check_times(begins, expires, seconds(index.time()), &view.name)?;

        let identity = view.issuer.identify(&view.name, &claims);
        let ExternalIdentity { subject, name, mut groups, account } =
            identity.map_err(|reason| ExternalError::Unknown { issuer: issuer(), reason })?;
        let possible = view.issuer.possible_groups(&view.name, &claims);
        if !possible.is_empty() && index.level().await? >= RELEASE_0_5_LEVEL {
            groups.extend(possible);
        }

        let proof = account.map(|account| AccountCredentials { account, by: CredentialKind::Word });
        let issuer_version = Some(IssuerVersion { issuer: issuer(), version: view.version });
        Ok(VerifiedToken { identity: SessionIdentity { subject, name, groups, proof, issuer_version }, expires })
    }

    async fn key(
        &self,
        view: &IssuerView,
        id: Option<&str>,
        algorithm: Algorithm,
    ) -> Result<DecodingKey, ExternalError> {
        let mut keys = self.keys.get(view, ISSUER_KEYS_TTL).await?;
        if find_key(&keys, id, algorithm).is_none() && view.issuer.keys.is_none() {
            // The issuer may have added the key since.
            keys = self.keys.get(view, keys::UNKNOWN_KEY_FETCH_INTERVAL).await?;
        }
        let key = find_key(&keys, id, algorithm).and_then(|key| DecodingKey::from_jwk(key).ok());
        let short = id.map(|id| id.chars().take(100).collect());
        key.ok_or_else(|| ExternalError::Key { issuer: view.name.clone(), key: short })
    }

    fn list(&self) -> std::sync::MutexGuard<'_, Issuers> {
        self.issuers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether a token with these times is valid now, all in seconds.
fn check_times(begins: u64, expires: u64, now: u64, issuer: &str) -> Result<(), ExternalError> {
    let issuer = || issuer.to_owned();
    if expires <= now {
        return Err(ExternalError::Expired { seconds: now - expires });
    }
    if begins > now + ISSUER_CLOCK_LEEWAY_SECS {
        return Err(ExternalError::TooEarly { issuer: issuer(), seconds: begins - now });
    }
    if expires > now + MAX_ISSUER_TOKEN_LIFETIME_SECS {
        return Err(ExternalError::TooLong { issuer: issuer(), days: (expires - now).div_ceil(DAY_SECS) });
    }
    Ok(())
}

fn seconds(time: Time) -> u64 {
    time.0 / 1000
}

/// The key that a token names. If it names none, the only suitable key of the issuer.
fn find_key<'k>(keys: &'k JwkSet, id: Option<&str>, algorithm: Algorithm) -> Option<&'k Jwk> {
    let signs = |key: &&Jwk| {
        let is_for_signing =
            key.common.public_key_use.as_ref().is_none_or(|purpose| *purpose == PublicKeyUse::Signature);
        let stated = key.common.key_algorithm.map(|stated| stated.to_string());
        is_for_signing && stated.is_none_or(|stated| stated == format!("{algorithm:?}"))
    };
    let mut fitting = keys.keys.iter().filter(signs).filter(|key| id.is_none() || key.common.key_id.as_deref() == id);
    let first = fitting.next()?;
    (id.is_some() || fitting.next().is_none()).then_some(first)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_token_that_is_valid_for_more_than_seven_days_is_rejected_with_the_reason() {
        let now = 1_000 * DAY_SECS;
        assert!(
            check_times(now, now + MAX_ISSUER_TOKEN_LIFETIME_SECS, now, "ci").is_ok()
                && check_times(now + ISSUER_CLOCK_LEEWAY_SECS, now + 60, now, "ci").is_ok()
        );
        for (begins, expires, expected) in [
            (now, now + 365 * DAY_SECS, "valid for 365 more days, but tokens of issuers can be valid for at most 7"),
            (now, now + MAX_ISSUER_TOKEN_LIFETIME_SECS + 1, "valid for 8 more days"),
            (now - 60, now - 5, "expired 5 seconds ago"),
            (now + 3600, now + 7200, "valid in 3600 seconds"),
        ] {
            let why = check_times(begins, expires, now, "ci").unwrap_err().to_string();
            assert!(why.contains(expected), "{why}");
        }
    }
}
