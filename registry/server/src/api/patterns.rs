//! Checks the patterns of a definition with what this registry knows about its own names.

use super::{ApiContext, ApiResult, RequestOrigin, refuse_problems};
use roadstead_api::patterns::{HasPatterns, PatternCheck};
use roadstead_protocol::mirror::GetMirrors;

impl ApiContext<'_> {
    pub(crate) async fn pattern_check(&self) -> PatternCheck {
        let server = &self.config.server;
        let loopback = server.listen.ip().is_loopback().then(|| ["localhost".to_owned(), server.listen.to_string()]);
        let requested = match self.by {
            RequestOrigin::Client(request) => request.host.as_ref().map(ToString::to_string),
            RequestOrigin::HostAdministrator | RequestOrigin::Team(_) => None,
        };

        let defined = self.index.query_allow_stale(GetMirrors { known: 0 }).await.ok().and_then(|reply| reply.answer);
        PatternCheck::default()
            .with_hosts(server.public_url.iter().chain(loopback.iter().flatten()).chain(&requested))
            .with_mirrors(defined.map(|defined| defined.mirrors).unwrap_or_default())
    }

    /// Refuses a definition with a pattern that does not match what its author meant.
    pub(crate) async fn check_patterns(&self, definition: &(impl HasPatterns + Sync + ?Sized)) -> ApiResult {
        refuse_problems(&self.pattern_check().await.flaws(definition))
    }
}
