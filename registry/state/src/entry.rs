//! [`Entry`]: what a command knows about the log entry that carries it.

use roadstead_protocol::access::caller::Caller;
use roadstead_protocol::command::GcSettings;
use roadstead_protocol::gate::GateDecision;
use roadstead_types::time::Time;

/// The context in which a command is applied: log position, index time, caller, the settings and the feature level in force.
#[derive(Clone, Copy, Debug)]
pub struct Entry<'a> {
    pub position: u64,
    /// The ID of an author or a quota that it creates: its position, unless it creates several.
    pub id: u64,
    pub time: Time,
    pub who: Option<&'a str>,
    /// The client on whose behalf it is applied.
    pub caller: Option<&'a Caller>,
    pub gc: &'a GcSettings,
    pub level: u32,
    /// What caused the change, for history and events. `None` means a request of the caller.
    pub cause: Option<&'a str>,
    /// For the guarded tags that the command sets.
    pub decisions: &'a [GateDecision],
    /// Whether the entry is refused if it moves or deletes a write-once tag.
    pub keeps_write_once: bool,
}

impl<'a> Entry<'a> {
    /// Without a caller, a cause or decisions.
    pub const fn new(position: u64, time: Time, gc: &'a GcSettings, level: u32) -> Self {
        Self {
            position,
            id: position,
            time,
            who: None,
            caller: None,
            gc,
            level,
            cause: None,
            decisions: &[],
            keeps_write_once: false,
        }
    }
}
