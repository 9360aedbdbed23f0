//! Protects a registry on loopback against DNS rebinding. Pure.
//!
//! Without `access.anonymous`, a registry on loopback lets everyone do everything, because only this host can reach it.
//! But so can a page in a browser on this host: its site points its own DNS name to 127.0.0.1, and the page then sends
//! requests as if the registry were that site. Only the `Host` header shows the difference.

/// The credentials of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CredentialState {
    /// No credentials, or a token of an anonymous caller.
    None,
    Wrong,
    Right,
}

/// What happens with a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostDecision {
    /// Status 401, with the challenge.
    Unauthorized,
    /// The usual authorization applies.
    Usual,
    /// The loopback default does not apply. What only that default allows gets status 421.
    WithoutDefault,
}

/// Credentials are checked first: a page of another site has none.
pub const fn check_host(login: CredentialState, is_anonymous_set: bool, is_host_ours: bool) -> HostDecision {
    match (login, is_anonymous_set, is_host_ours) {
        (CredentialState::Wrong, ..) => HostDecision::Unauthorized,
        (CredentialState::None, false, false) => HostDecision::WithoutDefault,
        (CredentialState::None | CredentialState::Right, ..) => HostDecision::Usual,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_host_name_disables_only_the_loopback_default() {
        use CredentialState::{None, Right, Wrong};
        use HostDecision::{Unauthorized, Usual, WithoutDefault};
        // Credentials, `access.anonymous` is set, `Host` is a loopback name or one of `server.public_url`.
        for (login, is_set, is_ours, expected) in [
            (None, false, false, WithoutDefault),
            (None, false, true, Usual),
            (None, true, false, Usual),
            (None, true, true, Usual),
            (Wrong, false, false, Unauthorized),
            (Wrong, false, true, Unauthorized),
            (Wrong, true, false, Unauthorized),
            (Wrong, true, true, Unauthorized),
            (Right, false, false, Usual),
            (Right, false, true, Usual),
            (Right, true, false, Usual),
            (Right, true, true, Usual),
        ] {
            assert_eq!(check_host(login, is_set, is_ours), expected, "{login:?}, set {is_set}, ours {is_ours}");
        }
    }
}
