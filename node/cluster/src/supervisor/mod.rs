//! Opens the replicas that the meta state gives to this node, bootstraps new groups, and removes replicas that leave.

mod departures;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, stream};
use quorate_api::Readiness;
use quorate_api::settings::TRANSFER_RATE;
use quorate_raft_log::{Bootstrap, LogKey, ReplicaId};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use self::departures::Departures;
use crate::groups::host::{GroupHost, OpenReplicaError};
use crate::meta::{Cluster, FIRST_RESTORED_REPLICA, META_GROUP, MetaMachine, MetaState, ReplicaInfo};
use crate::meta_replica::MetaReplica;
use crate::peers::Peers;
use crate::view::View;

/// The pause before opening a replica is retried.
const RETRY: Duration = Duration::from_secs(5);
/// How often the supervisor checks on a leaving replica: it asks the leader whether the replica has left, and continues
/// the erasure.
const DEPARTURE_TICK: Duration = Duration::from_secs(1);
/// The head start of a new group's preferred leader. The other initial voters wait this long before they start an
/// election.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(3);

/// The dependencies of the supervisor.
pub struct SupervisorContext {
    /// Opens, closes and erases replicas. The supervisor keeps the host's view up to date.
    pub host: GroupHost,
    /// The nodes.
    pub peers: Arc<Peers>,
    /// The node's readiness, to which the supervisor reports what it waits for.
    pub readiness: Arc<Readiness>,
    /// This node's replica of the meta group.
    pub meta: MetaReplica,
}

/// Opens and removes replicas, so that this node holds those that the meta state assigns to it.
pub struct Supervisor {
    context: SupervisorContext,
    departures: Departures,
}

impl Supervisor {
    /// Creates a supervisor that hasn't opened any replica yet.
    pub fn new(context: SupervisorContext) -> Supervisor {
        Supervisor {
            departures: Departures::new(context.host.clone(), context.meta.clone()),
            context,
        }
    }

    /// Follows the meta state until cancelled.
    pub fn run(
        mut self,
        mut states: watch::Receiver<Arc<MetaState>>,
        stop: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            loop {
                let state = states.borrow_and_update().clone();
                let again = self.follow(&state, &stop).await;
                tokio::select! {
                    () = stop.cancelled() => return,
                    changed = states.changed() => if changed.is_err() { return },
                    () = tokio::time::sleep(again.unwrap_or_default()), if again.is_some() => {}
                }
            }
        })
    }

    /// Opens the replicas that the state names, and removes the others. If work is left, returns how long to wait
    /// before continuing.
    async fn follow(&mut self, state: &MetaState, stop: &CancellationToken) -> Option<Duration> {
        let context = &self.context;
        let Some(cluster) = &state.cluster else {
            context.readiness.wait_for(
                "meta",
                "the meta group to elect a leader and describe the cluster",
            );
            return None;
        };
        if !is_current(cluster, context.peers.own(), context.meta.replica) {
            context.readiness.wait_for(
                "meta",
                "the part of the meta log that gives this node its new replica ids",
            );
            return None;
        }
        let view = match View::new(cluster) {
            Ok(view) => Arc::new(view),
            Err(e) => {
                // The ring was checked when it was applied, so this is a bug. Keep the old view and log the error.
                tracing::error!(error = %e, "the meta state carries an unreadable ring");
                return None;
            }
        };
        context.peers.update(cluster.nodes.values().cloned());
        context.peers.set_level(cluster.level);
        let rate = cluster.members.settings.get(&TRANSFER_RATE);
        context.host.log.bucket().set_rate(rate);
        context.host.replicas.follow(&view);
        context.host.view.set(view.clone());
        context.readiness.done("meta");
        let all_open = self.open_missing(&view).await;
        let all_left = self.departures.follow(&view, cluster.next_replica, stop).await;
        if all_open {
            (!all_left).then_some(DEPARTURE_TICK)
        } else {
            Some(RETRY)
        }
    }

    /// Opens the replicas that the view gives to this node, in any role. Returns `false` if one could not be opened.
    async fn open_missing(&mut self, view: &Arc<View>) -> bool {
        let context = &self.context;
        let held = view.groups.iter().flat_map(|(&group, info)| {
            let own = info
                .members()
                .filter(|(held, _)| held.node == context.peers.own());
            own.map(move |(ReplicaInfo { replica, .. }, _)| LogKey { group, replica })
        });
        let missing: Vec<LogKey> = held
            // The meta replica is skipped, because it is already open: the view comes from it.
            .filter(|key| key.group != META_GROUP && context.host.replicas.kind(key.group).is_some())
            .filter(|replica| !self.departures.is_open(*replica))
            .collect();
        // Only voters count for readiness: a node takes requests while replicas move to it.
        let is_awaited = |key: &LogKey| {
            view.groups[&key.group].on(context.peers.own()) == Some(key.replica)
                && !context.host.replicas.is_dispensed_with(*key)
        };
        let voters = missing.iter().filter(|key| is_awaited(key)).count();
        if voters > 0 {
            context
                .readiness
                .wait_for("shards", format!("{voters} shards to be opened"));
        }
        let mut all_open = true;
        let mut failures = Vec::new();
        // Open as many replicas at once as there are cores, because each replica uses one core while it replays its
        // log.
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let opening = stream::iter(missing).map(|replica| async move {
            let bootstrap = context.bootstrap_of(view, replica);
            (replica, context.host.open(replica, bootstrap).await)
        });
        let mut opening = opening.buffer_unordered(cores);
        while let Some((replica, opened)) = opening.next().await {
            match opened {
                Ok(_) => self.departures.opened(replica),
                Err(e) => {
                    let group = replica.group;
                    tracing::error!(group, replica = replica.replica, error = %e, "can't open a replica");
                    all_open = false;
                    if is_awaited(&replica) {
                        failures.push(format!("group {group}, which can't be opened: {e}"));
                    }
                }
            }
        }
        if failures.is_empty() {
            context.readiness.done("shards");
        } else {
            context.readiness.wait_for("shards", failures.join("; "));
        }
        all_open
    }
}

impl SupervisorContext {
    /// Returns how a replica bootstraps its group, if it is one of the initial voters.
    fn bootstrap_of(&self, view: &View, key: LogKey) -> Option<Bootstrap> {
        let info = view.groups.get(&key.group)?;
        let voters = info
            .initial_replicas
            .iter()
            .map(|initial| initial.replica)
            .collect();
        bootstrap(key.replica, voters, info.preferred_leader == self.peers.own())
    }
}

/// Whether `cluster` is at least as new as this node's current replica ids. A node that came back empty replays the
/// meta log from its start, and so passes through states in which it still holds the replicas whose logs it lost. If
/// those replicas were opened again, they would have forgotten their votes and entries. Checking the meta replica is
/// enough, because a node gets a new meta replica whenever it gets new ids.
fn is_current(cluster: &Cluster, own: u64, meta_replica: ReplicaId) -> bool {
    let held = cluster.groups.get(&META_GROUP).and_then(|meta| meta.held_by(own));
    held.is_some_and(|(replica, _)| replica == meta_replica)
}

/// Returns how `replica` bootstraps its group, or `None` unless it is among the initial `voters`. The preferred leader
/// starts its election first, so that it wins.
fn bootstrap(replica: ReplicaId, voters: Vec<ReplicaId>, is_preferred: bool) -> Option<Bootstrap> {
    let delay = if is_preferred {
        Duration::ZERO
    } else {
        BOOTSTRAP_TIMEOUT
    };
    voters.contains(&replica).then_some(Bootstrap { voters, delay })
}

/// Opens this node's replica of the meta group. An initial voter also bootstraps the group, unless the group was
/// restored. `initial_replicas` lists the voters as pairs of node id and replica id.
pub fn open_meta<'a>(
    host: &'a GroupHost,
    replica: ReplicaId,
    initial_replicas: &'a [(u64, ReplicaId)],
    own: u64,
) -> BoxFuture<'a, Result<MetaReplica, OpenReplicaError>> {
    Box::pin(async move {
        let group = META_GROUP;
        let voters: Vec<ReplicaId> = initial_replicas.iter().map(|(_, replica)| *replica).collect();
        let is_restored = voters.iter().any(|voter| *voter >= FIRST_RESTORED_REPLICA);
        let is_preferred = initial_replicas.iter().all(|(node, _)| own <= *node);
        let bootstrap = bootstrap(replica, voters, is_preferred).filter(|_| !is_restored);
        let open = host.open(LogKey { group, replica }, bootstrap).await?;
        let machine = open.state::<MetaMachine>().cloned();
        let machine = machine.ok_or(OpenReplicaError::UnknownKind(group))?;
        let group = open.group().clone();
        Ok(MetaReplica {
            replica,
            group,
            machine,
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::{Command, NodeInfo, Reply, test_cluster};

    #[test]
    fn states_from_before_a_node_came_back_empty_are_not_followed() {
        let mut state = MetaState {
            cluster: Some(test_cluster()),
        };
        let before = state.cluster.clone().unwrap();
        let node = NodeInfo {
            id: 2,
            grpc: "h:1".into(),
            http: String::new(),
            zone: String::new(),
            weight: 1.0,
        };
        let Reply::Joined { meta_replica, .. } = state.apply(Command::Join { node, nonce: 1 }) else {
            panic!("a member may join")
        };
        let after = state.cluster.unwrap();
        assert!(!is_current(&before, 2, meta_replica));
        assert!(is_current(&after, 2, meta_replica));
        assert!(is_current(&before, 1, 1) && is_current(&after, 1, 1));
    }
}
