//! Decides whether a tag or an untagged image goes, and when. The report, the replay, the page of a tag and the deletion all ask
//! [`Rules::judge`]. Pure.
//!
//! The index judges again when it applies an entry, so a change of any result here needs a new feature level.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Mode, Notice, RemoveRule, Retention, matches_any};
use crate::access::pattern::matches_glob;
use crate::uses::PULL_RESOLUTION_MS;
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::time::Time;

/// The retentions of one repository, with their names.
#[derive(Clone, Debug)]
pub struct Rules<'r>(Vec<(&'r str, &'r Retention)>);

/// How an image is used, with its platforms and attachments.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// The first pull on the last day with one.
    pub pulled: Option<Time>,
    /// When a cluster stopped using it.
    pub ran: Option<Time>,
    pub is_running: bool,
    pub is_mirrored: bool,
    /// Earlier uses are unknown, so the image counts as used then.
    pub known_since: Time,
}

impl Usage {
    /// The latest time at which the image may have been used. Only the first pull of a day is recorded.
    fn latest(&self) -> Time {
        let end_of_day = |time: Time| Time((time.0 / PULL_RESOLUTION_MS + 1) * PULL_RESOLUTION_MS);
        self.pulled.map(end_of_day).max(self.ran).unwrap_or_default().max(self.known_since)
    }

    const fn protection(&self) -> Option<Stay> {
        match self {
            Self { is_running: true, .. } => Some(Stay::Running),
            Self { is_mirrored: true, .. } => Some(Stay::Mirrored),
            _ => None,
        }
    }
}

#[derive(Clone, Debug)]
pub struct TagFacts<'f> {
    pub tag: &'f Tag,
    /// The log position and the time of its last push.
    pub position: u64,
    pub pushed: Time,
    pub is_write_once: bool,
    pub usage: Usage,
    pub notice: Option<&'f Notice>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    Stays(Stay),
    Goes(Removal),
}

/// Why something stays.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stay {
    NotNamed,
    Attachment,
    Kept { by: String, pattern: String },
    Running,
    Mirrored,
    WriteOnce,
    Newest { by: String, pattern: String, count: u32 },
}

impl fmt::Display for Stay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotNamed => write!(f, "no rule names it"),
            Self::Attachment => write!(f, "it is attached to an image, and is deleted only with that image"),
            Self::Kept { by, pattern } => write!(f, "{by} keeps {pattern}"),
            Self::Running => write!(f, "a workload uses it"),
            Self::Mirrored => write!(f, "its mirror decides when it is evicted"),
            Self::WriteOnce => write!(f, "it is write-once"),
            Self::Newest { by, pattern, count } => write!(f, "{by} keeps the newest {count} of {pattern}"),
        }
    }
}

/// When something goes if nothing changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Removal {
    /// The retention that decides, and the rule in it. An untagged image has no rule.
    pub by: String,
    pub rule: Option<RemoveRule>,
    /// The latest push or possible use, if idleness is a condition.
    pub idle_since: Option<Time>,
    pub at: Time,
    /// With `Report`, it only would go.
    pub mode: Mode,
    pub counts_for_brake: bool,
}

/// What to do now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// Nothing before this time, if nothing changes. `None` means never.
    Wait(Option<Time>),
    /// Gives a tag its [`Notice`], or records that an image is untagged.
    Announce,
    Withdraw,
    Delete,
}

impl Removal {
    pub fn notice(&self, now: Time) -> Notice {
        Notice { by: self.by.clone(), since: now, at: self.at, is_for_idleness: self.idle_since.is_some() }
    }
}

/// For each pattern and number N: the log position of the Nth newest tag. Absent if there are fewer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Newest(Vec<(String, u32, u64)>);

impl Newest {
    fn includes(&self, pattern: &str, count: u32, position: u64) -> bool {
        let found = self.0.iter().find(|(known, number, _)| known == pattern && *number == count);
        found.is_none_or(|(.., oldest)| position >= *oldest)
    }
}

/// Finds the newest tags. Its memory does not grow with the number of tags.
#[derive(Debug)]
pub struct Ranking<'r> {
    rules: &'r Rules<'r>,
    heaps: Vec<(&'r str, u32, BinaryHeap<Reverse<u64>>)>,
}

impl Ranking<'_> {
    pub const fn is_needed(&self) -> bool {
        !self.heaps.is_empty()
    }

    /// Adds a tag. One that stays anyway takes no place from others.
    pub fn add(&mut self, tag: &Tag, position: u64) {
        if self.rules.stay_by_name(tag).is_some() {
            return;
        }
        for (_, count, heap) in self.heaps.iter_mut().filter(|(pattern, ..)| matches_glob(pattern, tag.as_str())) {
            heap.push(Reverse(position));
            if heap.len() > *count as usize {
                heap.pop();
            }
        }
    }

    pub fn finish(self) -> Newest {
        let full = self.heaps.into_iter().filter(|(_, count, heap)| heap.len() == *count as usize);
        Newest(full.filter_map(|(pattern, count, heap)| Some((pattern.to_owned(), count, heap.peek()?.0))).collect())
    }
}

/// Whether a tag such as `sha256-<hex>.sig` attaches something to an image.
fn is_attachment(tag: &Tag) -> bool {
    let stem = tag.as_str().split('.').next().unwrap_or_default();
    stem.starts_with("sha") && stem.replacen('-', ":", 1).parse::<Digest>().is_ok()
}

impl<'r> Rules<'r> {
    pub fn of(all: impl IntoIterator<Item = (&'r String, &'r Retention)>, repository: &str) -> Self {
        let applying = all.into_iter().filter(|(_, retention)| matches_any(&retention.repositories, repository));
        Self(applying.map(|(name, retention)| (name.as_str(), retention)).collect())
    }

    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn retentions(&self) -> impl Iterator<Item = &'r Retention> {
        self.0.iter().map(|(_, retention)| *retention)
    }

    /// Whether the pulls of a subject are no use. All retentions must agree.
    pub fn is_reader(&self, subject: &str) -> bool {
        !self.is_empty() && self.retentions().all(|retention| retention.readers.iter().any(|reader| reader == subject))
    }

    pub fn ranking(&self) -> Ranking<'_> {
        let rules = self.retentions().flat_map(|retention| &retention.remove);
        let counted = rules.filter_map(|rule| Some((&rule.tags, rule.beyond_newest?)));
        let heaps =
            counted.flat_map(|(tags, count)| tags.iter().map(move |tag| (tag.as_str(), count, BinaryHeap::new())));
        Ranking { rules: self, heaps: heaps.collect() }
    }

    /// The rules that name a tag, each with its retention.
    fn naming(&self, tag: &Tag) -> impl Iterator<Item = (&'r str, &'r Retention, &'r RemoveRule)> {
        let all =
            self.0.iter().flat_map(|&(by, retention)| retention.remove.iter().map(move |rule| (by, retention, rule)));
        all.filter(|(.., rule)| rule.tags.iter().any(|pattern| matches_glob(pattern, tag.as_str())))
    }

    /// Why a tag stays whatever its facts are.
    pub fn stay_by_name(&self, tag: &Tag) -> Option<Stay> {
        if is_attachment(tag) {
            return Some(Stay::Attachment);
        }
        for (by, retention) in &self.0 {
            if let Some(pattern) = retention.keep.iter().find(|pattern| matches_glob(pattern, tag.as_str())) {
                return Some(Stay::Kept { by: (*by).to_owned(), pattern: pattern.clone() });
            }
        }
        self.naming(tag).next().is_none().then_some(Stay::NotNamed)
    }

    /// Judges a tag. It goes only if all rules that name it agree, also those that only report.
    pub fn judge(&self, newest: &Newest, facts: &TagFacts<'_>, now: Time) -> (Verdict, Action) {
        let withdraw_or_wait = if facts.notice.is_some() { Action::Withdraw } else { Action::Wait(None) };
        let (mut removal, warn_for) = match self.earliest_removal(newest, facts) {
            Ok(found) => found,
            Err(stay) => return (Verdict::Stays(stay), withdraw_or_wait),
        };
        let due = removal.at;
        let is_valid = |notice: &&Notice| notice.by == removal.by && notice.at == due.max(notice.since.after(warn_for));
        let notice = facts.notice.filter(is_valid);
        removal.at = notice.map_or(due.max(now.after(warn_for)), |notice| notice.at);
        let action = match notice {
            _ if removal.mode == Mode::Report => withdraw_or_wait,
            Some(notice) if notice.at <= now => Action::Delete,
            Some(notice) => Action::Wait(Some(notice.at)),
            None if facts.notice.is_some() => Action::Withdraw,
            None if due <= now.after(warn_for) => Action::Announce,
            None => Action::Wait(Some(due.before(warn_for))),
        };
        (Verdict::Goes(removal), action)
    }

    /// When the conditions of all rules hold, and for how long clients must have been warned.
    fn earliest_removal(&self, newest: &Newest, facts: &TagFacts<'_>) -> Result<(Removal, u64), Stay> {
        if let Some(stay) = self.stay_by_name(facts.tag).or_else(|| facts.usage.protection()) {
            return Err(stay);
        }
        let (mut idle_for, mut warn_for, mut counts_for_brake) = (None, 0, false);
        for (by, retention, rule) in self.naming(facts.tag) {
            if facts.is_write_once && !rule.write_once {
                return Err(Stay::WriteOnce);
            }
            for pattern in rule.tags.iter().filter(|pattern| matches_glob(pattern, facts.tag.as_str())) {
                if let Some(count) = rule.beyond_newest.filter(|count| newest.includes(pattern, *count, facts.position))
                {
                    return Err(Stay::Newest { by: by.to_owned(), pattern: pattern.clone(), count });
                }
            }
            (idle_for, warn_for) = (idle_for.max(rule.idle_for), warn_for.max(retention.warn_for));
            counts_for_brake |= retention.has_brake && retention.mode == Mode::Remove;
        }
        let deciding =
            self.naming(facts.tag).max_by_key(|(_, retention, rule)| (retention.mode == Mode::Remove, rule.idle_for));
        let (by, retention, rule) = deciding.ok_or(Stay::NotNamed)?;
        let idle_since = idle_for.map(|_| facts.pushed.max(facts.usage.latest()));
        let at = idle_since.unwrap_or(facts.pushed).after(idle_for.unwrap_or_default());
        let (by, rule, mode) = (by.to_owned(), Some(rule.clone()), retention.mode);
        Ok((Removal { by, rule, idle_since, at, mode, counts_for_brake }, warn_for))
    }

    /// Judges an image that has no tag and is no part of another one. `since` is when that was recorded.
    pub fn judge_untagged(&self, usage: &Usage, since: Option<Time>, now: Time) -> (Verdict, Action) {
        let naming =
            || self.0.iter().filter_map(|(by, retention)| Some((*by, retention.mode, retention.untagged_for?)));
        let deciding = naming().max_by_key(|(_, mode, age)| (*mode == Mode::Remove, *age));
        let (Some((by, mode, _)), None) = (deciding, usage.protection()) else {
            return (Verdict::Stays(usage.protection().unwrap_or(Stay::NotNamed)), Action::Wait(None));
        };
        let idle_since = since.unwrap_or(now).max(usage.latest());
        let at = idle_since.after(naming().map(|(.., age)| age).max().unwrap_or_default());
        let action = match since {
            _ if mode == Mode::Report => Action::Wait(None),
            None => Action::Announce,
            Some(_) if at <= now => Action::Delete,
            Some(_) => Action::Wait(Some(at)),
        };
        let (by, idle_since) = (by.to_owned(), Some(idle_since));
        (Verdict::Goes(Removal { by, rule: None, idle_since, at, mode, counts_for_brake: false }), action)
    }
}
