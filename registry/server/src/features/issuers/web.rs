//! The pages of trusted issuers.

use axum::Router;

use crate::web::documents::{self, ResourcePages};
use crate::web::texts::Language;
use roadstead_api::issuers::{Issuers, NamedIssuer};

pub fn routes() -> Router {
    documents::routes::<Issuers>()
}

impl ResourcePages for Issuers {
    const EXAMPLE: &str =
        "issuer: https://login.example.com\naudiences: [registry.example.com]\nrules:\n  - claims: {}\n";

    fn title(language: Language) -> &'static str {
        language.texts().issuers
    }

    fn summary(named: NamedIssuer) -> String {
        named.issuer.issuer
    }
}
