//! Problems that keep clients from reaching a registry with healthy pods: a Service without an address, an Ingress or a
//! route without a controller, and another Registry with the same host name. Pure.

use std::time::Duration;

use serde_json::Value;

use super::Findings;
use crate::crd::Registry;
use crate::crd::exposure::LEGACY_CLASS_ANNOTATION;
use crate::kubernetes::names::Names;
use crate::registry::hostnames::{TakenHost, own_hosts};
use crate::registry::observe::Observed;
use crate::registry::observe::warning_events::has_address;
use crate::runtime::problem::Problem;

/// How long a cloud provider may take to create a load balancer.
const EXPOSURE_GRACE: Duration = Duration::from_mins(2);
/// How long the operator may take to create a ServersTransport whose kind exists.
const TRANSPORT_GRACE: Duration = Duration::from_secs(10);
/// The controller of GKE takes an Ingress without a class, and marks it with a finalizer that begins like this:
/// pkg/utils/common/finalizer.go of <https://github.com/kubernetes/ingress-gce>.
const GCE_FINALIZER: &str = "networking.gke.io/ingress-finalizer";

pub(super) fn problems(registry: &Registry, observed: &Observed) -> Vec<Problem> {
    let name = Names::of(registry).registry();
    let live = |kind: &str| observed.json(kind, &name);

    let mut problems = Vec::new();
    let event = observed.events.get(&("Service".to_owned(), name.clone()));
    problems.extend(live("Service").and_then(|service| missing_address(&name, &service, event)));
    problems.extend(live("Ingress").and_then(|ingress| missing_class(&name, &ingress, observed)));
    problems.extend(live("HTTPRoute").and_then(|route| rejected_route(&name, &route)));

    let openshift_routes = observed.objects.iter().filter(|((kind, _), _)| kind.kind == "Route");
    problems.extend(openshift_routes.filter_map(|((_, name), route)| unadmitted_route(name, &route.data)).take(1));
    problems.extend(live("Ingress").and_then(|ingress| missing_transport(registry, &ingress, observed)));

    problems.extend(observed.taken_hosts.iter().map(|TakenHost { host, holder }| {
        let field = if *host == registry.spec.hostname { "spec.hostname" } else { "host in spec.mirrors" };
        let message = format!(
            "the Registry {holder} already uses the host name {host}, so this one gets no Ingress or route for it: set another {field}"
        );
        Problem::new("HostnameTaken", message)
    }));

    problems
}

/// The host names that a Registry holds from now on. While its objects are not updated, it also keeps the names that they have.
pub(super) fn held_hosts(registry: &Registry, observed: &Observed, found: &Findings<'_>) -> Vec<String> {
    let mut hosts = own_hosts(&registry.spec, &observed.taken_hosts);
    if !found.is_applied(registry) {
        hosts.extend(registry.status.iter().flat_map(|status| status.hostnames.clone()));
    }

    hosts.sort();
    hosts.dedup();
    hosts
}

/// An Ingress of Traefik in a cluster without its custom resources. Traefik then cannot verify the pods, and answers 500.
fn missing_transport(registry: &Registry, ingress: &Value, observed: &Observed) -> Option<Problem> {
    let has_transport = observed.object("ServersTransport", &Names::of(registry).registry()).is_some();
    if has_transport || !registry.spec.exposure.needs_traefik_transport() {
        return None;
    }

    let named = ingress.pointer("/spec/ingressClassName").and_then(Value::as_str).or_else(|| legacy_class(ingress));
    let mut classes = observed.ingress_classes.iter().flatten();
    let class = classes.find(|class| named.map_or(class.is_default, |named| class.name == named))?;
    let message = "Traefik needs the resource ServersTransport (traefik.io/v1alpha1) to connect to the pods: install the CRDs of Traefik, \
                   or set spec.exposure.plainHttp";
    class.is_traefik.then(|| Problem::new("KindMissing", message).with_grace_period(TRANSPORT_GRACE))
}

fn missing_address(name: &str, service: &Value, event: Option<&String>) -> Option<Problem> {
    let is_balanced = service.pointer("/spec/type").is_some_and(|kind| kind == "LoadBalancer");
    if !is_balanced || has_address(service) {
        return None;
    }
    let class = service.pointer("/spec/loadBalancerClass").and_then(Value::as_str);
    let subject = class.map_or("no load balancer".into(), |class| format!("no load balancer of the class {class}"));
    let why = event.map(|event| format!(" ({event})")).unwrap_or_default();
    let message = format!(
        "{subject} has assigned an address to the Service {name}{why}: install one in this cluster, or set spec.exposure.service.type to NodePort or \
         ClusterIP"
    );
    Some(Problem::of_reason("LoadBalancerPending", message).with_grace_period(EXPOSURE_GRACE))
}

/// An Ingress whose class does not exist, so that no controller handles it. A missing address proves nothing: some
/// controllers do not write it into the status.
fn missing_class(name: &str, ingress: &Value, observed: &Observed) -> Option<Problem> {
    let classes = observed.ingress_classes.as_ref()?;
    let class = ingress.pointer("/spec/ingressClassName").and_then(Value::as_str);
    let why = match class {
        Some(class) if classes.iter().all(|found| found.name != class) => {
            format!("the IngressClass {class} does not exist")
        }
        None if legacy_class(ingress).is_none()
            && !is_taken(ingress)
            && !classes.iter().any(|found| found.is_default) =>
        {
            "it has no class, and the cluster has no default class".into()
        }
        _ => return None,
    };

    let existing: Vec<&str> = classes.iter().map(|class| class.name.as_str()).collect();
    let solution = if existing.is_empty() {
        "install an ingress controller".to_owned()
    } else {
        format!("set spec.exposure.ingress.className to an existing class ({})", existing.join(", "))
    };

    let message = format!("no ingress controller handles the Ingress {name}: {why}; {solution}");
    Some(Problem::new("IngressClassMissing", message).with_grace_period(EXPOSURE_GRACE))
}

fn legacy_class(ingress: &Value) -> Option<&str> {
    ingress["metadata"]["annotations"][LEGACY_CLASS_ANNOTATION].as_str()
}

/// Whether a controller shows that it handles an Ingress.
fn is_taken(ingress: &Value) -> bool {
    let mut finalizers = ingress["metadata"]["finalizers"].as_array().into_iter().flatten().filter_map(Value::as_str);
    has_address(ingress) || finalizers.any(|finalizer| finalizer.starts_with(GCE_FINALIZER))
}

/// A route that no Gateway has accepted. Each controller reports in the status whether its Gateways accept the
/// route (<https://gateway-api.sigs.k8s.io/reference/spec/#routestatus>).
fn rejected_route(name: &str, route: &Value) -> Option<Problem> {
    let parents = route.pointer("/status/parents").and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default();
    let rejection =
        parents.iter().flat_map(|parent| parent["conditions"].as_array().into_iter().flatten()).find(|condition| {
            let is_needed = condition["type"] == "Accepted" || condition["type"] == "ResolvedRefs";
            is_needed && condition["status"] == "False"
        });

    let why = match rejection {
        Some(condition) => {
            let field = |key: &str| condition[key].as_str().unwrap_or_default();
            format!("the Gateway rejects the HTTPRoute {name}: {}: {}", field("reason"), field("message"))
        }
        None if parents.is_empty() => format!("no Gateway has accepted the HTTPRoute {name}"),
        None => return None,
    };

    let message =
        format!("{why}; check that the Gateway in spec.exposure.gateway.parentRefs exists and allows this namespace");
    Some(Problem::of_reason("RouteNotAccepted", message).with_grace_period(EXPOSURE_GRACE))
}

/// A Route of OpenShift that no router has admitted, for example since another namespace has its host name.
fn unadmitted_route(name: &str, route: &Value) -> Option<Problem> {
    let routers = route.pointer("/status/ingress").and_then(Value::as_array).into_iter().flatten();
    let conditions = routers.flat_map(|router| router["conditions"].as_array().into_iter().flatten());
    let answers: Vec<_> = conditions.filter(|condition| condition["type"] == "Admitted").collect();
    if answers.iter().any(|answer| answer["status"] == "True") {
        return None;
    }
    let why = answers.first().and_then(|answer| answer["message"].as_str()).unwrap_or("no router has answered");
    let message = format!(
        "the Route {name} is not admitted: {why}; check spec.hostname, and that a router serves this namespace"
    );
    Some(Problem::of_reason("RouteNotAccepted", message).with_grace_period(EXPOSURE_GRACE))
}
