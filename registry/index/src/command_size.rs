//! Estimates the size of a command, to limit the memory of commands that are being replicated. Pure.

use crate::large_commands::LARGE_COMMAND_BYTES;
use roadstead_protocol::access::messages::AccessChange;
use roadstead_protocol::access::policy::Policy;
use roadstead_protocol::command::{Command, PutManifest};
use roadstead_protocol::mirror::MirrorCommand;
use roadstead_protocol::upkeep::UpkeepCommand;
use roadstead_types::segment::{Segment, SegmentLocation};

/// The size of a command without its content.
const COMMAND_OVERHEAD_BYTES: usize = 512;

/// The approximate size of a command in memory and in the log, in bytes.
pub fn estimate(command: &Command) -> usize {
    COMMAND_OVERHEAD_BYTES
        + match command {
            Command::PutManifest(put) => manifest(put),
            Command::Mirror(command) => mirror(command),
            Command::Upkeep(command) => upkeep(command),
            Command::RecordUpload(record) => segment(&record.segment) + record.hash.state.len(),
            Command::CommitBlob(commit) => commit.segment.as_ref().map_or(0, segment),
            Command::ReplaceSegments(replace) => 128 * replace.old.len() + segment(&replace.new),
            Command::ForgetObjects(forget) => 128 * forget.keys.len(),
            Command::MountBlob(mount) => 128 * mount.from.len(),
            Command::MoveTags(moves) => 512 * moves.moves.len(),
            Command::Promote(promote) => LARGE_COMMAND_BYTES + 1024 * promote.moves.moves.len(),
            Command::RecordPulls(pulls) => 256 * pulls.manifests.len(),
            Command::ReportUses(report) => 1024 * report.put.len() + 256 * report.remove.len(),
            // They are short, but each may change thousands of records.
            Command::MountManifest(_) | Command::DeleteImages(_) | Command::Undo(_) | Command::ForgetUses(_) => {
                LARGE_COMMAND_BYTES
            }
            Command::Bootstrap(_)
            | Command::SetPolicy(_)
            | Command::CancelUpload(_)
            | Command::RenewLink(_)
            | Command::DeleteBlob(_)
            | Command::DeleteTag(_)
            | Command::DeleteManifest(_)
            | Command::Expire(_)
            | Command::CloseDay(_)
            | Command::MarkDamaged(_)
            | Command::PinBackup(_)
            | Command::ForgetBackup(_)
            | Command::RaiseLevel(_) => 0,
            Command::Access(change) => access(change),
            Command::OnBehalf(on_behalf) => estimate(&on_behalf.command) + COMMAND_OVERHEAD_BYTES,
            #[cfg(feature = "next-level")]
            Command::Note(note) => note.text.len(),
        }
}

fn manifest(put: &PutManifest) -> usize {
    let annotations: usize = put.annotations.iter().map(|(key, value)| key.len() + value.len()).sum();
    put.bytes.len() + annotations + 96 * (put.blobs.len() + put.foreign.len() + put.children.len() + put.tags.len())
}

fn mirror(command: &MirrorCommand) -> usize {
    match command {
        MirrorCommand::PutManifest(fetched) => manifest(&fetched.manifest),
        MirrorCommand::RecordFill(record) => {
            record.segment.as_ref().map_or(0, |(recorded, hash)| segment(recorded) + hash.state.len())
        }
        MirrorCommand::FinishFill(finish) => segment(&finish.segment),
        MirrorCommand::CheckTag(_)
        | MirrorCommand::RecordUse { .. }
        | MirrorCommand::RecordAttachments { .. }
        | MirrorCommand::LiftRestriction { .. }
        | MirrorCommand::ClaimFill(_)
        | MirrorCommand::ReleaseFill { .. }
        | MirrorCommand::Evict { .. }
        | MirrorCommand::AddTraffic { .. }
        | MirrorCommand::SetLimit { .. } => 0,
    }
}

fn upkeep(command: &UpkeepCommand) -> usize {
    match command {
        // It may delete hundreds of images.
        UpkeepCommand::ApplyRetention(_) => LARGE_COMMAND_BYTES,
        UpkeepCommand::RecordDeliveries(record) => {
            1024 * record.failed.len() + 256 * (record.resent.len() + record.state.progress.waiting.len())
        }
        UpkeepCommand::SetBrake { .. }
        | UpkeepCommand::ResumeUses
        | UpkeepCommand::RecordUseGap { .. }
        | UpkeepCommand::AddCacheTraffic(_) => 0,
    }
}

fn access(change: &AccessChange) -> usize {
    let grants = |grants: Option<&Vec<_>>| 512 * grants.map_or(0, Vec::len);
    match change {
        AccessChange::PutAccount(put) => {
            grants(put.grants.as_ref())
                + 64 * put.groups.as_ref().map_or(0, std::collections::BTreeSet::len)
                + COMMAND_OVERHEAD_BYTES
        }
        AccessChange::PutToken(put) => grants(put.limits.as_ref()) + COMMAND_OVERHEAD_BYTES,
        AccessChange::ChangeGroup { add, remove, .. } => 64 * (add.len() + remove.len()),
        AccessChange::NoteUse { tokens } => 64 * tokens.len(),
        AccessChange::PutIssuer { issuer, .. } => issuer.bytes(),
        AccessChange::PutSession(put) => {
            put.refresh.as_ref().map_or(0, bytes::Bytes::len) + 64 * put.identity.groups.len() + COMMAND_OVERHEAD_BYTES
        }
        AccessChange::PutPolicy { policy, .. } => policy_bytes(policy),
        AccessChange::EditPolicy(edit) => edit.before.iter().chain(&edit.after).map(policy_bytes).sum(),
        AccessChange::PutMirror { mirror, .. } => {
            let certificates: usize = mirror.from.iter().filter_map(|source| source.ca.as_ref()).map(String::len).sum();
            certificates + 128 * (mirror.from.len() + mirror.repositories.len() + mirror.tags.len())
        }
        AccessChange::Upkeep(change) => crate::state::records::encode(change).len(),
        AccessChange::DeleteAccount { .. }
        | AccessChange::DeleteMirror { .. }
        | AccessChange::SetPassword { .. }
        | AccessChange::DeleteToken { .. }
        | AccessChange::DeletePolicy { .. }
        | AccessChange::PutQuota { .. }
        | AccessChange::DeleteQuota { .. }
        | AccessChange::DeleteIssuer { .. }
        | AccessChange::SetManagedBy(_)
        | AccessChange::PutKey { .. }
        | AccessChange::OfferFirst { .. }
        | AccessChange::TakeFirst { .. }
        | AccessChange::RenewSession { .. }
        | AccessChange::DeleteSession { .. }
        | AccessChange::SuspendPerson { .. }
        | AccessChange::DeletePerson { .. } => 0,
    }
}

fn segment(segment: &Segment) -> usize {
    let inline = match &segment.place {
        SegmentLocation::Inline(bytes) => bytes.len(),
        SegmentLocation::Object(key) => key.0.len(),
    };
    inline + (segment.length >> 18) as usize // a checksum of four bytes for each MiB
}

fn policy_bytes(policy: &Policy) -> usize {
    policy
        .rules
        .iter()
        .map(|rule| {
            let subjects: usize = rule.subjects.iter().map(|subjects| subjects.as_str().len() + 8).sum();
            let patterns: usize = rule.repositories.iter().map(|pattern| pattern.as_str().len() + 8).sum();
            subjects + patterns + 64
        })
        .sum()
}
