//! The pages of trusted issuers.

use crate::web::documents::ResourcePages;
use crate::web::documents::fields::{Field, Preset};
use crate::web::texts::Language;
use roadstead_api::issuers::{Issuers, NamedIssuer};

impl ResourcePages for Issuers {
    const PRESETS: &[Preset] = super::form::PRESETS;
    const FORM: &[Field] = super::form::FORM;

    fn title(language: Language) -> &'static str {
        language.texts().issuers
    }

    fn summary(named: NamedIssuer) -> String {
        named.issuer.issuer
    }
}
