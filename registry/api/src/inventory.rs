//! What second sites, exports and imports read and write.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::endpoint::endpoints;
use crate::parameters::{ParameterError, Value};
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::followed::DefinitionsPage;
use roadstead_protocol::replication::{
    Checkpoint, Expiry, ExportedTags, ImportTrial, InventoryChanges, InventoryPage, ItemKey,
};
use roadstead_types::repository_name::RepositoryName;

endpoints! {
    /// Lists the manifests and tags that the caller can pull, without those of mirrors. `last` is the last item of the previous page, as
    /// `repository:tag` or `repository@digest`.
    ListInventory { repository: BTreeSet<Pattern>, last: Option<ItemKey> } = GET "inventory" () -> InventoryPage,
        name "api_list_inventory", needs Index;

    /// Lists the changes of the inventory after a checkpoint, in whole log entries. It waits up to `wait` seconds for one, at most 10.
    ListInventoryChanges { repository: BTreeSet<Pattern>, after: Checkpoint, wait: Option<u64> } = GET "inventory/changes" () -> InventoryChanges,
        name "api_list_inventory_changes", needs Index;

    /// Tells whether a use would have kept a deleted tag or manifest, so that a second site can keep what it serves. `item` is
    /// `repository:tag` or `repository@digest`, and `position` that of the deletion in the log; the default is its last deletion.
    GetExpiry { item: ItemKey, position: Option<u64> } = GET "inventory/expiry" () -> Expiry,
        name "api_get_expiry", needs Index;

    /// Returns the definitions that a second site follows, with the hashes of passwords and tokens. It needs a robot with `secondSite`, and
    /// HTTPS. `site` is the ID of the second site, and `checksums` those of its shards, separated by dots. Without them, it returns only the revision.
    GetDefinitions { site: String, checksums: Option<String> } = GET "inventory/definitions" () -> DefinitionsPage,
        name "api_get_definitions", needs Index;

    /// Tells a second site which of the settings that clients depend on are set. It needs a robot with `secondSite`.
    GetSiteSettings {} = GET "inventory/settings" () -> SiteSettings,
        name "api_get_site_settings", needs Index;

    /// Sets and deletes the tags of an export in one change. It leaves out write-once tags, and those that no import has set.
    ImportExport {} = POST "inventory/imports" (ExportedTags) -> (),
        name "api_import_export", needs Index;

    /// Tells which repositories of an import would exceed a quota of tags. Send each of its steps; the last answer counts. Changes nothing.
    TryImport {} = POST "inventory/import-trials" (TriedStep) -> ImportTrial,
        name "api_try_import", needs Index;
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SiteSettings {
    /// Each is a phrase such as `access.anonymous = pull`. None has a secret.
    pub settings: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TriedStep {
    pub step: ExportedTags,
    /// From the answer for the previous step.
    #[schemars(with = "BTreeMap<String, i64>")]
    pub growth: BTreeMap<RepositoryName, i64>,
}

impl Value for Checkpoint {
    fn parse(text: &str) -> Result<Self, ParameterError> {
        text.to_owned().try_into().map_err(ParameterError::Invalid)
    }

    fn text(&self) -> String {
        self.to_string()
    }
}

impl Value for ItemKey {
    fn parse(text: &str) -> Result<Self, ParameterError> {
        text.parse().map_err(ParameterError::Invalid)
    }

    fn text(&self) -> String {
        self.to_string()
    }
}
