//! From the tags in the reports of clusters to the images that they can mean: the inverse of [`names_without_host`].

use std::collections::BTreeSet;

use crate::features::uses::names::names_without_host;
use crate::records::{mirrors, repositories, tags};
use crate::tables::read_ahead::RECORDS_PER_LOOKUP;
use crate::tables::{Records, RecordsError, go_on_if};
use roadstead_protocol::feature_level::RELEASE_0_3_LEVEL;
use roadstead_protocol::mirror::split_mirror;
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;

/// Resolves the tags of one entry or query, which must add no mirror and no repository meanwhile.
///
/// A reported name can be in any mirror. So the repositories of each mirror are listed once, instead of being asked for each name.
#[derive(Debug)]
pub struct TagResolver {
    expected_images: usize,
    /// Read at the first tag, since most reports have none.
    prefixes: Option<Prefixes>,
}

/// What can stand before a reported name.
#[derive(Debug)]
struct Prefixes {
    mirrors: Vec<MirrorContents>,
    of_routes: Vec<RepositoryName>,
}

#[derive(Debug)]
struct MirrorContents {
    name: String,
    /// Its repositories, without its own name. `None` if lookups are cheaper than a list of so many.
    repositories: Option<BTreeSet<String>>,
}

impl TagResolver {
    /// `expected_images` changes only what it costs.
    pub const fn new(expected_images: usize) -> Self {
        Self { expected_images, prefixes: None }
    }

    /// The repositories that a reported name can mean and that have the tag, each with its image.
    pub fn resolve(
        &mut self,
        records: &dyn Records,
        reported: &RepositoryName,
        tag: &Tag,
    ) -> Result<Vec<(RepositoryName, Digest)>, RecordsError> {
        let prefixes = match &mut self.prefixes {
            Some(prefixes) => prefixes,
            unread => unread.insert(Prefixes::read(records, self.expected_images * RECORDS_PER_LOOKUP)?),
        };

        let mut meant = Vec::new();
        for name in prefixes.candidates(reported).iter().filter_map(|name| name.parse().ok()) {
            let Some(record) = tags::get(records, &name, tag)? else { continue };
            if names_without_host(records, &name, RELEASE_0_3_LEVEL)?.contains(reported) {
                meant.push((name, record.digest));
            }
        }
        Ok(meant)
    }
}

impl Prefixes {
    fn read(records: &dyn Records, limit: usize) -> Result<Self, RecordsError> {
        let names = mirrors::definitions::names(records)?.into_iter();
        let mirrors = names.map(|name| MirrorContents::read(records, name, limit)).collect::<Result<_, _>>()?;

        let routes = mirrors::definitions::renaming_routes(records)?;
        Ok(Self { mirrors, of_routes: routes.into_iter().filter_map(|route| route.into).collect() })
    }

    /// Entries change records in this order, so it is part of the checksum of the state.
    fn candidates(&self, reported: &RepositoryName) -> Vec<String> {
        let plain = [reported.to_string(), format!("library/{reported}")];
        let mut names = plain.to_vec();
        for mirror in &self.mirrors {
            let possible = plain.iter().filter(|name| mirror.may_have(name));
            names.extend(possible.map(|name| format!("{}/{name}", mirror.name)));
        }
        names.extend(split_mirror(reported).map(|(mirror, short)| format!("{mirror}/library/{short}")));
        names.extend(self.of_routes.iter().map(|prefix| format!("{prefix}/{reported}")));
        names
    }
}

impl MirrorContents {
    fn read(records: &dyn Records, name: String, limit: usize) -> Result<Self, RecordsError> {
        let prefix = format!("{name}/");
        let mut found = BTreeSet::new();
        repositories::visit_with_prefix(records, prefix.as_bytes(), &prefix, &mut |repository| {
            found.insert(repository.as_str()[prefix.len()..].to_owned());
            go_on_if(found.len() < limit)
        })?;
        Ok(Self { name, repositories: (found.len() < limit).then_some(found) })
    }

    fn may_have(&self, repository: &str) -> bool {
        self.repositories.as_ref().is_none_or(|all| all.contains(repository))
    }
}
