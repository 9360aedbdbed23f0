//! The editor of documents, which is the same for all kinds: a list, a form with YAML, and a deletion.

use askama::Template;
use axum::extract::Path;
use axum::routing::get;
use axum::{Extension, Form, Router};
use http::StatusCode;
use serde::{Deserialize, Serialize};

use super::forms::{go_to, invalid_field};
use super::frame::{Done, Frame};
use super::texts::{Language, Texts};
use super::{PageContext, PageError, PageExtension, PageResult, page};
use crate::api::{ResourceHandler, changed_meanwhile};
use crate::api_error::{ApiError, Code, internal_error};
use roadstead_api::resource::Resource;
use roadstead_config::input::document::{self, Definition};
use roadstead_types::digest::Digest;

/// What is particular to the pages of one kind.
pub trait ResourcePages: ResourceHandler + Resource<Spec: Definition> {
    /// The beginning of a new document.
    const EXAMPLE: &str;

    fn title(language: Language) -> &'static str;
    /// The description in the list.
    fn summary(object: Self::Object) -> String;

    fn delete_hint(t: &Texts) -> &'static str {
        t.delete_rules_hint
    }

    fn list_page(context: &PageContext, objects: Vec<Self::Object>) -> PageResult {
        let frame = Frame::new(context);
        let t = frame.language.texts();
        let rows = objects.into_iter().map(|object| (Self::name(&object).to_owned(), Self::summary(object))).collect();
        page(&DocumentsPage {
            title: Self::title(frame.language),
            path: Self::PLURAL,
            rows,
            example: Self::EXAMPLE,
            t,
            frame,
        })
    }

    fn object_page(context: &PageContext, object: Self::Object) -> impl Future<Output = PageResult> + Send {
        async move {
            let (frame, name, spec) = (Frame::new(context), Self::name(&object).to_owned(), Self::spec(object));
            let (t, path) = (frame.language.texts(), Self::PLURAL);
            let (delete_address, delete_hint) = (format!("/-/{path}/delete"), Self::delete_hint(t));
            page(&DocumentPage {
                delete_address,
                delete_hint,
                path,
                name,
                text: yaml(&spec)?,
                shown: fingerprint(&spec),
                t,
                frame,
            })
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

    /// The page that asks before a deletion. `None` if there is nothing to ask.
    fn ask_before_deletion(
        _: &PageContext,
        _: &DocumentForm,
    ) -> impl Future<Output = Result<Option<PageResult>, PageError>> + Send {
        async { Ok(None) }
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

async fn list<R: ResourcePages>(Extension(context): PageExtension) -> PageResult {
    R::list_page(&context, context.call(R::list()).await?.0)
}

async fn show<R: ResourcePages>(Extension(context): PageExtension, Path(name): Path<String>) -> PageResult {
    R::object_page(&context, context.call(R::get(&name)).await?).await
}

async fn save<R: ResourcePages>(Extension(context): PageExtension, Form(form): Form<DocumentForm>) -> PageResult {
    let form = DocumentForm { name: form.name.trim().to_owned(), ..form };
    let before = match context.call(R::get(&form.name)).await {
        Err(PageError(error)) if error.status == StatusCode::NOT_FOUND => None,
        found => Some(found?),
    };
    form.keep_input::<R>(&context, R::save(&context, form.clone(), before).await)
}

async fn delete<R: ResourcePages>(Extension(context): PageExtension, Form(form): Form<DocumentForm>) -> PageResult {
    if let Some(page) = R::ask_before_deletion(&context, &form).await? {
        return page;
    }
    context.call(R::delete(&form.name)).await?;
    go_to(&format!("/-/{}", R::PLURAL), Done::Gone.cookie(&form.name, None))
}

#[derive(Template)]
#[template(path = "documents.html")]
struct DocumentsPage {
    frame: Frame,
    t: &'static Texts,
    title: &'static str,
    path: &'static str,
    /// Each name with its description.
    rows: Vec<(String, String)>,
    example: &'static str,
}

#[derive(Template)]
#[template(path = "document.html")]
struct DocumentPage {
    frame: Frame,
    t: &'static Texts,
    delete_address: String,
    delete_hint: &'static str,
    path: &'static str,
    name: String,
    text: String,
    /// See [`DocumentForm::shown`].
    shown: String,
}

#[derive(Template)]
#[template(path = "refused_document.html")]
struct RefusedPage<'p> {
    frame: Frame,
    t: &'static Texts,
    title: &'static str,
    form: &'p DocumentForm,
    problem: &'p str,
}

pub fn yaml(document: &impl Serialize) -> Result<String, PageError> {
    Ok(serde_saphyr::to_string(document).map_err(|error| internal_error().cause(error))?)
}

pub fn fingerprint(document: &impl Serialize) -> String {
    Digest::of(&serde_json::to_vec(document).unwrap_or_default()).to_string()
}

#[derive(Clone, Deserialize)]
pub struct DocumentForm {
    pub name: String,
    #[serde(default)]
    pub text: String,
    /// The fingerprint of the document that the page showed. Empty for a new one.
    #[serde(default)]
    pub shown: String,
    /// See [`super::questions::Question::answer`].
    #[serde(default)]
    pub confirmed: String,
}

impl DocumentForm {
    pub fn read<T: Definition>(&self) -> Result<T, PageError> {
        document::read_definition(&self.text, Some(&self.name)).map_err(|error| invalid_field(error.to_string()))
    }

    /// Stores the document, unless `before` is not what the reader has seen.
    pub async fn put<R: ResourcePages>(
        &self,
        context: &PageContext,
        before: Option<R::Object>,
    ) -> Result<R::Object, PageError> {
        let spec = self.read()?;
        self.check(before.map(R::spec).as_ref())?;
        context.send(R::put(&self.name), spec).await
    }

    /// Shows a refusal beside what the reader has typed.
    fn keep_input<R: ResourcePages>(&self, context: &PageContext, result: PageResult) -> PageResult {
        let error = match result {
            Err(PageError(error)) if error.status.is_client_error() && error.status != StatusCode::UNAUTHORIZED => {
                error
            }
            other => return other,
        };
        let frame = Frame { address: format!("/-/{}", R::PLURAL), ..Frame::new(context) };
        let (t, title) = (frame.language.texts(), R::title(frame.language));
        let mut response = page(&RefusedPage { frame, t, title, form: self, problem: &error.message })?;
        *response.status_mut() = error.status;
        Ok(response)
    }

    /// Leads to the page of the document.
    pub fn saved<R: Resource>(&self, warnings: &[String]) -> PageResult {
        go_to(&format!("/-/{}/{}", R::PLURAL, self.name), Done::Saved.cookie_with(&self.name, warnings))
    }

    /// Refuses to replace a document that the reader has not seen.
    pub fn check(&self, current: Option<&impl Serialize>) -> Result<(), ApiError> {
        if current.map(fingerprint).unwrap_or_default() == self.shown {
            return Ok(());
        }
        let taken =
            format!("nothing was changed, because {} exists already; open it, or choose another name", self.name);
        Err(if self.shown.is_empty() {
            ApiError::new(StatusCode::CONFLICT, Code::Denied, taken)
        } else {
            changed_meanwhile()
        })
    }
}
