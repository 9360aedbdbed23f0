//! The kind that you copy to make a new one. Only tests use it: it is not in [`crate::StoredKinds`].

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::retention::check_tag_pattern;
use crate::stored::{StoredKind, Title, grants};
use roadstead_config::input::document::{Definition, Kind};
use roadstead_protocol::access::policy::{Grant, Verb};

/// Names the newest release in the description of a repository.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Example {
    /// Patterns of repositories, such as `team/**`.
    #[schemars(length(min = 1, max = 50))]
    pub repositories: Vec<String>,
    /// The tags that are releases. `*` matches any characters.
    pub tags: String,
}

impl Definition for Example {
    const KIND: Kind = Kind::Spec("RegistryExample");
}

impl StoredKind for Example {
    const NOUN: &str = "example";
    const PLURAL: &str = "examples";
    const TITLE: Title = Title { english: "Examples", traditional_chinese: "範例" };
    const ABOUT: &str = "Name the newest release in the descriptions of repositories";
    const EXAMPLE: &str = "repositories: [\"team/**\"]\ntags: v*\n";

    fn validate(&self) -> Result<Vec<Grant>, String> {
        check_tag_pattern(&self.tags).map_err(|why| format!("tags: {why}"))?;
        grants(&self.repositories, &[Verb::Pull, Verb::Push, Verb::Overwrite])
    }
}
