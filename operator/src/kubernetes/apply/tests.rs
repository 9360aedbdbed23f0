//! What is written to the API server, and what is left as it is.

#![allow(clippy::unwrap_used, reason = "a test")]

use std::convert::Infallible;
use std::sync::Arc;

use http::{Request, Response};
use kube::client::Body;
use serde_json::json;

use super::*;

/// An API server without objects, and the calls that it received.
fn server() -> (Applier, Arc<Mutex<Vec<String>>>) {
    let nothing =
        json!({ "kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": "NotFound", "code": 404 });
    server_that_has(404, &nothing)
}

/// An API server that returns the same response to all reads.
fn server_that_has(code: u16, object: &Value) -> (Applier, Arc<Mutex<Vec<String>>>) {
    let object = object.clone();
    let calls = Arc::new(Mutex::new(Vec::new()));
    let recorded = Arc::clone(&calls);
    let service = tower::service_fn(move |request: Request<Body>| {
        let call = format!("{} {}", request.method(), request.uri().path().rsplit('/').next().unwrap());
        let is_get = request.method() == http::Method::GET;
        recorded.lock().unwrap().push(call);
        let response = if is_get {
            object.clone()
        } else {
            json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "a" } })
        };
        let response = Response::builder()
            .status(if is_get { code } else { 200 })
            .body(Body::from(response.to_string().into_bytes()));
        async move { Ok::<_, Infallible>(response.unwrap()) }
    });
    (Applier::new(Client::new(service, "ns")), calls)
}

fn registry() -> Registry {
    serde_json::from_value(json!({
        "apiVersion": "roadstead.dev/v1alpha1", "kind": "Registry",
        "metadata": { "name": "r", "namespace": "ns", "uid": "ours" },
        "spec": { "hostname": "r.example.com", "storage": { "s3": { "bucket": "b" } } },
    }))
    .unwrap()
}

static NO_SECRETS: BTreeMap<String, Secret> = BTreeMap::new();

fn live(objects: &BTreeMap<(Kind, String), DynamicObject>) -> Live<'_> {
    Live { objects, secrets: &NO_SECRETS }
}

fn observed(kind: &str, names: &[(&str, Option<&str>)]) -> BTreeMap<(Kind, String), DynamicObject> {
    let mut observed = BTreeMap::new();
    for (name, controller) in names {
        let owners: Vec<Value> = controller
            .iter()
            .map(|uid| json!({ "apiVersion": "v1", "kind": "K", "name": "n", "uid": uid, "controller": true }))
            .collect();
        let metadata = json!({ "name": name, "uid": format!("{name}-uid"), "ownerReferences": owners });
        let object = serde_json::from_value(json!({ "metadata": metadata })).unwrap();
        observed.insert((Kind::named(kind).unwrap(), (*name).to_owned()), object);
    }
    observed
}

#[tokio::test]
async fn only_objects_that_this_registry_owns_are_pruned() {
    let (applier, calls) = server();
    let observed =
        observed("Ingress", &[("mine", Some("ours")), ("of-a-deleted-registry", Some("old")), ("unowned", None)]);
    let changes = applier.apply(&registry(), &[], &live(&observed), &InstalledApis::default()).await.unwrap();
    assert_eq!(changes.iter().map(|change| change.name.as_str()).collect::<Vec<_>>(), ["mine"]);
    assert_eq!(*calls.lock().unwrap(), ["DELETE mine"]);
}

#[tokio::test]
async fn an_object_with_another_owner_is_not_adopted_even_with_our_label() {
    let observed = observed("ConfigMap", &[("theirs", Some("other")), ("mine", Some("ours")), ("unowned", None)]);
    for (name, is_applied) in [("theirs", false), ("mine", true), ("unowned", true)] {
        let (applier, calls) = server();
        let result = applier
            .apply(&registry(), &[desired("ConfigMap", name)], &live(&observed), &InstalledApis::default())
            .await;
        let is_foreign = matches!(result, Err(ApplyError::Foreign { .. }));
        assert_eq!(is_foreign, !is_applied, "{name}: {result:?}");
        let patched = calls.lock().unwrap().contains(&format!("PATCH {name}"));
        assert_eq!(patched, is_applied, "{name}");
    }
}

fn desired(kind: &str, name: &str) -> Object {
    let owners = json!([{ "uid": "ours", "controller": true }]);
    Object::new(json!({ "kind": kind, "metadata": { "name": name, "ownerReferences": owners } }))
}

#[tokio::test]
async fn an_object_of_another_registry_is_left_alone_and_that_registry_is_named() {
    let metadata = json!({ "name": "r-http", "labels": { REGISTRY_LABEL: "r-http" } });
    let (applier, calls) =
        server_that_has(200, &json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata }));
    let wanted = [desired("Service", "r-http")];
    let result = applier.apply(&registry(), &wanted, &live(&BTreeMap::new()), &InstalledApis::default()).await;
    assert!(result.unwrap_err().to_string().contains("belongs to the Registry r-http"));
    assert_eq!(*calls.lock().unwrap(), ["GET r-http"]);
}

#[tokio::test]
async fn an_unreadable_object_is_not_adopted() {
    let busy = json!({ "kind": "Status", "apiVersion": "v1", "status": "Failure", "message": "busy", "code": 429 });
    let (applier, calls) = server_that_has(429, &busy);
    let wanted = [desired("ConfigMap", "r-ca")];
    let result = applier.apply(&registry(), &wanted, &live(&BTreeMap::new()), &InstalledApis::default()).await;
    assert!(matches!(result, Err(ApplyError::Request { verb: "read", .. })), "{result:?}");
    assert_eq!(*calls.lock().unwrap(), ["GET r-ca"]);
}

#[tokio::test]
async fn only_a_secret_that_cert_manager_issued_for_this_registry_is_adopted() {
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret",
        "metadata": { "name": "r-tls", "uid": "s", "annotations": { CERT_MANAGER_ANNOTATION: "r-tls" } },
    });
    for (what, certificates, is_ours) in [
        ("the Certificate of this Registry", vec![("r-tls", Some("ours"))], true),
        ("a Certificate of another owner", vec![("r-tls", Some("other"))], false),
        ("a Certificate without an owner", vec![("r-tls", None)], false),
        ("a Certificate for another Secret", vec![("other", Some("ours"))], false),
        ("no Certificate", vec![], false),
    ] {
        let (applier, calls) = server_that_has(200, &secret);
        let observed = observed("Certificate", &certificates);
        let result = applier
            .apply(&registry(), &[desired("Secret", "r-tls")], &live(&observed), &InstalledApis::default())
            .await;
        assert_eq!(result.is_ok(), is_ours, "{what}: {result:?}");
        assert_eq!(calls.lock().unwrap().contains(&"PATCH r-tls".to_owned()), is_ours, "{what}");
    }
}

#[tokio::test]
async fn an_object_is_created_while_admission_does_not_know_the_kind_of_its_owner() {
    let bodies = Arc::new(Mutex::new(Vec::new()));
    let recorded = Arc::clone(&bodies);
    let service = tower::service_fn(move |request: Request<Body>| {
        let recorded = Arc::clone(&recorded);
        async move {
            let body = http_body_util::BodyExt::collect(request.into_body()).await.unwrap().to_bytes();
            let object: Value = serde_json::from_slice(&body).unwrap();
            let blocks = object["metadata"]["ownerReferences"][0]["blockOwnerDeletion"] == true;
            recorded.lock().unwrap().push(blocks);
            let why = "cannot set blockOwnerDeletion in this case because cannot find RESTMapping for APIVersion";
            let refused =
                json!({ "kind": "Status", "apiVersion": "v1", "status": "Failure", "message": why, "code": 403 });
            let (code, response) = if blocks { (403, refused) } else { (200, object) };
            let response = Response::builder().status(code).body(Body::from(response.to_string().into_bytes()));
            Ok::<_, Infallible>(response.unwrap())
        }
    });
    let applier = Applier::new(Client::new(service, "ns"));
    let owners = json!([{ "uid": "ours", "controller": true, "blockOwnerDeletion": true }]);
    let object = Object::new(
        json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "a", "uid": "u", "ownerReferences": owners } }),
    );
    let change = applier.put("ns", &object, None).await.unwrap();
    assert_eq!(change.unwrap().reason, "Created");
    // The owner reference is not changed later.
    let owner = json!({ "uid": "ours", "controller": true, "blockOwnerDeletion": false });
    let live = json!({ "metadata": { "name": "a", "uid": "other", "ownerReferences": [owner] } });
    applier.put("ns", &object, Some(live)).await.unwrap();
    assert_eq!(*bodies.lock().unwrap(), [true, false, false]);
}

#[test]
fn an_object_differs_when_a_field_is_no_longer_desired() {
    let metadata = json!({ "name": "a", "annotations": { "role": "x" } });
    let with = with_checksum(&Object::new(json!({ "kind": "ServiceAccount", "metadata": metadata })));
    let without = with_checksum(&Object::new(json!({ "kind": "ServiceAccount", "metadata": { "name": "a" } })));
    assert!(includes(&with.value, &with.value));
    assert!(!includes(&with.value, &without.value), "the live object has all desired fields and another one");
}
