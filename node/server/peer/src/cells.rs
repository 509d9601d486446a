//! The parts of a node that its gRPC services use. The gRPC port opens before most of these parts exist, so they are
//! filled in later.

use std::sync::{Arc, OnceLock};

use quorate_access::AccessControl;
use quorate_admin::{Invitations, Reports};
use quorate_cluster::groups::GroupServer;
use quorate_cluster::{Binding, CurrentView, Gate, Leaders, MetaReplica, PeerDiscovery, Peers};
use quorate_controllers::planner::Planner;
use quorate_grpc::Frontend;
use quorate_proto::{ErrorCode, status};
use quorate_read::Reader;
use quorate_replica::RaftLog;
use quorate_runtime::Clock;
use quorate_scrape_service::Scraping;
use quorate_write::{Batchers, ShardCommands};
use tonic::Status;

/// The parts of a node that answer other nodes.
pub struct ForPeers {
    /// The cluster as this node knows it.
    pub view: Arc<CurrentView>,
    /// This node's replica of the meta group.
    pub meta: MetaReplica,
    /// Lets new nodes join.
    pub invitations: Invitations,
    /// Plans moves, and knows the resource usage of this node's replicas.
    pub planner: Arc<Planner>,
    /// Finds the leader of each group.
    pub leaders: Arc<Leaders>,
    /// The batchers, which collect forwarded samples into Raft entries.
    pub batchers: Arc<Batchers>,
    /// Deletions and other commands for shards.
    pub commands: Arc<ShardCommands>,
    /// Reads the shards of this node.
    pub reader: Arc<Reader>,
    /// Serves the requests to other kinds of groups.
    pub groups: GroupServer,
    /// The targets that this node scrapes.
    pub scraping: Arc<Scraping>,
    /// The reports of this node's health.
    pub reports: Arc<Reports>,
}

/// The state that the gRPC services share. Its `OnceLock` cells are filled while the node starts.
#[derive(Clone)]
pub struct Cells {
    /// The peer table, which also identifies callers.
    pub peers: Arc<Peers>,
    /// The data directory, and the cluster that it belongs to.
    pub binding: Arc<Binding>,
    /// Wall clock.
    pub clock: Arc<dyn Clock>,
    /// The log, once it is open.
    pub log: Arc<OnceLock<RaftLog>>,
    /// The parts that answer other nodes, once the node is up.
    pub node: Arc<OnceLock<Arc<ForPeers>>>,
    /// The public services.
    pub public: Frontend,
    /// Decides whether this node accepts writes from clients and Raft entries from peers.
    pub gate: Arc<Gate>,
    /// Who may call the public services.
    pub access: Arc<AccessControl>,
    /// Whether this node relays for its peers.
    pub relays: bool,
    /// The URL scheme of the node's HTTP port.
    pub http_scheme: &'static str,
}

impl Cells {
    /// Returns the peer discovery, which looks for members, and answers the members that look for this node.
    pub fn peer_discovery(&self) -> PeerDiscovery {
        PeerDiscovery::new(self.binding.clone(), self.peers.clone())
    }

    /// The parts that answer other nodes, or an error while the node starts.
    pub fn node(&self) -> Result<Arc<ForPeers>, Status> {
        self.node
            .get()
            .cloned()
            .ok_or_else(|| status(ErrorCode::Starting, "this node is still starting; retry"))
    }
}
