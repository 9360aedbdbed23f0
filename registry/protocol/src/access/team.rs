//! Teams: one document from which a policy, a quota and a retention policy follow, and an author that bounds objects. Pure.
//!
//! These types are a wire format and a disk format. The rules of [`crate::command`] apply.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::delegation::{ObjectKind, ObjectName};
use super::quota::QuotaPattern;
use crate::permission::pattern::Pattern;
use crate::permission::policy::{Policy, Role, Rule, SubjectPattern, Verbs};
use crate::retention::Retention;
use roadstead_types::message;
use roadstead_types::message::Message;
use roadstead_types::repository_name::RepositoryName;

/// The plural in paths of the API, and in the records of Kubernetes objects.
pub const TEAMS: &str = "teams";
/// What the subject of a team has before its colon. No issuer can have this name while there are teams.
pub const SUBJECT_KIND: &str = "team";
pub const MAX_TEAM_NAME_BYTES: usize = 32;

/// The subject of a team, such as `team:shop`. It is also the name of its policy, its quota and its default retention policy.
pub fn subject(team: &str) -> String {
    format!("{SUBJECT_KIND}:{team}")
}

/// The inverse of [`subject`].
pub fn of_subject(subject: &str) -> Option<&str> {
    subject.strip_prefix(SUBJECT_KIND)?.strip_prefix(':')
}

/// The name of a team's robot, policy, webhook or retention policy, such as `shop+ci`. No other name has a `+`.
pub fn object_name(team: &str, name: &str) -> String {
    format!("{team}+{name}")
}

/// The inverse of [`object_name`]. It does not check the parts. People from an issuer can have a `+` too, but also a colon.
pub fn split_name(name: &str) -> Option<(&str, &str)> {
    name.split_once('+').filter(|_| !name.contains(':'))
}

/// The team that a name belongs to, as that of an object or of what follows from the team.
pub fn named_in(name: &str) -> Option<&str> {
    of_subject(name).or_else(|| Some(split_name(name)?.0))
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Team {
    pub description: String,
    /// Each is the name of a repository, or a name with `/**`.
    pub repositories: Vec<Pattern>,
    pub members: Vec<Members>,
    pub quota: Option<TeamQuota>,
    /// It has the repositories of the team.
    pub retention: Option<Retention>,
    /// Only the operator reads these two.
    pub namespaces: Vec<String>,
    pub namespace_selector: BTreeMap<String, String>,
}

/// The members that have one role.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Members {
    pub subjects: Vec<SubjectPattern>,
    pub role: Role,
}

/// The limits of all repositories of a team together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TeamQuota {
    pub bytes: Option<u64>,
    pub tags: Option<u64>,
}

/// The pattern as that of a quota, if a team can have it.
pub fn as_quota_pattern(pattern: &Pattern) -> Option<QuotaPattern> {
    let name = pattern.as_str().strip_suffix("/**").unwrap_or(pattern.as_str());
    name.parse::<RepositoryName>().ok().and_then(|_| pattern.as_str().parse().ok())
}

impl Team {
    /// The policy that follows from it. Its last rule is the bound of the team's objects.
    pub fn policy(&self, name: &str) -> Policy {
        let rule = |subjects, role| Rule {
            subjects,
            repositories: self.repositories.clone(),
            role: Some(role),
            allow: Verbs::NONE,
            deny: Verbs::NONE,
            groups_from: None,
        };

        let mut rules: Vec<_> =
            self.members.iter().map(|members| rule(members.subjects.clone(), members.role)).collect();
        rules.push(rule(Vec::from_iter(subject(name).parse()), Role::Admin));
        Policy { description: format!("follows from the team {name}"), rules, write_once: Vec::new() }
    }

    /// Whether all repositories that a pattern can match are the team's.
    pub fn contains(&self, pattern: &Pattern) -> bool {
        self.repositories.iter().any(|own| own.covers(pattern))
    }

    /// Whether both have what only a registry administrator can change.
    pub fn has_bounds_of(&self, other: &Self) -> bool {
        self.repositories == other.repositories
            && self.quota == other.quota
            && self.namespaces == other.namespaces
            && self.namespace_selector == other.namespace_selector
    }
}

/// Lists the teams, sorted by name. Linearizable.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListTeams {
    /// Only the team with this name.
    pub name: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TeamView {
    pub name: String,
    pub team: Team,
    /// Its Kubernetes object, such as `RegistryTeam/shop`.
    pub managed_by: Option<String>,
    /// The bytes and the tags that count for its quota. `None` without a quota, and while they are counted.
    pub usage: Option<(u64, u64)>,
}

/// Lists the objects of one team or of all that have stopped, because a person behind them no longer administers anything in the team.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListStoppedInTeams {
    pub team: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoppedObject {
    pub team: String,
    pub object: ObjectName,
    /// The subject of that person.
    pub author: String,
}

impl StoppedObject {
    /// Says what has stopped, and what a successor does.
    pub fn advice(&self) -> Message {
        let Self { object, author, .. } = self.clone();
        let name = object.name;
        if object.kind == ObjectKind::Robot {
            return message!(
                "the robot {name} has stopped, since {author} has left and may know its tokens; set its permissions again, and run \
                 `roadstead robot rotate {name}`",
                "{author} 已離開且可能知道機器人帳號 {name} 的權杖，因此該帳號已停止；請重新設定其權限，並執行 `roadstead robot rotate {name}`"
            );
        }
        message!(
            "the {kind} {name} has stopped, since {author} has left; check it, and apply it again",
            "{author} 已離開，因此 {kind} {name} 已停止；請檢查後重新套用",
            kind = object.kind.into_str()
        )
    }
}

/// Lists the repositories that a team has given up, and that neither a team nor a policy of their own has taken since.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListLeftByTeams;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeftByTeam {
    pub team: String,
    pub pattern: Pattern,
    /// The first few.
    pub repositories: Vec<RepositoryName>,
}
