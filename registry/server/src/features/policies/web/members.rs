//! Who has access to some repositories: the subjects of rules, and robots.

use std::collections::BTreeSet;

use crate::features::accounts::web::accounts;
use crate::web::rules::rule_text;
use crate::web::texts::fill;
use crate::web::{PageContext, PageError};
use roadstead_config::AnonymousAccess;
use roadstead_protocol::access::delegation::RepositoryAdmin;
use roadstead_protocol::access::messages::{AccountKind, ListPolicies};
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::access::policy::{Role, Verb};
use roadstead_protocol::access::team;

pub struct AccessRow {
    pub subject: String,
    pub is_disabled: bool,
    pub repositories: String,
    pub may: String,
    /// Where the access was given, and the page of that.
    pub source: String,
    pub address: Option<String>,
    /// What a form removes. The access of a robot is changed on its page.
    pub rule: Option<RuleNumber>,
}

/// The most rows that are shown.
const MAX_ACCESS_ROWS: usize = 500;

pub struct RuleNumber {
    pub policy: String,
    pub number: usize,
    pub denies: bool,
}

/// Whether a rule with this pattern is about a repository that the reader administers and can pull.
fn concerns(reader: &RepositoryAdmin, pattern: &Pattern) -> bool {
    let is_hidden = reader.reach.as_ref().is_some_and(|reach| reach.area(Verb::Pull).denies(pattern));
    reader.area.overlaps(pattern) && !reader.area.denies(pattern) && !is_hidden
}

/// A row for each subject and pattern of the rules. A repository administrator sees all that concern its repositories, but can
/// change only the policies that are about nothing else.
async fn rule_rows(
    context: &PageContext,
    pattern: &Pattern,
    disabled: &BTreeSet<String>,
) -> Result<Vec<AccessRow>, PageError> {
    let t = context.texts();
    let reader = &context.repository_admin;

    let mut rows = Vec::new();
    for (name, policy) in context.api().index.query(ListPolicies).await? {
        let is_managed = reader.is_administrator || reader.area.contains_policy(&policy);
        let is_shown = |known: &&Pattern| known.overlaps(pattern) && (is_managed || concerns(reader, known));

        // The last rule of a team's policy names the team itself.
        let team = team::of_subject(&name);
        let rules = &policy.rules[..policy.rules.len().saturating_sub(usize::from(team.is_some()))];
        let address = team.map_or_else(|| format!("/-/policies/{name}"), |team| format!("/-/teams/{team}"));

        for (number, rule) in rules.iter().enumerate() {
            for known in rule.repositories.iter().filter(is_shown) {
                rows.extend(rule.subjects.iter().map(|subject| AccessRow {
                    subject: subject.as_str().to_owned(),
                    is_disabled: disabled.contains(subject.as_str()),
                    repositories: known.as_str().to_owned(),
                    may: rule_text(t, rule),
                    source: format!("{}, {}", fill(t.policy_of, &name), fill(t.rule_number, &(number + 1).to_string())),
                    address: is_managed.then(|| address.clone()),
                    rule: (is_managed && team.is_none()).then(|| RuleNumber {
                        policy: name.clone(),
                        number,
                        denies: !rule.deny.is_empty(),
                    }),
                }));
            }
        }
    }
    Ok(rows)
}

/// Who has access to the repositories of a pattern.
pub async fn access_rows(context: &PageContext, pattern: &Pattern) -> Result<Vec<AccessRow>, PageError> {
    let t = context.texts();
    // This also refuses readers who administer nothing.
    let robots = accounts(context, AccountKind::Robot).await?;
    let users = if context.repository_admin.is_administrator {
        accounts(context, AccountKind::User).await?
    } else {
        Vec::new()
    };

    let disabled: BTreeSet<String> = robots
        .iter()
        .chain(&users)
        .filter(|account| account.disabled)
        .map(|account| format!("{}:{}", account.kind, account.name))
        .collect();

    let everyone = match context.api().everyone {
        AnonymousAccess::Nothing => None,
        AnonymousAccess::Pull => Some(Role::Pull),
        AnonymousAccess::Push => Some(Role::Push),
        AnonymousAccess::Delete => Some(Role::Delete),
    };
    let mut rows: Vec<_> = everyone
        .map(|role| AccessRow {
            subject: t.everyone.to_owned(),
            is_disabled: false,
            repositories: "**".into(),
            may: t.role_name(role).to_owned(),
            source: "access.anonymous".into(),
            address: None,
            rule: None,
        })
        .into_iter()
        .collect();

    rows.extend(rule_rows(context, pattern, &disabled).await?);
    for robot in robots {
        for grant in &robot.grants {
            if grant.repositories.parse::<Pattern>().is_ok_and(|known| known.overlaps(pattern)) {
                rows.push(AccessRow {
                    subject: format!("robot:{}", robot.name),
                    is_disabled: robot.disabled,
                    repositories: grant.repositories.clone(),
                    may: grant.role.map_or_else(|| grant.role_or_verbs(", "), |role| t.role_name(role).to_owned()),
                    source: fill(t.robot_of, &robot.name),
                    address: Some(format!("/-/robots/{}", robot.name)),
                    rule: None,
                });
            }
        }
    }

    rows.truncate(MAX_ACCESS_ROWS);
    Ok(rows)
}
