//! Digests for people, in tables and on pages.

/// A digest as people compare it.
pub fn short(digest: &str) -> String {
    digest.chars().take("sha256:".len() + 12).collect()
}
