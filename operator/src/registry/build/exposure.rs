//! Builds the objects that expose the Service: an Ingress, a Gateway route or a Route, and the Certificate for cert-manager.

use serde_json::{Value, json};

use super::backend::Backend;
use super::observed_state::{Timeouts, WITHOUT_TIMEOUTS_ANNOTATION};
use super::{BuildContext, PlanDecisions, ingress, route};
use crate::registry::hostnames::{certified_hosts, own_hosts};

pub(super) fn build(context: &BuildContext<'_>, decisions: &PlanDecisions) -> Vec<Value> {
    let spec = &context.registry.spec;
    let name = context.names.registry();
    // A proxy that gets one host name from two registries sends the clients of one to the other.
    let hosts = own_hosts(spec, &decisions.taken_hosts);

    let mut objects = Vec::new();
    objects.extend(ingress::build(context, &hosts));
    objects.extend(ingress::traefik_transport(context, &hosts, decisions.clients_trust.is_some()));
    objects.extend(route::build(context, &hosts, decisions.clients_trust.as_deref()));

    if let Some(gateway) = spec.exposure.gateway.as_ref().filter(|_| !hosts.is_empty()) {
        let Backend { service, port, .. } = Backend::of(context);
        let mut body = json!({
            "spec": {
                "hostnames": hosts,
                "parentRefs": gateway.parent_refs,
                "rules": [{ "backendRefs": [{ "name": service, "port": port }] }],
            }
        });
        // Without it, many gateways end a request after 15 seconds (GEP-1742 leaves the default to the implementation).
        if context.observed.timeouts == Timeouts::Supported {
            body["spec"]["rules"][0]["timeouts"] = json!({ "request": "0s" });
        }

        let mut route = context.object("HTTPRoute", &name, body);
        if context.observed.timeouts == Timeouts::Rejected {
            route["metadata"]["annotations"] = json!({ WITHOUT_TIMEOUTS_ANNOTATION: "true" });
        }
        objects.push(route);
    }

    if spec.exposure.gateway.is_some() && spec.exposure.plain_http.is_none() {
        // The gateway needs the CA of the pods.
        let trust = if decisions.clients_trust.is_none() {
            json!({ "hostname": spec.hostname, "wellKnownCACertificates": "System" })
        } else {
            let ca = json!([{ "group": "", "kind": "ConfigMap", "name": context.names.ca_config_map() }]);
            json!({ "hostname": spec.hostname, "caCertificateRefs": ca })
        };
        let body = json!({
            "spec": { "targetRefs": [{ "group": "", "kind": "Service", "name": name }], "validation": trust }
        });
        objects.push(context.object("BackendTLSPolicy", &name, body));
    }

    if let Some(cert_manager) = &spec.tls.cert_manager {
        // A Certificate needs at least one DNS name. If all are taken, there is no Ingress that could serve it.
        let dns_names =
            if hosts.is_empty() { spec.exposed_hosts() } else { certified_hosts(spec, &decisions.taken_hosts) };
        let body = json!({
            "spec": {
                "secretName": context.names.tls(),
                "dnsNames": dns_names,
                "issuerRef": cert_manager.issuer_ref,
                // macOS rejects server certificates without this usage (support.apple.com/103769), and issuers of
                // private CAs only add requested usages.
                "usages": ["digital signature", "key encipherment", "server auth"],
                "privateKey": { "algorithm": "ECDSA", "size": 256, "rotationPolicy": "Always" },
            }
        });
        objects.push(context.object("Certificate", &context.names.tls(), body));
    }

    objects
}
