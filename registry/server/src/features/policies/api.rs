//! API operations on policies, and the explanation of an access decision.

mod explain;

use std::collections::BTreeSet;

use bytes::Bytes;
use serde_json::Value;

use crate::api::handler::read;
use crate::api::{AccountPages, ApiContext, ApiResult, ResourceHandler, check_object_name, refuse_problems};
pub use explain::check_groups;
use roadstead_api::policies::{NamedPolicy, Policies};
use roadstead_config::AnonymousAccess;
use roadstead_core::api_error::{ApiError, bad_request};
use roadstead_protocol::access::messages::{AccessChange, FindPolicies, GetAccount, ListIssuers, ListPolicies};
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::access::policy::{Policy, PolicyEdit, Rule, SubjectPattern};
use roadstead_protocol::access::team;
use roadstead_protocol::access::unknown_names::{SUBJECT_PREFIXES, assigned_groups, policy_name_problems};
use roadstead_types::message;

/// The warning when `access.anonymous` allows everything that policies could restrict.
const ANONYMOUS_PUSH_WARNING: &str = "everyone who can reach this registry can push without an account, whatever policies say; set \
                                      access.anonymous=nothing (ROADSTEAD_ACCESS_ANONYMOUS, or spec.access.anonymous \
                                      of the Registry in Kubernetes)";

/// How many accounts of a policy are looked up, one by one, to warn about missing ones. Policies written by hand name
/// fewer.
const MAX_ACCOUNT_LOOKUPS: usize = 100;

pub fn no_rules() -> ApiError {
    bad_request(message!(
        "the policy has no rules, so nothing was changed; to end the rules of a policy, delete it",
        "原則沒有規則，因此未做任何變更；若要停用原則的規則，請刪除該原則"
    ))
}

/// Those of some policies that the caller can see.
fn shown(context: ApiContext<'_>, policies: Vec<(String, Policy)>) -> Vec<NamedPolicy> {
    let shown = policies.into_iter().filter(|(_, policy)| context.area.is_none_or(|area| area.contains_policy(policy)));
    shown.map(|(name, policy)| NamedPolicy { name, policy, warnings: Vec::new() }).collect()
}

impl ResourceHandler for Policies {
    async fn all(context: ApiContext<'_>) -> ApiResult<Vec<NamedPolicy>> {
        Ok(shown(context, context.index.query(ListPolicies).await?))
    }

    async fn find(context: ApiContext<'_>, name: &str) -> ApiResult<NamedPolicy> {
        let found = shown(context, context.policies(FindPolicies::Named(name.to_owned())).await?);
        found.into_iter().find(|policy| policy.name == name).ok_or_else(|| Self::unknown(name))
    }

    async fn store(context: ApiContext<'_>, name: &str, policy: Policy) -> ApiResult<NamedPolicy> {
        check_object_name("policy", name)?;
        let warnings = messages(check(context, &policy).await?);
        context.change(AccessChange::PutPolicy { name: name.to_owned(), policy: policy.clone() }).await?;
        Ok(NamedPolicy { name: name.to_owned(), policy, warnings })
    }

    async fn remove(context: ApiContext<'_>, name: String) -> ApiResult {
        context.change(AccessChange::DeletePolicy { name }).await.map(drop)
    }

    /// A document without content must not end the rules in force.
    fn read_spec(body: &Bytes) -> ApiResult<Policy> {
        let document: Value = read(body)?;
        if ["rules", "writeOnce"].into_iter().all(|key| document.get(key).is_none()) {
            return Err(no_rules());
        }
        read(body)
    }
}

/// A likely mistake in a policy.
pub struct PolicyWarning {
    /// The subject that it is about, if any.
    pub subject: Option<String>,
    pub message: String,
}

impl PolicyWarning {
    fn about(subject: impl Into<String>, message: String) -> Self {
        Self { subject: Some(subject.into()), message }
    }
}

pub fn messages(warnings: Vec<PolicyWarning>) -> Vec<String> {
    warnings.into_iter().map(|warning| warning.message).collect()
}

/// Refuses a policy with names that cannot exist. Returns warnings about likely mistakes.
pub async fn check(context: ApiContext<'_>, policy: &Policy) -> Result<Vec<PolicyWarning>, ApiError> {
    let issuers = context.index.query(ListIssuers).await?;
    let issuer_groups = assigned_groups(issuers.iter().map(|view| &view.issuer));
    refuse_problems(&policy_name_problems(policy, &issuer_groups))?;

    let subjects: BTreeSet<_> =
        policy.rules.iter().flat_map(|rule| &rule.subjects).map(SubjectPattern::as_str).collect();
    let unknown = unknown_subjects(&subjects, |kind| issuers.iter().any(|issuer| issuer.name == kind)).map(|subject| {
        let message =
            format!("{subject} matches no one: its prefix is neither the name of an issuer nor user, robot or group");
        PolicyWarning::about(subject, message)
    });
    let missing = missing_accounts(context, &subjects).await?;
    let empty = empty_groups(context, &subjects, &issuer_groups).await?;

    let mut warnings: Vec<_> = unknown.collect();
    warnings
        .extend(missing.iter().map(|subject| PolicyWarning::about(*subject, format!("{subject} does not exist yet"))));
    warnings.extend(
        empty
            .iter()
            .map(|group| PolicyWarning::about(format!("group:{group}"), format!("group:{group} has no members yet"))),
    );
    warnings.extend(policy.rules.iter().zip(1..).filter_map(|(rule, number)| {
        let why = unused_groups(rule, |name| issuers.iter().any(|issuer| issuer.name == name))?;
        Some(PolicyWarning { subject: None, message: format!("rule {number}: {why}") })
    }));
    if context.everyone >= AnonymousAccess::Push {
        warnings.push(PolicyWarning { subject: None, message: ANONYMOUS_PUSH_WARNING.to_owned() });
    }
    Ok(warnings)
}

/// Changes a policy that was read before, without reverting what another request has changed since.
/// Returns warnings about likely mistakes.
pub async fn edit(context: ApiContext<'_>, edit: PolicyEdit) -> Result<Vec<PolicyWarning>, ApiError> {
    if let Some(policy) = &edit.after {
        context.check_patterns(policy).await?;
    }
    edit_with_stored_patterns(context, edit).await
}

/// The same for a change that adds no pattern. A flawed one in another rule must not keep anyone from revoking access.
pub async fn edit_with_stored_patterns(
    context: ApiContext<'_>,
    edit: PolicyEdit,
) -> Result<Vec<PolicyWarning>, ApiError> {
    check_object_name("policy", &edit.name)?;
    let warnings = match &edit.after {
        Some(policy) => check(context, policy).await?,
        None => Vec::new(),
    };
    context.change_if_current(AccessChange::EditPolicy(Box::new(edit))).await?;
    Ok(warnings)
}

/// Subjects whose prefix is unknown: probably a typo, or their issuer does not exist yet.
fn unknown_subjects<'a>(
    subjects: &BTreeSet<&'a str>,
    is_issuer: impl Fn(&str) -> bool,
) -> impl Iterator<Item = &'a str> {
    let is_unknown = move |text: &&str| {
        let named = text.strip_prefix("group:").unwrap_or(text).split_once(':');
        named.is_some_and(|(kind, _)| {
            let is_known = SUBJECT_PREFIXES.contains(&kind) || kind == team::SUBJECT_KIND || is_issuer(kind);
            !is_known && !kind.contains('*')
        })
    };
    subjects.iter().copied().filter(is_unknown)
}

/// Why `{group}` in a rule may not stand for the groups that its author has in mind.
fn unused_groups(rule: &Rule, is_issuer: impl Fn(&str) -> bool) -> Option<String> {
    let has_groups = |kind: &str| matches!(kind, "ldap" | "kubernetes") || is_issuer(kind);
    if let Some(source) = &rule.groups_from {
        let kind = source.split(':').next().unwrap_or_default();
        return (!has_groups(kind)).then(|| format!("there is no issuer {kind} yet, so {{group}} stands for nothing"));
    }

    let names = rule.subjects.iter().map(|subject| subject.as_str().trim_start_matches("group:"));
    let source = names.filter_map(|name| Some(name.split_once(':')?.0)).find(|kind| has_groups(kind))?;
    rule.repositories.iter().any(Pattern::has_group).then(|| {
        format!("{{group}} stands only for groups of the registry; for those from {source}, add `groupsFrom: {source}`")
    })
}

/// Accounts that do not exist: probably a typo, or they are created after the policy.
async fn missing_accounts<'a>(context: ApiContext<'_>, subjects: &BTreeSet<&'a str>) -> Result<Vec<&'a str>, ApiError> {
    let accounts = subjects.iter().filter_map(|subject| {
        let (kind, name) = subject.split_once(':')?;
        (matches!(kind, "user" | "robot") && !name.contains('*')).then_some((*subject, kind, name))
    });
    let mut missing_accounts = Vec::new();
    for (subject, kind, name) in accounts.take(MAX_ACCOUNT_LOOKUPS) {
        if context.is_of_other_team(subject).await? {
            continue;
        }
        let account = context.index.query(GetAccount { name: name.to_owned() }).await?;
        if account.is_none_or(|account| account.kind.into_str() != kind) {
            missing_accounts.push(subject);
        }
    }
    Ok(missing_accounts)
}

/// Groups of the registry without members: probably a typo, or members are added later. The members of external groups
/// are not known here.
async fn empty_groups<'a>(
    context: ApiContext<'_>,
    subjects: &BTreeSet<&'a str>,
    issuer_groups: &BTreeSet<String>,
) -> Result<BTreeSet<&'a str>, ApiError> {
    let groups = subjects.iter().filter_map(|subject| subject.strip_prefix("group:"));
    let mut empty_groups: BTreeSet<_> =
        groups.filter(|name| !name.contains([':', '*']) && !issuer_groups.contains(*name)).collect();
    let mut pages = AccountPages::default();
    while !empty_groups.is_empty()
        && let Some(accounts) = pages.next(context.index).await?
    {
        empty_groups.retain(|group| !accounts.iter().any(|account| account.groups.contains(*group)));
    }
    Ok(empty_groups)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_for_an_issuer_is_told_how_to_use_its_groups() {
        let warning = |text: &str| unused_groups(&serde_saphyr::from_str(text).unwrap(), |name| name == "corp");
        let rule =
            |subject: &str, rest: &str| format!("{{subjects: ['{subject}'], repositories: ['t/{{group}}/**']{rest}}}");

        assert!(warning(&rule("group:corp:*", "")).unwrap().contains("`groupsFrom: corp`"));
        assert!(warning(&rule("authenticated", ", groupsFrom: crop")).unwrap().contains("no issuer crop"));
        assert_eq!(warning(&rule("group:corp:*", ", groupsFrom: corp")), None);
        assert_eq!(warning(&rule("authenticated", "")), None);
    }

    #[test]
    fn a_subject_with_an_unknown_prefix_is_reported() {
        let subjects =
            ["user:bob", "usr:bob", "grp:dev", "ci:main", "group:ci:dev", "group:cj:dev", "everyone", "robots:*"]
                .into();
        let unknown_subjects: Vec<_> = unknown_subjects(&subjects, |kind| kind == "ci").collect();
        assert_eq!(unknown_subjects, ["group:cj:dev", "grp:dev", "robots:*", "usr:bob"]);
    }
}
