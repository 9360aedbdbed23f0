//! Verifies the signatures that cosign writes.
