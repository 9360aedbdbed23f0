//! The images that clusters use, as their reporters list them. A list stays in force until its reporter changes it, however long that
//! takes.

use bytes::Bytes;

use crate::command_error::CommandError;
use crate::entry::Entry;
use crate::features::access::authors;
use crate::features::access::guard::ResolvedCaller;
use crate::features::retention;
use crate::features::scans::scan_queue;
use crate::features::uses::knowledge::Silences;
use crate::features::uses::resolver::TagResolver;
use crate::records::uses::{self, CLUSTER_KEY, ClusterRecord, IMAGE_KEY};
use crate::tables::{Records, Table, Transaction, exists, keys, load, scan_prefix, scan_prefix_decoded};
use roadstead_protocol::access::unknown_names::is_account_name;
use roadstead_protocol::changes::Changed;
use roadstead_protocol::command::{Outcome, Refusal};
use roadstead_protocol::feature_level::RELEASE_0_3_LEVEL;
use roadstead_protocol::uses::{
    ForgetImageUsage, ImageUse, MAX_CLUSTERS, MAX_CLUSTERS_PER_ACCOUNT, MAX_NAMED_REPOSITORIES, MAX_NAMED_WORKLOADS,
    MAX_REPORTED_USES, MAX_USED_IMAGES, MAX_WORKLOAD_NAME_BYTES, ReportImageUsage,
};

/// The most clusters that the robots of one repository administrator report: a fifth of all.
const MAX_DELEGATED_CLUSTERS: u64 = 200;

/// The images that one entry removes from the list of a forgotten cluster.
const FORGOTTEN_IMAGES: usize = if cfg!(test) { 3 } else { 5000 };

/// Refuses a report that is too large or has invalid names.
fn check(report: &ReportImageUsage) -> Result<(), Refusal> {
    if !is_account_name(&report.cluster) {
        return Err(Refusal::ClusterUnknown { name: report.cluster.chars().take(64).collect() });
    }
    if report.put.len() + report.remove.len() > MAX_REPORTED_USES {
        return Err(Refusal::TooManyChanges { what: "images".into(), most: MAX_REPORTED_USES as u64 });
    }

    let is_named_too_long = |used: &ImageUse| {
        used.workloads.len() > MAX_NAMED_WORKLOADS
            || used.repositories.len() > MAX_NAMED_REPOSITORIES
            || used.workloads.iter().any(|workload| workload.len() > MAX_WORKLOAD_NAME_BYTES)
    };
    if report.put.iter().any(is_named_too_long) {
        return Err(Refusal::TooManyChanges { what: "workloads of an image".into(), most: MAX_NAMED_WORKLOADS as u64 });
    }
    Ok(())
}

/// The record of a cluster that reports for the first time, if there is room for it.
fn new_cluster(records: &dyn Records, entry: &Entry<'_>) -> Result<ClusterRecord, CommandError> {
    let owner = entry.who.map(str::to_owned);
    let repository_admins: Vec<_> =
        authors::caller(records, entry)?.iter().flat_map(ResolvedCaller::repository_admins).collect();

    let clusters = scan_prefix_decoded::<ClusterRecord>(records, Table::Uses, &[CLUSTER_KEY], usize::MAX)?;
    let own = clusters.iter().filter(|(_, cluster)| cluster.owner == owner);
    let delegated = clusters
        .iter()
        .filter(|(_, cluster)| cluster.repository_admins.iter().any(|id| repository_admins.contains(id)));

    for (what, count, most) in [
        ("clusters", clusters.len(), MAX_CLUSTERS),
        ("clusters of one account", own.count(), MAX_CLUSTERS_PER_ACCOUNT),
        ("clusters of one repository administrator", delegated.count(), MAX_DELEGATED_CLUSTERS),
    ] {
        if count as u64 >= most {
            return Err(CommandError::Refused(if entry.level < RELEASE_0_3_LEVEL {
                Refusal::TooManyChanges { what: what.into(), most }
            } else {
                Refusal::AccessInvalid { reason: format!("at most {most} {what} can report; forget one that is gone") }
            }));
        }
    }

    Ok(ClusterRecord { owner, repository_admins, ..ClusterRecord::default() })
}

pub fn report(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    report: &ReportImageUsage,
) -> Result<Outcome, CommandError> {
    check(report)?;

    let name = report.cluster.as_str();
    let mut cluster = match uses::cluster(transaction, name)? {
        Some(cluster) if cluster.revision == report.revision => cluster,
        None if report.revision == 0 => new_cluster(transaction, entry)?,
        _ => return Err(Refusal::Outdated.into()),
    };

    let mut resolver = TagResolver::new(report.put.len() + report.remove.len());
    for image in &report.remove {
        let key = uses::image_key(image, name);
        if exists(transaction, Table::Uses, &key)? {
            transaction.remove(Table::Uses, &key);
            transaction.remove(Table::Uses, &[uses::list_prefix(name), keys::used_image(image)].concat());
            cluster.images = cluster.images.saturating_sub(1);
            retention::usage::record_end(transaction, entry, &mut resolver, image)?;
        }
    }

    for used in &report.put {
        let key = uses::image_key(&used.image, name);
        if !exists(transaction, Table::Uses, &key)? {
            let listed = [uses::list_prefix(name), keys::used_image(&used.image)].concat();
            transaction.put(Table::Uses, &listed, Bytes::new());
            cluster.images += 1;
            scan_queue::add_use(transaction, entry, &mut resolver, &used.image)?;
        }
        transaction.save(Table::Uses, &key, used);
    }
    if cluster.images > MAX_USED_IMAGES {
        return Err(Refusal::TooManyChanges { what: "images of a cluster".into(), most: MAX_USED_IMAGES }.into());
    }

    // Log positions never repeat, even if a cluster is removed and reports again.
    cluster.revision = entry.position;
    if report.is_complete {
        let was_silent = entry.level >= RELEASE_0_3_LEVEL && !retention::usage::is_fresh(&cluster, entry.time);
        if let Some(reported) = cluster.reported.filter(|_| was_silent) {
            Silences::record(transaction, reported, entry.time)?;
        }
        cluster.reported = Some(entry.time);
    }

    transaction.save(Table::Uses, &uses::cluster_key(name), &cluster);
    Ok(Outcome::Changed(Changed { position: entry.position, ..Changed::default() }))
}

/// Removes the list of a cluster, a part of it with each entry.
pub fn forget(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    forget: &ForgetImageUsage,
) -> Result<Outcome, CommandError> {
    let name = forget.cluster.as_str();
    let mut cluster =
        uses::cluster(transaction, name)?.ok_or_else(|| Refusal::ClusterUnknown { name: name.to_owned() })?;

    let prefix = uses::list_prefix(name);
    let listed = scan_prefix(transaction, Table::Uses, &prefix, FORGOTTEN_IMAGES)?;
    let mut resolver = TagResolver::new(listed.len());
    for (listed, _) in &listed {
        let key = uses::key(IMAGE_KEY, &[&listed[prefix.len()..], name.as_bytes()]);
        if entry.level >= RELEASE_0_3_LEVEL
            && let Some(used) = load::<ImageUse>(transaction, Table::Uses, &key)?
        {
            retention::usage::record_end(transaction, entry, &mut resolver, &used.image)?;
        }
        transaction.remove(Table::Uses, listed);
        transaction.remove(Table::Uses, &key);
    }

    cluster.images = cluster.images.saturating_sub(listed.len() as u64);
    cluster.revision = entry.position;
    let more = cluster.images > 0;
    transaction.save_or_remove(Table::Uses, &uses::cluster_key(name), more.then_some(&cluster));
    Ok(Outcome::Changed(Changed { position: entry.position, more, ..Changed::default() }))
}
