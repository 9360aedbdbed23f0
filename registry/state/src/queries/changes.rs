//! Queries about changes: events, the tags of a repository at a moment in the past, and deleted manifests.

use std::ops::ControlFlow;

use bytes::Bytes;

use crate::apply::authorization;
use crate::features::access::guard::{self, ResolvedCaller};
use crate::queries::query::Query;
use crate::records::events::{self, Change};
use crate::records::listing::{self, MAX_SCANNED_RECORDS};
use crate::records::settings::{self, ClockRecord};
use crate::records::{deleted, repositories, tag_history};
use crate::tables::{Records, RecordsError, Table, decode, keys, scan_prefix, try_scan};
use roadstead_protocol::access::messages::AuthorizedAnswer;
use roadstead_protocol::access::pattern::matches_any;
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::changes::{
    self, CheckUndo, DeletedManifest, Event, EventChange, EventCursor, EventOrder, EventPage, GetEventRange,
    GetLatestEvent, ListDeleted, ListEvents, ListTagsAt, TagAt, TagsAt,
};
use roadstead_protocol::command::Command;
use roadstead_protocol::query::{Lookup, Page};
use roadstead_types::repository_name::RepositoryName;

/// Where the table of events begins and which epoch it is in.
struct EventLog {
    epoch: u64,
    clock: ClockRecord,
}

impl EventLog {
    fn open(records: &dyn Records) -> Result<Self, RecordsError> {
        Ok(Self { epoch: settings::epoch(records)?, clock: settings::clock(records)? })
    }

    /// The number of an entry's first event that is still stored.
    fn first_number(&self, position: u64) -> u32 {
        if position == self.clock.events_since { self.clock.events_removed } else { 0 }
    }

    /// The cursor before all stored events.
    fn oldest(&self) -> EventCursor {
        let number = self.clock.events_removed.saturating_sub(1);
        EventCursor { epoch: self.epoch, position: self.clock.events_since, number }
    }

    /// The cursor of the latest event. Without events, the one from which later events can be followed.
    fn latest(&self, records: &dyn Records) -> Result<EventCursor, RecordsError> {
        let Some(position) = events::latest_position(records, None)? else { return Ok(self.oldest()) };
        let stored = scan_prefix(records, Table::Events, &keys::position(position), usize::MAX)?.len();
        let number = self.first_number(position) + u32::try_from(stored - 1).unwrap_or(u32::MAX);
        Ok(EventCursor { epoch: self.epoch, position, number })
    }

    /// Whether the cursor is from another epoch, or events that should follow it were removed.
    fn is_unknown(&self, cursor: EventCursor, order: EventOrder) -> bool {
        let first = self.clock.events_since;
        let removed = self.clock.events_removed;
        let has_lost =
            cursor.position < first || (cursor.position == first && cursor.number.saturating_add(1) < removed);
        cursor.epoch != self.epoch || (has_lost && matches!(order, EventOrder::After(_)))
    }
}

/// Selects the events that a caller can see and has asked for.
struct EventFilter<'q> {
    query: &'q ListEvents,
    caller: Option<ResolvedCaller>,
    /// The last repository with its result, since the events of an entry are usually in one.
    last: Option<(RepositoryName, bool)>,
}

impl EventFilter<'_> {
    fn is_wanted(&mut self, events::Event { repository, change, cause, .. }: &events::Event) -> bool {
        let has_other_cause = self.query.cause.is_some() && self.query.cause != *cause;
        if has_other_cause || (matches!(change, Change::Security(_)) && !self.query.with_security) {
            return false;
        }
        if let Some((last, is_wanted)) = &self.last
            && last == repository
        {
            return *is_wanted;
        }

        let patterns = &self.query.repositories;
        let is_wanted = (patterns.is_empty() || matches_any(patterns, repository.as_str()))
            && self.caller.as_ref().is_none_or(|caller| caller.check(Verb::Pull, repository).is_ok());
        self.last = Some((repository.clone(), is_wanted));
        is_wanted
    }

    /// Whether the stored form of an event shows that it is of another repository or cause. Each webhook reads every event, so those are
    /// not decoded.
    fn excludes(&self, key: &[u8], value: &[u8]) -> bool {
        let ListEvents { repositories: patterns, cause, .. } = self.query;
        let lacks = |text: &str| !text.is_empty() && !value.windows(text.len()).any(|part| part == text.as_bytes());
        cause.as_deref().is_some_and(lacks)
            || (!patterns.is_empty() && events::repository_of(key).is_some_and(|name| !matches_any(patterns, name)))
    }

    /// Only authenticated callers see the names of accounts.
    fn hides_names(&self) -> bool {
        self.query.caller.as_ref().is_some_and(|caller| caller.subject.is_none())
    }

    /// Of those, only callers who can push to a repository see the names of its workloads.
    fn hides_workloads(&self, repository: &RepositoryName) -> bool {
        self.hides_names() || self.caller.as_ref().is_some_and(|caller| caller.check(Verb::Push, repository).is_err())
    }

    fn view(&self, cursor: EventCursor, event: events::Event) -> Event {
        let before = event.before;
        let change = match event.change {
            Change::ManifestPushed { digest } => EventChange::ManifestPushed { digest },
            Change::ManifestDeleted { digest } => EventChange::ManifestDeleted { digest },
            Change::TagSet { tag, digest } => EventChange::TagSet { tag, digest, before },
            Change::TagDeleted { tag } => EventChange::TagDeleted { tag, before },
            Change::Security(mut security) => {
                if self.hides_workloads(&event.repository) {
                    security.workloads.clear();
                }
                EventChange::Security(security)
            }
        };

        let who = event.who.filter(|_| !self.hides_names());
        Event { cursor, time: event.time, who, repository: event.repository, change, cause: event.cause }
    }
}

/// Lists events in ascending order, after `after`.
fn list_after(
    records: &dyn Records,
    log: &EventLog,
    filter: &mut EventFilter<'_>,
    after: EventCursor,
) -> Result<EventPage, RecordsError> {
    let mut items = Vec::new();
    let mut seen = after;
    let mut more = false;
    let mut scanned = 0;
    let mut at = None;

    try_scan(records, Table::Events, (&keys::position(after.position), &[]), false, |key, value| {
        let position = events::position_of(key);
        let number = match at {
            Some((last, number)) if last == position => number + 1,
            _ => log.first_number(position),
        };
        at = Some((position, number));
        let cursor = EventCursor { epoch: log.epoch, position, number };

        if cursor <= after {
            return Ok(ControlFlow::Continue(()));
        }
        if items.len() == filter.query.limit || scanned == MAX_SCANNED_RECORDS {
            more = true;
            return Ok(ControlFlow::Break(()));
        }

        scanned += 1;
        if !filter.excludes(key, value) {
            let event = decode(Table::Events, value)?;
            if filter.is_wanted(&event) {
                items.push(filter.view(cursor, event));
            }
        }
        seen = cursor;
        Ok(ControlFlow::Continue(()))
    })?;

    Ok(EventPage::Events { items, next: Some(seen), more })
}

/// Lists events in descending order, before `before`.
fn list_before(
    records: &dyn Records,
    log: &EventLog,
    filter: &mut EventFilter<'_>,
    before: Option<EventCursor>,
) -> Result<EventPage, RecordsError> {
    let mut items = Vec::new();
    let mut scanned = 0;
    let mut seen = before;

    // Takes the events of one entry, the last first. Their numbers are known only when all of them were read.
    let mut take = |position: u64, of_entry: Vec<(Vec<u8>, Bytes)>| -> Result<ControlFlow<()>, RecordsError> {
        let first = log.first_number(position);
        let numbers = first..first + u32::try_from(of_entry.len()).unwrap_or_default();
        for ((key, value), number) in of_entry.into_iter().zip(numbers.rev()) {
            let cursor = EventCursor { epoch: log.epoch, position, number };
            if before.is_some_and(|before| cursor >= before) {
                continue;
            }
            if items.len() == filter.query.limit || scanned == MAX_SCANNED_RECORDS {
                return Ok(ControlFlow::Break(()));
            }

            scanned += 1;
            seen = Some(cursor);
            if !filter.excludes(&key, &value) {
                let event = decode(Table::Events, &value)?;
                if filter.is_wanted(&event) {
                    items.push(filter.view(cursor, event));
                }
            }
        }
        Ok(ControlFlow::Continue(()))
    };

    let end = before.and_then(|before| before.position.checked_add(1)).map(keys::position);
    let mut position = 0;
    let mut of_entry = Vec::new();
    let mut flow = ControlFlow::Continue(());
    try_scan(records, Table::Events, (&[], end.as_ref().map_or(&[][..], |end| end)), true, |key, value| {
        if events::position_of(key) != position {
            flow = take(position, std::mem::take(&mut of_entry))?;
            position = events::position_of(key);
        }
        of_entry.push((key.to_vec(), value.clone()));
        Ok(flow)
    })?;

    let more = flow.is_break() || take(position, of_entry)?.is_break();
    Ok(EventPage::Events { items, next: seen.filter(|_| more), more })
}

impl Query for ListEvents {
    type Answer = AuthorizedAnswer<EventPage>;
    const NAME: &'static str = "list_events";
    const IS_SCAN: bool = true;

    /// A node whose state is stale knows fewer events, never others.
    fn accepts_stale(&self) -> bool {
        matches!(self.order, EventOrder::After(_))
    }

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let caller = match guard::resolve_optional(records, self.caller.as_ref())? {
            Ok(caller) => caller,
            Err(denial) => return Ok(Err(denial)),
        };

        let log = EventLog::open(records)?;
        let mut filter = EventFilter { query: self, caller, last: None };
        match self.order {
            EventOrder::After(cursor) | EventOrder::Before(Some(cursor)) if log.is_unknown(cursor, self.order) => {
                Ok(Ok(EventPage::Gone { oldest: log.oldest(), latest: log.latest(records)? }))
            }
            EventOrder::After(after) => list_after(records, &log, &mut filter, after).map(Ok),
            EventOrder::Before(before) => list_before(records, &log, &mut filter, before).map(Ok),
        }
    }
}

impl Query for GetLatestEvent {
    type Answer = EventCursor;
    const NAME: &'static str = "get_latest_event";

    fn accepts_stale(&self) -> bool {
        true
    }

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        EventLog::open(records)?.latest(records)
    }
}

impl Query for GetEventRange {
    type Answer = (EventCursor, EventCursor);
    const NAME: &'static str = "get_event_range";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let log = EventLog::open(records)?;
        Ok((log.oldest(), log.latest(records)?))
    }
}

impl Query for ListTagsAt {
    type Answer = Lookup<TagsAt>;
    const NAME: &'static str = "list_tags_at";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        tags_at(records, self)
    }
}

impl Query for ListDeleted {
    type Answer = Page<DeletedManifest>;
    const NAME: &'static str = "list_deleted";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let last = self.last.as_ref().map(keys::digest);
        let prefix = keys::repository(&self.repository);
        listing::list_page(records, Table::DeletedManifests, &prefix, last.as_deref(), self.limit, deleted_view)
    }
}

/// Lists the tags of a repository as they were at a moment.
fn tags_at(records: &dyn Records, list: &ListTagsAt) -> Result<Lookup<TagsAt>, RecordsError> {
    let name = &list.repository;
    let prefix = keys::repository(name);
    // No tag contains a byte of this value, so this key is after the history of the tag and before that of the next one.
    let after = |tag: &str| [prefix.as_slice(), tag.as_bytes(), &[1]].concat();
    let mut from = list.last.as_deref().map_or_else(|| prefix.clone(), after);

    let mut page = TagsAt::default();
    let mut examined = None;
    for count in 0.. {
        let Some(tag) = tag_history::next_tag(records, &prefix, &from)? else { break };
        if page.items.len() == list.limit || count == MAX_SCANNED_RECORDS {
            page.next = examined;
            return Ok(Lookup::Here(page));
        }

        from = after(tag.as_str());
        examined = Some(tag.as_str().to_owned());
        if let Some(digest) = tag_history::at(records, name, &tag, list.at)? {
            page.items.push(TagAt { tag, digest });
        }
    }

    let is_known = examined.is_some() || list.last.is_some() || repositories::exists(records, name)?;
    Ok(if is_known { Lookup::Here(page) } else { Lookup::NoRepository })
}

/// Refuses an undo that the caller may not do, before it is submitted.
impl Query for CheckUndo {
    type Answer = AuthorizedAnswer<()>;
    const NAME: &'static str = "check_undo";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        Ok(authorization::authorize_command(records, &self.caller, &Command::Undo(self.undo.clone()))?.map(drop))
    }
}

/// Reads a record for a list. `key` is the part after the repository.
fn deleted_view(key: &[u8], value: &[u8]) -> Result<changes::DeletedManifest, RecordsError> {
    let digest = listing::parse_key_digest(Table::DeletedManifests, key)?;
    let deleted::DeletedManifest { manifest, position, time, who, until, .. } = decode(Table::DeletedManifests, value)?;
    let media_type = manifest.media_type;
    let size = manifest.size;
    Ok(changes::DeletedManifest { digest, media_type, size, position, time, who, until })
}
