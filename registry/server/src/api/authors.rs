//! The authors of objects in answers of the API, and what a repository administrator may see and do with objects.

use super::ApiContext;
use roadstead_core::api_error::ApiError;
use roadstead_core::request_context::denied;
use roadstead_index::IndexError;
use roadstead_protocol::access::delegation::{
    Authored, CheckDelegation, GetAuthors, ListAuthorless, ObjectKind, ObjectName,
};
use roadstead_protocol::access::messages::AccessChange;
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::access::policy::Verb;
use roadstead_types::repository_name::RepositoryName;

/// The most objects without an author that the status lists.
const MAX_LISTED_AUTHORLESS: usize = 1000;

impl ApiContext<'_> {
    /// Whether a repository administrator has a verb in a repository. Always true for an administrator.
    pub(crate) fn reaches(&self, verb: Verb, repository: &RepositoryName) -> bool {
        self.reach.is_none_or(|reach| reach.has(verb, repository))
    }

    /// Whether the answer can be about an existing object with these patterns.
    pub(crate) fn shows_object<'p>(
        &self,
        kind: ObjectKind,
        name: &str,
        patterns: impl IntoIterator<Item = &'p Pattern>,
    ) -> bool {
        self.area
            .is_none_or(|area| area.manages(patterns, self.own.iter().any(|own| own.kind == kind && own.name == name)))
    }

    /// Refuses a change by which a repository administrator would get more than it has.
    pub(crate) async fn check_delegation(&self, change: &AccessChange) -> Result<(), IndexError> {
        if let (Some(caller), Some(_)) = (self.caller(), self.area) {
            self.index.query(CheckDelegation { caller, change: change.without_secrets() }).await?.map_err(denied)?;
        }
        Ok(())
    }

    /// Fills in the authors of objects, which are given by their names.
    pub(crate) async fn add_authors(
        &self,
        kind: ObjectKind,
        objects: Vec<(&String, &mut Authored)>,
    ) -> Result<(), ApiError> {
        let names = objects.iter().map(|(name, _)| (*name).clone()).collect();
        let authors = self.index.query(GetAuthors { kind, names }).await?;
        for ((_, place), author) in objects.into_iter().zip(authors) {
            *place = author;
        }
        Ok(())
    }

    pub(crate) async fn authorless(&self) -> Result<Vec<ObjectName>, ApiError> {
        Ok(self.index.query(ListAuthorless { limit: MAX_LISTED_AUTHORLESS }).await?)
    }
}
