//! The API operation that lists events, and waits for new ones.

use std::time::Duration;

use http::StatusCode;
use serde_json::json;
use tokio::time::Instant;

use crate::api::{ApiContext, ApiResult, Handler, RequestOrigin};
use roadstead_api::events::{self as api, EventBody, EventQuery};
use roadstead_core::api_error::{ApiError, Code};
use roadstead_protocol::changes::{EventCursor, EventOrder, EventPage, GetEventRange, GetLatestEvent, ListEvents};

/// How often a waiting request looks for new events.
const EVENT_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A page of events.
#[derive(Clone, Debug)]
pub struct Events {
    pub items: Vec<EventBody>,
    pub next: Option<EventCursor>,
    pub more: bool,
}

impl ApiContext<'_> {
    /// Lists the events that the caller can see.
    pub async fn events(&self, query: &EventQuery) -> Result<Events, ApiError> {
        self.events_with_cause(query, None).await
    }

    /// Like [`Self::events`], and lets the index skip those of other causes.
    pub async fn events_with_cause(&self, query: &EventQuery, cause: Option<String>) -> Result<Events, ApiError> {
        let EventQuery { order, repositories, limit, with_security, .. } = query.clone();
        let caller = match self.by {
            RequestOrigin::HostAdministrator | RequestOrigin::Team(_) => self.caller(),
            RequestOrigin::Client(request) => Some(request.current_caller().await?),
        };
        let query = ListEvents { caller, order, repositories, limit, with_security, cause };
        let page = self.index.query_allow_stale(query).await?;

        match page.answer.map_err(roadstead_core::request_context::denied)? {
            EventPage::Events { items, next, more } => {
                Ok(Events { items: items.into_iter().map(EventBody::from).collect(), next, more })
            }
            EventPage::Gone { oldest, latest } => Err(self.gone(
                "events after this one are no longer stored, or the registry was restored",
                oldest,
                latest,
            )),
        }
    }

    /// The id of the registry that the events belong to. A restore keeps it, and changes the epoch of the cursors instead.
    pub fn registry_id(&self) -> &str {
        &self.index.cluster().id
    }

    /// Returns the cursor of the newest event. Refuses a query that names another registry, or that goes on after an event that does not
    /// exist. A client of a registry that was created again has such a cursor, and would miss all events up to it.
    pub async fn check_cursor(&self, query: &EventQuery) -> Result<EventCursor, ApiError> {
        if query.registry.as_ref().is_some_and(|registry| registry != self.registry_id()) {
            let (oldest, latest) = self.index.query(GetEventRange).await?;
            return Err(self.gone("this event is from another registry", oldest, latest));
        }

        let known = self.index.query_allow_stale(GetLatestEvent).await?.answer;
        let EventOrder::After(after) = query.order else { return Ok(known) };
        self.check_position(after.position).await?;

        // The highest number means "after this position", which need not have events.
        if after <= known || after.epoch != known.epoch || after.number == u32::MAX {
            return Ok(known);
        }

        // The node that answered may be behind. Without a quorum this cannot be decided, and the client goes on.
        match self.index.query(GetEventRange).await {
            Ok((oldest, latest)) if after > latest => Err(self.gone(
                "this event is later than the newest one, so it is from another registry",
                oldest,
                latest,
            )),
            _ => Ok(known),
        }
    }

    /// Lists events, and waits until there is one or the time of the query is over.
    pub async fn wait_for_events(&self, query: &EventQuery) -> Result<Events, ApiError> {
        let mut query = query.clone();
        let end = Instant::now() + Duration::from_secs(query.wait_seconds);
        loop {
            let page = self.events(&query).await?;
            let EventOrder::After(after) = &mut query.order else { return Ok(page) };
            if !page.items.is_empty() || Instant::now() >= end {
                return Ok(page);
            }

            // Events that the caller cannot see were examined already.
            *after = page.next.unwrap_or(*after);
            if !page.more {
                tokio::time::sleep(EVENT_POLL_INTERVAL).await;
            }
        }
    }

    fn gone(&self, cause: &str, oldest: EventCursor, latest: EventCursor) -> ApiError {
        let text =
            format!("{cause}; read the tags again and go on after {latest}, or after {oldest} for all stored events");
        let detail = json!({ "oldest": oldest, "latest": latest, "registry": self.registry_id() });
        ApiError::new(StatusCode::GONE, Code::Unsupported, text).detail(detail)
    }
}

impl Handler for api::ListEvents {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<api::EventList> {
        let query = &self.query;
        // Read first, so that no event is missed between this list and one after it.
        let latest = context.check_cursor(query).await?;
        let page = context.wait_for_events(query).await?;
        let latest = match query.order {
            EventOrder::After(_) => page.next.map_or(latest, |next| next.max(latest)),
            EventOrder::Before(_) => latest,
        };
        let Events { items, next, more } = page;
        Ok(api::EventList { events: items, next, more, latest, registry: Some(context.registry_id().to_owned()) })
    }
}
