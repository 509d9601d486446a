//! The peer table: the nodes that this one knows, and what each has said of itself. Raft membership holds replica ids
//! only; addresses live here.

mod addresses;
mod connections;
mod credentials;
mod inbound;
mod led;
mod links;
mod members;
mod setup;
mod shortages;
mod suspects;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::RwLock;
use quorate_api::Shortage;
use quorate_raft_log::GroupId;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;
use tonic::metadata::AsciiMetadataValue;
use tonic::transport::Channel;

use self::addresses::{Addresses, Claim};
pub(crate) use self::connections::give_up_when;
pub use self::connections::{
    CONNECT_TIMEOUT, CONNECTION_WINDOW_BYTES, Connect, Dial, MAX_FRAME_BYTES, MAX_MESSAGE_BYTES, Purpose,
    RelayRoute, STREAM_WINDOW_BYTES, response_within,
};
pub(crate) use self::links::now;
pub use self::setup::LocalSetup;
pub use self::suspects::Suspects;
use super::connectivity::Connectivity;
use super::level;
use super::member_list::MemberList;
use super::meta::NodeInfo;

/// A peer that responded within this time counts as reachable.
const REACHABLE_WITHIN: Duration = Duration::from_secs(3);

#[derive(Debug)]
struct Peer {
    /// The peer's properties. The gRPC address in it is the one in use.
    info: NodeInfo,
    addresses: Addresses,
    /// Whether the peer is a member. This is false for a configured node that the member list lacks. Such a node gets
    /// no calls except `Hello`, which it gets because it may know a newer member list.
    is_member: bool,
    /// Whether the peer has responded to the last `Hello`, as a node of this cluster instance.
    is_found: bool,
    /// Whether the peer belonged to no cluster when it last responded.
    is_empty: bool,
    has_authority: bool,
    leaving: bool,
    /// When the peer's data directory was last found to be consistent with this node's.
    admitted: Option<Instant>,
    channels: HashMap<Purpose, Channel>,
    /// Closes the `channels` when the peer gets another route.
    route_closed: CancellationToken,
    /// Whether another server may have responded at the peer's address since the peer's last response, for example
    /// because its DNS name was stale.
    was_mistaken: bool,
    answered: Option<Instant>,
    release: Option<Release>,
    setup: LocalSetup,
    /// The groups that the peer leads with a quorum, and when it said so.
    led: Option<(Vec<GroupId>, Instant)>,
}

/// Returns the message that the format level can't rise while `node` doesn't respond.
pub(crate) fn unknown_version(node: u64) -> String {
    format!("node {node} doesn't answer, so nobody knows its version; start it and try again")
}

/// The release that a node reports to be running.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Release {
    /// The version. It is empty for the first release, which doesn't report one.
    pub version: String,
    /// The highest format level that the node supports, see [`level`].
    pub highest_level: u32,
}

impl Peer {
    fn new(info: NodeInfo, configured: bool) -> Peer {
        let mut addresses = Addresses::default();
        if configured {
            addresses.configured = Some(info.grpc.clone())
        } else {
            addresses.listed = Some(info.grpc.clone())
        }
        Peer {
            info,
            addresses,
            is_member: true,
            is_found: false,
            is_empty: false,
            has_authority: false,
            leaving: false,
            admitted: None,
            channels: HashMap::new(),
            route_closed: CancellationToken::new(),
            was_mistaken: false,
            answered: None,
            release: None,
            setup: LocalSetup::new(),
            led: None,
        }
    }

    fn is_configured(&self) -> bool {
        self.addresses.configured.is_some()
    }

    /// Applies what the meta state says of the node. The address is used at once only if it has changed and none is
    /// configured.
    fn update(&mut self, info: NodeInfo) {
        let before = self.addresses.listed.replace(info.grpc.clone());
        if !self.is_configured() && before.as_ref() != Some(&info.grpc) {
            self.move_to(info.grpc);
        }
        let listed_http = std::mem::replace(&mut self.addresses.listed_http, info.http.clone());
        if !self.is_configured() || self.info.http.is_empty() || self.info.http == listed_http {
            self.info.http = info.http;
        }
        self.info.zone = info.zone;
        self.info.weight = info.weight;
    }

    /// Ends all connections, also those that are in use. The next request dials again.
    fn close_connections(&mut self) {
        self.channels.clear();
        std::mem::take(&mut self.route_closed).cancel();
    }

    fn move_to(&mut self, grpc: String) {
        if self.info.grpc != grpc {
            self.info.grpc = grpc;
            self.channels.clear();
            self.answered = None;
            self.is_found = false;
        }
    }
}

/// The peer table. It holds all known nodes, including this one.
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
    /// Notified when a call arrives from a peer that isn't admitted.
    unadmitted_call: Notify,
    /// Notified when a peer doesn't respond to a `Hello`.
    missed: Notify,
    leaving: AtomicBool,
    unfit: AtomicBool,
    /// The nodes that have reported a shortage.
    shortages: RwLock<BTreeMap<u64, Shortage>>,
    /// The nodes whose release neither reports shortages nor respects the shortages of other nodes.
    without_shortages: RwLock<BTreeSet<u64>>,
    /// The stalled groups, whose leaders have reported that they commit nothing. Each value is the leader's node and
    /// the time of the report.
    stalls: RwLock<BTreeMap<GroupId, (u64, Instant)>>,
    level: AtomicU32,
    /// The highest format level that all nodes support, as the bootstrapping node has found it.
    bootstrap_level: OnceLock<u32>,
    table: RwLock<BTreeMap<u64, Peer>>,
    /// The state of all links. Lock order: this may be locked while `table` is held, but not the other way round.
    connectivity: RwLock<Connectivity>,
    /// The value of the configuration key `peer_relay`.
    uses_relays: AtomicBool,
    suspects: Arc<Suspects>,
    inbound: inbound::Inbound,
    /// The newest member list. It is replaced only while `table` is locked.
    member_list: watch::Sender<Option<Arc<MemberList>>>,
    /// The index of the meta log up to which the member list is known to be current.
    member_list_index: AtomicU64,
    /// Whether a peer has said that this node was removed.
    is_reported_removed: AtomicBool,
    /// The node that last carried out a meta command for this node, or 0 for none.
    meta_leader: AtomicU64,
    /// The incarnation number of this process.
    incarnation: OnceLock<u64>,
    /// The last claim by a member of another cluster that this node belongs to that cluster.
    claim: RwLock<Option<Claim>>,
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
            bootstrap_level: OnceLock::new(),
            admits: AtomicBool::new(false),
            unadmitted_call: Notify::new(),
            missed: Notify::new(),
            leaving: AtomicBool::new(false),
            unfit: AtomicBool::new(false),
            shortages: RwLock::default(),
            without_shortages: RwLock::default(),
            stalls: RwLock::default(),
            level: AtomicU32::new(level::FIRST),
            table: RwLock::new(table),
            connectivity: RwLock::new(Connectivity::new(own)),
            uses_relays: AtomicBool::new(false),
            suspects: Arc::default(),
            inbound: inbound::Inbound::default(),
            member_list: watch::Sender::new(None),
            member_list_index: AtomicU64::new(0),
            is_reported_removed: AtomicBool::new(false),
            meta_leader: AtomicU64::new(0),
            incarnation: OnceLock::new(),
            claim: RwLock::new(None),
        })
    }

    /// This node's id.
    pub fn own(&self) -> u64 {
        self.own
    }

    /// The peers whose links have to be checked.
    pub(crate) fn suspects(&self) -> &Suspects {
        &self.suspects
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

    /// Marks this node as stopping. Its probes report that to its peers from now on.
    pub fn leave(&self) {
        self.leaving.store(true, Ordering::Relaxed);
    }

    /// Sets whether this node may accept writes, and therefore may lead. Its probes report this to its peers.
    pub fn set_fit(&self, fit: bool) {
        self.unfit.store(!fit, Ordering::Relaxed);
    }

    /// Returns the tracker of whether the members have reached this node.
    pub fn inbound(&self) -> &inbound::Inbound {
        &self.inbound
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

    /// Whether `node` can be given leadership, which requires that it responds and wants to lead.
    pub fn may_lead(&self, node: u64) -> bool {
        if node == self.own {
            !self.leaving()
        } else {
            self.reachable(node) && self.table.read().get(&node).is_some_and(|p| !p.leaving)
        }
    }

    /// Records the release that `node` says it runs.
    pub fn note_release(&self, node: u64, version: &str, highest_level: u32) {
        if let Some(peer) = self.table.write().get_mut(&node) {
            peer.release = Some(Release {
                version: version.to_owned(),
                highest_level,
            });
        }
    }

    /// Returns the release that `node` runs, or `None` if the node has never responded.
    pub fn release(&self, node: u64) -> Option<Release> {
        if node == self.own {
            return Some(Release {
                version: env!("CARGO_PKG_VERSION").into(),
                highest_level: level::HIGHEST,
            });
        }
        self.table.read().get(&node)?.release.clone()
    }

    /// Returns the highest format level that every member supports. Fails if a member doesn't respond, and names that
    /// member in the error.
    pub fn common_level(&self) -> Result<u32, String> {
        let others = self.others();
        for &node in &others {
            if self.release(node).is_none() || !self.reachable(node) {
                return Err(unknown_version(node));
            }
        }
        Ok(self.lowest_level(&others))
    }

    /// Returns the highest format level that this node and `others` all support, ignoring nodes whose release is
    /// unknown.
    fn lowest_level(&self, others: &[u64]) -> u32 {
        let releases = others.iter().filter_map(|node| self.release(*node));
        let levels = releases.map(|release| release.highest_level);
        levels.fold(level::HIGHEST, u32::min)
    }

    /// Returns the format level at which a new cluster begins, if it is known. Only the bootstrapping node is sure to
    /// have reached all other nodes, so the others fall back on the level that it has found.
    pub fn first_level(&self) -> Option<u32> {
        if let Ok(common) = self.common_level() {
            return Some(common);
        }
        // The known releases are checked too, because a node may have been rolled back since the bootstrap.
        Some(
            self.lowest_level(&self.others())
                .min(*self.bootstrap_level.get()?),
        )
    }

    /// Notes the common level that the bootstrapping node has found. Only the first call counts.
    pub fn note_bootstrap_level(&self, level: u32) {
        self.bootstrap_level.get_or_init(|| level);
    }

    /// Notes that `node` answered.
    pub fn answered(&self, node: u64) {
        if let Some(peer) = self.table.write().get_mut(&node) {
            peer.answered = Some(Instant::now());
        }
    }

    /// Whether `node` is this node, or has responded within `REACHABLE_WITHIN`.
    pub fn reachable(&self, node: u64) -> bool {
        node == self.own || self.responded_within(node, REACHABLE_WITHIN)
    }

    /// Notes whether `node` says that it belongs to no cluster.
    pub(crate) fn note_empty(&self, node: u64, is_empty: bool) {
        if let Some(peer) = self.table.write().get_mut(&node) {
            peer.is_empty = is_empty;
        }
    }

    /// Whether `node` is reachable, and has said that it belongs to no cluster, which means that it has no data.
    pub fn is_empty(&self, node: u64) -> bool {
        self.reachable(node) && self.table.read().get(&node).is_some_and(|peer| peer.is_empty)
    }

    /// Whether `node` has responded before, but not lately. Such a node may be frozen, and a request to it would then
    /// wait for seconds.
    pub fn is_unresponsive(&self, node: u64) -> bool {
        self.responded_within(node, Duration::MAX) && !self.reachable(node)
    }

    pub(crate) fn responded_within(&self, node: u64, time: Duration) -> bool {
        let answered = self.table.read().get(&node).and_then(|peer| peer.answered);
        answered.is_some_and(|at| at.elapsed() < time)
    }
}
