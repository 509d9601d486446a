//! Plans for made-up surveys.

use std::collections::{BTreeMap, BTreeSet};

use quorate_cluster::meta::{Command, Recovery, ReplicaInfo, Revival, StoredChange, decode_command};
use quorate_cluster::{Identity, NodeInfo, framed};
use quorate_raft_log::{LogKey, LogPosition};

use super::assessment::{Assessment, PlanError, finished, unfinished};
use super::plan::{MAGIC, Plan};
use super::survey::{Placement, ReplicaSurvey, Survey};
use crate::documents::tests::check_golden;

/// The nodes of each group. The replica of group g on node n has the id 10·g + n.
const GROUPS: [(u32, &[u64]); 4] = [
    (0, &[1, 2, 3, 4, 5]),
    (1, &[1, 2, 3]),
    (2, &[2, 3, 4]),
    (3, &[3, 4, 5]),
];

fn survey(node: u64, (term, index): (u64, u64)) -> Survey {
    let info = |id| NodeInfo {
        id,
        grpc: format!("h{id}:1"),
        http: format!("h{id}:2"),
        zone: String::new(),
        weight: 1.0,
    };
    let held = GROUPS.iter().filter(|(_, nodes)| nodes.contains(&node));
    let replicas = held.map(|&(group, nodes)| ReplicaSurvey {
        group,
        replica: u64::from(group) * 10 + node,
        last: Some(LogPosition::new(term, index)),
        voters: vec![nodes.iter().map(|node| u64::from(group) * 10 + node).collect()],
        time_ms: Some(7),
        is_damaged: false,
    });
    Survey {
        node,
        cluster_id: "c".into(),
        origin: "o".into(),
        reachable: BTreeSet::new(),
        placement: Some(Placement {
            index,
            level: 6,
            nodes: (1..=5).map(|id| (id, info(id))).collect(),
            removed: BTreeSet::new(),
            groups: GROUPS.iter().map(|(group, _)| *group).collect(),
            replication_factor: 3,
            next_replica: 1_000,
            restored: None,
        }),
        replicas: replicas.collect(),
        applied: None,
    }
}

fn plan(lost: &[u64], surveys: &[Survey]) -> Result<(Plan, Recovery), PlanError> {
    let plan = Assessment::new(&lost.iter().copied().collect(), surveys)?.plan(
        true,
        None,
        StoredChange::default(),
        0xab,
    )?;
    let Ok(Command::Recorded(_, command)) = decode_command(&plan.command) else {
        panic!("the recovery is not audited");
    };
    let Command::Recover(recovery) = *command else {
        panic!("{command:?}");
    };
    Ok((plan, *recovery))
}

fn replica(replica: u64, node: u64) -> ReplicaInfo {
    ReplicaInfo { replica, node }
}

#[test]
fn a_later_term_beats_a_longer_log_and_a_group_with_a_majority_is_left_alone() {
    let surveys = [survey(1, (2, 90)), survey(2, (3, 50))];
    let (plan, recovery) = plan(&[3, 4, 5], &surveys).unwrap();
    let forced = [(0, 2), (2, 22)].map(|(group, replica)| (2, LogKey { group, replica }));
    assert_eq!((&plan.forced[..], &plan.nodes[..]), (&forced[..], &[2, 1][..]));
    assert_eq!(Vec::from_iter(recovery.groups.keys().copied()), [0, 2, 3]);
    let meta = Revival::Forced {
        voter: replica(2, 2),
        learners: vec![replica(1_001_002, 1)],
    };
    assert_eq!((&recovery.groups[&0], recovery.next_replica), (&meta, 1_001_003));
    assert!(
        matches!(&recovery.groups[&3], Revival::Bootstrapped(initial_replicas) if initial_replicas.len() == 2)
    );
    assert_eq!(
        plan.roster.meta_replicas,
        BTreeMap::from([(1, 1_001_002), (2, 2)])
    );
    assert_eq!(plan.roster.removed, BTreeSet::from([3, 4, 5]));
    check_golden(
        "plan_v1",
        &framed::encode(MAGIC, 1, &(&plan, Identity::default())).unwrap(),
    );
}

#[test]
fn of_equal_logs_an_intact_replica_is_chosen() {
    for damaged in [0, 1] {
        let mut surveys = [1, 2].map(|node| survey(node, (1, 10)));
        surveys[damaged].replicas[0].is_damaged = true;
        assert_eq!(
            plan(&[3, 4, 5], &surveys).unwrap().0.nodes[0],
            surveys[1 - damaged].node
        );
        surveys[damaged].replicas[0].last = Some(LogPosition::new(1, 11));
        assert_eq!(
            Assessment::new(&[3, 4, 5].into(), &surveys).unwrap().damaged(),
            [0]
        );
    }
}

#[test]
fn a_minority_that_has_only_the_initial_voters_counts_as_lost() {
    let mut surveys = [1, 2].map(|node| survey(node, (1, 10)));
    for shard in surveys.iter_mut().flat_map(|survey| &mut survey.replicas[1..]) {
        shard.last = Some(LogPosition::new(0, 0));
    }
    let assessment = Assessment::new(&[3, 4, 5].into(), &surveys).unwrap();
    assert_eq!(assessment.lost_groups(), [2, 3]);
}

#[test]
fn a_meta_group_with_a_majority_keeps_its_replicas() {
    let surveys = [1, 2, 5].map(|node| survey(node, (1, 10)));
    let (plan, recovery) = plan(&[3, 4], &surveys).unwrap();
    assert!(!plan.forces_meta());
    assert_eq!(Vec::from_iter(recovery.groups.into_keys()), [2, 3]);
    assert_eq!(
        plan.roster.meta_replicas,
        BTreeMap::from([(1, 1), (2, 2), (5, 5)])
    );
}

#[test]
fn groups_whose_replicas_cannot_be_opened_are_recovered_without_a_lost_node() {
    let mut surveys = [1, 2, 3, 4, 5].map(|node| survey(node, (1, 10)));
    assert_eq!(plan(&[], &surveys).err(), Some(PlanError::Needless));
    for survey in &mut surveys {
        let is_open = |held: &ReplicaSurvey| held.group != 3 && ![11, 12, 22].contains(&held.replica);
        survey.replicas.retain(is_open);
    }
    assert_eq!(plan(&[], &surveys[..4]).err(), Some(PlanError::Unreachable(5)));
    let (plan, recovery) = plan(&[], &surveys).unwrap();
    assert_eq!(
        plan.forced,
        [(
            3,
            LogKey {
                group: 1,
                replica: 13
            }
        )]
    );
    assert_eq!((recovery.survivors.len(), plan.roster.removed.len()), (5, 0));
    assert_eq!(Vec::from_iter(recovery.groups.keys().copied()), [1, 3]);
    assert!(
        matches!(&recovery.groups[&3], Revival::Bootstrapped(initial_replicas) if initial_replicas.len() == 3)
    );
    surveys[0].applied = Some(plan);
    assert_eq!(finished(&BTreeSet::new(), &surveys), None);
}

#[test]
fn half_a_change_of_voters_needs_both_majorities() {
    let mut surveys = [1, 2, 4, 5].map(|node| survey(node, (1, 10)));
    assert_eq!(plan(&[3], &surveys).err(), Some(PlanError::Needless));
    let shard = &mut surveys[0].replicas[1];
    shard.last = Some(LogPosition::new(1, 11));
    shard.voters.push(vec![11, 13]);
    assert_eq!(
        plan(&[3], &surveys).unwrap().0.forced,
        [(
            1,
            LogKey {
                group: 1,
                replica: 11
            }
        )]
    );
}

#[test]
fn every_member_is_either_lost_or_surveyed() {
    let mut surveys = [1, 2].map(|node| survey(node, (1, 10)));
    assert_eq!(plan(&[3, 4], &surveys).err(), Some(PlanError::Unreachable(5)));
    assert_eq!(plan(&[3, 4, 5, 9], &surveys).err(), Some(PlanError::Unknown(9)));
    assert_eq!(plan(&[2, 3, 4, 5], &surveys).err(), Some(PlanError::Alive(2)));
    surveys[1].reachable.insert(4);
    assert_eq!(plan(&[3, 4, 5], &surveys).err(), Some(PlanError::Alive(4)));
    surveys[1].origin = "other".into();
    assert_eq!(plan(&[3, 4, 5], &surveys).err(), Some(PlanError::Instances));
}

#[test]
fn an_interrupted_recovery_goes_on_with_its_plan() {
    let mut surveys = [1, 2].map(|node| survey(node, (1, 10)));
    let (plan, _) = plan(&[3, 4, 5], &surveys).unwrap();
    assert_eq!(unfinished(&surveys), None);
    surveys[1].origin = plan.origin.clone();
    surveys[1].applied = Some(plan.clone());
    assert_eq!(unfinished(&surveys), Some((plan.clone(), vec![1])));
    surveys[0].origin = plan.origin;
    assert_eq!(unfinished(&surveys), None);
}
