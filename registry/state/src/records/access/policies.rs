//! The table of policies. It stores them as they were written; [`in_force`] combines them into the rules in force.

use std::sync::{Arc, LazyLock};

use bytes::Bytes;

use crate::records::access::counters;
use crate::records::content_hash::{ContentHash, HashCache};
use crate::records::settings;
use crate::tables::{Records, RecordsError, Table, load, scan_named};
use roadstead_memory_cache::Cache;
use roadstead_protocol::access::authorize::{Principal, Rules};
use roadstead_protocol::access::compiled::CompiledRules;
use roadstead_protocol::access::policy::{Policy, Verb};
use roadstead_protocol::feature_level::RELEASE_0_5_LEVEL;

static RULES_CACHE: HashCache<Rules> = HashCache::new();

pub fn all(records: &dyn Records) -> Result<Vec<(String, Policy)>, RecordsError> {
    scan_named(records, Table::Policies, &[], usize::MAX)
}

pub fn get(records: &dyn Records, name: &str) -> Result<Option<Policy>, RecordsError> {
    load(records, Table::Policies, name.as_bytes())
}

/// The rules of all policies, with the hash of the policies.
#[derive(Clone, Debug)]
pub struct PoliciesInForce {
    pub rules: Arc<Rules>,
    sum: Bytes,
}

/// The key of the rules in the caches, and whether rules that deny ignore the case of names from LDAP.
fn cache_key(records: &dyn Records, policy_sum: Bytes) -> Result<(Bytes, bool), RecordsError> {
    let ignores_ldap_case = !policy_sum.is_empty() && settings::level(records)? >= RELEASE_0_5_LEVEL;
    // The same policies then decide differently, so the caches need another key.
    let key = if ignores_ldap_case { [&policy_sum[..], b"caseless"].concat().into() } else { policy_sum };
    Ok((key, ignores_ldap_case))
}

/// Derives the rules after a change of one policy from those before it, so that [`in_force`] need not read the others.
pub fn follow_change(records: &dyn Records, name: &str, sum_before: Bytes) -> Result<(), RecordsError> {
    let sum = counters::load(records)?.policy_sum;
    if sum.is_empty() || sum_before.is_empty() {
        return Ok(());
    }

    let (old_key, _) = cache_key(records, sum_before)?;
    let (new_key, _) = cache_key(records, sum)?;
    let Some(before) = RULES_CACHE.get(&old_key) else { return Ok(()) };
    RULES_CACHE.get_or_insert(&new_key, || Ok(before.with_policy(name, get(records, name)?))).map(drop)
}

/// The policies in force.
pub fn in_force(records: &dyn Records) -> Result<PoliciesInForce, RecordsError> {
    let (sum, ignores_ldap_case) = cache_key(records, counters::load(records)?.policy_sum)?;
    let rules = RULES_CACHE.get_or_insert(&sum, || {
        let rules = Rules::of(if sum.is_empty() { Vec::new() } else { all(records)? });
        Ok(if ignores_ldap_case { rules.with_caseless_ldap_denials() } else { rules })
    })?;
    Ok(PoliciesInForce { rules, sum })
}

/// A cache of compiled rules, by the hash of the policies and of the caller's permissions. So its entries are never outdated.
static COMPILED_CACHE: LazyLock<Cache<[u8; 32], Arc<CompiledRules>>> = LazyLock::new(|| {
    let weigh = |rules: &Arc<CompiledRules>| rules.len();
    Cache::builder().max_capacity(MAX_CACHED_PATTERNS).weigher(weigh).build()
});
/// About 50 MiB. All policies together fit into it, for one caller to whom all of them apply.
const MAX_CACHED_PATTERNS: u64 = 200_000;

impl PoliciesInForce {
    /// The rules that apply to a caller. `groups_hash` must be that of its groups.
    pub fn compile(&self, principal: &Principal<'_>, groups_hash: &[u8]) -> Arc<CompiledRules> {
        let mut key = ContentHash::default();
        let mut add = |part: &[u8]| key.add(part);
        add(&self.sum);
        for name in [principal.subject, principal.name] {
            add(name.map_or(&[0], |_| &[1]));
            add(name.unwrap_or_default().as_bytes());
        }
        add(&[u8::from(principal.everyone.has(Verb::Pull))]);
        add(groups_hash);
        for grant in principal.grants {
            add(grant.repositories.as_str().as_bytes());
            add(&grant.verbs.iter().map(|verb| verb as u8).collect::<Vec<_>>());
        }
        let key = key.finish();

        COMPILED_CACHE.get(&key).unwrap_or_else(|| {
            let rules = Arc::new(CompiledRules::new(&self.rules, principal));
            COMPILED_CACHE.insert(key, Arc::clone(&rules));
            rules
        })
    }
}
