//! Large commands and scans, against an index node that answers only when a test tells it to.

#![allow(clippy::unwrap_used)]

use bytes::Bytes;
use futures::FutureExt;
use hyper::body::Incoming;
use tokio::net::UnixListener;
use tokio_util::sync::CancellationToken;

use super::*;
use crate::state::query::Listed;
use roadstead_protocol::command::{ForgetObjects, Outcome};
use roadstead_protocol::query::ListRepositories;
use roadstead_protocol::rpc::Caller;
use roadstead_protocol::rpc::dial::UnixSocketDialer;
use roadstead_protocol::rpc::messages::{ClusterInfo, Fault};
use roadstead_protocol::rpc::messages::{decode, encode};
use roadstead_protocol::rpc::server::{CallHandler, SocketListener, read_message, serve_peers};
use roadstead_types::object_key::ObjectKey;

const SMALL: usize = 1;
const LARGE: usize = 1000;

/// A call that has arrived: the request ids of its commands, and the signal to answer it.
type Arrived = (Vec<u128>, oneshot::Sender<()>);

struct FakeNode(mpsc::UnboundedSender<Arrived>);

#[async_trait::async_trait]
impl CallHandler for FakeNode {
    async fn handle(&self, _: &Caller, path: &str, body: Incoming) -> Result<Bytes, Fault> {
        let message = read_message(body).await?;
        let commands = match path {
            COMMANDS_PATH => decode::<CommandBatch>(&message).unwrap().commands,
            QUERIES_PATH => Vec::new(),
            _ => {
                let cluster =
                    Cluster { id: "c".into(), epoch: 1, upload_key: Bytes::new(), owned: vec![], claim: None };
                return Ok(encode(&ClusterInfo { cluster, time: Time(0) }).unwrap());
            }
        };
        let (answer, may_answer) = oneshot::channel();
        self.0.send((commands.iter().map(|command| command.request.0).collect(), answer)).unwrap();
        may_answer.await.map_err(|_| Fault::NoSuchCall)?;
        let replies = commands.iter().map(|_| Ok(Ok(Outcome::Done))).collect();
        Ok(encode(&CommandReplies { time: Time(0), replies }).unwrap())
    }
}

async fn connect(directory: &tempfile::TempDir) -> (RemoteIndex, mpsc::UnboundedReceiver<Arrived>) {
    let path = directory.path().join("socket");
    let (arrivals, arrived) = mpsc::unbounded_channel();
    let listener = SocketListener(UnixListener::bind(&path).unwrap());
    tokio::spawn(serve_peers(listener, Arc::new(FakeNode(arrivals)), CancellationToken::new()));
    let options = RemoteOptions {
        index: vec!["index-1:5001".into()],
        addresses: [("index-1:5001".into(), SocketAddr::from(([127, 0, 0, 1], 0)))].into(),
        dialer: Arc::new(UnixSocketDialer(path)),
        manifest_cache_bytes: 0,
        first_node: 0,
    };
    let metrics = IndexMetrics::register(&prometheus::Registry::new()).unwrap();
    (RemoteIndex::connect(options, metrics).await.0, arrived)
}

/// Submits a command with this many keys.
async fn submit(index: RemoteIndex, request: u128, keys: usize) -> Reply {
    let command = Command::ForgetObjects(ForgetObjects { keys: vec![ObjectKey("a".into()); keys] });
    index.submit(RequestId(request), None, command).await.unwrap()
}

#[tokio::test]
async fn a_small_command_does_not_wait_for_large_ones() {
    let directory = tempfile::tempdir().unwrap();
    let (index, mut arrived) = connect(&directory).await;
    for request in 1..=20 {
        tokio::spawn(submit(index.clone(), request, LARGE));
    }
    let (requests, large) = arrived.recv().await.unwrap();
    assert_eq!(requests, [1]);
    let small = tokio::spawn(submit(index, 99, SMALL));
    let (requests, answer) = arrived.recv().await.unwrap();
    assert_eq!(requests, [99]);
    answer.send(()).unwrap();
    assert_eq!(small.await.unwrap(), Ok(Outcome::Done));
    large.send(()).unwrap();
    assert_eq!(arrived.recv().await.unwrap().0, [2]);
}

#[tokio::test]
async fn a_waiting_large_command_is_cancelled_with_its_caller() {
    let directory = tempfile::tempdir().unwrap();
    let (index, mut arrived) = connect(&directory).await;
    tokio::spawn(submit(index.clone(), 1, LARGE));
    let (_, first) = arrived.recv().await.unwrap();
    assert!(submit(index.clone(), 2, LARGE).now_or_never().is_none());
    tokio::spawn(submit(index, 3, LARGE));
    first.send(()).unwrap();
    assert_eq!(arrived.recv().await.unwrap().0, [3]);
}

#[tokio::test]
async fn the_index_node_cancels_a_scan_whose_caller_is_gone() {
    let directory = tempfile::tempdir().unwrap();
    let (index, mut arrived) = connect(&directory).await;
    let query = ListRepositories { last: None, limit: 1 }.erase();
    let caller = tokio::spawn(async move { index.query_any(query).await.is_ok() });
    let (_, mut answer) = arrived.recv().await.unwrap();
    caller.abort();
    tokio::time::timeout(INDEX_CALL_TIMEOUT, answer.closed()).await.unwrap();
}
