//! How a cluster is founded, and how an empty node rejoins it.
//!
//! The peer with the lowest id founds: once every configured peer has answered and all are empty, it
//! makes the cluster id, binds itself, then binds each peer. All else follows from what a data
//! directory is bound to, so that every step can be repeated and interrupted anywhere. An empty node
//! that meets a bound peer never founds and never votes under its old replica ids: it asks the meta
//! group for new ones. A directory with a database but no identity may join like this, and is never part of a founding.
//!
//! A node without peers listens for a moment before it founds. If a member of a cluster looks for it, it has founded that
//! cluster before and has lost its disk. With certificates it joins like any other empty node, and without it waits.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::Readiness;
use quorate_fault::mutant;
use quorate_proto::internal::{FoundRequest, HelloResponse, MetaReplica};
use quorate_raft_log::ReplicaId;

use super::binding::Binding;
use super::hello::{CALL_TIMEOUT, hello};
use super::identity::{Founding, Identity, IdentityError};
use super::level;
use super::meta::{Command, FIRST_RESTORED_REPLICA, NodeInfo, Reply};
use super::meta_replica::propose;
use super::peers::{Peers, Purpose};

const POLL: Duration = Duration::from_millis(200);
/// How long an empty node leaves a founder the chance to bind it before it asks to join.
const JOIN_AFTER_POLLS: u32 = 15;
/// How long an empty node without peers listens for members that look for it. Every first start takes that much longer.
const LISTEN_BEFORE_FOUNDING: Duration = Duration::from_millis(400);
/// The same with certificates. The first handshake of a process can take most of a second on a busy machine.
const LISTEN_WITH_CERTIFICATES: Duration = Duration::from_millis(1_500);

/// Runs until this node is bound: by founding, by a founder, by joining, or long ago.
pub async fn form(
    binding: &Binding,
    own: &NodeInfo,
    peers: &Arc<Peers>,
    readiness: &Readiness,
) -> Result<Identity, IdentityError> {
    let mut polls_bound_elsewhere = 0;
    // All attempts share one nonce, so that a repeated request gets the same replica ids.
    let nonce = rand::random();
    peers.set_start_count(binding.starts().next_count());
    let is_claimed = binding.identity().is_none() && is_claimed(peers, readiness).await;
    loop {
        if let Some(identity) = binding.identity() {
            peers.set_cluster(&identity.cluster_id, &identity.origin);
            readiness.done("cluster");
            return Ok(identity);
        }
        let (answers, silent) = hello_all(peers).await;
        if peers.is_removed(own.id) {
            let (dir, node) = (binding.dir().path().to_path_buf(), own.id);
            return Err(IdentityError::Removed { dir, node });
        }
        let foundings = most_common_foundings(&answers);
        if foundings.len() > 1 {
            let reason =
                "the peers to agree: they belong to different foundings of a cluster, so one has an old disk";
            readiness.wait_for("cluster", reason);
        } else if let Some(bound) = foundings.first() {
            polls_bound_elsewhere += 1;
            let awaited = answers.values().any(|a| a.awaiting_caller);
            if mutant!("wiped_keeps_id") {
                binding.bind_if_empty(old_identity(own.id, peers, bound))?;
                continue;
            }
            if !awaited && polls_bound_elsewhere >= JOIN_AFTER_POLLS {
                join(binding, own, peers, readiness, bound, nonce).await?;
            } else {
                if awaited {
                    binding.check_empty()?;
                }
                readiness.wait_for("cluster", "the other nodes to admit this node");
            }
        } else if !silent.is_empty() {
            readiness.wait_for(
                "cluster",
                format!("peers that have not answered yet: {}", silent.join(", ")),
            );
        } else if is_claimed {
            readiness.wait_for("cluster", "a member of the cluster that has looked for this node");
        } else if peers.others().iter().all(|id| *id > own.id) {
            binding.check_empty()?;
            let first = match binding.expects_restore() {
                true => FIRST_RESTORED_REPLICA,
                false => 1,
            };
            let identity = binding.bind_if_empty(found_identity(own.id, peers, first))?;
            tracing::info!(cluster = identity.cluster_id, "founding a new cluster");
            continue;
        } else {
            binding.check_empty()?;
            readiness.wait_for("cluster", "the peer with the lowest id to found the cluster");
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Whether a cluster looks for this node although it has no peers. The member that has called is then its peer.
async fn is_claimed(peers: &Peers, readiness: &Readiness) -> bool {
    if !peers.is_alone() {
        return false;
    }
    let listening = match peers.has_certificates() {
        true => LISTEN_WITH_CERTIFICATES,
        false => LISTEN_BEFORE_FOUNDING,
    };
    tokio::time::sleep(listening).await;
    let Some(claim) = peers.claim() else {
        return false;
    };
    // Without a certificate, this may be an unrelated server on the port of a stopped member, whose replicas it would replace.
    if !peers.has_certificates() {
        let (own, member, at) = (peers.own(), claim.by.node_id, claim.by.grpc);
        let decision = format!(
            "node {member} at {at} looks for this empty node as a member of its cluster. If this node has lost its disk, \
             start it with --join {at} and a token from `quorate cluster invite --node {own}`. To found a new cluster, give it \
             another grpc_listen"
        );
        tracing::error!("{decision}");
        readiness.wait_for("cluster", format!("a decision: {decision}"));
        while peers.claim().is_some() {
            tokio::time::sleep(POLL).await;
        }
        return false;
    }
    tracing::warn!(
        member = claim.by.node_id,
        at = claim.by.grpc,
        "this node is empty, and a running cluster looks for it; it rejoins that cluster instead of founding one"
    );
    peers.accept_claim(&claim);
    true
}

/// An answer from each of the foundings that most peers belong to.
fn most_common_foundings(answers: &BTreeMap<u64, HelloResponse>) -> Vec<&HelloResponse> {
    let mut foundings: BTreeMap<_, Vec<&HelloResponse>> = BTreeMap::new();
    for answer in answers.values().filter(|a| !a.cluster_id.is_empty()) {
        foundings
            .entry((&answer.cluster_id, &answer.origin))
            .or_default()
            .push(answer);
    }
    let most = foundings.values().map(Vec::len).max();
    let common = foundings.values().filter(|members| Some(members.len()) == most);
    common.filter_map(|members| members.first().copied()).collect()
}

/// The founder's remaining work: bind every peer. Runs beside the meta group, which needs only a
/// majority of them.
pub async fn bind_peers(binding: Arc<Binding>, peers: Arc<Peers>, readiness: Arc<Readiness>) {
    loop {
        let Some(identity) = binding.identity() else {
            return;
        };
        let Some(founding) = identity.founding.clone() else {
            readiness.done("founding");
            return;
        };
        let unbound: Vec<u64> = peers
            .others()
            .into_iter()
            .filter(|id| !founding.bound.contains(id))
            .collect();
        if unbound.is_empty() {
            if let Err(e) = binding.update(|identity| identity.founding = None) {
                tracing::error!(error = %e, "can't record that the cluster is founded");
            }
            continue;
        }
        for node in unbound {
            match bind_peer(&peers, &identity, node).await {
                Ok(()) => {
                    let noted = binding.update(|identity| {
                        if let Some(founding) = &mut identity.founding {
                            founding.bound.push(node);
                        }
                    });
                    if let Err(e) = noted {
                        tracing::error!(error = %e, node, "can't record that a node is bound");
                    }
                }
                Err(e) => readiness.wait_for("founding", format!("node {node} to be bound: {e}")),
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

/// Meta replica ids at founding follow from the positions of the nodes, so that every founder that
/// ever tries picks the same.
fn found_identity(own: u64, peers: &Peers, first: ReplicaId) -> Identity {
    let meta_replicas: Vec<(u64, ReplicaId)> = peers
        .nodes()
        .iter()
        .zip(first..)
        .map(|(node, replica)| (node.id, replica))
        .collect();
    // An older version would be bound without the origin.
    let all_know_origins = peers.common_level().is_ok_and(|common| common >= level::ORIGIN);
    let origin =
        (all_know_origins && !mutant!("origin_ignored")).then(|| format!("{:016x}", rand::random::<u64>()));
    Identity {
        cluster_id: peers.new_cluster_id(),
        origin: origin.unwrap_or_default(),
        node_id: own,
        meta_replica: meta_replicas
            .iter()
            .find(|(node, _)| *node == own)
            .map(|(_, r)| *r),
        meta_replicas,
        founding: Some(Founding { bound: vec![own] }),
        database: false,
    }
}

/// What this node was when the cluster was founded, as if it had lost nothing.
fn old_identity(own: u64, peers: &Peers, bound: &HelloResponse) -> Identity {
    Identity {
        cluster_id: bound.cluster_id.clone(),
        origin: bound.origin.clone(),
        founding: None,
        ..found_identity(own, peers, 1)
    }
}

async fn join(
    binding: &Binding,
    own: &NodeInfo,
    peers: &Peers,
    readiness: &Readiness,
    bound: &HelloResponse,
    nonce: u64,
) -> Result<(), IdentityError> {
    readiness.wait_for(
        "cluster",
        "new replica ids from the meta group, because this node came back empty",
    );
    peers.set_cluster(&bound.cluster_id, &bound.origin);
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
                cluster_id: bound.cluster_id.clone(),
                origin: bound.origin.clone(),
                node_id: own.id,
                meta_replica: Some(meta_replica),
                meta_replicas,
                founding: None,
                database: false,
            })?;
        }
        Ok(Reply::Refused(why)) => {
            readiness.wait_for("cluster", format!("the meta group to admit this node: {why}"))
        }
        Ok(Reply::Done | Reply::Leased(_) | Reply::LeaseAwaits(_) | Reply::Document(_)) => {
            readiness.wait_for("cluster", "an answer of the meta group that names replica ids")
        }
        Err(e) => readiness.wait_for("cluster", format!("the meta group to answer: {}", e.message)),
    }
    Ok(())
}

/// Asks every peer who it is. Returns the answers and, as text, who did not answer and why.
async fn hello_all(peers: &Arc<Peers>) -> (BTreeMap<u64, HelloResponse>, Vec<String>) {
    let calls = peers
        .nodes()
        .into_iter()
        .filter(|n| n.id != peers.own())
        .map(|node| async move {
            let reply = hello(peers, node.id).await;
            (node, reply)
        });
    let mut answers = BTreeMap::new();
    let mut silent = Vec::new();
    for (node, reply) in futures_util::future::join_all(calls).await {
        match reply {
            Ok(answer) if answer.node_id == node.id => {
                answers.insert(node.id, answer);
            }
            Ok(answer) => silent.push(format!(
                "node {} at {} calls itself node {}; correct the peers list",
                node.id, node.grpc, answer.node_id
            )),
            Err(_) => silent.push(format!("node {} at {}", node.id, node.grpc)),
        }
    }
    (answers, silent)
}
