//! `quorate cluster`: inspects and administers the cluster.

use clap::{Args, Subcommand};
use quorate_client::{ClusterHealth, GroupStatus, StatusResponse};
use serde_json::{Value, json};

use super::connect::{ConnectArgs, NodesArgs};
use super::invite::{self, InviteArgs};
use super::limits::{self, LimitsCommand};
use super::membership::{self, MembershipCommand, MembershipSection};
use super::recover::{self, RecoverArgs};
use super::table;
use crate::time::now_ms;
use crate::{archive, backup, checksums, health, print};

const LEGEND: &str = "Numbered groups are shards; meta keeps the cluster's settings. Last, committed, applied and flushed\n\
                      are Raft log indexes. Committed entries are durable on a majority, even before they are flushed.";

/// Inspect and administer the cluster.
#[derive(Debug, Args)]
pub struct ClusterArgs {
    #[command(subcommand)]
    command: ClusterCommand,
}

#[derive(Debug, Subcommand)]
enum ClusterCommand {
    /// Show nodes, shards, leaders, moves and links that are down or slow, as one node sees them.
    Status {
        /// Print only the problems, and fail if anything is wrong. With --json, print the whole status.
        #[arg(long)]
        check: bool,
        /// Print JSON.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Compare the data of all replicas of each shard, span group and line group. Fails if any differ or are missing.
    ///
    /// The shards are compared first. After that, each span group and line group may take up to an hour, or up to
    /// --timeout if that is longer.
    ///
    /// A group is "still moving" if its replicas have applied different numbers of entries, so that they can't be
    /// compared. This doesn't make the command fail. Run it again while nothing is written.
    Checksums {
        /// Print JSON.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Print the command with which a new node joins the cluster.
    ///
    /// The token in it admits one node, and is valid for an hour.
    Invite(InviteArgs),
    #[command(flatten)]
    Membership(MembershipCommand),
    /// Show and change the limits of tenants.
    #[command(subcommand)]
    Limits(LimitsCommand),
    /// Finalize a rolling upgrade, so that nodes start writing the new version's formats.
    ///
    /// All nodes must run the new version. After this, you can no longer roll back.
    Finalize(ConnectArgs),
    /// Let a restored cluster scrape, consume from Kafka, evaluate rules, notify and make backups.
    ///
    /// A restored cluster does none of this until you resume it, so that rehearsing a restore disturbs nobody.
    Resume(NodesArgs),
    /// Revive the cluster from its surviving nodes, after a majority of some group's replicas is permanently lost.
    ///
    /// Each such group continues from its newest surviving replica, or from the newest backup if no replica has
    /// survived. Acknowledged writes may be missing afterwards, so the command first shows what may be missing, and
    /// asks for confirmation. It calls every survivor at the address that the cluster has for it, and each survivor
    /// restarts. If the command is interrupted, run it again.
    ///
    /// If the survivors have a store.url, their next backup takes that store over from the lost nodes.
    Recover(RecoverArgs),
    /// Transfer a shard's leadership to another node.
    TransferLeader {
        /// The shard's number, or 0 for the meta group.
        group: u32,
        /// The id of the new leader's node.
        to_node: u64,
        #[command(flatten)]
        connect: ConnectArgs,
    },
}

/// Runs `quorate cluster`.
pub async fn run(args: ClusterArgs) -> anyhow::Result<()> {
    match args.command {
        ClusterCommand::Status { check, json, connect } => status(&connect, check, json).await,
        ClusterCommand::Checksums { json, connect } => checksums::run(&connect, json).await,
        ClusterCommand::Invite(args) => invite::run(args).await,
        ClusterCommand::Membership(command) => membership::run(command).await,
        ClusterCommand::Limits(command) => limits::run(command).await,
        ClusterCommand::Resume(nodes) => backup::resume(&nodes.client().await?).await,
        ClusterCommand::Recover(args) => recover::run(args).await,
        ClusterCommand::Finalize(connect) => {
            let level = connect.client().await?.finalize().await?;
            print::line(format_args!("the cluster is at format level {level}"))
        }
        ClusterCommand::TransferLeader {
            group,
            to_node,
            connect,
        } => {
            let client = connect.client().await?;
            client.transfer_leader(group, to_node).await?;
            print::line(format_args!("node {to_node} leads group {group}"))
        }
    }
}

async fn status(connect: &ConnectArgs, check: bool, json: bool) -> anyhow::Result<()> {
    let client = connect.client().await?;
    let status = client.status().await?;
    let (members, health) = tokio::join!(
        MembershipSection::fetch(&client, &status),
        health::fetch(&client, check)
    );
    let health = health?;
    let checked = health.as_ref().filter(|_| check);
    if json {
        let mut value = members.add_to(status_json(&status));
        value["health"] = json!(health);
        print::line(value)?;
        return checked.map_or(Ok(()), health::verdict);
    }
    if let Some(health) = checked {
        print::text(health::report(health, now_ms()))?;
        return health::verdict(health);
    }
    let health = health.unwrap_or_default();
    print::text(describe(&status, &health) + &members.text(&health.up_nodes))?;
    match client.backup_status(0).await {
        Err(error) if error.is_unknown_method() => Ok(()),
        backups => {
            let backups = backups?;
            print::line(backup::summary(&backups).join("\n"))?;
            archive::print_summary(&client, &backups).await
        }
    }
}

/// Formats the status of the cluster. `health` is empty if it is unknown.
fn describe(status: &StatusResponse, health: &ClusterHealth) -> String {
    let status = &with_known_leaders(status, health);
    let mut nodes = table::table(
        [
            "node", "HTTP", "gRPC", "zone", "weight", "version", "state", "leads",
        ],
        &[4],
    );
    for node in &status.nodes {
        let leads = status
            .groups
            .iter()
            .filter(|group| group.leader_node == Some(node.id))
            .count();
        let state = if node.reachable {
            "reachable"
        } else if health.up_nodes.contains(&node.id) {
            "up, no direct link"
        } else {
            "unreachable"
        };
        nodes.add_row([
            node.id.to_string(),
            node.http.clone(),
            node.grpc.clone(),
            node.zone.clone(),
            node.weight.to_string(),
            node.version.clone(),
            state.to_owned(),
            leads.to_string(),
        ]);
    }
    let header = [
        "group",
        "leader",
        "term",
        "replicas",
        "last",
        "committed",
        "applied",
        "flushed",
        "series",
        "state",
    ];
    let mut groups = table::table(header, &[2, 4, 5, 6, 7, 8]);
    for group in &status.groups {
        groups.add_row(group_row(status, health, group));
    }
    let StatusResponse {
        cluster_id,
        version,
        node,
        ..
    } = status;
    let leaderless = status
        .groups
        .iter()
        .filter(|group| !group.leader_node.is_some_and(|node| is_up(status, health, node)))
        .count();
    let outage = match leaderless {
        0 => "",
        _ => {
            "A group without a leader takes no writes. If that lasts, a majority of its replicas is down or cut off.\n\
             If their disks are gone for good, stop those nodes and run `quorate cluster recover --lost NODES`.\n"
        }
    };
    let unreachable = status
        .nodes
        .iter()
        .filter(|node| !is_up(status, health, node.id))
        .count();
    let remarks = health::remarks(health, now_ms());
    let unfinished = if status.format_level < status.highest_format_level {
        "The last upgrade isn't finalized. When you no longer need to roll back, run `quorate cluster finalize`\n"
    } else {
        ""
    };
    let open = if status.admits_everybody {
        "This node needs no credential, because of `insecure: true`. Everybody who reaches it can read, write and administer.\n"
    } else {
        ""
    };
    format!(
        "cluster {cluster_id}, version {version}, as node {node} sees it\n{nodes}\n{groups}\n{LEGEND}\n\
         {unreachable} of {} nodes unreachable, {leaderless} of {} groups without a leader\n{outage}{remarks}{unfinished}{open}",
        status.nodes.len(),
        status.groups.len()
    )
}

/// Fills in missing leaders from `health`. A node that is cut off from a group's leader knows no leader, although the
/// group works.
fn with_known_leaders(status: &StatusResponse, health: &ClusterHealth) -> StatusResponse {
    let mut status = status.clone();
    for group in &mut status.groups {
        group.leader_node = group
            .leader_node
            .or_else(|| health.leaders.get(&group.group).copied());
    }
    status
}

/// Returns the table row of a group. The responding node knows the indexes only of the groups that it has a replica of.
fn group_row(status: &StatusResponse, health: &ClusterHealth, group: &GroupStatus) -> [String; 10] {
    let is_here = !group.state.is_empty();
    let own = |figure: u64| {
        if is_here {
            figure.to_string()
        } else {
            "-".to_owned()
        }
    };
    [
        if group.group == 0 {
            "meta".to_owned()
        } else {
            group.group.to_string()
        },
        match group.leader_node {
            None => "none".to_owned(),
            Some(node) if is_up(status, health, node) => format!("node {node}"),
            Some(node) => format!("node {node} (unreachable)"),
        },
        own(group.term),
        replicas(group),
        own(group.last_log_index),
        own(group.committed_index),
        own(group.applied_index),
        own(group.flushed_index),
        own(group.series),
        if is_here { &group.state } else { "on other nodes" }.to_owned(),
    ]
}

fn is_up(status: &StatusResponse, health: &ClusterHealth, node: u64) -> bool {
    health.up_nodes.contains(&node)
        || status
            .nodes
            .iter()
            .any(|known| known.id == node && known.reachable)
}

/// The nodes of a group's replicas, with non-voters in parentheses.
fn replicas(group: &GroupStatus) -> String {
    let show = |replica: &quorate_client::ReplicaStatus| {
        if replica.voter {
            replica.node.to_string()
        } else {
            format!("({})", replica.node)
        }
    };
    group.replicas.iter().map(show).collect::<Vec<_>>().join(" ")
}

fn status_json(status: &StatusResponse) -> Value {
    let node = |node: &quorate_client::NodeStatus| {
        json!({
            "id": node.id, "http": node.http, "grpc": node.grpc, "zone": node.zone, "weight": node.weight,
            "reachable": node.reachable, "version": node.version,
        })
    };
    let replica = |replica: &quorate_client::ReplicaStatus| json!({"replica": replica.replica, "node": replica.node, "voter": replica.voter});
    let group = |group: &GroupStatus| {
        json!({
            "group": group.group, "term": group.term, "leader": group.leader_node, "state": group.state,
            "replicas": group.replicas.iter().map(replica).collect::<Value>(),
            "last": group.last_log_index, "committed": group.committed_index, "applied": group.applied_index,
            "flushed": group.flushed_index, "series": group.series,
        })
    };
    json!({
        "cluster": status.cluster_id, "version": status.version, "ringEpoch": status.ring_epoch, "node": status.node,
        "formatLevel": status.format_level, "highestFormatLevel": status.highest_format_level,
        "admitsEverybody": status.admits_everybody,
        "nodes": status.nodes.iter().map(node).collect::<Value>(),
        "groups": status.groups.iter().map(group).collect::<Value>(),
    })
}

#[cfg(test)]
mod tests {
    use quorate_client::{NodeStatus, ReplicaStatus};

    use super::*;

    #[test]
    fn the_status_shows_nodes_groups_and_what_is_missing() {
        let node = |id, reachable| NodeStatus {
            id,
            reachable,
            grpc: format!("h:{id}"),
            ..Default::default()
        };
        let replicas = vec![
            ReplicaStatus {
                replica: 1,
                node: 1,
                voter: true,
            },
            ReplicaStatus {
                replica: 9,
                node: 2,
                voter: false,
            },
        ];
        let group = |group, leader_node| GroupStatus {
            group,
            leader_node,
            replicas: replicas.clone(),
            ..Default::default()
        };
        let status = StatusResponse {
            cluster_id: "c1".into(),
            node: 1,
            nodes: vec![node(1, true), node(2, false)],
            groups: vec![group(0, Some(1)), group(1, None), group(2, Some(2))],
            ..Default::default()
        };
        let text = describe(&status, &ClusterHealth::default());
        assert_listing!("status", text, status_json(&status));

        let behind_a_broken_link = ClusterHealth {
            up_nodes: vec![1, 2],
            leaders: [(1, 2)].into(),
            ..ClusterHealth::default()
        };
        insta::assert_snapshot!("broken_link", describe(&status, &behind_a_broken_link));
    }
}
