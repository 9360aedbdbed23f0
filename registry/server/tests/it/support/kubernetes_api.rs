//! A mock of the Kubernetes API server that supports TokenReview and SubjectAccessReview.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::{Arc, Mutex};

use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Bytes, Incoming};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use roadstead_config::{Config, Kubernetes};
use serde_json::{Value, json};

/// The service account token of the registry.
const REGISTRY_TOKEN: &str = "the token of the process";
pub const AUDIENCE: &str = "registry.example.com";

#[derive(Default)]
struct State {
    /// The user names of known tokens.
    holders: BTreeMap<String, String>,
    /// Granted permissions as user, verb and repository. `None` means all repositories.
    granted: BTreeSet<(String, String, Option<String>)>,
    /// The status of all responses, if they should fail.
    fails: Option<StatusCode>,
    requests: Vec<Value>,
}

pub struct KubernetesApi {
    url: String,
    directory: tempfile::TempDir,
    state: Arc<Mutex<State>>,
}

impl KubernetesApi {
    pub async fn start() -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let directory = tempfile::tempdir().unwrap();
        let authority = rcgen::generate_simple_self_signed(["kubernetes".to_owned()]).unwrap();
        std::fs::write(directory.path().join("ca.crt"), authority.cert.pem()).unwrap();
        std::fs::write(directory.path().join("token"), format!("{REGISTRY_TOKEN}\n")).unwrap();
        let state = Arc::<Mutex<State>>::default();
        let shared = Arc::clone(&state);
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let state = Arc::clone(&shared);
                let service = service_fn(move |request| handle(Arc::clone(&state), request));
                tokio::spawn(
                    hyper_util::server::conn::auto::Builder::new(TokioExecutor::new())
                        .serve_connection(TokioIo::new(socket), service)
                        .into_owned(),
                );
            }
        });
        Self { url, directory, state }
    }

    /// Configures a registry to use this API server, with `rbac` also for permissions.
    pub fn configure(&self, config: &mut Config, rbac: bool) {
        config.access.kubernetes = Kubernetes {
            audience: Some(AUDIENCE.into()),
            rbac_namespace: rbac.then(|| "images".into()),
            api: self.url.clone(),
            ca: self.directory.path().join("ca.crt"),
            token: self.directory.path().join("token"),
        };
    }

    /// The same for a process, without permissions.
    pub fn settings(&self) -> Vec<String> {
        let directory = self.directory.path().display();
        let settings = [
            format!("audience={AUDIENCE}"),
            format!("api={}", self.url),
            format!("ca={directory}/ca.crt"),
            format!("token={directory}/token"),
        ];
        settings.map(|setting| format!("access.kubernetes.{setting}")).into()
    }

    pub fn add_token(&self, token: &str, user: &str) {
        self.state.lock().unwrap().holders.insert(token.to_owned(), user.to_owned());
    }

    pub fn grant(&self, user: &str, verb: &str, repository: Option<&str>) {
        let permission = (user.to_owned(), verb.to_owned(), repository.map(str::to_owned));
        self.state.lock().unwrap().granted.insert(permission);
    }

    pub fn fail_with(&self, with: Option<StatusCode>) {
        self.state.lock().unwrap().fails = with;
    }

    /// All received reviews of this kind, without those by which the registry checks its own permissions.
    pub fn requests(&self, kind: &str) -> Vec<Value> {
        let is_check = |spec: &Value| spec["token"] == "roadstead-check" || spec["user"] == "system:anonymous";
        let state = self.state.lock().unwrap();
        state
            .requests
            .iter()
            .filter(|request| request["kind"] == kind && !is_check(&request["spec"]))
            .cloned()
            .collect()
    }
}

async fn handle(state: Arc<Mutex<State>>, request: Request<Incoming>) -> Result<Response<Full<Bytes>>, Infallible> {
    let (parts, body) = request.into_parts();
    let body: Value = serde_json::from_slice(&body.collect().await.unwrap().to_bytes()).unwrap();
    let mut state = state.lock().unwrap();
    state.requests.push(body.clone());
    let is_own =
        parts.headers.get("authorization").is_some_and(|value| *value == format!("Bearer {REGISTRY_TOKEN}").as_str());
    let (status, answer) = match (state.fails, parts.uri.path()) {
        (Some(status), _) => (status, json!({})),
        (None, _) if !is_own => (StatusCode::UNAUTHORIZED, json!({})),
        (None, "/apis/authentication.k8s.io/v1/tokenreviews") => (StatusCode::CREATED, token_review(&state, &body)),
        (None, "/apis/authorization.k8s.io/v1/subjectaccessreviews") => {
            (StatusCode::CREATED, access_review(&state, &body))
        }
        (None, _) => (StatusCode::NOT_FOUND, json!({})),
    };
    Ok(Response::builder().status(status).body(Full::new(Bytes::from(answer.to_string()))).unwrap())
}

fn token_review(state: &State, body: &Value) -> Value {
    let user = state.holders.get(body["spec"]["token"].as_str().unwrap());
    let status = match user {
        Some(user) => json!({
            "authenticated": true, "audiences": body["spec"]["audiences"],
            "user": { "username": user, "uid": "1", "groups": ["system:serviceaccounts", "system:authenticated"] },
        }),
        None => json!({ "authenticated": false, "error": "token has been invalidated" }),
    };
    json!({ "kind": "TokenReview", "status": status })
}

fn access_review(state: &State, body: &Value) -> Value {
    let (spec, attributes) = (&body["spec"], &body["spec"]["resourceAttributes"]);
    let is_ours = attributes["group"] == "roadstead.dev"
        && attributes["resource"] == "repositories"
        && attributes["namespace"] == "images";
    let text = |value: &Value| value.as_str().map(str::to_owned);
    let permission = |name| (text(&spec["user"]).unwrap(), text(&attributes["verb"]).unwrap(), name);
    let is_granted =
        state.granted.contains(&permission(None)) || state.granted.contains(&permission(text(&attributes["name"])));
    json!({ "kind": "SubjectAccessReview", "status": { "allowed": is_ours && is_granted } })
}
