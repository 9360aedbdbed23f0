//! The pages of trusted issuers.

use super::documents::ResourcePages;
use super::texts::Texts;
use roadstead_api::issuers::{Issuers, NamedIssuer};

impl ResourcePages for Issuers {
    const EXAMPLE: &str =
        "issuer: https://login.example.com\naudiences: [registry.example.com]\nrules:\n  - claims: {}\n";

    fn title(t: &Texts) -> &'static str {
        t.issuers
    }

    fn summary(named: NamedIssuer) -> String {
        named.issuer.issuer
    }
}
