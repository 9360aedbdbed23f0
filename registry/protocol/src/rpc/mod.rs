//! RPC between the processes of one cluster: MessagePack over HTTP/2 with mutual TLS.
//!
//! [`identity`] has the certificates, [`dial`] opens connections, [`client`] sends calls, [`server`] accepts them, and
//! [`messages`] has their contents. Nothing here interprets a call. In the index, `raft::rpc_client` and `remote` make
//! calls, and `rpc_server` handles them.

pub mod certificate_params;
pub mod client;
pub mod dial;
pub mod disk;
pub mod identity;
pub mod messages;
pub mod paths;
pub mod server;
pub mod volume_progress;

/// What a caller may do, given by a URI in its certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// An index node: may make Raft calls, and serve calls.
    Index,
    /// A registry process: may send commands and queries.
    Registry,
    /// An administrator: may change the membership.
    Admin,
}

impl Role {
    const ALL: [Self; 3] = [Self::Index, Self::Registry, Self::Admin];

    /// The URI that stands for the role in a certificate.
    pub const fn uri(self) -> &'static str {
        match self {
            Self::Index => "roadstead://index",
            Self::Registry => "roadstead://registry",
            Self::Admin => "roadstead://admin",
        }
    }
}

/// An authenticated caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    pub role: Role,
    /// The DNS names in its certificate; empty for the local Unix socket.
    pub names: Vec<String>,
}
