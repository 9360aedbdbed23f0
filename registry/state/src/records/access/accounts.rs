//! The table of accounts. Users and robots share one namespace.

use std::sync::{Arc, LazyLock};

use crate::records::record_cache::RecordCache;
use crate::tables::{Records, RecordsError, Table, load};
pub use roadstead_protocol::access::account::Account;

pub fn get(records: &dyn Records, name: &str) -> Result<Option<Account>, RecordsError> {
    load(records, Table::Accounts, name.as_bytes())
}

/// Like [`get`], for each request of the account.
pub fn get_cached(records: &dyn Records, name: &str) -> Result<Option<Arc<Account>>, RecordsError> {
    static ACCOUNTS: LazyLock<RecordCache<Account>> = LazyLock::new(|| RecordCache::new(Table::Accounts));
    ACCOUNTS.load(records, name)
}
