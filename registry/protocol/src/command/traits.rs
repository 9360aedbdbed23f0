//! What the index must know about each command before it applies it: one row for each. Pure.
//!
//! The levels of released commands are stored data: each entry names its level, and members compare entries by their checksums. A new
//! command or field gets `DRAFT_LEVEL`.

// A catch-all would give a new command an old level, and members of an earlier release could not apply it.
#![warn(clippy::wildcard_enum_match_arm)]

use std::collections::BTreeSet;

use bytes::Bytes;

use self::Sender::{Caller, Index, Registry};
use super::{Bootstrap, Command, OnBehalf, PutManifest};
use crate::access::messages::{AccessChange, RenewalStep};
use crate::feature_level::{
    ACCESS_LEVEL, AUDIT_LEVEL, CHANGES_LEVEL, FIRST_LEVEL, ISSUERS_LEVEL, MIRRORS_LEVEL, RELEASE_0_3_LEVEL,
    RELEASE_0_4_LEVEL, RELEASE_0_5_LEVEL, RESTORE_LEVEL, RETENTION_LEVEL, SESSIONS_LEVEL,
};
use crate::gate::GateCommand;
use crate::mirror::{MirrorCommand, Vanished};
use crate::permission::policy::Policy;
use crate::replication::{Commit, ExportedTags, ReplicationCommand};
use crate::resource::{ReplicationChange, ResourceChange, is_stored_name};
use crate::retention::{Count, OrderBy, RemoveRule};
use crate::scan::{InventoryChange, ScanCommand};
use crate::worker::WorkerCommand;
use roadstead_types::segment::{Segment, SegmentLocation};

/// Commands of this estimated size or more take milliseconds to apply. A manifest reaches it at about 300 layers.
pub const LARGE_COMMAND_BYTES: usize = 64 << 10;

/// The size of a command without its content.
const OVERHEAD_BYTES: usize = 512;

/// The properties of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Traits {
    /// The name in logs, metrics and audit records. It never changes.
    pub name: &'static str,
    /// The feature level that must be in force before the command is proposed or applied.
    pub level: u32,
    pub sender: Sender,
    /// The approximate size in memory and in the log. It limits the memory of commands that are being replicated.
    pub bytes: usize,
    /// Whether the command is refused when disk space runs out. Uses are not: as long as retention can delete, it must learn what to keep.
    /// Nor is a command that can take access away.
    pub adds_data: bool,
}

/// Which processes may send a command. Index nodes and administrators may send all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sender {
    /// No others: the command maintains the index.
    Index,
    /// Registry processes, but only on behalf of a caller, whom the index authorizes.
    Caller,
    /// Registry processes.
    Registry,
}

const fn row(name: &'static str, level: u32, sender: Sender) -> Traits {
    Traits { name, level, sender, bytes: OVERHEAD_BYTES, adds_data: false }
}

impl Traits {
    const fn with_content(self, bytes: usize) -> Self {
        Self { bytes: self.bytes + bytes, ..self }
    }

    /// For a command that is short, but may change thousands of records.
    const fn large(self) -> Self {
        self.with_content(LARGE_COMMAND_BYTES)
    }

    const fn adding_data(self) -> Self {
        self.adding_data_if(true)
    }

    const fn adding_data_if(self, adds_data: bool) -> Self {
        Self { adds_data, ..self }
    }

    /// For a command that uses a field of a later level, if `is_used`.
    const fn raised_if(self, is_used: bool, level: u32) -> Self {
        if is_used { Self { level, ..self } } else { self }
    }
}

impl Command {
    pub fn traits(&self) -> Traits {
        match self {
            Self::Bootstrap(_) => row("bootstrap", FIRST_LEVEL, Index),
            Self::SetGcSettings(policy) => {
                row("set_policy", FIRST_LEVEL, Index).raised_if(policy.undo > 0, CHANGES_LEVEL)
            }
            Self::RecordUpload(record) => row("record_upload", FIRST_LEVEL, Registry)
                .with_content(segment_bytes(&record.segment) + record.hash.state.len())
                .adding_data(),
            Self::JoinSegments(join) => row("join_segments", RELEASE_0_5_LEVEL, Registry)
                .with_content(segment_bytes(&join.segment))
                .adding_data(),
            Self::CancelUpload(_) => row("cancel_upload", FIRST_LEVEL, Registry),
            Self::CommitBlob(commit) => row("commit_blob", FIRST_LEVEL, Registry)
                .with_content(commit.segment.as_ref().map_or(0, segment_bytes))
                .adding_data(),
            Self::MountBlob(mount) => {
                row("mount_blob", FIRST_LEVEL, Registry).with_content(128 * mount.from.len()).adding_data()
            }
            Self::RenewLink(_) => row("renew_link", FIRST_LEVEL, Registry),
            Self::DeleteBlob(_) => row("delete_blob", FIRST_LEVEL, Registry),
            Self::PutManifest(put) => {
                row("put_manifest", FIRST_LEVEL, Registry).with_content(manifest_bytes(put)).adding_data()
            }
            Self::DeleteTag(_) => row("delete_tag", FIRST_LEVEL, Registry),
            Self::DeleteManifest(_) => row("delete_manifest", FIRST_LEVEL, Registry),
            Self::Expire(_) => row("expire", FIRST_LEVEL, Index),
            Self::CloseDay(_) => row("close_day", FIRST_LEVEL, Index),
            Self::ForgetObjects(forget) => {
                row("forget_objects", FIRST_LEVEL, Index).with_content(128 * forget.keys.len())
            }
            Self::MarkDamaged(_) => row("mark_damaged", FIRST_LEVEL, Registry),
            Self::MarkIntact(mark) => {
                row("mark_intact", RELEASE_0_5_LEVEL, Registry).with_content(128 * mark.keys.len())
            }
            Self::ReplaceSegments(replace) => row("replace_segments", FIRST_LEVEL, Index)
                .with_content(128 * replace.old.len() + segment_bytes(&replace.new))
                .adding_data(),
            Self::PinBackup(_) => row("pin_backup", FIRST_LEVEL, Index),
            Self::ForgetBackup(_) => row("forget_backup", FIRST_LEVEL, Index),
            Self::RaiseLevel(_) => row("raise_level", FIRST_LEVEL, Index),
            Self::MoveTags(moves) => row("move_tags", CHANGES_LEVEL, Registry)
                .with_content(512 * moves.moves.len())
                .raised_if(moves.overrides_write_once, RELEASE_0_5_LEVEL),
            Self::MountManifest(_) => row("mount_manifest", CHANGES_LEVEL, Registry).large().adding_data(),
            Self::Promote(promote) => row("move_tags", RELEASE_0_3_LEVEL, Registry)
                .large()
                .with_content(1024 * promote.moves.moves.len())
                .raised_if(promote.moves.overrides_write_once, RELEASE_0_5_LEVEL)
                .adding_data(),
            Self::DeleteImages(delete) => row("delete_images", CHANGES_LEVEL, Registry)
                .large()
                .raised_if(delete.overrides_write_once, RELEASE_0_5_LEVEL),
            Self::DeleteSelected(delete) => {
                row("delete_selected", RELEASE_0_3_LEVEL, Registry).large().with_content(256 * delete.selected.len())
            }
            Self::Undo(undo) => {
                row("undo", CHANGES_LEVEL, Registry).large().raised_if(undo.overrides_write_once, RELEASE_0_5_LEVEL)
            }
            Self::RecordPulls(pulls) => row("record_pulls", CHANGES_LEVEL, Registry)
                .raised_if(pulls.reader.is_some(), RELEASE_0_3_LEVEL)
                .with_content(256 * pulls.manifests.len()),
            Self::ReportImageUsage(report) => row("report_uses", CHANGES_LEVEL, Registry)
                .with_content(1024 * report.put.len() + 256 * report.remove.len())
                .raised_if(report.put.iter().any(|used| !used.repositories.is_empty()), RELEASE_0_5_LEVEL),
            Self::ForgetImageUsage(_) => row("forget_uses", CHANGES_LEVEL, Registry).large(),
            Self::Access(change) => of_access(change),
            Self::OnBehalf(on_behalf) => of_on_behalf(on_behalf),
            Self::Mirror(command) => of_mirror(command),
            Self::Worker(command) => of_worker(command),
            Self::Replication(command) => {
                let tells_admissions = |commit: &Commit| commit.items.iter().any(|item| item.admitted_by.is_some());
                of_replication(command).raised_if(tells_order_or_coverage(command), RELEASE_0_4_LEVEL).raised_if(
                    matches!(&**command, ReplicationCommand::Commit(commit) if tells_admissions(commit)),
                    RELEASE_0_5_LEVEL,
                )
            }
            // A full disk must not keep a revoked token alive, so it does not count as adding data.
            Self::FollowDefinitions(follow) => row("follow_definitions", RELEASE_0_5_LEVEL, Registry)
                .with_content(follow.changes.iter().map(|(key, item)| key.1.len() + item.bytes()).sum()),
            Self::Scan(command) => of_scan(command),
            Self::Gate(command) => match **command {
                GateCommand::AdmitPull { .. } => row("admit_pull", RELEASE_0_3_LEVEL, Registry),
                GateCommand::RecordRefusal { .. } => row("record_refusal", RELEASE_0_3_LEVEL, Registry).adding_data(),
            },
            Self::Evaluated(evaluated) => {
                // Stored entries of the released levels name the level of this wrapper, whatever they contain.
                let inner = evaluated.command.traits();
                inner
                    .raised_if(inner.level < RELEASE_0_5_LEVEL, RELEASE_0_3_LEVEL)
                    .with_content(512 * evaluated.decisions.len())
            }
            #[cfg(feature = "next-level")]
            Self::UpgradeProbe(note) => row("note", crate::feature_level::MAX_SUPPORTED_LEVEL, Index)
                .with_content(note.text.len())
                .adding_data(),
        }
    }

    /// The level that a member must support to apply this command. To raise the level, it must support the new one, which the following
    /// entries may need.
    pub fn reader_level(&self) -> u32 {
        if let Self::Bootstrap(Bootstrap { level: Some(level), .. }) = self {
            return RELEASE_0_3_LEVEL.max(*level);
        }
        if let Self::RaiseLevel(raise) = self { raise.level.max(FIRST_LEVEL) } else { self.traits().level }
    }
}

fn of_on_behalf(OnBehalf { caller, command }: &OnBehalf) -> Traits {
    let level_of_caller = match caller.session {
        Some(_) => SESSIONS_LEVEL,
        None if caller.issuer_version.is_none() && caller.grants.is_empty() => ACCESS_LEVEL,
        None => ISSUERS_LEVEL,
    };
    let inner = command.traits();
    let sender = if inner.sender == Index { Index } else { Registry };
    Traits { level: inner.level.max(level_of_caller), sender, ..inner }.with_content(2 * OVERHEAD_BYTES)
}

fn of_access(change: &AccessChange) -> Traits {
    let grants = |grants: Option<&Vec<_>>| OVERHEAD_BYTES + 512 * grants.map_or(0, Vec::len);
    match change {
        AccessChange::PutAccount(put) => row("put_account", ACCESS_LEVEL, Caller)
            .raised_if(put.password.as_ref().is_some_and(|hash| hash.bcrypt.is_some()), RELEASE_0_3_LEVEL)
            .raised_if(put.is_scanner.is_some(), RELEASE_0_3_LEVEL)
            .raised_if(put.is_second_site.is_some(), RELEASE_0_5_LEVEL)
            .with_content(grants(put.grants.as_ref()) + 64 * put.groups.as_ref().map_or(0, BTreeSet::len))
            .adding_data_if(put.is_new),
        AccessChange::DeleteAccount { .. } => row("delete_account", ACCESS_LEVEL, Caller),
        AccessChange::SetPassword { .. } => row("set_password", ACCESS_LEVEL, Caller),
        AccessChange::PutToken(put) => row("put_token", ACCESS_LEVEL, Caller)
            .with_content(grants(put.limits.as_ref()))
            .adding_data_if(put.keep.is_none()),
        AccessChange::DeleteToken { .. } => row("delete_token", ACCESS_LEVEL, Caller),
        AccessChange::RecordTokenUse { tokens } => {
            row("note_use", ACCESS_LEVEL, Registry).with_content(64 * tokens.len())
        }
        AccessChange::ChangeGroup { add, remove, .. } => {
            row("change_group", ACCESS_LEVEL, Caller).with_content(64 * (add.len() + remove.len()))
        }
        AccessChange::PutPolicy { policy, .. } => row("put_policy", ACCESS_LEVEL, Caller)
            .with_content(policy_bytes(policy))
            .raised_if(has_groups_from(policy), RELEASE_0_5_LEVEL),
        AccessChange::EditPolicy(edit) => {
            row(if edit.after.is_some() { "put_policy" } else { "delete_policy" }, SESSIONS_LEVEL, Caller)
                .with_content(edit.before.iter().chain(&edit.after).map(policy_bytes).sum())
                .raised_if(edit.before.iter().chain(&edit.after).any(has_groups_from), RELEASE_0_5_LEVEL)
        }
        AccessChange::DeletePolicy { .. } => row("delete_policy", ACCESS_LEVEL, Caller),
        AccessChange::PutQuota { .. } => row("put_quota", ACCESS_LEVEL, Caller),
        AccessChange::DeleteQuota { .. } => row("delete_quota", ACCESS_LEVEL, Caller),
        AccessChange::PutIssuer { issuer, .. } => row("put_issuer", ISSUERS_LEVEL, Caller).with_content(issuer.bytes()),
        AccessChange::DeleteIssuer { .. } => row("delete_issuer", ISSUERS_LEVEL, Caller),
        AccessChange::SetManagedBy(_) => row("set_managed_by", RELEASE_0_3_LEVEL, Caller),
        AccessChange::PutKey { key, .. } => {
            row("put_key", ACCESS_LEVEL, Registry).raised_if(key.encrypted_with.is_some(), CHANGES_LEVEL)
        }
        AccessChange::CreateSetupToken { .. } => row("offer_first", ACCESS_LEVEL, Caller),
        AccessChange::CreateFirstAdmin { from, .. } => {
            row("take_first", ACCESS_LEVEL, Registry).raised_if(from.is_some(), AUDIT_LEVEL)
        }
        AccessChange::PutSession(put) => row("put_session", SESSIONS_LEVEL, Registry)
            .raised_if(put.sealed.is_some() || put.is_for_token, crate::feature_level::RELEASE_0_5_LEVEL)
            .with_content(OVERHEAD_BYTES + put.refresh.as_ref().map_or(0, Bytes::len) + 64 * put.identity.groups.len()),
        AccessChange::RenewSession { step, .. } => row("renew_session", RELEASE_0_3_LEVEL, Registry)
            .raised_if(*step == RenewalStep::GiveUp, crate::feature_level::RELEASE_0_5_LEVEL),
        AccessChange::DeleteSession { .. } => row("delete_session", SESSIONS_LEVEL, Registry),
        AccessChange::SuspendExternalUser { .. } => row("suspend_person", RESTORE_LEVEL, Registry),
        AccessChange::DeleteExternalUser { .. } => row("delete_person", RESTORE_LEVEL, Caller),
        // A registry process sends the mirrors of its configuration.
        AccessChange::PutMirror { mirror, .. } => {
            let certificates: usize = mirror.from.iter().filter_map(|source| source.ca.as_ref()).map(String::len).sum();
            let items = mirror.from.len() + mirror.repositories.len() + mirror.tags.len() + mirror.routes.len();
            row("put_mirror", MIRRORS_LEVEL, Registry)
                .with_content(certificates + 128 * items)
                .raised_if(mirror.is_group(), RELEASE_0_3_LEVEL)
                .raised_if(mirror.vanished == Vanished::Recent || !mirror.deltas.is_auto(), RELEASE_0_5_LEVEL)
        }
        AccessChange::DeleteMirror { .. } => row("delete_mirror", MIRRORS_LEVEL, Registry),
        AccessChange::PutTeam { team, .. } => row("put_team", RELEASE_0_5_LEVEL, Caller)
            .with_content(rmp_serde::to_vec_named(team).map_or(0, |bytes| bytes.len())),
        AccessChange::DeleteTeam { .. } => row("delete_team", RELEASE_0_5_LEVEL, Caller).large(),
        AccessChange::Resource(change) => {
            of_resource_change(change).with_content(rmp_serde::to_vec_named(change).map_or(0, |bytes| bytes.len()))
        }
    }
}

fn of_resource_change(change: &ResourceChange) -> Traits {
    match change {
        ResourceChange::PutRetention { retention, .. } => {
            let is_plain = |rule: &RemoveRule| rule.count == Count::Tags && rule.order_by == OrderBy::Pushed;
            row("put_retention", RETENTION_LEVEL, Caller)
                .raised_if(!retention.remove.iter().all(is_plain), RELEASE_0_3_LEVEL)
        }
        ResourceChange::DeleteRetention { .. } => row("delete_retention", RETENTION_LEVEL, Caller),
        ResourceChange::ConfirmRetention { .. } => row("confirm_retention", RETENTION_LEVEL, Caller),
        ResourceChange::PutWebhook { webhook, .. } => {
            let is_new =
                !webhook.success_codes.is_empty() || webhook.events.iter().any(|kind| kind.is_about_security());
            row("put_webhook", RETENTION_LEVEL, Caller).raised_if(is_new, RELEASE_0_3_LEVEL)
        }
        ResourceChange::DeleteWebhook { .. } => row("delete_webhook", RETENTION_LEVEL, Caller),
        ResourceChange::ResendWebhook { .. } => row("resend_webhook", RETENTION_LEVEL, Caller),
        ResourceChange::Describe { .. } => row("describe", RETENTION_LEVEL, Caller),
        ResourceChange::Deprecate { .. } => row("deprecate", RETENTION_LEVEL, Caller),
        ResourceChange::PutResource { .. } => row("put_resource", RELEASE_0_3_LEVEL, Caller),
        ResourceChange::DeleteResource { .. } => row("delete_resource", RELEASE_0_3_LEVEL, Caller),
        ResourceChange::Replication { change, .. } => match change {
            ReplicationChange::Put(replication) => row("put_replication", RELEASE_0_3_LEVEL, Caller)
                .raised_if(replication.follows_definitions || !replication.deltas.is_auto(), RELEASE_0_5_LEVEL),
            ReplicationChange::Delete => row("delete_replication", RELEASE_0_3_LEVEL, Caller),
            ReplicationChange::Request { .. } | ReplicationChange::AcceptSource | ReplicationChange::Detach => {
                row("run_replication", RELEASE_0_3_LEVEL, Caller)
            }
        },
    }
}

fn of_replication(command: &ReplicationCommand) -> Traits {
    match command {
        ReplicationCommand::Claim { .. } => row("claim_replication", RELEASE_0_3_LEVEL, Registry),
        ReplicationCommand::CopyTags { holder, tags, .. } => {
            row("copy_tags", RELEASE_0_3_LEVEL, if holder.is_some() { Registry } else { Caller })
                .with_content(512 * tags.len())
                .adding_data()
        }
        ReplicationCommand::Commit(commit) => row("replicate", RELEASE_0_3_LEVEL, Registry)
            .with_content(512 * commit.items.len())
            .adding_data_if(commit.items.iter().any(|item| !item.deleted)),
        ReplicationCommand::ImportExport(export) => row("import_export", RELEASE_0_3_LEVEL, Caller)
            .with_content(512 * (export.tags.len() + export.repositories.len()))
            .adding_data(),
        ReplicationCommand::Report { differences, .. } => {
            row("report_replication", RELEASE_0_3_LEVEL, Registry).with_content(1024 * differences.len())
        }
        ReplicationCommand::PushTag { .. } => row("push_tag", RELEASE_0_4_LEVEL, Caller).adding_data(),
        ReplicationCommand::AddMiss { .. } => row("add_miss", RELEASE_0_3_LEVEL, Registry),
        ReplicationCommand::SettleMiss { .. } => row("settle_miss", RELEASE_0_3_LEVEL, Registry),
        ReplicationCommand::SetUpload { .. } => row("set_upload", RELEASE_0_3_LEVEL, Registry),
        ReplicationCommand::AddSavings { .. } => {
            row("add_replication_savings", RELEASE_0_5_LEVEL, Registry).adding_data()
        }
    }
}

/// Whether a command uses the fields for the order of pushes, or for what a task has seen.
fn tells_order_or_coverage(command: &ReplicationCommand) -> bool {
    match command {
        ReplicationCommand::CopyTags { tags, .. } => tags.iter().any(|copy| copy.restored),
        ReplicationCommand::Commit(Commit { items, .. })
        | ReplicationCommand::ImportExport(ExportedTags { tags: items, .. }) => items.iter().any(|item| item.restored),
        ReplicationCommand::PushTag { .. } => true,
        ReplicationCommand::Report { report, differences, .. } => {
            report.coverage.is_some() || differences.iter().any(|difference| difference.unseen)
        }
        ReplicationCommand::Claim { .. }
        | ReplicationCommand::AddMiss { .. }
        | ReplicationCommand::SettleMiss { .. }
        | ReplicationCommand::SetUpload { .. }
        | ReplicationCommand::AddSavings { .. } => false,
    }
}

fn of_scan(command: &ScanCommand) -> Traits {
    let row = |name| row(name, RELEASE_0_3_LEVEL, Registry);
    match command {
        ScanCommand::Enable => row("enable_scans").adding_data(),
        ScanCommand::Claim { .. } => row("claim_scan").adding_data(),
        ScanCommand::Finish { .. } => row("finish_scan").adding_data(),
        ScanCommand::Request { digests, .. } => row("request_scan").with_content(96 * digests.len()).adding_data(),
        ScanCommand::Prioritize { digests } | ScanCommand::Requeue { digests, .. } => {
            row("queue_scans").with_content(96 * digests.len()).adding_data()
        }
        // New advisories matter most when nothing else can be done, and they replace what is there.
        ScanCommand::Inventory { change, .. } => match change {
            InventoryChange::SwitchBase(rematched) => row("change_inventory")
                .with_content(1024 * rematched.found.len())
                .raised_if(rematched.engine.is_some(), RELEASE_0_4_LEVEL),
            InventoryChange::Count { counts, .. } => {
                let assessed = counts.iter().filter(|image| image.assessment.is_some()).count();
                row("change_inventory")
                    .with_content(128 * counts.len() + 1280 * assessed)
                    .raised_if(assessed > 0, RELEASE_0_4_LEVEL)
            }
            InventoryChange::Claim
            | InventoryChange::Renew
            | InventoryChange::Release
            | InventoryChange::Stage(_)
            | InventoryChange::SwitchRecent
            | InventoryChange::Hold(_) => row("change_inventory"),
        },
        ScanCommand::DiscardInventory { .. } => row("discard_inventory"),
        ScanCommand::ConfirmDatabase => row("confirm_database"),
    }
}

fn of_worker(command: &WorkerCommand) -> Traits {
    match command {
        WorkerCommand::ApplyRetention(_) => row("apply_retention", RETENTION_LEVEL, Index).large(),
        WorkerCommand::SetExceededLimit { .. } => row("set_brake", RETENTION_LEVEL, Index),
        WorkerCommand::ResumeImageUsage => row("resume_uses", RETENTION_LEVEL, Index),
        WorkerCommand::RecordUseGap { .. } => row("record_use_gap", RELEASE_0_3_LEVEL, Registry),
        WorkerCommand::RecordDeliveries(record) => row("record_deliveries", RETENTION_LEVEL, Index)
            .raised_if(is_stored_name(&record.name) || !record.attempts.is_empty(), RELEASE_0_3_LEVEL)
            .with_content(
                1024 * (record.failed.len() + record.attempts.len())
                    + 256 * (record.resent.len() + record.state.progress.waiting.len()),
            ),
        WorkerCommand::EncryptWebhook { secrets, .. } => {
            row("encrypt_webhook", RELEASE_0_5_LEVEL, Index).with_content(secrets.bytes.len())
        }
        WorkerCommand::ReportPreload { report, .. } => {
            row("report_preload", RELEASE_0_5_LEVEL, Registry).with_content(512 * report.images.len())
        }
        WorkerCommand::AddCacheTraffic(_) => row("add_cache_traffic", RELEASE_0_3_LEVEL, Registry),
        WorkerCommand::AddPullCounts(counts) => {
            row("add_pull_counts", RELEASE_0_3_LEVEL, Registry).with_content(512 * counts.len()).adding_data()
        }
    }
}

fn of_mirror(command: &MirrorCommand) -> Traits {
    match command {
        MirrorCommand::PutManifest(fetched) => {
            row("fetch_manifest", MIRRORS_LEVEL, Registry).with_content(manifest_bytes(&fetched.manifest)).adding_data()
        }
        MirrorCommand::CheckTag(_) => row("check_tag", MIRRORS_LEVEL, Registry),
        MirrorCommand::RecordUse { .. } => row("record_use", MIRRORS_LEVEL, Registry),
        MirrorCommand::RecordAttachments { .. } => row("record_attachments", RELEASE_0_3_LEVEL, Registry).adding_data(),
        MirrorCommand::LiftRestriction { .. } => row("lift_restriction", MIRRORS_LEVEL, Registry),
        MirrorCommand::ClaimFill(_) => row("claim_fill", MIRRORS_LEVEL, Registry).adding_data(),
        MirrorCommand::RecordFill(record) => row("record_fill", MIRRORS_LEVEL, Registry)
            .with_content(
                record.segment.as_ref().map_or(0, |(segment, hash)| segment_bytes(segment) + hash.state.len()),
            )
            .adding_data(),
        MirrorCommand::FinishFill(finish) => {
            row("finish_fill", MIRRORS_LEVEL, Registry).with_content(segment_bytes(&finish.segment)).adding_data()
        }
        MirrorCommand::ReleaseFill { .. } => row("release_fill", MIRRORS_LEVEL, Registry),
        MirrorCommand::Evict { .. } => row("evict", MIRRORS_LEVEL, Index),
        MirrorCommand::AddTraffic { .. } => row("add_traffic", MIRRORS_LEVEL, Registry).adding_data(),
        MirrorCommand::AddSavings { .. } => row("add_mirror_savings", RELEASE_0_5_LEVEL, Registry).adding_data(),
        MirrorCommand::SetLimit { .. } => row("set_limit", MIRRORS_LEVEL, Registry),
    }
}

fn manifest_bytes(put: &PutManifest) -> usize {
    let annotations: usize = put.annotations.iter().map(|(key, value)| key.len() + value.len()).sum();
    put.bytes.len() + annotations + 96 * (put.blobs.len() + put.foreign.len() + put.children.len() + put.tags.len())
}

fn segment_bytes(segment: &Segment) -> usize {
    let inline = match &segment.place {
        SegmentLocation::Inline(bytes) => bytes.len(),
        SegmentLocation::Object(key) => key.0.len(),
    };
    inline + (segment.length >> 18) as usize // a checksum of four bytes for each MiB
}

fn has_groups_from(policy: &Policy) -> bool {
    policy.rules.iter().any(|rule| rule.groups_from.is_some())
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
