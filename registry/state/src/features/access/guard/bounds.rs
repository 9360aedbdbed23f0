//! The rule that delegation never widens: an object acts only where each repository administrator behind it can, at that moment.

use std::sync::{Arc, OnceLock};

use crate::features::access::guard::ResolvedCaller;
use crate::records::access::accounts;
use crate::records::access::authors::{self, ANONYMOUS, Author};
use crate::records::access::policies::{self, PoliciesInForce};
use crate::tables::{Records, RecordsError};
use roadstead_protocol::access::authorize::{Decision, DecisionReason};
use roadstead_protocol::access::delegation::ObjectKind;
use roadstead_protocol::access::groups::Groups;
use roadstead_protocol::access::managed_area::ManagedArea;
use roadstead_protocol::access::messages::has_own_record;
use roadstead_protocol::access::policy::{Verb, Verbs};

/// The permissions of a repository administrator, as the bound of its objects.
#[derive(Clone, Debug)]
pub struct Bound {
    id: u64,
    author: Arc<Author>,
    /// It counts until the account is deleted, also while that is disabled or has expired.
    resolved: ResolvedCaller,
}

impl Bound {
    pub fn all(
        records: &dyn Records,
        repository_admins: impl IntoIterator<Item = u64>,
    ) -> Result<Vec<Self>, RecordsError> {
        let load = |id| {
            let author = authors::get(records, id)?;
            Ok(Self { id, resolved: ResolvedCaller::of_author(records, &author)?, author })
        };
        repository_admins.into_iter().map(load).collect()
    }

    /// `Some(true)` if the repository administrator has a permission, `Some(false)` if a rule denies it, and `None` if nothing allows it.
    fn ruling(&self, verb: Verb, repository: &str) -> Option<bool> {
        if let Some(reach) = &self.author.last_reach {
            return reach.area(verb).ruling(repository);
        }
        let Decision { is_allowed, reason } = self.resolved.decide(verb, repository);
        (reason != DecisionReason::Nothing).then_some(is_allowed)
    }

    pub fn area(&self, verb: Verb) -> ManagedArea {
        self.author.last_reach.as_ref().map_or_else(|| self.resolved.area(verb), |reach| reach.area(verb).clone())
    }
}

/// Whether all repository administrators behind an object have some verbs in a repository.
pub fn have(
    records: &dyn Records,
    kind: ObjectKind,
    name: &str,
    verbs: Verbs,
    repository: &str,
) -> Result<bool, RecordsError> {
    let has_all = |bound: &Bound| verbs.iter().all(|verb| bound.ruling(verb, repository) == Some(true));
    Ok(Bound::all(records, authors::repository_admins_of(records, kind, name)?)?.iter().all(has_all))
}

impl ResolvedCaller {
    /// A caller that has logged in, and is in no group.
    fn without_permissions(policies: PoliciesInForce, subject: &str, name: Option<String>) -> Self {
        Self {
            policies,
            compiled: OnceLock::new(),
            subject: (subject != ANONYMOUS).then(|| subject.to_owned()),
            name,
            groups: Groups::new(),
            grants: Vec::new(),
            is_administrator: false,
            is_scanner: false,
            is_second_site: false,
            account: None,
            limits: None,
            everyone: Verbs::NONE,
            restricted: None,
            bounds: Vec::new(),
        }
    }

    /// An author with what policies and its account allow it now.
    pub fn of_author(records: &dyn Records, author: &Author) -> Result<Self, RecordsError> {
        let mut resolved =
            Self::without_permissions(policies::in_force(records)?, &author.subject, author.name.clone());
        resolved.groups = author.groups.clone();
        if let Some(name) = &author.account
            && let Some(account) = accounts::get_cached(records, name)?
        {
            resolved.groups.merge(&account.groups);
            resolved.grants.clone_from(&account.grants);
            resolved.is_administrator = account.is_administrator;
        }
        Ok(resolved)
    }

    pub fn as_author(&self, records: &dyn Records) -> Result<Author, RecordsError> {
        let account = self.account.clone().filter(|account| !has_own_record(account));
        let stored = account.as_deref().map(|name| accounts::get_cached(records, name)).transpose()?.flatten();
        let mut groups = self.groups.clone();
        groups.retain(|group| stored.as_ref().is_none_or(|stored| !stored.groups.contains(group)));
        Ok(Author {
            subject: self.author_subject().to_owned(),
            name: self.name.clone(),
            account,
            groups,
            last_reach: None,
        })
    }

    pub fn author_subject(&self) -> &str {
        self.subject.as_deref().unwrap_or(ANONYMOUS)
    }

    /// The authors whose permissions bound the caller: those of its robot and of its token.
    pub fn repository_admins(&self) -> impl Iterator<Item = u64> {
        self.bounds.iter().map(|bound| bound.id)
    }

    /// Whether the caller is a robot with a token from a repository administrator that is neither behind the robot nor `known`.
    pub fn has_token_of_other_author(&self, records: &dyn Records, known: &[u64]) -> Result<bool, RecordsError> {
        let Some(robot) = self.account.as_ref().filter(|_| !self.bounds.is_empty()) else { return Ok(false) };
        let behind_robot = authors::repository_admins_of(records, ObjectKind::Robot, robot)?;
        Ok(self.repository_admins().any(|id| !behind_robot.contains(&id) && !known.contains(&id)))
    }

    /// Takes back a permission that a repository administrator behind the caller lacks. What every account has, such as `home/{user}`,
    /// stays unless a rule denies it to that repository administrator.
    pub fn bounded<'c>(&'c self, decision: Decision<'c>, verb: Verb, repository: &str) -> Decision<'c> {
        let has_every_account = || {
            let any = Self::without_permissions(self.policies.clone(), "", self.name.clone());
            Self { everyone: self.everyone, ..any }.decide(verb, repository).is_allowed
        };
        let lacks = |bound: &&Bound| !bound.ruling(verb, repository).unwrap_or_else(has_every_account);
        match self.bounds.iter().find(|bound| decision.is_allowed && lacks(bound)) {
            Some(bound) => Decision { is_allowed: false, reason: DecisionReason::Author(&bound.author.subject) },
            None => decision,
        }
    }

    fn narrow(&self, own: ManagedArea, verb: Verb) -> ManagedArea {
        self.bounds.iter().fold(own, |area, bound| area.within(&bound.area(verb)))
    }

    /// The repositories on which the caller has a verb, without regard to the limits of its token.
    pub fn area(&self, verb: Verb) -> ManagedArea {
        self.narrow(ManagedArea::of(self.rules(), &self.principal(), verb), verb)
    }

    /// The repositories on which the caller can allow a verb to others. A rule that denies it to everyone binds them anyway.
    pub fn grantable_area(&self, verb: Verb) -> ManagedArea {
        self.narrow(ManagedArea::grantable(self.rules(), &self.principal(), verb), verb)
    }
}
