//! Exceptions in the web UI: the repositories that a new one is offered, and the warnings on its page.

use roadstead_api::text::{Translated, translated};

use crate::features::stored::web::{StoredPages, render_warnings};
use crate::web::documents::fields::Field;
use crate::web::documents::resource_form::{Introduction, Preset};
use crate::web::forms::invalid_field;
use crate::web::texts::Texts;
use crate::web::{PageContext, PageError};
use roadstead_api::exceptions::{CheckExceptions, Exception, ExceptionNames};
use roadstead_api::stored::Named;
use roadstead_core::admission::rules::Rules;
use roadstead_protocol::access::pattern::{Pattern, matches_any};
use roadstead_types::message::Message;
use roadstead_types::repository_name::RepositoryName;

/// An exception can have 50 patterns.
const MAX_OFFERED_PATTERNS: usize = 49;

/// The repositories in which gates look at findings.
pub(super) fn gate_patterns(rules: &Rules) -> Vec<Pattern> {
    let gates = rules.gates.iter().filter(|gate| gate.spec.vulnerabilities.is_some());
    let mut patterns: Vec<_> = gates.flat_map(|gate| gate.scope.repositories.clone()).collect();
    patterns.sort();
    patterns.dedup();
    patterns
}

/// The repositories with which the form for a finding begins. An exception counts where an image is admitted, so outside of all gates
/// it gets theirs. They are for administrators only.
pub(crate) async fn offered_repositories(
    context: &PageContext,
    repository: &RepositoryName,
    is_administrator: bool,
) -> String {
    // The tab of the findings shows such an error itself.
    let rules = if is_administrator { Rules::current(context.api().index).await.ok() } else { None };
    let gated = rules.map(|rules| gate_patterns(&rules)).filter(|gated| !matches_any(gated, repository.as_str()));
    let offered = gated.iter().flatten().take(MAX_OFFERED_PATTERNS).map(Pattern::as_str);
    offered.chain([repository.as_str()]).collect::<Vec<_>>().join(" ")
}

impl StoredPages for Exception {
    const TITLE: Translated = translated("Exceptions", "例外");
    const INTRODUCTION: Introduction = super::form::INTRODUCTION;
    const PRESETS: &[Preset] = super::form::PRESETS;
    const FORM: &[Field] = super::form::FORM;

    fn delete_hint(t: &Texts) -> &'static str {
        t.security.delete_exception_hint
    }

    fn check_typed(&self, context: &PageContext, before: Option<&Self>) -> Result<(), PageError> {
        let is_new_date = before.is_none_or(|before| before.expires != self.expires);
        if is_new_date && self.expiry().is_ok_and(|end| end <= context.request.app.index.time()) {
            return Err(invalid_field(Message::from(context.texts().effects.is_past).in_field("expires")));
        }
        Ok(())
    }

    async fn details(context: &PageContext, named: &Named<Self>) -> Result<String, PageError> {
        let warnings = match context.send(CheckExceptions {}, ExceptionNames { names: vec![named.name.clone()] }).await
        {
            Ok(checks) => checks.warnings.into_values().flatten().collect(),
            // The page must open all the same.
            Err(error) => vec![error.message.clone()],
        };
        render_warnings(context, warnings)
    }
}
