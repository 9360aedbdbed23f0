//! Queries that tell what a promotion or a deletion would do with an image and its attachments.

use std::collections::BTreeSet;

use crate::features::relatives;
use crate::operations::attached_tags;
use crate::queries::query::Query;
use crate::records::manifests::{self, MAX_TAGS_PER_DELETION};
use crate::records::tags;
use crate::tables::{Records, RecordsError};
use roadstead_protocol::changes::{LacksAttachments, ListAttachedTags, MountManifest};
use roadstead_protocol::retention::attached_to;
use roadstead_types::reference::Tag;

impl Query for LacksAttachments {
    type Answer = bool;
    const NAME: &'static str = "lacks_attachments";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let MountManifest { repository, from, digest } = &self.mount;
        let mut left = vec![*digest];
        let mut seen = BTreeSet::new();
        while let Some(next) = left.pop().filter(|_| seen.len() < relatives::MAX_MOUNT_CHANGES) {
            let Some(manifest) = manifests::get(records, from, &next)?.filter(|_| seen.insert(next)) else { continue };
            if manifests::get(records, repository, &next)?.is_none() {
                return Ok(true);
            }

            for (tag, attached) in relatives::attached_tags(records, from, &next)? {
                let Some(current) = tags::get(records, repository, &tag)? else { return Ok(true) };
                if !attached_tags::includes(records, &current.digest, &attached)? {
                    return Ok(true);
                }
            }
            left.extend(relatives::parts(records, from, &next, &manifest)?);
        }
        Ok(false)
    }
}

impl Query for ListAttachedTags {
    type Answer = Vec<Tag>;
    const NAME: &'static str = "list_attached_tags";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let mut tags = relatives::deleted_tags(records, &self.repository, &self.digest, MAX_TAGS_PER_DELETION)?;
        tags.retain(|tag| self.with_own || attached_to(tag).is_some());
        Ok(tags)
    }
}
