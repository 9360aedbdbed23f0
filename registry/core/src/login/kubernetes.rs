//! Authenticates tokens with the API server of a Kubernetes cluster (`TokenReview`), and asks it whether its RBAC rules
//! grant the caller permissions on `repositories.roadstead.dev` (`SubjectAccessReview`).
//!
//! These permissions accompany the caller to the index like the grants of an account. So the same function decides, and
//! a rule that denies takes precedence. Answers are cached for at most 30 seconds. A token is sent to the cluster only
//! if its audience is this registry.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::external_token::unverified_claims;
use roadstead_config::input::certificates::trust_hint;
use roadstead_config::input::pem::{self, PemError};
use roadstead_config::input::text::{decode_lossy, shown_path};
use roadstead_fair::{FairPermit, FairSemaphore, QueueFull, QueueLimits, Share};
use roadstead_memory_cache::Cache;
use roadstead_protocol::access::caller::Caller;
use roadstead_protocol::access::issuer::{ExternalIdentity, is_valid_external_name, prefixed_groups};
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::access::policy::{Grant, Verb, Verbs};
use roadstead_protocol::access::secret::BearerToken;
use roadstead_types::repository_name::RepositoryName;
use roadstead_upstream::issuer_client::{issuer_client, last_cause, read_response_text};

/// How long answers of the API server are cached. Negative ones expire sooner, since the permission may have been
/// granted just now.
const REVIEW_TTL: Duration = Duration::from_secs(30);
const NEGATIVE_REVIEW_TTL: Duration = Duration::from_secs(5);
const MAX_CACHED_TOKEN_REVIEWS: u64 = 20_000;
const MAX_CACHED_ACCESS_REVIEWS: u64 = 100_000;
/// Concurrent requests to the API server, and how many can be queued: for one user, and for all.
const MAX_CONCURRENT_REVIEWS: u64 = 16;
const QUEUED_REVIEWS: QueueLimits = QueueLimits { per_share: 128, total: 1024 };
/// The most bytes of a caller's group names. Bearer tokens contain them, and must fit into a header.
const MAX_CLUSTER_GROUP_BYTES: usize = 8 << 10;
/// The prefix of the cluster's subjects and groups.
const CLUSTER_SUBJECT_PREFIX: &str = "kubernetes";
/// The API group and the resource of repositories in RBAC rules.
const RBAC_API_GROUP: &str = "roadstead.dev";
const RBAC_RESOURCE: &str = "repositories";

/// Why a review failed. For the log.
#[derive(Debug, thiserror::Error)]
pub enum KubernetesError {
    #[error(
        "could not read {path}; run the registry in a Pod with a mounted ServiceAccount token, or set access.kubernetes.ca and access.kubernetes.token"
    )]
    Read { path: PathBuf, source: std::io::Error },
    #[error("access.kubernetes.ca: could not use {ca}: {reason}")]
    Ca { ca: PathBuf, reason: PemError },
    #[error("could not create a client for {api} with the CA certificates in {ca}")]
    Client { api: String, ca: PathBuf, source: reqwest::Error },
    #[error("the Kubernetes API server did not answer a {review}: {reason}")]
    Ask { review: &'static str, reason: String },
    #[error(
        "the Kubernetes API server denied a {review}; bind the ClusterRole system:auth-delegator to the ServiceAccount of the registry"
    )]
    Forbidden { review: &'static str },
    #[error("the Kubernetes API server answered a {review} with status {status}")]
    Status { review: &'static str, status: u16 },
    #[error("too many requests to the Kubernetes API server are queued")]
    Busy,
}

/// A question to RBAC, and the key of its cached answer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct AccessQuestion {
    user: String,
    groups: Vec<String>,
    verb: Verb,
    /// `None` means all repositories.
    repository: Option<RepositoryName>,
}

/// A client of the API server, with a cache of its answers.
#[allow(missing_debug_implementations, reason = "the caches hold credentials")]
pub struct KubernetesReviewer {
    config: roadstead_config::Kubernetes,
    audience: String,
    /// With the CA certificates that it was created from. The file can change.
    client: Mutex<Option<(Vec<u8>, reqwest::Client)>>,
    tokens: Cache<[u8; 32], (Instant, Option<ExternalIdentity>)>,
    decisions: Cache<AccessQuestion, (Instant, bool)>,
    request_queue: FairSemaphore,
}

impl KubernetesReviewer {
    /// `None` if the configuration names no audience for tokens of the cluster.
    pub fn new(config: &roadstead_config::Kubernetes) -> Option<Self> {
        Some(Self {
            audience: config.audience.clone()?,
            config: config.clone(),
            client: Mutex::default(),
            tokens: Cache::builder().max_capacity(MAX_CACHED_TOKEN_REVIEWS).time_to_live(REVIEW_TTL).build(),
            decisions: Cache::builder().max_capacity(MAX_CACHED_ACCESS_REVIEWS).time_to_live(REVIEW_TTL).build(),
            request_queue: FairSemaphore::new(MAX_CONCURRENT_REVIEWS),
        })
    }

    /// Whether the audience of a token is this registry. The token is not verified.
    pub fn is_audience(&self, token: &str) -> bool {
        match unverified_claims(token).as_ref().and_then(|claims| claims.get("aud")) {
            Some(Value::String(audience)) => *audience == self.audience,
            Some(Value::Array(audiences)) => audiences.iter().any(|audience| *audience == self.audience.as_str()),
            _ => false,
        }
    }

    /// The cached answer for a token, if there is one. The inner `None` means that the cluster rejected the token.
    pub fn cached_identity(&self, token: &BearerToken<'_>) -> Option<Option<ExternalIdentity>> {
        let (reviewed_at, identity) = self.tokens.get(&token.cache_key)?;
        (identity.is_some() || reviewed_at.elapsed() < NEGATIVE_REVIEW_TTL).then_some(identity)
    }

    /// Authenticates a token from a client at the address `from`. `None` means that the cluster rejected the token.
    pub async fn review_token(
        &self,
        token: &BearerToken<'_>,
        from: IpAddr,
    ) -> Result<Option<ExternalIdentity>, KubernetesError> {
        let _permit = self.acquire_permit(Share::of_address(from)).await?;
        if let Some(cached) = self.cached_identity(token) {
            return Ok(cached);
        }

        let spec = json!({ "token": token.text, "audiences": [self.audience] });
        let status = self.review("TokenReview", "authentication.k8s.io/v1", "tokenreviews", &spec).await?;
        let identity = identity(&status, &self.audience);
        if identity.is_none() {
            let reason = status.get("error").and_then(Value::as_str).unwrap_or("no reason given");
            tracing::info!(reason, "the Kubernetes API server rejected a token");
        }

        self.tokens.insert(token.cache_key, (Instant::now(), identity.clone()));
        Ok(identity)
    }

    /// Checks that the API server answers the reviews that logins need.
    pub async fn check(&self) -> Result<(), KubernetesError> {
        // The review of an invalid token succeeds too, with the answer that it is invalid.
        let spec = json!({ "token": "roadstead-check", "audiences": [self.audience] });
        self.review("TokenReview", "authentication.k8s.io/v1", "tokenreviews", &spec).await?;

        let Some(namespace) = &self.config.rbac_namespace else { return Ok(()) };
        let attributes = json!({ "namespace": namespace, "verb": Verb::Pull.into_str(), "group": RBAC_API_GROUP, "resource": RBAC_RESOURCE });
        let spec = json!({ "user": "system:anonymous", "resourceAttributes": attributes });
        self.review("SubjectAccessReview", "authorization.k8s.io/v1", "subjectaccessreviews", &spec).await.map(drop)
    }

    /// Whether RBAC rules apply to a caller: it is a subject of the cluster, and the configuration enables RBAC.
    pub fn applies_to(&self, caller: &Caller) -> bool {
        self.config.rbac_namespace.is_some() && user_of(caller).is_some()
    }

    /// The permissions among `wanted` that RBAC grants to a caller. A repository of `None` stands for all.
    pub async fn grants(
        &self,
        caller: &Caller,
        wanted: &[(Option<RepositoryName>, Verbs)],
    ) -> Result<Vec<Grant>, KubernetesError> {
        let Some(user) = user_of(caller) else { return Ok(Vec::new()) };
        let groups: Vec<_> =
            caller.groups.iter().filter_map(|group| name_in_cluster(group)).map(str::to_owned).collect();

        let mut grants = Vec::new();
        for (repository, verbs) in wanted {
            let question = |verb| AccessQuestion {
                user: user.to_owned(),
                groups: groups.clone(),
                verb,
                repository: repository.clone(),
            };

            let answers = verbs.iter().map(|verb| async move { Ok((verb, self.is_granted(question(verb)).await?)) });
            let answers: Vec<(Verb, bool)> = futures::future::try_join_all(answers).await?;
            let verbs = Verbs::of(answers.into_iter().filter(|(_, is_granted)| *is_granted).map(|(verb, _)| verb));
            if !verbs.is_empty() {
                let repositories = repository.as_ref().map_or_else(Pattern::any, Pattern::exactly);
                grants.push(Grant { repositories, verbs });
            }
        }

        Ok(grants)
    }

    async fn is_granted(&self, question: AccessQuestion) -> Result<bool, KubernetesError> {
        let cached = || {
            let (reviewed_at, is_granted) = self.decisions.get(&question)?;
            (is_granted || reviewed_at.elapsed() < NEGATIVE_REVIEW_TTL).then_some(is_granted)
        };
        if let Some(cached) = cached() {
            return Ok(cached);
        }

        let _permit = self.acquire_permit(Share::of(&question.user)).await?;
        if let Some(cached) = cached() {
            return Ok(cached);
        }

        let mut attributes = json!({
            "namespace": self.config.rbac_namespace, "verb": question.verb.into_str(), "group": RBAC_API_GROUP, "resource": RBAC_RESOURCE,
        });
        if let Some(repository) = &question.repository {
            attributes["name"] = json!(repository.as_str());
        }
        let spec = json!({ "user": question.user, "groups": question.groups, "resourceAttributes": attributes });
        let status =
            self.review("SubjectAccessReview", "authorization.k8s.io/v1", "subjectaccessreviews", &spec).await?;

        let says = |what: &str| status.get(what).and_then(Value::as_bool).unwrap_or(false);
        let is_granted = says("allowed") && !says("denied");
        self.decisions.insert(question, (Instant::now(), is_granted));
        Ok(is_granted)
    }

    /// Waits for a slot for a request. Nodes often send many equal requests at once: all but the first then find the
    /// answer in the cache.
    async fn acquire_permit(&self, share: Share) -> Result<FairPermit, KubernetesError> {
        self.request_queue.acquire_within(QUEUED_REVIEWS, share).await.map_err(|QueueFull| KubernetesError::Busy)
    }

    /// Creates a review, and returns its status.
    async fn review(
        &self,
        review: &'static str,
        version: &str,
        path: &str,
        spec: &Value,
    ) -> Result<Value, KubernetesError> {
        let failed = |reason| KubernetesError::Ask { review, reason };
        let own_token = read(&self.config.token).await?;
        let own_token = decode_lossy(&own_token).trim().to_owned();
        let client = self.client().await?;

        let address = format!("{}/apis/{version}/{path}", self.config.api.trim_end_matches('/'));
        let body = json!({ "apiVersion": version, "kind": review, "spec": spec });
        let sent = client.post(&address).bearer_auth(own_token).json(&body).send().await;
        let answer = sent.map_err(|error| failed(last_cause(&error) + &trust_hint(&error, "access.kubernetes.ca")))?;
        match answer.status().as_u16() {
            200 | 201 => {}
            401 | 403 => return Err(KubernetesError::Forbidden { review }),
            status => return Err(KubernetesError::Status { review, status }),
        }

        let text = read_response_text(answer, &address).await.map_err(failed)?;
        let mut review_object: Value = serde_json::from_str(&text).map_err(|error| failed(error.to_string()))?;
        Ok(review_object["status"].take())
    }

    async fn client(&self) -> Result<reqwest::Client, KubernetesError> {
        let ca = read(&self.config.ca).await?;
        let mut cached = self.client.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, client)) = cached.as_ref().filter(|(before, _)| *before == ca) {
            return Ok(client.clone());
        }

        let text = pem::clean_certificates(&ca)
            .map_err(|reason| KubernetesError::Ca { ca: self.config.ca.clone(), reason })?;
        let client = issuer_client(Some(&text)).map_err(|source| KubernetesError::Client {
            api: self.config.api.clone(),
            ca: self.config.ca.clone(),
            source,
        })?;

        *cached = Some((ca, client.clone()));
        Ok(client)
    }
}

/// The caller in the status of a `TokenReview`. `None` if the token is invalid or for another audience.
fn identity(status: &Value, audience: &str) -> Option<ExternalIdentity> {
    let is_known = status.get("authenticated") == Some(&Value::Bool(true));
    let is_ours = status
        .get("audiences")
        .and_then(Value::as_array)
        .is_some_and(|all| all.iter().any(|listed| listed == audience));
    let user = status.get("user").filter(|_| is_known && is_ours)?;
    let name = user.get("username").and_then(Value::as_str).filter(|name| is_valid_external_name(name))?;

    let groups = user.get("groups").and_then(Value::as_array).into_iter().flatten();
    let groups = prefixed_groups(CLUSTER_SUBJECT_PREFIX, groups.filter_map(Value::as_str));
    let groups = groups.filter(|groups| groups.iter().map(String::len).sum::<usize>() <= MAX_CLUSTER_GROUP_BYTES);
    if groups.is_none() {
        tracing::warn!(
            name,
            "rejected a token of the cluster: the names of the user's groups have more than 8 KiB, or one has more than 255 bytes or control characters"
        );
    }

    Some(ExternalIdentity {
        subject: format!("{CLUSTER_SUBJECT_PREFIX}:{name}"),
        name: None,
        groups: groups?,
        account: None,
    })
}

/// The name of a caller in the cluster.
fn user_of(caller: &Caller) -> Option<&str> {
    name_in_cluster(caller.subject.as_deref()?)
}

fn name_in_cluster(name_here: &str) -> Option<&str> {
    name_here.strip_prefix(CLUSTER_SUBJECT_PREFIX)?.strip_prefix(':')
}

async fn read(path: &Path) -> Result<Vec<u8>, KubernetesError> {
    tokio::fs::read(path).await.map_err(|source| KubernetesError::Read { path: shown_path(path), source })
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn review(change: &Value) -> Value {
        let mut status = json!({
            "authenticated": true, "audiences": ["registry"],
            "user": { "username": "system:serviceaccount:apps:puller", "groups": ["system:serviceaccounts:apps"] },
        });
        status.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
        status
    }

    #[test]
    fn a_token_review_identifies_the_caller_only_for_this_audience() {
        let known = identity(&review(&json!({})), "registry").unwrap();
        assert_eq!(known.subject, "kubernetes:system:serviceaccount:apps:puller");
        assert_eq!(known.groups, ["kubernetes:system:serviceaccounts:apps".to_owned()].into());
        let many: Vec<_> = (0..1000).map(|n| format!("group {n}")).collect();
        for (what, change) in [
            ("not authenticated", json!({ "authenticated": false })),
            ("authentication not stated", json!({ "authenticated": null })),
            ("for another audience", json!({ "audiences": ["https://kubernetes.default.svc"] })),
            ("by a server without support for audiences", json!({ "audiences": null })),
            ("without a name", json!({ "user": {} })),
            ("with more groups than a token has room for", json!({ "user": { "username": "a", "groups": many } })),
            ("with an invalid group name", json!({ "user": { "username": "a", "groups": ["b", "a\nb"] } })),
            ("with a name that breaks a line", json!({ "user": { "username": "a\nb" } })),
        ] {
            assert_eq!(identity(&review(&change), "registry"), None, "{what}");
        }
    }

    #[test]
    fn only_tokens_for_this_registry_are_sent_to_the_cluster() {
        use base64::Engine as _;
        let config = roadstead_config::Kubernetes {
            audience: Some("registry".into()),
            ..roadstead_config::Kubernetes::default()
        };
        let kubernetes = KubernetesReviewer::new(&config).unwrap();
        let token = |claims: Value| {
            let payload = base64::engine::general_purpose::URL_SAFE_NO_PAD.encode(claims.to_string());
            format!("eyJhbGciOiJSUzI1NiJ9.{payload}.c2ln")
        };
        assert!(kubernetes.is_audience(&token(json!({ "aud": "registry" }))));
        assert!(kubernetes.is_audience(&token(json!({ "aud": ["x", "registry"] }))));
        assert!(!kubernetes.is_audience(&token(json!({ "aud": ["x"] }))) && !kubernetes.is_audience(&token(json!({}))));
        assert!(!kubernetes.is_audience("eyJ") && !kubernetes.is_audience(""));
        assert!(KubernetesReviewer::new(&roadstead_config::Kubernetes::default()).is_none());
    }
}
