//! Reconciles a RegistryRetention: a retention policy with the same name in the registry. Its condition tells when it has stopped.

use kube::ResourceExt;
use roadstead_api::resource::Resource;
use roadstead_api::retention::{ConfirmRetention, NamedRetention, OnlyRepository, RetentionBody, Retentions};
use roadstead_protocol::retention::Mode;

use super::document::{Found, ReconciledKind, read_spec, refused};
use super::reconcile::Reconciliation;
use super::{ReconcileError, Reconciled};
use crate::crd::RegistryRetention;
use crate::registry::admin_client::AdminClient;

const CONFIRM_ANNOTATION: &str = "roadstead.dev/confirm";

impl ReconciledKind for Retentions {
    async fn apply(
        reconciliation: &mut Reconciliation<'_, RegistryRetention>,
        admin_client: &AdminClient,
    ) -> Result<Reconciled, ReconcileError> {
        let name = reconciliation.name();
        let body: RetentionBody = read_spec(&reconciliation.object.spec, &[])?;
        // In the form that the registry returns.
        let wanted = RetentionBody::of(&body.parse(true).map_err(refused)?);

        let before = admin_client.call(Self::get(&name)).await?;
        let found = Found::compare(before.as_ref().map(|before| &before.definition), &wanted);
        if reconciliation.status.applied.is_none() {
            // An object that is applied again may still have a confirmation from earlier.
            reconciliation.status.request = reconciliation.object.annotations().get(CONFIRM_ANNOTATION).cloned();
        }
        reconciliation.put_document(admin_client, found, (&wanted, &wanted)).await?;

        let is_confirmed = reconciliation.take_request(CONFIRM_ANNOTATION).await?;
        // A limit that was exceeded before a change is about other rules.
        let mut state = before.filter(|_| found == Found::Same);
        if let Some(over_limit) = state.as_mut().filter(|state| is_confirmed && state.over_limit > 0) {
            admin_client.send(ConfirmRetention { name: name.clone(), only: OnlyRepository(None) }, &()).await?;
            reconciliation.publish_change("Confirmed", &over_limit.limit_text().unwrap_or_default()).await;
            over_limit.exceeded_limits.clear();
        }

        if let Some(why) = state.as_ref().and_then(NamedRetention::limit_text) {
            let command = reconciliation.annotate_command(CONFIRM_ANNOTATION);
            return Err(ReconcileError::new(
                "Braked",
                format!("{why}: check `roadstead retention report {name}`, then run {command}"),
            ));
        }
        if let Some(why) = state.iter().flat_map(|state| &state.paused).next() {
            return Err(ReconcileError::new("OnHold", why.english()));
        }

        let what = if wanted.mode == Mode::Remove { "deletes" } else { "only reports" };
        Ok(Reconciled::new(format!("the retention {name} {what}: see `roadstead retention report {name}`")))
    }
}
