//! The pages of mirrors. Their list shows the usage.

use askama::Template;
use axum::Router;

use crate::display_size::display_size;
use crate::web::documents::{self, DocumentForm, ResourcePages};
use crate::web::forms::go_to;
use crate::web::frame::{Done, Frame};
use crate::web::texts::{Language, Texts};
use crate::web::{PageContext, PageResult, page};
use roadstead_api::mirrors::{Mirrors, NamedMirror};

pub fn routes() -> Router {
    documents::routes::<Mirrors>()
}

impl ResourcePages for Mirrors {
    const EXAMPLE: &str = "fresh: 5m\nunused: 30d\n";

    fn title(language: Language) -> &'static str {
        language.texts().mirrors
    }

    fn summary(mirror: NamedMirror) -> String {
        mirror.upstreams()
    }

    fn delete_hint(t: &Texts) -> &'static str {
        t.delete_mirror_hint
    }

    fn list_page(context: &PageContext, mirrors: Vec<NamedMirror>) -> PageResult {
        let frame = Frame::new(context);
        page(&MirrorsPage { t: frame.language.texts(), mirrors, example: Self::EXAMPLE, frame })
    }

    async fn save(context: &PageContext, form: DocumentForm, before: Option<NamedMirror>) -> PageResult {
        // The form for a new mirror can define a deleted one again.
        form.put::<Self>(context, before.filter(|named| !named.deleted || !form.shown.is_empty())).await?;
        go_to("/-/mirrors", Done::Saved.cookie(&form.name, None))
    }
}

#[derive(Template)]
#[template(path = "mirrors/mirrors.html")]
struct MirrorsPage {
    frame: Frame,
    t: &'static Texts,
    mirrors: Vec<NamedMirror>,
    example: &'static str,
}

impl MirrorsPage {
    /// Templates pass fields by reference.
    #[allow(clippy::trivially_copy_pass_by_ref)]
    fn size(bytes: &u64) -> String {
        display_size(*bytes)
    }
}
