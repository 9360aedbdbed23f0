//! API operations on the sessions of browsers. People see and end their own, administrators those of everybody.

use crate::api::{ApiContext, ApiResult, Handler, RequestOrigin, missing};
use roadstead_api::endpoint::Permission;
use roadstead_api::people::{self as api, SessionBody};
use roadstead_core::api_error::{ApiError, bad_request};
use roadstead_protocol::access::messages::{AccessChange, GetSession, ListSessions};
use roadstead_protocol::command::Command;

/// Checks that the caller can see the sessions of a person.
async fn authorize(context: ApiContext<'_>, subject: &str) -> Result<(), ApiError> {
    match context.by {
        RequestOrigin::Client(request) if request.subject() == Some(subject) => Ok(()),
        _ => context.check(&Permission::Administrator).await,
    }
}

impl Handler for api::ListSessions {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<api::SessionList> {
        let own = match context.by {
            RequestOrigin::Client(request) => request.subject(),
            RequestOrigin::HostAdministrator | RequestOrigin::Team(_) => None,
        };
        let subject =
            self.subject.as_deref().or(own).ok_or_else(|| bad_request("name a person, as in ?subject=user:alice"))?;
        authorize(context, subject).await?;
        let list = ListSessions { subject: subject.to_owned(), at: context.index.time() };
        let sessions: Vec<_> = context.index.query(list).await?.into_iter().map(SessionBody::from).collect();
        Ok(api::SessionList { sessions })
    }
}

impl Handler for api::DeleteSession {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult {
        let session = context.index.query(GetSession { id: self.id.clone(), at: context.index.time() }).await?;
        let unknown = || missing("there is no such session; it may have ended already");
        let session = session.ok_or_else(unknown)?;
        // Others do not learn which sessions there are.
        authorize(context, &session.identity.subject).await.map_err(|_| unknown())?;
        let change = AccessChange::DeleteSession { id: self.id };
        context.index.submit(None, Command::Access(Box::new(change))).await?;
        Ok(())
    }
}
