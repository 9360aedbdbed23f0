//! What this registry tells a second site beside its images: its definitions, and which settings it has.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::api::{ApiContext, ApiResult, Handler, RequestOrigin};
use roadstead_api::inventory::{self as api, SiteSettings};
use roadstead_config::{AnonymousAccess, Config};
use roadstead_core::api_error::{bad_request, permission_denied};
use roadstead_core::request_context::denied;
use roadstead_index::{Index, IndexError};
use roadstead_protocol::followed::{DefinitionsPage, GetDefinitions, SHARDS};
use roadstead_protocol::mirror::ListMirrors;
use roadstead_store::s3::sign_for_aws;
use roadstead_upstream::Upstream;
use roadstead_upstream::transport::Network;

/// The settings that clients depend on, without their secrets and without addresses that may differ between sites.
pub(super) async fn settings(config: &Config, index: &Index) -> Result<BTreeSet<String>, IndexError> {
    let access = &config.access;
    let logins = [
        ("access.ldap.url", access.ldap.url.is_some()),
        ("access.kubernetes.audience", access.kubernetes.audience.is_some()),
        ("access.login_clients", access.login_clients.is_some()),
    ];
    let mut settings: BTreeSet<_> =
        logins.iter().filter(|(_, is_set)| *is_set).map(|(key, _)| (*key).to_owned()).collect();

    let anonymous = access.anonymous.unwrap_or(AnonymousAccess::Nothing);
    settings.insert(format!("access.anonymous = {anonymous:?}").to_lowercase());

    let network = Arc::new(Network::new(&config.mirrors, sign_for_aws));
    let mirrors = index.query(ListMirrors { now: index.time() }).await?;
    for source in
        mirrors.iter().filter(|status| !status.defined.is_deleted).flat_map(|status| &status.defined.mirror.from)
    {
        if let Ok(upstream) = Upstream::new(source, Arc::clone(&network), Box::new(|_| {}))
            && upstream.has_account("").await
        {
            settings.insert(format!("mirrors.credentials for {}", source.url));
        }
    }
    Ok(settings)
}

async fn definitions(context: ApiContext<'_>, site: String, checksums: Vec<String>) -> ApiResult<DefinitionsPage> {
    let RequestOrigin::Client(request) = context.by else {
        return Err(permission_denied("permission denied: only the robot of a second site can read this"));
    };
    if !request.is_https {
        return Err(bad_request(
            "definitions are sent only over TLS; use HTTPS, and let a proxy send X-Forwarded-Proto or set server.public_url",
        ));
    }

    let query = GetDefinitions { caller: request.caller.clone(), site, checksums };
    Ok(context.index.query(query).await?.map_err(denied)?)
}

impl Handler for api::GetDefinitions {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<DefinitionsPage> {
        let checksums = self.checksums.iter().flat_map(|all| all.split('.')).take(SHARDS).map(str::to_owned).collect();
        definitions(context, self.site, checksums).await
    }
}

impl Handler for api::GetSiteSettings {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<SiteSettings> {
        // The same callers may read both.
        definitions(context, String::new(), Vec::new()).await?;
        Ok(SiteSettings { settings: settings(context.config, context.index).await? })
    }
}
