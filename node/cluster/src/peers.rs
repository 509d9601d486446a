//! The peer table: where nodes listen, one lazy connection for each peer and purpose, and whether the
//! peer answered lately. Raft membership holds replica ids only; addresses live here.
//!
//! Addresses of configured peers are those of the configuration: after all nodes got new ones, the
//! cluster finds itself again, although the meta state still has the old ones. The [`Roster`] says
//! who is a member: it adds the nodes that the configuration lacks, and drops those that were removed.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::RwLock;
use quorate_proto::internal::peer_client::PeerClient;
use quorate_proto::{
    CLUSTER_ID_HEADER, ErrorCode, FORMAT_LEVEL_HEADER, NODE_ID_HEADER, PASS_HEADER, REMOVED_HEADER, status,
};
use quorate_raft_log::ReplicaId;
use tokio::sync::{Notify, watch};
use tonic::metadata::{AsciiMetadataValue, MetadataMap};
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Response, Status};

use super::level;
use super::meta::NodeInfo;
use super::roster::Roster;

/// HTTP/2 windows and frames: larger than the defaults, which cost a third more CPU per byte.
pub const STREAM_WINDOW_BYTES: u32 = 4 << 20;
/// See [`STREAM_WINDOW_BYTES`].
pub const CONNECTION_WINDOW_BYTES: u32 = 16 << 20;
/// See [`STREAM_WINDOW_BYTES`].
pub const MAX_FRAME_BYTES: u32 = 256 << 10;
/// Largest message between nodes: a capped log read plus one entry, with room to spare.
pub const MAX_MESSAGE_BYTES: usize = 80 << 20;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// A peer that answered within this time counts as reachable.
const REACHABLE_WITHIN: Duration = Duration::from_secs(3);
/// A peer that was away for longer is compared again: a third node may have been restored meanwhile.
const ADMITTED_FOR: Duration = Duration::from_secs(60);

/// What a connection is for. Each purpose has its own, so that none waits behind another's bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Purpose {
    /// Raft entries.
    Log,
    /// Raft heartbeats and votes.
    Control,
    /// Raft snapshots.
    Snapshot,
    /// Writes for the leader.
    Forward,
    /// Read indexes, remote reads, cluster formation.
    Read,
}

#[derive(Debug)]
struct Peer {
    info: NodeInfo,
    configured: bool,
    /// Unset for a configured node that the roster lacks. It is only greeted, because it may know a newer roster.
    is_member: bool,
    /// Whether its gRPC address is one that it has told this node, and the meta state doesn't have yet.
    has_moved: bool,
    has_authority: bool,
    leaving: bool,
    /// When it was last found to fit together with this node.
    admitted: Option<Instant>,
    channels: HashMap<Purpose, Channel>,
    answered: Option<Instant>,
    release: Option<Release>,
}

/// What a node reports that it runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Release {
    /// Empty: the first release, which doesn't say.
    pub version: String,
    /// The newest formats that it knows, see [`level`].
    pub highest_level: u32,
}

impl Peer {
    fn new(info: NodeInfo, configured: bool) -> Peer {
        Peer {
            info,
            configured,
            is_member: true,
            has_moved: false,
            has_authority: false,
            leaving: false,
            admitted: None,
            channels: HashMap::new(),
            answered: None,
            release: None,
        }
    }

    /// Takes what the meta state says of the node. A configured address stays, and so does one that it has told.
    fn update(&mut self, info: NodeInfo) {
        self.has_moved &= self.info.grpc != info.grpc;
        if !self.configured && !self.has_moved {
            self.move_to(info.grpc);
        }
        if !self.configured || self.info.http.is_empty() {
            self.info.http = info.http;
        }
        (self.info.zone, self.info.weight) = (info.zone, info.weight);
    }

    fn move_to(&mut self, grpc: String) {
        if self.info.grpc != grpc {
            self.info.grpc = grpc;
            self.channels.clear();
            self.answered = None;
        }
    }
}

/// Makes a connection, which is dialled at its first use, to a node at an address.
pub type Connect = Box<dyn Fn(&Endpoint, u64, &str) -> Channel + Send + Sync>;

/// All nodes, this one included.
pub struct Peers {
    own: u64,
    own_header: AsciiMetadataValue,
    level_header: AsciiMetadataValue,
    pass: u128,
    pass_header: AsciiMetadataValue,
    connect: OnceLock<Connect>,
    planned_cluster_id: OnceLock<String>,
    /// The cluster id, and the header that also names the origin.
    cluster: OnceLock<(String, AsciiMetadataValue)>,
    /// Whether peers have to be admitted.
    admits: AtomicBool,
    /// Notified when a peer calls that isn't admitted.
    unadmitted_call: Notify,
    leaving: AtomicBool,
    unfit: AtomicBool,
    level: AtomicU32,
    table: RwLock<BTreeMap<u64, Peer>>,
    /// The newest roster. It is replaced only while `table` is locked.
    roster: watch::Sender<Option<Arc<Roster>>>,
    /// The index of the meta log up to which the roster is known to hold.
    roster_index: AtomicU64,
    /// Whether a peer has said that this node was removed.
    was_told_removed: AtomicBool,
    /// The node that last carried out a meta command of this one; 0 for none.
    meta_leader: AtomicU64,
}

impl Peers {
    /// A table of the configured peers. Nothing is dialled yet.
    pub fn new(own: u64, nodes: impl IntoIterator<Item = NodeInfo>) -> Arc<Peers> {
        let table = nodes
            .into_iter()
            .map(|info| (info.id, Peer::new(info, true)))
            .collect();
        let pass: u128 = rand::random();
        let mut pass_header = AsciiMetadataValue::try_from(format!("{pass:032x}"))
            .unwrap_or_else(|_| AsciiMetadataValue::from_static(""));
        pass_header.set_sensitive(true);
        Arc::new(Peers {
            own,
            pass,
            pass_header,
            connect: OnceLock::new(),
            planned_cluster_id: OnceLock::new(),
            own_header: AsciiMetadataValue::from(own),
            level_header: AsciiMetadataValue::from(level::HIGHEST),
            cluster: OnceLock::new(),
            admits: AtomicBool::new(false),
            unadmitted_call: Notify::new(),
            leaving: AtomicBool::new(false),
            unfit: AtomicBool::new(false),
            level: AtomicU32::new(level::FIRST),
            table: RwLock::new(table),
            roster: watch::Sender::new(None),
            roster_index: AtomicU64::new(0),
            was_told_removed: AtomicBool::new(false),
            meta_leader: AtomicU64::new(0),
        })
    }

    /// This node's id.
    pub fn own(&self) -> u64 {
        self.own
    }

    /// Sets how connections to other nodes are made. Only the first call counts, before anything is dialled.
    pub fn connect_by(&self, connect: Connect) {
        // The node's start sets it once.
        let _ = self.connect.set(connect);
    }

    /// Whether a pass is the one that this process shows its peers.
    pub fn is_own_pass(&self, pass: &[u8]) -> bool {
        pass.try_into()
            .is_ok_and(|pass| u128::from_be_bytes(pass) == self.pass)
    }

    /// Sets the cluster id and the origin that every call carries from now on. They never change.
    pub fn set_cluster(&self, id: &str, origin: &str) {
        if let Ok(value) = AsciiMetadataValue::try_from(cluster_header(id, origin)) {
            // A second call carries the same id: the data directory is bound to it.
            let _ = self.cluster.set((id.to_owned(), value));
        }
    }

    /// Whether this node belongs to this founding, or to none yet.
    pub(crate) fn may_belong_to(&self, id: &str, origin: &str) -> bool {
        let own = self.cluster.get();
        own.is_none_or(|(_, header)| *header == cluster_header(id, origin).as_str())
    }

    /// From now on, only `Hello` is exchanged with a peer until it is admitted.
    pub fn admit_none(&self) {
        self.admits.store(true, Ordering::Relaxed);
        for peer in self.table.write().values_mut() {
            peer.admitted = None;
        }
    }

    /// Notes whether the data directories of this node and of `node` fit together.
    pub(crate) fn admit(&self, node: u64, admitted: bool) {
        if let Some(peer) = self.table.write().get_mut(&node) {
            peer.admitted = admitted.then(Instant::now);
        }
    }

    /// Returns when a peer that isn't admitted has called, so that it can be probed at once.
    pub(crate) async fn unadmitted_call(&self) {
        self.unadmitted_call.notified().await;
    }

    /// Whether more than `Hello` may be exchanged with `node`. One that this node doesn't know yet has joined
    /// meanwhile, and has compared by itself.
    pub(crate) fn is_admitted(&self, node: u64) -> bool {
        let is_admitted = |peer: &Peer| peer.admitted.is_some_and(|at| at.elapsed() < ADMITTED_FOR);
        node == self.own
            || !self.admits.load(Ordering::Relaxed)
            || self.table.read().get(&node).is_none_or(is_admitted)
    }

    fn check_admitted(&self, node: u64) -> Result<(), Status> {
        if self.is_admitted(node) {
            return Ok(());
        }
        let what = format!(
            "node {} has not compared its starts with node {node}; retry",
            self.own
        );
        Err(status(ErrorCode::Starting, what))
    }

    /// Gives a cluster that is yet to be founded its id. Only the first call counts.
    pub fn plan_cluster_id(&self, id: &str) {
        // The node's start sets it once.
        let _ = self.planned_cluster_id.set(id.to_owned());
    }

    /// The id that a new cluster gets.
    pub(crate) fn new_cluster_id(&self) -> String {
        let planned = self.planned_cluster_id.get().cloned();
        planned.unwrap_or_else(|| format!("{:032x}", rand::random::<u128>()))
    }

    /// The cluster id; `None` while the cluster forms.
    pub fn cluster_id(&self) -> Option<&str> {
        self.cluster.get().map(|(id, _)| id.as_str())
    }

    /// Applies what the meta state says of other nodes. A changed address drops the old connections. Once there is a
    /// roster, which may be newer, this only adds nodes.
    pub fn update(&self, nodes: impl IntoIterator<Item = NodeInfo>) {
        let mut table = self.table.write();
        let has_roster = self.roster().is_some();
        for info in nodes
            .into_iter()
            .filter(|info| info.id != self.own && !self.is_removed(info.id))
        {
            match table.get_mut(&info.id) {
                Some(_) if has_roster => {}
                Some(peer) => peer.update(info),
                None => drop(table.insert(info.id, Peer::new(info, false))),
            }
        }
    }

    /// Follows `roster`, unless this node knows a newer one.
    pub fn adopt(&self, roster: Roster) {
        let mut table = self.table.write();
        let is_outdated = self.roster_index.fetch_max(roster.index, Ordering::Relaxed) >= roster.index;
        if is_outdated || self.roster().is_some_and(|known| known.has_same_members(&roster)) {
            return;
        }
        table.retain(|id, _| *id == self.own || !roster.removed.contains(id));
        for info in roster.nodes.values() {
            table
                .entry(info.id)
                .or_insert_with(|| Peer::new(info.clone(), false));
        }
        for (id, peer) in table.iter_mut().filter(|(id, _)| **id != self.own) {
            match roster.nodes.get(id) {
                Some(info) => peer.update(info.clone()),
                // `update` has added it from a newer state.
                None if !peer.configured => continue,
                None => {}
            }
            peer.is_member = roster.nodes.contains_key(id);
        }
        self.roster.send_replace(Some(Arc::new(roster)));
    }

    /// The newest roster.
    pub fn roster(&self) -> Option<Arc<Roster>> {
        self.roster.borrow().clone()
    }

    /// The newest roster, now and after each change.
    pub fn rosters(&self) -> watch::Receiver<Option<Arc<Roster>>> {
        self.roster.subscribe()
    }

    /// The index of the meta log up to which this node knows the members.
    pub(crate) fn roster_index(&self) -> u64 {
        self.roster_index.load(Ordering::Relaxed)
    }

    /// The node of a replica of the meta group, by the roster.
    pub(crate) fn node_of_meta_replica(&self, replica: ReplicaId) -> Option<u64> {
        let roster = self.roster()?;
        let held = roster.meta_replicas.iter().find(|(_, held)| **held == replica);
        held.map(|(node, _)| *node)
    }

    /// The nodes that vote in the meta group. Without a roster, all do.
    pub(crate) fn meta_voters(&self) -> Vec<u64> {
        match self.roster() {
            Some(roster) => roster.voters.iter().copied().collect(),
            None => self.table.read().keys().copied().collect(),
        }
    }

    /// The node that last carried out a meta command of this one.
    pub(crate) fn meta_leader(&self) -> Option<u64> {
        Some(self.meta_leader.load(Ordering::Relaxed)).filter(|node| *node != 0)
    }

    /// Notes that `node` has carried out a meta command.
    pub(crate) fn note_meta_leader(&self, node: u64) {
        self.meta_leader.store(node, Ordering::Relaxed);
    }

    /// Whether `node`, which may be this one, was removed from the cluster.
    pub fn is_removed(&self, node: u64) -> bool {
        (node == self.own && self.was_told_removed.load(Ordering::Relaxed))
            || (self.roster.borrow().as_ref()).is_some_and(|roster| roster.removed.contains(&node))
    }

    /// Refuses a caller that was removed. `cluster` is its header: a node of another founding must not end because of this.
    pub fn check_not_removed(&self, node: u64, cluster: Option<&str>) -> Result<(), Status> {
        if !self.is_removed(node) {
            return Ok(());
        }
        let mut refusal = status(
            ErrorCode::UnknownCaller,
            format!("node {node} was removed from the cluster"),
        );
        if cluster.is_none_or(|cluster| self.is_own_header(cluster)) {
            refusal
                .metadata_mut()
                .insert(REMOVED_HEADER, AsciiMetadataValue::from(node));
        }
        Err(refusal)
    }

    /// Notes whether a peer's refusal says that this node was removed.
    pub(crate) fn note_refusal(&self, refusal: &Status) {
        if refusal.metadata().get(REMOVED_HEADER) == Some(&self.own_header) {
            self.was_told_removed.store(true, Ordering::Relaxed);
        }
    }

    fn is_own_header(&self, cluster: &str) -> bool {
        self.cluster.get().is_some_and(|(_, own)| *own == cluster)
    }

    /// Notes where a caller listens. Its certificate must have proved that it is `node`.
    pub fn note_address(&self, node: u64, grpc: &str, metadata: &MetadataMap) {
        let cluster = metadata
            .get(CLUSTER_ID_HEADER)
            .and_then(|value| value.to_str().ok());
        if let Some(peer) = self.table.write().get_mut(&node)
            && cluster.is_some_and(|cluster| self.is_own_header(cluster))
            && !peer.configured
            && !grpc.is_empty()
            && peer.info.grpc != grpc
        {
            tracing::info!(node, grpc, "a peer has a new address");
            peer.move_to(grpc.to_owned());
            peer.has_moved = true;
        }
    }

    /// Notes whether `node`, which may be this one, can sign the certificates of new nodes.
    pub fn note_authority(&self, node: u64, has_authority: bool) {
        if let Some(peer) = self.table.write().get_mut(&node) {
            peer.has_authority = has_authority;
        }
    }

    /// Whether `node` can sign the certificates of new nodes.
    pub fn has_authority(&self, node: u64) -> bool {
        self.table
            .read()
            .get(&node)
            .is_some_and(|peer| peer.has_authority)
    }

    /// From now on this node tells its peers that it is stopping.
    pub fn leave(&self) {
        self.leaving.store(true, Ordering::Relaxed);
    }

    /// Sets whether this node may take writes, and so lead. Its probes report that to its peers.
    pub fn set_fit(&self, fit: bool) {
        self.unfit.store(!fit, Ordering::Relaxed);
    }

    /// Whether this node wants no leadership: it is stopping, or may take no writes.
    pub fn leaving(&self) -> bool {
        self.leaving.load(Ordering::Relaxed) || self.unfit.load(Ordering::Relaxed)
    }

    /// Notes whether `node` says that it wants no leadership.
    pub fn note_leaving(&self, node: u64, leaving: bool) {
        if let Some(peer) = self.table.write().get_mut(&node) {
            peer.leaving = leaving;
        }
    }

    /// Whether `node` can be given leadership: it answers, and wants it.
    pub fn may_lead(&self, node: u64) -> bool {
        match node == self.own {
            true => !self.leaving(),
            false => self.reachable(node) && self.table.read().get(&node).is_some_and(|p| !p.leaving),
        }
    }

    /// Notes what `node` says that it runs.
    pub fn note_release(&self, node: u64, version: &str, highest_level: u32) {
        if let Some(peer) = self.table.write().get_mut(&node) {
            peer.release = Some(Release {
                version: version.to_owned(),
                highest_level,
            });
        }
    }

    /// What `node` runs, if it ever answered.
    pub fn release(&self, node: u64) -> Option<Release> {
        if node == self.own {
            return Some(Release {
                version: env!("CARGO_PKG_VERSION").into(),
                highest_level: level::HIGHEST,
            });
        }
        self.table.read().get(&node)?.release.clone()
    }

    /// The newest formats that every node knows. An error names who doesn't answer.
    pub fn common_level(&self) -> Result<u32, String> {
        let mut common = level::HIGHEST;
        for node in self.others() {
            let release = self.release(node).filter(|_| self.reachable(node));
            let release = release.ok_or_else(|| {
                format!("node {node} doesn't answer, so nobody knows its version; start it and try again")
            })?;
            common = common.min(release.highest_level);
        }
        Ok(common)
    }

    /// From now on nodes that don't know the formats of this level are cut off. They would read too little.
    pub fn set_level(&self, level: u32) {
        self.level.store(level, Ordering::Relaxed);
    }

    fn check_level(&self, node: u64, highest: u32) -> Result<(), Status> {
        let level = self.level.load(Ordering::Relaxed);
        if highest >= level {
            return Ok(());
        }
        let what = format!(
            "node {node} runs a version that knows the formats up to level {highest}, and the cluster is at {level}; \
             start node {node} with the version of the others"
        );
        Err(status(ErrorCode::OutdatedNode, what))
    }

    /// Every member, in id order.
    pub fn nodes(&self) -> Vec<NodeInfo> {
        let table = self.table.read();
        table
            .values()
            .filter(|p| p.is_member)
            .map(|p| p.info.clone())
            .collect()
    }

    /// Ids of all members but this one.
    pub fn others(&self) -> Vec<u64> {
        let table = self.table.read();
        let others = table
            .iter()
            .filter(|(id, peer)| peer.is_member && **id != self.own);
        others.map(|(id, _)| *id).collect()
    }

    /// Ids of the other members, and of configured nodes that may have become members.
    pub(crate) fn greeted(&self) -> Vec<u64> {
        self.table
            .read()
            .keys()
            .copied()
            .filter(|id| *id != self.own)
            .collect()
    }

    /// A node's entry.
    pub fn info(&self, node: u64) -> Option<NodeInfo> {
        self.table.read().get(&node).map(|p| p.info.clone())
    }

    /// The connection to `node` for `purpose`; it is dialled at its first use.
    pub fn channel(&self, node: u64, purpose: Purpose) -> Result<Channel, Status> {
        let highest = {
            let table = self.table.read();
            table
                .get(&node)
                .and_then(|peer| Some(peer.release.as_ref()?.highest_level))
        };
        self.check_level(node, highest.unwrap_or(level::HIGHEST))?;
        self.check_admitted(node)?;
        self.dial(node, purpose)
    }

    /// As [`Self::channel`], whatever the node runs and whether or not it is admitted.
    pub(crate) fn dial(&self, node: u64, purpose: Purpose) -> Result<Channel, Status> {
        if let Some(channel) = self
            .table
            .read()
            .get(&node)
            .and_then(|p| p.channels.get(&purpose))
        {
            return Ok(channel.clone());
        }
        let mut table = self.table.write();
        let peer = table.get_mut(&node).ok_or_else(|| {
            status(
                ErrorCode::NotFound,
                format!("node {node} is not in the peer table"),
            )
        })?;
        if let Some(channel) = peer.channels.get(&purpose) {
            return Ok(channel.clone());
        }
        let endpoint = Endpoint::from_shared(format!("http://{}", peer.info.grpc))
            .map_err(|e| status(ErrorCode::Internal, format!("address of node {node}: {e}")))?
            .connect_timeout(CONNECT_TIMEOUT)
            .tcp_nodelay(true)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .http2_keep_alive_interval(Duration::from_secs(2))
            .keep_alive_timeout(Duration::from_secs(2))
            .keep_alive_while_idle(true);
        let channel = match self.connect.get() {
            Some(connect) => connect(&endpoint, node, &peer.info.grpc),
            None => endpoint.connect_lazy(),
        };
        peer.channels.insert(purpose, channel.clone());
        Ok(channel)
    }

    /// Sends one request to `node`. `timeout` includes connecting; after it, the status is `DeadlineExceeded`.
    pub async fn call<Q, A, F: Future<Output = Result<Response<A>, Status>>>(
        &self,
        node: u64,
        purpose: Purpose,
        question: Q,
        timeout: Duration,
        method: impl FnOnce(PeerClient<Channel>, Request<Q>) -> F,
    ) -> Result<A, Status> {
        let peer = PeerClient::new(self.channel(node, purpose)?).max_decoding_message_size(MAX_MESSAGE_BYTES);
        let answer = answer_within(timeout, method(peer, self.request(question, Some(timeout)))).await?;
        self.answered(node);
        Ok(answer.into_inner())
    }

    /// Notes that `node` answered.
    pub fn answered(&self, node: u64) {
        if let Some(peer) = self.table.write().get_mut(&node) {
            peer.answered = Some(Instant::now());
        }
    }

    /// Whether `node` answered lately.
    pub fn reachable(&self, node: u64) -> bool {
        node == self.own
            || self
                .table
                .read()
                .get(&node)
                .and_then(|p| p.answered)
                .is_some_and(|at| at.elapsed() < REACHABLE_WITHIN)
    }

    /// Wraps a message with the sender's identity and a deadline.
    pub fn request<T>(&self, message: T, timeout: Option<Duration>) -> Request<T> {
        let mut request = Request::new(message);
        let metadata = request.metadata_mut();
        metadata.insert(NODE_ID_HEADER, self.own_header.clone());
        metadata.insert(FORMAT_LEVEL_HEADER, self.level_header.clone());
        metadata.insert(PASS_HEADER, self.pass_header.clone());
        if let Some((_, id)) = self.cluster.get() {
            metadata.insert(CLUSTER_ID_HEADER, id.clone());
        }
        if let Some(timeout) = timeout {
            request.set_timeout(timeout);
        }
        request
    }

    /// The sending node of a call, refused when it belongs to another cluster, was removed, is too old or isn't admitted.
    pub fn caller(&self, metadata: &MetadataMap) -> Result<u64, Status> {
        let node = metadata
            .get(NODE_ID_HEADER)
            .and_then(|v| v.to_str().ok()?.parse().ok());
        let theirs = metadata.get(CLUSTER_ID_HEADER).and_then(|v| v.to_str().ok());
        let ours = self.cluster.get().and_then(|(_, header)| header.to_str().ok());
        match (node, theirs, ours) {
            (Some(node), Some(theirs), Some(ours)) if theirs == ours => {
                let highest = metadata.get(FORMAT_LEVEL_HEADER);
                let highest = highest.and_then(|v| v.to_str().ok()?.parse().ok());
                self.check_not_removed(node, Some(theirs))?;
                self.check_level(node, highest.unwrap_or(level::FIRST))?;
                self.check_admitted(node)
                    .inspect_err(|_| self.unadmitted_call.notify_one())?;
                Ok(node)
            }
            (_, _, None) => Err(status(
                ErrorCode::Starting,
                "this node is not bound to a cluster yet; retry",
            )),
            (_, theirs, Some(ours)) => Err(status(
                ErrorCode::WrongCluster,
                format!(
                    "caller is of cluster {}, this node is of {ours}; check the peers list of the caller",
                    theirs.unwrap_or("(none)")
                ),
            )),
        }
    }
}

/// The origin is part of the cluster's header, so that older versions refuse another founding too.
fn cluster_header(id: &str, origin: &str) -> String {
    match origin {
        "" => id.to_owned(),
        origin => format!("{id}/{origin}"),
    }
}

/// The answer of a peer, or `DeadlineExceeded` if it takes longer than `timeout`.
pub async fn answer_within<A>(
    timeout: Duration,
    asked: impl Future<Output = Result<A, Status>>,
) -> Result<A, Status> {
    let late = |_| Err(Status::deadline_exceeded(format!("no answer within {timeout:?}")));
    tokio::time::timeout(timeout, asked).await.unwrap_or_else(late)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn info(id: u64, grpc: &str, weight: f64) -> NodeInfo {
        NodeInfo {
            id,
            grpc: grpc.into(),
            http: String::new(),
            zone: String::new(),
            weight,
        }
    }

    #[test]
    fn configured_addresses_beat_those_of_the_meta_state() {
        let peers = Peers::new(1, [info(1, "a:1", 1.0), info(2, "b:1", 1.0)]);
        let mut old = info(2, "old:1", 3.0);
        old.http = "b:2".into();
        peers.update([info(1, "old:1", 3.0), old, info(3, "c:1", 1.0)]);
        assert_eq!(peers.info(1), Some(info(1, "a:1", 1.0)));
        let known = peers.info(2).unwrap();
        assert_eq!(
            (known.grpc.as_str(), known.http.as_str(), known.weight),
            ("b:1", "b:2", 3.0)
        );
        peers.update([info(3, "d:1", 1.0)]);
        assert_eq!(peers.info(3).unwrap().grpc, "d:1");
        assert_eq!(peers.others(), [2, 3]);
    }

    fn roster(index: u64, members: &[u64], removed: &[u64]) -> Roster {
        Roster {
            index,
            nodes: members.iter().map(|&id| (id, info(id, "meta:1", 1.0))).collect(),
            meta_replicas: members.iter().map(|&id| (id, 100 + id)).collect(),
            voters: members.iter().copied().take(1).collect(),
            removed: removed.iter().copied().collect(),
        }
    }

    #[test]
    fn the_newest_roster_decides_who_is_a_member() {
        let peers = Peers::new(1, [1, 2, 9].map(|id| info(id, "configured:1", 1.0)));
        peers.adopt(roster(5, &[1, 3], &[2]));
        peers.adopt(roster(4, &[1, 2], &[]));
        peers.update([info(2, "old:1", 1.0), info(3, "old:1", 1.0)]);
        assert_eq!((peers.others(), peers.greeted()), (vec![3], vec![3, 9]));
        assert_eq!(peers.info(3).unwrap().grpc, "meta:1");
        assert_eq!(
            (peers.meta_voters(), peers.node_of_meta_replica(103)),
            (vec![1], Some(3))
        );
        peers.adopt(roster(6, &[1, 3, 9], &[2]));
        assert_eq!(peers.others(), [3, 9]);
        assert_eq!(peers.info(9).unwrap().grpc, "configured:1");
    }

    #[test]
    fn a_removed_node_is_refused_and_only_one_of_this_founding_is_told() {
        let ours = Peers::new(1, [info(1, "a:1", 1.0)]);
        ours.set_cluster("x", "");
        ours.adopt(roster(1, &[1], &[2]));
        let removed = Peers::new(2, [info(2, "b:1", 1.0)]);
        removed.set_cluster("x", "");
        removed.note_refusal(&ours.check_not_removed(2, Some("x/other")).unwrap_err());
        assert!(!removed.is_removed(2));
        removed.note_refusal(&ours.caller(removed.request((), None).metadata()).unwrap_err());
        assert!(removed.is_removed(2));
    }

    #[test]
    fn an_address_that_a_peer_tells_holds_until_the_meta_state_has_it() {
        let peers = Peers::new(1, [info(1, "a:1", 1.0)]);
        peers.set_cluster("x", "");
        peers.adopt(roster(1, &[1, 2], &[]));
        peers.note_address(2, "new:1", &MetadataMap::new());
        assert_eq!(peers.info(2).unwrap().grpc, "meta:1");
        peers.note_address(2, "new:1", peers.request((), None).metadata());
        peers.adopt(roster(2, &[1, 2, 3], &[]));
        assert_eq!(peers.info(2).unwrap().grpc, "new:1");
    }

    /// Otherwise a node that may take no writes hands its leaderships over, and the others give them back.
    #[test]
    fn only_nodes_that_answer_and_stay_may_lead() {
        let peers = Peers::new(1, [info(1, "a:1", 1.0), info(2, "b:1", 1.0)]);
        assert!(peers.may_lead(1) && !peers.may_lead(2) && !peers.may_lead(9));
        peers.answered(2);
        assert!(peers.may_lead(2));
        peers.note_leaving(2, true);
        assert!(!peers.may_lead(2) && peers.reachable(2));
        peers.note_leaving(2, false);
        assert!(peers.may_lead(2));
        peers.set_fit(false);
        assert!(!peers.may_lead(1));
        peers.set_fit(true);
        assert!(peers.may_lead(1));
        peers.leave();
        peers.set_fit(true);
        assert!(!peers.may_lead(1));
    }

    #[tokio::test]
    async fn a_node_that_lacks_the_formats_of_the_cluster_is_cut_off() {
        let ours = Peers::new(1, [info(1, "a:1", 1.0), info(2, "b:1", 1.0)]);
        ours.set_cluster("x", "");
        let mut old = MetadataMap::new();
        old.insert(NODE_ID_HEADER, "2".parse().unwrap());
        old.insert(CLUSTER_ID_HEADER, "x".parse().unwrap());
        assert_eq!(ours.caller(&old).unwrap(), 2);
        ours.set_level(level::HIGHEST);
        let refused = ours.caller(&old).unwrap_err();
        assert_eq!(quorate_proto::code_of(&refused), ErrorCode::OutdatedNode);
        assert!(
            refused
                .message()
                .contains("start node 2 with the version of the others")
        );
        assert!(ours.channel(2, Purpose::Log).is_ok(), "it may be a new one");
        ours.note_release(2, "", level::FIRST);
        assert!(ours.channel(2, Purpose::Log).is_err() && ours.dial(2, Purpose::Read).is_ok());
        old.insert(FORMAT_LEVEL_HEADER, AsciiMetadataValue::from(level::HIGHEST));
        assert_eq!(ours.caller(&old).unwrap(), 2);
    }

    #[test]
    fn callers_of_another_cluster_are_refused() {
        let ours = Peers::new(1, [info(1, "a:1", 1.0)]);
        let theirs = Peers::new(2, [info(2, "b:1", 1.0)]);
        let call = |from: &Peers| from.request((), None).metadata().clone();
        let code = |result: Result<u64, Status>| result.map_err(|e| quorate_proto::code_of(&e));
        assert_eq!(code(ours.caller(&call(&theirs))), Err(ErrorCode::Starting));
        ours.set_cluster("x", "");
        assert_eq!(code(ours.caller(&call(&theirs))), Err(ErrorCode::WrongCluster));
        theirs.set_cluster("y", "");
        assert_eq!(code(ours.caller(&call(&theirs))), Err(ErrorCode::WrongCluster));
        ours.set_cluster("y", "");
        assert_eq!(ours.cluster_id(), Some("x"));
        let same = Peers::new(3, [info(3, "c:1", 1.0)]);
        same.set_cluster("x", "");
        assert_eq!(code(ours.caller(&call(&same))), Ok(3));
        let founded_again = Peers::new(3, [info(3, "c:1", 1.0)]);
        founded_again.set_cluster("x", "a1");
        assert_eq!(
            code(ours.caller(&call(&founded_again))),
            Err(ErrorCode::WrongCluster)
        );
    }
}
