//! The API operation that lists the recent refusals.

use std::cmp::Reverse;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use futures::future::try_join_all;

use super::coverage;
use super::filter::Filter;
use crate::api::{ApiContext, ApiResult, Handler, ResourceHandler};
use roadstead_api::activity::{ListRefusals, RefusalList, RefusalRecord};
use roadstead_api::policies::Policies;
use roadstead_protocol::access::caller::Caller;
use roadstead_protocol::access::denial::{DenialCause, DenialExplanation};
use roadstead_protocol::access::messages::GetAccount;
use roadstead_protocol::activity::Topic;
use roadstead_protocol::activity::refusals::{MAX_REFUSAL_MINUTES, RefusalKey, RefusalReason, RefusedRequest, Repeats};
use roadstead_types::message;
use roadstead_types::message::Message;
use roadstead_types::time::{Time, rfc3339};

/// Replaces the address of an outsider. No client has it.
const HIDDEN_ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

impl Handler for ListRefusals {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<RefusalList> {
        let minutes = self.minutes.unwrap_or(MAX_REFUSAL_MINUTES);
        let (summary, coverage) = coverage::collect(context, Topic::Refusals, minutes).await?;

        let filter = Filter::new(context, self.repository, self.account);
        let mut found = summary.refusals;
        found.retain(|(key, _)| {
            filter.has_repository(key.repository.as_ref())
                && filter.has_account(key.account.as_deref())
                && self.reason.is_none_or(|reason| reason == key.reason)
                // A refused login names no tag, and may be why the pull of this one has failed.
                && (self.reference.is_none() || key.reference.is_none() || self.reference == key.reference)
        });

        let team = Team::of(context, &found).await?;
        if let Some(team) = &team {
            found = team.hide_addresses(found);
        }
        // Only now, or the filter would confirm a hidden address.
        found.retain(|(key, _)| self.address.is_none_or(|address| address == key.address));

        let shows_routine = self.all.unwrap_or(false) || self.reason.is_some();
        let routine = found.extract_if(.., |(key, _)| key.reason.is_routine() && !shows_routine);
        let routine = routine.map(|(_, repeats)| repeats.count).sum();

        found.sort_unstable_by_key(|(_, repeats)| Reverse(repeats.last));
        let more = found.len() > self.limit.0;
        let refusals = found.into_iter().take(self.limit.0).map(|refusal| record(refusal, team.as_ref())).collect();
        Ok(RefusalList { coverage, refusals, more, routine })
    }
}

/// What belongs to a repository administrator. Everything else is of outsiders.
struct Team {
    /// Its own subject and those of its robots, each with the time since which the name is theirs.
    accounts: BTreeMap<String, Time>,
    policies: BTreeSet<String>,
}

impl Team {
    /// `None` for an administrator of the registry.
    async fn of(context: ApiContext<'_>, refusals: &[RefusedRequest]) -> ApiResult<Option<Self>> {
        if context.area.is_none() {
            return Ok(None);
        }

        let robots: BTreeSet<&str> =
            refusals.iter().filter_map(|(key, _)| key.account.as_deref()?.strip_prefix("robot:")).collect();
        let robots =
            try_join_all(robots.into_iter().map(|name| context.index.query(GetAccount { name: name.to_owned() })));
        let managed = robots.await?.into_iter().flatten().filter(|robot| context.shows_account(robot));

        let mut accounts: BTreeMap<_, _> =
            managed.map(|robot| (format!("robot:{}", robot.name), robot.created)).collect();
        if let Some(Caller { subject: Some(subject), proof, .. }) = context.caller() {
            let account = match proof {
                Some(proof) => context.index.query(GetAccount { name: proof.account }).await?,
                None => None,
            };
            accounts.insert(subject, account.map(|account| account.created).unwrap_or_default());
        }

        let policies = Policies::all(context).await?.into_iter().map(|policy| policy.name).collect();
        Ok(Some(Self { accounts, policies }))
    }

    /// A refusal from before an account was created is of a deleted one with the same name.
    fn is_outsider(&self, key: &RefusalKey, repeats: &Repeats) -> bool {
        let created = key.account.as_ref().and_then(|account| self.accounts.get(account));
        created.is_none_or(|created| repeats.first < *created)
    }

    /// Refusals that differ only in a hidden address become repeats.
    fn hide_addresses(&self, refusals: Vec<RefusedRequest>) -> Vec<RefusedRequest> {
        let mut folded: BTreeMap<RefusalKey, Repeats> = BTreeMap::new();
        for (mut key, repeats) in refusals {
            if self.is_outsider(&key, &repeats) {
                key.address = HIDDEN_ADDRESS;
            }
            match folded.entry(key) {
                Entry::Vacant(entry) => drop(entry.insert(repeats)),
                Entry::Occupied(mut entry) => entry.get_mut().add(repeats),
            }
        }
        folded.into_iter().collect()
    }
}

fn record((key, repeats): RefusedRequest, team: Option<&Team>) -> RefusalRecord {
    let is_outsider = team.is_some_and(|team| team.is_outsider(&key, &repeats));
    // These messages can be about the caller, such as its limit, and not about the repository.
    let may_describe_caller =
        matches!(key.reason, RefusalReason::RateLimit | RefusalReason::Unavailable | RefusalReason::Other);

    let detail = match &repeats.denial {
        Some(denial) => explain(denial, key.account.is_none(), team, is_outsider),
        None if is_outsider && may_describe_caller => Message::default(),
        // The client was told that the repository does not exist.
        None if key.reason == RefusalReason::Denied && repeats.status == 404 => {
            message!("the account may not pull this repository", "這個帳號不可拉取這個儲存庫")
        }
        None => repeats.message.into(),
    };

    RefusalRecord {
        first: rfc3339(repeats.first),
        last: rfc3339(repeats.last),
        count: repeats.count,
        account: key.account,
        address: (!is_outsider).then(|| key.address.to_string()),
        attempt: key.attempt,
        repository: key.repository.as_ref().map(ToString::to_string),
        reference: key.reference,
        status: repeats.status,
        reason: key.reason,
        detail,
    }
}

fn explain(denial: &DenialExplanation, is_anonymous: bool, team: Option<&Team>, is_outsider: bool) -> Message {
    let verb = denial.verb.into_str();
    let cause = match &denial.cause {
        DenialCause::NoGrant if is_anonymous => {
            message!("no rule allows {verb} without a login", "沒有規則允許未登入者執行 {verb}")
        }
        DenialCause::NoGrant => message!("no rule or grant allows {verb}", "沒有規則或授權允許 {verb}"),
        DenialCause::Rule { policy, number } if team.is_none_or(|team| team.policies.contains(policy)) => {
            message!("rule {number} of policy {policy} denies {verb}", "原則 {policy} 的第 {number} 條規則拒絕 {verb}")
        }
        DenialCause::Author(author) if !is_outsider => {
            message!(
                "the robot cannot {verb}, because its author {author} cannot",
                "建立者 {author} 無法 {verb}，因此機器人帳號也不行"
            )
        }
        DenialCause::Rule { .. } | DenialCause::Author(_) => {
            message!("a rule that you do not manage denies {verb}", "不由您管理的規則拒絕 {verb}")
        }
        DenialCause::Restricted => {
            message!(
                "the upstream of the mirror shows the repository only to an account",
                "鏡像站的上游只對帳號顯示這個儲存庫"
            )
        }
        DenialCause::TokenScope => {
            message!("{verb} is allowed, but the token does not include it", "已允許 {verb}，但權杖不包含這項權限")
        }
        DenialCause::Revoked => {
            return message!(
                "the password or token was revoked, or the account is disabled, expired or deleted",
                "密碼或權杖已撤銷，或帳號已停用、到期或刪除"
            );
        }
    };

    let absent = (!denial.has_repository).then(|| message!("the repository does not exist here", "這裡沒有這個儲存庫"));
    Message::clauses([cause].into_iter().chain(absent))
}
