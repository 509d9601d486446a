//! What a node gives to each of its features when it starts them.
//!
//! A feature is a crate with a function `start(&Context)`. That function registers the feature's metrics, spawns its tasks and
//! returns what the frontends call. The feature keeps replicated state in the [`DocumentStore`], and learns from [`Ownership`]
//! which part of the work is this node's.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use quorate_api::{QueryApi, WriteApi};
use quorate_cluster::{DocumentStore, Ownership, Peers};
use quorate_config::Config;
use quorate_metrics::Metrics;
use quorate_records_api::{LineApi, TraceApi};
use quorate_runtime::Clock;

/// Runs the background tasks of a node.
pub trait Spawner: Send + Sync {
    /// Runs `work` until the node stops. If it ends or panics before that, the node stops and reports `name`.
    fn essential(&self, name: &'static str, work: BoxFuture<'static, ()>);
}

/// The services of a node that features may use.
#[derive(Clone)]
pub struct Context {
    /// The node's configuration, already validated.
    pub config: Arc<Config>,
    /// The wall clock.
    pub clock: Arc<dyn Clock>,
    /// What `/metrics` shows.
    pub metrics: Arc<Metrics>,
    /// The node's background tasks.
    pub tasks: Arc<dyn Spawner>,
    /// Replicated state.
    pub documents: DocumentStore,
    /// Which work is this node's.
    pub ownership: Arc<Ownership>,
    /// The other nodes, for reports that every node contributes to.
    pub peers: Arc<Peers>,
    /// Stores samples.
    pub write: Arc<dyn WriteApi>,
    /// Reads samples.
    pub query: Arc<dyn QueryApi>,
    /// Stores and finds spans.
    pub traces: Arc<dyn TraceApi>,
    /// Stores and finds log lines.
    pub lines: Arc<dyn LineApi>,
}

impl Context {
    /// Returns a copy of this context that writes samples through `write`.
    pub fn with_write(&self, write: Arc<dyn WriteApi>) -> Context {
        Context {
            write,
            ..self.clone()
        }
    }
}
