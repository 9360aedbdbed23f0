//! Serves the administrators' API over the RPC connection between processes, for commands that run on the host or have
//! an administrator certificate. The leader of the index answers.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use http::StatusCode;
use hyper::body::Incoming;

use super::operation::Operation;
use super::teams::is_for_namespaces;
use super::{ApiContext, ApiResult, RequestOrigin};
use roadstead_api::call;
use roadstead_api::status::GetStatus;
use roadstead_config::{AnonymousAccess, Role};
use roadstead_core::api_error::{ApiError, bad_request, error_json, permission_denied};
use roadstead_core::login::everyone::Everyone;
use roadstead_index::Index;
use roadstead_index::archive::admin_rpc::BackupRpcHandler;
use roadstead_protocol::access;
use roadstead_protocol::rpc::Caller;
use roadstead_protocol::rpc::messages::{ApiCall, ApiReply, Fault, TeamCall, decode, encode};
use roadstead_protocol::rpc::paths::{API_RPC_PATH, REGISTRY_STATUS_PATH, TEAM_API_RPC_PATH};
use roadstead_protocol::rpc::server::{CallHandler, read_message};
use roadstead_store::Store;

/// Answers the RPCs of administrators: API requests and backups.
#[derive(Debug)]
pub struct AdminRpcServer {
    pub index: Index,
    pub store: Arc<dyn Store>,
    pub everyone: Everyone,
    pub config: roadstead_config::Config,
    pub backups: BackupRpcHandler,
}

#[async_trait]
impl CallHandler for AdminRpcServer {
    async fn handle(&self, caller: &Caller, path: &str, body: Incoming) -> Result<Bytes, Fault> {
        if ![API_RPC_PATH, TEAM_API_RPC_PATH, REGISTRY_STATUS_PATH].contains(&path) {
            return self.backups.handle(caller, path, body).await;
        }
        if !self.index.is_leader() {
            let leader = self.index.local().and_then(|local| local.node().leader());
            return Err(Fault::NotLeader { leader: leader.map(|(_, name)| name) });
        }

        let message = read_message(body).await?;
        let unreadable = |reason| Fault::Unreadable { reason };
        let (team, call) = match path {
            API_RPC_PATH => (None, decode(&message).map_err(unreadable)?),
            TEAM_API_RPC_PATH => {
                let TeamCall { team, call } = decode(&message).map_err(unreadable)?;
                (Some(team), call)
            }
            // The caller need not be an administrator, so its message must not choose the operation.
            _ => (None, call::encode(&GetStatus {}, &()).map_err(|error| unreadable(error.to_string()))?),
        };

        let (status, body) = match self.run(team.as_deref(), &call).await {
            Ok(response) => response,
            Err(error) => (error.status, error_json(&error)),
        };
        let reply = ApiReply { status: status.as_u16(), body: body.into() };
        encode(&reply).map_err(Fault::unavailable)
    }
}

impl AdminRpcServer {
    async fn run(&self, team: Option<&str>, call: &ApiCall) -> ApiResult<(StatusCode, Vec<u8>)> {
        let method = call.method.parse().map_err(|_| bad_request("the HTTP method is invalid"))?;
        let operation = Operation::parse(&method, &call.path, call.query.as_deref()).map_err(ApiError::from)?;

        if team.is_some() && !is_for_namespaces(&operation) {
            return Err(permission_denied("permission denied: the namespace of a team cannot do this"));
        }
        let team = team.map(|name| access::caller::Caller {
            subject: Some(access::team::subject(name)),
            ..access::caller::Caller::anonymous(AnonymousAccess::Nothing, None, self.index.time())
        });

        let everyone = match self.config.server.role {
            // The configuration of an index node need not be that of the processes that serve clients.
            Role::Index => self.config.access.anonymous.unwrap_or(AnonymousAccess::Nothing),
            Role::All | Role::Registry => self.everyone.current(&self.index).await?,
        };
        let context = ApiContext {
            index: &self.index,
            store: &self.store,
            by: team.as_ref().map_or(RequestOrigin::HostAdministrator, RequestOrigin::Team),
            everyone,
            config: &self.config,
            area: None,
            reach: None,
            own: &[],
        };

        operation.authorize(context).await?.run(&call.body).await
    }
}
