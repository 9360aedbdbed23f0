//! Authorizes commands and queries with [`roadstead_protocol::access::authorize`], by the accounts and policies of the same log entry or
//! view.

pub mod bounds;

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use crate::features::access::guard::bounds::Bound;
use crate::records::access::policies::{self, PoliciesInForce};
use crate::records::access::{accounts, authors, issuers, people, sessions, tokens};
use crate::records::{mirrors, settings};
use crate::tables::{Records, RecordsError};
use roadstead_protocol::access::authorize::{Decision, DecisionReason, Principal, Rules, denial_for};
use roadstead_protocol::access::caller::{AccountCredentials, Caller, CredentialKind, Denial, TokenLimits};
use roadstead_protocol::access::compiled::CompiledRules;
use roadstead_protocol::access::delegation::ObjectKind;
use roadstead_protocol::access::groups::Groups;
use roadstead_protocol::access::managed_area::ManagedArea;
use roadstead_protocol::access::messages::{AccountKind, SessionIdentity, has_own_record};
use roadstead_protocol::access::policy::{Grant, Verb, Verbs, anonymous_verbs};
use roadstead_protocol::access::visibility::VisiblePrefixes;
use roadstead_protocol::scan::SCANNER_SUBJECT;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// A caller with its permissions, as the index knows them.
#[derive(Clone, Debug)]
pub struct ResolvedCaller {
    pub policies: PoliciesInForce,
    /// The rules that apply to the caller, once they are needed.
    compiled: OnceLock<Arc<CompiledRules>>,
    pub subject: Option<String>,
    name: Option<String>,
    groups: Groups,
    grants: Vec<Grant>,
    pub is_administrator: bool,
    is_scanner: bool,
    pub is_second_site: bool,
    /// The account that the caller uses.
    account: Option<String>,
    pub limits: Option<TokenLimits>,
    everyone: Verbs,
    /// For an anonymous caller: the mirrored repositories that need an account.
    restricted: Option<Arc<BTreeSet<String>>>,
    /// The repository administrators who have made its robot and its token.
    bounds: Vec<Bound>,
}

/// Looks up the permissions of a caller. Denied if its credentials are no longer valid.
pub fn resolve_caller(records: &dyn Records, caller: &Caller) -> Result<Result<ResolvedCaller, Denial>, RecordsError> {
    let mut resolved = ResolvedCaller {
        policies: policies::in_force(records)?,
        compiled: OnceLock::new(),
        subject: caller.subject.clone(),
        name: caller.name.clone(),
        groups: caller.groups.clone(),
        grants: caller.grants.clone(),
        is_administrator: false,
        is_scanner: false,
        is_second_site: false,
        account: None,
        limits: caller.limits.clone(),
        everyone: anonymous_verbs(caller.everyone),
        restricted: if caller.subject.is_none() { mirrors::restrictions::in_force(records)? } else { None },
        bounds: Vec::new(),
    };

    let now = settings::clock(records)?.time.max(caller.at);
    let session = match &caller.session {
        None => None,
        Some(id) => match sessions::get(records, id, now)? {
            Some(session) => Some(session.identity),
            None => return Ok(Err(Denial::Unauthenticated)),
        },
    };

    let (proof, issuer_version) = match session {
        None => (caller.proof.clone(), caller.issuer_version.clone()),
        Some(SessionIdentity { subject, name, groups, proof, issuer_version }) => {
            // People without accounts manage their own tokens.
            resolved.account = (proof.is_none() && issuer_version.is_some()).then(|| subject.clone());
            (resolved.subject, resolved.name, resolved.groups) = (Some(subject), name, groups.into());
            (proof, issuer_version)
        }
    };

    if let Some(issuer_version) = &issuer_version
        && issuers::get(records, &issuer_version.issuer)?.is_none_or(|record| record.version != issuer_version.version)
    {
        return Ok(Err(Denial::Unauthenticated));
    }

    let Some(proof) = &proof else { return Ok(Ok(resolved)) };
    if has_own_record(&proof.account) {
        return resolve_external_user(records, resolved, proof, now);
    }

    let Some(account) = accounts::get_cached(records, &proof.account)? else { return Ok(Err(Denial::Unauthenticated)) };
    let mut repository_admins = BTreeSet::new();
    let is_valid = account.is_usable(now)
        && match &proof.by {
            CredentialKind::Password(version) => {
                account.password.as_ref().is_some_and(|known| known.version() == *version)
            }
            CredentialKind::Token(id) => {
                let token = tokens::get(records, id)?;
                repository_admins.extend(token.iter().flat_map(|token| token.repository_admins.iter().copied()));
                let token = token.filter(|token| token.account == proof.account && token.is_usable(now));
                token.map_or(Ok(false), |token| token.is_vouched_for(records, now))?
            }
            CredentialKind::Word => true,
        };
    if !is_valid {
        return Ok(Err(Denial::Unauthenticated));
    }

    if account.kind == AccountKind::Robot {
        repository_admins.extend(authors::repository_admins_of(records, ObjectKind::Robot, &proof.account)?);
        resolved.bounds = Bound::all(records, repository_admins)?;
    }

    resolved.subject = Some(account.subject(&proof.account));
    resolved.name = Some(proof.account.clone());
    resolved.groups.merge(&account.groups);
    resolved.grants.extend_from_slice(&account.grants);
    resolved.is_administrator = account.is_administrator;
    // A token that a repository administrator has made stays within its repositories.
    resolved.is_scanner = account.is_scanner && resolved.bounds.is_empty();
    resolved.is_second_site = account.is_second_site && resolved.bounds.is_empty();
    resolved.account = Some(proof.account.clone());

    Ok(Ok(resolved))
}

/// Like [`resolve_caller`]. `None` is an administrator on the host.
pub fn resolve_optional(
    records: &dyn Records,
    caller: Option<&Caller>,
) -> Result<Result<Option<ResolvedCaller>, Denial>, RecordsError> {
    Ok(caller.map(|caller| resolve_caller(records, caller)).transpose()?.transpose())
}

/// Looks up a person without an account, who has authenticated with a token.
fn resolve_external_user(
    records: &dyn Records,
    mut resolved: ResolvedCaller,
    proof: &AccountCredentials,
    now: Time,
) -> Result<Result<ResolvedCaller, Denial>, RecordsError> {
    let CredentialKind::Token(id) = &proof.by else { return Ok(Err(Denial::Unauthenticated)) };
    let token = tokens::get(records, id)?.filter(|token| token.account == proof.account && token.is_usable(now));
    let person = people::get_cached(records, &proof.account)?;
    let (Some(_), Some(person)) = (token, person) else { return Ok(Err(Denial::Unauthenticated)) };
    if !person.is_usable(records, now)? {
        return Ok(Err(Denial::Unauthenticated));
    }
    (resolved.subject, resolved.account) = (Some(proof.account.clone()), Some(proof.account.clone()));
    (resolved.name, resolved.groups) = (person.name.clone(), person.groups.clone());
    Ok(Ok(resolved))
}

impl ResolvedCaller {
    /// The repositories whose access the caller manages. Empty with a limited token.
    pub fn managed_area(&self) -> ManagedArea {
        if self.limits.is_some() { ManagedArea::default() } else { self.area(Verb::Admin) }
    }

    pub fn rules(&self) -> &Rules {
        &self.policies.rules
    }

    fn principal(&self) -> Principal<'_> {
        Principal {
            subject: self.subject.as_deref(),
            name: self.name.as_deref(),
            groups: &self.groups,
            grants: &self.grants,
            is_administrator: self.is_administrator,
            everyone: self.everyone,
        }
    }

    /// Decides on a permission, without regard to the limits of the caller's token.
    pub fn decide(&self, verb: Verb, repository: &str) -> Decision<'_> {
        let principal = self.principal();
        let rules = &self.policies.rules;

        if self.is_administrator || (verb == Verb::Pull && self.pulls_everything()) {
            return Decision { is_allowed: true, reason: DecisionReason::Administrator };
        }
        if self.subject.is_none() && self.restricted.as_ref().is_some_and(|names| names.contains(repository)) {
            return Decision { is_allowed: false, reason: DecisionReason::Restricted };
        }

        // The usual case of a registry without policies costs nothing.
        if rules.is_empty() && self.grants.is_empty() {
            let is_allowed = self.everyone.has(verb);
            let reason = if is_allowed { DecisionReason::Everyone } else { DecisionReason::Nothing };
            return self.bounded(Decision { is_allowed, reason }, verb, repository);
        }
        self.bounded(self.compiled().decide(&principal, verb, repository), verb, repository)
    }

    fn compiled(&self) -> &CompiledRules {
        self.compiled.get_or_init(|| self.policies.compile(&self.principal(), self.groups.content_hash()))
    }

    /// Checks a permission, with the limits of the caller's token.
    pub fn check(&self, verb: Verb, repository: &RepositoryName) -> Result<(), Denial> {
        let repository = repository.as_str();
        if !self.decide(verb, repository).is_allowed {
            return Err(denial_for(&self.principal(), verb));
        }
        match &self.limits {
            Some(limits) if !limits.allows(verb, repository) => Err(Denial::InsufficientScope),
            _ => Ok(()),
        }
    }

    /// Checks that existing tags are not write-once, or that the caller may override that. Whether the request does is checked
    /// where a tag changes.
    pub fn may_change<'t>(
        &self,
        repository: &RepositoryName,
        tags: impl IntoIterator<Item = &'t Tag>,
    ) -> Result<(), Denial> {
        let is_write_once =
            tags.into_iter().any(|tag| self.policies.rules.is_write_once(repository.as_str(), tag.as_str()));
        if is_write_once && self.check(Verb::Admin, repository).is_err() { Err(Denial::WriteOnce) } else { Ok(()) }
    }

    /// The patterns of write-once tags in a repository.
    pub fn write_once_tags(&self, repository: &str) -> Vec<&str> {
        self.policies.rules.write_once_tags(repository)
    }

    /// Whether lists of repositories show this one to the caller.
    pub fn can_list(&self, repository: &RepositoryName) -> bool {
        let text = repository.as_str();
        self.decide(Verb::Pull, text).is_allowed
            && self.limits.as_ref().is_none_or(|limits| limits.allows_listing(text))
    }

    /// The prefixes of all repositories that lists can show to the caller.
    pub fn visible_prefixes(&self) -> VisiblePrefixes {
        let prefixes = if self.is_administrator || self.is_second_site {
            VisiblePrefixes::all()
        } else {
            self.compiled().visible_prefixes().clone()
        };
        match &self.limits {
            Some(limits) => prefixes.intersection(&VisiblePrefixes::of_limits(limits, Verb::Pull)),
            None => prefixes,
        }
    }

    /// Checks that the caller is an administrator without a limited token.
    pub fn check_administrator(&self) -> Result<(), Denial> {
        if self.is_administrator && self.limits.is_none() {
            return Ok(());
        }
        Err(if self.subject.is_none() { Denial::Unauthenticated } else { Denial::Denied })
    }

    /// Checks that the caller is a scanner or an administrator, without a limited token.
    pub fn check_scanner(&self) -> Result<(), Denial> {
        if self.is_scanner && self.limits.is_none() { Ok(()) } else { self.check_administrator() }
    }

    /// Whether the caller has one of the short tokens that scanners get for Trivy.
    fn is_trivy(&self) -> bool {
        self.limits.is_some() && self.subject.as_deref() == Some(SCANNER_SUBJECT)
    }

    /// Whether no rule and no gate hides an image from the caller. The token of Trivy names its one repository.
    pub fn pulls_everything(&self) -> bool {
        self.is_trivy() || self.is_second_site
    }

    /// Checks that the caller is a second site, without a limited token. An administrator is none: hashes go only where they are needed.
    pub const fn check_second_site(&self) -> Result<(), Denial> {
        match self.subject {
            _ if self.is_second_site && self.limits.is_none() => Ok(()),
            Some(_) => Err(Denial::Denied),
            None => Err(Denial::Unauthenticated),
        }
    }

    /// Whether the caller's credentials allow a push, although its bearer token may have been requested only for a pull.
    pub fn could_push(
        &self,
        records: &dyn Records,
        caller: &Caller,
        name: &RepositoryName,
    ) -> Result<bool, RecordsError> {
        let grants = match &caller.proof {
            Some(AccountCredentials { by: CredentialKind::Token(id), .. }) => {
                tokens::get(records, id)?.and_then(|token| token.limits)
            }
            _ => None,
        };
        let allows = |grants| TokenLimits { grants, ..TokenLimits::default() }.allows(Verb::Push, name.as_str());
        Ok(self.decide(Verb::Push, name.as_str()).is_allowed && grants.is_none_or(allows))
    }

    /// Checks that the caller can manage the password and the tokens of an account: as its owner or as an administrator.
    pub fn check_owner(&self, account: &str) -> Result<(), Denial> {
        if self.account.as_deref() == Some(account) && self.limits.is_none() {
            Ok(())
        } else {
            self.check_administrator()
        }
    }
}
