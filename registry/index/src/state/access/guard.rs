//! Authorizes commands and queries with [`roadstead_protocol::access::authorize`], by the accounts and policies of the same log entry or
//! view.

pub mod bounds;

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use super::super::manifests::MAX_TAGS_PER_DELETION;
use super::super::uses::{self, ClusterRecord};
use super::super::{images, mirrors, resources, settings, tags, undo};
use super::policies::PoliciesInForce;
use super::{accounts, authors, delegation, issuers, managed, people, policies, sessions, tokens};
use crate::db::records::{Records, RecordsError};
use bounds::Bound;
use roadstead_protocol::access::authorize::{Decision, DecisionReason, Principal, Rules, denial_for};
use roadstead_protocol::access::caller::{AccountCredentials, Caller, CredentialKind, Denial, TokenLimits};
use roadstead_protocol::access::compiled::CompiledRules;
use roadstead_protocol::access::delegation::ObjectKind;
use roadstead_protocol::access::groups::Groups;
use roadstead_protocol::access::managed_area::ManagedArea;
use roadstead_protocol::access::messages::{AccessChange, AccountKind, SessionIdentity, has_own_record};
use roadstead_protocol::access::policy::{Grant, Verb, Verbs, anonymous_verbs};
use roadstead_protocol::access::visibility::VisiblePrefixes;
use roadstead_protocol::changes::{DeleteImages, MAX_TAG_MOVES, MountManifest, MoveTags, TagMove, Undo};
use roadstead_protocol::command::{Command, MountBlob, PutManifest};
use roadstead_protocol::feature_level::{DRAFT_LEVEL, SESSIONS_LEVEL};
use roadstead_protocol::uses::{ForgetImageUsage, ReportImageUsage};
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

/// A caller with its permissions, as the index knows them.
#[derive(Clone, Debug)]
pub struct ResolvedCaller {
    policies: PoliciesInForce,
    /// The rules that apply to the caller, once they are needed.
    compiled: OnceLock<Arc<CompiledRules>>,
    subject: Option<String>,
    name: Option<String>,
    groups: Groups,
    grants: Vec<Grant>,
    pub is_administrator: bool,
    /// The account that the caller uses.
    account: Option<String>,
    limits: Option<TokenLimits>,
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
                token.is_some_and(|token| token.account == proof.account && token.is_usable(now))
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
    resolved.account = Some(proof.account.clone());
    Ok(Ok(resolved))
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
        if self.is_administrator {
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
        self.bounded(self.compiled().decide(rules, &principal, verb, repository), verb, repository)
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

    /// Checks that existing tags are not write-once, or that the caller can move and delete them all the same.
    fn may_change<'t>(
        &self,
        repository: &RepositoryName,
        tags: impl IntoIterator<Item = &'t Tag>,
    ) -> Result<(), Denial> {
        let is_write_once =
            tags.into_iter().any(|tag| self.policies.rules.is_write_once(repository.as_str(), tag.as_str()));
        if is_write_once && self.check(Verb::Admin, repository).is_err() { Err(Denial::WriteOnce) } else { Ok(()) }
    }

    /// The patterns of write-once tags that the caller cannot move or delete in a repository.
    pub fn write_once_tags(&self, repository: &str) -> Vec<&str> {
        if self.decide(Verb::Admin, repository).is_allowed {
            Vec::new()
        } else {
            self.policies.rules.write_once_tags(repository)
        }
    }

    /// Whether lists of repositories show this one to the caller.
    pub fn can_list(&self, repository: &RepositoryName) -> bool {
        let text = repository.as_str();
        self.decide(Verb::Pull, text).is_allowed
            && self.limits.as_ref().is_none_or(|limits| limits.allows_listing(text))
    }

    /// The prefixes of all repositories that lists can show to the caller.
    pub fn visible_prefixes(&self) -> VisiblePrefixes {
        let prefixes =
            if self.is_administrator { VisiblePrefixes::all() } else { self.compiled().visible_prefixes().clone() };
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

    /// Checks that the caller can manage the password and the tokens of an account: as its owner or as an administrator.
    pub fn check_owner(&self, account: &str) -> Result<(), Denial> {
        if self.account.as_deref() == Some(account) && self.limits.is_none() {
            Ok(())
        } else {
            self.check_administrator()
        }
    }
}

/// Authorizes a query of a repository.
pub fn authorize_query(
    records: &dyn Records,
    caller: &Caller,
    verb: Verb,
    repository: &RepositoryName,
) -> Result<Result<(), Denial>, RecordsError> {
    Ok(resolve_caller(records, caller)?.and_then(|resolved| resolved.check(verb, repository)))
}

/// Authorizes a command when it is applied. Returns the command, without mount sources that the caller cannot pull.
pub fn authorize_command<'c>(
    records: &dyn Records,
    caller: &Caller,
    command: &'c Command,
) -> Result<Result<std::borrow::Cow<'c, Command>, Denial>, RecordsError> {
    let resolved = match resolve_caller(records, caller)? {
        Ok(resolved) => resolved,
        Err(denial) => return Ok(Err(denial)),
    };
    let result = match command {
        Command::RecordUpload(record) => resolved.check(Verb::Push, &record.repository),
        Command::CancelUpload(cancel) => resolved.check(Verb::Push, &cancel.repository),
        Command::CommitBlob(commit) => resolved.check(Verb::Push, &commit.repository),
        // Sent for a HEAD request, or for a repeated push.
        Command::RenewLink(link) => resolved
            .check(Verb::Pull, &link.repository)
            .or_else(|denial| resolved.check(Verb::Push, &link.repository).map_err(|_| denial)),
        Command::DeleteBlob(link) => resolved.check(Verb::Delete, &link.repository),
        Command::DeleteTag(delete) => resolved
            .check(Verb::Delete, &delete.repository)
            .and_then(|()| resolved.may_change(&delete.repository, [&delete.tag])),
        Command::DeleteManifest(delete) => {
            let (name, digest) = (&delete.repository, &delete.digest);
            match resolved.check(Verb::Delete, name) {
                Ok(()) if !resolved.policies.rules.has_write_once_tags() => Ok(()),
                Ok(()) => resolved.may_change(name, &tags::tags_of(records, name, digest, MAX_TAGS_PER_DELETION)?),
                Err(denial) => Err(denial),
            }
        }
        Command::PutManifest(put) => may_put(records, &resolved, put)?,
        Command::MountBlob(mount) => {
            let readable = |name: &&RepositoryName| resolved.check(Verb::Pull, name).is_ok();
            let from = mount.from.iter().filter(readable).cloned().collect();
            let mount = MountBlob { from, ..mount.clone() };
            let result = resolved.check(Verb::Push, &mount.repository);
            return Ok(result.map(|()| std::borrow::Cow::Owned(Command::MountBlob(mount))));
        }
        Command::Access(change) => {
            let result = may_change(records, &resolved, change)?;
            let is_checked = result.is_ok() && settings::level(records)? >= DRAFT_LEVEL;
            if is_checked && !delegation::allows(records, &resolved, change)? { Err(Denial::Denied) } else { result }
        }
        Command::MoveTags(moves) => may_move(records, &resolved, moves)?,
        Command::MountManifest(mount) => may_mount(&resolved, mount),
        Command::Promote(promote) => {
            let mounts = promote.mounts.iter().try_for_each(|mount| may_mount(&resolved, mount));
            mounts.and(may_move(records, &resolved, &promote.moves)?)
        }
        Command::DeleteImages(delete) => may_delete_images(records, &resolved, delete)?,
        Command::DeleteSelected(delete) => resolved.check(Verb::Delete, &delete.repository),
        Command::Undo(undo) => may_undo(records, &resolved, undo)?,
        Command::ReportImageUsage(ReportImageUsage { cluster, .. })
        | Command::ForgetImageUsage(ForgetImageUsage { cluster }) => {
            may_report(&resolved, uses::cluster(records, cluster)?)
        }
        // All other commands are internal and never have a caller.
        Command::Bootstrap(_)
        | Command::SetGcSettings(_)
        | Command::Expire(_)
        | Command::CloseDay(_)
        | Command::ForgetObjects(_)
        | Command::MarkDamaged(_)
        | Command::ReplaceSegments(_)
        | Command::PinBackup(_)
        | Command::ForgetBackup(_)
        | Command::RaiseLevel(_)
        | Command::OnBehalf(_)
        | Command::RecordPulls(_)
        | Command::Mirror(_)
        | Command::Worker(_) => Err(Denial::Denied),
        #[cfg(feature = "next-level")]
        Command::UpgradeProbe(_) => Err(Denial::Denied),
    };
    Ok(result.map(|()| std::borrow::Cow::Borrowed(command)))
}

/// Authorizes the push of a manifest, which needs `overwrite` as well if it moves a tag.
fn may_put(
    records: &dyn Records,
    resolved: &ResolvedCaller,
    put: &PutManifest,
) -> Result<Result<(), Denial>, RecordsError> {
    let name = &put.repository;
    if let Err(denial) = resolved.check(Verb::Push, name) {
        return Ok(Err(denial));
    }
    let may_move = resolved.check(Verb::Overwrite, name);
    if may_move.is_ok() && !resolved.policies.rules.has_write_once_tags() {
        return Ok(Ok(()));
    }
    for tag in &put.tags {
        if tags::get(records, name, tag)?.is_some_and(|record| record.digest != put.digest) {
            let result = may_move.and_then(|()| resolved.may_change(name, [tag]));
            if result.is_err() {
                return Ok(result);
            }
        }
    }
    Ok(Ok(()))
}

/// Authorizes that a tag is set or deleted. `to` is its new manifest.
fn may_point(
    records: &dyn Records,
    resolved: &ResolvedCaller,
    name: &RepositoryName,
    tag: &Tag,
    to: Option<&Digest>,
) -> Result<Result<(), Denial>, RecordsError> {
    let verb = match (to, tags::get(records, name, tag)?) {
        (None, _) => Verb::Delete,
        (Some(to), Some(record)) if record.digest != *to => Verb::Overwrite,
        (Some(_), _) => return Ok(resolved.check(Verb::Push, name)),
    };
    let result = if verb == Verb::Overwrite { resolved.check(Verb::Push, name) } else { Ok(()) };
    Ok(result.and_then(|()| resolved.check(verb, name)).and_then(|()| resolved.may_change(name, [tag])))
}

fn may_mount(resolved: &ResolvedCaller, mount: &MountManifest) -> Result<(), Denial> {
    resolved.check(Verb::Pull, &mount.from).and_then(|()| resolved.check(Verb::Push, &mount.repository))
}

fn may_move(
    records: &dyn Records,
    resolved: &ResolvedCaller,
    moves: &MoveTags,
) -> Result<Result<(), Denial>, RecordsError> {
    for TagMove { repository, tag, to, .. } in moves.moves.iter().take(MAX_TAG_MOVES) {
        let result = may_point(records, resolved, repository, tag, to.as_ref())?;
        if result.is_err() {
            return Ok(result);
        }
    }
    Ok(Ok(()))
}

fn may_delete_images(
    records: &dyn Records,
    resolved: &ResolvedCaller,
    delete: &DeleteImages,
) -> Result<Result<(), Denial>, RecordsError> {
    let name = &delete.repository;
    if let Err(denial) = resolved.check(Verb::Delete, name) {
        return Ok(Err(denial));
    }
    if !resolved.policies.rules.has_write_once_tags() || resolved.check(Verb::Admin, name).is_ok() {
        return Ok(Ok(()));
    }
    let tags = match &delete.digest {
        Some(digest) => images::deleted_tags(records, name, digest, MAX_TAGS_PER_DELETION)?,
        None => tags::all(records, name, MAX_TAGS_PER_DELETION)?,
    };
    // With so many tags, not all of them were examined.
    if tags.len() >= MAX_TAGS_PER_DELETION {
        return Ok(Err(Denial::WriteOnce));
    }
    Ok(resolved.may_change(name, &tags))
}

fn may_undo(records: &dyn Records, resolved: &ResolvedCaller, undo: &Undo) -> Result<Result<(), Denial>, RecordsError> {
    let may_see = |name: &RepositoryName| resolved.check(Verb::Pull, name);
    // Others must not learn whether something has changed there.
    if let Some(Err(denial)) = undo.repository.as_ref().map(may_see) {
        return Ok(Err(denial));
    }
    for undo::Step { repository, action } in undo::plan(records, undo)? {
        if may_see(&repository).is_err() {
            return Ok(Err(Denial::Absent));
        }
        let result = match &action {
            undo::Action::RestoreManifest { .. } => resolved.check(Verb::Push, &repository),
            undo::Action::PointTag { tag, to } => may_point(records, resolved, &repository, tag, to.as_ref())?,
            undo::Action::Skip { .. } => Ok(()),
        };
        if result.is_err() {
            return Ok(result);
        }
    }
    Ok(Ok(()))
}

/// Authorizes a change of the images that a cluster uses. The list belongs to the caller that reported first.
fn may_report(resolved: &ResolvedCaller, cluster: Option<ClusterRecord>) -> Result<(), Denial> {
    let is_owner = cluster.is_none_or(|cluster| cluster.owner == resolved.subject);
    if is_owner && resolved.subject.is_some() && resolved.limits.is_none() {
        Ok(())
    } else {
        resolved.check_administrator()
    }
}

fn may_change(
    records: &dyn Records,
    resolved: &ResolvedCaller,
    change: &AccessChange,
) -> Result<Result<(), Denial>, RecordsError> {
    let result = match change {
        AccessChange::SetPassword { account, .. } | AccessChange::DeleteToken { account, .. } => {
            resolved.check_owner(account)
        }
        AccessChange::PutToken(put) => resolved.check_owner(&put.account),
        AccessChange::PutAccount(_)
        | AccessChange::DeleteAccount { .. }
        | AccessChange::DeleteExternalUser { .. }
        | AccessChange::ChangeGroup { .. }
        | AccessChange::PutPolicy { .. }
        | AccessChange::DeletePolicy { .. }
        | AccessChange::EditPolicy(_)
        | AccessChange::PutQuota { .. }
        | AccessChange::DeleteQuota { .. }
        | AccessChange::PutMirror { .. }
        | AccessChange::DeleteMirror { .. }
        | AccessChange::SetManagedBy(_)
        | AccessChange::PutIssuer { .. }
        | AccessChange::DeleteIssuer { .. } => resolved.check_administrator(),
        AccessChange::Resource(change) => return resources::authorize(records, resolved, change),
        // Only processes submit these, without a caller.
        AccessChange::RecordTokenUse { .. }
        | AccessChange::PutKey { .. }
        | AccessChange::CreateSetupToken { .. }
        | AccessChange::CreateFirstAdmin { .. }
        | AccessChange::PutSession(_)
        | AccessChange::RenewSession { .. }
        | AccessChange::DeleteSession { .. }
        | AccessChange::SuspendExternalUser { .. } => Err(Denial::Denied),
    };
    let is_managed = result.is_err()
        && resolved.limits.is_none()
        && settings::level(records)? >= SESSIONS_LEVEL
        && managed::allows(records, resolved, change)?;
    Ok(if is_managed { Ok(()) } else { result })
}
