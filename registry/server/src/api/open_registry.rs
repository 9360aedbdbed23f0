//! Whether a registry has an administrator, and how to tell that this has closed it.

use super::{AccountPages, ApiContext, RequestOrigin};
use roadstead_config::{AnonymousAccess, Role};
use roadstead_index::{Index, IndexError};
use roadstead_protocol::access::messages::is_usable;

pub const CLOSING_SETTING: &str = "--set access.anonymous=nothing";

impl ApiContext<'_> {
    /// The configuration of an index node says nothing about the processes that serve clients.
    pub fn serves_clients(&self) -> bool {
        matches!(self.by, RequestOrigin::Client(_)) || self.config.server.role == Role::All
    }

    /// The warning for the answer that has created the first administrator, if the registry was open by default before.
    pub(crate) fn closed_warning(&self) -> Option<String> {
        let text = "from now on, clients must log in; to let them pull without a login, start the registry with \
                    `--set access.anonymous=pull`";
        (self.config.access.anonymous.is_none() && self.everyone != AnonymousAccess::Nothing).then(|| text.to_owned())
    }
}

/// Whether an administrator can log in now, even one whose account expires.
pub async fn has_administrator(index: &Index) -> Result<bool, IndexError> {
    let mut pages = AccountPages::default();
    while let Some(accounts) = pages.next(index).await? {
        let now = index.time();
        if accounts.iter().any(|it| it.is_administrator && is_usable(it.is_disabled, it.expires, now)) {
            return Ok(true);
        }
    }
    Ok(false)
}
