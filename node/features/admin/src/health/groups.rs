//! Which groups have a leader with a quorum.

use std::collections::{BTreeMap, BTreeSet};

use quorate_cluster::meta::{META_GROUP, RULES_GROUP, is_record_group, is_shard};
use quorate_proto::v1::Problem;
use quorate_proto::v1::problem::{Kind, Severity};
use quorate_sorting::Order as _;

use super::facts::Facts;
use super::problem::{self, counted, inflected, listed, sentence};
use crate::majority::is_majority;

/// Returns the leader of each working group. The report of any replica counts, because this node may be cut off from
/// the leader.
pub(super) fn leaders(facts: &Facts<'_>, up: &BTreeSet<u64>) -> BTreeMap<u32, u64> {
    let reports = facts.overview.reports.values().flatten();
    let mut working: Vec<_> = reports.flat_map(|report| &report.replicas).collect();
    working.retain(|replica| replica.has_quorum);
    // Sort by term, so that the replica with the highest term is collected last and replaces the others in the map.
    working.order_by_key(|replica| replica.term);
    let named = working
        .iter()
        .filter_map(|replica| Some((replica.group, replica.leader_node?)));
    named.filter(|(_, leader)| up.contains(leader)).collect()
}

pub(super) fn has_majority(voters: &[u64], up: &BTreeSet<u64>) -> bool {
    let running = voters.iter().filter(|node| up.contains(node));
    is_majority(running.count(), voters.len())
}

/// Returns the groups that have no leader, and therefore accept no writes.
pub(super) fn leaderless(facts: &Facts<'_>, up: &BTreeSet<u64>, leaders: &BTreeMap<u32, u64>) -> Vec<u32> {
    let reported: BTreeSet<(u32, u64)> = up
        .iter()
        .filter_map(|&node| Some((node, facts.report(node)?)))
        .flat_map(|(node, report)| report.replicas.iter().map(move |replica| (replica.group, node)))
        .collect();
    let is_leaderless = |group: u32, voters: &[u64]| {
        // Older versions don't report all groups, and a broken link can keep a report from arriving. A group without a
        // report counts as leaderless only if it lacks a majority.
        let is_reported = voters.iter().any(|&node| reported.contains(&(group, node)));
        !leaders.contains_key(&group) && (is_reported || !has_majority(voters, up))
    };
    let groups = facts
        .voters
        .iter()
        .filter(|(group, voters)| is_leaderless(**group, voters));
    groups.map(|(&group, _)| group).collect()
}

/// Returns a single problem that covers all groups without a leader.
pub(super) fn problem(facts: &Facts<'_>, leaderless: &[u32]) -> Option<Problem> {
    if leaderless.is_empty() {
        return None;
    }
    let shards: Vec<u32> = leaderless
        .iter()
        .copied()
        .filter(|&group| is_shard(group))
        .collect();
    let mut of_records: BTreeMap<&str, usize> = BTreeMap::new();
    for group in leaderless.iter().filter(|group| is_record_group(**group)) {
        *of_records.entry(facts.kind_of(*group)).or_default() += 1;
    }
    let of_records = of_records.into_iter().map(|(kind, count)| counted(count, kind));
    let names = [
        (!shards.is_empty()).then(|| {
            format!(
                "{} {}",
                inflected(shards.len(), "shard", "shards"),
                listed(&shards)
            )
        }),
        leaderless
            .contains(&META_GROUP)
            .then(|| "the meta group".to_owned()),
        leaderless
            .contains(&RULES_GROUP)
            .then(|| "the rules group".to_owned()),
    ];
    let names = listed(names.into_iter().flatten().chain(of_records));
    let verb = inflected(leaderless.len(), "has", "have");
    Some(problem::new(
        Kind::NoLeader,
        Severity::Critical,
        sentence(&format!("{names} {verb} no leader")),
        "A group takes no writes until a majority of its replicas can connect to each other. Start any node that is \
         down, and check the network.",
    ))
}
