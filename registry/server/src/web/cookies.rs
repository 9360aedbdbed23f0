//! The cookies of the web UI.

use http::HeaderMap;
use http::header::{COOKIE, HeaderValue};

use roadstead_protocol::access::messages::SESSION_LIFETIME_MS;
use roadstead_protocol::access::secret::SessionSecret;

pub const LANGUAGE_COOKIE: &str = "language";
pub const THEME_COOKIE: &str = "theme";
pub const NOTICE_COOKIE: &str = "notice";
/// What is needed when a provider sends the browser back.
pub const PENDING_LOGIN_COOKIE: &str = "login";

/// With this prefix, browsers accept the cookie only over HTTPS and from this host alone (RFC 6265bis, section 4.1.3.2).
const SECURE_SESSION_COOKIE: &str = "__Host-roadstead";
const SESSION_COOKIE: &str = "roadstead";

pub fn cookie<'h>(headers: &'h HeaderMap, name: &str) -> Option<&'h str> {
    let all = headers.get_all(COOKIE).into_iter().filter_map(|value| value.to_str().ok());
    all.flat_map(|value| value.split(';'))
        .filter_map(|pair| pair.trim().split_once('='))
        .find_map(|(known, value)| (known == name).then_some(value))
}

/// A cookie for so many seconds. 0 removes it. `value` has no character with a meaning in cookies.
pub fn set_cookie(name: &str, value: &str, seconds: u64) -> Option<HeaderValue> {
    format!("{name}={value}; Path=/; Max-Age={seconds}; HttpOnly; SameSite=Lax").parse().ok()
}

/// The session of the browser. Over HTTPS, only the cookie counts that no other host of the same domain can have set.
pub fn session(headers: &HeaderMap, is_https: bool) -> Option<SessionSecret> {
    SessionSecret::parse(cookie(headers, session_cookie(is_https))?)
}

const fn session_cookie(is_https: bool) -> &'static str {
    if is_https { SECURE_SESSION_COOKIE } else { SESSION_COOKIE }
}

/// Sets the session cookie, or clears it if there is no secret.
pub fn set_session(secret: Option<&SessionSecret>, is_https: bool) -> Option<HeaderValue> {
    let seconds = if secret.is_some() { SESSION_LIFETIME_MS / 1000 } else { 0 };
    let value = secret.map(SessionSecret::text).unwrap_or_default();
    let cookie = set_cookie(session_cookie(is_https), &value, seconds)?;
    if is_https { [cookie.as_bytes(), b"; Secure"].concat().try_into().ok() } else { Some(cookie) }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_cookie_is_found_among_others() {
        let headers = HeaderMap::from_iter([(COOKIE, HeaderValue::from_static("mytheme=a; theme=dark;x"))]);
        assert_eq!((cookie(&headers, "theme"), cookie(&headers, "x")), (Some("dark"), None));
    }

    #[test]
    fn a_session_over_https_has_a_cookie_that_no_other_host_can_set() {
        let secret = SessionSecret::new("user:alice").unwrap();
        let text = set_session(Some(&secret), true).unwrap().to_str().unwrap().to_owned();
        assert!(text.starts_with("__Host-roadstead=") && text.ends_with("; HttpOnly; SameSite=Lax; Secure"), "{text}");
        let headers = |cookie: &str| HeaderMap::from_iter([(COOKIE, cookie.parse().unwrap())]);
        let sent = headers(&format!("roadstead=x; {}", text.split(';').next().unwrap()));
        assert_eq!(session(&sent, true).unwrap().text(), secret.text());
        assert!(session(&headers(&format!("roadstead={}", secret.text())), true).is_none());
        assert!(set_session(None, false).unwrap().to_str().unwrap().contains("Max-Age=0"));
    }
}
