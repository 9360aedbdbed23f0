//! The pages of the traffic and of the refusals.

use std::collections::BTreeSet;
use std::net::IpAddr;

use askama::Template;
use axum::Router;
use axum::extract::Query;
use axum::routing::get;
use serde::Deserialize;
use strum::VariantArray;

use crate::web::forms::{given, typed_image};
use crate::web::frame::{Frame, query};
use crate::web::queries::{Mistake, QueryError, answer_or_mistake};
use crate::web::texts::Texts;
use crate::web::{PAGE_ROWS, PageContext, PageExtension, PageResult};
use roadstead_api::activity::{
    ClientTraffic, DEFAULT_TRAFFIC_MINUTES, GetTraffic, ListRefusals, RefusalList, TrafficBody, image_filter,
    repository_filter, split_image,
};
use roadstead_api::parameters::{Limit, Value};
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::activity::ledger::MAX_TRAFFIC_MINUTES;
use roadstead_protocol::activity::refusals::{Attempt, RefusalReason};
use roadstead_types::message;

/// The rows of each table of the traffic.
const TRAFFIC_ROWS: usize = 25;
const MINUTE_CHOICES: [u64; 3] = [1, DEFAULT_TRAFFIC_MINUTES, MAX_TRAFFIC_MINUTES];

pub fn routes() -> Router {
    Router::new().route("/-/traffic", get(traffic)).route("/-/refusals", get(refusals))
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct TrafficParameters {
    repository: String,
    account: String,
    minutes: Option<u64>,
    sort: String,
}

#[derive(Template)]
#[template(path = "activity/traffic.html")]
struct TrafficPage<'p> {
    frame: Frame,
    filter: TrafficParameters,
    /// Each choice of the time, and whether it is the chosen one.
    minutes: Vec<(String, bool)>,
    mistake: &'p Mistake,
    found: Option<TrafficBody>,
}

fn repositories(field: &'static str, text: &str) -> Result<BTreeSet<Pattern>, QueryError> {
    repository_filter(text).map_err(|error| QueryError::invalid(field, error.message()))
}

async fn find_traffic(context: &PageContext, parameters: &TrafficParameters) -> Result<TrafficBody, QueryError> {
    let (repository, _) = split_image(typed_image(context, &parameters.repository));
    let wanted = GetTraffic {
        minutes: parameters.minutes,
        repository: repositories("repository", repository)?,
        account: given(&parameters.account).map(str::to_owned),
        sort: parameters.sort.parse().ok(),
        limit: Limit(TRAFFIC_ROWS),
    };
    context.call(wanted).await.map_err(|error| QueryError::at("minutes", error))
}

async fn traffic(context: PageExtension, Query(filter): Query<TrafficParameters>) -> PageResult {
    let (found, mistake) = answer_or_mistake(find_traffic(&context, &filter).await)?;

    let chosen = filter.minutes.unwrap_or(DEFAULT_TRAFFIC_MINUTES);
    let choices: BTreeSet<u64> = MINUTE_CHOICES.into_iter().chain([chosen]).collect();
    let minutes = choices.into_iter().map(|minutes| (minutes.to_string(), minutes == chosen)).collect();
    mistake.page(&TrafficPage { frame: Frame::new(&context), filter, minutes, mistake: &mistake, found })
}

impl TrafficPage<'_> {
    /// The address of this page for one client, which then shows the client's repositories.
    fn of_client(&self, client: &ClientTraffic) -> String {
        self.with(&self.filter.repository, client.account.as_deref().unwrap_or("anonymous"))
    }

    fn with(&self, repository: &str, account: &str) -> String {
        let minutes = self.filter.minutes.unwrap_or(DEFAULT_TRAFFIC_MINUTES).to_string();
        query([("repository", repository), ("account", account), ("minutes", &minutes), ("sort", &self.filter.sort)])
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct RefusalParameters {
    image: String,
    account: String,
    address: String,
    reason: String,
    all: bool,
}

#[derive(Template)]
#[template(path = "activity/refusals.html")]
struct RefusalsPage<'p> {
    frame: Frame,
    filter: RefusalParameters,
    reasons: &'static [RefusalReason],
    mistake: &'p Mistake,
    found: Option<RefusalList>,
}

async fn find_refusals(context: &PageContext, parameters: &RefusalParameters) -> Result<RefusalList, QueryError> {
    let (repository, reference) = split_image(typed_image(context, &parameters.image));
    let no_address = |_| {
        let text = message!("this is not an IP address, such as 192.0.2.7", "這不是 IP 位址；例如 192.0.2.7");
        QueryError::invalid("address", text)
    };

    let wanted = ListRefusals {
        minutes: None,
        repository: image_filter(repository).map_err(|error| QueryError::invalid("image", error.message()))?,
        reference: reference.map(str::to_owned),
        account: given(&parameters.account).map(str::to_owned),
        address: given(&parameters.address).map(<IpAddr as Value>::parse).transpose().map_err(no_address)?,
        reason: parameters.reason.parse().ok(),
        all: Some(parameters.all),
        limit: Limit(PAGE_ROWS),
    };
    Ok(context.call(wanted).await?)
}

async fn refusals(context: PageExtension, Query(filter): Query<RefusalParameters>) -> PageResult {
    let (found, mistake) = answer_or_mistake(find_refusals(&context, &filter).await)?;
    let reasons = RefusalReason::VARIANTS;
    mistake.page(&RefusalsPage { frame: Frame::new(&context), filter, reasons, mistake: &mistake, found })
}

impl RefusalsPage<'_> {
    fn reason_name(&self, reason: RefusalReason) -> &'static str {
        self.frame.language.choose(roadstead_api::activity::describe_reason(reason))
    }
}

const fn attempt_name(t: &Texts, attempt: Attempt) -> &'static str {
    match attempt {
        Attempt::Pull => t.activity.pull,
        Attempt::Push => t.activity.push,
        Attempt::Delete => t.activity.delete,
        Attempt::Login => t.activity.login,
        Attempt::Other => t.activity.other,
    }
}
