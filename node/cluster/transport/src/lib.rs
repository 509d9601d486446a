//! The gRPC port of a node: its connections, who may call what, and Raft's messages. Every sample passes through this
//! code several times. So the code is in its own crate, which is optimised separately from the services that a node
//! adds.

mod connections;
mod dial;
mod guard;
mod raft;
mod relay;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use http::{Request, Response};
use quorate_access::GrpcPort;
use quorate_cluster::{
    CONNECTION_WINDOW_BYTES, Callers, MAX_FRAME_BYTES, MAX_MESSAGE_BYTES, STREAM_WINDOW_BYTES,
};
use quorate_proto::internal::raft_server::RaftServer;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;
use tonic::service::Routes;
use tonic::transport::{Error, Server};
use tower::util::BoxCloneServiceLayer;

pub use dial::{connect, connect_to_join};
pub use raft::RaftService;
pub use relay::{MAX_TUNNELS, RelayService};

/// How long a stopping server waits for open connections.
const DRAIN: Duration = Duration::from_millis(200);
/// The idle time after which a client gets an HTTP/2 ping. Each ping wakes both sides.
const PING_INTERVAL: Duration = Duration::from_secs(30);
/// The maximum number of calls that a client may cancel before this node has accepted them. Beyond that, h2 closes the
/// connection. While a node is paused, the calls that time out would exceed h2's default of 20, and closing the
/// connection would end the Raft streams too.
const MAX_CANCELLED_CALLS: usize = 1_024;

/// The access control in front of all services. It is boxed, because with a type parameter the server would be compiled
/// in the caller's crate, at that crate's optimisation level.
pub type AdmissionLayer = BoxCloneServiceLayer<Routes, Request<Body>, Response<Body>, !>;

/// Serves Raft and the other `services` on `port` until cancelled.
pub fn serve(
    port: GrpcPort,
    raft: RaftService,
    services: Routes,
    admission: AdmissionLayer,
    stop: CancellationToken,
) -> BoxFuture<'static, Result<(), Error>> {
    Box::pin(async move {
        let guard = guard::Guard {
            tls: port.tls().clone(),
            callers: Arc::new(Callers::new(raft.peers.clone())),
            peers: raft.peers.clone(),
        };
        let raft = RaftServer::new(raft)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES);
        let server = Server::builder()
            .layer(connections::ConnectionLimit)
            .layer(guard)
            .layer(admission)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .max_frame_size(MAX_FRAME_BYTES)
            .http2_max_pending_accept_reset_streams(Some(MAX_CANCELLED_CALLS))
            .http2_keepalive_interval(Some(PING_INTERVAL))
            .http2_keepalive_timeout(Some(Duration::from_secs(10)))
            .add_routes(services.add_service(raft))
            .serve_with_incoming_shutdown(connections::incoming(port), stop.clone().cancelled_owned());
        // The streams of peers end only when the peers notice the shutdown, so the wait for them is cut off.
        let cut_off = async {
            stop.cancelled().await;
            tokio::time::sleep(DRAIN).await;
        };
        tokio::select! {
            served = server => served,
            () = cut_off => Ok(()),
        }
    })
}
