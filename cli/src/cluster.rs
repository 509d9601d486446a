//! `quorate cluster`: inspects and administers the cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::bail;
use clap::{Args, Subcommand};
use quorate_client::{GroupChecksum, GroupStatus, StatusResponse};
use serde_json::{Value, json};

use super::connect::{ConnectArgs, NodesArgs};
use super::invite::{self, InviteArgs};
use super::limits::{self, LimitsCommand};
use super::membership::{self, FIRST_SPAN_GROUP, MembershipCommand, StatusPart};
use super::recover::{self, RecoverArgs};
use super::table;
use crate::{backup, print};

/// How many times checksums are requested while replicas are at different log indexes.
const CHECKSUM_ROUNDS: u32 = 5;
const CHECKSUM_PAUSE: Duration = Duration::from_millis(500);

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
    /// Show nodes, shards, leaders and moves, as one node sees them.
    Status {
        /// Print JSON.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Compare the data of all replicas of each shard and span group. Fails if any differ or are missing.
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
    /// Let a restored cluster scrape, consume, evaluate rules, notify and make backups.
    ///
    /// Until then it is quiet, so that a rehearsal disturbs nobody.
    Resume(NodesArgs),
    /// Revive the cluster from its survivors, after a majority of some group's replicas is lost for good.
    ///
    /// Each such group goes on from its newest surviving replica, or else from the newest backup. Acknowledged writes may
    /// be missing afterwards, so the command first shows which, and asks. It calls every survivor at the address that the
    /// cluster has for it, and each restarts. If it is interrupted, run it again.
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
        ClusterCommand::Status { json, connect } => status(&connect, json).await,
        ClusterCommand::Checksums { json, connect } => checksums(&connect, json).await,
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

async fn status(connect: &ConnectArgs, json: bool) -> anyhow::Result<()> {
    let client = connect.client().await?;
    let status = client.status().await?;
    let members = StatusPart::fetch(&client, &status).await;
    if json {
        return print::line(members.add_to(status_json(&status)));
    }
    print::text(describe(&status) + &members.text())?;
    match client.backup_status(0).await {
        Err(error) if error.is_unknown_method() => Ok(()),
        backups => print::line(backup::summary(&backups?).join("\n")),
    }
}

fn describe(status: &StatusResponse) -> String {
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
        groups.add_row(group_row(status, group));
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
        .filter(|group| !group.leader_node.is_some_and(|node| is_reachable(status, node)))
        .count();
    let outage = match leaderless {
        0 => "",
        _ => {
            "A group without a leader takes no writes. If that lasts, a majority of its replicas is down or cut off.\n\
             If their disks are gone for good, stop those nodes and run `quorate cluster recover --lost NODES`.\n"
        }
    };
    let unreachable = status.nodes.iter().filter(|node| !node.reachable).count();
    let unfinished = if status.format_level < status.highest_format_level {
        "The last upgrade isn't finalized. When you no longer need to roll back, run `quorate cluster finalize`\n"
    } else {
        ""
    };
    format!(
        "cluster {cluster_id}, version {version}, as node {node} sees it\n{nodes}\n{groups}\n{LEGEND}\n\
         {unreachable} of {} nodes unreachable, {leaderless} of {} groups without a leader\n{outage}{unfinished}",
        status.nodes.len(),
        status.groups.len()
    )
}

/// A node knows the indexes only of the groups that it has a replica of.
fn group_row(status: &StatusResponse, group: &GroupStatus) -> [String; 10] {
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
            Some(node) if is_reachable(status, node) => format!("node {node}"),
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

fn is_reachable(status: &StatusResponse, node: u64) -> bool {
    status
        .nodes
        .iter()
        .any(|known| known.id == node && known.reachable)
}

/// The nodes of a group's replicas, with non-voters in parentheses.
fn replicas(group: &GroupStatus) -> String {
    let show = |replica: &quorate_client::ReplicaStatus| match replica.voter {
        true => replica.node.to_string(),
        false => format!("({})", replica.node),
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
        "nodes": status.nodes.iter().map(node).collect::<Value>(),
        "groups": status.groups.iter().map(group).collect::<Value>(),
    })
}

/// Each node's checksums by group, or the error of its request.
type Checksums = BTreeMap<u64, anyhow::Result<BTreeMap<u32, GroupChecksum>>>;

/// How the replicas of a group compare.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Comparison {
    Equal,
    /// The replicas are at different log indexes, so they can't be compared.
    Moving,
    Different,
}

async fn checksums(connect: &ConnectArgs, json: bool) -> anyhow::Result<()> {
    let StatusResponse { nodes, groups, .. } = connect.client().await?.status().await?;
    let mut responses = Checksums::new();
    for round in 0..CHECKSUM_ROUNDS {
        if round > 0 {
            tokio::time::sleep(CHECKSUM_PAUSE).await;
        }
        let mut requests = Vec::new();
        for node in &nodes {
            let (connect, endpoint) = (connect.clone(), node.grpc.clone());
            let response = async move { Ok(connect.client_for(endpoint).await?.checksum(&[]).await?) };
            requests.push((node.id, tokio::spawn(response)));
        }
        responses.clear();
        for (id, response) in requests {
            let by_group = |response: quorate_client::ChecksumResponse| {
                response
                    .groups
                    .into_iter()
                    .map(|group| (group.group, group))
                    .collect()
            };
            responses.insert(id, response.await?.map(by_group));
        }
        if comparisons(&responses)
            .values()
            .all(|comparison| *comparison != Comparison::Moving)
        {
            break;
        }
    }
    let comparisons = comparisons(&responses);
    if json {
        print::line(checksums_json(&responses, &comparisons))?;
    } else {
        print::text(describe_checksums(&responses, &comparisons))?;
    }
    verdict(&responses, &comparisons)?;
    check_complete(&responses, &groups)
}

/// Fails if a node hasn't reported a replica that it should have, as one that has just started with an empty disk.
fn check_complete(responses: &Checksums, groups: &[GroupStatus]) -> anyhow::Result<()> {
    // The meta group has no checksum.
    for group in groups.iter().filter(|group| group.group != 0) {
        for replica in &group.replicas {
            let reported = responses
                .get(&replica.node)
                .and_then(|response| response.as_ref().ok());
            if !reported.is_some_and(|reported| reported.contains_key(&group.group)) {
                bail!(
                    "node {} has no replica of shard {} yet; run the command again when the node is ready",
                    replica.node,
                    group.group
                );
            }
        }
    }
    Ok(())
}

/// Fails if replicas differ, or if those of a node could not be compared. Operators delete old disks on this result.
fn verdict(responses: &Checksums, comparisons: &BTreeMap<u32, Comparison>) -> anyhow::Result<()> {
    let different = comparisons
        .values()
        .filter(|comparison| **comparison == Comparison::Different)
        .count();
    if different > 0 {
        bail!(
            "the replicas of {} differ",
            table::counted(different as u64, "group")
        );
    }
    if let Some((node, _)) = responses.iter().find(|(_, response)| response.is_err()) {
        bail!("the replicas of node {node} were not compared; run the command again when the node answers");
    }
    Ok(())
}

fn comparisons(responses: &Checksums) -> BTreeMap<u32, Comparison> {
    let mut groups: BTreeMap<u32, Vec<&GroupChecksum>> = BTreeMap::new();
    for group in responses.values().flatten().flat_map(BTreeMap::values) {
        groups.entry(group.group).or_default().push(group);
    }
    let comparison = |found: Vec<&GroupChecksum>| {
        let content = |group: &GroupChecksum| (group.checksum, group.series, group.samples);
        let pairs = || {
            found
                .iter()
                .enumerate()
                .flat_map(|(at, a)| found[..at].iter().map(move |b| (*a, *b)))
        };
        if pairs().any(|(a, b)| a.applied_index == b.applied_index && content(a) != content(b)) {
            Comparison::Different
        } else if pairs().any(|(a, b)| a.applied_index != b.applied_index) {
            Comparison::Moving
        } else {
            Comparison::Equal
        }
    };
    groups
        .into_iter()
        .map(|(group, found)| (group, comparison(found)))
        .collect()
}

fn describe_checksums(responses: &Checksums, comparisons: &BTreeMap<u32, Comparison>) -> String {
    let mut rows = table::table(
        [
            "group", "node", "applied", "checksum", "series", "samples", "verdict",
        ],
        &[2, 4, 5],
    );
    for (group, comparison) in comparisons {
        let comparison = match comparison {
            Comparison::Equal => "equal",
            Comparison::Moving => "still moving",
            Comparison::Different => "DIFFERENT",
        };
        let has_spans = *group >= FIRST_SPAN_GROUP;
        for (node, response) in responses {
            let Some(found) = response.as_ref().ok().and_then(|groups| groups.get(group)) else {
                continue;
            };
            rows.add_row([
                group.to_string(),
                node.to_string(),
                found.applied_index.to_string(),
                format!("{:016x}", found.checksum),
                if has_spans {
                    "-".to_owned()
                } else {
                    found.series.to_string()
                },
                format!("{}{}", found.samples, if has_spans { " spans" } else { "" }),
                comparison.to_owned(),
            ]);
        }
    }
    let mut text = format!("{rows}\n");
    for (node, response) in responses {
        if let Err(error) = response {
            text.push_str(&format!("node {node} gave no checksums: {error:#}\n"));
        }
    }
    text
}

fn checksums_json(responses: &Checksums, comparisons: &BTreeMap<u32, Comparison>) -> Value {
    let name = |comparison: &Comparison| match comparison {
        Comparison::Equal => "equal",
        Comparison::Moving => "moving",
        Comparison::Different => "different",
    };
    let group = |(group, comparison): (&u32, &Comparison)| {
        let replicas = responses.iter().filter_map(|(node, response)| {
            let found = response.as_ref().ok()?.get(group)?;
            let (samples, spans) = match *group >= FIRST_SPAN_GROUP {
                true => (0, found.samples),
                false => (found.samples, 0),
            };
            Some(json!({
                "node": node, "applied": found.applied_index, "checksum": format!("{:016x}", found.checksum),
                "series": found.series, "samples": samples, "spans": spans,
            }))
        });
        json!({"group": group, "verdict": name(comparison), "replicas": replicas.collect::<Value>()})
    };
    let errors = responses.iter().filter_map(|(node, response)| {
        let error = response.as_ref().err()?;
        Some(json!({"node": node, "error": format!("{error:#}")}))
    });
    json!({"groups": comparisons.iter().map(group).collect::<Value>(), "errors": errors.collect::<Value>()})
}

#[cfg(test)]
mod tests {
    use quorate_client::{NodeStatus, ReplicaStatus};

    use super::*;

    fn response(group: u32, applied_index: u64, checksum: u64) -> GroupChecksum {
        GroupChecksum {
            group,
            applied_index,
            checksum,
            series: 1,
            samples: 2,
        }
    }

    fn responses(nodes: &[(u64, &[GroupChecksum])]) -> Checksums {
        let by_group = |groups: &[GroupChecksum]| groups.iter().map(|group| (group.group, *group)).collect();
        nodes
            .iter()
            .map(|(node, groups)| (*node, Ok(by_group(groups))))
            .collect()
    }

    #[test]
    fn a_node_without_an_answer_fails_the_comparison() {
        let mut all = responses(&[(1, &[response(1, 10, 7)]), (2, &[response(1, 10, 7)])]);
        verdict(&all, &comparisons(&all)).unwrap();
        all.insert(3, Err(anyhow::anyhow!("it is away")));
        let error = verdict(&all, &comparisons(&all)).unwrap_err().to_string();
        assert!(error.contains("node 3 were not compared"), "{error}");
    }

    #[test]
    fn a_node_that_lacks_a_replica_fails_the_comparison() {
        let replica = |node| ReplicaStatus {
            replica: node,
            node,
            voter: true,
        };
        let group = |group| GroupStatus {
            group,
            replicas: vec![replica(1), replica(2)],
            ..Default::default()
        };
        let groups = [group(0), group(1)];
        let shard = [response(1, 10, 7)];
        check_complete(&responses(&[(1, &shard), (2, &shard), (3, &[])]), &groups).unwrap();
        let error = check_complete(&responses(&[(1, &shard), (2, &[])]), &groups).unwrap_err();
        assert!(
            error.to_string().contains("node 2 has no replica of shard 1"),
            "{error}"
        );
    }

    #[test]
    fn only_replicas_at_the_same_position_can_differ() {
        let mut all = responses(&[
            (
                1,
                &[
                    response(1, 10, 7),
                    response(2, 10, 7),
                    response(3, 10, 7),
                    response(4, 10, 7),
                ],
            ),
            (
                2,
                &[
                    response(1, 10, 7),
                    response(2, 11, 8),
                    response(3, 10, 8),
                    response(4, 11, 1),
                ],
            ),
            (
                3,
                &[
                    response(1, 10, 7),
                    response(2, 12, 9),
                    response(3, 11, 7),
                    response(4, 11, 2),
                ],
            ),
        ]);
        all.insert(4, Err(anyhow::anyhow!("it is away")));
        let comparisons = comparisons(&all);
        let expected = [
            (1, Comparison::Equal),
            (2, Comparison::Moving),
            (3, Comparison::Different),
            (4, Comparison::Different),
        ];
        assert_eq!(comparisons, BTreeMap::from(expected));
        let text = describe_checksums(&all, &comparisons);
        assert!(
            text.contains("0000000000000007") && text.contains("DIFFERENT"),
            "{text}"
        );
        assert!(text.contains("node 4 gave no checksums"), "{text}");
        assert_eq!(
            checksums_json(&all, &comparisons)["groups"][1]["verdict"],
            "moving"
        );
    }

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
        let text = describe(&status);
        for part in [
            "cluster c1",
            "unreachable",
            "meta",
            "node 1",
            "1 (2)",
            "node 2 (unreachable)",
            "1 of 2 nodes unreachable, 2 of 3 groups",
            "takes no writes",
            "on other nodes",
        ] {
            assert!(text.contains(part), "{part} is not in\n{text}");
        }
        assert_eq!(status_json(&status)["groups"][1]["leader"], Value::Null);
        assert_eq!(status_json(&status)["nodes"][1]["grpc"], "h:2");
    }
}
