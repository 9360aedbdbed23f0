//! Retention policies as users write them in files, custom resources and requests. Pure.

mod report;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::endpoint::endpoints;
use crate::parameters::{Parameter, ParameterError, ParameterInfo, Parameters, optional};
use crate::patterns::{check_tag_pattern, tag_flaw};
use crate::resource::{RepositoryAdminAccess, Resource};
pub use report::{
    ExceededLimitBody, FreedByRetention, NamedRetention, ReportItem, RetentionDecisionBody, RetentionReport,
};
use roadstead_config::input::document::{Definition, InKubernetes, not_null};
use roadstead_config::input::quantities::{format_milliseconds, parse_milliseconds};
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::retention::{Count, DAY_MS, Mode, OrderBy, RemoveRule, Retention};
use roadstead_types::message;
use roadstead_types::message::Message;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

#[derive(Clone, Debug)]
pub struct Retentions;

impl Resource for Retentions {
    const NOUN: &str = "retention";
    const PLURAL: &str = "retentions";
    const REPOSITORY_ADMINS: RepositoryAdminAccess = RepositoryAdminAccess::Write;
    const CAN_BE_OF_TEAM: bool = true;
    const PUT: &str = "Creates or replaces a retention.";
    const DELETE: &str =
        "Deletes a retention. The deletions that it has announced do not happen, and its `keep` no longer protects.";
    const PUT_REFUSALS: &[(u16, &str)] = &[(409, "The mode is Remove, and nothing reports what runs in Kubernetes")];
    const SAMPLE: &str = "\
repositories: [team/**]
mode: Report        # only reports; Remove deletes
keep: [v*, latest]
remove:
- tags: [pr-*]
  idleFor: 14d      # neither pushed, pulled nor running for this long
- tags: [main-*]
  beyondNewest: 20  # the newest 20 stay
untaggedFor: 7d     # deletes untagged images, which frees the space";

    type Spec = RetentionBody;
    type Object = NamedRetention;

    fn name(object: &NamedRetention) -> &str {
        &object.name
    }

    fn spec(object: NamedRetention) -> RetentionBody {
        object.definition
    }
}

endpoints! {
    /// Reports what is deleted when, and what is kept, in the repositories of a retention policy. Changes nothing.
    ReportRetention {
        name: String,
        /// The `next` of the previous page
        last: Option<String>,
    } = GET "retentions/{name}/report" () -> RetentionReport,
        name "api_report_retention", needs Administrator, repository_admins true, about name;

    /// Reports on a retention policy as if it was applied under this name, or replays it over the history. Changes nothing.
    TryRetention {
        name: String,
        /// Replay it from this time on
        since: Option<Time>,
        /// The `next` of the previous page
        last: Option<String>,
    } = POST "retentions/{name}/try" (RetentionBody) -> RetentionReport,
        name "api_try_retention", needs Administrator, repository_admins true, about name;

    /// Raises the deletion limit of a retention policy, for the tags that were reported as over the limit.
    ConfirmRetention { name: String, only: OnlyRepository } = POST "retentions/{name}/confirm" () -> (),
        name "api_confirm_retention", needs Administrator, repository_admins true, about name;
}

/// `None` means all repositories.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OnlyRepository(pub Option<RepositoryName>);

impl Parameter for OnlyRepository {
    /// A misspelled parameter must not confirm all repositories.
    fn read(_: &'static str, from: &Parameters) -> Result<Self, ParameterError> {
        (!from.query.is_empty()).then(|| from.get("repository")).transpose().map(Self)
    }

    fn write(&self, _: &'static str, to: &mut Parameters) {
        to.add("repository", &self.0);
    }

    fn describe(_: &'static str, _: &'static str) -> Vec<ParameterInfo> {
        optional::<RepositoryName>("repository", "Only in this repository")
    }
}

const MAX_LIST_ITEMS: usize = 50;
const MAX_NEWEST: u32 = 10_000;

/// Which tags and untagged images of some repositories may be deleted. Durations are written as `12h`, `14d` or `8w`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RetentionBody {
    /// Patterns of repositories, such as `team/**`.
    #[schemars(length(min = 1, max = 50), inner(length(min = 1, max = 255)))]
    pub repositories: Vec<String>,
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
    /// How long clients are warned before a tag is deleted. The default is `1d`.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    pub warn_for: Option<String>,
    /// Robots whose pulls do not count as use, such as `robot:scanner`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 50))]
    pub readers: Vec<String>,
    #[serde(default)]
    pub mode: Mode,
    /// `false` deletes any number of tags without a confirmation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub brake: Option<bool>,
    /// Deletes in Kubernetes even without a report of what runs. Reported images still stay.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ignore_running: bool,
}

impl Definition for RetentionBody {
    const KIND: InKubernetes = InKubernetes::Spec("RegistryRetention");
}

/// Tags that may be deleted when all conditions hold.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RemoveBody {
    /// Patterns of tags, such as `pr-*`.
    #[schemars(length(min = 1, max = 50), inner(length(min = 1, max = 128)))]
    pub tags: Vec<String>,
    /// For how long the tag was neither pushed, pulled nor running.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    pub idle_for: Option<String>,
    /// How many of the newest tags stay, for each pattern.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    #[schemars(range(min = 1, max = MAX_NEWEST))]
    pub beyond_newest: Option<u32>,
    /// What `beyondNewest` counts. With `Images`, the tags of one image take one place. The default is `Tags`.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    pub count: Option<Count>,
    /// Which tags are the newest: those that were pushed last, or those with the highest version. The default is `Pushed`.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "not_null")]
    pub order_by: Option<OrderBy>,
    /// Also deletes tags that a policy makes write-once.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub write_once: bool,
}

pub(crate) fn check_readers(readers: &[String]) -> Result<(), Message> {
    check_length("readers", readers, 0)?;
    let wrong = readers.iter().find(|reader| !reader.contains(':') || reader.contains('*'));
    wrong.map_or(Ok(()), |reader| {
        Err(message!(
            "{reader:?} is not one subject; write it as robot:scanner",
            "{reader:?} 不是單一對象；請寫成 robot:scanner"
        )
        .in_field("readers"))
    })
}

fn check_length<T>(field: &str, list: &[T], least: usize) -> Result<(), Message> {
    if (least..=MAX_LIST_ITEMS).contains(&list.len()) {
        return Ok(());
    }
    Err(message!("{field} needs {least} to {MAX_LIST_ITEMS} items", "{field} 需要 {least} 到 {MAX_LIST_ITEMS} 個項目")
        .naming([field]))
}

/// Parses patterns of repositories that are the same for all callers.
pub(crate) fn repository_patterns(texts: &[String]) -> Result<Vec<Pattern>, Message> {
    check_length("repositories", texts, 1)?;
    let parse = |text: &String| match text.parse::<Pattern>() {
        Ok(_) if text.contains('{') => Err(message!(
            "{text:?} has a variable, which only policies know; use *",
            "{text:?} 含有只適用於原則的變數；請使用 *"
        )
        .in_field("repositories")),
        parsed => parsed.map_err(|error| error.message().about(format_args!("{text:?}")).in_field("repositories")),
    };
    texts.iter().map(parse).collect()
}

pub(crate) fn tag_patterns(field: &str, texts: &[String], least: usize) -> Result<Vec<String>, Message> {
    check_length(field, texts, least)?;
    texts.iter().try_for_each(|text| check_tag_pattern(text)).map_err(|why| why.in_field(field))?;
    Ok(texts.to_vec())
}

pub(crate) fn duration(field: &str, text: Option<&String>, least: u64) -> Result<Option<u64>, Message> {
    let parse = |text: &String| {
        let parsed = parse_milliseconds(text).filter(|parsed| (least..=36_500 * DAY_MS).contains(parsed));
        parsed.ok_or_else(|| {
            message!(
                "{text:?} is not a valid duration; write it as 12h, 14d or 8w",
                "{text:?} 不是有效的期間；請寫成 12h, 14d 或 8w"
            )
            .in_field(field)
        })
    };
    text.map(parse).transpose()
}

impl RemoveBody {
    fn parse(&self) -> Result<RemoveRule, Message> {
        if self.idle_for.is_none() && self.beyond_newest.is_none() {
            return Err(message!("a rule needs idleFor, beyondNewest or both", "規則需要 idleFor 或 beyondNewest")
                .naming(["idleFor", "beyondNewest"]));
        }
        if self.beyond_newest.is_some_and(|count| !(1..=MAX_NEWEST).contains(&count)) {
            return Err(message!(
                "beyondNewest must be 1 to {MAX_NEWEST}",
                "beyondNewest 必須介於 1 和 {MAX_NEWEST} 之間"
            )
            .naming(["beyondNewest"]));
        }
        if self.beyond_newest.is_none() && (self.count.is_some() || self.order_by.is_some()) {
            return Err(message!("count and orderBy need beyondNewest", "count 和 orderBy 需要搭配 beyondNewest")
                .naming(["beyondNewest"]));
        }

        let count = self.count.unwrap_or_default();
        let order_by = self.order_by.unwrap_or_default();
        let tags = tag_patterns("tags", &self.tags, 1)?;
        let idle_for = duration("idleFor", self.idle_for.as_ref(), 1000)?;
        Ok(RemoveRule {
            tags,
            idle_for,
            beyond_newest: self.beyond_newest,
            write_once: self.write_once,
            count,
            order_by,
        })
    }
}

impl RetentionBody {
    pub fn parse(&self, is_in_kubernetes: bool) -> Result<Retention, Message> {
        check_length("remove", &self.remove, 0)?;
        check_readers(&self.readers)?;
        if self.keep.is_empty() && self.remove.is_empty() && self.untagged_for.is_none() {
            return Err(message!(
                "a retention needs keep, remove or untaggedFor",
                "保留規則需要 keep、remove 或 untaggedFor"
            )
            .naming(["keep", "remove", "untaggedFor"]));
        }

        let rule = |(number, rule): (usize, &RemoveBody)| {
            rule.parse().map_err(|why| why.in_field(format_args!("remove[{number}]")))
        };
        Ok(Retention {
            repositories: repository_patterns(&self.repositories)?,
            keep: tag_patterns("keep", &self.keep, 0)?,
            remove: self.remove.iter().enumerate().map(rule).collect::<Result<_, _>>()?,
            untagged_for: duration("untaggedFor", self.untagged_for.as_ref(), 1000)?,
            warn_for: duration("warnFor", self.warn_for.as_ref(), 0)?.unwrap_or(DAY_MS),
            readers: self.readers.clone(),
            mode: self.mode,
            has_limit: self.brake.unwrap_or(true),
            ignore_running: self.ignore_running,
            is_in_kubernetes,
        })
    }

    pub fn of(retention: &Retention) -> Self {
        let rule = |rule: &RemoveRule| RemoveBody {
            tags: rule.tags.clone(),
            idle_for: rule.idle_for.map(format_milliseconds),
            beyond_newest: rule.beyond_newest,
            count: (rule.count != Count::Tags).then_some(rule.count),
            order_by: (rule.order_by != OrderBy::Pushed).then_some(rule.order_by),
            write_once: rule.write_once,
        };
        Self {
            repositories: retention.repositories.iter().map(ToString::to_string).collect(),
            keep: retention.keep.clone(),
            remove: retention.remove.iter().map(rule).collect(),
            untagged_for: retention.untagged_for.map(format_milliseconds),
            warn_for: Some(format_milliseconds(retention.warn_for)),
            readers: retention.readers.clone(),
            mode: retention.mode,
            brake: (!retention.has_limit).then_some(false),
            ignore_running: retention.ignore_running,
        }
    }
}

/// Why nothing is deleted in the repositories of a stored retention policy: its `keep` may not protect what its author meant.
pub fn flawed_keep(retention: &Retention) -> Option<Message> {
    let flaw = retention.keep.iter().find_map(|pattern| tag_flaw(pattern))?;
    Some(message!(
        "nothing is deleted in its repositories until `keep` is corrected; {flaw}",
        "在修正 `keep` 之前，不會刪除其儲存庫中的任何內容；{flaw}",
        flaw
    ))
}

/// What is valid in a retention policy, but probably not meant.
pub fn doubts(retention: &Retention) -> Vec<Message> {
    let idle = retention.remove.iter().filter_map(|rule| Some(("idleFor", rule.idle_for?)));
    let short = idle.chain(retention.untagged_for.map(|age| ("untaggedFor", age))).filter(|(_, age)| *age < DAY_MS);
    let doubt = |(field, age)| {
        let text = format_milliseconds(age);
        let doubt = message!("{text} is less than a day", "{text} 不到一天");
        let unit = text.ends_with('m').then(|| message!("m means minutes", "m 代表分鐘"));
        Message::clauses([doubt].into_iter().chain(unit)).in_field(field)
    };
    let mut doubts: Vec<_> = short.map(doubt).collect();
    if !retention.remove.is_empty() && retention.untagged_for.is_none() {
        doubts.push(message!(
            "without untaggedFor, images stay when their tags are deleted, and no space is freed",
            "未設定 untaggedFor 時，刪除標籤後映像檔仍會保留，不會釋出空間"
        ));
    }
    doubts
}
