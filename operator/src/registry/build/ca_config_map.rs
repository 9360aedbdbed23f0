//! Builds the ConfigMap with the CA certificates for clients in the cluster.

use serde_json::{Value, json};

use super::{BuildContext, PlanDecisions};

pub(super) fn build(context: &BuildContext<'_>, decisions: &PlanDecisions) -> Option<Value> {
    let trust = decisions.clients_trust.as_ref()?;
    Some(context.object("ConfigMap", &context.names.ca_config_map(), json!({ "data": { "ca.crt": trust } })))
}
