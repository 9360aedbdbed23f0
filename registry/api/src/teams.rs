//! Teams as users write them in files, custom resources and requests. Pure.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::resource::{RepositoryAdminAccess, Resource};
use crate::retention::{RemoveBody, RetentionBody};
use roadstead_config::input::document::{Definition, InKubernetes, not_null};
use roadstead_config::input::quantities::{format_bytes, parse_bytes};
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::access::policy::{MAX_DESCRIPTION_BYTES, Role};
use roadstead_protocol::access::team::{self, MAX_TEAM_NAME_BYTES, Members, TEAMS, Team, TeamQuota, TeamView};
use roadstead_protocol::access::unknown_names::check_new_name;
use roadstead_protocol::retention::{Mode, Retention};
use roadstead_types::display::display_size;
use roadstead_types::message;
use roadstead_types::message::Message;

/// A Namespace consents to a team with a label of this prefix. The namespace of the Registry follows, and the value is the team.
pub const CONSENT_LABEL_PREFIX: &str = "team.roadstead.dev/";

const MAX_TEAM_REPOSITORIES: usize = 20;
const MAX_LIST_ITEMS: usize = 100;

#[derive(Clone, Debug)]
pub struct Teams;

impl Resource for Teams {
    const NOUN: &str = "team";
    const PLURAL: &str = TEAMS;
    const REPOSITORY_ADMINS: RepositoryAdminAccess = RepositoryAdminAccess::Write;
    const PUT: &str =
        "Creates or replaces a team. Its administrators can change its members, its retention and its description.";
    const DELETE: &str = "Deletes a team with its robots, policies, webhooks and retention policies. Its images stay.";
    const SAMPLE: &str = "\
repositories: [shop/**]
members:
- {subjects: [user:alice], role: admin}       # manages members, robots, webhooks and retention
- {subjects: [group:corp:shop], role: push}
quota: {bytes: 100Gi}
retention:
  mode: Remove
  remove: [{tags: [pr-*], idleFor: 14d}]
  untaggedFor: 7d";

    type Spec = TeamBody;
    type Object = NamedTeam;

    fn name(object: &NamedTeam) -> &str {
        &object.name
    }

    fn spec(object: NamedTeam) -> TeamBody {
        object.definition
    }
}

/// A team: its repositories, who may use them, how much they may store, and how long.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TeamBody {
    /// Free text that describes the team.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 1024))]
    pub description: String,
    /// Names of repositories; `shop/**` is `shop` and all below it. No other team can have them. The default is the name of the team with `/**`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 20), inner(length(min = 1, max = 255)))]
    pub repositories: Vec<String>,
    /// Who may use the repositories.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100))]
    pub members: Vec<MembersBody>,
    /// The limits of all its repositories together. They replace those of a quota with `*` for this team.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    pub quota: Option<TeamQuotaBody>,
    /// The retention policy of all its repositories.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    pub retention: Option<TeamRetentionBody>,
    /// Its namespaces in Kubernetes. Each must consent with the label `team.roadstead.dev/NAMESPACE=TEAM`, where `NAMESPACE` is that of the
    /// Registry. They get a pull secret, and can apply the team's own objects.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100), inner(length(min = 1, max = 63)))]
    pub namespaces: Vec<String>,
    /// Labels of further namespaces, which must consent too. Use labels that only the platform can set.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub namespace_selector: BTreeMap<String, String>,
}

impl Definition for TeamBody {
    const KIND: InKubernetes = InKubernetes::Spec("RegistryTeam");
}

/// The members that have one role.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MembersBody {
    /// As in a policy: `user:NAME`, `group:NAME`, `group:ISSUER:NAME` or `group:ldap:NAME`.
    #[schemars(length(min = 1, max = 100), inner(length(min = 1, max = 512)))]
    pub subjects: Vec<String>,
    /// Each role includes the ones before it. `admin` manages the members, robots, webhooks and retention of the team.
    pub role: Role,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TeamQuotaBody {
    /// The most bytes of blobs and manifests, such as `50Gi` or `50GB`. Each digest counts once.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    pub bytes: Option<String>,
    /// The most tags.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    pub tags: Option<u64>,
}

/// Which tags and untagged images of a team may be deleted. Durations are written as `12h`, `14d` or `8w`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TeamRetentionBody {
    #[serde(default)]
    pub mode: Mode,
    /// Tags that are never deleted, by any retention. `*` matches any characters.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 50), inner(length(min = 1, max = 128)))]
    pub keep: Vec<String>,
    /// Tags that may be deleted. A tag that no rule names stays, and all rules that name a tag must agree.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 50))]
    pub remove: Vec<RemoveBody>,
    /// How long an image stays without a tag and without use. Without it, no space is freed.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    pub untagged_for: Option<String>,
    /// Deletes in Kubernetes even without a report of what runs. Reported images still stay.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ignore_running: bool,
}

/// A team with its state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NamedTeam {
    pub name: String,
    pub definition: TeamBody,
    /// The Kubernetes object that manages it, such as `RegistryTeam/shop`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub managed_by: Option<String>,
    /// What counts for its quota. Absent without a quota, and while existing content is counted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usage: Option<TeamUsage>,
    /// Only in the answer to a change: what its author may not expect.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TeamUsage {
    pub bytes: u64,
    pub tags: u64,
    /// How much of the nearer limit that is.
    pub percent: u64,
}

impl TeamUsage {
    /// For people.
    pub fn text(&self) -> String {
        format!("{}, {} %", display_size(self.bytes), self.percent)
    }
}

impl From<TeamView> for NamedTeam {
    fn from(TeamView { name, team, managed_by, usage }: TeamView) -> Self {
        let part = |used: u64, most: Option<u64>| most.map(|most| (used * 100).checked_div(most).unwrap_or(100));
        let usage = usage.zip(team.quota).map(|((bytes, tags), quota)| TeamUsage {
            bytes,
            tags,
            percent: part(bytes, quota.bytes).max(part(tags, quota.tags)).unwrap_or_default(),
        });
        Self { name, definition: TeamBody::of(&team), managed_by, usage, warnings: Vec::new() }
    }
}

impl TeamBody {
    /// The error names the field and says what to write.
    pub fn parse(&self, name: &str, is_in_kubernetes: bool) -> Result<Team, Message> {
        check_new_name("team", name)?;
        check_most("name", name.len(), MAX_TEAM_NAME_BYTES)?;
        check_most("description", self.description.len(), MAX_DESCRIPTION_BYTES)?;
        check_most("repositories", self.repositories.len(), MAX_TEAM_REPOSITORIES)?;
        check_most("members", self.members.len(), MAX_LIST_ITEMS)?;
        self.check_namespaces()?;

        let texts = if self.repositories.is_empty() { vec![format!("{name}/**")] } else { self.repositories.clone() };
        let repositories = texts.iter().map(|text| repository(text).map_err(|why| why.in_field("repositories")));
        let members = self.members.iter().enumerate();
        let members =
            members.map(|(at, members)| members.parse().map_err(|why| why.in_field(format_args!("members[{at}]"))));
        let quota = self.quota.as_ref().map(TeamQuotaBody::parse);
        let retention = self.retention.as_ref().map(|retention| retention.parse(texts.clone(), is_in_kubernetes));

        Ok(Team {
            description: self.description.clone(),
            repositories: repositories.collect::<Result<_, _>>()?,
            members: members.collect::<Result<_, _>>()?,
            quota: quota.transpose().map_err(|why| why.in_field("quota"))?,
            retention: retention.transpose().map_err(|why| why.in_field("retention"))?,
            namespaces: self.namespaces.clone(),
            namespace_selector: self.namespace_selector.clone(),
        })
    }

    fn check_namespaces(&self) -> Result<(), Message> {
        check_most("namespaces", self.namespaces.len(), MAX_LIST_ITEMS)?;
        // RFC 1123 labels: kubernetes.io/docs/concepts/overview/working-with-objects/names/#dns-label-names
        let is_name = |name: &&String| {
            (1..=63).contains(&name.len())
                && name.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-')
        };
        if let Some(name) = self.namespaces.iter().find(|name| !is_name(name)) {
            return Err(message!(
                "{name:?} is not the name of a namespace; list each by its name, or use namespaceSelector",
                "{name:?} 不是命名空間的名稱；請逐一列出名稱，或使用 namespaceSelector"
            )
            .in_field("namespaces"));
        }

        if self.namespace_selector.keys().any(|key| key.starts_with(CONSENT_LABEL_PREFIX)) {
            return Err(message!(
                "with the label of consent, any namespace could join by itself; select by a label of the platform",
                "若以同意標籤選取，任何命名空間都能自行加入；請改用平台設定的標籤"
            )
            .in_field("namespaceSelector"));
        }
        Ok(())
    }

    pub fn of(team: &Team) -> Self {
        let members = |members: &Members| MembersBody {
            subjects: members.subjects.iter().map(|subject| subject.as_str().to_owned()).collect(),
            role: members.role,
        };
        let retention = |retention: &Retention| {
            let RetentionBody { mode, keep, remove, untagged_for, ignore_running, .. } = RetentionBody::of(retention);
            TeamRetentionBody { mode, keep, remove, untagged_for, ignore_running }
        };

        Self {
            description: team.description.clone(),
            repositories: team.repositories.iter().map(ToString::to_string).collect(),
            members: team.members.iter().map(members).collect(),
            quota: team.quota.map(|quota| TeamQuotaBody { bytes: quota.bytes.map(format_bytes), tags: quota.tags }),
            retention: team.retention.as_ref().map(retention),
            namespaces: team.namespaces.clone(),
            namespace_selector: team.namespace_selector.clone(),
        }
    }
}

fn check_most(field: &str, length: usize, most: usize) -> Result<(), Message> {
    if length <= most {
        return Ok(());
    }
    Err(message!("{field} is too long: its length can be at most {most}", "{field} 太長：長度最多為 {most}")
        .naming([field]))
}

fn repository(text: &str) -> Result<Pattern, Message> {
    let pattern = text.parse::<Pattern>().map_err(|error| error.message().about(format_args!("{text:?}")))?;
    if team::as_quota_pattern(&pattern).is_none() {
        return Err(message!(
            "{text:?} is not a name; write a repository such as shop/app, or all below one such as shop/**",
            "{text:?} 不是名稱；請寫成 shop/app 這樣的儲存庫，或 shop/** 這樣代表其下所有儲存庫"
        ));
    }
    Ok(pattern)
}

impl MembersBody {
    fn parse(&self) -> Result<Members, Message> {
        check_most("subjects", self.subjects.len(), MAX_LIST_ITEMS)?;
        if self.subjects.is_empty() {
            return Err(message!("name a user or a group", "請指定使用者或群組").in_field("subjects"));
        }

        let subjects = self.subjects.iter().map(|text| text.parse()).collect::<Result<_, Message>>();
        Ok(Members { subjects: subjects.map_err(|why| why.in_field("subjects"))?, role: self.role })
    }
}

impl TeamQuotaBody {
    fn parse(&self) -> Result<TeamQuota, Message> {
        if self.bytes.is_none() && self.tags.is_none() {
            return Err(
                message!("a quota needs bytes, tags or both", "配額需要 bytes、tags 或兩者").naming(["bytes", "tags"])
            );
        }

        let size = |text: &String| {
            parse_bytes(text).ok_or_else(|| {
                message!("{text:?} is not a size; write it as 500MB or 10Gi", "{text:?} 不是大小；請寫成 500MB 或 10Gi")
                    .in_field("bytes")
            })
        };
        Ok(TeamQuota { bytes: self.bytes.as_ref().map(size).transpose()?, tags: self.tags })
    }
}

impl TeamRetentionBody {
    fn parse(&self, repositories: Vec<String>, is_in_kubernetes: bool) -> Result<Retention, Message> {
        let Self { mode, keep, remove, untagged_for, ignore_running } = self.clone();
        RetentionBody { repositories, keep, remove, untagged_for, mode, ignore_running, ..RetentionBody::default() }
            .parse(is_in_kubernetes)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use roadstead_config::input::document;

    fn parse(text: &str) -> Result<Team, String> {
        document::read::<TeamBody>(text).unwrap().parse("shop", false).map_err(|why| why.to_string())
    }

    #[test]
    fn a_team_reads_back_as_it_was_written() {
        let team = parse(Teams::SAMPLE).unwrap();
        assert_eq!(TeamBody::of(&team), document::read(Teams::SAMPLE).unwrap());
        assert_eq!(parse("{description: x}").unwrap().repositories, ["shop/**".parse().unwrap()]);
    }

    #[test]
    fn a_mistake_is_named_with_its_field() {
        for (text, expected) in [
            ("repositories: ['**']", "repositories"),
            ("repositories: ['shop-*/**']", "is not a name"),
            ("repositories: ['{group}/**']", "is not a name"),
            ("members: [{subjects: [alice], role: push}]", "members[0].subjects"),
            ("quota: {bytes: lots}", "quota.bytes"),
            ("retention: {mode: Remove}", "needs keep, remove or untaggedFor"),
            ("namespaces: ['shop-*']", "not the name of a namespace"),
            ("namespaceSelector: {team.roadstead.dev/images: shop}", "could join by itself"),
        ] {
            let why = parse(text).unwrap_err();
            assert!(why.contains(expected), "{text}: {why}");
        }
    }
}
