//! What is left of a restored definition after the losses of its later version. Pure.

use std::collections::BTreeSet;

use crate::records::access::accounts::Account;
use crate::records::access::people::ExternalUser;
use roadstead_protocol::access::groups::Groups;
use roadstead_protocol::access::policy::{Policy, Rule, SubjectPattern};
use roadstead_protocol::access::team::Team;
use roadstead_protocol::retention::Retention;

/// The subjects of all rules that deny something to a group. Joining such a group is a loss.
pub(super) struct DeniedGroups(Vec<SubjectPattern>);

impl DeniedGroups {
    pub fn of(policies: &[(String, Policy)]) -> Self {
        let rules = policies.iter().flat_map(|(_, policy)| &policy.rules).filter(|rule| is_denying(rule));
        let subjects = rules.clone().flat_map(|rule| &rule.subjects);
        let named = subjects.filter(|subject| subject.as_str().starts_with("group:")).cloned();
        let in_patterns = rules.filter_map(|rule| format!("group:{}:*", rule.groups_from.as_ref()?).parse().ok());
        Self(named.chain(in_patterns).collect())
    }

    /// The later groups, without those that were joined since and only grant.
    fn narrow(&self, restored: &Groups, later: &Groups) -> Groups {
        let is_denied = |group: &String| {
            let groups = BTreeSet::from([group.clone()]);
            self.0.iter().any(|subject| subject.matches(Some(""), &groups) || subject.may_match(group))
        };
        let kept = later.iter().filter(|group| restored.contains(*group) || is_denied(group));
        kept.cloned().collect::<BTreeSet<_>>().into()
    }
}

fn is_denying(rule: &Rule) -> bool {
    !rule.deny.is_empty()
}

/// The names of the losses that have happened.
fn losses<const N: usize>(candidates: [(bool, &'static str); N]) -> Vec<&'static str> {
    candidates.into_iter().filter_map(|(is_lost, name)| is_lost.then_some(name)).collect()
}

/// Returns the account, and what it has lost.
pub(super) fn account(restored: &Account, later: &Account, denied: &DeniedGroups) -> (Account, Vec<&'static str>) {
    let has_all_grants = restored.grants.iter().all(|grant| later.grants.contains(grant));
    let narrowed = Account {
        is_disabled: restored.is_disabled || later.is_disabled,
        is_administrator: restored.is_administrator && later.is_administrator,
        is_scanner: restored.is_scanner && later.is_scanner,
        is_second_site: restored.is_second_site && later.is_second_site,
        expires: restored.expires.into_iter().chain(later.expires).min(),
        groups: denied.narrow(&restored.groups, &later.groups),
        grants: if has_all_grants { restored.grants.clone() } else { later.grants.clone() },
        password: restored.password.as_ref().and(later.password.clone()),
        ..restored.clone()
    };

    let losses = losses([
        (narrowed.is_disabled != restored.is_disabled, "disabled"),
        (narrowed.is_administrator != restored.is_administrator, "no administrator"),
        (narrowed.is_scanner != restored.is_scanner, "no scanner"),
        (narrowed.is_second_site != restored.is_second_site, "no second site"),
        (narrowed.expires != restored.expires, "expires earlier"),
        (narrowed.groups != restored.groups, "groups changed"),
        (narrowed.grants != restored.grants, "permissions changed"),
        (narrowed.password != restored.password, "password changed"),
    ]);
    (narrowed, losses)
}

/// Returns the person, and what it has lost.
pub(super) fn person(
    restored: &ExternalUser,
    later: &ExternalUser,
    denied: &DeniedGroups,
) -> (ExternalUser, Vec<&'static str>) {
    let narrowed = ExternalUser {
        is_suspended: restored.is_suspended || later.is_suspended,
        groups: denied.narrow(&restored.groups, &later.groups),
        ..restored.clone()
    };

    let losses = losses([
        (narrowed.is_suspended != restored.is_suspended, "suspended"),
        (narrowed.groups != restored.groups, "groups changed"),
    ]);
    (narrowed, losses)
}

/// The repositories that both versions have, and the later members if one has lost something. `None` if no repository is left.
pub(super) fn team(restored: &Team, later: &Team) -> Option<Team> {
    let mut repositories = restored.repositories.clone();
    repositories.retain(|pattern| later.contains(pattern));
    let narrowed = later.repositories.iter().filter(|pattern| restored.contains(pattern));
    let added: Vec<_> =
        narrowed.filter(|pattern| !repositories.iter().any(|own| own.covers(pattern))).cloned().collect();
    repositories.extend(added);

    let has_lost = restored.members.iter().any(|members| !later.members.contains(members));
    let members = if has_lost { &later.members } else { &restored.members }.clone();
    let retention = restored.retention.clone().map(|own| Retention { repositories: repositories.clone(), ..own });
    (!repositories.is_empty()).then(|| Team { repositories, members, retention, ..restored.clone() })
}

/// The deny and write-once rules of both versions, and the restored allow rules. If one of those is gone, the later ones replace them
/// all, since it may only have been edited. `None` if the restored policy stays as it is.
pub(super) fn policy(restored: Option<&Policy>, later: Option<&Policy>) -> Option<Policy> {
    let rules = |policy: Option<&Policy>| policy.map(|policy| policy.rules.clone()).unwrap_or_default();
    let restored_rules = rules(restored);
    let later_rules = rules(later);
    let has_lost = restored_rules.iter().any(|rule| !is_denying(rule) && !later_rules.contains(rule));

    let mut rules = restored_rules.clone();
    rules.retain(|rule| is_denying(rule) || later_rules.contains(rule));
    let added = later_rules.iter().filter(|rule| !restored_rules.contains(rule) && (has_lost || is_denying(rule)));
    rules.extend(added.cloned());

    let restored = restored.cloned().unwrap_or_default();
    let later_write_once = later.iter().flat_map(|later| &later.write_once);
    let added = later_write_once.filter(|rule| !restored.write_once.contains(rule));
    let write_once = restored.write_once.iter().chain(added).cloned().collect();

    let narrowed = Policy { rules, write_once, ..restored.clone() };
    (narrowed != restored).then_some(narrowed)
}
