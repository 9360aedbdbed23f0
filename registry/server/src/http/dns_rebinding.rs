//! Protects a registry on loopback against DNS rebinding. Pure.
//!
//! Without `access.anonymous`, a registry on loopback lets everyone do everything until it has an administrator, because
//! only this host can reach it. But so can a page in a browser on this host: its site points its own DNS name to 127.0.0.1,
//! and the page then sends requests as if the registry were that site. Only the `Host` header shows the difference.

/// Whether the loopback default does not apply to a request. What only that default allows then gets status 421.
///
/// `is_identified` is false without credentials, and for a token of an anonymous caller. Credentials are checked first: a page of another
/// site has none.
pub const fn loses_default(is_identified: bool, is_anonymous_set: bool, is_host_ours: bool) -> bool {
    !is_identified && !is_anonymous_set && !is_host_ours
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_host_name_disables_only_the_loopback_default() {
        // The caller is identified, `access.anonymous` is set, `Host` is a loopback name.
        for (is_identified, is_set, is_ours, expected) in [
            (false, false, false, true),
            (false, false, true, false),
            (false, true, false, false),
            (false, true, true, false),
            (true, false, false, false),
            (true, false, true, false),
            (true, true, false, false),
            (true, true, true, false),
        ] {
            let loses = loses_default(is_identified, is_set, is_ours);
            assert_eq!(loses, expected, "identified {is_identified}, set {is_set}, ours {is_ours}");
        }
    }
}
