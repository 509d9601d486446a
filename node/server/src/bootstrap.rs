//! The first command of the meta group: the cluster as the bootstrapping node's configuration describes it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use quorate_cluster::meta::{
    Cluster, ClusterLimits, Command, FIRST_ALLOTTED_REPLICA, GroupInfo, META_GROUP, MetaMachine, ReplicaInfo,
    Tenants, encode_command,
};
use quorate_cluster::{Identity, Peers, level};
use quorate_config::Config;
use quorate_raft_log::{ReplicaId, Role};
use quorate_replica::Group;
use quorate_ring::{NodeSpec, Ring, ShardWeight, place};

use crate::settings;

const RETRY: Duration = Duration::from_millis(200);
/// The first ring's epoch.
const FIRST_EPOCH: u64 = 1;

/// Waits until the meta state describes the cluster. Meanwhile, proposes the description whenever this node leads the
/// meta group. If two descriptions are proposed, the first in the log takes effect.
pub(crate) async fn bootstrap(
    group: Group,
    machine: MetaMachine,
    peers: Arc<Peers>,
    config: Arc<Config>,
    identity: Identity,
) {
    while machine.state().cluster.is_none() {
        if group.status().role == Role::Leader {
            let described = match first_ring(&config).and_then(|ring| describe(&config, &identity, &ring)) {
                Ok(cluster) => encode_command(&instance(cluster, &peers)).map_err(anyhow::Error::msg),
                Err(e) => Err(e),
            };
            match described {
                Ok(command) => {
                    if let Err(e) = group.propose(command).await {
                        tracing::warn!(error = %e, "the description of the cluster is not committed yet");
                    }
                }
                Err(e) => tracing::error!(error = %e, "the configuration describes no cluster"),
            }
        }
        tokio::time::sleep(RETRY).await;
    }
}

/// Returns the command that creates the cluster. A new cluster begins at the newest format level, unless one of its
/// initial nodes is older or hasn't reported which level it supports.
fn instance(cluster: Cluster, peers: &Peers) -> Command {
    let cluster = Box::new(cluster);
    match peers.first_level() {
        Some(level) if level > level::FIRST => Command::BootstrapAtLevel { cluster, level },
        _ => Command::Bootstrap(cluster),
    }
}

fn first_ring(config: &Config) -> anyhow::Result<Ring> {
    let weights: Vec<_> = (1..=config.shards)
        .map(|shard| ShardWeight { shard, weight: 1.0 })
        .collect();
    Ok(Ring::build(FIRST_EPOCH, config.spread, &weights)?)
}

/// Returns the description of a new cluster with the shards of `ring`.
pub(crate) fn describe(config: &Config, identity: &Identity, ring: &Ring) -> anyhow::Result<Cluster> {
    let nodes = settings::nodes(config);
    let shards: Vec<u32> = ring.shards().iter().map(|shard| shard.shard).collect();
    let specs: Vec<_> = nodes
        .iter()
        .map(|n| NodeSpec {
            id: n.id,
            weight: n.weight,
            zone: n.zone.clone(),
        })
        .collect();
    let placement = place(&shards, &specs, config.replication_factor as usize)?;
    let mut next_replica: ReplicaId = FIRST_ALLOTTED_REPLICA;
    let mut groups = BTreeMap::new();
    let meta: Vec<ReplicaInfo> = identity
        .meta_replicas
        .iter()
        .map(|&(node, replica)| ReplicaInfo { replica, node })
        .collect();
    let bootstrapping_node = nodes.iter().map(|n| n.id).min().context("peers is empty")?;
    groups.insert(META_GROUP, GroupInfo::bootstrapped(meta, bootstrapping_node));
    for (shard, holders) in &placement.assignments {
        let replicas: Vec<ReplicaInfo> = holders
            .iter()
            .zip(next_replica..)
            .map(|(&node, replica)| ReplicaInfo { replica, node })
            .collect();
        next_replica += replicas.len() as u64;
        let preferred_leader = *holders.first().context("a shard without replicas")?;
        groups.insert(*shard, GroupInfo::bootstrapped(replicas, preferred_leader));
    }
    let limits = ClusterLimits::new(|limit| config.limits.get(limit));
    Ok(Cluster {
        id: identity.cluster_id.clone(),
        ring: ring.encode(),
        replication_factor: config.replication_factor,
        limits,
        nodes: nodes.into_iter().map(|n| (n.id, n)).collect(),
        groups,
        next_replica,
        joins: BTreeMap::new(),
        tenants: Tenants::new(&limits, |limit| config.limits.get(limit)),
        level: level::FIRST,
        access: Arc::default(),
        scraping: Arc::default(),
        documents: Arc::default(),
        members: Arc::default(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_config::{Peer, Peers};

    #[test]
    fn three_nodes_get_every_shard_and_share_the_leaders() {
        let peer = |id: u64| Peer {
            id,
            grpc: quorate_config::HostPort::parse(&format!("127.0.0.1:{}", 7000 + id)).unwrap(),
            http: None,
            zone: None,
            weight: None,
        };
        let config = Config {
            node_id: 1,
            peers: Peers((1..=3).map(peer).collect()),
            ..Config::default()
        };
        let identity = Identity {
            cluster_id: "c".into(),
            origin: String::new(),
            node_id: 1,
            meta_replica: Some(1),
            meta_replicas: vec![(1, 1), (2, 2), (3, 3)],
            bootstrap_progress: None,
            database: false,
        };
        let ring = first_ring(&config).unwrap();
        let cluster = describe(&config, &identity, &ring).unwrap();
        assert_eq!(cluster.groups.len(), 9);
        let mut led = BTreeMap::new();
        let mut ids = std::collections::BTreeSet::new();
        for (group, info) in cluster.groups.iter().filter(|(g, _)| **g != META_GROUP) {
            assert_eq!(info.replicas.len(), 3, "{group}");
            *led.entry(info.preferred_leader).or_insert(0) += 1;
            assert!(
                info.replicas.iter().all(|r| ids.insert(r.replica)),
                "replica ids are unique"
            );
        }
        assert!(led.values().all(|n| (2..=3).contains(n)), "{led:?}");
        assert_eq!(describe(&config, &identity, &ring).unwrap(), cluster);
    }
}
