//! Verifies the signatures that cosign writes against named signers, and reads OpenVEX documents.
//!
//! The crate does no I/O: the caller fetches referrers and blobs. `sigstore-verify` does the cryptography.

mod key;
mod keyless;
mod signed;
mod signer;
mod verifier;
pub mod vex;

pub use signer::{SignerError, SignerProblem, SignerSpec};
pub use verifier::{Rejection, Signature, Verified, Verifier};

/// The artifact type of the referrers that cosign 3 writes, and the media type of their one layer.
pub const BUNDLE_MEDIA_TYPE: &str = "application/vnd.dev.sigstore.bundle.v0.3+json";
/// The media type of the layers under a tag `sha256-<hex>.sig`.
pub const SIMPLE_SIGNING_MEDIA_TYPE: &str = "application/vnd.dev.cosign.simplesigning.v1+json";
/// The annotation of such a layer that holds its signature.
pub const SIGNATURE_ANNOTATION: &str = "dev.cosignproject.cosign/signature";
/// The predicate type of `cosign sign`, and the default of a signer.
pub const COSIGN_PREDICATE: &str = "https://sigstore.dev/cosign/sign/v1";
/// The size of the largest bundle or payload that is verified.
pub const MAX_SIGNATURE_BYTES: usize = 1 << 20;

/// Whether this is the media type of a Sigstore bundle of any version, in either of its two spellings
/// (`sigstore_bundle.proto` in sigstore/protobuf-specs).
pub fn is_bundle_type(media_type: &str) -> bool {
    media_type.strip_prefix("application/vnd.dev.sigstore.bundle").is_some_and(|rest| {
        rest == "+json" || rest.starts_with("+json;") || (rest.starts_with(".v") && rest.ends_with("+json"))
    })
}

/// Makes untrusted text safe for a message: printable ASCII, and short.
fn excerpt(text: &str) -> String {
    const LENGTH: usize = 120;
    let mut short: String = text.chars().take(LENGTH).map(|c| if matches!(c, ' '..='~') { c } else { '?' }).collect();
    if text.chars().nth(LENGTH).is_some() {
        short.push_str("...");
    }
    short
}
