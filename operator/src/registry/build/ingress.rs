//! Builds the Ingress of a registry. Its annotations tell the common controllers that the pods serve HTTPS, and that
//! layers can be large and slow. Each controller ignores the annotations of the others.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::BuildContext;
use super::backend::Backend;
use crate::crd::exposure::{Ingress, LEGACY_CLASS_ANNOTATION, ServiceType, TRAEFIK_TRANSPORT_ANNOTATION};

/// The timeout for the start of a response, in seconds. The last request of a push is answered only when the object
/// storage has all data.
pub(super) const RESPONSE_TIMEOUT_SECONDS: u32 = 600;

pub(super) const OPENSHIFT_TIMEOUT: &str = "haproxy.router.openshift.io/timeout";
const OPENSHIFT_TERMINATION: &str = "route.openshift.io/termination";
/// The controller of GKE reads its classes only from the legacy annotation: `IsGCEIngress` in pkg/utils/utils.go of
/// <https://github.com/kubernetes/ingress-gce>.
const GCE_CLASSES: [&str; 3] = ["gce", "gce-internal", "gce-regional-external"];

pub(super) fn build(context: &BuildContext<'_>, hosts: &[String]) -> Option<Value> {
    let ingress = context.registry.spec.exposure.ingress.as_ref().filter(|_| !hosts.is_empty())?;
    let mut annotations = annotations(context, ingress);
    let Backend { service, port_name, .. } = Backend::of(context);
    let backend = json!({ "service": { "name": service, "port": { "name": port_name } } });
    // A Route that passes TLS through can have no path: "Creating a route through an Ingress object" in OpenShift's documentation.
    let path = if annotations.get(OPENSHIFT_TERMINATION).is_some_and(|termination| termination == "passthrough") {
        json!({ "pathType": "ImplementationSpecific", "backend": backend })
    } else {
        json!({ "path": "/", "pathType": "Prefix", "backend": backend })
    };
    let rules: Vec<_> = hosts.iter().map(|host| json!({ "host": host, "http": { "paths": [path] } })).collect();
    let mut body = json!({
        "spec": {
            "tls": [{ "hosts": hosts, "secretName": context.names.tls_of(context.registry) }],
            "rules": rules,
        }
    });

    match &ingress.class_name {
        Some(class) if GCE_CLASSES.contains(&class.as_str()) => {
            annotations.entry(LEGACY_CLASS_ANNOTATION.to_owned()).or_insert_with(|| class.clone());
        }
        Some(class) => body["spec"]["ingressClassName"] = json!(class),
        None => {}
    }

    let mut object = context.object("Ingress", &context.names.registry(), body);
    object["metadata"]["annotations"] = json!(annotations);
    Some(object)
}

/// The sources: docs/user-guide/nginx-configuration/annotations.md of ingress-nginx, "Advanced configuration with Annotations" of the F5
/// NGINX Ingress Controller (nginx.org), documentation/annotations.md of the HAProxy Kubernetes Ingress Controller, and
/// docs/guide/ingress/annotations.md of the AWS Load Balancer Controller (alb).
fn annotations(context: &BuildContext<'_>, ingress: &Ingress) -> BTreeMap<String, String> {
    let exposure = &context.registry.spec.exposure;
    let service = context.names.registry();
    let seconds = RESPONSE_TIMEOUT_SECONDS.to_string();
    let with_unit = format!("{RESPONSE_TIMEOUT_SECONDS}s");
    let idle_timeout = format!("idle_timeout.timeout_seconds={seconds}");

    let mut all = vec![
        // By default, NGINX limits requests to 1 MiB, and buffers a request before it forwards it.
        ("nginx.ingress.kubernetes.io/proxy-body-size", "0"),
        ("nginx.ingress.kubernetes.io/proxy-request-buffering", "off"),
        ("nginx.ingress.kubernetes.io/proxy-read-timeout", &seconds),
        ("nginx.ingress.kubernetes.io/proxy-send-timeout", &seconds),
        ("nginx.org/client-max-body-size", "0"),
        ("nginx.org/proxy-buffering", "false"),
        ("nginx.org/proxy-read-timeout", &with_unit),
        ("nginx.org/proxy-send-timeout", &with_unit),
        ("haproxy.org/timeout-server", &with_unit),
        (OPENSHIFT_TIMEOUT, &with_unit),
        // By default, an ALB without an explicit certificate listens only for plain HTTP.
        ("alb.ingress.kubernetes.io/listen-ports", r#"[{"HTTPS":443}]"#),
        // The API answers the health check with 401, since it has no credentials.
        ("alb.ingress.kubernetes.io/healthcheck-path", "/v2/"),
        ("alb.ingress.kubernetes.io/success-codes", "200,401"),
        ("alb.ingress.kubernetes.io/load-balancer-attributes", &idle_timeout),
    ];

    if exposure.plain_http.is_none() {
        all.extend([
            ("nginx.ingress.kubernetes.io/backend-protocol", "HTTPS"),
            ("nginx.org/ssl-services", &service),
            ("haproxy.org/server-ssl", "true"),
            ("alb.ingress.kubernetes.io/backend-protocol", "HTTPS"),
            ("alb.ingress.kubernetes.io/healthcheck-protocol", "HTTPS"),
        ]);
        // By default, the router of OpenShift sends plain HTTP.
        all.extend(context.config.is_openshift.then_some((OPENSHIFT_TERMINATION, "passthrough")));
    }

    // By default, an ALB needs a node port.
    if exposure.service.kind == ServiceType::ClusterIP || exposure.plain_http.is_some() {
        all.push(("alb.ingress.kubernetes.io/target-type", "ip"));
    }

    let own = all.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned()));
    own.chain(ingress.annotations.clone()).collect()
}

/// Builds what tells Traefik the name and the CA of the pods. Without it, Traefik expects a public certificate for the IP address of a pod:
/// <https://doc.traefik.io/traefik/reference/routing-configuration/kubernetes/crd/http/serverstransport/>.
pub(super) fn traefik_transport(context: &BuildContext<'_>, hosts: &[String], has_private_ca: bool) -> Option<Value> {
    if !context.registry.spec.exposure.needs_traefik_transport() {
        return None;
    }
    let mut spec = json!({ "serverName": hosts.first().unwrap_or(&context.registry.spec.hostname) });
    if has_private_ca {
        // Traefik reads the key `ca.crt`. The newer field `rootCAs` is unknown before Traefik 3.4.
        spec["rootCAsSecrets"] = json!([context.names.tls_of(context.registry)]);
    }
    Some(context.object("ServersTransport", &context.names.registry(), json!({ "spec": spec })))
}

/// The annotations of the Service for clients, from which Traefik and the controller of GCE read how to connect to it.
pub(super) fn service_annotations(context: &BuildContext<'_>) -> BTreeMap<String, String> {
    let exposure = &context.registry.spec.exposure;
    let mut annotations = BTreeMap::new();
    if exposure.ingress.is_some() {
        annotations.insert("cloud.google.com/app-protocols".to_owned(), json!({ "https": "HTTPS" }).to_string());
    }

    if context.observed.has_traefik_transport && exposure.needs_traefik_transport() {
        // Traefik joins the words of both names with single hyphens: `Normalize` in its pkg/provider/configuration.go.
        let words = context.names.namespace.split('-').chain(context.names.name.split('-'));
        let name = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join("-");
        annotations.insert(TRAEFIK_TRANSPORT_ANNOTATION.to_owned(), format!("{name}@kubernetescrd"));
    }

    annotations.extend(exposure.service.annotations.clone());
    annotations
}
