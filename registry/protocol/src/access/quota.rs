//! Quotas: limits on how much the repositories that match a pattern can store together. Pure.
//!
//! The pattern consists of components joined by `/`: names, `*` (or `{user}`) for any one component, and at the end `**` for everything
//! below. Each way to fill in the `*` is a **share**, and the limits apply to each share separately: `home/*/**` gives each home the same
//! quota.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::permission::pattern::{Part, Pattern};

/// The longest pattern, and the most components.
const MAX_QUOTA_PATTERN_BYTES: usize = 255;
const MAX_QUOTA_PATTERN_COMPONENTS: usize = 16;

/// The pattern of a quota, which divides repositories into shares.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct QuotaPattern {
    text: String,
    /// `None` matches any name.
    parts: Vec<Option<String>>,
    /// The pattern ends with `**`.
    is_tree: bool,
}

/// The text is not a valid pattern of a quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the repositories of a quota are a pattern of components joined by `/`: names, `*` for any one component, and at the end `**` for everything below; at most {MAX_QUOTA_PATTERN_COMPONENTS} components and {MAX_QUOTA_PATTERN_BYTES} characters"
)]
pub struct QuotaPatternError;

impl FromStr for QuotaPattern {
    type Err = QuotaPatternError;

    fn from_str(text: &str) -> Result<Self, QuotaPatternError> {
        let (front, is_tree) = match text.strip_suffix("**") {
            Some("") => ("", true),
            Some(front) => (front.strip_suffix('/').ok_or(QuotaPatternError)?, true),
            None => (text, false),
        };
        if text.is_empty() || text.len() > MAX_QUOTA_PATTERN_BYTES {
            return Err(QuotaPatternError);
        }

        let part = |part: &str| match part {
            "*" | "{user}" => Ok(None),
            name if name.parse::<roadstead_types::repository_name::RepositoryName>().is_ok() => {
                Ok(Some(name.to_owned()))
            }
            _ => Err(QuotaPatternError),
        };
        let parts = if front.is_empty() { Vec::new() } else { front.split('/').map(part).collect::<Result<_, _>>()? };
        if parts.len() > MAX_QUOTA_PATTERN_COMPONENTS {
            return Err(QuotaPatternError);
        }

        Ok(Self { text: text.to_owned(), parts, is_tree })
    }
}

impl QuotaPattern {
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// The share of a repository, which is a prefix of its name. `None` if the pattern does not match.
    pub fn share_of<'r>(&self, repository: &'r str) -> Option<&'r str> {
        let mut end = 0;
        let mut components = repository.split('/');
        for (part, number) in self.parts.iter().zip(0..) {
            let component = components.next()?;
            if part.as_ref().is_some_and(|part| part != component) {
                return None;
            }
            end += component.len() + usize::from(number > 0);
        }
        (self.is_tree || components.next().is_none()).then(|| &repository[..end])
    }

    /// Whether it has a `*`, and so can have several shares.
    pub fn has_wildcard(&self) -> bool {
        self.parts.contains(&None)
    }

    /// Whether this pattern has a `*`, and one of its shares is just what `named` matches.
    pub fn is_default_for(&self, named: &Self) -> bool {
        let is_same = |(own, other): (&Option<String>, &Option<String>)| own.is_none() || own == other;
        self.has_wildcard()
            && (self.is_tree, self.parts.len()) == (named.is_tree, named.parts.len())
            && self.parts.iter().zip(&named.parts).all(is_same)
    }

    /// The same pattern in the form of those in policies.
    pub fn to_pattern(&self) -> Pattern {
        let part = |part: &Option<String>| Part::Text(part.clone().unwrap_or_else(|| "*".to_owned()));
        Pattern::of_parts(self.parts.iter().map(part).chain(self.is_tree.then_some(Part::Any)).collect())
    }

    /// The longest common prefix of all matching names.
    pub fn prefix(&self) -> String {
        let named: Vec<&str> = self.parts.iter().map_while(Option::as_deref).collect();
        named.join("/")
    }
}

impl fmt::Debug for QuotaPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl Serialize for QuotaPattern {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

impl<'de> Deserialize<'de> for QuotaPattern {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = std::borrow::Cow::<'de, str>::deserialize(deserializer)?;
        text.parse().map_err(|error| serde::de::Error::custom(format!("{text:?}: {error}")))
    }
}

/// The limits of each share.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quota {
    pub repositories: QuotaPattern,
    /// The most bytes of blobs and manifests. Each digest counts once. `None` means no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tags: Option<u64>,
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::permission::pattern::PatternVariables;

    #[test]
    fn each_way_to_fill_in_a_pattern_is_a_separate_share() {
        for (pattern, repository, share) in [
            ("**", "a/b", Some("")),
            ("team/**", "team/a/b", Some("team")),
            ("team/**", "team", Some("team")),
            ("team/**", "teams/a", None),
            ("team", "team/a", None),
            ("team/app", "team/app", Some("team/app")),
            ("home/*/**", "home/alice/x/y", Some("home/alice")),
            ("home/{user}/**", "home/bob", Some("home/bob")),
            ("home/*/**", "home", None),
            ("*/*", "a/b", Some("a/b")),
            ("*/*", "a/b/c", None),
        ] {
            let quota: QuotaPattern = pattern.parse().unwrap();
            assert_eq!(quota.share_of(repository), share, "{pattern} {repository}");
            let names = PatternVariables { user: None, groups: &std::collections::BTreeSet::new() };
            assert_eq!(quota.to_pattern().matches(repository, names), share.is_some(), "{pattern} {repository}");
        }
        assert_eq!("home/x/*/y/**".parse::<QuotaPattern>().unwrap().prefix(), "home/x");
    }

    #[test]
    fn an_invalid_pattern_of_a_quota_is_rejected() {
        for text in ["", "a/", "/a", "a//b", "a**", "**/a", "a/**/b", "A", "a*", &"a/".repeat(20), &"a".repeat(256)] {
            assert_eq!(text.parse::<QuotaPattern>(), Err(QuotaPatternError), "{text}");
        }
    }
}
