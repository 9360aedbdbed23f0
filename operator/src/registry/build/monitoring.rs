//! Builds the ServiceMonitor, if the Prometheus Operator is installed.

use serde_json::{Value, json};

use super::BuildContext;
use crate::kubernetes::names::{METRICS_LABEL, REGISTRY_LABEL};

pub(super) fn build(context: &BuildContext<'_>) -> Value {
    let body = json!({
        "spec": {
            "selector": { "matchLabels": { REGISTRY_LABEL: context.names.name, METRICS_LABEL: "true" } },
            "endpoints": [{ "port": "admin", "path": "/metrics", "interval": "30s" }],
        }
    });
    context.object("ServiceMonitor", &context.names.registry(), body)
}
