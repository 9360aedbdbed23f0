//! `roadstead status`: the state of a running registry.

use anyhow::ensure;

use crate::api::{ApiArgs, print_json};
use crate::kubernetes::KubernetesRegistry;
use crate::resource::ResourceCommands;
use crate::table::{print_rows, print_table};
use crate::terminal::print_line;
use crate::{Failure, block_on};
use roadstead_api::mirrors::Mirrors;
use roadstead_api::status::{BackupBody, CacheBody, GetStatus, NodeBody, StatusBody};
use roadstead_types::display::display_size as size;

pub(crate) fn run(api: &ApiArgs) -> Result<(), Failure> {
    if let Some(registry) = &api.admin.kubernetes {
        return Ok(block_on(run_in_kubernetes(registry, api.json))?);
    }
    api.run(|client| async move {
        let status = client.call(GetStatus {}).await?;
        if api.json {
            return print_json(&status);
        }
        print_status(status);
        Ok(())
    })
}

fn print_status(status: StatusBody) {
    let StatusBody {
        version,
        cluster,
        level,
        risks: _,
        storage,
        cache,
        nodes,
        backups,
        authorless,
        lenient_gates,
        webhooks_without_key,
        mirrors,
    } = status;

    print_line(&format!("cluster    {cluster}, version {version}, feature level {level}"));
    let stored = format!(
        "stored     {} in {} blobs; {} repositories, {} tags, {} manifests",
        size(storage.bytes),
        storage.blobs,
        storage.repositories,
        storage.tags,
        storage.manifests
    );
    print_line(&stored);
    if let Some(problem) = &storage.problem {
        print_line(&format!("problem    {problem}"));
    }
    if storage.deleted_manifests > 0 {
        let kept = size(storage.deleted_bytes);
        print_line(&format!("deleted    {} manifests with {kept} can be restored", storage.deleted_manifests));
    }
    if storage.reclaimable_objects > 0 {
        print_line(&format!(
            "reclaiming {} objects of the store; `roadstead du --free-space` shows their size",
            storage.reclaimable_objects
        ));
    }
    if let Some(CacheBody { sent_bytes, fetched_bytes, hit_percent }) = cache {
        let sent = size(sent_bytes);
        let fetched = size(fetched_bytes);
        print_line(&format!(
            "cache      {hit_percent} % hits since yesterday: {sent} sent, {fetched} read from the store"
        ));
    }

    println!();
    let node = |node: NodeBody| {
        let NodeBody { name, leader, behind, version, problem } = node;
        let behind = behind.map_or_else(|| "-".to_owned(), |entries| entries.to_string());
        let role = if leader { "leader" } else { "" };
        [name, role.to_owned(), behind, version.unwrap_or_default(), problem.unwrap_or_default()]
    };
    let headings = ["INDEX NODE", "ROLE", "BEHIND", "VERSION", "PROBLEM"];
    print_table(headings, &["BEHIND"], nodes.into_iter().map(node));

    crate::authors::print_authorless(&authorless);

    if !lenient_gates.is_empty() {
        println!();
        print_line(&format!(
            "These gates have an old default, and admit images without packages: {}",
            lenient_gates.join(", ")
        ));
        print_line("To end that, apply them again. To keep it, set `vulnerabilities.noPackages: Allow`.");
    }

    if storage.damaged_blobs > 0 {
        println!();
        print_line(&format!(
            "Blobs that are lost or damaged: {}. Images that need them cannot be pulled.",
            storage.damaged_blobs
        ));
        print_line("`roadstead backup verify` and the log name what to push again.");
    }

    if !webhooks_without_key.is_empty() {
        println!();
        print_line(&format!(
            "These webhooks send nothing, because the key of their secrets is missing: {}",
            webhooks_without_key.join(", ")
        ));
        print_line("Apply each of them again with its url and its secrets, or bring back that key.");
    }

    if !mirrors.is_empty() {
        println!();
        Mirrors::print_list(&mirrors);
    }

    if backups.is_empty() {
        return;
    }
    println!();
    let backup = |backup: BackupBody| {
        let BackupBody { name, created, expires, complete, problem } = backup;
        let state = problem.map_or_else(|| if complete { "complete" } else { "incomplete" }.to_owned(), String::from);
        [name, created, expires.unwrap_or_else(|| "never".to_owned()), state]
    };
    print_rows(["BACKUP", "CREATED", "EXPIRES", "STATE"], backups.into_iter().map(backup));
}

/// First the conditions of the Registry, which tell most when it does not answer. Then this command in one of its Pods.
async fn run_in_kubernetes(registry: &KubernetesRegistry, as_json: bool) -> anyhow::Result<()> {
    if !as_json {
        println!("{}", registry.read("{range .status.conditions[*]}{.type}={.status} {.message}{\"\\n\"}{end}").await?);
    }

    let name = &registry.name;
    let arguments: &[&str] = if as_json { &["status", "--json"] } else { &["status"] };
    let is_shown = registry.run_in(&format!("service/{name}"), arguments).await?;
    ensure!(is_shown, "could not get the status from a Pod of the Registry {name}");
    Ok(())
}
