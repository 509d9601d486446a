//! Checks whether nodes can be stopped now, from the committed placement and a fresh report of every node.

mod verdict;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_api::{ApiError, NodeReport, Shortage};
use quorate_cluster::meta::Cluster;
use quorate_cluster::{MetaReplica, Peers, level};
use quorate_fault::mutant;
use quorate_proto::ErrorCode;
use quorate_proto::v1::{CheckStopResponse, GroupAtRisk};
use tokio::time::Instant;

use crate::Reports;
use crate::membership::READ_TIMEOUT;
use verdict::{Facts, NodeFacts};

/// The time within which a voter must apply what was committed when the check began, to count as up to date. The
/// followers of a quiescent group may need 1.5 s.
const MAX_LAG: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) async fn check(
    reports: &Reports,
    meta: &MetaReplica,
    stopping: BTreeSet<u64>,
) -> Result<CheckStopResponse, ApiError> {
    if stopping.is_empty() {
        return Err(ApiError::new(ErrorCode::BadData, "the request names no node"));
    }
    let peers = &reports.peers;
    let deadline = Instant::now() + MAX_LAG;
    let mut facts = Facts {
        stopping,
        nodes: gather(reports).await,
        max_round_trip: meta.group.max_round_trip(),
        ..Facts::default()
    };
    facts.note_committed();
    loop {
        let unknown = staleness(meta, peers.own()).await;
        let forming = || ApiError::new(ErrorCode::Starting, "the cluster is still forming; retry");
        let cluster = meta.machine.state().cluster.ok_or_else(forming)?;
        let stranger = facts
            .stopping
            .iter()
            .find(|node| !cluster.nodes.contains_key(node));
        if let Some(node) = stranger.filter(|_| unknown.is_none()) {
            let what = format!("node {node} is not a member; `quorate cluster status` lists the members");
            return Err(ApiError::new(ErrorCode::BadData, what));
        }
        facts.links = peers.links();
        facts.damaged = damaged(&cluster);
        let risks = cluster.groups.iter().filter_map(|(&group, info)| {
            Some(GroupAtRisk {
                name: reports.replicas.describe(group),
                ..facts.risk(group, info)?
            })
        });
        let groups: Vec<GroupAtRisk> = risks.collect();
        let may_improve = unknown.is_none() && groups.iter().any(|risk| facts.waits_for_entries(risk));
        if !may_improve || Instant::now() >= deadline {
            return Ok(CheckStopResponse {
                node: peers.own(),
                safe: groups.is_empty() && (unknown.is_none() || mutant!("stop_check_trusts_stale_view")),
                unknown,
                groups,
            });
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        facts.nodes = gather(reports).await;
    }
}

/// Waits until this node has applied what the meta group has committed. If that fails, returns a message that says why
/// this node's placement may be outdated.
async fn staleness(meta: &MetaReplica, own: u64) -> Option<String> {
    let why = meta.catch_up(READ_TIMEOUT).await.err()?.message;
    Some(format!(
        "node {own} can't confirm that its placement is current: {why}"
    ))
}

async fn gather(reports: &Reports) -> BTreeMap<u64, NodeFacts> {
    let peers = &reports.peers;
    let gathered = reports.gather().await;
    // A node without room counts as unfit only while the cluster still accepts writes. Once writes are refused, the
    // remedy is a restart with more memory, and this check must not prevent that restart.
    let mut responses = gathered.values().filter_map(|report| report.as_ref().ok());
    let takes_writes = !responses.any(NodeReport::says_writes_are_refused);
    let nodes = gathered.into_iter().filter_map(|(node, report)| {
        let report = report.ok()?;
        let has_no_room = report.shortage >= Some(Shortage::Memory);
        let facts = NodeFacts {
            is_ready: report.waits_for.is_empty(),
            replicas: report.replicas,
            is_unfit: !peers.may_lead(node) || (has_no_room && takes_writes),
            omits_groups: is_older(peers, node),
        };
        Some((node, facts))
    });
    nodes.collect()
}

fn is_older(peers: &Peers, node: u64) -> bool {
    peers
        .release(node)
        .is_some_and(|release| release.highest_level <= level::MEMBERS)
}

fn damaged(cluster: &Cluster) -> BTreeSet<(u32, u64)> {
    let voters = cluster
        .groups
        .iter()
        .flat_map(|(&group, info)| info.replicas.iter().map(move |voter| (group, voter)));
    voters
        .filter(|(group, voter)| cluster.members.scrubs.is_damaged(*group, voter.replica))
        .map(|(group, voter)| (group, voter.node))
        .collect()
}
