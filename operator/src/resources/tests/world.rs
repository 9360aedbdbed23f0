//! A simulated Kubernetes API server and a simulated registry, which record all writes.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};

use futures::future::BoxFuture;
use http::{Method, Request, Response};
use k8s_openapi::api::core::v1::Secret;
use kube::Client;
use kube::client::Body;
use kube::runtime::events::Reporter;
use roadstead_protocol::access::secret::TokenSecret;
use roadstead_protocol::rpc::client::CallError;
use roadstead_protocol::rpc::messages::{ApiCall, ApiReply};
use serde_json::{Value, json};

use crate::registry::admin_client::AdminClient;
use crate::resources::leader_lookup::Unavailable;
use crate::resources::pull_secret::token_in;
use crate::resources::reconcile::Reconciliation;
use crate::resources::{AccessResource, ReconcileError, Reconciled};
use crate::runtime::metrics::Metrics;
use crate::runtime::operator::Operator;

/// The simulated servers. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct World(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// Objects by the last parts of their paths, such as `images/secrets/alice`.
    objects: BTreeMap<String, Value>,
    /// The resources of the registry, by path.
    registry: BTreeMap<String, Value>,
    refusal: Option<(String, u16, String)>,
    /// The prefix of the paths that the operator may not access.
    forbidden: Option<String>,
    writes: Vec<String>,
    tokens: u32,
    version: u32,
}

/// Paths without a namespace refer to the namespace `images`.
fn full_path(path: &str) -> String {
    if path.matches('/').count() == 1 && !path.starts_with("namespaces/") {
        format!("images/{path}")
    } else {
        path.into()
    }
}

fn merge(target: &mut Value, change: &Value) {
    let Value::Object(fields) = change else {
        *target = change.clone();
        return;
    };
    if !target.is_object() {
        *target = json!({});
    }
    for (name, value) in fields {
        if value.is_null() {
            target.as_object_mut().unwrap().remove(name);
        } else {
            merge(&mut target[name], value);
        }
    }
}

impl World {
    pub fn object(&self, plural: &str, kind: &str, name: &str, spec: &Value) {
        let metadata = json!({ "name": name, "namespace": "images", "uid": format!("{name}-uid"), "generation": 1 });
        let object =
            json!({ "apiVersion": "roadstead.dev/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec });
        self.0.lock().unwrap().objects.insert(format!("images/{plural}/{name}"), object);
    }

    pub fn secret(&self, namespace: &str, name: &str, version: &str, password: &str) {
        let metadata = json!({ "name": name, "namespace": namespace, "uid": "s", "resourceVersion": version });
        let secret = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": "Opaque", "data": { "password": password } });
        self.0.lock().unwrap().objects.insert(format!("{namespace}/secrets/{name}"), secret);
    }

    pub fn namespace(&self, name: &str, from: &str) {
        let metadata = json!({ "name": name, "labels": { "roadstead.dev/pull-secrets-from": from } });
        let namespace = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": metadata });
        self.0.lock().unwrap().objects.insert(format!("namespaces/{name}"), namespace);
    }

    pub fn get(&self, path: &str) -> Value {
        self.0.lock().unwrap().objects.get(&full_path(path)).cloned().unwrap_or_default()
    }

    pub fn change(&self, path: &str, change: &Value) {
        merge(self.0.lock().unwrap().objects.get_mut(&full_path(path)).unwrap(), change);
    }

    pub fn delete(&self, path: &str) {
        self.0.lock().unwrap().objects.remove(path);
    }

    pub fn in_registry(&self, path: &str) -> Value {
        self.0.lock().unwrap().registry.get(path).cloned().unwrap_or_default()
    }

    pub fn create_in_registry(&self, path: &str, change: &Value) {
        let name = path.rsplit('/').next().unwrap();
        let mut value = json!({
            "name": name, "kind": "user", "description": "", "created": "2026-11-28T12:00:00Z", "disabled": false,
            "administrator": false, "groups": [], "grants": [], "hasPassword": true, "account": "nodes",
        });
        merge(&mut value, change);
        self.0.lock().unwrap().registry.insert(path.into(), value);
    }

    pub fn change_in_registry(&self, path: &str, change: &Value) {
        merge(self.0.lock().unwrap().registry.get_mut(path).unwrap(), change);
    }

    /// Rejects this call with an error.
    pub fn refuse(&self, call: &str, status: u16, message: &str) {
        self.0.lock().unwrap().refusal = Some((call.into(), status, message.into()));
    }

    pub fn forbid(&self, path: &str) {
        self.0.lock().unwrap().forbidden = Some(path.into());
    }

    /// The writes since the last call of this function, without the status of objects.
    pub fn writes(&self) -> Vec<String> {
        std::mem::take(&mut self.0.lock().unwrap().writes)
    }

    /// The token in the pull secret of a namespace.
    pub fn token(&self, namespace: &str) -> Option<String> {
        let secret = self.get(&format!("{namespace}/secrets/pull"));
        token_in(&serde_json::from_value::<Secret>(secret).ok()?)
    }

    pub fn is_valid_token(&self, token: &str) -> bool {
        self.0.lock().unwrap().registry.values().any(|value| value["token"] == token)
    }

    /// The number of tokens.
    pub fn token_count(&self) -> usize {
        self.0.lock().unwrap().registry.keys().filter(|path| path.contains("/tokens/")).count()
    }

    pub async fn reconcile<K: AccessResource>(&self, path: &str) -> Result<Reconciled, ReconcileError> {
        self.reconcile_with::<K>(path, Ok(self.admin_client())).await
    }

    pub async fn reconcile_with<K: AccessResource>(
        &self,
        path: &str,
        admin_client: Result<AdminClient, Unavailable>,
    ) -> Result<Reconciled, ReconcileError> {
        let (object, operator) = self.load::<K>(path);
        let mut reconciliation = Reconciliation::new(&object, &operator);
        let result = reconciliation.apply(admin_client).await;
        reconciliation.write().await.unwrap();
        result
    }

    /// Deletes the object. `has_registry` says whether its registry still exists.
    pub async fn delete_object<K: AccessResource>(&self, path: &str, has_registry: bool) -> Result<(), ReconcileError> {
        let gone = Unavailable::Gone(ReconcileError::new("RegistryMissing", "it is gone"));
        self.delete_object_with::<K>(path, if has_registry { Ok(self.admin_client()) } else { Err(gone) }).await
    }

    pub async fn delete_object_with<K: AccessResource>(
        &self,
        path: &str,
        admin_client: Result<AdminClient, Unavailable>,
    ) -> Result<(), ReconcileError> {
        let (object, operator) = self.load::<K>(path);
        Reconciliation::new(&object, &operator).delete(admin_client).await
    }

    fn load<K: AccessResource>(&self, path: &str) -> (K, Operator) {
        (serde_json::from_value(self.get(path)).unwrap(), self.operator())
    }

    pub fn operator(&self) -> Operator {
        let world = self.clone();
        let service = tower::service_fn(move |request: Request<Body>| {
            let world = world.clone();
            async move {
                let (parts, body) = request.into_parts();
                let body = body.collect_bytes().await.unwrap();
                let body = serde_json::from_slice(&body).unwrap_or_default();
                let (code, response) = world.0.lock().unwrap().api(&parts.method, parts.uri.path(), &body);
                let response = Response::builder().status(code).body(Body::from(response.to_string().into_bytes()));
                Ok::<_, Infallible>(response.unwrap())
            }
        });
        let client = Client::new(service, "images");
        let reporter = Reporter { controller: "roadstead-operator".into(), instance: None };
        Operator::new(client, Metrics::register(&prometheus::Registry::new()).unwrap(), reporter)
    }

    pub fn admin_client(&self) -> AdminClient {
        let world = self.clone();
        let transport =
            move |_team: Option<String>, call: ApiCall| -> BoxFuture<'static, Result<ApiReply, CallError>> {
                let (status, body) = world.0.lock().unwrap().registry(&call);
                let body = if body.is_null() { Vec::new() } else { body.to_string().into_bytes() };
                Box::pin(async move { Ok(ApiReply { status, body: body.into() }) })
            };
        AdminClient::new(Arc::new(transport), "registry.example.com")
    }
}

impl State {
    /// The API server.
    fn api(&mut self, method: &Method, path: &str, body: &Value) -> (u16, Value) {
        if path.contains("/events") {
            self.writes.push(format!("event {}", body["reason"].as_str().unwrap_or_default()));
            return (201, body.clone());
        }
        let path = path.split("/namespaces").nth(1).unwrap_or_default().trim_start_matches('/').to_owned();
        if *method == Method::GET && path.split_once('/').is_some_and(|(_, plural)| !plural.contains('/')) {
            let items = self.objects.iter().filter(|(known, _)| known.starts_with(&format!("{path}/")));
            return (200, json!({ "metadata": {}, "items": items.map(|(_, object)| object).collect::<Vec<_>>() }));
        }
        let path = if path.contains('/') { path } else { format!("namespaces/{path}") };
        let (path, is_status) =
            path.strip_suffix("/status").map_or((path.clone(), false), |path| (path.to_owned(), true));
        self.version += 1;
        let missing =
            json!({ "kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": "NotFound", "code": 404 });
        if self.forbidden.as_ref().is_some_and(|forbidden| path.starts_with(forbidden)) {
            let status =
                json!({ "kind": "Status", "apiVersion": "v1", "status": "Failure", "message": "no", "code": 403 });
            return (403, status);
        }
        match *method {
            Method::GET => self.objects.get(&path).map_or((404, missing), |object| (200, object.clone())),
            Method::POST => {
                let name = body["metadata"]["name"].as_str().unwrap();
                let path = format!("{path}/{name}");
                self.writes.push(format!("POST {path}"));
                let mut object = body.clone();
                object["metadata"]["uid"] = json!(format!("uid-{}", self.version));
                object["metadata"]["resourceVersion"] = json!(self.version.to_string());
                self.objects.insert(path, object.clone());
                (201, object)
            }
            Method::DELETE => {
                self.writes.push(format!("DELETE {path}"));
                self.objects.remove(&path).map_or((404, missing), |object| (200, object))
            }
            _ => {
                let Some(object) = self.objects.get_mut(&path) else { return (404, missing) };
                if is_status {
                    object["status"] = body["status"].clone();
                    self.writes.push(format!("status {path}"));
                } else {
                    merge(object, body);
                    self.writes.push(format!("PATCH {path}"));
                }
                (200, object.clone())
            }
        }
    }

    /// The registry.
    fn registry(&mut self, call: &ApiCall) -> (u16, Value) {
        let body: Value = serde_json::from_slice(&call.body).unwrap_or_default();
        let (method, path) = (call.method.as_str(), call.path.as_str());
        let error = |message: &str| json!({ "errors": [{ "message": message }] });
        if let Some((_, status, message)) =
            self.refusal.as_ref().filter(|(call, ..)| *call == format!("{method} {path}"))
        {
            return (*status, error(message));
        }
        if method != "GET" {
            self.writes.push(format!("registry {method} {path}"));
        }
        let found = self.registry.get(path).cloned();
        match (method, path.split('/').collect::<Vec<_>>().as_slice()) {
            ("GET", ["robots", _, "tokens"]) => {
                let prefix = format!("{path}/");
                let tokens = self.registry.iter().filter(|(path, _)| path.starts_with(&prefix)).map(|(_, token)| token);
                (200, json!({ "tokens": tokens.collect::<Vec<_>>() }))
            }
            ("POST", ["robots", name, "tokens"]) => {
                self.tokens += 1;
                let (mut id, mut text) = (format!("t{}", self.tokens), format!("rst_t{}", self.tokens));
                if body["keep"] == 0 {
                    self.registry.retain(|known, _| !known.starts_with(path));
                    let token = TokenSecret::derive(name, &id);
                    (text, id) = (token.text(), token.id);
                }
                let token = json!({
                    "id": id, "account": name, "token": text, "description": body["description"],
                    "created": "2026-11-28T12:00:00Z",
                });
                self.registry.insert(format!("{path}/{id}"), token.clone());
                (201, token)
            }
            ("GET", ["managed-by", _]) => {
                let prefix = format!("{path}/");
                let managed = self.registry.iter().filter_map(|(path, by)| Some((path.strip_prefix(&prefix)?, by)));
                (200, json!({ "managed": managed.collect::<BTreeMap<_, _>>() }))
            }
            ("POST", ["releases"]) => (200, json!({ "positions": [81, 80], "tags": 1, "manifests": 1, "skipped": 0 })),
            ("GET", ["issuers"]) => (200, found.unwrap_or_else(|| json!({ "issuers": [] }))),
            ("GET", _) => found.map_or((404, error("there is none")), |found| (200, found)),
            ("DELETE", _) => {
                self.registry.remove(&format!("managed-by/{path}"));
                self.registry.retain(|known, _| known != path && !known.starts_with(&format!("{path}/")));
                found.map_or((404, error("there is none")), |_| (204, Value::Null))
            }
            ("POST", [kind]) => {
                let mut account = json!({
                    "kind": kind.trim_end_matches('s'), "description": "", "created": "2026-11-28T12:00:00Z", "disabled": false,
                    "administrator": false, "groups": [], "grants": [], "hasPassword": *kind == "users",
                });
                merge(&mut account, &body);
                self.registry.insert(format!("{path}/{}", body["name"].as_str().unwrap()), account.clone());
                (201, account)
            }
            ("PUT", ["users", name, "password"]) => {
                merge(self.registry.get_mut(&format!("users/{name}")).unwrap(), &body);
                (204, Value::Null)
            }
            ("PUT", ["managed-by", ..]) => {
                self.registry.insert(path.into(), body);
                (204, Value::Null)
            }
            ("PUT", ["policies", name]) => {
                let mut policy = body;
                policy["name"] = json!(name);
                self.registry.insert(path.into(), policy.clone());
                (200, policy)
            }
            ("PUT", ["issuers" | "quotas" | "retentions" | "webhooks", name]) => {
                let named = named_document(path, name, body);
                self.registry.insert(path.into(), named.clone());
                (200, named)
            }
            ("PUT", ["examples", name]) => {
                let status = json!({ "delivered": 0, "pending": 0, "failures": 0 });
                let named = json!({ "name": name, "spec": body, "revision": 1, "status": status });
                self.registry.insert(path.into(), named.clone());
                (200, named)
            }
            ("PUT", ["gates" | "exceptions" | "limits", name]) => {
                let named = json!({ "name": name, "spec": body, "revision": 1 });
                self.registry.insert(path.into(), named.clone());
                (200, named)
            }
            ("POST", [_, _, "confirm" | "resend"]) => (204, Value::Null),
            ("PATCH", _) => {
                let account = self.registry.get_mut(path).unwrap();
                merge(account, &body);
                (200, account.clone())
            }
            _ => (405, error("no such call")),
        }
    }
}

/// A document as the registry returns it, with what was sent in `sent`.
fn named_document(path: &str, name: &str, mut body: Value) -> Value {
    if path.starts_with("issuers/") || path.starts_with("quotas/") {
        let state = if path.starts_with("quotas/") { json!({ "counted": true, "shares": [] }) } else { json!({}) };
        merge(&mut body, &state);
        body["name"] = json!(name);
        return body;
    }
    let mut definition = body.clone();
    if path.starts_with("webhooks/") {
        merge(&mut definition, &json!({ "url": null, "secret": null, "authorization": null, "events": ["tag.set"] }));
    }
    json!({
        "name": name, "definition": definition, "sent": body, "paused": [], "braked": 0, "brakes": [], "warnings": [],
        "receiver": "https://hook", "delivered": 0, "pending": 0, "failures": 0,
    })
}
