//! Defines, edits and deletes policies, within their limits.

use std::ops::ControlFlow;

use bytes::Bytes;

use crate::command_error::{CommandError, invalid};
use crate::features::access::{limits, team_objects};
use crate::records::access::{counters, policies};
use crate::records::content_hash::ContentHash;
use crate::records::settings;
use crate::tables::{Records, Table, Transaction, encode};
use roadstead_protocol::access::policy::{Policy, PolicyEdit};
use roadstead_protocol::command::{Outcome, Refusal};
use roadstead_protocol::feature_level::SCALE_LEVEL;

/// Replaces or removes a policy, and updates the number, size and hash of all.
fn replace(transaction: &mut Transaction<'_>, name: &str, policy: Option<Bytes>) -> Result<(), CommandError> {
    let is_scaled = settings::level(transaction)? >= SCALE_LEVEL;
    let before = transaction.get(Table::Policies, name.as_bytes())?;
    if is_scaled && before == policy {
        return Ok(());
    }

    match &policy {
        Some(policy) => transaction.put(Table::Policies, name.as_bytes(), policy.clone()),
        None => transaction.remove(Table::Policies, name.as_bytes()),
    }

    let mut access = counters::load(transaction)?;
    let mut policies = 0;
    let mut bytes = 0;
    let mut sum = ContentHash::default();
    let mut add = |part: &[u8]| sum.add(part);
    if is_scaled {
        // This hash also covers earlier changes, so it need not read the other policies.
        add(&access.policy_sum);
        add(name.as_bytes());
        add(policy.as_deref().unwrap_or_default());
        let now = policy.as_ref();
        let then = before.as_ref();
        policies = access.policies + u64::from(now.is_some()) - u64::from(then.is_some());
        bytes = access.policy_bytes + now.map_or(0, Bytes::len) as u64 - then.map_or(0, Bytes::len) as u64;
    } else {
        transaction.scan(Table::Policies, &[], &[], false, &mut |key, value| {
            policies += 1;
            bytes += value.len() as u64;
            add(key);
            add(value);
            ControlFlow::Continue(())
        })?;
    }

    let limits = limits::in_force(transaction)?;
    if policies > limits.policies || bytes > limits.policy_bytes {
        let reason = format!("there may be {} policies with {} bytes together", limits.policies, limits.policy_bytes);
        return Err(Refusal::AccessInvalid { reason }.into());
    }

    let sum_before = access.policy_sum;
    access.policies = policies;
    access.policy_bytes = bytes;
    access.policy_sum = if policies == 0 { Bytes::new() } else { Bytes::copy_from_slice(&sum.finish()) };
    counters::save(transaction, &access);
    Ok(policies::follow_change(transaction, name, sum_before)?)
}

pub fn put(transaction: &mut Transaction<'_>, name: &str, policy: &Policy) -> Result<Outcome, CommandError> {
    if !team_objects::is_valid_name(transaction, name)? {
        return Err(invalid(format!("{name:?} cannot be the name of a policy")));
    }
    store(transaction, name, policy)
}

/// Like [`put`], under any name.
pub fn store(transaction: &mut Transaction<'_>, name: &str, policy: &Policy) -> Result<Outcome, CommandError> {
    let problems = policy.problems();
    if !problems.is_empty() {
        return Err(invalid(problems.join("; ")));
    }
    replace(transaction, name, Some(encode(policy))).map(|()| Outcome::Done)
}

pub fn edit(transaction: &mut Transaction<'_>, edit: &PolicyEdit) -> Result<Outcome, CommandError> {
    if policies::get(transaction, &edit.name)? != edit.before {
        return Err(Refusal::Outdated.into());
    }
    match &edit.after {
        Some(policy) => put(transaction, &edit.name, policy),
        None => delete(transaction, &edit.name),
    }
}

pub fn delete(transaction: &mut Transaction<'_>, name: &str) -> Result<Outcome, CommandError> {
    if transaction.get(Table::Policies, name.as_bytes())?.is_none() {
        return Err(Refusal::PolicyUnknown { name: name.to_owned() }.into());
    }
    replace(transaction, name, None).map(|()| Outcome::Done)
}
