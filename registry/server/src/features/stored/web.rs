//! The editor of stored resources.

use super::StoredFeature;
use super::api::put;
use crate::cli::times::now;
use crate::web::documents::fields::Preset;
use crate::web::documents::{DocumentForm, ResourcePages};
use crate::web::texts::{Language, Texts};
use crate::web::{PageContext, PageResult};
use roadstead_api::endpoint::Endpoint;
use roadstead_api::resource::Resource;
use roadstead_api::stored::{Named, Stored};

impl<K: StoredFeature> ResourcePages for Stored<K> {
    const PRESETS: &'static [Preset] = &[Preset { title: K::TITLE, name: "", yaml: K::EXAMPLE }];

    fn title(language: Language) -> &'static str {
        language.choose(K::TITLE)
    }

    fn summary(named: Named<K>) -> String {
        named.summary(now())
    }

    fn delete_hint(t: &Texts) -> &'static str {
        t.delete_webhook_hint
    }

    async fn save(context: &PageContext, form: DocumentForm, before: Option<Named<K>>) -> PageResult {
        let (request, spec) = (Self::put(&form.name), form.read::<K>()?);
        form.check(before.as_ref().map(|before| &before.spec))?;
        let caller = context.api().authorize(request.permission(), request.is_for_repository_admins()).await?;
        put(caller.context(), &form.name, &spec, Some(before.map_or(0, |before| before.revision))).await?;
        form.saved::<Self>(&[])
    }
}
