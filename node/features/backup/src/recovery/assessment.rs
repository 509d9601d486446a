//! Decides how a cluster continues without its lost nodes, and without the replicas that can't be opened. This module
//! does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use quorate_backup_store::{BackupId, Manifest};
use quorate_cluster::meta::{
    Command, META_GROUP, Recovery, ReplicaInfo, Revival, StoredChange, encode_command,
};
use quorate_cluster::{MemberList, instance_name, is_recovered_from, level};
use quorate_fault::mutant;
use quorate_proto::v1::RecoveredGroup;
use quorate_raft_log::{GroupId, LogKey, ReplicaId};
use quorate_ring::{NodeSpec, place};
use quorate_sorting::Order as _;

use super::plan::Plan;
use super::survey::{Placement, ReplicaSurvey, Survey};
use crate::documents::{Document as _, Seeds};
use crate::restore::{HOLD_MS, source_of};

/// The number of replica ids that a recovery skips. The lost nodes may have assigned ids that the survivors don't know
/// of, but far fewer than this.
const SKIPPED_REPLICA_IDS: ReplicaId = 1_000_000;

/// Why there is no plan.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum PlanError {
    #[error("the nodes belong to different clusters, or to different instances of one; check the endpoints")]
    Instances,
    #[error("no survivor has the cluster's state; restore a backup instead")]
    NoState,
    #[error(
        "the cluster has not finished an upgrade, so it can't be recovered; export its samples with --read local"
    )]
    Unfinalized,
    #[error("node {0} is not a member; `quorate cluster status` lists the members")]
    Unknown(u64),
    #[error(
        "node {0} still answers, or did a few seconds ago. If it was just stopped, run the command again; otherwise stop it \
         for good, or take it off the list of lost nodes"
    )]
    Alive(u64),
    #[error("node {0} has not answered; start it, or add it to the list of lost nodes")]
    Unreachable(u64),
    #[error(
        "every group still has a majority, so nothing has to be recovered; `quorate cluster remove NODES` removes lost nodes"
    )]
    Needless,
    #[error("the plan can't be made: {0}")]
    Internal(String),
}

/// Returns a plan that only some survivors have applied, together with the nodes that haven't applied it.
pub(super) fn unfinished(surveys: &[Survey]) -> Option<(Plan, Vec<u64>)> {
    surveys
        .iter()
        .filter_map(|survey| survey.applied.as_ref())
        .find_map(|plan| {
            let behind = surveys
                .iter()
                .filter(|survey| survey.origin == plan.former_origin && survey.origin != plan.origin);
            let nodes: Vec<u64> = behind.map(|survey| survey.node).collect();
            (!nodes.is_empty()).then(|| (plan.clone(), nodes))
        })
}

/// Returns the applied plan that has removed all of `lost`, if there is one. Returns `None` if `lost` is empty, because
/// nothing then ties a plan to this request.
pub(super) fn finished<'a>(lost: &BTreeSet<u64>, surveys: &'a [Survey]) -> Option<&'a Plan> {
    let mut plans = surveys.iter().filter_map(|survey| survey.applied.as_ref());
    plans.find(|plan| !lost.is_empty() && lost.is_subset(&plan.roster.removed))
}

/// A surviving replica.
#[derive(Clone, Copy)]
struct Held<'a> {
    node: u64,
    survey: &'a ReplicaSurvey,
}

/// The parts of the cluster's state that have survived.
pub(super) struct Assessment<'a> {
    surveys: &'a [Survey],
    placement: &'a Placement,
    /// The survivor with the newest replica of the meta group.
    meta: Held<'a>,
    /// The groups without a majority, with their newest replica if one has survived.
    stuck: BTreeMap<GroupId, Option<Held<'a>>>,
}

/// Returns the replica with the newest log, and whether the survivors are a majority of the voters in that log. Returns
/// `None` if no survivor has a log, or if the survivors lack a majority and the newest log has never received an entry.
fn newest(surveys: &[Survey], group: GroupId) -> Option<(Held<'_>, bool)> {
    let held = surveys.iter().flat_map(|of| {
        of.replicas.iter().map(|survey| Held {
            node: of.node,
            survey,
        })
    });
    let held: Vec<Held> = held.filter(|held| held.survey.group == group).collect();
    // Raft compares logs in the same way in an election, so this log has every entry that any survivor knows to be
    // committed.
    let best = *held
        .iter()
        .filter(|held| held.survey.last.is_some())
        .max_by_key(|held| (held.survey.last, !held.survey.is_damaged))?;
    let survives = |voter: &&ReplicaId| held.iter().any(|held| held.survey.replica == **voter);
    let is_majority = |voters: &Vec<ReplicaId>| voters.iter().filter(survives).count() * 2 > voters.len();
    let has_majority = best.survey.voters.iter().all(is_majority);
    // The entry at index 0 doesn't count as received, because an initial voter writes it by itself.
    let has_received = best.survey.last.is_some_and(|last| last.index > 0);
    (has_majority || has_received).then_some((best, has_majority))
}

impl<'a> Assessment<'a> {
    pub(super) fn new(lost: &BTreeSet<u64>, surveys: &'a [Survey]) -> Result<Assessment<'a>, PlanError> {
        if surveys
            .windows(2)
            .any(|two| (&two[0].cluster_id, &two[0].origin) != (&two[1].cluster_id, &two[1].origin))
        {
            return Err(PlanError::Instances);
        }
        let placements = surveys.iter().filter_map(|survey| survey.placement.as_ref());
        let placement = placements
            .max_by_key(|placement| placement.index)
            .ok_or(PlanError::NoState)?;
        if placement.level < level::BACKUPS {
            return Err(PlanError::Unfinalized);
        }
        let surveyed = |node: &u64| surveys.iter().any(|survey| survey.node == *node);
        let named = lost.iter().filter(|node| !placement.removed.contains(node));
        let mut named = named.chain(surveys.iter().map(|survey| &survey.node));
        if let Some(&node) = named.find(|node| !placement.nodes.contains_key(node)) {
            return Err(PlanError::Unknown(node));
        }
        let responses =
            |node: &&u64| surveyed(node) || surveys.iter().any(|survey| survey.reachable.contains(node));
        if let Some(&node) = lost.iter().find(responses) {
            return Err(PlanError::Alive(node));
        }
        if let Some(&node) = placement
            .nodes
            .keys()
            .find(|node| !lost.contains(node) && !surveyed(node))
        {
            return Err(PlanError::Unreachable(node));
        }
        let stuck = placement
            .groups
            .iter()
            .filter_map(|&group| match newest(surveys, group) {
                Some((_, true)) => None,
                best => Some((group, best.map(|(best, _)| best))),
            });
        let assessment = Assessment {
            meta: newest(surveys, META_GROUP).ok_or(PlanError::NoState)?.0,
            stuck: stuck.collect(),
            surveys,
            placement,
        };
        if assessment.stuck.is_empty() {
            return Err(PlanError::Needless);
        }
        Ok(assessment)
    }

    /// Returns the groups that have no surviving replica.
    pub(super) fn lost_groups(&self) -> Vec<GroupId> {
        let lost = self.stuck.iter().filter(|(_, best)| best.is_none());
        lost.map(|(group, _)| *group).collect()
    }

    fn instance(&self) -> (&str, &str) {
        self.surveys
            .first()
            .map_or(("", ""), |survey| (&survey.cluster_id, &survey.origin))
    }

    /// Whether a backup was made by this cluster, now or before one of its recoveries.
    pub(super) fn is_own(&self, backup: &Manifest) -> bool {
        let own = instance_name(self.instance().0, self.instance().1);
        backup.cluster == own || is_recovered_from(&own, &backup.cluster)
    }

    /// The backup of another cluster that this one was restored from.
    pub(super) fn restored(&self) -> Option<BackupId> {
        self.placement.restored
    }

    /// Describes what happens to each group without a majority. The names of the groups are left empty.
    pub(super) fn describe(&self, backup: Option<&Manifest>) -> Vec<RecoveredGroup> {
        let describe = |(&group, best): (&GroupId, &Option<Held>)| {
            let backup = backup.filter(|backup| best.is_none() && source_of(backup, group).is_some());
            RecoveredGroup {
                group,
                name: String::new(),
                node: best.map(|best| best.node),
                backup: backup.map(|backup| backup.id.to_string()).unwrap_or_default(),
                complete_until_ms: best
                    .and_then(|best| best.survey.time_ms)
                    .or(backup.map(|backup| backup.id.0)),
            }
        };
        self.stuck.iter().map(describe).collect()
    }

    /// Returns the groups without a majority whose newest surviving replica lacks entries that `backup` has.
    pub(super) fn behind(&self, backup: &Manifest) -> Vec<GroupId> {
        self.survivors_that(|survey| {
            backup.group(survey.group).map(|entry| entry.log_index) > survey.last.map(|last| last.index)
        })
    }

    /// Returns the groups without a majority whose newest surviving replica is damaged.
    pub(super) fn damaged(&self) -> Vec<GroupId> {
        self.survivors_that(|survey| survey.is_damaged)
    }

    fn survivors_that(&self, matches: impl Fn(&ReplicaSurvey) -> bool) -> Vec<GroupId> {
        let chosen = self.stuck.values().flatten().map(|held| held.survey);
        chosen
            .filter(|survey| matches(survey))
            .map(|survey| survey.group)
            .collect()
    }

    /// Makes the plan. `nonce` determines the new origin. Groups without a survivor are restored from `backup`.
    pub(super) fn plan(
        &self,
        has_store: bool,
        backup: Option<&Manifest>,
        record: StoredChange,
        nonce: u64,
    ) -> Result<Plan, PlanError> {
        let (cluster_id, former_origin) = self.instance();
        let origin = if mutant!("origin_kept") {
            former_origin.to_owned()
        } else {
            format!("{former_origin}.{nonce:016x}")
        };
        let survivors: BTreeSet<u64> = self.surveys.iter().map(|survey| survey.node).collect();
        let (groups, next_replica) = self.revivals(&survivors)?;
        let source = |group| {
            backup
                .filter(|backup| source_of(backup, group).is_some())
                .map(|backup| backup.id)
        };
        let seeds = Seeds {
            instance: instance_name(cluster_id, &origin),
            is_in_own_store: has_store,
            held_until_ms: record.time_ms + HOLD_MS,
            groups: self
                .lost_groups()
                .into_iter()
                .map(|group| (group, source(group)))
                .collect(),
        };
        let roster = self.roster(&survivors, groups.get(&META_GROUP));
        let mut nodes: Vec<u64> = survivors.iter().copied().collect();
        nodes.order_by_key(|node| *node != self.meta.node);
        let recovery = Recovery {
            survivors,
            groups,
            next_replica,
            seeds: Seeds::change(Some(&seeds)),
        };
        let command = Command::Recorded(record, Box::new(Command::Recover(Box::new(recovery))));
        let forced = self.stuck.values().flatten().map(|Held { node, survey }| {
            let group = survey.group;
            let replica = survey.replica;
            (*node, LogKey { group, replica })
        });
        Ok(Plan {
            cluster_id: cluster_id.into(),
            former_origin: former_origin.into(),
            origin,
            nodes,
            forced: forced.collect(),
            command: encode_command(&command).map_err(PlanError::Internal)?.into(),
            roster,
        })
    }

    /// Returns the new placement of the groups without a majority, and the next unused replica id. Each group keeps
    /// only its chosen replica, because the logs of its other surviving replicas may contradict the chosen log.
    fn revivals(
        &self,
        survivors: &BTreeSet<u64>,
    ) -> Result<(BTreeMap<GroupId, Revival>, ReplicaId), PlanError> {
        let mut next_replica = self.placement.next_replica + SKIPPED_REPLICA_IDS;
        let mut allot = |&node: &u64| {
            next_replica += 1;
            let replica = next_replica - 1;
            ReplicaInfo { replica, node }
        };
        let nodes = self
            .placement
            .nodes
            .values()
            .filter(|node| survivors.contains(&node.id));
        let specs = nodes.map(|node| NodeSpec {
            id: node.id,
            weight: node.weight,
            zone: node.zone.clone(),
        });
        let lost = self.lost_groups();
        let specs = specs.collect::<Vec<_>>();
        let copies = specs.len().min(self.placement.replication_factor as usize);
        let placed = (!lost.is_empty())
            .then(|| place(&lost, &specs, copies))
            .transpose();
        let placed = placed.map_err(|error| PlanError::Internal(error.to_string()))?;
        let mut groups = BTreeMap::new();
        for (group, nodes) in placed.iter().flat_map(|placed| &placed.assignments) {
            groups.insert(
                *group,
                Revival::Bootstrapped(nodes.iter().map(&mut allot).collect()),
            );
        }
        for &Held { node, survey } in self.stuck.values().flatten() {
            // Every node needs a replica of the meta group, so the other survivors get learners of it here. The planner
            // adds the replicas of other groups later.
            let others = survivors
                .iter()
                .filter(|other| **other != node && survey.group == META_GROUP);
            let learners = others.map(&mut allot).collect();
            let replica = survey.replica;
            let voter = ReplicaInfo { replica, node };
            groups.insert(survey.group, Revival::Forced { voter, learners });
        }
        Ok((groups, next_replica))
    }

    /// Returns the members after the recovery. With this list, a node refuses the lost nodes even before it has the new
    /// meta state.
    fn roster(&self, survivors: &BTreeSet<u64>, meta: Option<&Revival>) -> MemberList {
        let (meta_replicas, voters): (BTreeMap<u64, ReplicaId>, _) = match meta {
            Some(Revival::Forced { voter, learners }) => {
                let all = learners
                    .iter()
                    .chain([voter])
                    .map(|held| (held.node, held.replica));
                (all.collect(), BTreeSet::from([voter.node]))
            }
            _ => {
                let held = self
                    .surveys
                    .iter()
                    .flat_map(|of| of.replicas.iter().map(|held| (of.node, held)));
                let held = held
                    .filter(|(_, held)| held.group == META_GROUP)
                    .map(|(node, held)| (node, held.replica));
                let votes = |(_, replica): &(u64, ReplicaId)| {
                    self.meta.survey.voters.iter().any(|set| set.contains(replica))
                };
                (
                    held.clone().collect(),
                    held.filter(votes).map(|(node, _)| node).collect(),
                )
            }
        };
        let mut nodes = self.placement.nodes.clone();
        let mut removed = self.placement.removed.clone();
        removed.extend(
            nodes
                .extract_if(.., |node, _| !survivors.contains(node))
                .map(|(node, _)| node),
        );
        MemberList {
            index: self.meta.survey.last.map_or(0, |last| last.index),
            nodes,
            meta_replicas,
            voters,
            removed,
        }
    }
}
