//! Changes of members against a scripted leader.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::UnixListener;

use super::*;
use roadstead_config::Config;
use roadstead_protocol::failure::Failure;
use roadstead_protocol::rpc::messages::{Fault, decode, encode};
use roadstead_protocol::rpc::paths::STATUS_PATH;

/// The answers of a leader whose learner has caught up, but for which `refusals` are left. Both nodes are at one socket.
fn scripted_leader(path: &str, body: &[u8], refusals: &Mutex<Vec<Failure>>) -> (u16, Bytes) {
    let members = json!([{ "id": 1, "name": "self", "voter": true }]);
    let answer = match path {
        STATUS_PATH => json!({
            "id": 1, "name": "self", "cluster": "c", "leader": 1, "term": 1, "end": 200, "applied": 200, "members": members,
            "level": 1, "level_in_force": 1, "wall": 0, "version": "0", "matched": [[2, 100]],
        }),
        JOIN_PATH => json!({ "id": 2, "name": "new" }),
        _ => Value::Null,
    };
    if let Ok(MembershipChange::Promote { .. }) = decode(body)
        && let Some(failure) = refusals.lock().unwrap().pop()
    {
        return (409, encode(&Fault::Refused(failure)).unwrap());
    }
    (200, encode(&answer).unwrap())
}

#[tokio::test]
async fn replacing_a_member_waits_for_a_learner_that_falls_behind_again_and_for_nothing_else() {
    let (data, refusals) = (tempfile::tempdir().unwrap(), Arc::new(Mutex::default()));
    let (listener, left) =
        (UnixListener::bind(roadstead_client::admin::socket_path(data.path())).unwrap(), Arc::clone(&refusals));
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let left = Arc::clone(&left);
            let service = service_fn(move |request: Request<Incoming>| {
                let left = Arc::clone(&left);
                async move {
                    let (head, body) = request.into_parts();
                    let (status, answer) =
                        scripted_leader(head.uri.path(), &body.collect().await.unwrap().to_bytes(), &left);
                    Response::builder().status(status).body(Full::new(answer))
                }
            });
            tokio::spawn(http2::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(stream), service));
        }
    });
    let mut config = Config::default();
    config.server.data = data.path().to_owned();
    let admin = AdminClient::new(&config).await.unwrap();
    for (reason, is_added) in [(FailureReason::NotCaughtUp, true), (FailureReason::Unknown, false)] {
        *refusals.lock().unwrap() = vec![Failure::new(reason, "any words"); 2];
        let added = add(&admin, "new", Some("1".into()), Output { json: true }).await;
        assert_eq!((added.is_ok(), refusals.lock().unwrap().is_empty()), (is_added, is_added), "{added:?}");
    }
}
