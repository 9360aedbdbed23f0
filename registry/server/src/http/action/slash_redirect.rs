//! Corrects paths with a missing or an extra slash. Such a path is never served, because the access rules of a proxy in
//! front may not cover it. The client is redirected to the correct path, as in the router of distribution. Pure.

use http::Method;

use super::Action;

/// The correct path for one that is no [`Action`]. `None` means that no change of slashes makes it one.
pub fn corrected_path(method: &Method, path: &str, query: Option<&str>) -> Option<String> {
    let mut once = String::with_capacity(path.len() + 1);
    for character in path.chars() {
        if character != '/' || !once.ends_with('/') {
            once.push(character);
        }
    }
    let other_end = once.strip_suffix('/').map_or_else(|| format!("{once}/"), str::to_owned);
    let is_right = |other: &String| other != path && other.starts_with("/v2/");
    [once, other_end].into_iter().filter(is_right).find(|other| Action::parse(method, other, query).is_ok())
}
