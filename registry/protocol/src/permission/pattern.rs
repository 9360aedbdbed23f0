//! [`Pattern`]: selects the repositories that a rule or a grant applies to. Pure.
//!
//! Like a repository name, a pattern consists of components joined by `/`. `*` matches any characters within a component. `**` as a whole
//! component matches any number of components, even none, so `team/**` matches `team` and everything below it. `{user}` and `{group}`, as
//! whole components, match the name of the caller and each of its groups.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use roadstead_types::message;
use roadstead_types::message::Message;

/// The longest pattern, and the most components.
const MAX_PATTERN_BYTES: usize = 255;
const MAX_PATTERN_COMPONENTS: usize = 32;

/// A well-formed pattern of repository names.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Pattern {
    text: String,
    parts: Vec<Part>,
}

/// A component of a pattern.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Part {
    /// `**`
    Any,
    User,
    Group,
    /// A text in which `*` matches any characters.
    Text(String),
}

/// The values of the variables in a pattern, for one caller.
#[derive(Clone, Copy, Debug)]
pub struct PatternVariables<'a> {
    pub user: Option<&'a str>,
    pub groups: &'a BTreeSet<String>,
}

/// Why a text is not a pattern.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.message())]
pub enum PatternError {
    Length,
    Part,
    ImageName,
    RegularExpression,
    Several,
    Slash,
    Twice,
}

impl PatternError {
    pub fn message(&self) -> Message {
        match self {
            Self::Length => message!(
                "a pattern must not be empty, and can have at most {MAX_PATTERN_BYTES} characters and \
                 {MAX_PATTERN_COMPONENTS} components",
                "樣式不可為空，且最多 {MAX_PATTERN_BYTES} 個字元、{MAX_PATTERN_COMPONENTS} 段"
            ),
            Self::Part => message!(
                "a pattern consists of lower-case letters, digits, `.`, `_`, `-` and `*` in components joined by \
                 `/`; `**`, `{{user}}` and `{{group}}` must be whole components",
                "樣式的各段由小寫字母、數字、`.`、`_`、`-` 和 `*` 組成，並以 `/` 連接；`**`、\
                 `{{user}}` 和 `{{group}}` 必須自成一段"
            ),
            Self::ImageName => message!(
                "a pattern names only repositories; leave out the scheme, the host, the tag and the digest",
                "樣式只能指定儲存庫；請省略通訊協定、主機、標籤和摘要"
            ),
            Self::RegularExpression => message!(
                "a pattern is no regular expression; write `*` for any characters, and alternatives as a list",
                "樣式不是正規表示式；請以 `*` 代表任意字元，並將多個選項寫成清單"
            ),
            Self::Several => message!(
                "a pattern has neither spaces nor commas; write several patterns as a list",
                "樣式不可含有空格或逗號；請將多個樣式寫成清單"
            ),
            Self::Slash => message!(
                "each `/` of a pattern stands between two components; `team/**` matches all that are below team",
                "樣式中的 `/` 必須位於兩段之間；`team/**` 符合 team 之下的所有儲存庫"
            ),
            Self::Twice => message!(
                "a pattern can have {{user}} and {{group}} only once each",
                "樣式中的 {{user}} 和 {{group}} 各只能出現一次"
            ),
        }
    }
}

impl FromStr for Pattern {
    type Err = PatternError;

    fn from_str(text: &str) -> Result<Self, PatternError> {
        if text.is_empty() || text.len() > MAX_PATTERN_BYTES || text.split('/').count() > MAX_PATTERN_COMPONENTS {
            return Err(PatternError::Length);
        }
        let parts = text.split('/').map(part).collect::<Result<Vec<_>, _>>()?;
        let count = |wanted: &Part| parts.iter().filter(|part| *part == wanted).count();
        if count(&Part::User) > 1 || count(&Part::Group) > 1 {
            return Err(PatternError::Twice);
        }
        Ok(Self { text: text.to_owned(), parts })
    }
}

fn part(text: &str) -> Result<Part, PatternError> {
    match text {
        "**" => Ok(Part::Any),
        "{user}" => Ok(Part::User),
        "{group}" => Ok(Part::Group),
        _ => {
            let is_known = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b"._-*".contains(&b);
            let is_good = !text.is_empty() && text.bytes().all(is_known) && !text.contains("**");
            if is_good { Ok(Part::Text(text.to_owned())) } else { Err(mistake_in(text)) }
        }
    }
}

/// What the author of an invalid component has probably meant to write.
fn mistake_in(component: &str) -> PatternError {
    match component {
        "" => PatternError::Slash,
        _ if component.contains(['^', '$', '(', '|', '[', '\\', '+', '?']) => PatternError::RegularExpression,
        _ if component.contains([':', '@']) => PatternError::ImageName,
        _ if component.contains([' ', ',', ';']) => PatternError::Several,
        _ => PatternError::Part,
    }
}

impl Pattern {
    /// A pattern that matches only this repository.
    pub fn exactly(repository: &roadstead_types::repository_name::RepositoryName) -> Self {
        let parts = repository.as_str().split('/').map(|part| Part::Text(part.to_owned())).collect();
        Self { text: repository.as_str().to_owned(), parts }
    }

    pub(crate) fn of_parts(parts: Vec<Part>) -> Self {
        let text = |part: &Part| match part {
            Part::Any => "**".to_owned(),
            Part::User => "{user}".to_owned(),
            Part::Group => "{group}".to_owned(),
            Part::Text(text) => text.clone(),
        };
        Self { text: parts.iter().map(text).collect::<Vec<_>>().join("/"), parts }
    }

    /// A pattern that matches all repositories.
    pub fn any() -> Self {
        Self { text: "**".into(), parts: vec![Part::Any] }
    }

    pub fn as_str(&self) -> &str {
        &self.text
    }

    pub(crate) fn parts(&self) -> &[Part] {
        &self.parts
    }

    pub fn has_group(&self) -> bool {
        self.parts.contains(&Part::Group)
    }

    /// The pattern with a text in the place of `{group}`.
    pub(crate) fn with_group(&self, text: &str) -> Self {
        let part = |part: &Part| if *part == Part::Group { Part::Text(text.to_owned()) } else { part.clone() };
        Self::of_parts(self.parts.iter().map(part).collect())
    }

    /// Prefixes of all repository names that the pattern can match for a caller: one for each group that `{group}` can stand for.
    pub fn prefixes(&self, names: PatternVariables<'_>) -> Vec<String> {
        let mut prefixes = vec![String::new()];
        for (number, part) in self.parts.iter().enumerate() {
            let separator = if number == 0 { "" } else { "/" };
            let known: Vec<&str> = match part {
                // `**` can match no component at all, so the separator is not part of the prefix.
                Part::Any => return prefixes,
                Part::User => names.user.into_iter().collect(),
                Part::Group => names.groups.iter().map(String::as_str).collect(),
                Part::Text(text) => vec![text.split('*').next().unwrap_or_default()],
            };

            let longer =
                |start: &String| known.iter().map(|text| format!("{start}{separator}{text}")).collect::<Vec<_>>();
            prefixes = prefixes.iter().flat_map(longer).collect();
            if matches!(part, Part::Text(text) if text.contains('*')) {
                return prefixes;
            }
        }

        prefixes
    }

    /// Whether the pattern matches this repository for a caller.
    pub fn matches(&self, repository: &str, names: PatternVariables<'_>) -> bool {
        let mut parts = self.parts.as_slice();
        let mut components = repository.split('/');
        // The parts after the last `**`, and the components that it has not taken. After a mismatch, it takes one more.
        let mut resume = None;

        loop {
            if let [Part::Any, rest @ ..] = parts {
                if rest.is_empty() {
                    return true;
                }
                (parts, resume) = (rest, Some((rest, components.clone())));
                continue;
            }

            match (parts, components.next(), &mut resume) {
                (_, None, _) => return parts.is_empty(),
                ([part, rest @ ..], Some(component), _) if matches_component(part, component, names) => parts = rest,
                (_, _, None) => return false,
                (_, _, Some((rest, left))) => {
                    left.next();
                    (parts, components) = (*rest, left.clone());
                }
            }
        }
    }
}

/// Whether a name can take the place of a variable. Other names are in no repository name, and `*` would match more than itself.
pub(crate) fn is_component(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b"._-".contains(&b))
}

fn matches_component(part: &Part, component: &str, names: PatternVariables<'_>) -> bool {
    match part {
        Part::Any => true,
        Part::User => names.user == Some(component),
        Part::Group => names.groups.contains(component),
        Part::Text(text) => matches_glob(text, component),
    }
}

/// Whether one of some patterns without variables matches a repository.
pub fn matches_any(patterns: &[Pattern], repository: &str) -> bool {
    let no_names = PatternVariables { user: None, groups: &BTreeSet::new() };
    patterns.iter().any(|pattern| pattern.matches(repository, no_names))
}

/// Whether `text` matches `pattern`, in which each `*` stands for any characters.
pub fn matches_glob(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == text };
    let Some(mut left) = text.strip_prefix(start) else { return false };

    let mut pieces = rest.split('*').peekable();
    while let Some(piece) = pieces.next() {
        if pieces.peek().is_none() {
            return left.ends_with(piece);
        }
        match left.find(piece) {
            Some(at) => left = &left[at + piece.len()..],
            None => return false,
        }
    }

    true
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl fmt::Debug for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Serialize for Pattern {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

impl<'de> Deserialize<'de> for Pattern {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = std::borrow::Cow::<'de, str>::deserialize(deserializer)?;
        text.parse().map_err(|error| serde::de::Error::custom(format!("{text:?}: {error}")))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn matches(pattern: &str, repository: &str) -> bool {
        let groups = BTreeSet::from(["dev".to_owned(), "ops".to_owned()]);
        pattern
            .parse::<Pattern>()
            .unwrap()
            .matches(repository, PatternVariables { user: Some("alice"), groups: &groups })
    }

    #[test]
    fn a_pattern_matches_only_its_repositories() {
        for (pattern, matching, others) in [
            ("**", &["a", "a/b/c"][..], &[][..]),
            ("team", &["team"], &["team/a", "teams", "tea"]),
            ("team/**", &["team", "team/a", "team/a/b"], &["teams/a", "a/team"]),
            ("team/*", &["team/a"], &["team", "team/a/b"]),
            ("team/**/prod", &["team/prod", "team/a/prod", "team/a/b/prod"], &["team/prod/a", "prod"]),
            ("**/cache", &["cache", "a/cache", "a/b/cache"], &["cache/a", "a/mycache"]),
            ("team-*/app", &["team-a/app", "team-/app"], &["team/app", "team-a/b/app"]),
            ("a*b*c", &["abc", "axxbyyc"], &["acb", "ab", "abcd"]),
            ("home/{user}/**", &["home/alice", "home/alice/x"], &["home/bob/x", "home/dev/x"]),
            ("teams/{group}/*", &["teams/dev/x", "teams/ops/x"], &["teams/alice/x", "teams/qa/x"]),
        ] {
            for repository in matching {
                assert!(matches(pattern, repository), "{pattern} matches {repository}");
            }
            for repository in others {
                assert!(!matches(pattern, repository), "{pattern} does not match {repository}");
            }
        }
    }

    #[test]
    fn a_variable_matches_nothing_for_anonymous_callers() {
        let pattern: Pattern = "home/{user}".parse().unwrap();
        assert!(!pattern.matches("home/alice", PatternVariables { user: None, groups: &BTreeSet::new() }));
    }

    #[test]
    fn an_invalid_pattern_is_rejected_with_the_reason() {
        let parse = |text: &str| text.parse::<Pattern>();
        for (texts, reason) in [
            (&["A", "a/***", "x**", "{user}x", "{team}", "..%2f"][..], PatternError::Part),
            (&["a//b", "/a", "a/"], PatternError::Slash),
            (&["a b", "a/**,b/**"], PatternError::Several),
            (&["a:b", "https://host/a", "host:5000/a", "a@sha256:0"], PatternError::ImageName),
            (&["^a$", "a/(b|c)", "a[0-9]", "a/.+"], PatternError::RegularExpression),
        ] {
            for text in texts {
                assert_eq!(parse(text), Err(reason), "{text}");
            }
        }
        assert_eq!(parse(""), Err(PatternError::Length));
        assert_eq!(parse(&"a".repeat(256)), Err(PatternError::Length));
        assert_eq!(parse(&vec!["a"; 33].join("/")), Err(PatternError::Length));
        assert_eq!(parse("{user}/{user}"), Err(PatternError::Twice));
    }

    proptest! {
        #[test]
        fn a_repository_is_matched_by_its_own_name_and_by_wildcards(name in "[a-z]{1,4}(/[a-z]{1,4}){0,4}") {
            prop_assert!(matches(&name, &name));
            prop_assert!(matches("**", &name));
            let below = format!("{name}/**");
            prop_assert!(matches(&below, &name));
        }

        #[test]
        fn a_matching_name_begins_with_one_of_the_prefixes(
            pattern in "([ab*]|[*]{2}|[{]user[}])(/([ab*]|[*]{2}|a[*]|[{]group[}])){0,3}",
            name in "(a|b|alice)(/(a|b|ab|dev|ops)){0,3}",
        ) {
            let Ok(pattern) = pattern.parse::<Pattern>() else { return Ok(()) };
            let groups = BTreeSet::from(["dev".to_owned(), "ops".to_owned()]);
            let names = PatternVariables { user: Some("alice"), groups: &groups };
            if pattern.matches(&name, names) {
                prop_assert!(pattern.prefixes(names).iter().any(|prefix| name.starts_with(prefix)));
            }
        }

        #[test]
        fn a_pattern_matches_like_a_recursive_matcher(
            pattern in "([ab*]|[*]{2})(/([ab*]|[*]{2})){0,5}",
            name in "[ab](/[ab]){0,6}",
        ) {
            fn slow(pattern: &[&str], name: &[&str]) -> bool {
                match pattern {
                    [] => name.is_empty(),
                    ["**", rest @ ..] => (0..=name.len()).any(|n| slow(rest, &name[n..])),
                    [first, rest @ ..] => name.first().is_some_and(|it| matches_glob(first, it)) && slow(rest, &name[1..]),
                }
            }
            let [parts, components] = [&pattern, &name].map(|text| text.split('/').collect::<Vec<_>>());
            prop_assert_eq!(matches(&pattern, &name), slow(&parts, &components));
        }

        #[test]
        fn a_glob_matches_like_a_recursive_matcher(pattern in "[ab*]{0,8}", text in "[ab]{0,8}") {
            fn slow(pattern: &[u8], text: &[u8]) -> bool {
                match pattern {
                    [] => text.is_empty(),
                    [b'*', rest @ ..] => (0..=text.len()).any(|n| slow(rest, &text[n..])),
                    [first, rest @ ..] => text.first() == Some(first) && slow(rest, &text[1..]),
                }
            }
            prop_assert_eq!(matches_glob(&pattern, &text), slow(pattern.as_bytes(), text.as_bytes()));
        }
    }
}
