//! Who can do what in a repository. Repository administrators give and take access here, and make robots for CI systems.

use strum::VariantArray;

use askama::Template;
use axum::extract::Path;
use axum::routing::{get, post};
use axum::{Form, Router};
use http::StatusCode;
use serde::Deserialize;

use super::check::{Check, ask};
use super::members::{AccessRow, access_rows};
use crate::api::{changed_meanwhile, check_object_name};
use crate::features::accounts::web::new_tokens::{TokenForm, show_token};
use crate::features::audit;
use crate::features::policies::api::{edit, edit_with_stored_patterns, messages};
use crate::web::forms::{go_to, invalid_field};
use crate::web::frame::Frame;
use crate::web::notice::Done;
use crate::web::questions::Question;
use crate::web::rules::rule_text;
use crate::web::texts::{Texts, fill, fill_all};
use crate::web::{AtField, PageContext, PageError, PageExtension, PageResult};
use roadstead_api::accounts::{ChangeAccountFields, CreateAccount, NewAccount};
use roadstead_api::endpoint::Endpoint;
use roadstead_api::grants::GrantBody;
use roadstead_api::policies::{NamedPolicy, Policies};
use roadstead_api::resource::Resource;
use roadstead_api::tokens::CreateToken;
use roadstead_core::api_error::ApiError;
use roadstead_protocol::access::messages::{AccountKind, ListPolicies};
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::access::policy::{Policy, PolicyEdit, Role, Rule, SubjectPattern, Verb, Verbs};
use roadstead_protocol::access::team;

pub fn routes() -> Router {
    Router::new()
        .route("/-/access/{*repositories}", get(show))
        .route("/-/access", get(ask).post(give))
        .route("/-/access/remove", post(take))
        .route("/-/access/robot", post(create_robot))
}

impl Texts {
    /// A role for people.
    pub fn role_name(&self, role: Role) -> &'static str {
        match role {
            Role::Pull => self.role_pull,
            Role::Create => self.role_create,
            Role::Push => self.role_push,
            Role::Delete => self.role_delete,
            Role::Admin => self.role_admin,
        }
    }

    /// What a role consists of, for people.
    pub fn verb_name(&self, verb: Verb) -> &'static str {
        match verb {
            Verb::Pull => self.role_pull,
            Verb::Push => self.role_create,
            Verb::Overwrite => self.verb_overwrite,
            Verb::Delete => self.verb_delete,
            Verb::Admin => self.verb_admin,
        }
    }

    /// The roles of a form, with their names.
    pub fn roles(&self) -> Vec<(&'static str, &'static str)> {
        Role::VARIANTS.iter().copied().map(|role| (role.into_str(), self.role_name(role))).collect()
    }
}

#[derive(Template)]
#[template(path = "policies/access.html")]
struct AccessPage<'p> {
    frame: Frame,
    title: String,
    repositories: String,
    rows: Vec<AccessRow>,
    /// Who the forms are about.
    subject: String,
    check: &'p Check,
}

impl AccessPage<'_> {
    fn is_asked(&self, verb: &str) -> bool {
        self.check.is_asked(verb)
    }
}

fn pattern(text: &str) -> Result<Pattern, PageError> {
    text.parse::<Pattern>().map_err(|error| invalid_field(error.to_string()))
}

async fn policies(context: &PageContext) -> Result<Vec<NamedPolicy>, PageError> {
    Ok(context.call(Policies::list()).await?.0)
}

async fn show(context: PageExtension, Path(text): Path<String>) -> PageResult {
    access_page(&context, &text, &Check::about(&text)).await
}

/// The page about the repositories of a pattern, or without one only its questions.
pub(super) async fn access_page(context: &PageContext, text: &str, check: &Check) -> PageResult {
    let frame = Frame::for_pattern(context, text).await?;
    let t = frame.language.texts();
    let rows = if text.is_empty() { Vec::new() } else { access_rows(context, &pattern(text)?).await? };
    check.mistake.page(&AccessPage {
        title: if text.is_empty() { t.ask.to_owned() } else { fill(t.access_to, text) },
        subject: check.subject().to_owned(),
        repositories: text.to_owned(),
        rows,
        check,
        frame,
    })
}

/// A name without a kind is that of a user or a robot.
pub(super) async fn complete(context: &PageContext, subject: &str) -> Result<String, ApiError> {
    match subject.trim() {
        word @ ("everyone" | "authenticated") => Ok(word.to_owned()),
        name => audit::api::subject(context.api(), name.to_owned()).await,
    }
}

#[derive(Deserialize)]
struct GiveForm {
    subject: String,
    role: Role,
    repositories: String,
}

async fn give(context: PageExtension, Form(form): Form<GiveForm>) -> PageResult {
    let subject = complete(&context, &form.subject).await.at("subject")?;
    let subject: SubjectPattern = subject.parse().map_err(invalid_field).at("subject")?;
    let pattern = pattern(form.repositories.trim()).at("repositories")?;
    let known = policies(&context).await?;
    context.api().check_patterns(&[grant(pattern.as_str(), form.role)][..]).await.at("repositories")?;

    // Access that is given here goes to one policy for each pattern.
    let is_about = |named: &&NamedPolicy| {
        team::of_subject(&named.name).is_none()
            && named.policy.write_once.is_empty()
            && !named.policy.rules.is_empty()
            && named.policy.rules.iter().all(|rule| rule.repositories == [pattern.clone()])
    };
    let (name, before) = if let Some(named) = known.iter().find(is_about) {
        (named.name.clone(), Some(named.policy.clone()))
    } else {
        // A name may be taken by a policy that a repository administrator cannot see.
        let name = policy_name(pattern.as_str(), &context.api().index.query(ListPolicies).await?);
        let request = Policies::list();
        let caller = context.api().authorize(request.permission(), request.is_for_repository_admins()).await?;
        (caller.context().name_in_team(&name, &[grant(pattern.as_str(), form.role)][..]).await?, None)
    };
    let mut policy = before.clone().unwrap_or_default();
    context.confirm(replaced_roles(context.texts(), &policy, &subject, &pattern, form.role))?;

    for rule in &mut policy.rules {
        if rule.role.is_some() {
            rule.subjects.retain(|known| *known != subject);
        }
    }
    policy.rules.retain(|rule| !rule.subjects.is_empty());
    let same = policy.rules.iter_mut().find(|rule| rule.role == Some(form.role));
    match same {
        Some(rule) => rule.subjects.push(subject.clone()),
        None => policy.rules.push(Rule {
            subjects: vec![subject.clone()],
            repositories: vec![pattern.clone()],
            role: Some(form.role),
            allow: Verbs::NONE,
            deny: Verbs::NONE,
            groups_from: None,
        }),
    }
    let mut warnings = edit(context.api(), PolicyEdit { name, before, after: Some(policy) }).await.at("subject")?;
    warnings.retain(|warning| warning.subject.as_deref() == Some(subject.as_str()));
    go_to(&format!("/-/access/{pattern}"), Done::Saved.cookie_with(subject.as_str(), &messages(warnings)))
}

/// Asks before a role replaces one that allows more.
fn replaced_roles(t: &Texts, policy: &Policy, subject: &SubjectPattern, pattern: &Pattern, new: Role) -> Question {
    let roles = policy.rules.iter().filter(|rule| rule.subjects.contains(subject)).filter_map(|rule| rule.role);
    let larger = roles.filter(|role| role.verbs().union(new.verbs()) != new.verbs());
    let line = |role| {
        fill_all(t.effects.replaces_role, &[subject.as_str(), t.role_name(role), pattern.as_str(), t.role_name(new)])
    };

    let mut question = Question::default();
    question.consequences.extend(larger.map(line));
    question
}

fn grant(repositories: &str, role: Role) -> GrantBody {
    GrantBody { repositories: repositories.to_owned(), role: Some(role), verbs: Vec::new() }
}

/// A free name for the policy of a pattern.
fn policy_name(pattern: &str, known: &[(String, Policy)]) -> String {
    let words = pattern.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let mut base = words.collect::<Vec<_>>().join("-").to_ascii_lowercase();
    base.truncate(50);
    let base = base.trim_end_matches('-');
    let base = if base.is_empty() { "all" } else { base };
    let is_free = |name: &String| known.iter().all(|(taken, _)| taken.rsplit('+').next() != Some(name));
    let others = (2..).map(|number| format!("{base}-{number}"));
    std::iter::once(base.to_owned()).chain(others).find(is_free).unwrap_or_default()
}

#[derive(Deserialize)]
struct TakeForm {
    policy: String,
    rule: usize,
    subject: String,
    repositories: String,
    next: String,
}

/// Removes a subject from a rule, for these repositories only. The rule keeps its other subjects, and the subject its other repositories.
fn remove_access(policy: &mut Policy, number: usize, subject: &str, repositories: &str) -> Option<()> {
    let rule = policy.rules.get_mut(number)?;
    let subject = rule.subjects.iter().find(|known| known.as_str() == subject)?.clone();
    let others: Vec<_> = rule.repositories.iter().filter(|known| known.as_str() != repositories).cloned().collect();
    if others.len() == rule.repositories.len() {
        return None;
    }

    let kept = Rule { subjects: vec![subject.clone()], repositories: others, ..rule.clone() };
    rule.subjects.retain(|known| *known != subject);
    if rule.subjects.is_empty() {
        policy.rules.remove(number);
    }
    if !kept.repositories.is_empty() {
        policy.rules.push(kept);
    }
    Some(())
}

async fn take(context: PageExtension, Form(form): Form<TakeForm>) -> PageResult {
    let TakeForm { policy: name, rule, subject, repositories, next } = form;
    let named = context.call(Policies::get(&name)).await?;
    let mut policy = named.policy.clone();
    remove_access(&mut policy, rule, &subject, &repositories).ok_or_else(changed_meanwhile)?;
    let after = (!policy.rules.is_empty() || !policy.write_once.is_empty()).then_some(policy);

    let t = context.texts();
    let removed = &named.policy.rules[rule];
    let mut question = Question::of_policy(t, &name, &named.policy, after.as_ref());
    if question.protections.is_empty() {
        question
            .consequences
            .push(fill_all(t.effects.takes_access, &[&rule_text(t, removed), &repositories, &subject]));
    }
    let done = if question.protections.is_empty() { Done::Gone } else { Done::Lifted };
    context.confirm(question)?;

    edit_with_stored_patterns(context.api(), PolicyEdit { name, before: Some(named.policy), after }).await?;
    go_to(&next, done.cookie(&subject))
}

#[derive(Deserialize)]
struct RobotForm {
    name: String,
    role: Role,
    repositories: String,
    #[serde(flatten)]
    token: TokenForm,
}

/// Creates a robot for a CI system, with its first token.
async fn create_robot(context: PageExtension, Form(form): Form<RobotForm>) -> PageResult {
    let RobotForm { name, role, repositories, token } = form;
    let request = CreateAccount { kind: AccountKind::Robot };
    context.api().authorize(request.permission(), request.is_for_repository_admins()).await?;

    let name = name.trim().to_owned();
    check_object_name("robot", &name).at("name")?;
    let repositories = pattern(repositories.trim()).at("repositories")?;
    let grants = vec![grant(repositories.as_str(), role)];
    context.api().check_patterns(grants.as_slice()).await.at("repositories")?;
    let token = token.new_token(context.request.app.index.time())?;

    let change = ChangeAccountFields { grants: Some(grants.clone()), ..ChangeAccountFields::default() };
    let account = NewAccount { name, password: None, change };
    let created = context.send(request, account).await;
    let is_outside = created.as_ref().is_err_and(|error| error.status == StatusCode::FORBIDDEN);
    let name = created.at(if is_outside { "repositories" } else { "name" })?.name;

    let issued = context.send(CreateToken { kind: AccountKind::Robot, name }, token.clone()).await?;
    show_token(&context, issued, token, &grants, &format!("/-/access/{repositories}"))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn the_policy_of_a_pattern_gets_a_free_name() {
        let named = |name: &str| (name.to_owned(), Policy::default());
        assert_eq!(policy_name("team/app", &[]), "team-app");
        assert_eq!(policy_name("team/**", &[named("team")]), "team-2");
        assert_eq!(policy_name("**", &[]), "all");
        assert!(roadstead_protocol::access::unknown_names::is_account_name(&policy_name(&"a._-/".repeat(40), &[])));
    }

    #[test]
    fn access_is_taken_from_one_subject_in_one_place() {
        let read = |text: &str| serde_saphyr::from_str::<Policy>(text).unwrap();
        let rule = "{subjects: [user:bob, group:dev], repositories: [a, b], role: push}";
        let mut policy = read(&format!("rules: [{rule}]"));
        remove_access(&mut policy, 0, "user:bob", "a").unwrap();
        let others = "{subjects: [group:dev], repositories: [a, b], role: push}";
        assert_eq!(
            policy,
            read(&format!("rules: [{others}, {{subjects: [user:bob], repositories: [b], role: push}}]"))
        );
        remove_access(&mut policy, 1, "user:bob", "b").unwrap();
        assert_eq!(policy, read(&format!("rules: [{others}]")));
        assert!(remove_access(&mut policy, 0, "user:bob", "a").is_none(), "it has changed in the meantime");
        assert!(remove_access(&mut policy, 0, "group:dev", "c").is_none() && policy.rules.len() == 1);
    }
}
