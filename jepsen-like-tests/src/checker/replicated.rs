//! Checks that a cluster at rest is fully replicated. Every group must have all its voters, on distinct members that
//! are active and running, and no replica may be joining or leaving. Ids must be unique, the replicas of a shard must
//! be equal, and removed nodes must be refused.

use std::collections::{BTreeMap, BTreeSet};

use quorate_client::member::State;
use quorate_client::{GroupChecksum, GroupPlacement, MembershipStatus, StatusResponse};

use super::Violation;

/// The id of the meta group.
pub const META_GROUP: u32 = 0;
/// The id of the rules group. The ids of shards lie between `META_GROUP` and this one.
pub const RULES_GROUP: u32 = 0x1_0000;
const MAX_META_VOTERS: usize = 5;

/// What was done to a cluster, and what its nodes say now.
#[derive(Debug, Clone, Default)]
pub struct Survey {
    /// The number of shards.
    pub shards: u32,
    /// The voters that each shard and the rules group should have.
    pub replication_factor: usize,
    /// The id of every node that is an initial member or has joined, removed ones included.
    pub ids: Vec<u64>,
    /// The removed nodes, each of which was started again.
    pub comebacks: Vec<Comeback>,
    /// A report from each running node.
    pub reports: Vec<NodeReport>,
}

/// An attempt of a removed node to take part again.
#[derive(Debug, Clone)]
pub struct Comeback {
    /// The id of the removed node.
    pub node: u64,
    /// `None` if the node was refused as it should be, and otherwise what happened instead.
    pub failure: Option<String>,
}

/// What one node says.
#[derive(Debug, Clone, Default)]
pub struct NodeReport {
    /// The node's view of the placement.
    pub membership: MembershipStatus,
    /// The Raft state of the node's replicas.
    pub status: StatusResponse,
    /// The checksums of the node's shards.
    pub checksums: Vec<GroupChecksum>,
}

/// Checks a cluster to which nothing is written, and in which nothing moves any more.
pub fn check_replicated(survey: &Survey) -> Vec<Violation> {
    let mut problems = Vec::new();
    let Some(first) = survey.reports.first() else {
        return vec![Violation::NotReplicated("no node runs".into())];
    };
    if has_duplicates(&survey.ids) {
        problems.push(format!("an id was given twice: {:?}", survey.ids));
    }
    for Comeback { node, failure } in &survey.comebacks {
        problems.extend(
            failure
                .iter()
                .map(|how| format!("the removed node {node} wasn't refused: {how}")),
        );
    }
    for report in &survey.reports {
        let mut own = check_members(survey, &report.membership);
        own.extend(check_groups(survey, &report.membership));
        own.extend(check_raft(&report.status));
        if report.status.cluster_id != first.status.cluster_id {
            own.push(format!("it belongs to cluster {}", report.status.cluster_id));
        }
        if voters(&report.membership) != voters(&first.membership) {
            own.push(format!("node {} has another placement", first.status.node));
        }
        let node = report.status.node;
        problems.extend(own.iter().map(|problem| format!("at node {node}: {problem}")));
    }
    problems.extend(check_content(survey, &first.membership));
    problems.into_iter().map(Violation::NotReplicated).collect()
}

fn has_duplicates(ids: &[u64]) -> bool {
    BTreeSet::from_iter(ids).len() != ids.len()
}

fn sorted(ids: impl IntoIterator<Item = u64>) -> Vec<u64> {
    let mut ids = Vec::from_iter(ids);
    ids.sort_unstable();
    ids
}

fn voters(membership: &MembershipStatus) -> BTreeMap<u32, Vec<u64>> {
    let of = |group: &GroupPlacement| (group.group, sorted(group.voters.iter().copied()));
    membership.groups.iter().map(of).collect()
}

fn check_members(survey: &Survey, membership: &MembershipStatus) -> Vec<String> {
    let mut problems = Vec::new();
    let members = sorted(membership.members.iter().map(|member| member.id));
    let running = sorted(survey.reports.iter().map(|report| report.status.node));
    if members != running || has_duplicates(&members) {
        problems.push(format!("the members are {members:?}, and {running:?} run"));
    }
    let removed = BTreeSet::from_iter(membership.removed.iter().copied());
    let expected = BTreeSet::from_iter(survey.comebacks.iter().map(|comeback| comeback.node));
    if removed != expected {
        problems.push(format!("it lists {removed:?} as removed instead of {expected:?}"));
    }
    problems
}

fn check_groups(survey: &Survey, membership: &MembershipStatus) -> Vec<String> {
    let members = membership.members.iter();
    let live = members.filter(|member| member.up && member.state() == State::Active);
    let live: BTreeSet<u64> = live.map(|member| member.id).collect();
    let mut problems = Vec::new();
    for id in (META_GROUP..=survey.shards).chain([RULES_GROUP]) {
        let Some(group) = membership.groups.iter().find(|group| group.group == id) else {
            problems.push(format!("group {id} is missing"));
            continue;
        };
        let wanted = match id {
            // The meta group has the largest odd number of voters that the live nodes and the limit allow.
            META_GROUP => live.len().min(MAX_META_VOTERS).saturating_sub(1) | 1,
            _ => survey.replication_factor,
        };
        let voters = &group.voters;
        if voters.len() != wanted || has_duplicates(voters) || !voters.iter().all(|node| live.contains(node))
        {
            problems.push(format!(
                "group {id} has the voters {voters:?} instead of {wanted} of {live:?}"
            ));
        }
        if !group.joining.is_empty() || !group.leaving.is_empty() {
            problems.push(format!("a replica is joining or leaving: {group:?}"));
        }
        let is_led = group.leader_node.is_some_and(|leader| voters.contains(&leader));
        if voters.contains(&membership.node) && !is_led {
            problems.push(format!("no voter leads: {group:?}"));
        }
    }
    problems
}

/// Checks that each voter of the placement is also a voter in Raft. The placement only states the desired membership.
fn check_raft(status: &StatusResponse) -> Vec<String> {
    let mut problems = Vec::new();
    for group in &status.groups {
        let is_here = group.replicas.iter().any(|replica| replica.node == status.node);
        if is_here && !group.replicas.iter().all(|replica| replica.voter) {
            problems.push(format!(
                "a voter of group {} has no vote: {:?}",
                group.group, group.replicas
            ));
        }
    }
    let replicas = status.groups.iter().flat_map(|group| &group.replicas);
    let ids = sorted(replicas.map(|replica| replica.replica));
    if has_duplicates(&ids) {
        problems.push(format!("two replicas have the same id: {ids:?}"));
    }
    problems
}

fn check_content(survey: &Survey, membership: &MembershipStatus) -> Vec<String> {
    let mut problems = Vec::new();
    for (shard, voters) in voters(membership).range(META_GROUP + 1..RULES_GROUP) {
        let mut sums = Vec::new();
        for report in &survey.reports {
            let own = report.checksums.iter().filter(|sum| sum.group == *shard);
            sums.extend(own.map(|sum| (report.status.node, sum)));
        }
        let holders = sorted(sums.iter().map(|(node, _)| *node));
        if holders != *voters {
            problems.push(format!(
                "shard {shard} is stored on {holders:?}, and its voters are {voters:?}"
            ));
        }
        if sums
            .iter()
            .zip(sums.iter().skip(1))
            .any(|(left, right)| left.1 != right.1)
        {
            problems.push(format!("the replicas of shard {shard} differ: {sums:?}"));
        }
    }
    problems
}

#[cfg(test)]
mod tests {
    use quorate_client::{GroupStatus, Member, ReplicaStatus};

    use super::*;

    const VOTERS: [u64; 3] = [1, 3, 4];

    /// Returns the survey of a healthy cluster with one shard. Node 2 was removed, and node 5 holds nothing.
    fn at_rest() -> Survey {
        let member = |id| Member {
            id,
            up: true,
            state: State::Active.into(),
            ..Member::default()
        };
        let placement = |group| GroupPlacement {
            group,
            leader_node: Some(1),
            voters: VOTERS.to_vec(),
            ..GroupPlacement::default()
        };
        let raft = |group: u32| {
            let replica = |node| ReplicaStatus {
                replica: u64::from(group) * 10 + node,
                node,
                voter: true,
            };
            GroupStatus {
                group,
                replicas: VOTERS.map(replica).to_vec(),
                ..GroupStatus::default()
            }
        };
        let sum = GroupChecksum {
            group: 1,
            applied_index: 9,
            checksum: 7,
            series: 2,
            samples: 4,
        };
        let report = |node| NodeReport {
            membership: MembershipStatus {
                node,
                members: [1, 3, 4, 5].map(member).to_vec(),
                removed: vec![2],
                groups: [META_GROUP, 1, RULES_GROUP].map(placement).to_vec(),
                ..MembershipStatus::default()
            },
            status: StatusResponse {
                node,
                groups: [META_GROUP, 1].map(raft).to_vec(),
                ..StatusResponse::default()
            },
            checksums: VOTERS.contains(&node).then_some(sum).into_iter().collect(),
        };
        Survey {
            shards: 1,
            replication_factor: 3,
            ids: vec![1, 2, 3, 4, 5],
            comebacks: vec![Comeback {
                node: 2,
                failure: None,
            }],
            reports: [1, 3, 4, 5].map(report).to_vec(),
        }
    }

    fn view(survey: &mut Survey) -> &mut MembershipStatus {
        &mut survey.reports[1].membership
    }

    #[test]
    fn accepts_a_cluster_at_rest() {
        assert_eq!(check_replicated(&at_rest()), []);
    }

    #[test]
    fn rejects_each_defect() {
        type Defect = fn(&mut Survey);
        let defects: [(&str, Defect); 22] = [
            ("no node runs", |s| s.reports.clear()),
            ("given twice", |s| s.ids.push(2)),
            ("wasn't refused", |s| {
                s.comebacks[0].failure = Some("it runs".into())
            }),
            ("as removed", |s| view(s).removed.clear()),
            ("the members are", |s| _ = s.reports.pop()),
            ("belongs to cluster", |s| {
                s.reports[1].status.cluster_id = "other".into()
            }),
            ("another placement", |s| view(s).groups[1].voters[2] = 5),
            ("is missing", |s| _ = view(s).groups.pop()),
            ("voters [1, 3] ", |s| _ = view(s).groups[1].voters.pop()),
            ("voters [1, 3, 3] ", |s| view(s).groups[2].voters[2] = 3),
            ("voters [1, 3, 2] ", |s| view(s).groups[1].voters[2] = 2),
            ("voters [1, 3, 4, 5] ", |s| view(s).groups[0].voters.push(5)),
            ("of {3, 4, 5}", |s| view(s).members[0].up = false),
            ("of {1, 3, 5}", |s| view(s).members[2].set_state(State::Drained)),
            ("joining or leaving", |s| view(s).groups[1].joining.push(5)),
            ("joining or leaving", |s| view(s).groups[1].leaving.push(5)),
            ("no voter leads", |s| view(s).groups[1].leader_node = None),
            ("has no vote", |s| {
                s.reports[1].status.groups[1].replicas[0].voter = false
            }),
            ("the same id", |s| {
                s.reports[1].status.groups[1].replicas[0].replica = 1
            }),
            ("stored on [1, 4]", |s| s.reports[1].checksums.clear()),
            ("stored on [1, 3, 4, 5]", |s| {
                s.reports[3].checksums = s.reports[0].checksums.clone()
            }),
            ("differ", |s| s.reports[2].checksums[0].checksum = 8),
        ];
        for (expected, defect) in defects {
            let mut survey = at_rest();
            defect(&mut survey);
            let found = format!("{:?}", check_replicated(&survey));
            assert!(found.contains(expected), "{expected}: {found}");
        }
    }
}
