//! The API at `/api/v1/`. Each endpoint is declared once, next to its JSON documents. The router, the OpenAPI description, the command
//! line, the web UI and the operator all use that declaration. Comments on endpoints, types and fields are also in the description.

pub mod accounts;
pub mod activity;
pub mod artifacts;
pub mod audit;
pub mod browse;
pub mod call;
pub mod comparison;
pub mod endpoint;
pub mod error_code;
pub mod events;
pub mod exceptions;
pub mod free_space;
pub mod gates;
pub mod grants;
pub mod health;
pub mod history;
pub mod image_kind;
pub mod image_list;
pub mod images;
pub mod inventory;
pub mod issuers;
pub mod limits;
pub mod managed_by;
pub mod mirrors;
pub mod notes;
pub mod openapi;
pub mod origin;
pub mod overview;
pub mod parameters;
mod pattern_fields;
pub mod patterns;
pub mod people;
pub mod policies;
pub mod preloads;
pub mod preview;
pub mod quotas;
pub mod releases;
pub mod replications;
pub mod resource;
pub mod retention;
pub mod scanner;
pub mod scans;
pub mod selection;
pub mod statistics;
pub mod status;
pub mod stored;
pub mod teams;
pub mod text;
pub mod tokens;
pub mod unreferenced;
pub mod uses;
pub mod webhooks;

/// All endpoints. The server does not compile without a handler for each.
pub type AllEndpoints = endpoint::list![
    accounts::Endpoints,
    activity::Endpoints,
    artifacts::Endpoints,
    audit::Endpoints,
    browse::Endpoints,
    comparison::Endpoints,
    events::Endpoints,
    exceptions::Endpoints,
    free_space::Endpoints,
    gates::Endpoints,
    history::Endpoints,
    image_list::Endpoints,
    images::Endpoints,
    issuers::Endpoints,
    managed_by::Endpoints,
    mirrors::Endpoints,
    notes::Endpoints,
    openapi::Endpoints,
    overview::Endpoints,
    people::Endpoints,
    policies::Endpoints,
    preloads::Endpoints,
    preview::Endpoints,
    releases::Endpoints,
    replications::Endpoints,
    inventory::Endpoints,
    retention::Endpoints,
    scanner::Endpoints,
    scans::Endpoints,
    selection::Endpoints,
    statistics::Endpoints,
    unreferenced::Endpoints,
    status::Endpoints,
    tokens::Endpoints,
    uses::Endpoints,
    webhooks::Endpoints,
    resource::Endpoints<issuers::Issuers>,
    resource::Endpoints<mirrors::Mirrors>,
    resource::Endpoints<policies::Policies>,
    resource::Endpoints<quotas::Quotas>,
    resource::Endpoints<replications::Replications>,
    resource::Endpoints<retention::Retentions>,
    resource::Endpoints<teams::Teams>,
    resource::Endpoints<webhooks::Webhooks>,
    resource::Endpoints<stored::Stored<exceptions::Exception>>,
    resource::Endpoints<stored::Stored<gates::Gate>>,
    resource::Endpoints<stored::Stored<limits::Limit>>,
];
