//! Notices a registry that looks private and is not: it has an administrator, but still the default of `access.anonymous`.

use super::{AccountPages, ApiContext, RequestOrigin};
use roadstead_config::Role;
use roadstead_index::{Index, IndexError};
use roadstead_protocol::access::messages::{GetFirstAdministratorStatus, is_usable};

pub const CLOSING_SETTING: &str = "--set access.anonymous=nothing";

impl ApiContext<'_> {
    /// The configuration of an index node says nothing about the processes that serve clients.
    pub fn serves_clients(&self) -> bool {
        matches!(self.by, RequestOrigin::Client(_)) || self.config.server.role == Role::All
    }

    /// Whether there is an administrator, although anonymous clients may do everything and nobody has configured that.
    pub async fn looks_private(&self) -> bool {
        if self.config.access.anonymous.is_some() || !self.serves_clients() {
            return false;
        }
        // The counter is cheap, but lacks administrators whose accounts expire.
        match self.index.query(GetFirstAdministratorStatus).await {
            Ok(status) => status.administrators > 0 || has_administrator(self.index).await.unwrap_or(false),
            Err(_) => false,
        }
    }

    /// The warning for the answer about an account.
    pub(crate) async fn open_warning(&self) -> Option<String> {
        self.looks_private().await.then(|| {
            format!(
                "clients without a login can still pull, push and delete everything; to close the registry, start it with `{CLOSING_SETTING}`"
            )
        })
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
