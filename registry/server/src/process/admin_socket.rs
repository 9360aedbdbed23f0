//! The socket in the data directory of a process with an index. Administrators on the host use it with the protocol of index nodes.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;

use roadstead_client::admin::socket_path;
use tokio::net::UnixListener;
use tokio_util::sync::CancellationToken;

use roadstead_index::rpc_server::NodeRpcServer;
use roadstead_protocol::rpc::server::{self, SocketListener};

/// The open socket.
pub(crate) struct AdminSocket {
    listener: UnixListener,
    pub answers: Arc<NodeRpcServer>,
}

impl AdminSocket {
    /// Opens the socket. This process has locked the data directory, so an existing socket was left by one that has
    /// stopped. The registry also runs without a socket, for example when the path is too long for one.
    pub fn new(data: &Path, answers: Arc<NodeRpcServer>) -> Option<Self> {
        let path = socket_path(data);
        let _ = std::fs::remove_file(&path);
        let opened = UnixListener::bind(&path).and_then(|listener| {
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600))?;
            Ok(listener)
        });

        match opened {
            Ok(listener) => Some(Self { listener, answers }),
            Err(error) => {
                tracing::warn!(path = %path.display(), %error, "could not open the socket for administrators; commands cannot connect to \
                     this process");
                None
            }
        }
    }

    /// Serves connections until `stop`.
    pub async fn serve(self, stop: CancellationToken) {
        server::serve_peers(SocketListener(self.listener), self.answers, stop).await;
    }
}
