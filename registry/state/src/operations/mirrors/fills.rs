//! Fills: downloads of blobs into a mirror. One process holds the lease of a cache fill and records its segments. When the lease expires,
//! another process can take it and continue. From then on the commands of the first one are refused.
//!
//! The public repositories of a mirror share a fill, and a blob that one of them has. Everyone can put any digest into a manifest at the
//! upstream, so no other repository is a source: the bytes must come from the upstream then.

use crate::command_error::CommandError;
use crate::entry::Entry;
use crate::features::mirrors::{definitions, pins};
use crate::features::{objects, quotas};
use crate::operations::mirrors::eviction;
use crate::records::mirrors::fills::{self, CacheFillRecord, FILL_KEY};
use crate::records::mirrors::keys::mirror_of;
use crate::records::mirrors::{fetched, restrictions, usage};
use crate::records::objects::ObjectOwner;
use crate::records::queue::{self, Item};
use crate::records::{blobs, links, listing};
use crate::tables::{Records, RecordsError, Table, Transaction, keys, load, scan_prefix};
use crate::{features, operations};
use roadstead_protocol::command::{Outcome, Refusal, UploadId};
use roadstead_protocol::feature_level::RELEASE_0_3_LEVEL;
use roadstead_protocol::lease::Standing;
use roadstead_protocol::mirror::{
    CacheFill, CacheFillLease, CacheFillState, ClaimFill, FinishFill, GetCacheFill, RecordFill,
};
use roadstead_types::digest::Digest;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::segment::Segment;
use roadstead_types::time::Time;

/// How long the segments of a cache fill wait for another holder.
const ABANDONED_FILL_MS: u64 = 3_600_000;
/// The repositories that are examined for a blob to share.
const MAX_EXAMINED_SOURCES: usize = 64;

/// A blob that a fetched manifest lists.
struct Listed {
    /// The key of its fill.
    key: Vec<u8>,
    size: u64,
    is_restricted: bool,
}

fn listed(records: &dyn Records, name: &RepositoryName, digest: &Digest) -> Result<Option<Listed>, RecordsError> {
    let Some(size) = fetched::listed_size(records, name, digest)?.filter(|size| *size > 0) else { return Ok(None) };
    let is_restricted = restrictions::get(records, name)?.is_some();
    let scope = if is_restricted { name.as_str() } else { mirror_of(name) };
    // With the size, so that a manifest with a wrong one does not disturb the others.
    let key = [&[FILL_KEY], keys::digest(digest).as_slice(), &size.to_be_bytes(), scope.as_bytes()].concat();
    Ok(Some(Listed { key, size, is_restricted }))
}

pub fn state(records: &dyn Records, query: &GetCacheFill) -> Result<CacheFillState, RecordsError> {
    let GetCacheFill { repository, digest, known } = query;
    if let Some(link) = links::get(records, repository, digest)?
        && let Some(blob) = blobs::get(records, digest)?.filter(|blob| !blob.damaged)
    {
        return Ok(CacheFillState::Stored {
            size: blob.size,
            segments: blob.segments,
            fill: link.fill.unwrap_or_default(),
        });
    }

    let Some(Listed { key, size, is_restricted }) = listed(records, repository, digest)? else {
        return Ok(CacheFillState::Unlisted);
    };

    let view = |CacheFillRecord { id, holder, until, hash, .. }| {
        let from = known.filter(|(known, _)| *known == id).map_or(0, |(_, offset)| offset);
        Ok(CacheFill { id, holder, until, hash, segments: fills::segments(records, id, from)? })
    };
    Ok(CacheFillState::Missing { size, is_restricted, fill: load(records, Table::Fills, &key)?.map(view).transpose()? })
}

/// The fill by which a public repository of the same mirror has got the blob.
fn shared_fill(records: &dyn Records, name: &RepositoryName, digest: &Digest) -> Result<Option<u64>, RecordsError> {
    let by_digest = keys::digest(digest);
    let prefix = [by_digest.as_slice(), mirror_of(name).as_bytes(), b"/"].concat();
    for (key, _) in scan_prefix(records, Table::LinksByDigest, &prefix, MAX_EXAMINED_SOURCES)? {
        let source: RepositoryName = listing::parse_key_text(Table::LinksByDigest, &key[by_digest.len()..])?;
        if restrictions::get(records, &source)?.is_none()
            && let Some(fill) = links::get(records, &source, digest)?.and_then(|link| link.fill)
        {
            return Ok(Some(fill));
        }
    }
    Ok(None)
}

pub fn claim(transaction: &mut Transaction<'_>, entry: &Entry<'_>, claim: &ClaimFill) -> Result<Outcome, CommandError> {
    let CacheFillLease { repository: name, digest, holder } = &claim.lease;
    let defined = definitions::fetching(transaction, name)??;

    let intact = blobs::get(transaction, digest)?.filter(|blob| !blob.damaged);
    let is_linked = links::get(transaction, name, digest)?.is_some();
    let wanted = listed(transaction, name, digest)?.filter(|_| !is_linked || intact.is_none());
    let Some(Listed { key, size, .. }) = wanted else { return Ok(Outcome::Done) };

    if !is_linked && quotas::refusal_of_blob(transaction, name, digest, size)?.is_some() {
        return Ok(Outcome::NoSpace);
    }

    if let Some(blob) = intact
        && let Some(fill) = shared_fill(transaction, name, digest)?
    {
        operations::links::add_fetched(transaction, entry, name, digest, blob.size, fill)?;
        return Ok(Outcome::Done);
    }

    let until = entry.time.after(claim.duration);
    if let Some(fill) = load::<CacheFillRecord>(transaction, Table::Fills, &key)? {
        if Standing::of(*holder, Some(&fill), entry.time).is_free() {
            transaction.save(Table::Fills, &key, &CacheFillRecord { holder: *holder, until, ..fill });
        }
        return Ok(Outcome::Done);
    }

    // A damaged blob counts already.
    if !is_linked && !eviction::make_room(transaction, entry, &defined, size)? {
        return Ok(Outcome::NoSpace);
    }

    if listed(transaction, name, digest)?.is_some() {
        usage::update(transaction, &defined.name, |usage| {
            usage.reserved_bytes = usage.reserved_bytes.saturating_add(size);
        })?;
        let due = until.after(ABANDONED_FILL_MS);
        let fill =
            CacheFillRecord { id: entry.position, mirror: defined.name, size, holder: *holder, until, hash: None, due };
        transaction.save(Table::Fills, &key, &fill);
        queue::push(transaction, due, &Item::CacheFill { key: key.into() });
    }
    Ok(Outcome::Done)
}

/// The fill whose lease the sender of a command holds, with its key. An expired lease counts until another process takes it.
fn held(
    records: &dyn Records,
    lease: &CacheFillLease,
    now: Time,
) -> Result<Option<(Vec<u8>, CacheFillRecord)>, RecordsError> {
    let Some(Listed { key, .. }) = listed(records, &lease.repository, &lease.digest)? else { return Ok(None) };
    let fill = load::<CacheFillRecord>(records, Table::Fills, &key)?;
    let standing = Standing::of(lease.holder, fill.as_ref(), now);
    Ok(fill.filter(|_| standing.is_last_holder()).map(|fill| (key, fill)))
}

pub fn record(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    record: &RecordFill,
) -> Result<Outcome, CommandError> {
    let (key, mut fill) = held(transaction, &record.lease, entry.time)?.ok_or(Refusal::Outdated)?;
    if let Some((segment, hash)) = &record.segment {
        let offset = fill.offset();
        // The last segment comes with the verified digest.
        if offset.checked_add(segment.length) != Some(hash.length) || segment.length == 0 || hash.length >= fill.size {
            return Err(Refusal::OffsetMismatch { offset }.into());
        }

        objects::check_new(transaction, segment)?;
        transaction.save(Table::Fills, &fills::segment_key(fill.id, offset), segment);
        let owner = UploadId(format!("fill-{}", fill.id));
        objects::set_owner(transaction, std::slice::from_ref(segment), ObjectOwner::Upload(&owner))?;
        fill.hash = Some(hash.clone());
    }

    fill.until = entry.time.after(record.duration);
    transaction.save(Table::Fills, &key, &fill);
    Ok(Outcome::Upload { offset: fill.offset() })
}

/// Removes a fill, and returns its segments.
fn take(transaction: &mut Transaction<'_>, key: &[u8], fill: &CacheFillRecord) -> Result<Vec<Segment>, RecordsError> {
    let all = fills::segments(transaction, fill.id, 0)?;
    let mut offset = 0;
    for segment in &all {
        transaction.remove(Table::Fills, &fills::segment_key(fill.id, offset));
        offset += segment.length;
    }
    transaction.remove(Table::Fills, key);
    queue::remove(transaction, fill.due, &Item::CacheFill { key: key.to_vec().into() });
    usage::update(transaction, &fill.mirror, |usage| {
        usage.reserved_bytes = usage.reserved_bytes.saturating_sub(fill.size);
    })?;
    Ok(all)
}

pub fn discard(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    key: &[u8],
    fill: &CacheFillRecord,
) -> Result<(), RecordsError> {
    let segments = take(transaction, key, fill)?;
    objects::condemn_as(transaction, entry, &segments, true)
}

pub fn finish(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    FinishFill { lease, segment }: &FinishFill,
) -> Result<Outcome, CommandError> {
    let (key, fill) = held(transaction, lease, entry.time)?.ok_or(Refusal::Outdated)?;
    if fill.offset().checked_add(segment.length) != Some(fill.size) {
        return Err(Refusal::OffsetMismatch { offset: fill.offset() }.into());
    }
    objects::check_new(transaction, segment)?;

    let mut segments = take(transaction, &key, &fill)?;
    segments.push(segment.clone());
    let blob = blobs::Blob { size: fill.size, segments, damaged: false, is_mirrored: true };
    let known = features::blobs::store(transaction, entry, &lease.digest, blob)?;
    operations::links::add_fetched(transaction, entry, &lease.repository, &lease.digest, fill.size, fill.id)?;

    if entry.level >= RELEASE_0_3_LEVEL && definitions::fetching(transaction, &lease.repository)?.is_err() {
        pins::pin_blob(transaction, &lease.digest)?;
    }
    Ok(Outcome::Blob { known })
}

pub fn release(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    lease: &CacheFillLease,
    is_discarded: bool,
) -> Result<Outcome, CommandError> {
    let (key, fill) = held(transaction, lease, entry.time)?.ok_or(Refusal::Outdated)?;
    if is_discarded || fill.offset() == 0 {
        discard(transaction, entry, &key, &fill)?;
    } else {
        transaction.save(Table::Fills, &key, &CacheFillRecord { holder: 0, until: entry.time, ..fill });
    }
    Ok(Outcome::Done)
}

/// Discards a fill that has had no holder for long.
pub fn expire(transaction: &mut Transaction<'_>, entry: &Entry<'_>, key: &[u8]) -> Result<(), RecordsError> {
    let Some(fill) = load::<CacheFillRecord>(transaction, Table::Fills, key)? else { return Ok(()) };
    let due = fill.until.after(ABANDONED_FILL_MS);
    if due <= entry.time {
        return discard(transaction, entry, key, &fill);
    }
    transaction.save(Table::Fills, key, &CacheFillRecord { due, ..fill });
    queue::push(transaction, due, &Item::CacheFill { key: key.to_vec().into() });
    Ok(())
}
