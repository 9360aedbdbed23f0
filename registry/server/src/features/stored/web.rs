//! The editor of stored resources.

use askama::Template;

use super::StoredFeature;
use super::api::put;
use crate::web::documents::fields::Field;
use crate::web::documents::resource_form::{Introduction, Preset, ResourceForm};
use crate::web::documents::{DocumentForm, ResourcePages, Trial};
use crate::web::texts::{Language, Texts};
use crate::web::{PageContext, PageError, PageResult, not_found, render};
use roadstead_api::endpoint::Endpoint;
use roadstead_api::health::State;
use roadstead_api::resource::Resource;
use roadstead_api::stored::{Named, Stored, StoredKind};
use roadstead_api::text::Translated;
use roadstead_client::times::now;
use roadstead_types::message::Message;

/// What is particular to the editor of one kind: see [`ResourceForm`] and [`ResourcePages`].
pub(crate) trait StoredPages: StoredKind {
    const TITLE: Translated;
    const INTRODUCTION: Introduction;
    const PRESETS: &[Preset];
    const FORM: &[Field];
    const TRIAL: Option<Translated> = None;

    fn delete_hint(t: &Texts) -> &'static str;

    /// What the object does, in one line.
    fn description(&self, _: &Texts) -> String {
        self.summary(now())
    }

    fn state(&self) -> Option<State> {
        None
    }

    /// Asks about a change that lifts a protection, and refuses what the API takes only so that an old file can be applied again.
    /// `before` is the stored object.
    fn check_typed(&self, _: &PageContext, _before: Option<&Self>) -> Result<(), PageError> {
        Ok(())
    }

    fn try_out(_: &PageContext, _: &DocumentForm) -> impl Future<Output = Result<String, PageError>> + Send {
        async { Err(not_found()) }
    }

    fn details(context: &PageContext, named: &Named<Self>) -> impl Future<Output = Result<String, PageError>> + Send;
}

#[derive(Template)]
#[template(path = "stored/details.html")]
struct Details {
    t: &'static Texts,
    state: Option<State>,
    summary: String,
    author: Option<String>,
    /// In HTML.
    more: String,
}

#[derive(Template)]
#[template(path = "stored/warnings.html")]
struct Warnings {
    t: &'static Texts,
    warnings: Vec<Message>,
}

/// The details of an object that may not do what its author meant.
pub(crate) fn render_warnings(context: &PageContext, warnings: Vec<Message>) -> Result<String, PageError> {
    render(&Warnings { t: context.texts(), warnings })
}

impl<K: StoredFeature> ResourceForm for Stored<K> {
    const INTRODUCTION: Introduction = K::INTRODUCTION;
    const PRESETS: &'static [Preset] = K::PRESETS;
    const FORM: &'static [Field] = K::FORM;
}

impl<K: StoredFeature> ResourcePages for Stored<K> {
    const TRIAL: Option<Translated> = K::TRIAL;

    fn title(language: Language) -> &'static str {
        language.choose(K::TITLE)
    }

    fn summary(t: &Texts, named: Named<K>) -> String {
        named.spec.description(t)
    }

    fn state(named: &Named<K>) -> Option<State> {
        named.spec.state()
    }

    fn delete_hint(t: &Texts) -> &'static str {
        K::delete_hint(t)
    }

    async fn try_out(context: &PageContext, form: &DocumentForm) -> Result<Trial, PageError> {
        K::try_out(context, form).await.map(Trial::of_html)
    }

    async fn details(context: &PageContext, named: &Named<K>) -> Result<String, PageError> {
        let t = context.texts();
        let more = K::details(context, named).await?;
        render(&Details {
            t,
            state: named.spec.state(),
            summary: named.spec.description(t),
            author: named.authored.text(),
            more,
        })
    }

    async fn save(context: &PageContext, form: DocumentForm, before: Option<Named<K>>) -> PageResult {
        let request = Self::put(&form.name);
        let spec = form.read::<K>()?;
        form.check(before.as_ref().map(|before| &before.spec))?;
        spec.check_typed(context, before.as_ref().map(|before| &before.spec))?;
        let caller = context.api().authorize(request.permission(), request.is_for_repository_admins()).await?;
        caller.context().check_patterns(&spec).await?;
        put(caller.context(), &form.name, &spec, Some(before.map_or(0, |before| before.revision))).await?;
        form.saved::<Self>(&[])
    }
}
