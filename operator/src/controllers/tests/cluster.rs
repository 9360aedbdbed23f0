//! An API server that stores objects, sends each change to its watchers, and records the requests.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};

use futures::channel::mpsc::{UnboundedSender, unbounded};
use http::{Method, Request, Response};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::{Bytes, Frame};
use kube::Client;
use kube::client::Body;
use kube::runtime::events::Reporter;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::registry::build::OperatorConfig;
use crate::registry::controller::Reconciler;
use crate::runtime::metrics::Metrics;
use crate::runtime::operator::Operator;

type ApiResponse = Response<UnsyncBoxBody<Bytes, Infallible>>;
type Watcher = UnboundedSender<Result<Frame<Bytes>, Infallible>>;
/// Returns an error message if the API server should reject a request with this method and plural.
pub type Refusal = fn(&Method, &str) -> Option<String>;

/// Clones share the objects.
#[derive(Clone, Default)]
pub struct Cluster(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// The objects by plural and name.
    objects: BTreeMap<(String, String), Value>,
    version: u64,
    watchers: Vec<(String, Watcher)>,
    requests: Vec<(Instant, String)>,
    refusal: Option<Refusal>,
}

/// Parses a path into the plural, the name, and whether it is the subresource `status`.
fn target(path: &str) -> (String, Option<String>, bool) {
    let parts: Vec<&str> = path.trim_matches('/').split('/').collect();
    let parts = &parts[if parts[0] == "api" { 2 } else { 3 }..];
    let parts = if parts[0] == "namespaces" && parts.len() > 2 { &parts[2..] } else { parts };
    (parts[0].to_owned(), parts.get(1).map(ToString::to_string), parts.get(2) == Some(&"status"))
}

fn merge(target: &mut Value, change: &Value) {
    match (target, change) {
        (Value::Object(target), Value::Object(change)) => {
            for (name, value) in change {
                merge(target.entry(name.clone()).or_insert(Value::Null), value);
            }
        }
        (target, change) => *target = change.clone(),
    }
}

/// Whether an object has the labels of a selector such as `a=b,c`.
fn is_selected(object: &Value, query: &str) -> bool {
    let selector = query.split('&').find_map(|part| part.strip_prefix("labelSelector="));
    let selector = selector.unwrap_or_default().replace("%2F", "/").replace("%3D", "=").replace("%2C", ",");
    selector.split(',').filter(|one| !one.is_empty()).all(|one| {
        let (name, value) = one.split_once('=').map_or((one, None), |(name, value)| (name, Some(value)));
        let label = object["metadata"]["labels"].get(name).and_then(Value::as_str);
        label.is_some() && value.is_none_or(|value| label == Some(value))
    })
}

impl Cluster {
    pub fn refuse(&self, refusal: Refusal) {
        self.0.lock().unwrap().refusal = Some(refusal);
    }

    /// Creates or changes an object.
    pub fn put(&self, plural: &str, object: &Value) {
        let name = object["metadata"]["name"].as_str().unwrap();
        self.0.lock().unwrap().write(plural, name, object);
    }

    pub fn get(&self, plural: &str, name: &str) -> Value {
        self.0.lock().unwrap().objects.get(&(plural.into(), name.into())).cloned().unwrap_or_default()
    }

    /// The requests since a time, without watches.
    pub fn requests_since(&self, since: Instant) -> Vec<String> {
        let state = self.0.lock().unwrap();
        state.requests.iter().filter(|(at, _)| *at >= since).map(|(_, request)| request.clone()).collect()
    }

    pub fn reconciler(&self) -> Reconciler {
        let cluster = self.clone();
        let service = tower::service_fn(move |request: Request<Body>| {
            let cluster = cluster.clone();
            async move {
                let (parts, body) = request.into_parts();
                let body = serde_json::from_slice(&body.collect_bytes().await.unwrap()).unwrap_or_default();
                Ok::<_, Infallible>(cluster.0.lock().unwrap().respond(&parts, &body))
            }
        });
        let reporter = Reporter { controller: "roadstead-operator".into(), instance: None };
        let operator = Operator::new(
            Client::new(service, "ns"),
            Metrics::register(&prometheus::Registry::new()).unwrap(),
            reporter,
        );
        let settings = OperatorConfig {
            image: "roadstead:1".into(),
            namespace: "system".into(),
            watched: Vec::new(),
            nodes: None,
            hostnames: Vec::new(),
            mirrors: Vec::new(),
            certs_directories: Vec::new(),
            is_ipv6: false,
            is_openshift: false,
        };
        Reconciler::new(operator, settings)
    }
}

impl State {
    fn write(&mut self, plural: &str, name: &str, change: &Value) -> Value {
        let key = (plural.to_owned(), name.to_owned());
        let before = self.objects.get(&key).cloned();
        let is_new = before.is_none();
        let mut object = before.clone().unwrap_or_else(|| {
            json!({ "metadata": { "uid": format!("{plural}-{name}"), "creationTimestamp": "2026-01-01T00:00:00Z" } })
        });
        merge(&mut object, change);
        if before.as_ref() == Some(&object) {
            return object; // nothing has changed, and watchers get no event
        }
        self.version += 1;
        object["metadata"]["resourceVersion"] = json!(self.version.to_string());
        self.objects.insert(key, object.clone());
        let event = json!({ "type": if is_new { "ADDED" } else { "MODIFIED" }, "object": object });
        let event = Bytes::from(format!("{event}\n"));
        self.watchers.retain(|(watched, watcher)| {
            watched != plural || watcher.unbounded_send(Ok(Frame::data(event.clone()))).is_ok()
        });
        object
    }

    fn respond(&mut self, request: &http::request::Parts, body: &Value) -> ApiResponse {
        let (plural, name, is_status) = target(request.uri.path());
        let query = request.uri.query().unwrap_or_default();
        if query.contains("watch=true") {
            let (sender, receiver) = unbounded();
            self.watchers.push((plural, sender));
            return Response::new(StreamBody::new(receiver).boxed_unsync());
        }
        let method = &request.method;
        self.requests.push((Instant::now(), format!("{method} {plural}{}", if is_status { "/status" } else { "" })));
        let response = |code: u16, value: &Value| {
            Response::builder().status(code).body(Full::new(Bytes::from(value.to_string())).boxed_unsync()).unwrap()
        };
        let failure = |code: u16, message: &str| {
            let reason = if code == 404 { "NotFound" } else { "Forbidden" };
            let status = json!({ "kind": "Status", "apiVersion": "v1", "status": "Failure", "message": message, "reason": reason, "code": code });
            response(code, &status)
        };
        if let Some(why) = self.refusal.and_then(|refusal| refusal(method, &plural)) {
            return failure(403, &why);
        }
        match (method, name) {
            (&Method::GET, None) => {
                let all =
                    self.objects.iter().filter(|((kind, _), object)| *kind == plural && is_selected(object, query));
                let items: Vec<&Value> = all.map(|(_, object)| object).collect();
                let metadata = json!({ "resourceVersion": self.version.to_string() });
                response(200, &json!({ "apiVersion": "v1", "kind": "List", "metadata": metadata, "items": items }))
            }
            (&Method::GET, Some(name)) => match self.objects.get(&(plural, name)) {
                Some(object) => response(200, object),
                None => failure(404, "there is none"),
            },
            (&Method::PATCH, Some(name)) => {
                let mut change = body.clone();
                if let Some(metadata) = change["metadata"].as_object_mut() {
                    metadata.remove("resourceVersion");
                }
                response(200, &self.write(&plural, &name, &change))
            }
            (&Method::POST, None) => response(201, body),
            _ => failure(405, "no such call"),
        }
    }
}
