//! Builds the Ingress of a registry. Its annotations tell the common controllers that the pods serve HTTPS, and that
//! layers can be large and slow. Each controller ignores the annotations of the others.
//!
//! Traefik needs none: it uses HTTPS for a port of this name, and has no size limit. Its timeouts belong to its entry
//! points.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::BuildContext;

/// The timeout for the start of a response, in seconds. The last request of a push is answered only when the object
/// storage has all data.
const RESPONSE_TIMEOUT_SECONDS: u32 = 600;

pub(super) fn build(context: &BuildContext<'_>) -> Option<Value> {
    let spec = &context.registry.spec;
    let ingress = spec.exposure.ingress.as_ref()?;
    let name = context.names.registry();
    let backend = json!({ "service": { "name": name, "port": { "name": "https" } } });
    let http = json!({ "paths": [{ "path": "/", "pathType": "Prefix", "backend": backend }] });
    let hosts = spec.exposed_hosts();
    let rules: Vec<_> = hosts.iter().map(|host| json!({ "host": host, "http": http })).collect();
    let mut body = json!({
        "spec": {
            "tls": [{ "hosts": hosts, "secretName": context.names.tls_of(context.registry) }],
            "rules": rules,
        }
    });
    if let Some(class) = &ingress.class_name {
        body["spec"]["ingressClassName"] = json!(class);
    }
    let mut object = context.object("Ingress", &name, body);
    let mut annotations = for_controllers(&name);
    annotations.extend(ingress.annotations.clone());
    object["metadata"]["annotations"] = json!(annotations);
    Some(object)
}

fn for_controllers(service: &str) -> BTreeMap<String, String> {
    let (plain, with_unit) = (RESPONSE_TIMEOUT_SECONDS.to_string(), format!("{RESPONSE_TIMEOUT_SECONDS}s"));
    let idle_timeout = format!("idle_timeout.timeout_seconds={plain}");
    let all = [
        // ingress-nginx: docs/user-guide/nginx-configuration/annotations.md. By default it limits requests to 1 MiB,
        // and buffers a request before it forwards it.
        ("nginx.ingress.kubernetes.io/backend-protocol", "HTTPS"),
        ("nginx.ingress.kubernetes.io/proxy-body-size", "0"),
        ("nginx.ingress.kubernetes.io/proxy-request-buffering", "off"),
        ("nginx.ingress.kubernetes.io/proxy-read-timeout", &plain),
        ("nginx.ingress.kubernetes.io/proxy-send-timeout", &plain),
        // F5 NGINX Ingress Controller: "Advanced configuration with Annotations" of its documentation.
        ("nginx.org/ssl-services", service),
        ("nginx.org/client-max-body-size", "0"),
        ("nginx.org/proxy-buffering", "false"),
        ("nginx.org/proxy-read-timeout", &with_unit),
        ("nginx.org/proxy-send-timeout", &with_unit),
        // HAProxy Kubernetes Ingress Controller: documentation/annotations.md.
        ("haproxy.org/server-ssl", "true"),
        ("haproxy.org/timeout-server", &with_unit),
        // AWS Load Balancer Controller: docs/guide/ingress/annotations.md. The API answers its health check with 401,
        // since it has no credentials.
        ("alb.ingress.kubernetes.io/backend-protocol", "HTTPS"),
        ("alb.ingress.kubernetes.io/healthcheck-protocol", "HTTPS"),
        ("alb.ingress.kubernetes.io/healthcheck-path", "/v2/"),
        ("alb.ingress.kubernetes.io/success-codes", "200,401"),
        ("alb.ingress.kubernetes.io/load-balancer-attributes", &idle_timeout),
    ];
    all.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// The annotations of the Service for clients. The controller of GCE reads the protocol of a port from there.
pub(super) fn service_annotations(context: &BuildContext<'_>) -> BTreeMap<String, String> {
    let exposure = &context.registry.spec.exposure;
    let mut annotations = BTreeMap::new();
    if exposure.ingress.is_some() {
        annotations.insert("cloud.google.com/app-protocols".to_owned(), json!({ "https": "HTTPS" }).to_string());
    }
    annotations.extend(exposure.service.annotations.clone());
    annotations
}
