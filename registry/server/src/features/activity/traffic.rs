//! The API operation that ranks clients and repositories by their requests and bytes.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::coverage;
use super::filter::Filter;
use crate::api::{ApiContext, ApiResult, Handler};
use roadstead_api::activity::{
    ClientTraffic, DEFAULT_TRAFFIC_MINUTES, GetTraffic, RepositoryTraffic, TrafficBody, TrafficCounts, TrafficOrder,
};
use roadstead_protocol::activity::Topic;
use roadstead_protocol::activity::ledger::{Client, Traffic};
use roadstead_protocol::activity::tally::Counts;
use roadstead_types::repository_name::RepositoryName;

impl Handler for GetTraffic {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<TrafficBody> {
        let minutes = self.minutes.unwrap_or(DEFAULT_TRAFFIC_MINUTES);
        let (summary, coverage) = coverage::collect(context, Topic::Traffic, minutes).await?;
        let traffic = &summary.traffic;

        let filter = Filter::new(context, self.repository, self.account);
        let shows_addresses = context.area.is_none();
        let clients = add_up(clients(traffic, &filter).into_iter().map(|(client, counts)| match client {
            Client::Account(account) => ((Some(account), None), counts),
            Client::Anonymous(address) => ((None, Some(address).filter(|_| shows_addresses)), counts),
        }));
        let repositories = add_up(repositories(traffic, &filter));

        let total = match (filter.limits_repositories(), filter.limits_accounts()) {
            (false, false) => traffic.total,
            (true, false) => sum(repositories.values()),
            (_, true) => sum(clients.values()),
        };

        let order = self.sort.unwrap_or_default();
        let limit = self.limit.0;
        let more = clients.len().max(repositories.len()) > limit;
        let clients = ranked(clients, total, order).take(limit).map(|((account, address), counts)| ClientTraffic {
            account: account.cloned(),
            address: address.map(ToString::to_string),
            counts,
        });
        let repositories = ranked(repositories, total, order)
            .take(limit)
            .map(|(name, counts)| RepositoryTraffic { name: name.to_string(), counts });

        Ok(TrafficBody {
            coverage,
            total: body(total),
            clients: clients.collect(),
            repositories: repositories.collect(),
            more,
        })
    }
}

fn has_client(filter: &Filter<'_>, client: &Client) -> bool {
    filter.has_account(match client {
        Client::Account(subject) => Some(subject),
        Client::Anonymous(_) => None,
    })
}

fn pairs<'t>(
    traffic: &'t Traffic,
    filter: &Filter<'_>,
) -> impl Iterator<Item = (&'t (Client, RepositoryName), Counts)> {
    traffic.pairs.iter().filter(|((client, name), _)| has_client(filter, client) && filter.has_repository(Some(name)))
}

fn clients<'t>(traffic: &'t Traffic, filter: &Filter<'_>) -> Vec<(&'t Client, Counts)> {
    if filter.limits_repositories() {
        pairs(traffic, filter).map(|((client, _), counts)| (client, counts)).collect()
    } else {
        traffic.clients.iter().filter(|(client, _)| has_client(filter, client)).collect()
    }
}

fn repositories<'t>(traffic: &'t Traffic, filter: &Filter<'_>) -> Vec<(&'t RepositoryName, Counts)> {
    if filter.limits_accounts() {
        pairs(traffic, filter).map(|((_, name), counts)| (name, counts)).collect()
    } else {
        traffic.repositories.iter().filter(|(name, _)| filter.has_repository(Some(name))).collect()
    }
}

fn add_up<K: Ord>(rows: impl IntoIterator<Item = (K, Counts)>) -> BTreeMap<K, Counts> {
    let mut sums: BTreeMap<K, Counts> = BTreeMap::new();
    for (key, counts) in rows {
        sums.entry(key).or_default().add(counts);
    }
    sums
}

fn sum<'c>(all: impl Iterator<Item = &'c Counts>) -> Counts {
    let mut sum = Counts::default();
    all.for_each(|counts| sum.add(*counts));
    sum
}

/// The largest first. By share, the heaviest in requests and the heaviest in bytes are both near the top.
fn ranked<K>(
    rows: BTreeMap<K, Counts>,
    total: Counts,
    order: TrafficOrder,
) -> impl Iterator<Item = (K, TrafficCounts)> {
    let requests = |counts: &Counts| u128::from(counts.requests);
    let bytes = |counts: &Counts| u128::from(counts.received.saturating_add(counts.sent));
    let weight = |counts: &Counts| match order {
        TrafficOrder::Requests => requests(counts),
        TrafficOrder::Bytes => bytes(counts),
        // Both fractions, over their common denominator.
        TrafficOrder::Share => (requests(counts) * bytes(&total).max(1)).max(bytes(counts) * requests(&total).max(1)),
    };

    let mut rows: Vec<_> = rows.into_iter().collect();
    rows.sort_by_key(|(_, counts)| Reverse(weight(counts)));
    rows.into_iter().map(|(key, counts)| (key, body(counts)))
}

const fn body(Counts { requests, received, sent }: Counts) -> TrafficCounts {
    TrafficCounts { requests, received, sent }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn by_default_the_heaviest_in_requests_and_in_bytes_both_come_before_the_others() {
        let rows = [("ordinary", 50, 5000), ("polling", 900, 10), ("pulling", 2, 90_000)];
        let rows = add_up(rows.map(|(name, requests, sent)| (name, Counts { requests, received: 0, sent })));
        let names = |order| ranked(rows.clone(), sum(rows.values()), order).map(|(name, _)| name).collect::<Vec<_>>();

        assert_eq!(names(TrafficOrder::Share), ["pulling", "polling", "ordinary"]);
        assert_eq!(names(TrafficOrder::Requests), ["polling", "ordinary", "pulling"]);
        assert_eq!(names(TrafficOrder::Bytes), ["pulling", "ordinary", "polling"]);
    }
}
