//! Repeats in a restored state what a later state has revoked. Runs offline, before the restored epoch begins.
//!
//! Only losses are carried over: an account or a token that is newer than the restored state stays unknown. Where a loss cannot be
//! told apart from the rest of a change, as with a password or an issuer, the later definition replaces the restored one.

mod guards;
mod narrowing;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::ControlFlow;

use serde::de::DeserializeOwned;

use crate::apply::access;
use crate::command_error::{CommandError, catch_refusal};
use crate::entry::Entry;
use crate::features;
use crate::features::access::sessions;
use crate::features::{audit, stored};
use crate::queries::query::Query;
use crate::records::access::accounts::{self, Account};
use crate::records::access::authors::{self, Author};
use crate::records::access::counters::{self, AccessCounters};
use crate::records::access::issuers::IssuerRecord;
use crate::records::access::people::ExternalUser;
use crate::records::access::sessions::Session;
use crate::records::access::tokens::Token;
use crate::records::access::{keys, policies};
use crate::records::teams::{self, TeamRecord};
use crate::records::{deliveries, settings};
use crate::restore::revocations::guards::Guards;
use crate::tables::{Records, RecordsError, Table, Transaction, decode, scan_named, try_scan_prefix};
use roadstead_protocol::access::messages::{AccessChange, AuditEntry, GetFirstAdministratorStatus};
use roadstead_protocol::access::policy::Policy;
use roadstead_protocol::access::team;
use roadstead_protocol::feature_level::{RELEASE_0_4_LEVEL, RELEASE_0_5_LEVEL};
use roadstead_protocol::gate::{EXCEPTIONS, GATES};
use roadstead_protocol::resource::{ResourceChange, stored_name};
use roadstead_protocol::webhook::{ListWebhooks, WebhookRecord};
use roadstead_types::time::Time;

/// What grants access in a later state.
#[derive(Debug)]
pub struct LaterAccess {
    accounts: BTreeMap<String, Account>,
    tokens: BTreeMap<String, Token>,
    /// The IDs of the sessions that have not ended.
    sessions: BTreeSet<String>,
    people: BTreeMap<String, ExternalUser>,
    policies: BTreeMap<String, Policy>,
    issuers: BTreeMap<String, IssuerRecord>,
    teams: BTreeMap<String, TeamRecord>,
    authors: Vec<(u64, Author)>,
    webhooks: BTreeMap<String, WebhookRecord>,
    signing_keys: BTreeSet<String>,
    guards: Guards,
    counters: AccessCounters,
    had_administrator: bool,
    /// The position at which its audit log begins, and the changes of access in it, each with the names of what it changed.
    audit_begin: Option<u64>,
    audited: HashMap<(u64, Time), Vec<String>>,
}

fn all<T: DeserializeOwned>(records: &dyn Records, table: Table) -> Result<BTreeMap<String, T>, RecordsError> {
    Ok(scan_named(records, table, &[], usize::MAX)?.into_iter().collect())
}

fn visit_audit(records: &dyn Records, mut visit: impl FnMut(AuditEntry)) -> Result<(), RecordsError> {
    try_scan_prefix(records, Table::Audit, &[], false, |_, value| {
        visit(decode(Table::Audit, value)?);
        Ok(ControlFlow::Continue(()))
    })
}

/// The names of what an entry of the audit log has changed.
fn changed_names(entry: AuditEntry) -> Vec<String> {
    match entry.change.as_deref() {
        _ if entry.refused.is_some() => Vec::new(),
        Some(AccessChange::PutToken(put)) => vec![put.id.clone()],
        Some(AccessChange::DeleteToken { id, .. }) => vec![id.clone()],
        Some(change) => audit::names(change).into_iter().cloned().collect(),
        None => entry.subject.into_iter().collect(),
    }
}

impl LaterAccess {
    pub fn read(records: &dyn Records) -> Result<Self, RecordsError> {
        let mut audit_begin = None;
        let mut audited = HashMap::new();
        visit_audit(records, |entry| {
            audit_begin.get_or_insert(entry.position);
            if entry.subject.is_some() {
                audited.insert((entry.position, entry.time), changed_names(entry));
            }
        })?;

        let now = settings::clock(records)?.time;
        let mut sessions = all::<Session>(records, Table::Sessions)?;
        sessions.retain(|_, session| session.is_usable(now));

        Ok(Self {
            accounts: all(records, Table::Accounts)?,
            tokens: all(records, Table::Tokens)?,
            sessions: sessions.into_keys().collect(),
            people: all(records, Table::People)?,
            policies: all(records, Table::Policies)?,
            issuers: all(records, Table::Issuers)?,
            teams: teams::all(records)?.into_iter().collect(),
            authors: authors::all(records)?,
            webhooks: ListWebhooks.answer(records)?.into_iter().collect(),
            signing_keys: keys::all(records)?.into_iter().map(|key| key.id).collect(),
            guards: Guards::read(records)?,
            counters: counters::load(records)?,
            had_administrator: GetFirstAdministratorStatus.answer(records)?.was_created(),
            audit_begin,
            audited,
        })
    }

    /// Whether something that a restore can revive has this name.
    pub fn has_name(&self, name: &str) -> bool {
        self.accounts.contains_key(name)
            || self.tokens.contains_key(name)
            || self.people.contains_key(name)
            || self.policies.contains_key(name)
            || self.issuers.contains_key(name)
            || self.teams.contains_key(name)
            || self.webhooks.contains_key(name)
            || self.guards.has_name(name)
    }

    /// A line for each gate, quota and retention policy that `restored` has in another form, or not at all.
    pub fn other_guards(&self, restored: &dyn Records) -> Result<Vec<String>, RecordsError> {
        Ok(self.guards.differences(&Guards::read(restored)?))
    }

    /// The names of what `restored` has changed without this state ever seeing it. There are some if this state goes back to a restore
    /// of an even earlier one. That it lacks them is no revocation, unless it has changed them itself since.
    fn never_seen(&self, restored: &dyn Records) -> Result<BTreeSet<String>, RecordsError> {
        let mut found = BTreeSet::new();
        let mut only_here = self.audited.clone();
        visit_audit(restored, |entry| {
            let is_trimmed = self.audit_begin.is_some_and(|begin| entry.position < begin);
            let is_shared = only_here.remove(&(entry.position, entry.time)).is_some();
            if !is_trimmed && !is_shared {
                found.extend(changed_names(entry));
            }
        })?;

        for name in only_here.values().flatten() {
            found.remove(name);
        }
        Ok(found)
    }

    /// Repeats the revocations in the state at `position`, except those of what has a name in `revived`. Returns a line for each.
    pub fn carry_over(
        &self,
        transaction: &mut Transaction<'_>,
        position: u64,
        revived: &[String],
    ) -> Result<Vec<String>, RecordsError> {
        let mut exempt = self.never_seen(transaction)?;
        exempt.extend(revived.iter().cloned());

        let gc = settings::gc(transaction)?;
        let entry = Entry::new(position, settings::clock(transaction)?.time, &gc, settings::level(transaction)?);
        let mut carrier = Carrier { transaction, entry, later: self, exempt, lines: Vec::new() };
        catch_refusal(carrier.run())?.map_err(|refusal| RecordsError::Damaged {
            table: Table::Settings,
            reason: format!("could not keep a revocation: {refusal}; restore with --revive, and repeat it yourself"),
        })?;
        Ok(carrier.lines)
    }
}

/// Carries the revocations of one later state over.
struct Carrier<'c, 't> {
    transaction: &'c mut Transaction<'t>,
    entry: Entry<'c>,
    later: &'c LaterAccess,
    /// The names of what stays as it was restored.
    exempt: BTreeSet<String>,
    lines: Vec<String>,
}

impl Carrier<'_, '_> {
    /// Teams and policies come first: their deny rules decide which groups restrict, and a deleted author keeps what they allow it.
    fn run(&mut self) -> Result<(), CommandError> {
        self.teams()?;
        self.policies()?;
        self.issuers()?;
        self.accounts()?;
        self.people()?;
        self.tokens()?;
        self.sessions()?;
        self.webhooks()?;
        self.gates()?;
        self.exceptions()?;
        self.authors()?;
        Ok(self.keys()?)
    }

    /// The restored records of a table that are not exempt.
    fn restored<T: DeserializeOwned>(&self, table: Table) -> Result<BTreeMap<String, T>, RecordsError> {
        let mut found = all(self.transaction, table)?;
        found.retain(|name, _| !self.exempt.contains(name));
        Ok(found)
    }

    fn delete(&mut self, kind: &str, name: &str, deletion: &AccessChange) -> Result<(), CommandError> {
        access::make(self.transaction, &self.entry, deletion)?;
        self.lines.push(format!("{kind} {name}: deleted"));
        Ok(())
    }

    fn teams(&mut self) -> Result<(), CommandError> {
        for (name, restored) in teams::all(self.transaction)? {
            let later = self.later.teams.get(&name).filter(|later| later.id == restored.id);
            if self.exempt.contains(&name) {
                // The objects that were deleted with a revived team come back with it.
                let objects = authors::objects(self.transaction, restored.id, None)?;
                self.exempt.extend(objects.into_iter().filter(|_| later.is_none()).map(|object| object.name));
                continue;
            }

            match later.and_then(|later| narrowing::team(&restored.team, &later.team)) {
                None => self.delete("team", &name, &AccessChange::DeleteTeam { name: name.clone() })?,
                Some(narrowed) if narrowed == restored.team => {}
                Some(narrowed) => {
                    features::teams::put(self.transaction, &self.entry, &name, &narrowed)?;
                    self.lines.push(format!("team {name}: has lost members or repositories"));
                }
            }
        }
        Ok(())
    }

    fn policies(&mut self) -> Result<(), CommandError> {
        let restored = self.restored::<Policy>(Table::Policies)?;
        let names: BTreeSet<_> = restored.keys().chain(self.later.policies.keys()).cloned().collect();

        for name in (&names - &self.exempt).into_iter().filter(|name| team::of_subject(name).is_none()) {
            let Some(narrowed) = narrowing::policy(restored.get(&name), self.later.policies.get(&name)) else {
                continue;
            };
            if narrowed.rules.is_empty() && narrowed.write_once.is_empty() && !self.later.policies.contains_key(&name) {
                self.delete("policy", &name, &AccessChange::DeletePolicy { name: name.clone() })?;
            } else {
                // A team's policy that only the later state has is no object of a restored team.
                let is_new = !restored.contains_key(&name);
                let name = if is_new { name.replace('+', ".") } else { name };
                features::access::policies::store(self.transaction, &name, &narrowed)?;
                self.lines.push(format!("policy {name}: allows less or denies more"));
            }
        }

        Ok(())
    }

    fn issuers(&mut self) -> Result<(), CommandError> {
        for (name, restored) in self.restored::<IssuerRecord>(Table::Issuers)? {
            match self.later.issuers.get(&name) {
                None => self.delete("issuer", &name, &AccessChange::DeleteIssuer { name: name.clone() })?,
                Some(later) if *later != restored => {
                    self.transaction.save(Table::Issuers, name.as_bytes(), later);
                    self.lines.push(format!("issuer {name}: changed"));
                }
                Some(_) => {}
            }
        }
        Ok(())
    }

    fn accounts(&mut self) -> Result<(), CommandError> {
        let denied = narrowing::DeniedGroups::of(&policies::all(self.transaction)?);
        let successors: Vec<_> =
            self.later.accounts.iter().filter(|(_, account)| account.is_permanent_administrator()).collect();
        // The last administrator may go, since its successors then take its place.
        let reserved = u64::from(!successors.is_empty());
        self.change_counters(|counters| counters.administrators += reserved)?;

        for (name, restored) in self.restored::<Account>(Table::Accounts)? {
            let kind = restored.kind.into_str();
            let Some(later) = self.later.accounts.get(&name).filter(|later| later.created == restored.created) else {
                self.delete(kind, &name, &AccessChange::DeleteAccount { name: name.clone() })?;
                continue;
            };
            let (narrowed, losses) = narrowing::account(&restored, later, &denied);
            if !losses.is_empty() {
                features::access::accounts::replace(self.transaction, &name, Some(&restored), Some(&narrowed))?;
                self.lines.push(format!("{kind} {name}: {}", losses.join(", ")));
            }
        }

        if counters::load(self.transaction)?.administrators == reserved {
            successors.into_iter().try_for_each(|(name, later)| self.adopt_administrator(name, later))?;
        }
        let was_closed = self.later.had_administrator && self.entry.level >= RELEASE_0_5_LEVEL;
        let setup_token = self.later.counters.first.clone();
        Ok(self.change_counters(|counters| {
            counters.administrators -= reserved;
            counters.had_temporary_administrator |= was_closed && counters.administrators == 0;
            counters.first.take_if(|first| Some(&*first) != setup_token.as_ref());
        })?)
    }

    /// Takes an administrator from the later state. Without any, a registry that is open by default would be open again.
    fn adopt_administrator(&mut self, name: &str, later: &Account) -> Result<(), CommandError> {
        let restored = accounts::get(self.transaction, name)?;
        if restored.as_ref().is_some_and(|restored| restored.created != later.created) {
            return Ok(());
        }
        let tokens = restored.as_ref().map(|restored| restored.tokens.clone()).unwrap_or_default();
        features::access::accounts::replace(
            self.transaction,
            name,
            restored.as_ref(),
            Some(&Account { tokens, ..later.clone() }),
        )?;
        self.lines.push(format!("user {name}: an administrator as it was later, since no other one is left"));
        Ok(())
    }

    fn change_counters(&mut self, change: impl FnOnce(&mut AccessCounters)) -> Result<(), RecordsError> {
        let before = counters::load(self.transaction)?;
        let mut counters = before.clone();
        change(&mut counters);
        if counters != before {
            counters::save(self.transaction, &counters);
        }
        Ok(())
    }

    fn people(&mut self) -> Result<(), CommandError> {
        let denied = narrowing::DeniedGroups::of(&policies::all(self.transaction)?);
        for (subject, restored) in self.restored::<ExternalUser>(Table::People)? {
            let Some(later) = self.later.people.get(&subject) else {
                self.delete("person", &subject, &AccessChange::DeleteExternalUser { subject: subject.clone() })?;
                continue;
            };

            let (narrowed, losses) = narrowing::person(&restored, later, &denied);
            if !losses.is_empty() {
                self.transaction.save(Table::People, subject.as_bytes(), &narrowed);
                self.lines.push(format!("person {subject}: {}", losses.join(", ")));
            }
        }

        Ok(())
    }

    fn tokens(&mut self) -> Result<(), CommandError> {
        for (id, Token { account, hash, .. }) in self.restored(Table::Tokens)? {
            let is_kept =
                self.later.tokens.get(&id).is_some_and(|later| later.hash == hash && later.account == account);
            if !is_kept && !self.exempt.contains(&account) {
                self.delete("token", &format!("{id} of {account}"), &AccessChange::DeleteToken { account, id })?;
            }
        }
        Ok(())
    }

    /// Even a revived account has to log in again.
    fn sessions(&mut self) -> Result<(), CommandError> {
        let mut ended = self.restored::<Session>(Table::Sessions)?;
        ended.retain(|id, session| session.is_usable(self.entry.time) && !self.later.sessions.contains(id));
        ended.keys().try_for_each(|id| sessions::end(self.transaction, id))?;
        self.lines.extend((!ended.is_empty()).then(|| format!("sessions: {} ended", ended.len())));
        Ok(())
    }

    /// A URL or a secret that was replaced may have leaked. The later receiver gets no more than its own definition says.
    fn webhooks(&mut self) -> Result<(), CommandError> {
        let mut all = ListWebhooks.answer(self.transaction)?;
        all.retain(|(name, _)| !self.exempt.contains(name));

        for (name, restored) in all {
            let Some(later) = self.later.webhooks.get(&name) else {
                let deletion = ResourceChange::DeleteWebhook { name: name.clone() };
                self.delete("webhook", &name, &AccessChange::Resource(Box::new(deletion)))?;
                continue;
            };
            if later.revision != restored.revision && later.webhook.secrets != restored.webhook.secrets {
                let record = WebhookRecord { webhook: later.webhook.clone(), ..restored };
                self.transaction.save(Table::Webhooks, &deliveries::key(&name), &record);
                self.lines.push(format!("webhook {name}: changed"));
            }
        }
        Ok(())
    }

    /// The groups of an author, and what it could do when it was deleted, bound its robots and webhooks.
    fn authors(&mut self) -> Result<(), RecordsError> {
        let restored: BTreeMap<_, _> = authors::all(self.transaction)?.into_iter().collect();
        for (id, later) in &self.later.authors {
            let Some(author) = restored.get(id).filter(|author| author.subject == later.subject) else { continue };
            let is_exempt = self.exempt.contains(author.account.as_ref().unwrap_or(&author.subject));
            if !is_exempt && author != later && author.last_reach.is_some() == later.last_reach.is_some() {
                authors::save(self.transaction, *id, later);
            }
        }
        Ok(())
    }

    /// Removes the signing keys that were retired. The first request for a token makes a new one.
    fn keys(&mut self) -> Result<(), RecordsError> {
        for key in keys::all(self.transaction)?.iter().filter(|key| !self.later.signing_keys.contains(&key.id)) {
            self.transaction.remove(Table::Keys, &keys::record_key(key));
        }
        Ok(())
    }
}

impl Carrier<'_, '_> {
    /// The audit log has the stored name, and administrators give the short one.
    fn is_exempt(&self, kind: &str, name: &str) -> bool {
        self.exempt.contains(name) || self.exempt.contains(&stored_name(kind, name))
    }

    pub(super) fn gates(&mut self) -> Result<(), CommandError> {
        // A gate takes its defaults from the feature level at which it was stored.
        let level = (self.entry.level >= RELEASE_0_4_LEVEL).then_some(self.entry.level);
        let restored = guards::of_kind(self.transaction, GATES)?;
        for (name, later) in &self.later.guards.gates {
            if level.is_some() && later.level == level && !restored.contains_key(name) && !self.is_exempt(GATES, name) {
                stored::put(self.transaction, &self.entry, &stored_name(GATES, name), &later.resource, None)?;
                self.lines.push(format!("gate {name}: created"));
            }
        }
        Ok(())
    }

    pub(super) fn exceptions(&mut self) -> Result<(), CommandError> {
        for name in guards::of_kind(self.transaction, EXCEPTIONS)?.into_keys() {
            if !self.later.guards.exceptions.contains_key(&name) && !self.is_exempt(EXCEPTIONS, &name) {
                let deletion = ResourceChange::DeleteResource { name: stored_name(EXCEPTIONS, &name) };
                self.delete("exception", &name, &AccessChange::Resource(Box::new(deletion)))?;
            }
        }
        Ok(())
    }
}
