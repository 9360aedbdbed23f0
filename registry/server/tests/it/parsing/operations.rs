//! Tests that the router reads what clients write, and refuses what is ambiguous.

use std::collections::BTreeSet;

use http::Method;
use roadstead::api::operation::{Operation, routes};
use roadstead_api::accounts::GetAccount;
use roadstead_api::audit::{AuditOrder, ListAudit};
use roadstead_api::browse::{ListQuery, ListTags};
use roadstead_api::call::encode;
use roadstead_api::endpoint::{Endpoint, Route};
use roadstead_api::events::{EventQuery, ListEvents};
use roadstead_api::history::ListTagsAt;
use roadstead_api::images::{DeleteImages, OverrideWriteOnce, Permanent};
use roadstead_api::parameters::Limit;
use roadstead_api::policies::Explain;
use roadstead_api::retention::{ConfirmRetention, OnlyRepository};
use roadstead_api::webhooks::ListFailures;
use roadstead_core::api_error::ActionError;
use roadstead_protocol::access::messages::AccountKind;
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::browse::ListOrder;
use roadstead_protocol::changes::{EventCursor, EventOrder, Moment};
use roadstead_types::time::Time;

const CURSOR: EventCursor = EventCursor { epoch: 1, position: 2, number: 3 };

fn parse(method: Method, target: &str) -> Result<Operation, ActionError> {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    Operation::parse(&method, path, Some(query))
}

fn arrives<E: Endpoint<Body = ()> + PartialEq>(request: E) {
    let call = encode(&request, &()).unwrap();
    let operation = Operation::parse(&call.method.parse().unwrap(), &call.path, call.query.as_deref());
    assert_eq!(operation.unwrap().to::<E>(), Some(&request), "{call:?}");
}

#[test]
fn the_server_reads_the_request_that_a_client_wrote() {
    let repository = || "team/app".parse().unwrap();
    for text in ["", "plain", "a/b?c=d&e#f", "100% + ü", "{name}"].map(str::to_owned) {
        let last = Some(text.clone());
        arrives(GetAccount { kind: AccountKind::Robot, name: text.clone() });
        arrives(ListFailures { name: text.clone(), last: Some(CURSOR) });
        arrives(ConfirmRetention { name: text.clone(), only: OnlyRepository(None) });
        arrives(ConfirmRetention { name: text.clone(), only: OnlyRepository(Some(repository())) });
        let list = ListQuery { contains: text.clone(), order: ListOrder::Pushed, last: last.clone(), limit: Limit(7) };
        arrives(ListTags { repository: repository(), list });
        for at in [Moment::Position(8), Moment::Time(Time(1000)), Moment::Time(Time(1007))] {
            arrives(ListTagsAt { repository: repository(), at, last: last.clone(), limit: Limit::default() });
        }
        let group = [text.clone(), "dev".into()].into();
        arrives(Explain { subject: last.clone(), group, verb: Verb::Overwrite, repository: repository() });
        let newest = AuditOrder::NewestFirst { before: Some(4), since: Some(Time(1000)), until: Some(Time(2999)) };
        for order in [AuditOrder::OldestFirst { after: 3 }, newest] {
            arrives(ListAudit { order, limit: Limit(5), repository: Some(repository()), who: last.clone() });
        }
        let patterns = vec!["team/**".parse().unwrap(), "app".parse().unwrap()];
        let query =
            EventQuery { wait_seconds: 9, registry: last, ..EventQuery::new(EventOrder::After(CURSOR), patterns, 5) };
        arrives(ListEvents { query });
    }
    for write_once in [false, true].map(OverrideWriteOnce) {
        arrives(DeleteImages { permanent: Permanent(true), write_once, image: "team/app:v1".parse().unwrap() });
    }
}

#[test]
fn each_endpoint_has_a_name_and_a_route_of_its_own() {
    let names: BTreeSet<_> = routes().map(|route| &route.name).collect();
    assert_eq!(names.len(), routes().count());
    for route in routes() {
        let path = route.path.replace("{kind}", "users").replace(['{', '}'], "");
        let segments: Vec<_> = path.split('/').map(str::to_owned).collect();
        let is_rival = |other: &&Route| {
            (&other.method, other.selected_by) == (&route.method, route.selected_by)
                && other.match_path(&segments).is_some()
        };
        assert_eq!(routes().filter(is_rival).count(), 1, "{}", route.name);
    }
}

#[test]
fn a_known_path_names_its_methods() {
    for (path, allow) in [
        ("images", "GET, DELETE"),
        ("robots", "GET, POST"),
        ("users/bob", "GET, PATCH, DELETE"),
        ("policies/team", "GET, PUT, DELETE"),
        ("tags", "GET"),
    ] {
        assert_eq!(parse(Method::OPTIONS, path), Err(ActionError::Method { allow }));
    }
    for path in ["", "apples", "apples/bob", "robots/ci/password", "managed-by/apples/a", "status/"] {
        assert_eq!(parse(Method::PUT, path), Err(ActionError::Operation), "{path}");
    }
}

#[test]
fn the_query_cannot_replace_a_value_in_the_path() {
    let operation = parse(Method::GET, "users/bob?name=root&kind=robots").unwrap();
    assert_eq!(operation.to(), Some(&GetAccount { kind: AccountKind::User, name: "bob".into() }));
}

#[test]
fn sizes_and_waits_are_limited() {
    let query = |target| parse(Method::GET, target).unwrap().to::<ListEvents>().unwrap().query.clone();
    assert_eq!(query("events"), EventQuery::new(EventOrder::Before(None), Vec::new(), 1000));
    let limited = query("events?after=1.2.3&n=99999&wait=999");
    assert_eq!((limited.order, limited.limit, limited.wait_seconds), (EventOrder::After(CURSOR), 10_000, 60));
}

#[test]
fn a_time_in_whole_seconds_includes_all_of_its_second() {
    let operation = parse(Method::GET, "tags?repository=a&at=1970-01-01T00:00:01Z").unwrap();
    assert_eq!(operation.to::<ListTagsAt>().unwrap().at, Moment::Time(Time(1999)));
}

#[test]
fn invalid_parameters_are_refused_with_their_cause() {
    for (method, target, cause) in [
        (Method::GET, "events?after=1.2.3&before=1.2.3", "either after or before"),
        (Method::GET, "events?after=8123", "not the cursor of an event"),
        (Method::GET, "tags?repository=a&at=yesterday", "name a moment"),
        (Method::DELETE, "images?tag=v1", "the repository is missing"),
        (Method::DELETE, "images?repository=a&tga=v1", "nothing was deleted"),
        (Method::DELETE, "images?repository=a&now=no&now=true", "each once"),
        (Method::POST, "retentions/r/confirm?repo=a", "the repository is missing"),
    ] {
        let error = parse(method, target).unwrap_err().to_string();
        assert!(error.contains(cause), "{target}: {error}");
    }
}
