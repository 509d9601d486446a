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
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_api::Readiness;
use quorate_fault::mutant;
use quorate_proto::NODE_ID_HEADER;
use quorate_proto::internal::peer_client::PeerClient;
use quorate_proto::internal::{FoundRequest, HelloRequest, HelloResponse, MetaReplica, NodeAddress};
use quorate_raft_log::{LogKey, ReplicaId};
use tonic::metadata::MetadataMap;

use super::connectivity::SUSPECT_AFTER;
use super::identity::{DataDir, Founding, Identity, IdentityError};
use super::level;
use super::meta::{Command, FIRST_RESTORED_REPLICA, NodeInfo, Reply};
use super::meta_replica::propose;
use super::peers::{Peers, Purpose, answer_within, now};
use super::pending_join::PendingJoin;
use super::roster::Roster;
use super::starts::{StartError, Starts};

const POLL: Duration = Duration::from_millis(200);
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
const GOODBYE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long an empty node leaves a founder the chance to bind it before it asks to join.
const JOIN_AFTER_POLLS: u32 = 15;
/// How long an empty node without peers listens for members that look for it. Every first start takes that much longer.
const LISTEN_BEFORE_FOUNDING: Duration = Duration::from_millis(400);
/// The same with certificates. The first handshake of a process can take most of a second on a busy machine.
const LISTEN_WITH_CERTIFICATES: Duration = Duration::from_millis(1_500);

/// The data directory and what it is bound to, shared with the gRPC service that peers call.
#[derive(Debug)]
pub struct Binding {
    dir: Arc<DataDir>,
    identity: Mutex<Option<Identity>>,
    starts: Arc<Starts>,
    own: u64,
    /// Whether a founding has to restore a backup.
    restores: AtomicBool,
}

impl Binding {
    /// Reads the identity and the starts of a locked data directory.
    pub fn open(dir: DataDir, own: u64) -> Result<Arc<Binding>, StartError> {
        let dir = Arc::new(dir);
        let identity = dir.identity(own)?;
        let starts = Arc::new(Starts::open(dir.clone())?);
        if let Some(identity) = &identity {
            PendingJoin::forget(&dir)?;
            starts.bound_to(identity);
        }
        Ok(Arc::new(Binding {
            dir,
            identity: Mutex::new(identity),
            starts,
            own,
            restores: AtomicBool::new(false),
        }))
    }

    /// From now on, this node takes part only in a founding that restores a backup.
    pub fn expect_restore(&self) {
        self.restores.store(true, Ordering::Relaxed);
    }

    /// The starts of this node and its peers.
    pub fn starts(&self) -> &Arc<Starts> {
        &self.starts
    }

    /// What the node is bound to.
    pub fn identity(&self) -> Option<Identity> {
        self.identity.lock().clone()
    }

    /// The data directory.
    pub fn dir(&self) -> &DataDir {
        &self.dir
    }

    /// Answers a peer's `Hello`.
    pub fn hello(&self, request: &HelloRequest, now_ms: i64) -> HelloResponse {
        let identity = self.identity.lock();
        let founding = identity.as_ref().and_then(|i| i.founding.as_ref());
        HelloResponse {
            node_id: self.own,
            cluster_id: identity
                .as_ref()
                .map(|i| i.cluster_id.clone())
                .unwrap_or_default(),
            now_ms,
            awaiting_caller: founding.is_some_and(|f| !f.bound.contains(&request.node_id)),
            version: env!("CARGO_PKG_VERSION").into(),
            highest_level: level::HIGHEST,
            origin: identity.as_ref().map(|i| i.origin.clone()).unwrap_or_default(),
            starts: self.starts.report(request),
            ..HelloResponse::default()
        }
    }

    /// Binds an empty node to the founder's cluster. It is idempotent. `Err` says why it is refused.
    pub fn found(&self, request: &FoundRequest) -> Result<(), String> {
        let mut identity = self.identity.lock();
        if let Some(bound) = identity.as_ref() {
            if bound.is_of(&request.cluster_id, &request.origin) {
                return Ok(());
            }
            return Err(format!(
                "node {} belongs to cluster {} already",
                self.own, bound.cluster_id
            ));
        }
        self.dir.check_empty().map_err(|e| e.to_string())?;
        let meta_replicas: Vec<_> = request
            .meta_replicas
            .iter()
            .map(|m| (m.node, m.replica))
            .collect();
        let Some(own) = meta_replicas.iter().find(|(node, _)| *node == self.own) else {
            return Err(format!(
                "the founder's peers list lacks node {}; make the lists equal",
                self.own
            ));
        };
        if (own.1 >= FIRST_RESTORED_REPLICA) != self.restores.load(Ordering::Relaxed) {
            return Err(format!(
                "only one of nodes {} and {} has restore_from; stop all nodes, empty their data directories, and give \
                 all of them the key or none",
                request.founder, self.own
            ));
        }
        let new = Identity {
            cluster_id: request.cluster_id.clone(),
            origin: request.origin.clone(),
            node_id: self.own,
            meta_replica: Some(own.1),
            meta_replicas,
            founding: None,
            database: false,
        };
        self.dir.bind(&new).map_err(|e| e.to_string())?;
        self.starts.bound_to(&new);
        *identity = Some(new);
        Ok(())
    }

    /// `Err` when the database should be in `dir` and is not.
    pub fn database_expected(&self, dir: &Path) -> Result<(), IdentityError> {
        let expected = self.identity.lock().as_ref().is_some_and(|i| i.database);
        let found = std::fs::metadata(dir.join("CURRENT")).is_ok();
        match expected && !found {
            true => Err(IdentityError::DatabaseLost {
                dir: self.dir.path().to_path_buf(),
                database: dir.to_path_buf(),
            }),
            false => Ok(()),
        }
    }

    /// Notes that the database exists, before anything in it counts. `stored` are the replicas that it has logs of.
    pub fn database_created(&self, stored: &[LogKey]) -> Result<(), IdentityError> {
        // A node that has just joined gets ids from its meta replica's upwards. Its own cluster gave it only lower ones.
        let joined = self
            .identity()
            .filter(|i| !i.database)
            .and_then(|i| i.meta_replica);
        let is_reused = |first| stored.iter().any(|log| log.replica >= first);
        if joined.is_some_and(is_reused) && !mutant!("founds_over_data") {
            let dir = self.dir.path().to_path_buf();
            return Err(IdentityError::OtherDatabase { dir });
        }
        self.update(|identity| identity.database = true)
    }

    /// Changes the identity of a bound node durably.
    pub fn update(&self, change: impl FnOnce(&mut Identity)) -> Result<(), IdentityError> {
        let mut identity = self.identity.lock();
        if let Some(known) = identity.as_mut() {
            let mut new = known.clone();
            change(&mut new);
            self.dir.bind(&new)?;
            *known = new;
        }
        Ok(())
    }

    /// `Err` if the directory has data and is still not bound. The founder may have bound it since it was asked.
    fn check_empty(&self) -> Result<(), IdentityError> {
        match *self.identity.lock() {
            Some(_) => Ok(()),
            None => self.dir.check_empty(),
        }
    }

    /// Binds unless the founder was faster. Returns the identity that is in force now.
    fn bind_if_empty(&self, new: Identity) -> Result<Identity, IdentityError> {
        let mut identity = self.identity.lock();
        if let Some(bound) = identity.as_ref() {
            return Ok(bound.clone());
        }
        self.dir.bind(&new)?;
        self.starts.bound_to(&new);
        *identity = Some(new.clone());
        Ok(new)
    }
}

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
    peers.set_start_count(binding.starts.next_count());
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
            let first = match binding.restores.load(Ordering::Relaxed) {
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

/// Notifies every peer that this node is stopping, so that none gives it leadership any more.
pub async fn announce_shutdown(peers: &Arc<Peers>) {
    peers.leave();
    let calls = peers.others().into_iter().map(|node| async move {
        // A peer that doesn't answer can't hand leadership to this node either.
        let _ = tokio::time::timeout(GOODBYE_TIMEOUT, hello(peers, node)).await;
    });
    futures_util::future::join_all(calls).await;
}

/// Asks one peer who it is.
pub async fn hello(peers: &Peers, node: u64) -> Result<HelloResponse, tonic::Status> {
    // A node that is too old for all other calls gets this one, so that its upgrade is noticed.
    let channel = peers.dial(node, Purpose::Read)?;
    let own = peers.own_address();
    let request = HelloRequest {
        node_id: own.node_id,
        cluster_id: peers.cluster_id().unwrap_or_default().to_string(),
        leaving: peers.leaving(),
        all_starts: !peers.is_admitted(node),
        roster_index: peers.roster_index(),
        grpc: own.grpc,
        start_count: own.start_count,
        missing: peers.missing(),
        connectivity: Some(peers.own_report()),
    };
    let (began, mut client) = (now(), PeerClient::new(channel));
    let mut call = std::pin::pin!(answer_within(
        CALL_TIMEOUT,
        client.hello(peers.request(request, Some(CALL_TIMEOUT)))
    ));
    let reply = match tokio::time::timeout(SUSPECT_AFTER, &mut call).await {
        Ok(reply) => reply,
        Err(_) => {
            peers.suspects().add(node);
            call.await
        }
    };
    let reply = reply.inspect_err(|refusal| {
        peers.suspects().add(node);
        peers.note_refusal(refusal);
        peers.note_found(node, false);
    })?;
    let reply = reply.into_inner();
    let is_of_cluster = peers.cluster_id().is_some() && peers.may_belong_to(&reply.cluster_id, &reply.origin);
    peers.note_found(node, is_of_cluster && reply.node_id == node);
    // Another node may have taken over the address.
    if reply.node_id != node {
        peers.suspects().add(node);
        return Ok(reply);
    }
    if reply.cluster_id.is_empty() || peers.may_belong_to(&reply.cluster_id, &reply.origin) {
        peers.answered(node);
    }
    peers.note_release(node, &reply.version, reply.highest_level.max(level::FIRST));
    peers.note_authority(node, reply.has_authority);
    if is_of_cluster {
        peers.note_response(node, began);
        peers.note_led(node, reply.led.clone());
        peers.note_report(node, reply.connectivity.as_ref());
        peers.note_setup(node, reply.local_setup.clone().into_iter().collect());
        for address in &reply.addresses {
            peers.note_relayed_address(address);
        }
        // The roster of a peer that isn't admitted may be from a history that the cluster has lost.
        if peers.is_admitted(node)
            && let Ok(roster) = Roster::decode(&reply.roster)
        {
            peers.adopt(roster);
        }
    }
    Ok(reply)
}

/// Notes what the sender of a `Hello` says of itself. The transport has verified that it is the node that `metadata` names.
pub fn note_greeting(peers: &Peers, request: &HelloRequest, metadata: &MetadataMap) {
    let node = metadata.get(NODE_ID_HEADER);
    let node = node.and_then(|node| node.to_str().ok()?.parse().ok());
    if node == Some(request.node_id) && peers.is_from_own_cluster(metadata) {
        peers.note_address(NodeAddress {
            node_id: request.node_id,
            grpc: request.grpc.clone(),
            start_count: request.start_count,
        });
    }
    if let Ok(node) = peers.caller(metadata) {
        peers.note_leaving(node, request.leaving);
        peers.note_report(node, request.connectivity.as_ref());
    }
}

/// Answers a peer's `Hello`, with the roster if the peer's is older, and the addresses of the nodes that it misses.
pub fn answer_hello(binding: &Binding, peers: &Peers, request: &HelloRequest, now_ms: i64) -> HelloResponse {
    let newer = peers
        .roster()
        .filter(|roster| roster.index > request.roster_index);
    HelloResponse {
        roster: newer.map(|roster| roster.encode()).unwrap_or_default().into(),
        has_authority: peers.has_authority(peers.own()),
        addresses: peers.told_addresses(&request.missing),
        local_setup: peers.own_setup().into_iter().collect(),
        connectivity: Some(peers.own_report()),
        led: peers.own_led(),
        ..binding.hello(request, now_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn binding(dir: &std::path::Path, own: u64) -> Arc<Binding> {
        Binding::open(DataDir::open(dir).unwrap(), own).unwrap()
    }

    fn from(node_id: u64) -> HelloRequest {
        HelloRequest {
            node_id,
            ..HelloRequest::default()
        }
    }

    fn found(cluster: &str) -> FoundRequest {
        let meta_replicas = (1..=3).map(|n| MetaReplica { node: n, replica: n }).collect();
        FoundRequest {
            cluster_id: cluster.into(),
            origin: String::new(),
            founder: 1,
            meta_replicas,
        }
    }

    #[test]
    fn an_empty_node_is_bound_once_and_for_one_cluster() {
        let tmp = tempfile::tempdir().unwrap();
        {
            let node = binding(tmp.path(), 2);
            assert_eq!(node.hello(&from(1), 5).cluster_id, "");
            node.found(&found("a")).unwrap();
            node.found(&found("a")).unwrap();
            assert!(
                node.found(&found("b"))
                    .unwrap_err()
                    .contains("belongs to cluster a")
            );
        }
        let reopened = binding(tmp.path(), 2);
        assert_eq!(reopened.identity().unwrap().meta_replica, Some(2));
        assert_eq!(reopened.hello(&from(1), 5).cluster_id, "a");
    }

    #[test]
    fn a_founder_binds_no_directory_with_data() {
        let tmp = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(tmp.path().join("db/journal")).unwrap();
        let refused = binding(tmp.path(), 2).found(&found("a")).unwrap_err();
        assert!(refused.contains("has a database but no IDENTITY"), "{refused}");
    }

    #[test]
    fn a_node_that_joins_opens_no_old_log_under_a_new_id() {
        let tmp = tempfile::tempdir().unwrap();
        let node = binding(tmp.path(), 2);
        let joined = Identity {
            node_id: 2,
            meta_replica: Some(1_009),
            ..Identity::default()
        };
        node.bind_if_empty(joined).unwrap();
        let log = |replica| [LogKey { group: 1, replica }];
        assert!(node.database_created(&log(1_010)).is_err());
        node.database_created(&log(1_008)).unwrap();
        node.database_created(&log(1_010)).unwrap();
    }

    #[test]
    fn a_founder_awaits_only_whom_it_has_not_bound() {
        let tmp = tempfile::tempdir().unwrap();
        let node = binding(tmp.path(), 1);
        let identity = Identity {
            cluster_id: "a".into(),
            origin: String::new(),
            node_id: 1,
            meta_replica: Some(1),
            meta_replicas: vec![(1, 1), (2, 2), (3, 3)],
            founding: Some(Founding { bound: vec![1, 2] }),
            database: true,
        };
        node.bind_if_empty(identity).unwrap();
        assert!(node.hello(&from(3), 0).awaiting_caller);
        assert!(!node.hello(&from(2), 0).awaiting_caller);
    }

    #[test]
    fn a_node_missing_from_the_founders_list_is_not_bound() {
        let tmp = tempfile::tempdir().unwrap();
        assert!(
            binding(tmp.path(), 9)
                .found(&found("a"))
                .unwrap_err()
                .contains("lacks node 9")
        );
    }
}
