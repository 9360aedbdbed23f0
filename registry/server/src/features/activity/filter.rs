//! The requests that a caller has asked about, and may see.

use std::collections::BTreeSet;

use crate::api::ApiContext;
use roadstead_protocol::access::pattern::{Pattern, matches_any};
use roadstead_types::repository_name::RepositoryName;

pub(super) struct Filter<'a> {
    context: ApiContext<'a>,
    repositories: Vec<Pattern>,
    account: Option<String>,
}

impl<'a> Filter<'a> {
    pub fn new(context: ApiContext<'a>, repositories: BTreeSet<Pattern>, account: Option<String>) -> Self {
        Self { context, repositories: repositories.into_iter().collect(), account }
    }

    pub const fn limits_repositories(&self) -> bool {
        self.context.area.is_some() || !self.repositories.is_empty()
    }

    pub const fn limits_accounts(&self) -> bool {
        self.account.is_some()
    }

    /// `None` stands for a request that names no repository.
    pub fn has_repository(&self, name: Option<&RepositoryName>) -> bool {
        let Some(name) = name else { return !self.limits_repositories() };
        (self.repositories.is_empty() || matches_any(&self.repositories, name.as_str()))
            && self.context.shows_repository(name)
    }

    /// An account may be named without its kind. `None` stands for an anonymous client.
    pub fn has_account(&self, subject: Option<&str>) -> bool {
        let subject = subject.unwrap_or("anonymous");
        let is_named =
            |wanted: &str| subject == wanted || subject.split_once(':').is_some_and(|(_, name)| name == wanted);
        self.account.as_deref().is_none_or(is_named)
    }
}
