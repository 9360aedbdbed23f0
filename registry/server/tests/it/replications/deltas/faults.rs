//! A delta that fails in any way costs only time: the layer arrives with its digest.

use std::io;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use bytes::Bytes;
use http::Response;

use super::*;
use crate::support::client::Client;
use crate::support::front::{Backend, Call, Fault, Front};

/// Passes requests on to a registry, with one digest in the query replaced by another.
struct Forward {
    source: Client,
    replaced: Mutex<Option<(Digest, Digest)>>,
}

#[async_trait]
impl Backend for Forward {
    async fn answer(&self, call: &Call) -> io::Result<Response<Bytes>> {
        let mut path = call.uri.path_and_query().unwrap().to_string();
        if let Some((old, new)) = *self.replaced.lock().unwrap() {
            path = path.replace(&format!("={old}"), &format!("={new}"));
        }

        let mut request = self.source.request(call.method.as_str(), &path);
        for name in ["accept", "range"].into_iter().filter(|name| call.headers.contains_key(*name)) {
            request = request.header(name, call.header(name));
        }
        let mut answer = request.send().await;
        answer.headers.remove("transfer-encoding");

        let mut response = Response::new(answer.body.into());
        *response.status_mut() = answer.status;
        *response.headers_mut() = answer.headers;
        Ok(response)
    }
}

/// A source with the first build of `app`, and a site that has copied it through a front.
async fn two_sites(first: &[u8]) -> (Server, Arc<Forward>, Front, Server) {
    let (source, copy_site) = tokio::join!(site(&[]), site(&[]));
    let forward = Arc::new(Forward { source: source.client().clone(), replaced: Mutex::default() });
    let front = Front::start(Arc::clone(&forward) as Arc<dyn Backend>, None).await;
    push(&source, "app:1", &[first]).await;
    copy(&copy_site, front.endpoint(), &format!("repositories: [app], {ALWAYS}")).await;
    (source, forward, front, copy_site)
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_damaged_cut_refused_or_unknown_delta_the_layer_comes_whole() {
    let (source, _, front, site) = two_sites(&layer(1, 1)).await;
    let faults = [Fault::Flipped, Fault::Truncated, Fault::Status(500), Fault::NoRoute("404 page not found")];

    for (fault, build) in faults.into_iter().zip(2..) {
        front.inject_faults(move |_, key| key.ends_with("/delta").then_some(fault));
        push(&source, "app:1", &[&layer(1, build)]).await;
        assert_has(&task(&site, "sync").unwrap(), &["1 copied"]);
        assert!(has_layer(&site, "app", &layer(1, build)).await, "{fault:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broken_delta_goes_on_as_a_delta() {
    let first = files(1, 1, 6 << 20);
    let second = files(1, 8, 6 << 20);
    let (source, _, front, site) = two_sites(&first).await;
    let mut fault = Some(Fault::Truncated);
    front.inject_faults(move |_, key| if key.ends_with("/delta") { fault.take() } else { None });

    push(&source, "app:1", &[&second]).await;
    task(&site, "sync").unwrap();
    assert!(has_layer(&site, "app", &second).await);
    assert_eq!(savings(&site).1, second.len() as u64);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_valid_delta_for_other_bytes_is_not_stored() {
    let [first, second, other] = [1, 2, 3].map(|build| files(1, build, 1 << 20));
    let (source, forward, _front, site) = two_sites(&first).await;
    source.client().push_blob("app", &other).await;
    *forward.replaced.lock().unwrap() = Some((Digest::of(&second), Digest::of(&other)));

    push(&source, "app:2", &[&second]).await;
    assert_has(&task(&site, "sync").unwrap(), &["1 copied"]);
    assert_eq!(savings(&site).1, other.len() as u64, "the wrong delta was applied");
    assert!(has_layer(&site, "app", &second).await && !has_layer(&site, "app", &other).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_base_that_the_source_has_deleted_costs_the_whole_layer() {
    let (source, forward, _front, site) = two_sites(&layer(1, 1)).await;
    *forward.replaced.lock().unwrap() = Some((Digest::of(&layer(1, 1)), Digest::of(b"deleted")));

    push(&source, "app:2", &[&layer(1, 2)]).await;
    assert_has(&task(&site, "sync").unwrap(), &["1 copied"]);
    assert_eq!(savings(&site), (0, 0));
}
