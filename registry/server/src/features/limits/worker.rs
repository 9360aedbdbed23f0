//! Keeps [`Clients`] up to date: reads the limits, asks about accounts, and agrees with the other processes on the portion of each limit.
//! While the index does not answer, the last answers stay in force.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, timeout, timeout_at};

use super::client::{Client, Unit};
use super::clients::Clients;
use super::rules::Rules;
use roadstead_api::limits::{LIMITS, Limit};
use roadstead_fair::Share;
use roadstead_index::{Index, IndexError};
use roadstead_protocol::access::delegation::{Delegator, GetStandings, Standing};
use roadstead_protocol::resource::ListStored;
use roadstead_protocol::rpc::messages::RateDemand;
use roadstead_protocol::worker::GetRevisions;

const ROUND: Duration = Duration::from_secs(1);
/// How long the start of a process waits for the limits.
const FIRST_READ_TIMEOUT: Duration = Duration::from_secs(1);
/// After this many rounds without a request, a client is forgotten. Even the lowest limit has earned its burst again by then.
const MAX_IDLE_ROUNDS: u32 = 60;
/// How often the index is asked about an account without a running request.
const RECHECK_ROUNDS: u32 = 30;
const ACCOUNTS_PER_QUERY: usize = 1000;

struct Worker {
    index: Index,
    /// Identifies this process at the leader.
    process: u64,
}

pub(super) async fn start(clients: &Arc<Clients>, index: &Index) -> anyhow::Result<()> {
    let process = u64::from_le_bytes(roadstead_types::random::bytes()?);
    let worker = Worker { index: index.clone(), process };
    // If this fails, the next round repeats it.
    drop(timeout(FIRST_READ_TIMEOUT, worker.read_limits(clients)).await);

    tokio::spawn(worker.run(Arc::downgrade(clients), Arc::clone(&clients.has_new_account)));
    Ok(())
}

impl Worker {
    async fn run(self, clients: Weak<Clients>, has_new_account: Arc<Notify>) {
        let mut next_round = Instant::now() + ROUND;
        loop {
            let is_early =
                Instant::now() < next_round && timeout_at(next_round, has_new_account.notified()).await.is_ok();
            let Some(clients) = clients.upgrade() else { return };

            let result = if is_early {
                let is_new = |client: &&Arc<Client>| client.state().unchecked_rounds.is_none();
                let new: Vec<_> = clients.read().by_key.values().filter(is_new).cloned().collect();
                self.check_accounts(&clients, &new).await
            } else {
                next_round = Instant::now() + ROUND;
                self.round(&clients).await
            };
            if let Err(error) = result {
                tracing::debug!(%error, "could not bring the limits of accounts up to date");
            }
        }
    }

    async fn round(&self, clients: &Clients) -> Result<(), IndexError> {
        let mut due = Vec::new();
        clients.write().by_key.retain(|_, client| {
            // Requests that run, and robots of a delegator, have a reference.
            let is_in_use = Arc::strong_count(client) > 1;
            let mut state = client.state();
            state.idle_rounds = if is_in_use { 0 } else { state.idle_rounds + 1 };
            state.unchecked_rounds = state.unchecked_rounds.map(|rounds| rounds.saturating_add(1));

            let is_outdated = state.unchecked_rounds.is_none_or(|rounds| rounds >= RECHECK_ROUNDS);
            if is_in_use || (is_outdated && state.idle_rounds <= 1) {
                due.push(Arc::clone(client));
            }
            state.idle_rounds < MAX_IDLE_ROUNDS
        });

        let results =
            tokio::join!(self.read_limits(clients), self.check_accounts(clients, &due), self.divide_rates(clients));
        results.0.and(results.1).and(results.2)
    }

    async fn read_limits(&self, clients: &Clients) -> Result<(), IndexError> {
        let revision = self.index.query_allow_stale(GetRevisions).await?.answer.stored;
        if revision <= clients.read().rules.revision {
            return Ok(());
        }

        let mut rules = Rules::new(revision);
        for (name, record) in self.index.query(ListStored { kind: LIMITS.to_owned() }).await? {
            let limit = serde_json::from_str::<Limit>(&record.resource.spec).map_err(|error| error.to_string());
            if let Err(error) = limit.and_then(|limit| rules.add(&limit).map_err(|why| why.to_string())) {
                tracing::warn!(name, error, "could not read a limit, so it does not apply; apply it again");
            }
        }

        let mut table = clients.write();
        table.by_key.values().for_each(|client| client.state().apply(&rules));
        table.rules = rules;
        Ok(())
    }

    async fn check_accounts(&self, clients: &Clients, due: &[Arc<Client>]) -> Result<(), IndexError> {
        let with_account: Vec<_> = due.iter().filter_map(|client| Some((client, client.account.clone()?))).collect();
        for some in with_account.chunks(ACCOUNTS_PER_QUERY) {
            let accounts = some.iter().map(|(_, account)| account.clone()).collect();
            let standings = self.index.query(GetStandings { accounts }).await?;
            some.iter().zip(standings).for_each(|((client, _), standing)| adopt(clients, client, standing));
        }
        Ok(())
    }

    async fn divide_rates(&self, clients: &Clients) -> Result<(), IndexError> {
        let now = Instant::now();
        let mut used = Vec::new();
        let mut wanted = Vec::new();
        for client in clients.read().by_key.values() {
            for unit in [Unit::Requests, Unit::Bytes] {
                if let Some(demand) = client.state().rate(unit).and_then(|rate| rate.report_demand(now)) {
                    used.push((Arc::clone(client), unit));
                    wanted.push((Share::of(&(client.key, unit as u8)).0, demand));
                }
            }
        }
        if wanted.is_empty() {
            return Ok(());
        }

        let portions = self.index.divide_rates(&RateDemand { process: self.process, wanted }).await?;
        for ((client, unit), portion) in used.into_iter().zip(portions) {
            if let Some(rate) = client.state().rate(unit) {
                rate.set_portion(portion, Instant::now());
            }
        }
        Ok(())
    }
}

/// Records what the index has said about the account of a client.
fn adopt(clients: &Clients, client: &Client, Standing { subject, delegator }: Standing) {
    let delegator = delegator.map(|Delegator { subject, account }| {
        let key = Share::of(account.as_deref().unwrap_or(&subject));
        clients.find_or_add(key, account.as_deref(), Some(&subject))
    });

    let table = clients.read();
    let mut state = client.state();
    state.unchecked_rounds = Some(0);
    if subject.is_none() {
        state.disablings += 1;
        return;
    }

    state.delegator = delegator.filter(|delegator| delegator.key != client.key);
    // A token of an issuer has a subject of its own, also where a rule gives it an account.
    if state.subject != subject {
        state.subject = subject;
        state.apply(&table.rules);
    }
}
