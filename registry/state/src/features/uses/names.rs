//! The names under which workloads know a repository. Reports have no hosts, so a name can mean several repositories.

use std::collections::BTreeSet;

use crate::records::mirrors;
use crate::tables::{Records, RecordsError};
use roadstead_protocol::feature_level::RELEASE_0_3_LEVEL;
use roadstead_protocol::mirror::split_mirror;
use roadstead_types::repository_name::RepositoryName;

/// The names of a repository, by the rules of a feature level. A mirrored repository begins with the host that it mirrors or with the name
/// of its mirror, and `nginx` is short for `library/nginx`.
pub fn names_without_host(
    records: &dyn Records,
    name: &RepositoryName,
    level: u32,
) -> Result<Vec<RepositoryName>, RecordsError> {
    let without = name.as_str().split_once('/').filter(|(first, _)| first.contains('.') || *first == "localhost");
    let without = without.map(|(_, rest)| rest);
    let short = without.unwrap_or(name.as_str()).strip_prefix("library/").filter(|rest| !rest.contains('/'));
    let mut names = vec![name.clone()];
    names.extend(without.into_iter().chain(short).filter_map(|text| text.parse().ok()));
    if level >= RELEASE_0_3_LEVEL {
        let is_in_mirror = mirrors::definitions::is_in_mirror(records, name)?;
        let mut more = if is_in_mirror { names_in_mirror(records, name)? } else { names_in_groups(records, name)? };
        more.retain(|other| !names.contains(other));
        names.extend(more);
    }
    Ok(names)
}

/// The names under which a mirror serves one of its repositories, also through groups.
pub(super) fn names_in_mirror(
    records: &dyn Records,
    name: &RepositoryName,
) -> Result<BTreeSet<RepositoryName>, RecordsError> {
    let Some((mirror, rest)) = split_mirror(name) else { return Ok(BTreeSet::new()) };
    let short = rest.strip_prefix("library/").unwrap_or(rest);
    let mut names = names_in_groups(records, name)?;
    names
        .extend([name.as_str(), rest, short, &format!("{mirror}/{short}")].iter().filter_map(|text| text.parse().ok()));
    Ok(names)
}

fn names_in_groups(records: &dyn Records, name: &RepositoryName) -> Result<BTreeSet<RepositoryName>, RecordsError> {
    Ok(mirrors::definitions::renaming_routes(records)?.iter().filter_map(|route| route.client_name(name)).collect())
}
