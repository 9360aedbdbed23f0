//! Passes each command about mirrors to its feature or operation.

use crate::command_error::CommandError;
use crate::entry::Entry;
use crate::features::mirrors::{copies, definitions, eviction_order, restrictions, usage};
use crate::operations::mirrors::{eviction, fetched, fills};
use crate::tables::Transaction;
use roadstead_protocol::command::Outcome;
use roadstead_protocol::mirror::MirrorCommand;

pub(super) fn apply(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    command: &MirrorCommand,
) -> Result<Outcome, CommandError> {
    match command {
        MirrorCommand::PutManifest(fetched) => fetched::put(transaction, entry, fetched),
        MirrorCommand::CheckTag(check) => fetched::check_tag(transaction, entry, check),
        MirrorCommand::RecordUse { repository, digest } => {
            eviction_order::record_use(transaction, entry, repository, digest)
        }
        MirrorCommand::RecordAttachments { repository, digest } => {
            copies::record_attachments(transaction, entry, repository, digest)
        }
        MirrorCommand::LiftRestriction { repository, digest } => restrictions::lift(transaction, repository, digest),
        MirrorCommand::ClaimFill(claim) => fills::claim(transaction, entry, claim),
        MirrorCommand::RecordFill(record) => fills::record(transaction, entry, record),
        MirrorCommand::FinishFill(finish) => fills::finish(transaction, entry, finish),
        MirrorCommand::ReleaseFill { lease, discard } => fills::release(transaction, entry, lease, *discard),
        MirrorCommand::Evict { mirror } => eviction::evict(transaction, entry, mirror),
        MirrorCommand::AddTraffic { mirror, traffic } => {
            usage::count(transaction, mirror, |usage| usage.traffic.add(traffic))
        }
        MirrorCommand::AddSavings { mirror, savings } => {
            usage::count(transaction, mirror, |usage| usage.savings.add(*savings))
        }
        MirrorCommand::SetLimit { mirror, url, limit } => definitions::set_limit(transaction, mirror, url, *limit),
    }
}
