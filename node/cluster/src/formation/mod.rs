//! How a cluster is bootstrapped, and how an empty node rejoins it.
//!
//! A node is *bound* once its data directory records the cluster that it belongs to. The peer with the lowest id
//! bootstraps the cluster, after every configured peer has responded and all are empty. It makes the cluster id, binds
//! itself, and then binds each peer. Each step depends only on what the data directory records, so a step can be
//! interrupted and repeated.
//!
//! An empty node that finds a bound peer never bootstraps, and never votes under its old replica ids. It asks the meta
//! group for new ids instead. A directory with a database but no identity may join in the same way, and is never part
//! of a bootstrap.
//!
//! Before it bootstraps, the node waits briefly for calls. A call from a member of an existing cluster (a *claim*)
//! means that the node belonged to that cluster and has lost its disk. In that case a node with certificates joins like
//! any other empty node, and a node without certificates waits.

mod bootstrap;
mod decision;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_api::Readiness;
use quorate_fault::mutant;
use quorate_proto::internal::HelloResponse;
use quorate_runtime::{Clock as _, SystemClock};

pub use self::bootstrap::bind_peers;
use self::bootstrap::{POLL, new_identity};
pub use self::decision::{Decision, Situation, Wait};
use super::binding::Binding;
use super::hello::hello;
use super::identity::{Identity, IdentityError};
use super::incarnations::StartError;
use super::instance::ClusterInstance;
use super::meta::{Command, NodeInfo, Reply};
use super::meta_replica::propose;
use super::peers::Peers;
use super::replacement;

/// The number of polls for which an empty node waits to be bound by a bootstrapping node, before it asks to join.
const JOIN_AFTER_POLLS: u32 = 15;
/// How long a bootstrapping node listens for members that look for it. This time is added to every first start.
const LISTEN_BEFORE_BOOTSTRAP: Duration = Duration::from_millis(400);
/// How long a bootstrapping node with certificates listens for members that look for it. This is longer, because the
/// first handshake of a process can take most of a second on a busy machine.
const LISTEN_WITH_CERTIFICATES: Duration = Duration::from_millis(1_500);

/// Waits until this node is bound to a cluster, and returns its identity. The node may be bound already. Otherwise it
/// becomes bound by bootstrapping a cluster, through a peer's bootstrap, or by joining.
pub async fn form(
    binding: &Binding,
    own: &NodeInfo,
    peers: &Arc<Peers>,
    readiness: &Readiness,
) -> Result<Identity, StartError> {
    let mut polls_bound_elsewhere = 0;
    // All attempts share one nonce, so that a repeated request gets the same replica ids.
    let nonce = rand::random();
    peers.set_incarnation(binding.incarnations().next_count());
    let listens_until = Instant::now() + listening_time(peers);
    loop {
        if let Some(identity) = binding.identity() {
            follow(peers, &identity.member_of())?;
            readiness.done("cluster");
            return Ok(identity);
        }
        let has_listened = Instant::now() >= listens_until;
        let situation = look(binding, peers).await;
        if peers.is_removed(own.id) {
            let dir = binding.dir().path().to_path_buf();
            let node = own.id;
            return Err(IdentityError::Removed { dir, node }.into());
        }
        match situation.decide() {
            Decision::Bootstrap if has_listened => {
                let identity = binding.bind_if_empty(new_identity(binding, peers))?;
                tracing::info!(cluster = identity.cluster_id, "bootstrapping a new cluster");
                continue;
            }
            Decision::Bootstrap => {}
            Decision::Join(instance) if mutant!("wiped_keeps_id") => {
                binding.bind_if_empty(old_identity(binding, peers, instance))?;
            }
            Decision::Join(instance) if polls_bound_elsewhere >= JOIN_AFTER_POLLS => {
                join(binding, own, peers, readiness, instance, nonce).await?;
            }
            Decision::Join(_) => {
                polls_bound_elsewhere += 1;
                readiness.wait_for("cluster", "the other nodes to admit this node");
            }
            Decision::AcceptClaim(by) => {
                tracing::warn!(
                    member = by.node_id,
                    at = by.grpc,
                    "this node is empty, and a running cluster looks for it; it rejoins that cluster instead of bootstrapping one"
                );
                binding.begin_to_rejoin();
                peers.accept_claim(&by);
            }
            Decision::Wait(wait) => {
                // Fail if the directory has a database without an identity. Such a directory can only join a running
                // cluster, so it mustn't wait for a bootstrap.
                if matches!(wait, Wait::Bootstrapper | Wait::Belongs(_)) {
                    binding.check_empty()?;
                }
                readiness.wait_for("cluster", wait.to_string());
            }
        }
        tokio::time::sleep(POLL).await;
    }
}

fn listening_time(peers: &Peers) -> Duration {
    if peers.has_certificates() {
        LISTEN_WITH_CERTIFICATES
    } else {
        LISTEN_BEFORE_BOOTSTRAP
    }
}

/// Asks all peers, and returns the resulting situation of this node.
async fn look(binding: &Binding, peers: &Arc<Peers>) -> Situation {
    let (responses, unreachable) = hello_all(peers).await;
    let claim = peers.claim().map(|claim| claim.by);
    Situation {
        own: peers.own(),
        terms: binding.bootstrap_terms(claim.is_some()),
        former: binding.former().map(Identity::member_of),
        responses,
        silent: unreachable,
        claim: claim.filter(|by| peers.info(by.node_id).is_none()),
        has_certificates: peers.has_certificates(),
        now_ms: SystemClock.now_ms(),
    }
}

/// Makes this process identify itself as a member of the given cluster instance in all calls. The instance can be set
/// only once.
fn follow(peers: &Peers, ClusterInstance { cluster_id, origin }: &ClusterInstance) -> Result<(), StartError> {
    peers.set_cluster(cluster_id, origin);
    let is_followed = peers.may_belong_to(cluster_id, origin);
    is_followed.then_some(()).ok_or(StartError::PeersChanged)
}

/// Returns the identity that this node had when the cluster was bootstrapped, as if it had lost nothing. Only the
/// planted bug `wiped_keeps_id` uses this.
fn old_identity(
    binding: &Binding,
    peers: &Peers,
    ClusterInstance { cluster_id, origin }: ClusterInstance,
) -> Identity {
    Identity {
        cluster_id,
        origin,
        bootstrap_progress: None,
        ..new_identity(binding, peers)
    }
}

async fn join(
    binding: &Binding,
    own: &NodeInfo,
    peers: &Peers,
    readiness: &Readiness,
    instance: ClusterInstance,
    nonce: u64,
) -> Result<(), StartError> {
    binding.begin_to_rejoin();
    follow(peers, &instance)?;
    let command = Command::Join {
        node: own.clone(),
        nonce,
    };
    match propose(peers, None, &command).await {
        Ok(Reply::Joined {
            meta_replica,
            meta_replicas,
        }) => {
            tracing::info!(meta_replica, "joining under new replica ids");
            binding.bind_if_empty(Identity {
                cluster_id: instance.cluster_id,
                origin: instance.origin,
                node_id: own.id,
                meta_replica: Some(meta_replica),
                meta_replicas,
                bootstrap_progress: None,
                database: false,
            })?;
        }
        Ok(Reply::Refused(why)) => {
            readiness.wait_for("cluster", format!("the meta group to admit this node: {why}"))
        }
        Ok(Reply::Done | Reply::Leased(_) | Reply::LeaseAwaits(_) | Reply::Document(_)) => {
            readiness.wait_for("cluster", "a response of the meta group that names replica ids")
        }
        Err(error) => {
            // The error stays out of the readiness reason, because it differs with each attempt and each new reason is
            // logged.
            tracing::debug!(error = error.message, "the meta group has not answered");
            let advice = replacement::advice(own.id);
            let reason = format!("the meta group to answer, because this node has to rejoin. {advice}");
            readiness.wait_for("cluster", reason);
        }
    }
    Ok(())
}

/// Asks every peer who it is. Returns the responses, and a description of each peer that didn't respond or responded
/// with an unexpected node id.
async fn hello_all(peers: &Arc<Peers>) -> (BTreeMap<u64, HelloResponse>, Vec<String>) {
    let calls = peers
        .nodes()
        .into_iter()
        .filter(|n| n.id != peers.own())
        .map(|node| async move {
            let reply = hello(peers, node.id).await;
            (node, reply)
        });
    let mut responses = BTreeMap::new();
    let mut unreachable = Vec::new();
    for (node, reply) in futures_util::future::join_all(calls).await {
        match reply {
            Ok(response) if response.node_id == node.id => {
                responses.insert(node.id, response);
            }
            Ok(response) => unreachable.push(format!(
                "node {} at {} calls itself node {}; correct the peers list",
                node.id, node.grpc, response.node_id
            )),
            Err(_) => unreachable.push(format!("node {} at {}", node.id, node.grpc)),
        }
    }
    (responses, unreachable)
}
