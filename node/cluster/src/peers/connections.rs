//! One lazy connection for each peer and purpose, and the calls over them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_proto::internal::peer_client::PeerClient;
use quorate_proto::internal::{UsageRequest, UsageResponse};
use quorate_proto::{ErrorCode, status};
use quorate_runtime::next_tick;
use tokio_util::sync::CancellationToken;
use tonic::metadata::MetadataMap;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Response, Status};

use super::{Peer, Peers, Suspects};
use crate::level;

/// The size of a stream's HTTP/2 window. The windows and frames are larger than the defaults, because the defaults cost
/// a third more CPU per byte.
pub const STREAM_WINDOW_BYTES: u32 = 4 << 20;
/// The size of a connection's HTTP/2 window. See [`STREAM_WINDOW_BYTES`].
pub const CONNECTION_WINDOW_BYTES: u32 = 16 << 20;
/// The maximum size of an HTTP/2 frame. See [`STREAM_WINDOW_BYTES`].
pub const MAX_FRAME_BYTES: u32 = 256 << 10;
/// The maximum size of a message between nodes. It fits the largest read from the log plus one entry, with room to
/// spare.
pub const MAX_MESSAGE_BYTES: usize = 80 << 20;

/// The timeout for a connection and its handshakes. It allows for four round trips through a relay over the slowest
/// supported links, or for two such round trips and a lost packet.
pub const CONNECT_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The interval and the timeout of HTTP/2 pings on connections that are never idle while they are in use. A failed ping
/// ends calls to a frozen process, and calls through a proxy that has lost its connection to the peer.
const QUICK_PINGS: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(2));
/// The interval and the timeout of HTTP/2 pings on connections that are often idle. They are longer than `QUICK_PINGS`,
/// because each ping wakes both nodes, and TCP's keep-alive notices a dead host or link without waking them.
const SLOW_PINGS: (Duration, Duration) = (Duration::from_secs(15), Duration::from_secs(5));
/// The minimum time that a request waits for its response, even if its peer is unreachable or no longer leads.
const MIN_WAIT: Duration = Duration::from_secs(3);
const LIVENESS_TICK: Duration = Duration::from_secs(1);

/// What a connection is for. Each purpose has its own connection, to avoid head-of-line blocking between purposes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Purpose {
    /// Raft entries of the high lane.
    Log,
    /// Raft entries of the low lane.
    LowLog,
    /// Raft heartbeats and votes.
    Control,
    /// Raft snapshots.
    Snapshot,
    /// Writes for the leader.
    Forward,
    /// Probes, read indexes, remote reads, cluster formation.
    Read,
    /// Writes and reads for groups of the low lane.
    LowRequest,
    /// One check of whether a new connection works.
    Probe,
}

/// The route through a relay to a node that can't be reached directly.
#[derive(Debug, Clone)]
pub struct RelayRoute {
    /// The node that relays.
    pub node: u64,
    /// A connection to the relay that carries only this tunnel, so that a stalled tunnel holds up nothing else.
    pub channel: Channel,
    /// The request metadata that identifies the calling node.
    pub metadata: MetadataMap,
}

/// The destination and route of a connection, and the token that closes it.
#[derive(Debug, Clone)]
pub struct Dial {
    /// The node.
    pub node: u64,
    /// The gRPC address of the node.
    pub address: Arc<str>,
    /// The relay that the connection goes through, or `None` for a direct connection.
    pub relay: Option<RelayRoute>,
    /// The connection fails once this is cancelled.
    pub closed: CancellationToken,
    /// The set to which the node is added if the connection can't be made. `None` if such a failure says nothing about
    /// the node's link.
    pub suspects: Option<Arc<Suspects>>,
}

impl Dial {
    /// Returns a direct connection that isn't tied to the peer's route: a change of the route doesn't close it, and its
    /// failure triggers no check of the link.
    pub fn direct(node: u64, address: &str) -> Dial {
        Dial {
            node,
            address: address.into(),
            relay: None,
            closed: CancellationToken::new(),
            suspects: None,
        }
    }
}

fn unknown(node: u64) -> Status {
    status(
        ErrorCode::NotFound,
        format!("node {node} is not in the peer table"),
    )
}

/// Makes a connection, which is dialled at its first use.
pub type Connect = Box<dyn Fn(&Endpoint, Dial) -> Channel + Send + Sync>;

impl Peers {
    /// Sets how connections to other nodes are made. Call this before anything is dialled. Later calls are ignored.
    pub fn connect_by(&self, connect: Connect) {
        // The result is ignored, because this is set only once, when the node starts.
        let _ = self.connect.set(connect);
    }

    /// Whether a connection to `node` for `purpose` has been requested.
    #[cfg(test)]
    pub(crate) fn has_channel(&self, node: u64, purpose: Purpose) -> bool {
        self.table.read()[&node].channels.contains_key(&purpose)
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
        let is_shared = {
            let links = self.connectivity();
            links.note_traffic(node);
            links.refuses_connections(node)
        };
        // While no new connection can be made, all purposes share the connection of the probes, which is known to work.
        self.dial(node, if is_shared { Purpose::Read } else { purpose })
    }

    /// Returns the connection for exactly this `purpose`, without checking the release of `node` or whether it is
    /// admitted.
    pub(crate) fn dial(&self, node: u64, purpose: Purpose) -> Result<Channel, Status> {
        let known = |table: &BTreeMap<u64, Peer>| table.get(&node)?.channels.get(&purpose).cloned();
        if let Some(channel) = known(&self.table.read()) {
            return Ok(channel);
        }
        let mut table = self.table.write();
        if let Some(channel) = known(&table) {
            return Ok(channel);
        }
        let relay = self.connectivity().relay(node);
        let dial = self.route(&table, node, relay, purpose)?;
        let peer = table.get_mut(&node).ok_or_else(|| unknown(node))?;
        let dial = Dial {
            closed: peer.route_closed.clone(),
            suspects: Some(self.suspects.clone()),
            ..dial
        };
        let channel = self.open(dial, purpose)?;
        peer.channels.insert(purpose, channel.clone());
        Ok(channel)
    }

    /// Makes a new connection to `node` at `address`. The peer table doesn't keep this connection.
    pub(crate) fn connect_to(&self, node: u64, address: &str, purpose: Purpose) -> Result<Channel, Status> {
        self.open(Dial::direct(node, address), purpose)
    }

    /// Makes a new connection to `node`, directly or through a `relay`. The peer table doesn't keep this connection.
    pub(crate) fn connect_anew(
        &self,
        node: u64,
        relay: Option<u64>,
        purpose: Purpose,
    ) -> Result<Channel, Status> {
        let dial = self.route(&self.table.read(), node, relay, purpose)?;
        self.open(dial, purpose)
    }

    fn route(
        &self,
        table: &BTreeMap<u64, Peer>,
        node: u64,
        relay: Option<u64>,
        purpose: Purpose,
    ) -> Result<Dial, Status> {
        let direct = |node| {
            let peer = table.get(&node).ok_or_else(|| unknown(node));
            peer.map(|peer| Dial::direct(node, &peer.info.grpc))
        };
        let through = |relay| {
            Ok::<_, Status>(RelayRoute {
                node: relay,
                channel: self.open(direct(relay)?, purpose)?,
                metadata: self.request((), None).into_parts().0,
            })
        };
        Ok(Dial {
            relay: relay.map(through).transpose()?,
            ..direct(node)?
        })
    }

    fn open(&self, dial: Dial, purpose: Purpose) -> Result<Channel, Status> {
        let (ping_interval, ping_timeout) = match purpose {
            Purpose::Read | Purpose::LowRequest | Purpose::Control | Purpose::Snapshot | Purpose::Probe => {
                QUICK_PINGS
            }
            // Slow pings are enough here. Raft's messages have short timeouts of their own, and forwarded requests end
            // when their peer is unreachable.
            Purpose::Log | Purpose::LowLog | Purpose::Forward => SLOW_PINGS,
        };
        let Dial { node, address, .. } = &dial;
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|e| status(ErrorCode::Internal, format!("address of node {node}: {e}")))?
            .connect_timeout(2 * CONNECT_TIMEOUT)
            .tcp_nodelay(true)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .http2_keep_alive_interval(ping_interval)
            .keep_alive_timeout(ping_timeout)
            .keep_alive_while_idle(purpose != Purpose::Snapshot);
        Ok(match self.connect.get() {
            Some(connect) => connect(&endpoint, dial),
            None => endpoint.connect_lazy(),
        })
    }

    /// Sends one request to `node`. `timeout` includes connecting; after it, the status is `DeadlineExceeded`.
    pub async fn call<Q, A, F: Future<Output = Result<Response<A>, Status>>>(
        &self,
        node: u64,
        purpose: Purpose,
        request: Q,
        timeout: Duration,
        method: impl FnOnce(PeerClient<Channel>, Request<Q>) -> F,
    ) -> Result<A, Status> {
        if !self.is_usable(node) && self.is_unresponsive(node) {
            return Err(Status::unavailable(format!("node {node} is unreachable")));
        }
        let peer = PeerClient::new(self.channel(node, purpose)?).max_decoding_message_size(MAX_MESSAGE_BYTES);
        let asked = response_within(timeout, method(peer, self.request(request, Some(timeout))));
        let response = tokio::select! {
            biased;
            response = asked => response?,
            () = give_up_when(|| !self.reachable(node)), if purpose == Purpose::Forward => {
                return Err(Status::unavailable(format!("node {node} has stopped answering")));
            }
        };
        self.answered(node);
        Ok(response.into_inner())
    }

    /// The sizes of the disk and the replicas of `node`, or `None` if it doesn't report them within `timeout`.
    pub async fn usage(&self, node: u64, timeout: Duration) -> Option<UsageResponse> {
        let method = |mut peer: PeerClient<Channel>, request| async move { peer.usage(request).await };
        self.call(node, Purpose::Read, UsageRequest {}, timeout, method)
            .await
            .inspect_err(|error| tracing::debug!(node, %error, "a node reports no usage"))
            .ok()
    }
}

/// Waits until a request that is sent now should be given up: first for [`MIN_WAIT`], and then until `is_in_vain`
/// returns `true`. The connection can't be relied on to fail, because the kernel keeps the connections of a frozen
/// process alive.
pub(crate) async fn give_up_when(is_in_vain: impl Fn() -> bool) {
    tokio::time::sleep(MIN_WAIT).await;
    while !is_in_vain() {
        next_tick(LIVENESS_TICK).await;
    }
}

/// Waits for the response of a peer. Fails with `DeadlineExceeded` if it takes longer than `timeout`.
pub async fn response_within<A>(
    timeout: Duration,
    asked: impl Future<Output = Result<A, Status>>,
) -> Result<A, Status> {
    let late = |_| Err(Status::deadline_exceeded(format!("no answer within {timeout:?}")));
    tokio::time::timeout(timeout, asked).await.unwrap_or_else(late)
}
