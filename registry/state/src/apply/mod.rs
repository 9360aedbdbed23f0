//! Applies one log entry: recognizes a repeated request, runs its command, and rolls back if the command is refused.

pub mod access;
pub mod authorization;
mod cluster;
mod expiry;
mod following;
mod mirrors;
mod resources;

use crate::command_error::{CommandError, catch_refusal};
use crate::entry::Entry;
use crate::features::deduplication::{self, RequestStatus};
use crate::features::{audit, backups, blobs, events, gates, image_ranks, objects, pulls, pushes, scans, write_once};
use crate::operations::{
    images, links, manifests, promotion, replications, selection, tag_moves, tags, undo, uploads, uses,
};
use crate::records::settings;
use crate::tables::{RecordsError, Transaction};
use crate::{migrate, operations};
use roadstead_protocol::command::{Command, Outcome, Proposal, Refusal, Reply};
use roadstead_types::repository_name::RepositoryName;

/// Applies one entry at log position `position`.
///
/// # Errors
/// Only when a record cannot be read or decoded; the node must stop then. An invalid command is not an error: its changes are
/// rolled back, and its [`Reply`] is a refusal.
pub fn apply(transaction: &mut Transaction<'_>, position: u64, proposal: &Proposal) -> Result<Reply, RecordsError> {
    transaction.begin_entry(position);
    let mut clock = settings::clock(transaction)?;
    clock.time = clock.time.max(proposal.time);
    match deduplication::look_up(transaction, &clock, proposal.request)? {
        RequestStatus::Before(reply) => return Ok(reply),
        RequestStatus::TooOld => return Ok(Err(Refusal::RequestTooOld)),
        RequestStatus::New => {}
    }
    settings::save_clock(transaction, &clock);
    transaction.savepoint();

    let gc = settings::gc(transaction)?;
    let level = settings::level(transaction)?;
    let entry = Entry { who: proposal.who.as_deref(), ..Entry::new(position, clock.time, &gc, level) };
    let mut reply = catch_refusal(dispatch(transaction, &entry, &proposal.command))?;
    if let Some(refusal) = transaction.take_refusal() {
        reply = reply.and(Err(refusal));
    }
    if reply.is_err() {
        transaction.rollback();
    }
    image_ranks::follow_changes(transaction, &entry)?;
    audit::record_command(transaction, &entry, &proposal.command, &reply)?;

    let mut clock = settings::clock(transaction)?;
    deduplication::store_reply(transaction, &mut clock, proposal.request, &reply)?;
    events::trim(transaction, &mut clock, &gc)?;
    settings::save_clock(transaction, &clock);
    transaction.savepoint();
    Ok(reply)
}

fn dispatch(transaction: &mut Transaction<'_>, entry: &Entry<'_>, command: &Command) -> Result<Outcome, CommandError> {
    let now = entry.time;
    if let Command::Bootstrap(bootstrap) = command {
        return cluster::bootstrap(transaction, entry, bootstrap);
    }

    if !settings::is_bootstrapped(transaction)? {
        return Err(Refusal::NotBootstrapped.into());
    }
    let needed = command.traits().level;
    if needed > entry.level {
        return Err(Refusal::LevelNotInForce { needed, in_force: entry.level }.into());
    }

    if let Some(repository) = pushed_repository(command)
        && let Some(refusal) = pushes::refusal(transaction, entry, repository)?
    {
        return Err(refusal.into());
    }

    let entry = &Entry { keeps_write_once: write_once::binds(entry.level, command), ..*entry };
    match command {
        Command::Bootstrap(bootstrap) => cluster::bootstrap(transaction, entry, bootstrap),
        Command::SetGcSettings(gc) => cluster::set_gc_settings(transaction, now, gc),
        Command::RecordUpload(record) => uploads::record(transaction, now, record),
        Command::JoinSegments(join) => uploads::join(transaction, entry, join),
        Command::CancelUpload(cancel) => uploads::cancel(transaction, entry, cancel),
        Command::CommitBlob(commit) => operations::blobs::commit(transaction, entry, commit),
        Command::MountBlob(mount) => operations::blobs::mount(transaction, entry, mount),
        Command::RenewLink(name) => links::renew(transaction, entry, name),
        Command::DeleteBlob(name) => links::delete(transaction, entry, name),
        Command::PutManifest(put) => manifests::put(transaction, entry, put),
        Command::DeleteTag(delete) => tags::delete(transaction, entry, delete),
        Command::DeleteManifest(delete) => manifests::delete(transaction, entry, delete),
        Command::Expire(expire) => expiry::expire(transaction, entry, expire),
        Command::CloseDay(close) => objects::close_day(transaction, close),
        Command::ForgetObjects(forget) => objects::forget(transaction, forget),
        Command::MarkDamaged(mark) => blobs::mark_damaged(transaction, mark),
        Command::MarkIntact(mark) => blobs::mark_intact(transaction, mark),
        Command::ReplaceSegments(replace) => blobs::replace(transaction, entry, replace),
        Command::PinBackup(pin) => backups::pin(transaction, entry, pin),
        Command::ForgetBackup(forget) => backups::remove(transaction, forget),
        Command::RaiseLevel(raise) => migrate::raise_level(transaction, entry, raise),
        Command::Access(change) => access::change(transaction, entry, change),
        Command::OnBehalf(on_behalf) => {
            match authorization::authorize_command(transaction, &on_behalf.caller, &on_behalf.command)? {
                Ok(command) => dispatch(transaction, &Entry { caller: Some(&on_behalf.caller), ..*entry }, &command),
                Err(denial) => Err(Refusal::Forbidden { denial }.into()),
            }
        }
        Command::MoveTags(moves) => tag_moves::apply(transaction, entry, moves),
        Command::MountManifest(mount) => images::mount(transaction, entry, mount),
        Command::Promote(promote) => promotion::apply(transaction, entry, promote),
        Command::DeleteImages(delete) => images::delete(transaction, entry, delete),
        Command::DeleteSelected(delete) => selection::apply(transaction, entry, delete),
        Command::Undo(undo) => undo::apply(transaction, entry, undo),
        Command::RecordPulls(pulls) => pulls::record(transaction, entry, pulls),
        Command::ReportImageUsage(report) => uses::report(transaction, entry, report),
        Command::ForgetImageUsage(forget) => uses::forget(transaction, entry, forget),
        Command::Mirror(command) => mirrors::apply(transaction, entry, command),
        Command::Worker(command) => resources::apply(transaction, entry, command),
        Command::Replication(command) => replications::commands::apply(transaction, entry, command),
        Command::FollowDefinitions(follow) => following::apply(transaction, entry, follow),
        Command::Scan(command) => scans::commands::apply(transaction, entry, command),
        Command::Gate(command) => gates::admissions::apply(transaction, entry, command),
        Command::Evaluated(evaluated) => {
            let decisions = gates::admissions::decisions(transaction, evaluated)?;
            dispatch(transaction, &Entry { decisions, ..*entry }, &evaluated.command)
        }
        #[cfg(feature = "next-level")]
        Command::UpgradeProbe(note) => Ok(cluster::upgrade_probe(transaction, note)),
    }
}

/// The repository to which a command adds content. Moves of tags and undos check each of their steps instead.
fn pushed_repository(command: &Command) -> Option<&RepositoryName> {
    match command {
        Command::RecordUpload(record) => Some(&record.repository),
        Command::JoinSegments(join) => Some(&join.repository),
        Command::CommitBlob(commit) => Some(&commit.repository),
        Command::MountBlob(mount) => Some(&mount.repository),
        Command::PutManifest(put) => Some(&put.repository),
        Command::MountManifest(mount) => Some(&mount.repository),
        Command::Bootstrap(_)
        | Command::SetGcSettings(_)
        | Command::CancelUpload(_)
        | Command::RenewLink(_)
        | Command::DeleteBlob(_)
        | Command::DeleteTag(_)
        | Command::DeleteManifest(_)
        | Command::Expire(_)
        | Command::CloseDay(_)
        | Command::ForgetObjects(_)
        | Command::MarkDamaged(_)
        | Command::MarkIntact(_)
        | Command::ReplaceSegments(_)
        | Command::PinBackup(_)
        | Command::ForgetBackup(_)
        | Command::RaiseLevel(_)
        | Command::Access(_)
        | Command::OnBehalf(_)
        | Command::MoveTags(_)
        | Command::Promote(_)
        | Command::DeleteImages(_)
        | Command::DeleteSelected(_)
        | Command::Undo(_)
        | Command::RecordPulls(_)
        | Command::ReportImageUsage(_)
        | Command::ForgetImageUsage(_)
        | Command::Mirror(_)
        | Command::Worker(_)
        | Command::Replication(_)
        | Command::FollowDefinitions(_)
        | Command::Scan(_)
        | Command::Gate(_)
        | Command::Evaluated(_) => None,
        #[cfg(feature = "next-level")]
        Command::UpgradeProbe(_) => None,
    }
}
