//! A stand-in for the meta group. It uses the production state and commands, but has no Raft log. It can simulate
//! periods without a leader.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::settings::REPLACE_AFTER;
use quorate_cluster::level;
use quorate_cluster::meta::{
    Cluster, ClusterLimits, Command, GroupInfo, Members, MetaState, MoveCommand, MoveReason, NodeInfo,
    ReplicaInfo, Reply, Tenants,
};
use quorate_raft_log::ReplicaId;

use crate::network::{Address, GROUP};
use crate::random::Random;
use crate::runtime::NodeRuntime as R;

/// The shortest value of `REPLACE_AFTER` that a cluster allows, so that moves are reverted within a run.
const REPLACE_AFTER_MS: u64 = 1_000;

/// What becomes of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    /// The command is applied, and its proposer gets the response.
    Responded,
    /// The command is lost together with the leader that received it.
    Lost,
    /// The proposer gets an error, but the next leader commits the command after this delay.
    Unanswered(Duration),
}

/// The meta group.
pub struct Meta {
    state: MetaState,
    random: Random,
    /// The meta group has no leader until this time.
    leaderless_until: Duration,
}

impl Meta {
    /// Creates the state of a cluster whose simulated group begins with `initial_replicas`. The cluster has a node for
    /// each of those replicas, and one more node that has no replica.
    pub fn new(initial_replicas: Vec<ReplicaInfo>, random: Random) -> Meta {
        let node = |id| NodeInfo {
            id,
            grpc: String::new(),
            http: String::new(),
            zone: String::new(),
            weight: 1.0,
        };
        let mut members = Members::default();
        members.settings.set(&REPLACE_AFTER, REPLACE_AFTER_MS);
        let cluster = Cluster {
            id: "simulated".into(),
            ring: Vec::new(),
            replication_factor: initial_replicas.len() as u32,
            // The values don't matter, because the shard gets its limits from the plan.
            limits: ClusterLimits::new(|_| 0),
            nodes: (1..=initial_replicas.len() as u64 + 1)
                .map(|id| (id, node(id)))
                .collect(),
            groups: BTreeMap::from([(GROUP, GroupInfo::bootstrapped(initial_replicas, 1))]),
            next_replica: 0,
            joins: BTreeMap::new(),
            tenants: Tenants::default(),
            level: level::HIGHEST,
            access: Arc::default(),
            scraping: Arc::default(),
            documents: Arc::default(),
            members: Arc::new(members),
        };
        Meta {
            state: MetaState {
                cluster: Some(cluster),
            },
            random,
            leaderless_until: Duration::ZERO,
        }
    }

    fn cluster(&mut self) -> &mut Cluster {
        self.state.cluster.as_mut().expect("it is bootstrapped in `new`")
    }

    /// Returns the placement of the simulated group.
    pub fn placement(&mut self) -> GroupInfo {
        self.cluster().groups[&GROUP].clone()
    }

    /// The states of nodes, and the settings.
    pub fn members(&mut self) -> Arc<Members> {
        self.cluster().members.clone()
    }

    /// Begins a move, as the planner does, and returns its id. The target gets the replica `joining`.
    pub fn begin(&mut self, source: Address, target: Address, joining: ReplicaId) -> u64 {
        self.cluster().next_replica = joining;
        let begin = MoveCommand::Begin {
            voters: self
                .placement()
                .replicas
                .iter()
                .map(|held| held.replica)
                .collect(),
            add: vec![target],
            remove: vec![source],
            reason: MoveReason::Balance,
            now_ms: 0,
        };
        assert_eq!(self.apply(begin), Reply::Done);
        self.cluster().members.last_move
    }

    /// Commits a command.
    pub fn apply(&mut self, command: MoveCommand) -> Reply {
        self.state.apply(Command::Move(GROUP, command))
    }

    /// Kills the leader. The next one is elected after `down`.
    pub fn kill_leader(&mut self, down: Duration) {
        self.leaderless_until = self.leaderless_until.max(R::now() + down);
    }

    /// Whether the meta group has a leader, and so can respond.
    pub fn has_leader(&self) -> bool {
        R::now() >= self.leaderless_until
    }

    /// Returns a random delay for a message to or from the meta group.
    pub fn delay(&mut self) -> Duration {
        let max_us = *self.random.pick(&[2_000, 10_000, 10_000, 200_000]);
        Duration::from_micros(self.random.between(200, max_us))
    }

    /// Decides what becomes of a command that arrives now. Some commands fail even if the leader wasn't killed, as they
    /// can during any change of the leader.
    pub fn fate(&mut self) -> Fate {
        if self.has_leader() && !self.random.permille(100) {
            return Fate::Responded;
        }
        match self.random.below(3) {
            0 => Fate::Lost,
            1 => Fate::Unanswered(Duration::ZERO),
            _ => Fate::Unanswered(Duration::from_millis(self.random.below(3_000))),
        }
    }
}
