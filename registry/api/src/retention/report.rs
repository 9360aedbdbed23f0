//! What the API says about retentions: their state, and the fate of each tag. Pure.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::RetentionBody;
use roadstead_config::input::quantities::format_milliseconds;
use roadstead_protocol::access::delegation::Authored;
use roadstead_protocol::retention::{Count, Hold, Mode, OrderBy, Removal, RetentionView, Verdict};
use roadstead_types::time::rfc3339;

/// A retention with its state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NamedRetention {
    pub name: String,
    pub definition: RetentionBody,
    #[serde(flatten)]
    pub authored: Authored,
    /// Why it deletes nothing for now, in all of its repositories or in some.
    pub paused: Vec<String>,
    /// The number of repositories in which it waits for a confirmation.
    pub braked: u64,
    /// The first 100 of them.
    pub brakes: Vec<BrakeBody>,
    /// What is valid, but probably not meant.
    pub warnings: Vec<String>,
}

/// A repository in which a retention would take too many tags.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BrakeBody {
    pub repository: String,
    pub tags: u64,
    /// The number of all its tags.
    pub of: u64,
}

impl From<RetentionView> for NamedRetention {
    fn from(view: RetentionView) -> Self {
        let brakes = view.brakes.iter().map(|(name, brake)| BrakeBody {
            repository: name.to_string(),
            tags: brake.tags,
            of: brake.of,
        });
        Self {
            definition: RetentionBody::of(&view.retention),
            authored: Authored::default(),
            paused: view.holds.iter().map(ToString::to_string).collect(),
            braked: view.braked,
            brakes: brakes.collect(),
            warnings: super::doubts(&view.retention),
            name: view.name,
        }
    }
}

impl NamedRetention {
    /// Why it waits for a confirmation, for people.
    pub fn brake_text(&self) -> Option<String> {
        let BrakeBody { repository, tags, of } = self.brakes.first()?;
        let others = match self.braked {
            0 | 1 => String::new(),
            2 => ", and too many in 1 more repository".into(),
            braked => format!(", and too many in {} more repositories", braked - 1),
        };
        Some(format!("the brake is on: it would delete {tags} of {of} tags in {repository}{others}"))
    }
}

/// What retention does with a tag or an untagged image if nothing changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FateBody {
    /// The earliest time of its deletion. Absent: it stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub goes: Option<String>,
    /// The retention that deletes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// Whether that retention only reports.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub report_only: bool,
    /// The rule and the fact that decide.
    pub reason: String,
    /// Why the deletion waits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub paused: Option<String>,
}

fn reason(removal: &Removal) -> String {
    let idle_since = removal.idle_since.map(rfc3339).unwrap_or_default();
    let Some(rule) = &removal.rule else { return format!("untagged and idle since {idle_since}") };
    let unit = if rule.count == Count::Images { " images" } else { "" };
    let order = if rule.order_by == OrderBy::Version { " by version" } else { "" };
    let conditions = [
        rule.beyond_newest.map(|count| format!("beyond the newest {count}{unit}{order}")),
        rule.idle_for.map(|age| format!("idle for {} from {idle_since}", format_milliseconds(age))),
    ];
    format!("{}: {}", rule.tags.join(", "), conditions.into_iter().flatten().collect::<Vec<_>>().join(" and "))
}

impl FateBody {
    pub fn of(verdict: &Verdict) -> Self {
        match verdict {
            Verdict::Stays(stay) => {
                Self { goes: None, by: None, report_only: false, reason: stay.to_string(), paused: None }
            }
            Verdict::Goes(removal) => Self {
                goes: Some(rfc3339(removal.at)),
                by: Some(removal.by.clone()),
                report_only: removal.mode == Mode::Report,
                reason: reason(removal),
                paused: None,
            },
        }
    }

    /// Adds why a deletion waits.
    #[must_use]
    pub fn held(self, hold: Option<&Hold>, is_braked: bool) -> Self {
        let brake =
            || is_braked.then(|| "too many tags would be deleted at once, which needs a confirmation".to_owned());
        let paused = hold.map(ToString::to_string).or_else(brake).filter(|_| self.goes.is_some() && !self.report_only);
        Self { paused, ..self }
    }
}

/// A tag or an untagged image in a report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReportItem {
    /// Such as `team/app:pr-7` or `team/app@sha256:…`.
    pub image: String,
    #[serde(flatten)]
    pub fate: FateBody,
    /// In a replay: when the image was last pulled or running, if that was after its deletion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub used_later: Option<String>,
}

/// A page of a report or a replay.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RetentionReport {
    pub items: Vec<ReportItem>,
    pub warnings: Vec<String>,
    /// The value of `last` for the next page. Absent: this is the last one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}
