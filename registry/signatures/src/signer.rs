//! A signer: a key or a keyless identity, and the predicate type that it must have signed.

use crate::COSIGN_PREDICATE;
use crate::key::PublicKey;

/// A signer as a gate names it: either `key`, or `issuer` and `identity`. A blank field counts as absent.
#[derive(Clone, Copy, Default)]
pub struct SignerSpec<'a> {
    /// A public key in PEM.
    pub key: Option<&'a str>,
    /// The OpenID issuer in the certificate, compared exactly.
    pub issuer: Option<&'a str>,
    /// The whole email address or URI in the certificate. `*` matches any characters.
    pub identity: Option<&'a str>,
    /// The in-toto predicate type. The default is [`COSIGN_PREDICATE`].
    pub predicate: Option<&'a str>,
}

/// Leaves out the key, which may be a private one pasted by mistake.
impl std::fmt::Debug for SignerSpec<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SignerSpec")
            .field("issuer", &self.issuer)
            .field("identity", &self.identity)
            .field("predicate", &self.predicate)
            .finish_non_exhaustive()
    }
}

/// Why the signers or the trusted root cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SignerError {
    /// `index` counts from 0, and the message from 1.
    #[error("could not use signer {}: {problem}", index + 1)]
    Signer { index: usize, problem: SignerProblem },
    #[error("could not use the trusted root: {0}; give a trusted_root.json as `cosign trusted-root create` writes it")]
    TrustedRoot(String),
}

/// What is wrong with one signer. No variant holds any part of the key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SignerProblem {
    #[error("the key is not a valid public key in PEM; give the whole content of cosign.pub")]
    MalformedKey,
    #[error("the key is a private key; give the public key, which `cosign public-key` prints")]
    PrivateKey,
    #[error("the key is a certificate; give its public key, which `openssl x509 -pubkey -noout` prints")]
    Certificate,
    #[error("the key has several PEM blocks; add one signer for each key")]
    SeveralKeys,
    #[error(
        "the key's algorithm is not supported; use ECDSA (P-256, P-384, P-521), RSA (2048 to 8192 bits) or Ed25519"
    )]
    UnsupportedAlgorithm,
    #[error("it has both a key and an issuer or identity; give either a key, or an issuer and an identity")]
    KeyAndIdentity,
    #[error("it is incomplete; give either a key, or an issuer and an identity")]
    Incomplete,
    #[error("the predicate is not a URI; give the full predicate type, such as https://slsa.dev/provenance/v1")]
    Predicate,
}

#[derive(Debug)]
pub(crate) struct Signer {
    pub(crate) credential: Credential,
    pub(crate) predicate: String,
}

#[derive(Debug)]
pub(crate) enum Credential {
    Key(PublicKey),
    Keyless { issuer: String, identity: String },
}

impl Signer {
    pub(crate) fn parse(spec: &SignerSpec) -> Result<Self, SignerProblem> {
        let credential = match (given(spec.key), given(spec.issuer), given(spec.identity)) {
            (Some(key), None, None) => Credential::Key(PublicKey::parse(key)?),
            (Some(_), _, _) => return Err(SignerProblem::KeyAndIdentity),
            (None, Some(issuer), Some(identity)) => {
                Credential::Keyless { issuer: issuer.to_owned(), identity: identity.to_owned() }
            }
            (None, _, _) => return Err(SignerProblem::Incomplete),
        };
        // cosign's `--type` also takes short names, which never appear in a statement.
        let predicate = given(spec.predicate).unwrap_or(COSIGN_PREDICATE);
        if !predicate.contains(':') {
            return Err(SignerProblem::Predicate);
        }
        Ok(Self { credential, predicate: predicate.to_owned() })
    }
}

fn given(field: Option<&str>) -> Option<&str> {
    field.map(str::trim).filter(|text| !text.is_empty())
}

/// Whether the pattern matches the whole identity.
pub(crate) fn matches(pattern: &str, identity: &str) -> bool {
    let Some((first, others)) = pattern.split_once('*') else { return pattern == identity };
    let (middle, last) = others.rsplit_once('*').unwrap_or(("", others));
    let between = identity.strip_prefix(first).and_then(|rest| rest.strip_suffix(last));
    between.and_then(|rest| middle.split('*').try_fold(rest, |rest, part| Some(rest.split_once(part)?.1))).is_some()
}
