//! Tests of the planner's decisions, which are applied to a real meta state.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use quorate_api::settings::{REBALANCE, REPLACE_AFTER, REPLICATION_FACTOR};
use quorate_cluster::level;
use quorate_cluster::meta::{
    Cluster, ClusterLimits, Command, FIRST_ALLOTTED_REPLICA, GroupInfo, META_GROUP, MemberCommand, MetaState,
    MoveCommand, MoveReason, NodeInfo, NodeState, RULES_GROUP, ReplicaInfo, ReplicaRole, Reply,
    SettingChange, Tenants,
};
use quorate_proto::internal::{ReplicaUsage, UsageResponse};
use quorate_ring::{Ring, ShardWeight};

use super::assessment::Assessment;
use super::commands::commands;
use super::stalls::Stalls;
use super::survey::Survey;
use super::{Delay, Healing, HealingBlocked, Obstacle, StallCause, Status};

const GB: u64 = 1_000_000_000;
const MINUTE: u64 = 60_000;
const NOW_MS: i64 = 1_700_000_000_000;

struct Bed {
    state: MetaState,
    /// The nodes that are down, and for how long.
    down: Vec<(u64, u64)>,
    leading_ms: u64,
}

impl Bed {
    /// Creates a cluster of `nodes` initial nodes. The first three hold all six shards and the rules group. Shard N
    /// holds N GB of data.
    fn new(nodes: u64) -> Bed {
        let node = |id| NodeInfo {
            id,
            grpc: format!("h{id}:1"),
            http: format!("h{id}:2"),
            zone: String::new(),
            weight: 1.0,
        };
        let shard = 1;
        let weight = 1.0;
        let group = |id: u32, first: u64, nodes: u64| {
            let replicas = (1..=nodes).map(|node| ReplicaInfo {
                replica: first + node,
                node,
            });
            (id, GroupInfo::bootstrapped(replicas.collect(), 1))
        };
        let others = (1..=6).chain([RULES_GROUP]).zip(1..);
        let others = others.map(|(id, index)| group(id, index * 100, nodes.min(3)));
        let cluster = Cluster {
            id: "c".into(),
            ring: Ring::build(1, 8, &[ShardWeight { shard, weight }])
                .unwrap()
                .encode(),
            replication_factor: nodes.min(3) as u32,
            limits: ClusterLimits::new(|limit| limit.default),
            nodes: (1..=nodes).map(|id| (id, node(id))).collect(),
            groups: others.chain([group(META_GROUP, 0, nodes)]).collect(),
            next_replica: FIRST_ALLOTTED_REPLICA,
            joins: Default::default(),
            tenants: Tenants::default(),
            level: level::MEMBERS,
            access: Default::default(),
            scraping: Default::default(),
            documents: Default::default(),
            members: Default::default(),
        };
        Bed {
            state: MetaState {
                cluster: Some(cluster),
            },
            down: Vec::new(),
            leading_ms: 60 * MINUTE,
        }
    }

    fn cluster(&self) -> &Cluster {
        self.state.cluster.as_ref().unwrap()
    }

    fn join(&mut self) {
        let cluster = self.state.cluster.as_mut().unwrap();
        let id = cluster.nodes.len() as u64 + 1;
        let like = cluster.nodes[&1].clone();
        cluster.nodes.insert(id, NodeInfo { id, ..like });
        let meta = cluster.groups.get_mut(&META_GROUP).unwrap();
        meta.learners.push(ReplicaInfo {
            replica: id,
            node: id,
        });
    }

    fn apply(&mut self, command: Command) {
        assert_eq!(self.state.apply(command.clone()), Reply::Done, "{command:?}");
    }

    fn change(&mut self, command: MemberCommand) {
        self.apply(Command::Members(command));
    }

    fn set_state(&mut self, node: u64, state: NodeState) {
        let nodes = vec![node];
        self.change(MemberCommand::SetState { nodes, state });
    }

    /// Returns a survey in which only voters have data and node 1 leads.
    fn survey(&self) -> Survey {
        let report = |node: u64| {
            let replicas = self.cluster().groups.iter().filter_map(|(&group, info)| {
                let (replica, role) = info.held_by(node)?;
                let usage = ReplicaUsage {
                    bytes: u64::from(group % RULES_GROUP) * GB,
                    applied_index: 9,
                    ..ReplicaUsage::default()
                };
                matches!(role, ReplicaRole::Voter | ReplicaRole::Leaving).then_some((replica, usage))
            });
            UsageResponse {
                free_bytes: Some(1_000 * GB),
                replicas: replicas.collect(),
                absent_ms: self.down.iter().copied().collect(),
                leading_ms: (node == 1).then_some(self.leading_ms),
                ..UsageResponse::default()
            }
        };
        let nodes = self.cluster().nodes.keys().copied();
        let up = nodes.filter(|node| self.down.iter().all(|(down, _)| down != node));
        Survey(up.map(|node| (node, report(node))).collect())
    }

    fn decide(&self, survey: &Survey, now_ms: i64) -> (Status, Vec<Command>) {
        let assessment = Assessment::new(self.cluster(), survey, now_ms).unwrap();
        (Status::new(&assessment), commands(&assessment, now_ms))
    }

    fn status(&self) -> Status {
        self.decide(&self.survey(), NOW_MS).0
    }

    fn healing(&self, node: usize) -> Option<Healing> {
        self.status().nodes[node - 1].healing
    }

    /// Plans once, applies the resulting commands, and returns them.
    fn tick(&mut self) -> Vec<Command> {
        let (_, commands) = self.decide(&self.survey(), NOW_MS);
        commands.iter().for_each(|command| self.apply(command.clone()));
        commands
    }

    /// Plans, and finishes all moves as their leaders would, until nothing is left to do.
    fn settle(&mut self) {
        for _ in 0..50 {
            for (group, info) in self.cluster().groups.clone() {
                let Some(id) = info.moving.as_ref().map(|moving| moving.id) else {
                    continue;
                };
                let caught_up = info.joining().iter().map(|joining| joining.replica).collect();
                self.apply(Command::Move(group, MoveCommand::Promote { id, caught_up }));
                self.apply(Command::Move(group, MoveCommand::Finish { id }));
            }
            if self.tick().is_empty() {
                return;
            }
        }
        panic!("the planner doesn't come to rest: {:?}", self.status());
    }

    /// Counts the moves of shards and of the rules group that have this reason.
    fn moving(&self, reason: MoveReason) -> usize {
        let moves = self.status().moves.into_iter();
        moves
            .filter(|m| m.group != META_GROUP && m.reason == reason)
            .count()
    }
}

fn are_cancellations(commands: &[Command]) -> bool {
    let is_one = |command: &Command| matches!(command, Command::Move(_, MoveCommand::Cancel { .. }));
    !commands.is_empty() && commands.iter().all(is_one)
}

#[test]
fn a_cluster_stays_as_it_was_bootstrapped_until_a_balance_is_requested() {
    for nodes in 1..=7 {
        assert_eq!(Bed::new(nodes).tick(), [], "{nodes} nodes");
    }
    let mut bed = Bed::new(4);
    bed.change(MemberCommand::Set(vec![SettingChange::new(&REBALANCE, 1)]));
    let before = bed.status();
    assert_eq!(before.nodes[3].planned_bytes, before.remaining_bytes);
    bed.settle();
    let after = bed.status();
    assert!(after.is_at_rest() && after.nodes.iter().all(|node| node.leaders > 0));
    assert!(
        after
            .nodes
            .iter()
            .all(|node| (15 * GB..=17 * GB).contains(&node.bytes)),
        "{after:?}"
    );
    assert_eq!(bed.cluster().groups[&META_GROUP].replicas.len(), 3);
}

#[test]
fn the_rules_group_of_an_earlier_release_gets_its_replicas_and_nothing_else_changes() {
    let mut bed = Bed::new(4);
    let cluster = bed.state.cluster.as_mut().unwrap();
    cluster.groups.get_mut(&RULES_GROUP).unwrap().replicas.truncate(1);
    bed.settle();
    assert_eq!(bed.cluster().groups[&RULES_GROUP].replicas.len(), 3);
    assert_eq!(bed.cluster().members.last_move, 1);
}

#[test]
fn one_node_grows_to_three_through_learners() {
    let mut bed = Bed::new(1);
    bed.change(MemberCommand::Set(vec![SettingChange::new(
        &REPLICATION_FACTOR,
        3,
    )]));
    bed.join();
    assert_eq!(bed.tick().len(), 2);
    assert_eq!(bed.tick(), [], "the first learners are still being filled");
    assert_eq!(bed.status().under_replicated.len(), 7);
    bed.join();
    bed.settle();
    let groups = &bed.cluster().groups;
    assert!(
        groups
            .values()
            .all(|info| info.replicas.len() == 3 && info.learners.is_empty())
    );
    assert_eq!(bed.cluster().members.last_move, groups.len() as u64);
    assert!(bed.status().under_replicated.is_empty());
}

#[test]
fn a_node_is_healed_after_replace_after_and_stays_a_member() {
    let mut bed = Bed::new(4);
    bed.down = vec![(3, 9 * MINUTE)];
    assert_eq!(bed.healing(3), Some(Healing::Waiting { remaining_ms: MINUTE }));
    assert_eq!(bed.tick(), []);
    bed.down = vec![(3, 10 * MINUTE)];
    bed.leading_ms = 8 * MINUTE;
    let remaining_ms = 2 * MINUTE;
    assert_eq!(bed.healing(3), Some(Healing::Waiting { remaining_ms }));
    assert_eq!(bed.tick(), []);
    bed.leading_ms = 10 * MINUTE;
    assert_eq!(bed.healing(3), Some(Healing::Rebuilding));
    assert_eq!(
        (bed.status().under_replicated.len(), bed.status().remaining_bytes),
        (8, 21 * GB)
    );
    bed.settle();
    let status = bed.status();
    assert_eq!((status.nodes[2].replicas, status.nodes[2].healing), (0, None));
    assert!(status.under_replicated.is_empty());
    bed.down.clear();
    bed.settle();
    assert!(bed.status().nodes[2].replicas > 0, "it gets its share again");
}

#[test]
fn a_node_that_only_the_leader_misses_is_not_replaced() {
    let bed = Bed::new(5);
    let mut survey = bed.survey();
    survey.0.remove(&3);
    survey.0.get_mut(&1).unwrap().absent_ms.insert(3, 60 * MINUTE);
    let (status, commands) = bed.decide(&survey, NOW_MS);
    assert_eq!(commands, []);
    let witnesses = 1;
    let needed = 3;
    let unconfirmed = HealingBlocked::NotConfirmed { witnesses, needed };
    assert_eq!(status.nodes[2].healing, Some(Healing::Blocked(unconfirmed)));
}

#[test]
fn healing_says_why_it_does_not_act() {
    let check = |bed: &mut Bed, why| {
        assert_eq!(bed.healing(3), Some(Healing::Blocked(why)));
        assert_eq!(bed.tick(), [], "{why}");
    };
    let mut bed = Bed::new(3);
    bed.down = vec![(3, 60 * MINUTE)];
    check(
        &mut bed,
        HealingBlocked::NoTarget(Obstacle::TooFewNodes { nodes: 2, voters: 3 }),
    );

    let mut bed = Bed::new(5);
    bed.down = vec![(3, 60 * MINUTE), (2, MINUTE)];
    check(&mut bed, HealingBlocked::TooManyNodes { down: 2, nodes: 5 });
    bed.down.pop();
    let until_ms = NOW_MS + 1;
    bed.change(MemberCommand::SetMaintenance {
        node: 3,
        until_ms: Some(until_ms),
    });
    check(&mut bed, HealingBlocked::Maintenance { until_ms });
    assert!(!bed.decide(&bed.survey(), until_ms).1.is_empty());
    bed.change(MemberCommand::Set(vec![SettingChange::new(&REPLACE_AFTER, 0)]));
    check(&mut bed, HealingBlocked::Disabled);

    let mut bed = Bed::new(7);
    let shard = bed.state.cluster.as_mut().unwrap().groups.get_mut(&1).unwrap();
    shard.replicas[2].node = 7;
    shard.initial_replicas[2].node = 7;
    bed.down = vec![(3, 60 * MINUTE), (7, 60 * MINUTE)];
    assert_eq!(bed.healing(3), Some(Healing::Rebuilding));
    bed.state
        .cluster
        .as_mut()
        .unwrap()
        .nodes
        .get_mut(&7)
        .unwrap()
        .zone = "b".into();
    check(&mut bed, HealingBlocked::SeveralZones { zones: 2 });
}

#[test]
fn a_second_loss_is_healed_while_the_first_dead_node_is_still_a_member() {
    let mut bed = Bed::new(5);
    for node in [3, 2] {
        bed.down.push((node, 60 * MINUTE));
        assert_eq!(bed.healing(node as usize), Some(Healing::Rebuilding));
        bed.settle();
        assert_eq!(bed.status().nodes[node as usize - 1].replicas, 0);
    }
}

#[test]
fn a_dead_node_that_is_removed_is_replaced_at_once() {
    let mut bed = Bed::new(3);
    bed.down = vec![(3, 1)];
    bed.set_state(3, NodeState::Removing);
    let obstacle = bed.status().obstacle_for(3).map(|blocked| blocked.obstacle);
    assert_eq!(obstacle, Some(Obstacle::TooFewNodes { nodes: 2, voters: 3 }));
    bed.join();
    bed.settle();
    assert_eq!(bed.cluster().members.removed, BTreeSet::from([3]));
    assert!(
        bed.cluster()
            .groups
            .values()
            .all(|info| info.replicas.len() == 3 && info.on(4).is_some())
    );
}

#[test]
fn a_node_receives_few_replicas_at_once_and_repairs_do_not_wait() {
    let mut bed = Bed::new(3);
    bed.join();
    bed.down = vec![(4, 1)];
    bed.settle();
    assert_eq!(
        bed.cluster().members.last_move,
        0,
        "the new node hasn't started yet"
    );
    bed.down.clear();
    assert_eq!((bed.tick().len(), bed.tick().len()), (2, 0));
    assert_eq!(bed.moving(MoveReason::Balance), 2);
    bed.down = vec![(3, 10 * MINUTE)];
    bed.tick();
    assert_eq!(bed.moving(MoveReason::Repair), 2);
    bed.settle();
    assert_eq!(bed.status().nodes[2].replicas, 0);
}

#[test]
fn a_move_that_keeps_a_repair_of_its_group_waiting_is_cancelled() {
    let mut bed = Bed::new(5);
    let begin = MoveCommand::Begin {
        voters: vec![101, 102, 103],
        add: vec![4],
        remove: vec![2],
        reason: MoveReason::Balance,
        now_ms: NOW_MS,
    };
    bed.apply(Command::Move(1, begin));
    bed.down = vec![(3, 10 * MINUTE)];
    assert_eq!(bed.tick()[0], Command::Move(1, MoveCommand::Cancel { id: 1 }));
}

#[test]
fn moves_are_cancelled_when_their_target_or_their_reason_is_gone() {
    let draining = || {
        let mut bed = Bed::new(3);
        bed.join();
        bed.change(MemberCommand::Set(vec![SettingChange::new(&REBALANCE, 0)]));
        bed.set_state(3, NodeState::Draining);
        bed.tick();
        assert_eq!(bed.moving(MoveReason::Drain), 2);
        bed
    };
    let mut bed = draining();
    bed.down = vec![(4, MINUTE - 1)];
    assert_eq!(bed.tick(), []);
    bed.down = vec![(4, MINUTE)];
    assert!(are_cancellations(&bed.tick()));
    assert_eq!(bed.tick(), []);

    let mut bed = draining();
    bed.set_state(4, NodeState::Draining);
    assert!(are_cancellations(&bed.tick()));

    let mut bed = draining();
    bed.set_state(3, NodeState::Active);
    assert!(are_cancellations(&bed.tick()));
    assert!(bed.status().is_at_rest());

    let bed = draining();
    let mut survey = bed.survey();
    survey.0.get_mut(&4).unwrap().free_bytes = Some(0);
    assert!(are_cancellations(&bed.decide(&survey, NOW_MS).1));
}

/// A test bed with a clock, in which the test sets the progress of the copies.
struct Copying {
    bed: Bed,
    stalls: Stalls,
    now: Instant,
}

impl Copying {
    /// Creates `nodes` nodes. Node 3 is draining, and its replica of shard 6 is being copied to node 4.
    fn new(nodes: u64) -> Copying {
        let mut bed = Bed::new(nodes);
        bed.change(MemberCommand::Set(vec![SettingChange::new(&REBALANCE, 0)]));
        let groups = &mut bed.state.cluster.as_mut().unwrap().groups;
        groups.retain(|group, _| [META_GROUP, 6].contains(group));
        groups
            .get_mut(&META_GROUP)
            .unwrap()
            .replicas
            .retain(|voter| voter.node <= 2);
        bed.set_state(3, NodeState::Draining);
        bed.tick();
        let copying = Copying {
            bed,
            stalls: Stalls::default(),
            now: Instant::now(),
        };
        assert_eq!(copying.target(), Some(4));
        copying
    }

    fn target(&self) -> Option<u64> {
        Some(self.bed.cluster().groups[&6].joining().first()?.node)
    }

    /// Advances the clock by a minute, and plans. The voters have applied `newest` entries, and the target of the copy
    /// reports `usage`.
    fn minute(&mut self, newest: u64, usage: ReplicaUsage) -> Status {
        self.now += Duration::from_millis(MINUTE);
        let mut survey = self.bed.survey();
        let info = &self.bed.cluster().groups[&6];
        let leader = survey.0.get_mut(&1).unwrap();
        leader
            .replicas
            .get_mut(&info.on(1).unwrap())
            .unwrap()
            .applied_index = newest;
        if let Some(target) = info.joining().first() {
            let report = survey.0.get_mut(&target.node).unwrap();
            report.replicas.insert(target.replica, usage);
        }
        self.stalls.observe(self.bed.cluster(), &survey, self.now);
        survey.0.get_mut(&1).unwrap().stalls = self.stalls.report();
        let (mut status, commands) = self.bed.decide(&survey, NOW_MS);
        status.delayed.retain(|delayed| delayed.group == 6);
        let of_shard = commands
            .into_iter()
            .filter(|command| matches!(command, Command::Move(6, _)));
        of_shard.for_each(|command| self.bed.apply(command));
        status
    }

    /// Returns the minutes until the move is cancelled, if that happens within two hours.
    fn cancelled_after(&mut self, at: impl Fn(u64) -> (u64, ReplicaUsage)) -> Option<u64> {
        (0..120).find(|&minute| {
            let (newest, usage) = at(minute);
            self.minute(newest, usage);
            self.target().is_none()
        })
    }
}

fn received(received_bytes: u64) -> ReplicaUsage {
    ReplicaUsage {
        received_bytes,
        ..ReplicaUsage::default()
    }
}

fn applied(applied_index: u64) -> ReplicaUsage {
    ReplicaUsage {
        applied_index,
        ..ReplicaUsage::default()
    }
}

#[test]
fn a_copy_is_timed_out_by_its_progress_and_not_by_its_duration() {
    let minutes = |at: &dyn Fn(u64) -> (u64, ReplicaUsage)| Copying::new(4).cancelled_after(at);
    let busy = |minute: u64| 1_000_000 + minute * 6_000;
    assert_eq!(minutes(&|m| (busy(m), received(m + 1))), None, "throttled");
    assert_eq!(
        minutes(&|m| (busy(m), applied(m * 6_001))),
        None,
        "slowly catching up"
    );
    assert_eq!(
        minutes(&|m| (busy(m), received(m % 50 + 1))),
        None,
        "two changes of the leader"
    );
    assert_eq!(minutes(&|m| (busy(m), received(m.min(20)))), Some(25), "stuck");
    assert_eq!(
        minutes(&|m| (busy(m), applied(m * 5_000))),
        Some(5),
        "falling behind"
    );
    assert_eq!(
        minutes(&|m| (busy(m), received(m % 10))),
        Some(44),
        "failing at the same place"
    );
}

#[test]
fn a_stalled_copy_is_shown_and_then_goes_to_another_node() {
    let mut copying = Copying::new(5);
    let status = copying.minute(9, received(GB));
    let moving = status.moves.iter().find(|moving| moving.group == 6).unwrap();
    assert_eq!((moving.copied_bytes, status.delayed.len()), (GB, 0));
    let delayed = copying.minute(9, received(GB)).delayed.pop().unwrap();
    let node = 4;
    let cause = StallCause::NoData;
    assert_eq!(
        (delayed.node, delayed.delay),
        (Some(3), Delay::Stalled { node, cause })
    );
    assert_eq!(copying.cancelled_after(|_| (9, received(GB))), Some(3));
    assert_eq!(copying.minute(9, received(0)).delayed, []);
    assert_eq!(copying.target(), Some(5));
}

#[test]
fn the_only_target_is_tried_again_after_a_pause() {
    let mut copying = Copying::new(4);
    assert_eq!(copying.cancelled_after(|_| (9, received(0))), Some(5));
    for _ in 1..10 {
        let status = copying.minute(9, received(0));
        assert!(
            status
                .blocked
                .iter()
                .any(|blocked| blocked.obstacle == Obstacle::Stalled)
        );
        assert!(matches!(status.delayed[0].delay, Delay::GivenUp { node: 4, .. }));
        assert_eq!((status.obstacle_for(3), copying.target()), (None, None));
    }
    copying.minute(9, received(0));
    assert_eq!(copying.target(), Some(4));
}

#[test]
fn the_status_says_which_node_a_promoted_move_waits_for() {
    let mut bed = Bed::new(1);
    bed.join();
    bed.set_state(1, NodeState::Draining);
    bed.tick();
    let info = bed.cluster().groups[&1].clone();
    let id = info.moving.as_ref().unwrap().id;
    let caught_up = vec![info.joining()[0].replica];
    bed.apply(Command::Move(1, MoveCommand::Promote { id, caught_up }));
    assert_eq!(bed.status().delayed, []);
    bed.down = vec![(2, 1)];
    assert_eq!(bed.status().delayed[0].delay, Delay::VoterDown { node: 2 });
}
