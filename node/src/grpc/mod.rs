//! The gRPC port: the public services beside those for peers.

mod dial;
#[cfg(test)]
mod formation_tests;
mod guard;
#[cfg(test)]
mod guard_tests;
mod peer;
mod port;
mod raft;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::Context as _;
use quorate_access::{AccessControl, GrpcPort};
use quorate_api::Clock;
use quorate_cluster::{
    Binding, CONNECTION_WINDOW_BYTES, Callers, Gate, MAX_FRAME_BYTES, MAX_MESSAGE_BYTES, Peers,
    STREAM_WINDOW_BYTES,
};
use quorate_grpc::{Admission, Frontend};
use quorate_proto::internal::peer_server::PeerServer;
use quorate_proto::internal::raft_server::RaftServer;
use quorate_proto::{ErrorCode, FILE_DESCRIPTOR_SET, status};
use quorate_replica::RaftLog;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::transport::Server;

pub(crate) use dial::connect;
pub use peer::ForPeers;

/// How long a stopping server waits for open connections.
const DRAIN: Duration = Duration::from_millis(200);

/// What the services share; the cells fill while the node starts.
#[derive(Clone)]
pub struct Cells {
    /// Nodes, and who calls.
    pub peers: Arc<Peers>,
    /// What this node is bound to.
    pub binding: Arc<Binding>,
    /// Wall clock.
    pub clock: Arc<dyn Clock>,
    /// Filled when the log is open.
    pub log: Arc<OnceLock<RaftLog>>,
    /// Filled when the node is up.
    pub node: Arc<OnceLock<Arc<ForPeers>>>,
    /// The public services.
    pub public: Frontend,
    /// Whether this node may take writes, and entries of its peers.
    pub gate: Arc<Gate>,
    /// Who may call the public services.
    pub access: Arc<AccessControl>,
}

impl Cells {
    fn node(&self) -> Result<Arc<ForPeers>, Status> {
        self.node
            .get()
            .cloned()
            .ok_or_else(|| status(ErrorCode::Starting, "this node is still starting; retry"))
    }
}

/// Serves every service on `port` until cancelled.
pub async fn serve(port: GrpcPort, cells: Cells, stop: CancellationToken) -> anyhow::Result<()> {
    let (reporter, health_service) = tonic_health::server::health_reporter();
    let reflection = tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(FILE_DESCRIPTOR_SET)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
        .build_v1()
        .context("gRPC reflection")?;
    let raft = raft::RaftService {
        peers: cells.peers.clone(),
        log: cells.log.clone(),
        gate: cells.gate.clone(),
    };
    let peer = peer::PeerService { cells: cells.clone() };
    let raft = RaftServer::new(raft)
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);
    let peer = PeerServer::new(peer)
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);
    let guard = guard::Guard {
        tls: port.tls().clone(),
        callers: Arc::new(Callers::new(cells.peers.clone())),
    };
    let public = cells.public;
    let server = Server::builder()
        .layer(port::Crowd)
        .layer(guard)
        .layer(Admission(cells.access))
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(MAX_FRAME_BYTES)
        .http2_keepalive_interval(Some(Duration::from_secs(10)))
        .http2_keepalive_timeout(Some(Duration::from_secs(10)))
        .add_service(health_service)
        .add_service(reflection)
        .add_service(raft)
        .add_service(peer)
        .add_service(public.write().max_decoding_message_size(MAX_MESSAGE_BYTES))
        .add_service(public.otlp())
        .add_service(public.query())
        .add_service(public.cluster())
        .add_service(public.alerts())
        .add_service(public.scrape())
        .add_service(public.cleaning())
        .serve_with_incoming_shutdown(port::incoming(port), stop.clone().cancelled_owned());
    // Streams of peers end when the peers notice, which nobody has to wait for.
    let cut_off = async {
        stop.cancelled().await;
        tokio::time::sleep(DRAIN).await;
    };
    tokio::select! {
        served = server => served.context("gRPC server"),
        () = public.report_health(reporter) => Ok(()),
        () = cut_off => Ok(()),
    }
}
