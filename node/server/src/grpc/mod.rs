//! Serves the gRPC services: the public ones, and those for peers.

#[cfg(test)]
mod formation_tests;
#[cfg(test)]
mod guard_tests;
mod join;
#[cfg(test)]
mod relay_tests;

use anyhow::Context as _;
use quorate_access::GrpcPort;
use quorate_cluster::MAX_MESSAGE_BYTES;
use quorate_peer::add_peer_service;
use quorate_proto::FILE_DESCRIPTOR_SET;
use quorate_proto::internal::certificates_server::CertificatesServer;
use quorate_proto::internal::join_server::JoinServer;
use quorate_proto::internal::locator_server::LocatorServer;
use quorate_proto::internal::relay_server::RelayServer;
use quorate_proto::v1::invitations_server::InvitationsServer;
use quorate_transport::{RaftService, RelayService};
use tokio_util::sync::CancellationToken;
use tonic::codec::CompressionEncoding::Gzip;
use tonic::service::Routes;

pub use quorate_peer::{Cells, ForPeers};
pub(crate) use quorate_transport::connect;

/// Serves every service on `port` until cancelled.
pub async fn serve(port: GrpcPort, cells: Cells, stop: CancellationToken) -> anyhow::Result<()> {
    let (reporter, health_service) = tonic_health::server::health_reporter();
    let reflection = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(FILE_DESCRIPTOR_SET)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    let reflection_v1 = reflection().build_v1().context("gRPC reflection")?;
    // Python's client supports only this version of reflection.
    let reflection_v1alpha = reflection().build_v1alpha().context("gRPC reflection")?;
    let raft = RaftService {
        peers: cells.peers.clone(),
        log: cells.log.clone(),
        gate: cells.gate.clone(),
    };
    let joining = join::JoinService {
        cells: cells.clone(),
        tls: port.tls().clone(),
    };
    let public = cells.public.clone();
    let routes = Routes::new(health_service.accept_compressed(Gzip))
        .add_service(reflection_v1.accept_compressed(Gzip))
        .add_service(reflection_v1alpha.accept_compressed(Gzip))
        .add_service(RelayServer::new(RelayService::new(
            cells.peers.clone(),
            cells.relays,
        )))
        .add_service(JoinServer::new(joining.clone()).max_decoding_message_size(join::MAX_REQUEST_BYTES))
        .add_service(LocatorServer::new(joining.clone()).max_decoding_message_size(join::MAX_REQUEST_BYTES))
        .add_service(CertificatesServer::new(joining.clone()))
        .add_service(InvitationsServer::new(joining).accept_compressed(Gzip))
        .add_service(public.cluster())
        .add_service(public.membership())
        .add_service(public.backups())
        .add_service(public.recovery())
        .add_service(public.alerts())
        .add_service(public.scrape())
        .add_service(public.dashboards())
        .add_service(public.cleaning());
    let routes = public.add_data_services(routes, MAX_MESSAGE_BYTES);
    let routes = add_peer_service(routes, cells.clone());
    let admission = quorate_transport::AdmissionLayer::new(quorate_grpc::Admission(cells.access));
    let server = quorate_transport::serve(port, raft, routes, admission, stop);
    tokio::select! {
        served = server => served.context("gRPC server"),
        () = public.report_health(reporter) => Ok(()),
    }
}
