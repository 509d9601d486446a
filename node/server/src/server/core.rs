//! The interface between the server process and the node that runs in it. The node is called the *core* here.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use quorate_access::{AccessControl, GrpcPort};
use quorate_api::Readiness;
use quorate_backend::Apis;
use quorate_config::{Config, Origin};
use quorate_metrics::Metrics;

use super::tasks::Tasks;

/// What the core is given to start with.
pub struct Start {
    /// The configuration, checked.
    pub config: Arc<Config>,
    /// Where each key of the configuration was set. A key without an entry has its default.
    pub origins: BTreeMap<String, Origin>,
    /// The gRPC port, which is bound already. The core serves its gRPC services on it.
    pub grpc: GrpcPort,
    /// The address at which HTTP is served. If port 0 was configured, this has the port that was actually bound.
    pub http_address: SocketAddr,
    /// The address at which `grpc` listens.
    pub grpc_address: SocketAddr,
    /// The registry for the core's own metrics, which also has the budget of bytes in flight.
    pub metrics: Arc<Metrics>,
    /// The background tasks. The core spawns all of its tasks here, each with a name.
    pub tasks: Tasks,
    /// Access control. The core keeps its tokens up to date.
    pub access: Arc<AccessControl>,
    /// The core reports here what it is waiting for while it starts.
    pub readiness: Arc<Readiness>,
}

/// A running node, as the server process sees it.
///
/// The methods from `stop_taking` to `close` are the phases of the shutdown, which calls each of them once, in the
/// order in which they are declared here. Each phase has a time limit, at which its future is dropped and the next
/// phase begins. No phase is needed for safety: acknowledged data survives a kill at any point.
pub trait Core: Send + Sync {
    /// Returns the APIs that the frontends call.
    fn apis(&self) -> Apis;

    /// Refuses new client requests on gRPC with `shutting_down`, and waits until the running requests are answered.
    /// Traffic from peers continues, including forwarded writes, because this node may still lead groups.
    fn stop_taking(&self) -> BoxFuture<'_, ()>;

    /// Hands the leadership of every group that this node leads to a caught-up peer.
    fn hand_over(&self) -> BoxFuture<'_, ()>;

    /// Flushes what is in memory, so that the next start replays little.
    fn flush(&self) -> BoxFuture<'_, Result<(), String>>;

    /// Stops Raft and closes the database. All tasks, including the gRPC server, are cancelled before it is called.
    fn close(&self) -> BoxFuture<'_, Result<(), String>>;

    /// Returns what the current phase is still waiting for, such as `group 3: no caught-up peer`. The shutdown logs
    /// this.
    fn still_pending(&self) -> Vec<String>;
}
