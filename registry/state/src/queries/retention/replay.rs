//! Reads the history of a repository for the replay of a retention policy.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use crate::features::retention::evaluation::Evaluator;
use crate::features::retention::policies;
use crate::queries::query::Query;
use crate::records::listing::{MAX_SCANNED_RECORDS, parse_key_text};
use crate::records::tag_history::{self, Change};
use crate::records::tags;
use crate::tables::{Records, RecordsError, Table, decode, go_on_if, keys, prefix_end, try_scan};
use roadstead_protocol::retention::{
    PushOrder, Ranking, ReplayRetention, ReplayRetentionPart, Replayed, ReplayedPart, TagLife, TagPush, Usage,
    is_attachment, replay,
};
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;

/// A part ends with the tag that brings it to so many changes.
const CHANGES_PER_PART: usize = MAX_SCANNED_RECORDS;
/// The most changes that a part reads, with those of the other tags that compete for a place among the newest.
const MAX_REPLAYED_CHANGES: usize = 10 * MAX_SCANNED_RECORDS;

/// The changes of one tag, each with its log position.
type History = Vec<(u64, Change)>;

/// Visits the histories of the tags after `last`.
fn visit_histories(
    records: &dyn Records,
    name: &RepositoryName,
    last: Option<&Tag>,
    mut visit: impl FnMut(Tag, History) -> Result<ControlFlow<()>, RecordsError>,
) -> Result<(), RecordsError> {
    let prefix = keys::repository(name);
    let from = last.map_or_else(|| prefix.clone(), |last| prefix_end(&keys::history(name, last)));
    let mut current: Option<(Tag, History)> = None;

    try_scan(records, Table::History, (&from, &prefix_end(&prefix)), false, |key, value| {
        // A key ends with the tag, a zero byte and the log position.
        let text = &key[prefix.len()..key.len().saturating_sub(9)];
        let position = key.last_chunk().map_or(0, |position| u64::from_be_bytes(*position));
        if let Some((tag, history)) = current.take_if(|(tag, _)| tag.as_str().as_bytes() != text)
            && visit(tag, history)?.is_break()
        {
            return Ok(ControlFlow::Break(()));
        }

        let (_, history) = match &mut current {
            Some(current) => current,
            None => current.insert((parse_key_text(Table::History, text)?, Vec::new())),
        };
        history.push((position, decode(Table::History, value)?));
        Ok(go_on_if(history.len() <= MAX_REPLAYED_CHANGES))
    })?;

    current.map(|(tag, history)| visit(tag, history)).transpose().map(drop)
}

/// The lives of a tag that a rule names, without their use.
fn lives_of(
    records: &dyn Records,
    evaluator: &Evaluator<'_>,
    (name, tag): (&RepositoryName, &Tag),
    history: &History,
) -> Result<Vec<TagLife>, RecordsError> {
    let push = |(position, change): &(u64, Change)| {
        (*position, change.time, change.digest, change.cause.as_deref().is_some_and(tag_history::is_undo))
    };
    let mut pushes: Vec<_> = history.iter().map(push).collect();

    // A push of the same image again is not in the history.
    let last = pushes.last().map_or(0, |(position, ..)| *position);
    let current = tags::get(records, name, tag)?;
    let again = current.as_ref().filter(|record| record.position > last);
    pushes.extend(again.map(|record| (record.position, record.time, Some(record.digest), record.is_restored)));

    let level = evaluator.usage.level;
    let is_write_once = evaluator.is_write_once(tag);
    let mut earlier = BTreeSet::new();
    let mut lives = Vec::new();
    for (number, &(position, pushed, digest, is_restored)) in pushes.iter().enumerate() {
        let Some(digest) = digest else { continue };
        let was_here = !earlier.insert(digest) && position <= last;
        let is_restored = is_restored || was_here;
        let is_attachment = is_attachment(tag, &digest, level);
        let copied = current.as_ref().filter(|record| record.position == position && record.copied.is_some());
        let order = copied.map_or(PushOrder::Pushed(pushed), |record| record.order(level));
        let push = TagPush { tag: tag.clone(), digest, position, order, is_restored, is_attachment };

        if evaluator.rules.kept_by_name(&push).is_none() {
            let until = pushes.get(number + 1).map(|(_, time, ..)| *time);
            lives.push(TagLife { push, pushed, until, is_write_once, usage: Usage::default() });
        }
    }
    Ok(lives)
}

/// Replays the part after the tag `last`. With `is_whole`, the answer is `None` if another part would follow.
fn replay_part(
    records: &dyn Records,
    query: &ReplayRetention,
    last: Option<&Tag>,
    is_whole: bool,
) -> Result<Option<ReplayedPart>, RecordsError> {
    let name = &query.repository;
    let all = policies::of_repository(records, name)?;
    let evaluator = Evaluator::new(records, (&all, Some(&query.proposed)), name, query.now)?;
    let needs_other_parts = !is_whole && Ranking::new(&evaluator.rules).is_needed();

    let mut lives = Vec::new();
    let mut own_changes = 0;
    let mut all_changes = 0;
    let mut last_own: Option<Tag> = None;
    let mut has_more = false;
    visit_histories(records, name, last.filter(|_| !needs_other_parts), |tag, history| {
        let is_after_last = last.is_none_or(|last| tag > *last);
        let is_own = is_after_last && own_changes < CHANGES_PER_PART;
        has_more |= is_after_last && !is_own;
        all_changes += history.len();
        if all_changes > MAX_REPLAYED_CHANGES || (has_more && !needs_other_parts) {
            return Ok(ControlFlow::Break(()));
        }

        for mut life in lives_of(records, &evaluator, (name, &tag), &history)? {
            if is_own {
                life.usage = evaluator.usage.read(records, name, &life.push.digest, Some(&tag))?;
            }
            lives.push(life);
        }
        if is_own {
            own_changes += history.len();
            last_own = Some(tag);
        }
        Ok(ControlFlow::Continue(()))
    })?;

    if all_changes > MAX_REPLAYED_CHANGES || (has_more && is_whole) {
        return Ok(None);
    }
    let mut gone = replay(&evaluator.rules, &lives, query.since, query.now);
    gone.retain(|replayed| last < Some(&replayed.tag) && Some(&replayed.tag) <= last_own.as_ref());
    Ok(Some(ReplayedPart { gone, next: last_own.filter(|_| has_more) }))
}

impl Query for ReplayRetention {
    type Answer = Option<Vec<Replayed>>;
    const NAME: &'static str = "replay_retention";
    const IS_SCAN: bool = true;
    const IS_LONG: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        Ok(replay_part(records, self, None, true)?.map(|part| part.gone))
    }
}

impl Query for ReplayRetentionPart {
    type Answer = Option<ReplayedPart>;
    const NAME: &'static str = "replay_retention_part";
    const IS_SCAN: bool = true;
    const IS_LONG: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        replay_part(records, &self.replay, self.last.as_ref(), false)
    }
}
