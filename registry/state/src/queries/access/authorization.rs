//! Queries of what a caller may do, and the authorization of queries that carry their caller.

use std::ops::ControlFlow;

use bytes::Bytes;

use crate::features::access::guard::{self, ResolvedCaller};
use crate::queries::access::obstacles;
use crate::queries::any_query::ManifestCache;
use crate::queries::query::{Query, RepositoryQuery};
use crate::records::access::{accounts, people};
use crate::records::listing::MAX_SCANNED_RECORDS;
use crate::records::{links, repositories, settings};
use crate::tables::keys::successor;
use crate::tables::{Records, RecordsError, go_on_if};
use roadstead_protocol::access::authorize::DecisionReason;
use roadstead_protocol::access::caller::Caller;
use roadstead_protocol::access::messages::{
    Allowed, Authorize, Authorized, AuthorizedAnswer, AuthorizedQuery, Explain, Explanation, ReadableSources,
    RequestedPermission, VisiblePage, VisibleRepositories,
};
use roadstead_protocol::access::policy::{Verb, Verbs};
use roadstead_protocol::browse::{GetImage, ListTagDetails};
use roadstead_protocol::changes::{ListDeleted, ListTagsAt};
use roadstead_protocol::image_list::{ListImages, PlanDeletion};
use roadstead_protocol::notes::GetNotes;
use roadstead_protocol::preload::ListPreloads;
use roadstead_protocol::query::{FindParts, GetBlob, GetManifest, GetUpload, ListReferrers, ListTags, TagHistory};
use roadstead_protocol::replication::{GetCopies, GetExpiry};
use roadstead_protocol::space::{FindUnused, ListUnreferenced};
use roadstead_protocol::statistics::ListTagPulls;
use roadstead_protocol::uses::GetImageUsage;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::Time;

impl Query for Explain {
    type Answer = Explanation;
    const NAME: &'static str = "explain";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let mut caller = Caller::anonymous(self.everyone, None, Time(0));
        caller.groups = self.groups.clone().into();

        if let Some(subject) = &self.subject {
            let (kind, name) = subject.split_once(':').unwrap_or(("", subject));
            caller.name = Some(name.to_owned());
            caller.subject = Some(subject.clone());
            if matches!(kind, "user" | "robot") {
                let account = match accounts::get(records, name)? {
                    Some(account) if account.kind.into_str() == kind => account,
                    found => {
                        let other = found.map(|account| format!(", but {}", account.subject(name))).unwrap_or_default();
                        return Ok(Explanation {
                            is_allowed: false,
                            reason: format!("there is no {kind} {name}{other}"),
                        });
                    }
                };

                if !account.is_usable(settings::clock(records)?.time.max(self.at)) {
                    let what = if account.is_disabled { "is disabled" } else { "has expired" };
                    return Ok(Explanation { is_allowed: false, reason: format!("the {kind} {name} {what}") });
                }

                let by = roadstead_protocol::access::caller::CredentialKind::Word;
                caller.proof =
                    Some(roadstead_protocol::access::caller::AccountCredentials { account: name.to_owned(), by });
            } else if let Some(person) = people::get(records, subject)?.filter(|_| self.groups.is_empty()) {
                (caller.name, caller.groups) = (person.name, person.groups);
            }
        }

        let Ok(resolved) = guard::resolve_caller(records, &caller)? else {
            return Ok(Explanation { is_allowed: false, reason: "the account cannot be used".into() });
        };
        let decision = resolved.decide(self.verb, self.repository.as_str());
        if decision.is_allowed
            && let Some(reason) = obstacles::refusal(records, self.verb, &self.repository)?
        {
            return Ok(Explanation { is_allowed: false, reason });
        }

        let verb = if decision.is_allowed { "allows" } else { "denies" };
        let mut reason = match decision.reason {
            DecisionReason::Administrator => "an administrator may do everything".into(),
            DecisionReason::Rule { policy, number } => format!("rule {number} of policy {policy} {verb} it"),
            DecisionReason::Grant => "a grant of the account allows it".into(),
            DecisionReason::Everyone => "access.anonymous of the configuration allows it to everyone".into(),
            DecisionReason::Restricted => "the upstream of the mirror shows the repository only to an account".into(),
            DecisionReason::Author(author) => format!("the robot can do only what its author {author} can"),
            DecisionReason::Nothing => "no rule, grant or configuration allows it".into(),
        };

        if decision.is_allowed && matches!(self.verb, Verb::Overwrite | Verb::Delete) {
            let patterns = resolved.write_once_tags(self.repository.as_str());
            if !patterns.is_empty() {
                reason = format!("{reason}, but tags that match {} are write-once", patterns.join(" or "));
            }
        }
        if decision.is_allowed
            && matches!(self.verb, Verb::Push | Verb::Overwrite)
            && let Some(room) = obstacles::room(records, &self.repository)?
        {
            reason = format!("{reason}; {room}");
        }

        Ok(Explanation { is_allowed: decision.is_allowed, reason })
    }
}

impl Query for Authorize {
    type Answer = AuthorizedAnswer<Authorized>;
    const NAME: &'static str = "authorize";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let level = settings::level(records)?;
        let check = |resolved: ResolvedCaller| match &self.asks {
            RequestedPermission::Nothing => Ok(()),
            RequestedPermission::On(verb, repository) => resolved.check(*verb, repository),
            RequestedPermission::Keep(account) => resolved.check_owner(account),
            RequestedPermission::Administrate => resolved.check_administrator(),
            RequestedPermission::Scan => resolved.check_scanner(),
        };
        Ok(guard::resolve_caller(records, &self.caller)?.and_then(check).map(|()| Authorized { level }))
    }

    fn can_be_final(&self) -> bool {
        !self.is_strict
    }

    /// The change that follows is authorized again when it is applied, so a slightly older view is good enough here.
    fn is_final(&self, answer: &Self::Answer) -> bool {
        !self.is_strict && answer.is_ok()
    }
}

impl Query for Allowed {
    type Answer = AuthorizedAnswer<Vec<(RepositoryName, Verbs)>>;
    const NAME: &'static str = "allowed";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let reduce = |resolved: ResolvedCaller| {
            let allowed = |(name, verbs): &(RepositoryName, Verbs)| {
                (name.clone(), Verbs::of(verbs.iter().filter(|verb| resolved.check(*verb, name).is_ok())))
            };
            self.wanted.iter().map(allowed).collect()
        };
        Ok(guard::resolve_caller(records, &self.caller)?.map(reduce))
    }
}

impl<Q: RepositoryQuery> Query for AuthorizedQuery<Q> {
    type Answer = AuthorizedAnswer<Q::Answer>;
    const NAME: &'static str = Q::AUTHORIZED_NAME;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let (verb, repository) = self.query.required_permission();
        match guard::resolve_caller(records, &self.caller)?.and_then(|resolved| resolved.check(verb, repository)) {
            Ok(()) => self.query.answer(records).map(Ok),
            Err(denial) => Ok(Err(denial)),
        }
    }

    fn can_be_final(&self) -> bool {
        !self.is_strict && self.query.can_be_final()
    }

    fn prefers_fresh(&self) -> bool {
        self.query.prefers_fresh()
    }

    fn is_scan(&self) -> bool {
        self.query.is_scan()
    }

    fn is_final(&self, answer: &Self::Answer) -> bool {
        !self.is_strict && answer.as_ref().is_ok_and(|answer| self.query.is_final(answer))
    }

    fn accepts_stale(&self) -> bool {
        self.query.accepts_stale()
    }

    fn omit_cached(&mut self, cache: &dyn ManifestCache) -> Option<Bytes> {
        self.query.omit_cached(cache)
    }

    fn restore_cached(&self, answer: &mut Self::Answer, omitted: Option<Bytes>, cache: &dyn ManifestCache) {
        if let Ok(answer) = answer {
            self.query.restore_cached(answer, omitted, cache);
        }
    }
}

macro_rules! repository_query {
    ($query:ty, $name:literal, $verb:ident) => {
        impl RepositoryQuery for $query {
            const AUTHORIZED_NAME: &'static str = $name;

            fn required_permission(&self) -> (Verb, &RepositoryName) {
                (Verb::$verb, &self.repository)
            }
        }
    };
}

repository_query!(GetManifest, "asked_get_manifest", Pull);
repository_query!(GetUpload, "asked_get_upload", Push);
repository_query!(ListTags, "asked_list_tags", Pull);
repository_query!(ListReferrers, "asked_list_referrers", Pull);
repository_query!(TagHistory, "asked_tag_history", Pull);
repository_query!(ListTagsAt, "asked_list_tags_at", Pull);
repository_query!(ListDeleted, "asked_list_deleted", Pull);
repository_query!(GetImageUsage, "asked_get_uses", Pull);
repository_query!(ListTagDetails, "asked_list_tag_details", Pull);
repository_query!(ListImages, "asked_list_images", Pull);
repository_query!(PlanDeletion, "asked_plan_deletion", Pull);
repository_query!(ListTagPulls, "asked_list_tag_pulls", Pull);
repository_query!(FindUnused, "asked_find_unused", Pull);
repository_query!(ListUnreferenced, "asked_list_unreferenced", Pull);
repository_query!(FindParts, "asked_find_parts", Push);
repository_query!(GetNotes, "asked_get_notes", Pull);
repository_query!(GetCopies, "asked_get_copies", Pull);
repository_query!(GetExpiry, "asked_get_expiry", Pull);
repository_query!(ListPreloads, "asked_list_preloads", Pull);
repository_query!(GetImage, "asked_get_image", Pull);
repository_query!(roadstead_protocol::scan::queries::GetScans, "asked_get_scans", Pull);

impl RepositoryQuery for GetBlob {
    const AUTHORIZED_NAME: &'static str = "asked_get_blob";

    fn required_permission(&self) -> (Verb, &RepositoryName) {
        (if self.for_push { Verb::Push } else { Verb::Pull }, &self.repository)
    }
}

impl Query for VisibleRepositories {
    type Answer = AuthorizedAnswer<VisiblePage>;
    const NAME: &'static str = "visible_repositories";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let resolved = match guard::resolve_caller(records, &self.caller)? {
            Ok(resolved) => resolved,
            Err(denial) => return Ok(Err(denial)),
        };

        let after = self.last.as_ref().map_or_else(Vec::new, |last| successor(last.as_bytes()));
        let mut page = VisiblePage { items: Vec::new(), more: false, examined: None };
        let mut visited = 0;
        for prefix in resolved.visible_prefixes().iter() {
            let from = after.as_slice().max(prefix.as_bytes());
            repositories::visit_with_prefix(records, from, prefix, &mut |name| {
                visited += 1;
                if self.in_steps && visited == MAX_SCANNED_RECORDS {
                    page.examined = Some(name.as_str().to_owned());
                }

                if resolved.can_list(&name) {
                    if page.items.len() == self.limit {
                        (page.more, page.examined) = (true, None);
                        return ControlFlow::Break(());
                    }
                    page.items.push(name);
                }
                if page.examined.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;

            if page.more || page.examined.is_some() {
                break;
            }
        }

        Ok(Ok(page))
    }
}

impl Query for ReadableSources {
    type Answer = AuthorizedAnswer<Vec<RepositoryName>>;
    const NAME: &'static str = "readable_sources";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let resolved = match guard::resolve_caller(records, &self.caller)? {
            Ok(resolved) => resolved,
            Err(denial) => return Ok(Err(denial)),
        };

        let mut found = Vec::new();
        let mut scanned = 0;
        links::visit_repositories_of_blob(records, &self.digest, &mut |name| {
            scanned += 1;
            if resolved.check(Verb::Pull, &name).is_ok() {
                found.push(name);
            }
            go_on_if(found.len() < self.limit && scanned < MAX_SCANNED_RECORDS)
        })?;

        Ok(Ok(found))
    }
}
