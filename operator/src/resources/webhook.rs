//! Reconciles a RegistryWebhook: a webhook with the same name in the registry. Its condition tells when deliveries fail.

use kube::ResourceExt;
use roadstead_api::resource::Resource;
use roadstead_api::status::GetStatus;
use roadstead_api::webhooks::{ResendWebhook, WebhookBody, Webhooks};
use roadstead_config::input::secret::strip_line_end;
use roadstead_protocol::webhook::StoredSecrets;

use super::document::{Found, RESEND_ANNOTATION, ReconciledKind, read_spec, refused};
use super::reconcile::Reconciliation;
use super::{ReconcileError, Reconciled};
use crate::crd::RegistryWebhook;
use crate::crd::access::DocumentStatus;
use crate::registry::admin_client::AdminClient;

/// Without it, the author of an object could send any Secret of the namespace to a receiver of their choice.
const WEBHOOK_SECRET_LABEL: &str = "roadstead.dev/webhook";

/// A spec in the form whose checksum existing objects have in their status. With another one, an upgrade would put each webhook again, which enables it.
#[derive(serde::Serialize)]
#[serde(rename_all = "camelCase")]
struct Written<'s> {
    registry: &'s str,
    #[serde(skip_serializing_if = "Option::is_none")]
    url: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    secret_name: Option<&'s str>,
    #[serde(flatten)]
    rest: WebhookBody,
}

impl ReconciledKind for Webhooks {
    fn forget_secrets(status: &mut DocumentStatus) {
        // No version has this checksum. Without any, the webhook would not count as created by this object.
        if let Some(sum) = status.applied.as_mut().and_then(|applied| applied.sum.as_mut()) {
            "restored".clone_into(sum);
        }
    }

    async fn apply(
        reconciliation: &mut Reconciliation<'_, RegistryWebhook>,
        admin_client: &AdminClient,
    ) -> Result<Reconciled, ReconcileError> {
        let name = reconciliation.name();
        let spec = &reconciliation.object.spec;
        let mut wanted: WebhookBody = read_spec(spec, &["secretName"])?;
        let secret_name = spec.fields.get("secretName").and_then(serde_json::Value::as_str);
        let rest = WebhookBody { url: None, ..wanted.clone() };
        let written = Written { registry: &spec.registry, url: wanted.url.clone(), secret_name, rest };
        let own_url = || format!("https://{}", admin_client.hostname);
        let registry_url = wanted.registry_url.get_or_insert_with(own_url).clone();
        let secret_version = match secret_name {
            Some(secret) => Some(add_secrets(reconciliation, secret, &mut wanted).await?),
            None => None,
        };
        let shown =
            WebhookBody::of(&wanted.parse(String::new(), StoredSecrets::default(), registry_url).map_err(refused)?);
        let before = admin_client.call(Self::get(&name)).await?;
        let found = Found::compare(before.as_ref().map(|before| &before.definition), &shown);
        let version = (written, &shown, secret_version);

        let is_failing = before.as_ref().is_some_and(|before| before.status.problem_or_failures().is_some());
        if is_failing && lacks_key(admin_client, &name).await? {
            Self::forget_secrets(&mut reconciliation.status);
        }

        let state = before.filter(|_| found == Found::Same && reconciliation.is_applied(&name, &version));
        reconciliation.put_document(admin_client, found, (&wanted, &version)).await?;
        if reconciliation.take_request(RESEND_ANNOTATION).await? {
            admin_client.send(ResendWebhook { name: name.clone(), id: None }, &()).await?;
        } else if let Some(state) = state {
            reconciliation.check_deliveries(&state.status)?;
        }
        Ok(Reconciled::new(format!("the webhook {name} is applied")))
    }
}

/// Whether the secrets of a webhook are encrypted with a key that the registry no longer has.
async fn lacks_key(admin_client: &AdminClient, name: &str) -> Result<bool, ReconcileError> {
    let status = admin_client.for_team(None).call(GetStatus {}).await?;
    Ok(status.is_some_and(|status| status.webhooks_without_key.iter().any(|listed| listed == name)))
}

/// Adds the keys of the Secret to a definition. Returns the version of the Secret, since a checksum of a secret must not be public.
async fn add_secrets(
    reconciliation: &Reconciliation<'_, RegistryWebhook>,
    name: &str,
    body: &mut WebhookBody,
) -> Result<String, ReconcileError> {
    let namespace = reconciliation.namespace();
    let secret = reconciliation.secret(name).await?;
    let missing = |what: String| ReconcileError::new("SecretMissing", format!("spec.secretName: {what}"));
    let secret = secret.ok_or_else(|| missing(format!("there is no Secret {name} in this namespace")))?;

    if secret.labels().get(WEBHOOK_SECRET_LABEL).is_none_or(|value| value != "true") {
        let message = format!(
            "spec.secretName: the Secret {name} is not marked for webhooks: run kubectl -n {namespace} label secret {name} {WEBHOOK_SECRET_LABEL}=true"
        );
        return Err(ReconcileError::new("ForeignSecret", message));
    }

    let read = |key: &str| {
        let value = secret.data.as_ref().and_then(|data| data.get(key)).map(|bytes| strip_line_end(&bytes.0));
        value.transpose().map_err(|error| missing(format!("{key} of the Secret {name}: {error}")))
    };
    let url = read("url")?;
    let signing = read("secret")?;
    let authorization = read("authorization")?;
    if url.is_none() && (body.url.is_none() || (signing.is_none() && authorization.is_none())) {
        let keys = if body.url.is_none() { "url" } else { "url, secret or authorization" };
        return Err(missing(format!("the Secret {name} has no key {keys}")));
    }

    (body.url, body.secret, body.authorization) = (url.or(body.url.take()), signing, authorization);
    Ok(format!("{}/{}", secret.uid().unwrap_or_default(), secret.resource_version().unwrap_or_default()))
}
