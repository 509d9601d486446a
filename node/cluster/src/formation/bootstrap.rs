//! What the node that bootstraps a cluster does: it creates the cluster's identity, and binds its peers to it.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::Readiness;
use quorate_fault::mutant;
use quorate_proto::internal::{FoundRequest, MetaReplica};
use quorate_raft_log::ReplicaId;
use quorate_runtime::{Clock as _, SystemClock};

use crate::binding::Binding;
use crate::hello::CALL_TIMEOUT;
use crate::identity::{BootstrapProgress, Identity};
use crate::instance::ClusterInstance;
use crate::level;
use crate::meta::FIRST_RESTORED_REPLICA;
use crate::peers::{Peers, Purpose};

/// The pause between two attempts of each step of the formation.
pub(super) const POLL: Duration = Duration::from_millis(200);

/// Binds every peer to the new cluster, which is the bootstrapping node's remaining work. The meta group starts
/// concurrently, because it needs only a majority of the peers.
pub async fn bind_peers(binding: Arc<Binding>, peers: Arc<Peers>, readiness: Arc<Readiness>) {
    loop {
        let Some(identity) = binding.identity() else {
            return;
        };
        let Some(progress) = identity.bootstrap_progress.clone() else {
            readiness.done("peer binding");
            return;
        };
        let unbound: Vec<u64> = peers
            .others()
            .into_iter()
            .filter(|id| !progress.bound.contains(id))
            .collect();
        if unbound.is_empty() {
            if let Err(e) = binding.update(|identity| identity.bootstrap_progress = None) {
                tracing::error!(error = %e, "can't record that the cluster is bootstrapped");
            }
            continue;
        }
        for node in unbound {
            match bind_peer(&peers, &identity, node).await {
                Ok(()) => {
                    let noted = binding.update(|identity| {
                        if let Some(progress) = &mut identity.bootstrap_progress {
                            progress.bound.push(node);
                        }
                    });
                    if let Err(e) = noted {
                        tracing::error!(error = %e, node, "can't record that a node is bound");
                    }
                }
                Err(e) => readiness.wait_for("peer binding", format!("node {node} to be bound: {e}")),
            }
        }
        tokio::time::sleep(POLL).await;
    }
}

async fn bind_peer(peers: &Peers, identity: &Identity, node: u64) -> Result<(), String> {
    let request = FoundRequest {
        cluster_id: identity.cluster_id.clone(),
        origin: identity.origin.clone(),
        founder: identity.node_id,
        meta_replicas: identity
            .meta_replicas
            .iter()
            .map(|(node, replica)| MetaReplica {
                node: *node,
                replica: *replica,
            })
            .collect(),
        first_level: peers.first_level(),
    };
    let reply = peers.call(
        node,
        Purpose::Read,
        request,
        CALL_TIMEOUT,
        |mut peer, request| async move { peer.found(request).await },
    );
    match reply.await.map(|reply| reply.refused) {
        Ok(refused) if refused.is_empty() => Ok(()),
        Ok(refused) => Err(refused),
        Err(e) => Err(e.message().to_string()),
    }
}

/// Creates the identity for a new cluster. The ids of the meta replicas follow from the positions of the nodes, so that
/// every attempt to bootstrap picks the same ids, whichever node makes it.
pub(super) fn new_identity(binding: &Binding, peers: &Peers) -> Identity {
    let own = peers.own();
    let cluster_id = peers.new_cluster_id();
    let nonce = rand::random();
    let (first, instance): (ReplicaId, _) = if binding.expects_restore() {
        (
            FIRST_RESTORED_REPLICA,
            ClusterInstance::restored(cluster_id, nonce),
        )
    } else {
        (1, ClusterInstance::empty(cluster_id, nonce, SystemClock.now_ms()))
    };
    let meta_replicas: Vec<(u64, ReplicaId)> = peers
        .nodes()
        .iter()
        .zip(first..)
        .map(|(node, replica)| (node.id, replica))
        .collect();
    let common_level = peers.common_level().ok();
    if let Some(level) = common_level {
        peers.note_bootstrap_level(level);
    }
    // The origin stays empty unless all nodes support it, because a node of an older version wouldn't store it.
    let all_know_origins = common_level.is_some_and(|common| common >= level::ORIGIN);
    let origin = (all_know_origins && !mutant!("origin_ignored")).then_some(instance.origin);
    Identity {
        cluster_id: instance.cluster_id,
        origin: origin.unwrap_or_default(),
        node_id: own,
        meta_replica: meta_replicas
            .iter()
            .find(|(node, _)| *node == own)
            .map(|(_, r)| *r),
        meta_replicas,
        bootstrap_progress: Some(BootstrapProgress { bound: vec![own] }),
        database: false,
    }
}
