//! The API operation that says whether a subject can do something in a repository, and why.

use std::collections::BTreeSet;

use crate::api::{ApiContext, ApiResult, Handler};
use roadstead_api::policies::{self as api, Explanation};
use roadstead_core::api_error::{bad_request, permission_denied};
use roadstead_index::read_only_message;
use roadstead_protocol::access::messages::{Explain, ListIssuers};
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::access::unknown_names::{assigned_groups, group_problem};
use roadstead_types::message;
use roadstead_types::message::Message;

/// Stands for a caller who has logged in, and whom no rule names. No account or repository can have this name.
const ANY_PERSON: &str = "(any)";

/// Refuses a name that no group can have.
pub async fn check_groups(context: ApiContext<'_>, groups: &BTreeSet<String>) -> ApiResult {
    if groups.is_empty() {
        return Ok(());
    }
    if groups.iter().any(|group| group.contains('*')) {
        return Err(bad_request(message!("this is a pattern; name one group", "這是樣式；請指定單一群組")));
    }

    let issuers = context.index.query(ListIssuers).await?;
    let assigned = assigned_groups(issuers.iter().map(|view| &view.issuer));
    groups.iter().find_map(|group| group_problem(group, &assigned)).map_or(Ok(()), |problem| Err(bad_request(problem)))
}

/// Why the configuration refuses a verb to every caller.
fn refusal_of_configuration(context: ApiContext<'_>, verb: Verb) -> Option<Message> {
    match verb {
        Verb::Push | Verb::Overwrite | Verb::Delete if context.config.storage.read_only => Some(read_only_message()),
        Verb::Delete if !context.config.delete.enabled => Some(message!(
            "deletion is disabled in this registry (delete.enabled)",
            "這個 registry 已停用刪除（delete.enabled）"
        )),
        _ => None,
    }
}

/// The answer for one caller. `None` is one without a login.
async fn explain_caller(
    context: ApiContext<'_>,
    request: &api::Explain,
    subject: Option<&str>,
) -> ApiResult<Explanation> {
    let query = Explain {
        subject: subject.map(str::to_owned),
        groups: request.group.clone(),
        verb: request.verb,
        repository: request.repository.clone(),
        everyone: context.everyone,
        at: context.index.time(),
    };
    let found = context.index.query(query).await?;

    Ok(match refusal_of_configuration(context, request.verb).filter(|_| found.is_allowed) {
        Some(reason) => Explanation { allowed: false, reason },
        None => Explanation { allowed: found.is_allowed, reason: found.reason.into() },
    })
}

/// The answer for all who have logged in and have the groups of the request.
async fn explain_any_person(context: ApiContext<'_>, request: &api::Explain) -> ApiResult<Explanation> {
    let found = explain_caller(context, request, Some(ANY_PERSON)).await?;
    let caveat = message!(
        "a rule for a single account, or for another of its groups, can change that",
        "針對個別帳號或其其他群組的規則可能改變這個結果"
    );
    Ok(Explanation { reason: Message::clauses([found.reason, caveat]), ..found })
}

async fn explain_everyone(context: ApiContext<'_>, request: &api::Explain) -> ApiResult<Explanation> {
    let with_login = explain_any_person(context, request).await?;
    let without = explain_caller(context, request, None).await?;
    if with_login.allowed && !without.allowed {
        return Ok(Explanation {
            allowed: false,
            reason: message!("without a login, {reason}", "未登入時，{reason}", reason = without.reason),
        });
    }
    Ok(with_login)
}

impl Handler for api::Explain {
    async fn handle(mut self, context: ApiContext<'_>, (): ()) -> ApiResult<Explanation> {
        let subject = self.subject.take().unwrap_or_else(|| "anonymous".to_owned());
        let group = subject.strip_prefix("group:");
        self.group.extend(group.map(str::to_owned));
        check_groups(context, &self.group).await?;

        if !context.shows(&Pattern::exactly(&self.repository)) {
            return Err(permission_denied(message!(
                "permission denied: you do not administer this repository",
                "權限不足：您不是這個儲存庫的管理者"
            )));
        }

        if context.is_of_other_team(&subject).await? {
            return Err(permission_denied(message!(
                "permission denied: you do not administer the team of this robot",
                "權限不足：您不是這個機器人帳號所屬團隊的管理者"
            )));
        }

        match subject.as_str() {
            "anonymous" => explain_caller(context, &self, None).await,
            "everyone" => explain_everyone(context, &self).await,
            _ if group.is_some() || subject == "authenticated" => explain_any_person(context, &self).await,
            caller => explain_caller(context, &self, Some(caller)).await,
        }
    }
}
