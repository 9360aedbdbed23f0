//! The editor of documents, which is the same for all kinds: a list, a form with a trial, and a deletion.

mod controls;
pub mod editor;
pub mod fields;
mod invalid;
mod remote_account;
pub mod resource_form;

use askama::Template;
use axum::Router;
use axum::extract::Path;
use axum::routing::get;
use http::StatusCode;
use serde::{Deserialize, Serialize};

use super::forms::{Fields, fingerprint, go_to, invalid_field};
use super::frame::{Frame, query};
use super::notice::Done;
use super::questions::Question;
use super::texts::{Language, Texts, fill};
use super::{PAGE_ROWS, PageContext, PageError, PageExtension, PageResult, not_found, page, render};
use crate::api::{ResourceHandler, changed_meanwhile, conflict};
use invalid::{InvalidField, invalid_fields};
use resource_form::ResourceForm;
use roadstead_api::endpoint::Endpoint;
use roadstead_api::health::State;
use roadstead_api::resource::{ConnectionTest, Resource};
use roadstead_api::text::Translated;
use roadstead_config::input::document::{self, Definition};
use roadstead_core::api_error::internal_error;
use roadstead_types::message;
use roadstead_types::message::Message;

/// What is particular to the pages of one kind.
pub trait ResourcePages: ResourceHandler + ResourceForm + Resource<Spec: Definition> {
    /// The button for [`Self::try_out`].
    const TRIAL: Option<Translated> = None;

    fn title(language: Language) -> &'static str;
    /// The description in the list.
    fn summary(t: &Texts, object: Self::Object) -> String;

    /// What the list shows beside the name.
    fn state(_: &Self::Object) -> Option<State> {
        None
    }

    /// What the list shows in red.
    fn problem(_: &Self::Object) -> Option<Message> {
        None
    }

    /// Tries a document without saving it.
    fn try_out(_: &PageContext, _: &DocumentForm) -> impl Future<Output = Result<Trial, PageError>> + Send {
        async { Err(not_found()) }
    }

    fn delete_hint(t: &Texts) -> &'static str {
        t.delete_rules_hint
    }

    /// Whether the reader gets the form for a new one.
    fn can_create(_: &PageContext) -> bool {
        true
    }

    /// The HTML above the editor of an object.
    fn details(_: &PageContext, _: &Self::Object) -> impl Future<Output = Result<String, PageError>> + Send {
        async { Ok(String::new()) }
    }

    /// The page of a list that is not empty.
    fn list_page(context: &PageContext, objects: Vec<Self::Object>) -> PageResult {
        let frame = Frame::new(context);
        let ListParameters { q, from } = context.parameters()?;
        let is_long = objects.len() > PAGE_ROWS;

        let wanted = q.trim().to_lowercase();
        let mut rest = objects
            .into_iter()
            .map(|it| {
                (Self::name(&it).to_owned(), Self::state(&it), Self::problem(&it), Self::summary(context.texts(), it))
            })
            .filter(|(name, .., summary)| name.contains(&wanted) || summary.to_lowercase().contains(&wanted))
            .skip(from);
        let rows = rest.by_ref().take(PAGE_ROWS).collect();

        page(&DocumentsPage {
            next: rest.next().map(|_| query([("q", &q), ("from", &(from + PAGE_ROWS).to_string())])),
            filter: (is_long || !q.is_empty()).then_some(q),
            title: Self::title(frame.language),
            path: Self::PLURAL,
            rows,
            editor: new_editor::<Self>(context, &frame)?,
            frame,
        })
    }

    /// For a kind that checks its objects before it lists them.
    fn checked_list_page(context: &PageContext, objects: Vec<Self::Object>) -> impl Future<Output = PageResult> + Send {
        async move { Self::list_page(context, objects) }
    }

    fn object_page(context: &PageContext, object: Self::Object) -> impl Future<Output = PageResult> + Send {
        async move {
            let details = Self::details(context, &object).await?;
            let frame = Frame::new(context);
            let name = Self::name(&object).to_owned();
            let spec = Self::spec(object);
            let editor = editor::of_spec::<Self>(&frame, &name, &spec)?;
            let delete_address = format!("/-/{}/delete", Self::PLURAL);
            page(&DocumentPage { frame, delete_address, shown: fingerprint(&spec), name, details, editor })
        }
    }

    /// `before` is the object that has the name now.
    fn save(
        context: &PageContext,
        form: DocumentForm,
        before: Option<Self::Object>,
    ) -> impl Future<Output = PageResult> + Send {
        async move {
            form.put::<Self>(context, before).await?;
            form.saved::<Self>(&[])
        }
    }

    /// What the reader must agree to before a document is saved. `before` is the stored one.
    fn change_question(
        _: &PageContext,
        _name: &str,
        _before: Option<&Self::Spec>,
        _after: &Self::Spec,
    ) -> impl Future<Output = Result<Question, PageError>> + Send {
        async { Ok(Question::default()) }
    }

    /// What the reader must agree to before a document is deleted.
    fn deletion_question(t: &Texts, _name: &str, _: &Self::Spec) -> Question {
        Question::of(Self::delete_hint(t))
    }
}

pub fn routes<R: ResourcePages>() -> Router {
    let path = |rest: &str| format!("/-/{}{rest}", R::PLURAL);
    // A document can have the name of a form.
    let named = |name: &'static str| get(move |context| show::<R>(context, Path(name.to_owned())));
    Router::new()
        .route(&path(""), get(list::<R>))
        .route(&path("/{name}"), get(show::<R>))
        .route(&path("/save"), named("save").post(save::<R>))
        .route(&path("/delete"), named("delete").post(delete::<R>))
}

async fn list<R: ResourcePages>(context: PageExtension) -> PageResult {
    let objects = context.call(R::list()).await?.0;
    if !objects.is_empty() {
        return R::checked_list_page(&context, objects).await;
    }
    let frame = Frame::new(&context);
    page(&NoDocumentsPage {
        title: R::title(frame.language),
        explanation: frame.language.choose(R::INTRODUCTION.explanation),
        add: frame.language.choose(R::INTRODUCTION.add),
        editor: new_editor::<R>(&context, &frame)?,
        frame,
    })
}

fn new_editor<R: ResourcePages>(context: &PageContext, frame: &Frame) -> Result<String, PageError> {
    if R::can_create(context) { editor::of_preset::<R>(context, frame) } else { Ok(String::new()) }
}

async fn show<R: ResourcePages>(context: PageExtension, Path(name): Path<String>) -> PageResult {
    R::object_page(&context, context.call(R::get(&name)).await?).await
}

/// Saves, tries, or switches the view. A refusal is shown beside what the reader has typed.
async fn save<R: ResourcePages>(context: PageExtension) -> PageResult {
    let request = R::list();
    context.api().authorize(request.permission(), request.is_for_repository_admins()).await?;

    let mut form = DocumentForm::sent(&context);
    match take_step::<R>(&context, form.clone()).await {
        Err(error) if error.returns_form() && error.status != StatusCode::INTERNAL_SERVER_ERROR => {
            form.has_invalid_name = error.field == Some("name") || error.message.fields() == ["name"];
            form.needs_login = error.message.is_about_login();

            let mut response = form.unsaved_page::<R>(&context, "", Some(&error.message))?;
            *response.status_mut() = error.status;
            Ok(response)
        }
        other => other,
    }
}

async fn take_step<R: ResourcePages>(context: &PageContext, mut form: DocumentForm) -> PageResult {
    let document = fields::to_document(R::FORM, fields::ROOT, &form.values).map_err(invalid_field)?;
    if form.is_form {
        form.text = document.to_string();
    }

    match form.values.one("step") {
        "try" => {
            let Trial { html, needs_login } = R::try_out(context, &form).await?;
            DocumentForm { needs_login, ..form }.unsaved_page::<R>(context, &html, None)
        }
        "switch" if form.is_form => {
            let text = form.read::<R::Spec>().map_or_else(|_| yaml(&document), |spec| yaml(&spec))?;
            DocumentForm { text, is_form: false, ..form }.unsaved_page::<R>(context, "", None)
        }
        "switch" => {
            let values =
                editor::values_of::<R>(&form.read()?).ok_or_else(|| invalid_field(context.texts().only_yaml))?;
            DocumentForm { values, is_form: true, ..form }.unsaved_page::<R>(context, "", None)
        }
        _ => {
            form.name = stored_name::<R>(context, &form).await?;
            match context.call(R::get(&form.name)).await {
                Err(error) if error.status == StatusCode::NOT_FOUND => R::save(context, form, None).await,
                before => R::save(context, form, Some(before?)).await,
            }
        }
    }
}

/// A document that cannot be read keeps its name. Saving it says what is wrong.
async fn stored_name<R: ResourcePages>(context: &PageContext, form: &DocumentForm) -> Result<String, PageError> {
    let Ok(spec) = form.read::<R::Spec>() else { return Ok(form.name.clone()) };
    let request = R::list();
    let caller = context.api().authorize(request.permission(), request.is_for_repository_admins()).await?;
    Ok(caller.context().stored_name::<R>(&form.name, &spec).await?)
}

async fn delete<R: ResourcePages>(context: PageExtension) -> PageResult {
    let name = context.form.fields.one("name");
    let spec = R::spec(context.call(R::get(name)).await?);
    context.form.check_shown(&spec)?;

    let mut question = R::deletion_question(context.texts(), name, &spec);
    question.consequences.insert(0, fill(context.texts().effects.removes, name));
    context.confirm(question)?;

    context.call(R::delete(name)).await?;
    go_to(&format!("/-/{}", R::PLURAL), Done::Gone.cookie(name))
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ListParameters {
    q: String,
    from: usize,
}

#[derive(Template)]
#[template(path = "documents.html")]
struct DocumentsPage {
    frame: Frame,
    title: &'static str,
    path: &'static str,
    /// Each name with its state, its problem and its description.
    rows: Vec<(String, Option<State>, Option<Message>, String)>,
    /// Only a list of several pages has one.
    filter: Option<String>,
    next: Option<String>,
    editor: String,
}

#[derive(Template)]
#[template(path = "no_documents.html")]
struct NoDocumentsPage {
    frame: Frame,
    title: &'static str,
    explanation: &'static str,
    add: &'static str,
    editor: String,
}

#[derive(Template)]
#[template(path = "document.html")]
struct DocumentPage {
    frame: Frame,
    delete_address: String,
    shown: String,
    name: String,
    details: String,
    editor: String,
}

#[derive(Template)]
#[template(path = "unsaved_document.html")]
struct UnsavedPage<'p> {
    frame: Frame,
    title: &'static str,
    name: &'p str,
    problem: &'p str,
    /// The id and the label of each field that the problem is about.
    invalid: Vec<(String, &'static str)>,
    trial: &'p str,
    editor: String,
}

#[derive(Template)]
#[template(path = "connection_tests.html")]
struct ConnectionTests<'c> {
    t: &'static Texts,
    tests: &'c [ConnectionTest],
}

/// The result of trying a document.
pub struct Trial {
    html: String,
    /// Whether an account at the other registry can mend a failure.
    needs_login: bool,
}

impl Trial {
    pub const fn of_html(html: String) -> Self {
        Self { html, needs_login: false }
    }

    /// A trial that has sent requests.
    pub fn of_tests(context: &PageContext, tests: &[ConnectionTest]) -> Result<Self, PageError> {
        let html = render(&ConnectionTests { t: context.texts(), tests })?;
        let needs_login = tests.iter().filter_map(|test| test.error.as_ref()).any(Message::is_about_login);
        Ok(Self { html, needs_login })
    }
}

pub fn yaml(document: &impl Serialize) -> Result<String, PageError> {
    Ok(serde_saphyr::to_string(document).map_err(|error| internal_error().cause(error))?)
}

#[derive(Clone)]
pub struct DocumentForm {
    pub name: String,
    pub text: String,
    /// The fingerprint of the document that the page showed. Empty for a new one.
    pub shown: String,
    has_invalid_name: bool,
    /// Whether the steps for an account at the other registry are unfolded.
    needs_login: bool,
    /// Whether the reader sees the values, and not the text.
    is_form: bool,
    pub values: Fields,
}

impl DocumentForm {
    fn sent(context: &PageContext) -> Self {
        let values = context.form.fields.clone();
        Self {
            name: values.one("name").trim().to_owned(),
            text: values.one("text").to_owned(),
            shown: context.form.shown.clone(),
            has_invalid_name: false,
            needs_login: false,
            is_form: values.one("view") == "form",
            values,
        }
    }

    pub fn read<T: Definition>(&self) -> Result<T, PageError> {
        let spec = document::read_definition(&self.text, Some(&self.name));
        spec.map_err(|error| invalid_field(if self.is_form { error.in_form() } else { error.to_string().into() }))
    }

    /// The document as the reader has typed it, if it can be read.
    fn spec<R: ResourcePages>(&self) -> Option<R::Spec> {
        if !self.is_form {
            return self.read().ok();
        }
        document::read(&fields::to_document(R::FORM, fields::ROOT, &self.values).ok()?.to_string()).ok()
    }

    /// The fields on the page that a problem is about.
    fn invalid_fields<R: ResourcePages>(&self, problem: &Message) -> Vec<InvalidField> {
        let shown: &[fields::Field] = if self.is_form { R::FORM } else { &[] };
        let mut found = invalid_fields(shown, fields::ROOT, &self.values, problem.fields());
        found.extend(invalid_fields(R::TRIAL_FORM, fields::TRIAL_ROOT, &self.values, problem.fields()));
        found
    }

    /// Stores the document, unless `before` is not what the reader has seen.
    pub async fn put<R: ResourcePages>(
        &self,
        context: &PageContext,
        before: Option<R::Object>,
    ) -> Result<R::Object, PageError> {
        let spec = self.read()?;
        let before = before.map(R::spec);
        self.check(before.as_ref())?;
        context.confirm(R::change_question(context, &self.name, before.as_ref(), &spec).await?)?;
        context.send(R::put(&self.name), spec).await
    }

    fn unsaved_page<R: ResourcePages>(
        &self,
        context: &PageContext,
        trial: &str,
        problem: Option<&Message>,
    ) -> PageResult {
        let frame = Frame { address: format!("/-/{}", R::PLURAL), ..Frame::new(context) };
        let language = frame.language;

        let problem = &problem.cloned().unwrap_or_default();
        let title = R::title(language);
        let editor = editor::of_form::<R>(language, self, problem)?;
        let invalid = self.invalid_fields::<R>(problem).into_iter();
        let invalid: Vec<_> = invalid.map(|field| (field.name, language.choose(field.label))).collect();

        // The links to the fields say where the problem is.
        let problem = if invalid.is_empty() { problem } else { &problem.without_path() };
        let problem = language.texts().message(problem);
        page(&UnsavedPage { frame, title, name: &self.name, problem, invalid, trial, editor })
    }

    /// Leads to the page of the document.
    pub fn saved<R: Resource>(&self, warnings: &[String]) -> PageResult {
        go_to(&format!("/-/{}/{}", R::PLURAL, self.name), Done::Saved.cookie_with(&self.name, warnings))
    }

    /// Refuses to replace a document that the reader has not seen.
    pub fn check(&self, current: Option<&impl Serialize>) -> Result<(), PageError> {
        if current.map(fingerprint).unwrap_or_default() == self.shown {
            return Ok(());
        }
        if !self.shown.is_empty() {
            return Err(changed_meanwhile().into());
        }
        Err(name_taken(&self.name))
    }
}

/// The refusal of a new object whose name another one has.
pub fn name_taken(name: &str) -> PageError {
    let error = conflict(message!(
        "nothing was changed, because {name} exists already; open it, or choose another name",
        "{name} 已存在，因此未做任何變更；請開啟它，或另取名稱"
    ));
    PageError::from(error).with_field("name")
}
