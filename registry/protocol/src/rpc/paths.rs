//! The paths of the calls between processes, except those of Raft itself.

/// Calls of processes without an index.
pub const COMMANDS_PATH: &str = "/index/commands";
pub const QUERIES_PATH: &str = "/index/queries";
pub const CLUSTER_INFO_PATH: &str = "/index/welcome";
/// Tells the leader about the check of a password with LDAP.
pub const BINDS_PATH: &str = "/index/binds";
/// Tells the leader how much of the limits of accounts a process wants. The answer is the portion of each that it may use.
pub const RATES_PATH: &str = "/index/rates";
/// Asks the leader for what `roadstead status` shows. Every process may, since it could query each part by itself.
pub const REGISTRY_STATUS_PATH: &str = "/index/status";

/// The calls by which index nodes add up the traffic and the refusals of all processes: see [`crate::activity`].
pub const ACTIVITY_PREFIX: &str = "/index/activity/";
pub const ACTIVITY_REPORT_PATH: &str = "/index/activity/report";
pub const ACTIVITY_WAIT_PATH: &str = "/index/activity/wait";
pub const ACTIVITY_SUMMARY_PATH: &str = "/index/activity/summary";

/// Asks an index node whether its directory store has the probe that the caller has written. Every process may.
pub const PROBE_PATH: &str = "/store/probe";

/// Calls of index nodes.
pub const STATUS_PATH: &str = "/node/status";
pub const REPLACE_PATH: &str = "/node/replace";

/// Calls of administrators and of the operator.
pub const JOIN_PATH: &str = "/admin/join";
pub const BOOTSTRAP_PATH: &str = "/admin/form";
pub const CHANGE_MEMBERSHIP_PATH: &str = "/admin/change";
pub const TRANSFER_LEADERSHIP_PATH: &str = "/admin/transfer";
pub const TAKE_SNAPSHOT_PATH: &str = "/admin/snapshot";
pub const ACCEPT_TIME_PATH: &str = "/admin/accept-time";
pub const RAISE_LEVEL_PATH: &str = "/admin/raise";
pub const API_RPC_PATH: &str = "/admin/api";
/// A path of its own, so that a node which knows no teams does not answer as to an administrator.
pub const TEAM_API_RPC_PATH: &str = "/admin/team-api";
pub const BACKUP_NOW_PATH: &str = "/admin/backup/now";
pub const BACKUP_LIST_PATH: &str = "/admin/backup/list";
/// Asks which backups this process writes.
pub const BACKUP_WRITING_PATH: &str = "/admin/backup/writing";
/// Marks the blobs whose objects the store lacks. The answer is whether that is finished.
pub const MARK_LOST_PATH: &str = "/admin/backup/mark-lost";
pub const BACKUP_DELETE_PATH: &str = "/admin/backup/delete";
