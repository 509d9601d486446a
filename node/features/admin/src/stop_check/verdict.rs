//! Decides, from the placement and the nodes' reports, which groups would be at risk if some nodes were stopped.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_api::ReplicaReport;
use quorate_cluster::meta::{GroupInfo, META_GROUP, MoveStep, is_shard};
use quorate_cluster::{LinkState, LinkStatus};
use quorate_controllers::planner::future_voters;
use quorate_fault::mutant;
use quorate_proto::v1::GroupAtRisk;
use quorate_proto::v1::group_at_risk::Risk;

use crate::majority::is_majority;

/// What is known of a node that has responded.
#[derive(Debug, Clone, Default)]
pub(super) struct NodeFacts {
    pub replicas: Vec<ReplicaReport>,
    pub is_ready: bool,
    /// Whether the node is shutting down, or refuses writes because of its disk, its memory or its clock.
    pub is_unfit: bool,
    /// Whether the node's report leaves out groups. Releases up to 0.6.0 report only the meta group and the shards.
    pub omits_groups: bool,
}

/// The facts from which the risk to each group is derived.
#[derive(Debug, Clone, Default)]
pub(super) struct Facts {
    /// The nodes that would be stopped.
    pub stopping: BTreeSet<u64>,
    pub nodes: BTreeMap<u64, NodeFacts>,
    /// For each group, the index that was committed when the check began. A replica that has applied this index is up
    /// to date.
    pub committed: BTreeMap<u32, u64>,
    /// The damaged voters, as group and node.
    pub damaged: BTreeSet<(u32, u64)>,
    pub links: Vec<LinkStatus>,
    /// The longest round trip across which voters can elect a leader.
    pub max_round_trip: Duration,
}

/// Why a voter can't be relied on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
enum Flaw {
    #[error("doesn't respond")]
    Unreachable,
    #[error("is stopping or takes no writes")]
    Unfit,
    #[error("has a damaged replica")]
    Damaged,
    #[error("isn't ready")]
    NotReady,
    #[error("has no vote yet")]
    NoVote,
    #[error("follows no leader")]
    NoLeader,
    #[error("lags behind by {0} entries")]
    Behind(u64),
}

impl Facts {
    /// Sets [`Facts::committed`] from the reports in `nodes`.
    pub(super) fn note_committed(&mut self) {
        for replica in self.nodes.values().flat_map(|node| &node.replicas) {
            let index = self.committed.entry(replica.group).or_default();
            *index = replica.committed_index.max(*index);
        }
    }

    /// Returns the harm that stopping the nodes would do to a group, if any.
    pub(super) fn risk(&self, group: u32, info: &GroupInfo) -> Option<GroupAtRisk> {
        let voters: Vec<u64> = BTreeSet::from_iter(info.serving().map(|voter| voter.node))
            .into_iter()
            .collect();
        let (stopped, others): (Vec<u64>, Vec<u64>) =
            voters.iter().partition(|node| self.stopping.contains(node));
        let is_sound = |node: &u64| self.flaw(group, *node).is_none();
        let remaining: Vec<u64> = others.iter().copied().filter(is_sound).collect();
        let (risk, mut reasons) = match info.moving.as_ref().map(|moving| &moving.step) {
            // Stopping a voter is a risk while the voters change, because Raft may need a majority of the former
            // voters, of the new voters, or of both.
            Some(MoveStep::Switching { .. }) if !stopped.is_empty() => {
                (Risk::Move, vec!["its voters are changing".to_owned()])
            }
            _ if stopped.is_empty() || self.has_quorum(&remaining, voters.len()) => {
                self.risk_after_move(group, info)?
            }
            _ if remaining.is_empty() && stopped.iter().any(is_sound) => (Risk::LastCopy, Vec::new()),
            _ if is_majority(remaining.len(), voters.len()) => (
                Risk::Quorum,
                vec![
                    "the other voters can't connect to each other, or are too far apart to elect a leader"
                        .to_owned(),
                ],
            ),
            _ => (Risk::Quorum, Vec::new()),
        };
        let flawed = others
            .iter()
            .filter_map(|&node| Some((node, self.flaw(group, node)?)));
        reasons.extend(flawed.map(|(node, flaw)| format!("node {node} {flaw}")));
        Some(GroupAtRisk {
            group,
            risk: risk.into(),
            voters,
            remaining,
            reasons,
            ..GroupAtRisk::default()
        })
    }

    /// Returns the risk to a group once its move has finished. A move may make its new replicas voters at any moment,
    /// so the group needs a quorum with them too.
    fn risk_after_move(&self, group: u32, info: &GroupInfo) -> Option<(Risk, Vec<String>)> {
        let future = future_voters(info);
        let is_affected = future.iter().any(|node| self.stopping.contains(node));
        if info.moving.is_none() || !is_affected || mutant!("stop_check_ignores_moves") {
            return None;
        }
        // A joining replica only needs a responding node, because it is promoted only after it has caught up.
        let stays = |node: &u64| match info.on(*node) {
            Some(_) => self.flaw(group, *node).is_none(),
            None => self.nodes.contains_key(node),
        };
        let staying = future
            .iter()
            .copied()
            .filter(|node| !self.stopping.contains(node));
        let remaining: Vec<u64> = staying.filter(stays).collect();
        (!self.has_quorum(&remaining, future.len())).then(|| {
            (
                Risk::Move,
                vec![format!("its voters are moving to the nodes {future:?}")],
            )
        })
    }

    /// Whether one of the `remaining` nodes could lead a majority of a group with `voters` voters.
    fn has_quorum(&self, remaining: &[u64], voters: usize) -> bool {
        remaining.iter().any(|&leader| {
            let followers = remaining.iter().filter(|&&node| self.connects(leader, node));
            is_majority(followers.count(), voters)
        })
    }

    /// Whether `from` can reach `to` well enough for an election. It can't if the round trip is too long, or if the
    /// link is down and either has no relay or its relay is among the nodes to stop. An unknown link is assumed to
    /// work.
    fn connects(&self, from: u64, to: u64) -> bool {
        let Some(link) = self.links.iter().find(|link| (link.from, link.to) == (from, to)) else {
            return true;
        };
        let round_trip = match (link.state, link.relay) {
            (LinkState::Up | LinkState::Slow, _) => link.round_trip,
            (LinkState::Down, Some(relay)) if !self.stopping.contains(&relay) => link.relayed_round_trip,
            (LinkState::Down, _) => return false,
        };
        round_trip.unwrap_or_default() <= self.max_round_trip
    }

    fn flaw(&self, group: u32, node: u64) -> Option<Flaw> {
        let Some(facts) = self.nodes.get(&node) else {
            return Some(Flaw::Unreachable);
        };
        if facts.is_unfit {
            return Some(Flaw::Unfit);
        }
        if self.damaged.contains(&(group, node)) {
            return Some(Flaw::Damaged);
        }
        // While a replica is being repaired, its node also holds the replica that will replace it.
        let mut replicas = facts.replicas.iter().filter(|replica| replica.group == group);
        if facts.omits_groups && group != META_GROUP && !is_shard(group) && replicas.clone().next().is_none()
        {
            // The node doesn't report this group, so its readiness is used instead. A node becomes ready when all of
            // its voters have caught up.
            return (!facts.is_ready).then_some(Flaw::NotReady);
        }
        let Some(voter) = replicas.find(|replica| replica.state != "learner" && !replica.lacks_vote) else {
            return Some(Flaw::NoVote);
        };
        if !voter.has_quorum {
            return Some(Flaw::NoLeader);
        }
        let committed = self.committed.get(&group).copied().unwrap_or_default();
        let lag = committed.saturating_sub(voter.applied_index);
        (lag > 0 && !mutant!("stop_check_counts_lagging_voter")).then_some(Flaw::Behind(lag))
    }

    /// Whether some voter of the group at risk is reliable, except that it has yet to apply committed entries.
    pub(super) fn waits_for_entries(&self, risk: &GroupAtRisk) -> bool {
        let is_behind = |node: &u64| matches!(self.flaw(risk.group, *node), Some(Flaw::Behind(_)));
        risk.voters.iter().any(is_behind)
    }
}

#[cfg(test)]
mod tests {
    use quorate_cluster::meta::{Move, MoveReason, RULES_GROUP, ReplicaInfo};

    use super::*;

    const SHARD: u32 = 1;

    fn replicas(nodes: &[u64]) -> Vec<ReplicaInfo> {
        nodes
            .iter()
            .map(|&node| ReplicaInfo { replica: node, node })
            .collect()
    }

    fn group(voters: &[u64], step: Option<MoveStep>) -> GroupInfo {
        let moving = step.map(|step| Move {
            id: 1,
            reason: MoveReason::Drain,
            started_ms: 0,
            step,
        });
        GroupInfo {
            moving,
            ..GroupInfo::bootstrapped(replicas(voters), 1)
        }
    }

    /// Five nodes that are up to date.
    fn facts(stopping: &[u64]) -> Facts {
        let node = NodeFacts {
            replicas: vec![ReplicaReport {
                group: SHARD,
                state: "follower".into(),
                has_quorum: true,
                committed_index: 9,
                applied_index: 9,
                ..ReplicaReport::default()
            }],
            is_ready: true,
            ..NodeFacts::default()
        };
        let mut facts = Facts {
            stopping: stopping.iter().copied().collect(),
            nodes: (1..=5).map(|id| (id, node.clone())).collect(),
            ..Facts::default()
        };
        facts.note_committed();
        facts
    }

    fn node(facts: &mut Facts, id: u64) -> &mut NodeFacts {
        facts.nodes.get_mut(&id).unwrap()
    }

    fn risk(facts: &Facts, info: &GroupInfo) -> Option<Risk> {
        facts.risk(SHARD, info).map(|found| found.risk())
    }

    #[test]
    fn a_majority_of_the_voters_has_to_remain_and_learners_do_not_count() {
        for (voters, stopping, expected) in [
            (&[1, 2, 3][..], &[1][..], None),
            (&[1, 2, 3], &[1, 4, 5], None),
            (&[1, 2, 3], &[1, 2], Some(Risk::Quorum)),
            (&[1, 2, 3, 4], &[1, 2], Some(Risk::Quorum)),
            (&[1, 2, 3, 4, 5], &[1, 2], None),
            (&[1, 2], &[2], Some(Risk::Quorum)),
            (&[1], &[1], Some(Risk::LastCopy)),
            (&[1], &[5], None),
        ] {
            let mut info = group(voters, None);
            info.learners = replicas(&[5]);
            assert_eq!(risk(&facts(stopping), &info), expected, "{voters:?} {stopping:?}");
        }
    }

    #[test]
    fn a_voter_counts_only_if_it_is_sound_and_up_to_date() {
        type Harm = fn(&mut Facts, u64);
        let harms: [(&str, Harm); 8] = [
            ("doesn't respond", |facts, id| drop(facts.nodes.remove(&id))),
            ("is stopping", |facts, id| node(facts, id).is_unfit = true),
            ("damaged", |facts, id| facts.damaged.extend([(SHARD, id)])),
            ("no vote", |facts, id| node(facts, id).replicas.clear()),
            ("no vote", |facts, id| {
                node(facts, id).replicas[0].lacks_vote = true
            }),
            ("no vote", |facts, id| {
                node(facts, id).replicas[0].state = "learner".into()
            }),
            ("no leader", |facts, id| {
                node(facts, id).replicas[0].has_quorum = false
            }),
            ("by 2 entries", |facts, id| {
                node(facts, id).replicas[0].applied_index = 7
            }),
        ];
        let info = group(&[1, 2, 3], None);
        for (reason, harm) in harms {
            let mut facts = facts(&[1]);
            harm(&mut facts, 2);
            let found = facts.risk(SHARD, &info).expect(reason);
            assert_eq!((found.risk(), &found.remaining[..]), (Risk::Quorum, &[3][..]));
            assert!(found.reasons[0].contains(reason), "{found:?}");
            assert_eq!(facts.waits_for_entries(&found), reason.contains("entries"));
            facts.stopping = [2].into();
            assert_eq!(risk(&facts, &info), None, "{reason}");
            facts.stopping = [1].into();
            harm(&mut facts, 3);
            assert_eq!(risk(&facts, &info), Some(Risk::LastCopy), "{reason}");
        }
    }

    #[test]
    fn a_move_needs_a_quorum_before_and_after_it() {
        let moving = |voters: &[u64]| {
            let joining = replicas(&[4]);
            let replaced = vec![1];
            group(voters, Some(MoveStep::CatchingUp { joining, replaced }))
        };
        let leaving = replicas(&[1]);
        let switching = group(&[2, 3, 4], Some(MoveStep::Switching { leaving }));
        for (info, stopping, expected) in [
            (&moving(&[1, 2, 3]), &[2][..], None),
            (&moving(&[1, 2, 3]), &[4], None),
            (&moving(&[1, 2, 3]), &[2, 4], Some(Risk::Move)),
            (&moving(&[1, 2, 3]), &[1, 2], Some(Risk::Quorum)),
            (&moving(&[1]), &[4], Some(Risk::Move)),
            (&switching, &[1], Some(Risk::Move)),
            (&switching, &[5], None),
        ] {
            assert_eq!(risk(&facts(stopping), info), expected, "{info:?} {stopping:?}");
        }
    }

    #[test]
    fn the_relay_between_the_other_voters_is_needed() {
        let info = group(&[1, 2, 3], None);
        let mut facts = facts(&[1]);
        for (relay, expected) in [
            (Some(4), None),
            (Some(1), Some(Risk::Quorum)),
            (None, Some(Risk::Quorum)),
        ] {
            let link = |(from, to)| LinkStatus {
                from,
                to,
                state: LinkState::Down,
                round_trip: None,
                age: Duration::ZERO,
                relay,
                relayed_round_trip: None,
                refuses_connections: false,
            };
            facts.links = [(2, 3), (3, 2)].map(link).into();
            assert_eq!(risk(&facts, &info), expected, "{relay:?}");
        }
    }

    #[test]
    fn the_other_voters_have_to_be_near_enough_for_an_election() {
        let info = group(&[1, 2, 3], None);
        let mut facts = facts(&[1]);
        facts.max_round_trip = Duration::from_millis(200);
        for (round_trip_ms, expected) in [(200, None), (201, Some(Risk::Quorum))] {
            let link = |(from, to)| LinkStatus {
                from,
                to,
                state: LinkState::Slow,
                round_trip: Some(Duration::from_millis(round_trip_ms)),
                age: Duration::ZERO,
                relay: None,
                relayed_round_trip: None,
                refuses_connections: false,
            };
            facts.links = [(2, 3), (3, 2), (1, 3), (3, 1)].map(link).into();
            assert_eq!(risk(&facts, &info), expected, "{round_trip_ms}");
        }
        facts.stopping = [3].into();
        assert_eq!(risk(&facts, &info), None);
    }

    #[test]
    fn a_relayed_link_has_to_be_short_enough_too() {
        let info = group(&[1, 2, 3], None);
        let mut facts = facts(&[1]);
        facts.max_round_trip = Duration::from_millis(200);
        for (round_trip_ms, expected) in [(200, None), (201, Some(Risk::Quorum))] {
            let link = |(from, to)| LinkStatus {
                from,
                to,
                state: LinkState::Down,
                round_trip: None,
                age: Duration::ZERO,
                relay: Some(4),
                relayed_round_trip: Some(Duration::from_millis(round_trip_ms)),
                refuses_connections: false,
            };
            facts.links = [(2, 3), (3, 2)].map(link).into();
            assert_eq!(risk(&facts, &info), expected, "{round_trip_ms}");
        }
    }

    #[test]
    fn readiness_stands_in_for_the_groups_that_an_older_node_does_not_report() {
        let info = group(&[1, 2, 3], None);
        let mut facts = facts(&[1]);
        assert!(facts.risk(RULES_GROUP, &info).is_some());
        facts.nodes.values_mut().for_each(|node| node.omits_groups = true);
        assert!(facts.risk(RULES_GROUP, &info).is_none());
        node(&mut facts, 2).is_ready = false;
        assert!(facts.risk(RULES_GROUP, &info).is_some());
    }
}
