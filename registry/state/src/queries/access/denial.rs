//! The query that says why a caller was denied.

use crate::features::access::guard::{self, ResolvedCaller};
use crate::queries::query::Query;
use crate::records::repositories;
use crate::tables::{Records, RecordsError};
use roadstead_protocol::access::authorize::DecisionReason;
use roadstead_protocol::access::denial::{DenialCause, DenialExplanation, ExplainDenial};
use roadstead_protocol::access::policy::Verb;
use roadstead_types::repository_name::RepositoryName;

impl Query for ExplainDenial {
    type Answer = Option<DenialExplanation>;
    const NAME: &'static str = "explain_denial";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let resolved = guard::resolve_caller(records, &self.caller)?;
        let has_repository = repositories::exists(records, &self.repository)?;

        Ok(self.verbs.iter().find_map(|verb| {
            let cause = match &resolved {
                Ok(caller) => cause(caller, *verb, &self.repository)?,
                Err(_) => DenialCause::Revoked,
            };
            Some(DenialExplanation { verb: *verb, cause, has_repository })
        }))
    }
}

fn cause(caller: &ResolvedCaller, verb: Verb, repository: &RepositoryName) -> Option<DenialCause> {
    caller.check(verb, repository).err()?;

    let decision = caller.decide(verb, repository.as_str());
    Some(match decision.reason {
        _ if decision.is_allowed => DenialCause::TokenScope,
        DecisionReason::Rule { policy, number } => DenialCause::Rule { policy: policy.to_owned(), number },
        DecisionReason::Restricted => DenialCause::Restricted,
        DecisionReason::Author(author) => DenialCause::Author(author.to_owned()),
        DecisionReason::Nothing | DecisionReason::Administrator | DecisionReason::Grant | DecisionReason::Everyone => {
            DenialCause::NoGrant
        }
    })
}
