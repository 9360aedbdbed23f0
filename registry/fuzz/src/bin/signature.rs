//! Fuzz target: signatures, which anyone who can push may attach. None counts for an image that the key has not signed.
#![no_main]

use std::sync::LazyLock;

use roadstead_signatures::{Signature, SignerError, SignerSpec, Verifier};
use roadstead_types::digest::Digest;

static VERIFIER: LazyLock<Result<Verifier, SignerError>> = LazyLock::new(|| {
    let key = SignerSpec { key: Some(include_str!("../../../signatures/testdata/p256.pub")), ..SignerSpec::default() };
    let keyless = SignerSpec {
        issuer: Some("https://gitlab.com"),
        identity: Some("https://gitlab.com/a/*"),
        ..SignerSpec::default()
    };
    Verifier::new(&[key, keyless], None)
});

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let simple =
        Signature::SimpleSigning { payload: bytes, signature: include_str!("../../../signatures/testdata/p256.sig") };
    for signature in [Signature::Bundle(bytes), simple] {
        assert!(VERIFIER.as_ref().is_ok_and(|verifier| verifier.verify(&Digest::of(b"unsigned"), &signature).is_err()));
    }
});
