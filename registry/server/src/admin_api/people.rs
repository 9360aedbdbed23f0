//! API operations on people from issuers. They have no accounts, but a record with their groups and tokens once they have logged in to
//! the pages.

use super::{ApiContext, ApiResult, Handler};
use roadstead_api::people::{self as api, PersonBody};
use roadstead_protocol::access::messages::{AccessChange, ListPeople};

impl Handler for api::ListPeople {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<api::PersonPage> {
        let page = context.index.query(ListPeople { last: self.last, limit: self.limit.0 }).await?;
        let next = page.items.last().filter(|_| page.more).map(|person| person.subject.clone());
        Ok(api::PersonPage { people: page.items.into_iter().map(PersonBody::from).collect(), next })
    }
}

impl Handler for api::DeletePerson {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult {
        context.change(AccessChange::DeletePerson { subject: self.subject }).await?;
        Ok(())
    }
}
