//! `roadstead index`: bootstraps a cluster of index nodes, shows its status and changes its members.

mod status;
#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests;
mod tunnel;

use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, bail};
use clap::Subcommand;
use serde_json::{Value, json};

use crate::features::backups;
use crate::features::encryption::agreement::{self, HOW_TO_CREATE_KEY, HOW_TO_SHARE_KEY};
use roadstead_client::admin::{AdminArgs, AdminClient, find_member};
use roadstead_client::{ConfigArgs, Failure, block_on};
use roadstead_index::level_raise;
use roadstead_index::raft::membership::PROMOTION_MAX_LAG;
use roadstead_protocol::failure::FailureReason;
use roadstead_protocol::rpc::messages::{
    BootstrapCluster, JoinCluster, JoinReply, Member, MembershipChange, NodeStatus,
};
use roadstead_protocol::rpc::paths::{
    ACCEPT_TIME_PATH, BOOTSTRAP_PATH, CHANGE_MEMBERSHIP_PATH, JOIN_PATH, RAISE_LEVEL_PATH, TAKE_SNAPSHOT_PATH,
    TRANSFER_LEADERSHIP_PATH,
};
use roadstead_types::time::Time;

/// How long to wait until a learner has caught up.
const CATCH_UP_TIMEOUT: Duration = Duration::from_mins(30);
/// How long the leader may take to send the first entry to a new learner.
const FIRST_ENTRY_TIMEOUT: Duration = Duration::from_secs(20);
const CATCH_UP_POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, clap::Args)]
pub(crate) struct IndexArgs {
    #[command(subcommand)]
    verb: IndexCommand,
    /// Print JSON instead of text.
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Debug, Subcommand)]
enum IndexCommand {
    /// Bootstrap a cluster from the nodes in `cluster.index`. Safe to run again with the same nodes.
    ///
    /// Every node must answer. Nodes that already belong to another cluster are refused.
    Init {
        /// The id of the cluster. Default: a new random id.
        #[arg(long)]
        cluster: Option<String>,
        #[command(flatten)]
        config: ConfigArgs,
    },
    /// Show the status of all nodes. Without --json, exits with 1 when there is no leader or no quorum.
    Status {
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Add an empty node as a learner, and wait until it has caught up.
    Add {
        /// The address of the node, HOST:PORT, as its peers connect to it.
        node: String,
        /// Afterwards promote the node to a voter in place of this member, whose volume is lost.
        #[arg(long, value_name = "MEMBER")]
        replace: Option<String>,
        #[command(flatten)]
        config: ConfigArgs,
    },
    /// Promote a learner that has caught up to a voter.
    Promote {
        /// The id, address or host of the member.
        member: String,
        /// The voter to replace.
        #[arg(long, value_name = "MEMBER")]
        replace: Option<String>,
        #[command(flatten)]
        config: ConfigArgs,
    },
    /// Remove a member permanently: its id is never accepted again.
    Remove {
        /// The id, address or host of the member.
        member: String,
        #[command(flatten)]
        config: ConfigArgs,
    },
    /// Transfer leadership to another voter.
    Transfer {
        /// The id, address or host of the new leader. Default: the voter with the most complete log.
        member: Option<String>,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Take a snapshot on every node, so that the log can be compacted.
    Snapshot {
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Enable a feature level that every member supports. Versions that do not support it can no longer run in this
    /// cluster, so it first makes a backup, which is kept for seven days.
    Raise {
        /// The feature level. Default: the highest that every member supports.
        #[arg(long)]
        level: Option<u32>,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Accept the clock of the leader, although it disagrees with most other members. Expiry, which was paused,
    /// continues.
    AcceptTime {
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Join standard input and output to the socket for administrators. `--kubernetes` runs this in a Pod.
    #[command(hide = true)]
    Tunnel {
        #[command(flatten)]
        config: ConfigArgs,
    },
}

/// Prints the result of a command as text or JSON.
#[derive(Clone, Copy, Debug)]
struct Output {
    json: bool,
}

impl Output {
    /// Progress is only printed as text.
    fn progress(self, text: &str) {
        if !self.json {
            println!("{text}");
        }
    }

    fn done(self, text: &str, value: &Value) {
        println!("{}", if self.json { value.to_string() } else { text.to_owned() });
    }
}

pub(crate) fn run(IndexArgs { verb, json }: IndexArgs) -> Result<(), Failure> {
    let changes_members = matches!(
        verb,
        IndexCommand::Init { .. }
            | IndexCommand::Add { .. }
            | IndexCommand::Promote { .. }
            | IndexCommand::Remove { .. }
            | IndexCommand::Transfer { .. }
    );
    let target = match &verb {
        IndexCommand::Tunnel { config } => return Ok(tunnel::run(&config.clone().load()?.server.data)?),
        // In Kubernetes, the operator decides about the members.
        IndexCommand::Init { config, .. }
        | IndexCommand::Add { config, .. }
        | IndexCommand::Promote { config, .. }
        | IndexCommand::Remove { config, .. } => AdminArgs { kubernetes: None, config: config.clone() },
        IndexCommand::Status { admin }
        | IndexCommand::Transfer { admin, .. }
        | IndexCommand::Snapshot { admin }
        | IndexCommand::Raise { admin, .. }
        | IndexCommand::AcceptTime { admin } => admin.clone(),
    };

    if changes_members && target.kubernetes.is_none() && target.config.clone().load()?.cluster.index.is_empty() {
        return Err(anyhow!(
            "cluster.index names no index nodes, and a registry of one process has no members to change; name the nodes of the cluster"
        )
        .into());
    }
    block_on(async { Ok(answer(verb, target.connect().await?, Output { json }).await?) })
}

async fn answer(verb: IndexCommand, admin: AdminClient, output: Output) -> anyhow::Result<()> {
    match verb {
        IndexCommand::Tunnel { .. } => Ok(()),
        IndexCommand::Init { cluster, .. } => init(&admin, cluster, output).await,
        IndexCommand::Status { .. } => status::status(&admin, output.json).await,
        IndexCommand::Add { node, replace, .. } => add(&admin, &node, replace, output).await,
        IndexCommand::Promote { member, replace, .. } => {
            let members = admin.members().await?;
            let target = find_member(&members, &member, |member| !member.voter)
                .or_else(|_| find_member(&members, &member, |_| true))?;
            if target.voter && replace.is_none() {
                let text = format!("{} is a voter already (node {})", target.name, target.id);
                output.done(&text, &json!({ "id": target.id, "name": target.name, "role": "voter" }));
                return Ok(());
            }

            promote(&admin, &members, target.id, replace, output).await
        }
        IndexCommand::Remove { member, .. } => {
            let members = admin.members().await?;
            let member = find_member(&members, &member, |_| true)?;
            admin.call_leader::<_, ()>(CHANGE_MEMBERSHIP_PATH, &MembershipChange::Remove { id: member.id }).await?;
            let text = format!("removed {} (node {}); its volume must not be used again", member.name, member.id);
            output.done(&text, &json!({ "removed": { "id": member.id, "name": member.name } }));
            Ok(())
        }
        IndexCommand::Transfer { member, .. } => {
            let members = admin.members().await?;
            let to =
                member.map(|member| find_member(&members, &member, |_| true).map(|member| member.id)).transpose()?;
            let leader: Option<u64> = admin.call_leader(TRANSFER_LEADERSHIP_PATH, &to).await?;
            let name = leader.map(|id| name_of(&members, id));

            if let (Some(target), Some(leader_name)) = (to, &name)
                && leader != to
            {
                bail!("could not transfer leadership to {}: {leader_name} is the leader", name_of(&members, target));
            }

            let text =
                name.as_ref().map_or("there is no other voter".to_owned(), |name| format!("{name} is the leader"));
            output.done(&text, &json!({ "leader": leader, "name": name }));
            Ok(())
        }
        IndexCommand::Snapshot { .. } => {
            for name in &admin.names {
                admin.call::<_, ()>(name, TAKE_SNAPSHOT_PATH, &()).await?;
            }
            output
                .done(&format!("snapshots are taken by {}", admin.names.join(", ")), &json!({ "nodes": admin.names }));
            Ok(())
        }
        IndexCommand::Raise { level, .. } => {
            back_up_before_raise(&admin, level, output).await?;
            let level: u32 = admin.call_leader(RAISE_LEVEL_PATH, &level).await?;
            output.done(&format!("feature level {level} is enabled"), &json!({ "level": level }));
            Ok(())
        }
        IndexCommand::AcceptTime { .. } => {
            let time: u64 = admin.call_leader(ACCEPT_TIME_PATH, &()).await?;
            output.done(&format!("the time of the index is {time} ms since 1970"), &json!({ "time": time }));
            Ok(())
        }
    }
}

/// Makes the backup that is the way back, unless the level is in force or a member does not support it.
async fn back_up_before_raise(admin: &AdminClient, wanted: Option<u32>, output: Output) -> anyhow::Result<()> {
    let leader = admin.leader_status().await?;
    let statuses = admin.statuses().await;
    let answers = statuses.iter().filter_map(|(_, status)| status.as_ref().ok());
    let members = answers.filter(|status| leader.members.iter().any(|member| member.id == status.id));
    let supported = members.map(|status| status.level).min().unwrap_or(leader.level);
    let target = wanted.unwrap_or(supported);
    if target <= leader.level_in_force || target > supported {
        return Ok(());
    }

    let made = backups::cli::create(admin, &level_raise::way_back(target, Time(leader.wall))).await;
    let (name, _) = made.context("could not make the backup that is the way back, so the level stays")?;
    output.progress(&format!("made the backup {name}; for seven days, the previous version can restore it"));
    Ok(())
}

async fn init(admin: &AdminClient, cluster: Option<String>, output: Output) -> anyhow::Result<()> {
    let statuses = admin.statuses().await;
    let mut clusters = Vec::new();
    for (name, status) in &statuses {
        match status {
            Ok(status) => clusters.extend(status.cluster.clone()),
            Err(error) => bail!("could not reach {name}, and every node must answer: {error}"),
        }
    }
    clusters.sort();
    clusters.dedup();

    let cluster = match (cluster, clusters.as_slice()) {
        (Some(cluster), [known]) if cluster != *known => bail!("these nodes belong to cluster {known} already"),
        (Some(cluster), _) => cluster,
        (None, []) => ulid::Ulid::new().to_string().to_lowercase(),
        (None, [known]) => known.clone(),
        (None, several) => bail!("these nodes belong to several clusters: {}", several.join(", ")),
    };

    // Do not admit an empty node by bootstrapping again: a majority of empty nodes would replace the state of the
    // others.
    if let Some(bootstrapped) =
        statuses.iter().filter_map(|(_, s)| s.as_ref().ok()).find(|status| !status.members.is_empty())
    {
        for (name, status) in &statuses {
            if let Ok(status) = status
                && bootstrapped.members.iter().all(|member| member.id != status.id)
            {
                bail!(
                    "cluster {cluster} is bootstrapped already, and {name} is not one of its members: it has another volume, even if its \
                     name is the same. To replace a member by it, run `roadstead index add {name} --replace MEMBER`. If most volumes are \
                     lost, restore the index"
                );
            }
        }
    }
    if statuses.iter().filter_map(|(_, status)| status.as_ref().ok()).all(|status| status.members.is_empty()) {
        check_encryption_keys(&statuses)?;
    }

    let mut members = Vec::new();
    for name in &admin.names {
        let joined: JoinReply = admin
            .call(name, JOIN_PATH, &JoinCluster { cluster: cluster.clone(), epoch: None })
            .await
            .with_context(|| format!("{name} could not join the cluster"))?;
        members.push((joined.id, joined.name));
    }

    let form = BootstrapCluster { cluster: cluster.clone(), members };
    admin.call_leader::<_, ()>(BOOTSTRAP_PATH, &form).await.context("could not bootstrap the cluster")?;

    let text = format!("bootstrapped cluster {cluster} with {} index nodes", form.members.len());
    let members: Vec<_> = form.members.iter().map(|(id, name)| json!({ "id": id, "name": name })).collect();
    output.done(&text, &json!({ "cluster": cluster, "members": members }));
    Ok(())
}

/// A new cluster never stores a secret without encryption.
fn check_encryption_keys(statuses: &[(String, Result<NodeStatus, String>)]) -> anyhow::Result<()> {
    let nodes: Vec<_> = agreement::keys_of_nodes(statuses).collect();
    if let Some((name, _)) = nodes.iter().find(|(_, keys)| keys.is_empty()) {
        bail!("could not bootstrap the cluster: {name} has no key that encrypts secrets; {HOW_TO_CREATE_KEY}");
    }
    for (name, keys) in &nodes {
        if let Some((other, _)) = nodes.iter().find(|(_, others)| !agreement::agree(keys, others)) {
            bail!(
                "could not bootstrap the cluster: {name} and {other} have different encryption keys; {HOW_TO_SHARE_KEY}"
            );
        }
    }
    Ok(())
}

async fn add(admin: &AdminClient, node: &str, replace: Option<String>, output: Output) -> anyhow::Result<()> {
    let leader = admin.leader_status().await?;
    let join =
        JoinCluster { cluster: leader.cluster.context("the leader belongs to no cluster")?, epoch: leader.epoch };
    let joined: JoinReply =
        admin.call(node, JOIN_PATH, &join).await.with_context(|| format!("{node} could not join the cluster"))?;

    let others = |member: &Member| member.id != joined.id;
    let voter = leader.members.iter().any(|member| member.id == joined.id && member.voter);
    let old = replace.as_ref().map(|text| find_member(&leader.members, text, others));
    if voter && old.as_ref().is_none_or(Result::is_err) {
        let text = format!("{} is a voter already (node {})", joined.name, joined.id);
        output.done(&text, &json!({ "id": joined.id, "name": joined.name, "role": "voter" }));
        return Ok(());
    }
    // Report an unknown member before anything changes.
    old.transpose()?;

    let change = MembershipChange::Add { id: joined.id, name: joined.name.clone() };
    admin.call_leader::<_, ()>(CHANGE_MEMBERSHIP_PATH, &change).await?;
    output.progress(&format!("{} is a learner (node {})", joined.name, joined.id));

    let began = Instant::now();
    loop {
        let leader = admin.leader_status().await?;
        let has = leader.matched.iter().find(|(id, _)| *id == joined.id).map_or(0, |(_, index)| *index);
        if has == 0 && began.elapsed() > FIRST_ENTRY_TIMEOUT {
            bail!(
                "the node is a learner, but the leader could not reach it within {} s; if DNS does not resolve {}, add the name to \
                 cluster.addresses on every node. To undo, run `roadstead index remove {}`",
                FIRST_ENTRY_TIMEOUT.as_secs(),
                joined.name,
                joined.id
            );
        }

        if has > 0 && has + PROMOTION_MAX_LAG >= leader.end {
            let text = format!("it has caught up: at {has}, the leader at {}", leader.end);
            if replace.is_none() {
                output.done(&text, &json!({ "id": joined.id, "name": joined.name, "role": "learner" }));
                return Ok(());
            }
            output.progress(&text);
            match promote(admin, &leader.members, joined.id, replace.clone(), output).await {
                // It has fallen behind again since the status.
                Err(error) if AdminClient::reason_of(&error) == FailureReason::NotCaughtUp => {}
                result => return result,
            }
        }

        if began.elapsed() > CATCH_UP_TIMEOUT {
            bail!(
                "the learner has only {has} of {} entries after {} minutes",
                leader.end,
                CATCH_UP_TIMEOUT.as_secs() / 60
            );
        }
        tokio::time::sleep(CATCH_UP_POLL_INTERVAL).await;
    }
}

async fn promote(
    admin: &AdminClient,
    members: &[Member],
    id: u64,
    replace: Option<String>,
    output: Output,
) -> anyhow::Result<()> {
    let old = replace
        .map(|text| find_member(members, &text, |member| member.id != id).map(|member| member.id))
        .transpose()?;
    admin.call_leader::<_, ()>(CHANGE_MEMBERSHIP_PATH, &MembershipChange::Promote { id, replace: old }).await?;
    let name = name_of(members, id);
    let place = old.map_or_else(String::new, |old| format!(", in place of node {old}"));
    let text = format!("{name} is a voter (node {id}){place}");
    output.done(&text, &json!({ "id": id, "name": name, "role": "voter", "replaced": old }));
    Ok(())
}

fn name_of(members: &[Member], id: u64) -> String {
    members.iter().find(|member| member.id == id).map_or_else(|| format!("node {id}"), |member| member.name.clone())
}
