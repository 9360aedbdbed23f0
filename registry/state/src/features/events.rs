//! Adds events for watchers and undo. They expire after `GcSettings::events_age`, and earlier if there are many.

use crate::entry::Entry;
use crate::records::events::{self, Change, Event};
use crate::records::followed;
use crate::records::settings::ClockRecord;
use crate::tables;
use crate::tables::{ExpiredRecord, RecordsError, Table, Transaction, encode, keys};
use roadstead_protocol::command::GcSettings;
use roadstead_protocol::feature_level::{CHANGES_LEVEL, RELEASE_0_5_LEVEL};
use roadstead_protocol::gate::SecurityEvent;
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// The most events that one entry removes, unless it adds many itself: as many as a push with many tags adds.
const MAX_EXPIRED_EVENTS: usize = 128;

/// The most bytes of events from [`CHANGES_LEVEL`] on: some two million events. Beyond it, the oldest are removed early.
const MAX_EVENT_BYTES: u64 = if cfg!(test) { 60_000 } else { 512 << 20 };

pub fn add(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    repository: &RepositoryName,
    change: Change,
    before: Option<Digest>,
) {
    if entry.level >= RELEASE_0_5_LEVEL && matches!(change, Change::ManifestDeleted { .. }) {
        followed::record_deletion(transaction);
    }

    let key = events::key(entry.position, repository, &change);
    let is_counted = entry.level >= CHANGES_LEVEL;
    let event = Event {
        time: entry.time,
        who: entry.who.map(str::to_owned),
        repository: repository.clone(),
        change,
        before: before.filter(|_| is_counted),
        cause: entry.cause.map(str::to_owned),
    };

    let value = encode(&event);
    if is_counted {
        transaction.events_added += 1;
        transaction.event_bytes += (key.len() + value.len()) as u64;
    }

    transaction.put(Table::Events, &key, value);
}

/// Records that a tag points at `digest`, or that it was deleted. `before` is the manifest to which it pointed before.
pub(super) fn add_tag(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    repository: &RepositoryName,
    tag: &Tag,
    digest: Option<&Digest>,
    before: Option<&Digest>,
) {
    let tag = tag.clone();
    let change = match digest {
        Some(digest) => Change::TagSet { tag, digest: *digest },
        None => Change::TagDeleted { tag },
    };
    add(transaction, entry, repository, change, before.copied());
}

pub(super) fn add_security(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    repository: &RepositoryName,
    event: SecurityEvent,
) {
    add(transaction, entry, repository, Change::Security(Box::new(event)), None);
}

/// Removes expired events, a bounded number with each entry, so that the table shrinks as fast as it can grow.
pub fn trim(
    transaction: &mut Transaction<'_>,
    clock: &mut ClockRecord,
    policy: &GcSettings,
) -> Result<(), RecordsError> {
    clock.event_bytes += std::mem::take(&mut transaction.event_bytes);
    // Some entries add thousands, so that many are removed, too.
    let limit = MAX_EXPIRED_EVENTS.max(2 * std::mem::take(&mut transaction.events_added));

    let are_too_many = clock.event_bytes > MAX_EVENT_BYTES;
    let now = clock.time;
    let is_old = |time: Time| are_too_many || time.after(policy.events_age) < now;
    if transaction.oldest.event.is_some_and(|oldest| !is_old(oldest)) {
        return Ok(());
    }

    let from = keys::position(clock.events_since);
    let (old, oldest) =
        tables::expired_records(transaction, (Table::Events, &from), limit, now, is_old, |event: &Event| event.time)?;
    transaction.oldest.event = Some(oldest);

    for ExpiredRecord { key, bytes } in old {
        let position = events::position_of(&key);
        if clock.events_counted_since > 0 {
            clock.events_removed = if position == clock.events_since { clock.events_removed + 1 } else { 1 };
            if position > clock.events_counted_since {
                clock.event_bytes = clock.event_bytes.saturating_sub(bytes as u64);
            }
        }
        clock.events_since = position;
        transaction.remove(Table::Events, &key);
    }

    Ok(())
}
