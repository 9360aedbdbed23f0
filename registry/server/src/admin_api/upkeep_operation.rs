//! [`UpkeepOperation`]: a parsed request to the part of the API that is about retentions, webhooks, notes and releases.

use bytes::Bytes;
use http::Method;

use super::image_operation::{image, parameter, repository};
use super::operation::Permission;
use super::{ApiContext, ApiResult, notes, read, releases, retention, webhooks};
use crate::api_error::ActionError;
use roadstead_protocol::changes::EventCursor;
use roadstead_types::image_name::ImageName;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::{self, Time};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UpkeepOperation {
    /// `name` is empty for the list.
    Retentions {
        name: String,
        verb: RetentionVerb,
    },
    Webhooks {
        name: String,
        verb: WebhookVerb,
    },
    GetNotes {
        image: ImageName,
    },
    ChangeNotes {
        repository: RepositoryName,
    },
    Release,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RetentionVerb {
    List,
    Get,
    Put,
    Delete,
    Report {
        last: Option<String>,
    },
    /// Reports on a retention that is not stored. With `since`, it is replayed from then on.
    Try {
        last: Option<String>,
        since: Option<Time>,
    },
    Confirm {
        repository: Option<RepositoryName>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WebhookVerb {
    List,
    Get,
    Put,
    Delete,
    Failures { last: Option<EventCursor> },
    Resend { id: Option<EventCursor> },
}

impl UpkeepOperation {
    pub fn parse(method: &Method, path: &[&str], query: &str) -> Result<Self, ActionError> {
        let name = path.get(1).copied().unwrap_or_default().to_owned();
        let (retentions, webhooks) =
            (|verb| Self::Retentions { name: name.clone(), verb }, |verb| Self::Webhooks { name: name.clone(), verb });
        let cursor = |key| parameter(query, key).map(|text| text.parse().map_err(ActionError::Cursor)).transpose();
        let (last, refuse) = (parameter(query, "last"), |allow| Err(ActionError::Method { allow }));
        match (path, method.as_str()) {
            (["retentions"], "GET") => Ok(retentions(RetentionVerb::List)),
            (["retentions", _], "GET") => Ok(retentions(RetentionVerb::Get)),
            (["retentions", _], "PUT") => Ok(retentions(RetentionVerb::Put)),
            (["retentions", _], "DELETE") => Ok(retentions(RetentionVerb::Delete)),
            (["retentions", _, "report"], "GET") => Ok(retentions(RetentionVerb::Report { last })),
            (["retentions", _, "try"], "POST") => {
                let since =
                    parameter(query, "since").map(|text| time::parse(&text).ok_or(ActionError::Time)).transpose()?;
                Ok(retentions(RetentionVerb::Try { last, since }))
            }
            (["retentions", _, "confirm"], "POST") => {
                // A misspelled parameter must not confirm all repositories.
                let repository = (!query.is_empty()).then(|| repository(query)).transpose()?;
                Ok(retentions(RetentionVerb::Confirm { repository }))
            }
            (["webhooks"], "GET") => Ok(webhooks(WebhookVerb::List)),
            (["webhooks", _], "GET") => Ok(webhooks(WebhookVerb::Get)),
            (["webhooks", _], "PUT") => Ok(webhooks(WebhookVerb::Put)),
            (["webhooks", _], "DELETE") => Ok(webhooks(WebhookVerb::Delete)),
            (["webhooks", _, "failures"], "GET") => Ok(webhooks(WebhookVerb::Failures { last: cursor("last")? })),
            (["webhooks", _, "resend"], "POST") => Ok(webhooks(WebhookVerb::Resend { id: cursor("id")? })),
            (["notes"], "GET") => Ok(Self::GetNotes { image: image(query)? }),
            (["notes"], "PATCH") => Ok(Self::ChangeNotes { repository: repository(query)? }),
            (["releases"], "POST") => Ok(Self::Release),
            (["retentions" | "webhooks"] | ["retentions", _, "report"] | ["webhooks", _, "failures"], _) => {
                refuse("GET")
            }
            (["retentions" | "webhooks", _], _) => refuse("GET, PUT, DELETE"),
            (["retentions", _, "try" | "confirm"] | ["webhooks", _, "resend"] | ["releases"], _) => refuse("POST"),
            (["notes"], _) => refuse("GET, PATCH"),
            _ => Err(ActionError::Operation),
        }
    }

    pub const fn permission(&self) -> Permission<'_> {
        match self {
            Self::Retentions { .. } | Self::Webhooks { .. } => Permission::Administrator,
            Self::GetNotes { .. } | Self::ChangeNotes { .. } | Self::Release => Permission::Index,
        }
    }

    /// The retention, the webhook or the repository in the request.
    pub fn subject(&self) -> Option<&str> {
        match self {
            Self::Retentions { name, .. } | Self::Webhooks { name, .. } => {
                Some(name.as_str()).filter(|name| !name.is_empty())
            }
            Self::GetNotes { image: ImageName { repository, .. } } | Self::ChangeNotes { repository } => {
                Some(repository.as_str())
            }
            Self::Release => None,
        }
    }

    /// The name in metrics, logs and the audit log.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Retentions { verb, .. } => match verb {
                RetentionVerb::List => "api_list_retentions",
                RetentionVerb::Get => "api_get_retention",
                RetentionVerb::Put => "api_put_retention",
                RetentionVerb::Delete => "api_delete_retention",
                RetentionVerb::Report { .. } => "api_report_retention",
                RetentionVerb::Try { .. } => "api_try_retention",
                RetentionVerb::Confirm { .. } => "api_confirm_retention",
            },
            Self::Webhooks { verb, .. } => match verb {
                WebhookVerb::List => "api_list_webhooks",
                WebhookVerb::Get => "api_get_webhook",
                WebhookVerb::Put => "api_put_webhook",
                WebhookVerb::Delete => "api_delete_webhook",
                WebhookVerb::Failures { .. } => "api_list_webhook_failures",
                WebhookVerb::Resend { .. } => "api_resend_webhook",
            },
            Self::GetNotes { .. } => "api_get_notes",
            Self::ChangeNotes { .. } => "api_change_notes",
            Self::Release => "api_release",
        }
    }

    pub(super) async fn perform(&self, context: ApiContext<'_>, body: &Bytes) -> ApiResult {
        match self {
            Self::Retentions { name, verb } => match verb {
                RetentionVerb::List => retention::list(context).await,
                RetentionVerb::Get => retention::get(context, name).await,
                RetentionVerb::Put => retention::put(context, name, read(body)?).await,
                RetentionVerb::Delete => retention::delete(context, name).await,
                RetentionVerb::Report { last } => retention::report(context, name, last.as_deref()).await,
                RetentionVerb::Try { last, since } => {
                    retention::try_out(context, name, read(body)?, last.as_deref(), *since).await
                }
                RetentionVerb::Confirm { repository } => retention::confirm(context, name, repository.clone()).await,
            },
            Self::Webhooks { name, verb } => match verb {
                WebhookVerb::List => webhooks::list(context).await,
                WebhookVerb::Get => webhooks::get(context, name).await,
                WebhookVerb::Put => webhooks::put(context, name, read(body)?).await,
                WebhookVerb::Delete => webhooks::delete(context, name).await,
                WebhookVerb::Failures { last } => webhooks::failures(context, name, *last).await,
                WebhookVerb::Resend { id } => webhooks::resend(context, name, *id).await,
            },
            Self::GetNotes { image } => notes::get(context, image).await,
            Self::ChangeNotes { repository } => notes::change(context, repository, read(body)?).await,
            Self::Release => releases::release(context, read(body)?).await,
        }
    }
}
