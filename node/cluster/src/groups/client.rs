//! Sends requests to a group from any node. This node answers a request if it can, and otherwise forwards it to the
//! leader.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_api::ApiError;
use quorate_fault::mutant;
use quorate_proto::internal::{WatchCallRequest, WatchCallResponse};
use quorate_proto::{ErrorCode, code_of};
use quorate_raft_log::{GroupId, Lane};
use quorate_sorting::Order as _;
use tokio::time::Instant;

use super::replicas::Replicas;
use crate::leader_call::{CallError, Directory, call_leader};
use crate::meta::{GroupInfo, ReplicaRole};
use crate::peers::{CONNECT_TIMEOUT, Peers, Purpose};
use crate::view::CurrentView;

/// The metadata key that names the group of a call. Earlier releases neither send nor read this key, because they call
/// only the rules group.
pub(super) const GROUP_HEADER: &str = "quorate-group";

/// A request to a group, with its encoding between nodes.
pub trait GroupRequest: Sync {
    /// The type of the response.
    type Response;
    /// The error of encoding a request or decoding a response.
    type Error: std::fmt::Display;

    /// Encodes the request for the other node's [`GroupHandler`](super::GroupHandler).
    fn encode(&self) -> Result<Bytes, Self::Error>;

    /// Decodes the response of the other node's `GroupHandler`.
    fn decode_response(&self, response: Bytes) -> Result<Self::Response, Self::Error>;
}

/// The connections from this node to the nodes of one group. The simulation has its own implementation.
pub trait GroupNetwork: Send + Sync {
    /// Returns the id of this node.
    fn own(&self) -> u64;

    /// Returns the other nodes that hold replicas, in any role. Nodes that respond come first, and among them the
    /// voters come first.
    fn holders(&self) -> Vec<u64>;

    /// Whether a node's process is known to be gone, because its machine refuses connections. A node that is only
    /// unreachable may still run.
    fn is_gone(&self, node: u64) -> BoxFuture<'_, bool>;

    /// Sends a request to a node.
    fn call(
        &self,
        node: u64,
        request: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<WatchCallResponse, ApiError>>;
}

/// Sends requests to one group. A request may be carried out more than once, so requests have to be idempotent.
#[derive(Clone)]
pub struct GroupClient {
    name: String,
    network: Arc<dyn GroupNetwork>,
}

impl GroupClient {
    /// A client that calls peers over gRPC.
    pub fn new(
        group: GroupId,
        replicas: &Replicas,
        peers: Arc<Peers>,
        view: Arc<CurrentView>,
    ) -> GroupClient {
        let purpose = match replicas.kind(group).map(|kind| kind.spec().lane) {
            Some(Lane::Low) => Purpose::LowRequest,
            Some(Lane::High) | None => Purpose::Read,
        };
        GroupClient {
            name: replicas.describe(group),
            network: Arc::new(Grpc {
                group,
                purpose,
                peers,
                view,
            }),
        }
    }

    /// Returns this client with its network replaced.
    pub fn with_network(self, network: Arc<dyn GroupNetwork>) -> GroupClient {
        GroupClient { network, ..self }
    }

    /// Returns the network through which the group's nodes are reached.
    pub fn network(&self) -> &dyn GroupNetwork {
        &*self.network
    }

    /// Serves a request locally with `here`, or sends it to another node if `here` fails with [`ErrorCode::NotLeader`].
    /// Follows changes of the leader until the deadline, and then returns the last error.
    pub async fn call<R: GroupRequest, F: Future<Output = Result<R::Response, CallError>>>(
        &self,
        request: &R,
        deadline: Instant,
        here: impl Fn() -> F,
    ) -> Result<R::Response, ApiError> {
        let here = &here;
        let ask = |node| async move {
            if node != self.network.own() {
                return self.call_node(node, request, deadline).await;
            }
            here().await.map_err(|failure| {
                if failure.error.code != ErrorCode::NotLeader || !self.network.holders().is_empty() {
                    return failure;
                }
                ApiError::new(
                    ErrorCode::Starting,
                    format!("no node holds {} yet; retry", self.name),
                )
                .into()
            })
        };
        call_leader(self, deadline, ask).await
    }

    /// Sends a request to one node, once.
    pub async fn call_node<R: GroupRequest>(
        &self,
        node: u64,
        request: &R,
        deadline: Instant,
    ) -> Result<R::Response, CallError> {
        let internal = |what: String| ApiError::new(ErrorCode::Internal, what);
        let bytes = request.encode().map_err(|error| internal(error.to_string()))?;
        let timeout = deadline.saturating_duration_since(Instant::now());
        let response = self.network.call(node, bytes, timeout).await?;
        if response.code.is_empty() {
            let unreadable = |error| internal(format!("the response of node {node} can't be read: {error}"));
            return Ok(request.decode_response(response.answer).map_err(unreadable)?);
        }
        Err(CallError::from_peer(
            &response.code,
            response.message,
            response.leader_node,
        ))
    }
}

impl Directory for GroupClient {
    fn candidates(&self, _: u32) -> Result<Vec<u64>, ApiError> {
        Ok(std::iter::once(self.network.own())
            .chain(self.network.holders())
            .collect())
    }
}

struct Grpc {
    group: GroupId,
    purpose: Purpose,
    peers: Arc<Peers>,
    view: Arc<CurrentView>,
}

impl GroupNetwork for Grpc {
    fn own(&self) -> u64 {
        self.peers.own()
    }

    fn holders(&self) -> Vec<u64> {
        let view = self.view.get();
        let group = view.as_ref().and_then(|view| view.groups.get(&self.group));
        let replicas = group.into_iter().flat_map(GroupInfo::members);
        let replicas = replicas
            .filter(|(_, role)| *role != ReplicaRole::Leaving || !mutant!("leaving_sender_not_asked"));
        let nodes = replicas.map(|(replica, _)| replica.node);
        let mut nodes: Vec<u64> = nodes.filter(|node| *node != self.peers.own()).collect();
        nodes.order_by_key(|node| self.peers.is_unresponsive(*node) || !self.peers.is_usable(*node));
        nodes
    }

    fn is_gone(&self, node: u64) -> BoxFuture<'_, bool> {
        async move {
            // If the node has a relay, a refused direct connection may come from a firewall, so it proves nothing.
            let has_relay = self.peers.connectivity().relay(node).is_some();
            let Some(node) = self.peers.info(node).filter(|_| !has_relay) else {
                return false;
            };
            // A timeout is needed because the kernel keeps trying to connect for minutes on a link that loses all
            // packets. Long before that, the link may have got a relay through which the caller can reach the node.
            let connecting = tokio::net::TcpStream::connect(node.grpc);
            let connected = tokio::time::timeout(CONNECT_TIMEOUT, connecting).await;
            matches!(connected, Ok(Err(error)) if error.kind() == std::io::ErrorKind::ConnectionRefused)
        }
        .boxed()
    }

    fn call(
        &self,
        node: u64,
        request: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<WatchCallResponse, ApiError>> {
        async move {
            let failed = |status: tonic::Status| {
                ApiError::new(code_of(&status), format!("node {node}: {}", status.message()))
            };
            let response = self.peers.call(
                node,
                self.purpose,
                WatchCallRequest { call: request },
                timeout,
                |mut peer, mut request| async move {
                    request.metadata_mut().insert(GROUP_HEADER, self.group.into());
                    peer.watch_call(request).await
                },
            );
            response.await.map_err(failed)
        }
        .boxed()
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use tokio::net::{TcpSocket, TcpStream};

    use std::io;

    use quorate_raft_log::LogKey;
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::connectivity::Reach;
    use crate::groups::{GroupKind, KindSpec, Loaded};
    use crate::meta::test_cluster;
    use crate::peers::now;

    struct Declared(KindSpec);

    impl GroupKind for Declared {
        fn spec(&self) -> &KindSpec {
            &self.0
        }

        fn open(&self, _: LogKey) -> io::Result<Loaded> {
            unreachable!()
        }

        fn stored_replicas(&self) -> io::Result<Vec<LogKey>> {
            unreachable!()
        }

        fn erase(&self, _: LogKey, _: CancellationToken) -> BoxFuture<'_, io::Result<bool>> {
            unreachable!()
        }
    }

    /// No real connection is made, because the test never yields to the runtime.
    #[tokio::test]
    async fn requests_of_the_low_lane_avoid_the_connection_of_read_indexes() {
        for lane in [Lane::High, Lane::Low] {
            let spec = KindSpec {
                lane,
                ..KindSpec::new("group", 1..=1)
            };
            let replicas = Replicas::new(vec![Arc::new(Declared(spec))]);
            let peers = Peers::new(1, test_cluster().nodes.into_values());
            let client = GroupClient::new(1, &replicas, peers.clone(), Arc::default());
            client
                .network()
                .call(2, Bytes::new(), Duration::from_secs(1))
                .now_or_never();
            let used = [Purpose::Read, Purpose::LowRequest].map(|purpose| peers.has_channel(2, purpose));
            assert_eq!(used, [lane == Lane::High, lane == Lane::Low]);
        }
    }

    fn network_with_node_2_at(address: SocketAddr) -> Grpc {
        let mut nodes = test_cluster().nodes;
        nodes.get_mut(&2).unwrap().grpc = address.to_string();
        Grpc {
            group: 1,
            purpose: Purpose::Read,
            peers: Peers::new(1, nodes.into_values()),
            view: Arc::default(),
        }
    }

    fn bound_socket() -> TcpSocket {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        socket
    }

    /// `is_gone` must return soon, because a new ruler waits for it before asking the previous ruler again whether it
    /// is still sending notifications.
    #[tokio::test]
    async fn a_node_behind_a_link_that_loses_all_packets_soon_counts_as_not_gone() {
        // Simulate packet loss: while a listener's accept queue is full, the kernel drops the first packets of further
        // connections.
        let full = bound_socket().listen(0).unwrap();
        let address = full.local_addr().unwrap();
        let _queued = TcpStream::connect(address).await.unwrap();
        let network = network_with_node_2_at(address);
        tokio::time::pause();
        let is_gone = tokio::time::timeout(2 * CONNECT_TIMEOUT, network.is_gone(2)).await;
        assert_eq!(is_gone, Ok(false));
    }

    #[tokio::test]
    async fn a_node_that_refuses_connections_is_gone_unless_a_relay_reaches_it() {
        // A socket that doesn't listen refuses connections, and keeps its port from other tests.
        let closed = bound_socket();
        let network = network_with_node_2_at(closed.local_addr().unwrap());
        assert!(network.is_gone(2).await);
        network.peers.change_link(2, |links| {
            links.checked(2, Reach::Nothing, now(), now());
            links.set_relay(2, Some(3));
        });
        assert!(!network.is_gone(2).await);
    }
}
