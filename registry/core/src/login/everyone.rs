//! What clients may do without logging in. Unless `access.anonymous` says it, that is everything until the first administrator is
//! created, and nothing from then on. The check of the configuration allows that default only on loopback.

use std::sync::atomic::{AtomicBool, Ordering};

use roadstead_config::{Access, AnonymousAccess};
use roadstead_index::{Index, IndexError};
use roadstead_protocol::access::messages::GetFirstAdministratorStatus;

/// The permissions of everyone.
#[derive(Debug)]
pub struct Everyone {
    configured: Option<AnonymousAccess>,
    /// The index has reported an administrator. That is permanent, so it is not asked again.
    is_closed: AtomicBool,
}

impl Everyone {
    pub const fn new(access: &Access) -> Self {
        Self { configured: access.anonymous, is_closed: AtomicBool::new(false) }
    }

    /// The permissions now. Asks the index only while the registry is open by default.
    pub async fn current(&self, index: &Index) -> Result<AnonymousAccess, IndexError> {
        if self.configured.is_none() && !self.is_closed.load(Ordering::Relaxed) {
            let status = Box::pin(index.query_allow_stale(GetFirstAdministratorStatus)).await?;
            self.is_closed.fetch_or(status.answer.was_created(), Ordering::Relaxed);
        }
        Ok(self.last_known())
    }

    /// The permissions as of the last call of [`Self::current`], with which every request begins.
    pub fn last_known(&self) -> AnonymousAccess {
        match self.configured {
            Some(configured) => configured,
            None if self.is_closed.load(Ordering::Relaxed) => AnonymousAccess::Nothing,
            None => AnonymousAccess::Delete,
        }
    }
}
