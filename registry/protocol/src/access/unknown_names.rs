//! Checks the names in new policies and in the rules of new issuers. Names that no account, group or issuer can have are rejected: a rule
//! that denies something to such a name would deny it to no one. Pure.
//!
//! Only new documents are checked. Stored ones stay in force as they are.

use std::collections::BTreeSet;

use serde_json::Value;

use super::issuer::{Issuer, is_issuer_name};
use super::team;
use crate::permission::policy::Policy;
use roadstead_types::message;
use roadstead_types::message::Message;
use roadstead_types::repository_name::RepositoryName;

/// The prefixes of subjects, besides the names of issuers.
pub const SUBJECT_PREFIXES: [&str; 6] = ["user", "robot", "group", "ldap", "kubernetes", "certificate"];
/// Names with a special meaning in policies or logins.
pub const RESERVED_ACCOUNT_NAMES: [&str; 6] =
    ["anonymous", "authenticated", "everyone", "oidc", "serviceaccount", "token"];

/// Whether this is a valid name of an account, a group, a policy or a quota.
pub fn is_account_name(name: &str) -> bool {
    name.len() <= 64
        && !name.contains('/')
        && name.parse::<RepositoryName>().is_ok()
        && !RESERVED_ACCOUNT_NAMES.contains(&name)
}

pub fn is_team_name(name: &str) -> bool {
    is_account_name(name) && name.len() <= team::MAX_TEAM_NAME_BYTES
}

/// Whether this is a valid name of a team's robot, policy, webhook or retention policy.
pub fn is_team_object_name(name: &str) -> bool {
    team::split_name(name).is_some_and(|(team, own)| is_team_name(team) && is_account_name(own))
}

/// The groups that the rules of issuers assign. Those of older issuers may have names that are no longer valid.
pub fn assigned_groups<'i>(issuers: impl IntoIterator<Item = &'i Issuer>) -> BTreeSet<String> {
    issuers.into_iter().flat_map(|issuer| &issuer.rules).flat_map(|rule| rule.groups.iter().cloned()).collect()
}

/// All invalid names in a policy. `assigned` has the result of [`assigned_groups`].
pub fn policy_name_problems(policy: &Policy, assigned: &BTreeSet<String>) -> Vec<Message> {
    let rules = policy.rules.iter().zip(1..);
    let subjects = rules.flat_map(|(rule, number)| rule.subjects.iter().map(move |subject| (number, subject.as_str())));
    let of_subjects = subjects.filter_map(|(number, subject)| Some((number, "subjects", problem(subject, assigned)?)));

    let sources = policy.rules.iter().zip(1..).filter_map(|(rule, number)| Some((number, rule.groups_from.as_ref()?)));
    let of_sources = sources.filter_map(|(number, source)| Some((number, "groupsFrom", source_problem(source)?)));

    let in_rule = |(number, field, why): (usize, &str, Message)| {
        message!("rule {number}: {why}", "規則 {number}：{why}", why).naming([format!("rules[{}].{field}", number - 1)])
    };
    of_subjects.chain(of_sources).map(in_rule).collect()
}

/// Why no group begins with this text and a colon.
fn source_problem(source: &str) -> Option<Message> {
    let kind = source.split(':').next().unwrap_or_default();
    let is_plain = source.len() <= 128 && !source.ends_with(':') && !source.contains(['*', ' ']);
    (!is_plain || !is_kind(kind) || has_no_external_groups(kind)).then(|| {
        message!(
            "{source:?} gives no groups; write the name of an issuer, or ldap",
            "{source:?} 不提供任何群組；請填寫簽發者的名稱或 ldap"
        )
    })
}

/// Why nobody can have a subject. `assigned` has the result of [`assigned_groups`].
pub fn subject_problem(subject: &str, assigned: &BTreeSet<String>) -> Option<Message> {
    problem(subject, assigned)
}

/// Why nobody can be in a group of this name. `assigned` has the result of [`assigned_groups`].
pub fn group_problem(name: &str, assigned: &BTreeSet<String>) -> Option<Message> {
    problem(&format!("group:{name}"), assigned)
}

/// All invalid names in the rules of an issuer. Groups that it assigned `before` stay valid, since policies may name them.
pub fn issuer_name_problems(issuer: &Issuer, before: Option<&Issuer>) -> Vec<Message> {
    let before = assigned_groups(before);
    let mut problems = Vec::new();
    if issuer.keys.as_deref().is_some_and(has_private_keys) {
        problems.push(Message::from(PRIVATE_KEYS_MESSAGE).in_field("keys"));
    }

    for (rule, number) in issuer.rules.iter().zip(1..) {
        let groups = rule.groups.iter().filter(|group| !is_account_name(group) && !before.contains(*group));
        problems.extend(groups.map(|group| {
            message!(
                "rule {number}: {group:?} is not a valid group name; {advice}",
                "規則 {number}：{group:?} 不是有效的群組名稱；{advice}",
                advice = advice("", group)
            )
            .naming([format!("rules[{}].groups", number - 1)])
        }));

        // Names with placeholders depend on the token.
        let account = rule.account.as_ref().filter(|account| !account.contains('{') && !is_account_name(account));
        problems.extend(account.map(|account| {
            message!(
                "rule {number}: {account:?} is not a valid account name; {advice}",
                "規則 {number}：{account:?} 不是有效的帳號名稱；{advice}",
                advice = advice("", account)
            )
            .naming([format!("rules[{}].account", number - 1)])
        }));
    }

    problems
}

/// The error for a key set with private keys.
pub const PRIVATE_KEYS_MESSAGE: &str =
    "the set contains private keys, which only the issuer must have; use the public keys";

/// Whether a key set contains private keys (`d`: RFC 7518, sections 6.2.2 and 6.3.2). All administrators of the registry could read them.
pub fn has_private_keys(text: &str) -> bool {
    let set: Value = serde_json::from_str(text).unwrap_or_default();
    set["keys"].as_array().is_some_and(|keys| keys.iter().any(|key| key.get("d").is_some()))
}

fn problem(subject: &str, assigned: &BTreeSet<String>) -> Option<Message> {
    let (kind, name) = subject.split_once(':')?;
    if is_several(kind, name) {
        return Some(message!(
            "{subject:?} has several subjects in one string; write them as a list: [one, two]",
            "{subject:?} 在一個字串中含有多個對象；請寫成清單：[one, two]"
        ));
    }
    if !is_kind(kind) {
        return Some(message!(
            "{subject:?} matches no one; a subject begins with user:, robot:, group: or the name of an issuer",
            "{subject:?} 不符合任何對象；對象須以 user:、robot:、group: 或簽發者的名稱開頭"
        ));
    }

    let is_possible = match kind {
        "robot" if team::split_name(name).is_some() => name.split(['*', '+']).all(is_piece),
        "user" | "robot" => is_account_name(name) || (name.contains('*') && name.split('*').all(is_piece)),
        // External groups are named KIND:NAME, with any characters in NAME. `*` can stand for the kind.
        "group" => match name.split_once(['*', ':']) {
            None => is_account_name(name) || assigned.contains(name),
            Some((front, _)) if name[front.len()..].starts_with(':') => {
                is_kind(front) && !has_no_external_groups(front)
            }
            Some((front, _)) => is_piece(front) || assigned.iter().any(|group| group.starts_with(front)),
        },
        _ => true,
    };
    (!is_possible).then(|| {
        message!(
            "{subject:?} matches no one; {advice}",
            "{subject:?} 不符合任何對象；{advice}",
            advice = advice(&format!("{kind}:"), name)
        )
    })
}

/// Whether a string seems to hold several subjects, such as `group:a, group:b`. External names can contain a comma.
fn is_several(kind: &str, name: &str) -> bool {
    let is_kind = |prefix: &str| SUBJECT_PREFIXES.contains(&prefix) || prefix == kind;
    let is_subject = |text: &str| text.split_once(':').is_some_and(|(prefix, _)| is_kind(prefix));
    let is_ours = ["user", "robot", "group"].contains(&kind) && !name.contains(':');
    name.split([',', ';', ' ']).skip(1).any(is_subject) || (is_ours && name.contains(','))
}

fn is_kind(kind: &str) -> bool {
    SUBJECT_PREFIXES.contains(&kind) || is_issuer_name(kind)
}

/// Whether subjects of this kind have no groups with the kind as a prefix.
fn has_no_external_groups(kind: &str) -> bool {
    ["user", "robot", "group", "certificate"].contains(&kind)
}

/// Whether this can be part of a valid name.
fn is_piece(text: &str) -> bool {
    text.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b"._-".contains(&b))
}

/// Suggests the valid name that was probably meant, or else explains the format.
fn advice(kind: &str, name: &str) -> Message {
    let meant = name.trim().to_lowercase();
    let is_good = meant != name && (is_account_name(&meant) || (meant.contains('*') && meant.split('*').all(is_piece)));
    if is_good {
        message!("did you mean \"{kind}{meant}\"?", "您是指 \"{kind}{meant}\" 嗎？")
    } else {
        message!(
            "names of accounts and groups consist of lower-case letters and digits, with single `.`, `_` or `-` \
             between them",
            "帳號與群組的名稱由小寫字母和數字組成，中間可有單一的 `.`、`_` 或 `-`"
        )
    }
}

/// Checks the name of something new. The index checks it too, but its replies are replicated and so their texts are fixed.
pub fn check_new_name(what: &str, name: &str) -> Result<(), Message> {
    if is_account_name(name) {
        return Ok(());
    }

    let refusal = if what.starts_with(['a', 'e', 'i', 'o']) {
        message!("{name:?} cannot be the name of an {what}", "{name:?} 不能作為 {what} 的名稱")
    } else {
        message!("{name:?} cannot be the name of a {what}", "{name:?} 不能作為 {what} 的名稱")
    };
    let refusal = refusal.naming(["name"]);

    let reserved = RESERVED_ACCOUNT_NAMES.join(", ");
    let advice = message!(
        "use lower-case letters, digits and single separators (. _ -), at most 64 characters, and none of the words \
         {reserved}",
        "請使用小寫字母、數字和單一分隔符號（. _ -），最多 64 個字元，且不可為 {reserved}"
    );
    Err(Message::clauses([refusal, advice]))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use serde_json::json;

    use super::*;

    fn problems_of(subject: &str) -> Vec<Message> {
        let rule = json!({ "subjects": [subject], "repositories": ["a"], "deny": ["pull"] });
        let assigned = BTreeSet::from(["Release".to_owned()]);
        policy_name_problems(&serde_json::from_value(json!({ "rules": [rule] })).unwrap(), &assigned)
    }

    #[test]
    fn an_impossible_subject_is_rejected_with_a_suggestion() {
        for (subject, said) in [
            ("group:contractors ", "did you mean \"group:contractors\"?"),
            ("group:Contractors", "did you mean \"group:contractors\"?"),
            ("user: bob", "did you mean \"user:bob\"?"),
            ("robot:CI-*", "did you mean \"robot:ci-*\"?"),
            ("group:Dev*", "did you mean \"group:dev*\"?"),
            ("group:contractors, group:freelance", "as a list"),
            ("user:a,b", "as a list"),
            ("corp:bob group:dev", "as a list"),
            ("group:a b", "lower-case letters"),
            ("user:token", "lower-case letters"),
            ("group:user:bob", "lower-case letters"),
            ("serviceaccount:apps:puller", "begins with"),
        ] {
            let problems = problems_of(subject);
            assert!(problems.len() == 1 && problems[0].contains(said), "{subject}: {problems:?}");
            assert!(problems[0].starts_with("rule 1: "), "{problems:?}");
        }
    }

    #[test]
    fn a_subject_that_can_exist_is_accepted() {
        for subject in [
            "everyone",
            "user:bob",
            "user:*",
            "robot:ci-*",
            "group:dev",
            "group:*",
            "group:*Admins",
            "group:Release",
            "group:Rel*",
            "group:ldap:Domain Users, Berlin",
            "group:corp:/dev",
            "group:c*:Dev",
            "corp:Bob Smith",
            "ldap:Smith, Bob",
            "ldap:Bob",
            "kubernetes:system:serviceaccount:apps:puller",
            "certificate:CI.example.com",
        ] {
            assert_eq!(problems_of(subject), Vec::<String>::new(), "{subject}");
        }
    }

    #[test]
    fn rules_of_an_issuer_assign_only_valid_names() {
        let issuer = |rule: serde_json::Value| -> Issuer {
            serde_json::from_value(json!({ "issuer": "https://x", "audiences": ["x"], "rules": [rule] })).unwrap()
        };
        for (rule, said) in [
            (json!({ "groups": ["dev "] }), "did you mean \"dev\"?"),
            (json!({ "groups": ["Dev"] }), "did you mean \"dev\"?"),
            (json!({ "groups": ["a, b"] }), "lower-case letters"),
            (json!({ "account": "CI" }), "did you mean \"ci\"?"),
            (json!({ "account": "robot:ci" }), "lower-case letters"),
        ] {
            let problems = issuer_name_problems(&issuer(rule), None);
            assert!(problems.len() == 1 && problems[0].contains(said), "{problems:?}");
        }
        for rule in [json!({ "groups": ["dev"], "account": "ci-build" }), json!({ "account": "{Owner}-{x}" })] {
            assert_eq!(issuer_name_problems(&issuer(rule), None), Vec::<String>::new());
        }
        let stored = issuer(json!({ "groups": ["Release"] }));
        assert_eq!(
            issuer_name_problems(&stored, Some(&stored)),
            Vec::<String>::new(),
            "names in use are still accepted"
        );
    }
}
