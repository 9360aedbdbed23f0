//! `/-/download/<name>@<digest>`: a blob for a browser, whose cookie does not count below `/v2/`.

use http::header::{CACHE_CONTROL, CONTENT_DISPOSITION};
use http::{HeaderMap, HeaderValue, Method};

use super::action::Action;

pub fn action(method: &Method, path: &str) -> Option<Action> {
    let (name, digest) = path.strip_prefix("/-/download/").filter(|_| method == Method::GET)?.split_once('@')?;
    Some(Action::GetBlob { repository: name.parse().ok()?, digest: digest.parse().ok()?, head: false })
}

/// Unlike `Authorization`, a cookie does not keep a shared cache from storing the response (RFC 9111, section 3.5).
pub fn add_headers(headers: &mut HeaderMap) {
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(CONTENT_DISPOSITION, HeaderValue::from_static("attachment"));
}
