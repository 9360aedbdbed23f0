//! Feature levels: which log entries a member can read and apply. Pure.
//!
//! A release supports all levels up to [`MAX_SUPPORTED_LEVEL`]. The state has the level in force, and only commands up
//! to that level are proposed and applied. So members of the previous release can follow until
//! [`super::command::Command::RaiseLevel`] puts a higher level in force. Each entry (`raft::types::StoredEntry`) and
//! each snapshot contains the level that its reader must support. A member that does not support it stops with an
//! error. Otherwise it would report damage, or ignore an unknown field.
//!
//! No registry serves below [`OLDEST_SERVED_LEVEL`]. The constants of older levels exist only to replay stored entries, and `make check`
//! keeps them out of all other code.
//!
//! A released level never changes. Everything new goes into [`DRAFT_LEVEL`], whose data also carries the number of its [`DRAFT`].
//! CONTRIBUTING.md, "A command of the index", has the steps.

/// The level in force until a higher one is put in force.
pub const FIRST_LEVEL: u32 = 1;

/// Accounts and policies, and commands on behalf of a caller.
pub const ACCESS_LEVEL: u32 = 2;

/// Token issuers, callers that they authenticate, and permissions that a cluster grants to a caller.
pub const ISSUERS_LEVEL: u32 = 3;

/// Audit records with the details of a change, and the address from which the first administrator was created.
pub const AUDIT_LEVEL: u32 = 4;

/// Uploads whose segments have records of their own and that expire after their last progress, and higher limits of access control.
pub const SCALE_LEVEL: u32 = 5;

/// Moves of several tags in one entry, undo, events with their cause, and what uses an image.
pub const CHANGES_LEVEL: u32 = 6;

/// Sessions of browsers, repository administrators, conditional edits of policies, and lists by the time of the last push.
pub const SESSIONS_LEVEL: u32 = 7;

/// Permanent deletions keep what other deleted images need, signatures under tags are restored with their images, several moves of a tag
/// can be undone in a row, and people from an issuer can be suspended and deleted.
pub const RESTORE_LEVEL: u32 = 8;

/// Mirrors: their definitions, content from upstreams, leases of downloads, and eviction.
pub const MIRRORS_LEVEL: u32 = 9;

/// Retention, webhooks and notes, and when images stopped running.
pub const RETENTION_LEVEL: u32 = 10;

/// All that 0.3 has added, such as authors, replications, scans, gates and statistics.
pub const RELEASE_0_3_LEVEL: u32 = 11;

/// 0.3.0 stores this draft number with the data of [`RELEASE_0_3_LEVEL`], and refuses data without it.
const RELEASE_0_3_DRAFT: u32 = 14;

/// All that 0.4 has added, such as the completeness of scans, exceptions for packages, and the order of copied tags.
pub const RELEASE_0_4_LEVEL: u32 = 12;

/// 0.4.0 stores this draft number with the data of [`RELEASE_0_4_LEVEL`], and refuses data without it.
const RELEASE_0_4_DRAFT: u32 = 17;

/// All that 0.5 has added, such as teams, limits of accounts, followed definitions, encrypted secrets, and the savings of deltas.
pub const RELEASE_0_5_LEVEL: u32 = 13;

/// 0.5.0 stores this draft number with the data of [`RELEASE_0_5_LEVEL`], and refuses data without it.
const RELEASE_0_5_DRAFT: u32 = 25;

/// Everything since the last release. What its entries do may change until it is released. A build supports it once
/// [`INITIAL_LEVEL`] names it.
pub const DRAFT_LEVEL: u32 = 14;

/// The draft of [`DRAFT_LEVEL`] that this build reads and writes. Increase it when you change what that level stores, or what its entries
/// do: data of another draft is refused.
pub const DRAFT: u32 = 26;

/// The level of the previous release. No registry serves below it: older data is replayed, and raised when it is opened.
pub const OLDEST_SERVED_LEVEL: u32 = RELEASE_0_4_LEVEL;

/// The level of the newest release. A leader raises the level up to this one by itself, and never to a draft.
pub const RELEASED_LEVEL: u32 = RELEASE_0_5_LEVEL;

/// The level of a new cluster.
pub const INITIAL_LEVEL: u32 = RELEASE_0_5_LEVEL;

/// The highest level that this version supports.
pub const MAX_SUPPORTED_LEVEL: u32 = if cfg!(feature = "next-level") { INITIAL_LEVEL + 1 } else { INITIAL_LEVEL };

/// For `serde(default)`: data that names no level is of the first one.
pub const fn first() -> u32 {
    FIRST_LEVEL
}

/// For `skip_serializing_if`.
pub const fn is_first(level: &u32) -> bool {
    *level == FIRST_LEVEL
}

/// The draft number that is stored with data of a level. The levels before 11 have none.
pub const fn draft_of(level: u32) -> Option<u32> {
    match level {
        ..RELEASE_0_3_LEVEL => None,
        RELEASE_0_3_LEVEL => Some(RELEASE_0_3_DRAFT),
        RELEASE_0_4_LEVEL => Some(RELEASE_0_4_DRAFT),
        RELEASE_0_5_LEVEL => Some(RELEASE_0_5_DRAFT),
        DRAFT_LEVEL.. => Some(DRAFT),
    }
}

/// An entry, a snapshot or a state that this build cannot read. It is not damaged, and another build can read it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnsupportedLevel {
    #[error(
        "{what} needs feature level {level}, but this version of roadstead knows only level {MAX_SUPPORTED_LEVEL}; start a version \
         that knows level {level}, nothing is damaged"
    )]
    Newer { what: &'static str, level: u32 },
    #[error(
        "{what} was written in draft {draft} of feature level {level}, but this build of roadstead knows only draft {known}; start \
         the build that wrote it, nothing is damaged"
    )]
    OtherDraft { what: &'static str, level: u32, draft: u32, known: u32 },
}

/// Checks that this build can read data with a level and a draft number. `what` names the data in the error.
pub fn check_supported(what: &'static str, level: u32, draft: Option<u32>) -> Result<(), UnsupportedLevel> {
    if level > MAX_SUPPORTED_LEVEL {
        Err(UnsupportedLevel::Newer { what, level })
    } else if let Some(known) = draft_of(level).filter(|known| draft != Some(*known)) {
        Err(UnsupportedLevel::OtherDraft { what, level, draft: draft.unwrap_or_default(), known })
    } else {
        Ok(())
    }
}
