//! Builds the HorizontalPodAutoscaler. It scales the Registry instead of the Deployment, so it never conflicts with the
//! operator.

use serde_json::{Value, json};

use super::BuildContext;

pub(super) fn build(context: &BuildContext<'_>) -> Option<Value> {
    let autoscaling = context.registry.spec.autoscaling.as_ref()?;
    let body = json!({
        "spec": {
            "scaleTargetRef": { "apiVersion": crate::crd::API_VERSION, "kind": "Registry", "name": context.names.name },
            "minReplicas": autoscaling.min_replicas,
            "maxReplicas": autoscaling.max_replicas,
            "metrics": [{
                "type": "Resource",
                "resource": {
                    "name": "cpu",
                    "target": { "type": "Utilization", "averageUtilization": autoscaling.target_cpu_percent },
                },
            }],
        }
    });
    Some(context.object("HorizontalPodAutoscaler", &context.names.registry(), body))
}
