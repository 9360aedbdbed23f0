//! The rules that the index stores as documents: gates, exceptions and limits. Only registry administrators define them.

use std::fmt::Debug;
use std::marker::PhantomData;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::endpoint::Document;
use crate::patterns::HasPatterns;
use crate::resource::{RepositoryAdminAccess, Resource};
use crate::webhooks::DeliveryStatus;
use roadstead_config::input::document::Definition;
use roadstead_protocol::access::delegation::Authored;
use roadstead_protocol::gate::Rule;
use roadstead_types::message::Message;
use roadstead_types::time::Time;

/// The spec of a kind: what users write. It must have no secrets, since the API and the audit log show it.
pub trait StoredKind: Document + Definition + HasPatterns + Clone + Debug + PartialEq {
    /// See [`Resource::NOUN`], [`Resource::PLURAL`] and [`Resource::SAMPLE`].
    const NOUN: &str;
    const PLURAL: &str;
    const SAMPLE: &str;
    /// See [`Resource::PUT`].
    const PUT: &str = "Creates or changes one. What was admitted before stays admitted.";

    fn validate(&self) -> Result<(), Message>;

    /// The spec that is stored when this one is applied over `stored`. It fills in what a document can omit.
    fn complete(self, _stored: Option<&Self>) -> Result<Self, Message> {
        Ok(self)
    }

    /// What the index must know to enforce a rule.
    fn rule(&self) -> Result<Option<Rule>, Message>;

    /// The rule in one line, for lists.
    fn summary(&self, now: Time) -> String;

    /// What its author may not expect of a valid spec.
    fn warnings(&self) -> Vec<Message> {
        Vec::new()
    }
}

/// The resource whose spec is `K`.
#[derive(Clone, Debug)]
pub struct Stored<K>(PhantomData<K>);

impl<K: StoredKind> Resource for Stored<K> {
    const NOUN: &str = K::NOUN;
    const PLURAL: &str = K::PLURAL;
    const REPOSITORY_ADMINS: RepositoryAdminAccess = RepositoryAdminAccess::None;
    const PUT: &str = K::PUT;
    const DELETE: &str = "Deletes one.";
    const SAMPLE: &str = K::SAMPLE;

    type Spec = K;
    type Object = Named<K>;

    fn name(object: &Named<K>) -> &str {
        &object.name
    }

    fn spec(object: Named<K>) -> K {
        object.spec
    }
}

/// A gate, an exception or a limit, with its name and its authors.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Named{K}")]
pub struct Named<K> {
    pub name: String,
    pub spec: K,
    /// The log position of its last change.
    pub revision: u64,
    #[serde(flatten)]
    pub authored: Authored,
    /// Always absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<DeliveryStatus>,
}
