//! [`Refusals`]: the recent refused requests, in bounded memory. Repeats are one entry, and a client with many entries loses its own
//! first.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::access::denial::DenialExplanation;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// How long a refusal is kept after its last repeat.
pub const MAX_REFUSAL_MINUTES: u64 = 60;
/// The most different refusals that are kept.
pub const MAX_KEPT_REFUSALS: usize = 2000;
/// What remains of a full list. Each pruning thus makes room for many more.
const REFUSALS_AFTER_PRUNING: usize = MAX_KEPT_REFUSALS * 3 / 4;

/// Why a request was refused.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    JsonSchema,
    strum::EnumString,
    strum::IntoStaticStr,
    strum::VariantArray,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case", const_into_str)]
pub enum RefusalReason {
    /// The account lacks the permission. For a pull, the client was told "not found".
    Denied,
    /// The account has the permission, but its token does not include it.
    TokenScope,
    /// The client has gone on without a login, and anonymous clients lack the permission.
    NoCredentials,
    /// The name, the password or the token is wrong, expired or revoked.
    WrongCredentials,
    MissingRepository,
    MissingTag,
    /// The repository has no manifest or blob with the digest.
    MissingDigest,
    Gate,
    Quota,
    WriteOnce,
    /// Status 429.
    RateLimit,
    /// The registry or an upstream has failed, or is out of space.
    Unavailable,
    /// Routine: the 401 that tells a client without credentials how to log in.
    Challenge,
    /// Routine: the 404 by which a pushing client learns what it must upload.
    Probe,
    /// The message says why.
    #[serde(other)]
    Other,
}

impl RefusalReason {
    /// Whether successful pulls and pushes cause it too.
    pub const fn is_routine(self) -> bool {
        matches!(self, Self::Challenge | Self::Probe)
    }
}

/// What a refused request was part of.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema, strum::IntoStaticStr,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase", const_into_str)]
pub enum Attempt {
    Pull,
    Push,
    Delete,
    Login,
    /// The catalog, the API or a page.
    #[serde(other)]
    Other,
}

/// Refusals that agree in all of this are repeats.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RefusalKey {
    /// Only of credentials that the registry has verified, never a name as the client has typed it.
    pub account: Option<String>,
    pub address: IpAddr,
    pub attempt: Attempt,
    pub repository: Option<RepositoryName>,
    /// A tag or a digest.
    pub reference: Option<String>,
    pub reason: RefusalReason,
}

/// How often a request was refused, and the answer to the last one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repeats {
    pub first: Time,
    pub last: Time,
    pub count: u64,
    pub status: u16,
    /// What the client was told.
    pub message: String,
    pub denial: Option<DenialExplanation>,
}

impl Repeats {
    pub fn add(&mut self, other: Self) {
        let first = self.first.min(other.first);
        let count = self.count.saturating_add(other.count);
        if other.last >= self.last {
            *self = other;
        }
        self.first = first;
        self.count = count;
    }
}

pub type RefusedRequest = (RefusalKey, Repeats);

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Refusals {
    entries: HashMap<RefusalKey, Repeats>,
    /// The time of the latest refusal that was dropped for lack of room, and was not routine.
    last_dropped: Option<Time>,
}

impl Refusals {
    pub fn add(&mut self, key: RefusalKey, repeats: Repeats) {
        match self.entries.get_mut(&key) {
            Some(known) => known.add(repeats),
            None => drop(self.entries.insert(key, repeats)),
        }
        if self.entries.len() > MAX_KEPT_REFUSALS {
            self.prune();
        }
    }

    /// The refusals whose last repeat was at `since` or later.
    pub fn since(&self, since: Time) -> Vec<RefusedRequest> {
        let recent = self.entries.iter().filter(|(_, repeats)| repeats.last >= since);
        recent.map(|(key, repeats)| (key.clone(), repeats.clone())).collect()
    }

    pub fn has_dropped_since(&self, since: Time) -> bool {
        self.last_dropped.is_some_and(|time| time >= since)
    }

    pub(super) fn merge(&mut self, other: &Self) {
        self.last_dropped = self.last_dropped.max(other.last_dropped);
        for (key, repeats) in &other.entries {
            self.add(key.clone(), repeats.clone());
        }
    }

    pub(super) fn forget_before(&mut self, time: Time) {
        self.entries.retain(|_, repeats| repeats.last >= time);
    }

    pub(super) fn shift(&mut self, milliseconds: i64) {
        let times = self.entries.values_mut().flat_map(|repeats| [&mut repeats.first, &mut repeats.last]);
        for time in times.chain(&mut self.last_dropped) {
            time.0 = time.0.saturating_add_signed(milliseconds);
        }
    }

    /// Keeps the newest entries of each account in turn. Within an account its addresses take turns, and within an address its
    /// repositories. All anonymous clients are one account, since addresses are cheap. Routine entries go first.
    fn prune(&mut self) {
        let mut entries: Vec<RefusedRequest> = self.entries.drain().collect();
        let mut order: Vec<usize> = (0..entries.len()).collect();
        order.sort_unstable_by_key(|at| Reverse(entries[*at].1.last));

        let hasher = RandomState::new();
        for depth in (0..3).rev() {
            let mut turns: HashMap<u64, usize> = HashMap::new();
            let mut ranks = vec![(false, 0); entries.len()];
            for at in &order {
                let key = &entries[*at].0;
                let is_routine = key.reason.is_routine();
                let address = (depth > 0).then_some(key.address);
                let repository = key.repository.as_ref().filter(|_| depth > 1);
                let turn = turns.entry(hasher.hash_one((is_routine, &key.account, address, repository))).or_default();
                *turn += 1;
                ranks[*at] = (is_routine, *turn);
            }
            order.sort_by_key(|at| ranks[*at]);
        }

        let mut dropped = order.split_off(REFUSALS_AFTER_PRUNING);
        dropped.sort_unstable();
        for at in dropped.into_iter().rev() {
            let (key, repeats) = entries.swap_remove(at);
            if !key.reason.is_routine() {
                self.last_dropped = self.last_dropped.max(Some(repeats.last));
            }
        }
        self.entries.extend(entries);
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::net::Ipv4Addr;

    use proptest::prelude::*;

    use super::*;

    fn key(account: Option<&str>, address: u32, image: (u32, u32), reason: RefusalReason) -> RefusalKey {
        RefusalKey {
            account: account.map(str::to_owned),
            address: Ipv4Addr::from(address).into(),
            attempt: Attempt::Pull,
            repository: Some(format!("app{}", image.0).parse().unwrap()),
            reference: Some(format!("v{}", image.1)),
            reason,
        }
    }

    fn once(time: u32) -> Repeats {
        let time = Time(time.into());
        Repeats { first: time, last: time, count: 1, status: 404, message: format!("at {}", time.0), denial: None }
    }

    #[test]
    fn repeats_are_one_entry_with_the_last_message() {
        let mut refusals = Refusals::default();
        for time in [5, 9, 2] {
            refusals.add(key(None, 1, (1, 1), RefusalReason::RateLimit), once(time));
        }
        let [(_, repeats)] = refusals.since(Time(9)).try_into().unwrap();
        assert_eq!(repeats, Repeats { first: Time(2), count: 3, ..once(9) });
        assert_eq!(refusals.since(Time(10)), []);
    }

    #[test]
    fn routine_refusals_push_out_no_other_and_are_not_missed() {
        let mut refusals = Refusals::default();
        for number in 0..1400 {
            refusals.add(key(None, 1, (1, number), RefusalReason::MissingTag), once(1));
        }
        for number in 0..5000 {
            refusals.add(key(None, number, (1, 1), RefusalReason::Challenge), once(2));
        }
        assert_eq!(refusals.entries.keys().filter(|key| !key.reason.is_routine()).count(), 1400);
        assert!(!refusals.has_dropped_since(Time(0)));
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 12, rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_flood_pushes_out_only_the_refusals_of_its_own_client(
            account in proptest::option::of(Just("robot:noisy")),
            varies in 0..3,
            quiet_clients in 1..200_u32,
        ) {
            let mut quiet: Vec<_> = (0..quiet_clients)
                .flat_map(|client| (0..3).map(move |tag| key(Some(&format!("user:{client}")), client, (1, tag), RefusalReason::Denied)))
                .collect();
            if varies > 0 {
                // Another machine with the account of the flood.
                quiet.push(key(account, u32::MAX, (1, 1), RefusalReason::Denied));
            }

            let mut refusals = Refusals::default();
            for key in &quiet {
                refusals.add(key.clone(), once(1));
            }
            for number in 2..6000 {
                let only = |part| if varies == part { number } else { 0 };
                refusals.add(key(account, only(0), (only(1), only(2)), RefusalReason::MissingTag), once(number));
                prop_assert!(refusals.entries.len() <= MAX_KEPT_REFUSALS);
            }

            prop_assert!(quiet.iter().all(|key| refusals.entries.contains_key(key)));
            prop_assert!(refusals.has_dropped_since(Time(2)) && refusals.since(Time(5999)).len() == 1);
        }
    }
}
