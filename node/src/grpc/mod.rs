//! The gRPC services: the public ones beside those for peers.

#[cfg(test)]
mod formation_tests;
#[cfg(test)]
mod guard_tests;
mod peer;

use std::sync::{Arc, OnceLock};

use anyhow::Context as _;
use quorate_access::{AccessControl, GrpcPort};
use quorate_api::Clock;
use quorate_cluster::{Binding, Gate, MAX_MESSAGE_BYTES, Peers};
use quorate_grpc::Frontend;
use quorate_proto::internal::peer_server::PeerServer;
use quorate_proto::{ErrorCode, FILE_DESCRIPTOR_SET, status};
use quorate_replica::RaftLog;
use quorate_transport::RaftService;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::codec::CompressionEncoding::Gzip;
use tonic::service::Routes;

pub use peer::ForPeers;
pub(crate) use quorate_transport::connect;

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
    /// How the node's HTTP port is reached.
    pub(crate) http_scheme: &'static str,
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
    let reflection = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(FILE_DESCRIPTOR_SET)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    let reflection_v1 = reflection().build_v1().context("gRPC reflection")?;
    // Python's client asks no other version.
    let reflection_v1alpha = reflection().build_v1alpha().context("gRPC reflection")?;
    let raft = RaftService {
        peers: cells.peers.clone(),
        log: cells.log.clone(),
        gate: cells.gate.clone(),
    };
    let peer = peer::PeerService { cells: cells.clone() };
    let peer = PeerServer::new(peer)
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);
    let public = cells.public;
    let routes = Routes::new(health_service.accept_compressed(Gzip))
        .add_service(reflection_v1.accept_compressed(Gzip))
        .add_service(reflection_v1alpha.accept_compressed(Gzip))
        .add_service(peer)
        .add_service(public.write().max_decoding_message_size(MAX_MESSAGE_BYTES))
        .add_service(public.otlp())
        .add_service(public.query())
        .add_service(public.streaming_query())
        .add_service(public.cluster())
        .add_service(public.alerts())
        .add_service(public.scrape())
        .add_service(public.cleaning());
    let server = quorate_transport::serve(port, raft, routes, cells.access, stop);
    tokio::select! {
        served = server => served.context("gRPC server"),
        () = public.report_health(reporter) => Ok(()),
    }
}
