//! The query for the preloads of an image.

use crate::features::access::guard::bounds;
use crate::queries::query::Query;
use crate::records::access::accounts;
use crate::records::{preloads, tags};
use crate::tables::{Records, RecordsError};
use roadstead_protocol::access::delegation::ObjectKind;
use roadstead_protocol::access::pattern::{matches_any, matches_glob};
use roadstead_protocol::access::policy::{Verb, Verbs};
use roadstead_protocol::preload::{ImagePreload, ListPreloads};

const MAX_EXAMINED_TAGS: usize = 1000;

impl Query for ListPreloads {
    type Answer = Vec<ImagePreload>;
    const NAME: &'static str = "list_preloads";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let Self { repository, digest } = self;
        let image = format!("{repository}@{digest}");
        let tags = tags::tags_of(records, repository, digest, MAX_EXAMINED_TAGS)?;

        let mut found = Vec::new();
        for (robot, report) in preloads::all(records)? {
            let grants =
                accounts::get_cached(records, &robot)?.map(|account| account.grants.clone()).unwrap_or_default();
            let patterns: Vec<_> = grants.into_iter().map(|grant| grant.repositories).collect();
            let can_pull = matches_any(&patterns, repository.as_str())
                && bounds::have(records, ObjectKind::Robot, &robot, Verbs::of([Verb::Pull]), repository.as_str())?;

            let selects =
                |tag: &str| report.tags.is_empty() || report.tags.iter().any(|pattern| matches_glob(pattern, tag));
            let progress = report.images.get(&image).copied();
            if can_pull && (progress.is_some() || tags.iter().any(|tag| selects(tag.as_str()))) {
                found.push(ImagePreload { robot, progress });
            }
        }
        Ok(found)
    }
}
