//! [`Clients`]: the recent clients of a process, and the limits in force.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use tokio::sync::Notify;

use super::client::Client;
use super::rules::Rules;
use super::worker;
use roadstead_fair::Share;
use roadstead_index::Index;
use roadstead_protocol::access::caller::Caller;

/// Beyond this number of clients, further anonymous addresses count as one client.
const MAX_CLIENTS: usize = 100_000;

#[derive(Debug, Default)]
pub struct Clients {
    table: RwLock<Table>,
    /// Wakes the worker for an account that the index was not asked about yet.
    pub(super) has_new_account: Arc<Notify>,
}

#[derive(Debug, Default)]
pub(super) struct Table {
    pub rules: Rules,
    pub by_key: HashMap<Share, Arc<Client>>,
}

impl Clients {
    /// Reads the limits, and keeps them up to date until the result is dropped.
    pub async fn start(index: &Index) -> anyhow::Result<Arc<Self>> {
        let clients = Arc::new(Self::default());
        worker::start(&clients, index).await?;
        Ok(clients)
    }

    /// The client of a caller.
    pub fn of(&self, caller: &Caller) -> Arc<Client> {
        let account = caller.proof.as_ref().map(|proof| proof.account.as_str());
        let subject = caller.subject.as_deref();
        let address = caller.from.unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED));
        let key = account.or(subject).map_or_else(|| Share::of_address(address), Share::of);

        let table = self.read();
        if let Some(client) = table.by_key.get(&key) {
            return Arc::clone(client);
        }
        let is_full = table.by_key.len() >= MAX_CLIENTS;
        drop(table);

        let key = if is_full && subject.is_none() { Share::of("other addresses") } else { key };
        self.find_or_add(key, account, subject)
    }

    pub(super) fn find_or_add(&self, key: Share, account: Option<&str>, subject: Option<&str>) -> Arc<Client> {
        let mut table = self.write();
        let Table { rules, by_key } = &mut *table;
        let client = by_key.entry(key).or_insert_with(|| {
            if account.is_some() {
                self.has_new_account.notify_one();
            }
            Arc::new(Client::new(key, account.map(str::to_owned), subject.map(str::to_owned), rules))
        });
        Arc::clone(client)
    }

    pub(super) fn read(&self) -> RwLockReadGuard<'_, Table> {
        self.table.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn write(&self) -> RwLockWriteGuard<'_, Table> {
        self.table.write().unwrap_or_else(PoisonError::into_inner)
    }
}
