//! What cleaning needs of its node.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use quorate_api::{ApiError, Caller, Change, RawParams, RawPart, WriteApi};

use crate::metrics::Metrics;

/// Bounds of one node.
#[derive(Debug, Clone, Copy)]
pub struct CleaningOptions {
    /// For remembering what becomes of each series.
    pub cache_bytes: usize,
    /// For the requests of standby servers that wait.
    pub max_held_bytes: u64,
    /// For aggregating one window of one rule.
    pub max_window_bytes: usize,
}

/// A replicated document of a tenant.
#[derive(Debug, Clone, Copy)]
pub enum Key<'a> {
    /// What was applied.
    File,
    /// How far aggregation is.
    Progress,
    /// Whose samples are stored, of the pair with this name.
    Election(&'a str),
}

/// Revision and content.
pub type Document = (u64, Arc<[u8]>);

/// A change of a document. The default removes it.
#[derive(Debug, Default)]
pub struct Put {
    /// The new content.
    pub body: Option<Arc<[u8]>>,
    /// The revision that it must have, 0 if it must not exist. `None`: any.
    pub expected: Option<u64>,
    /// For the audit.
    pub record: Option<Change>,
}

/// The cluster. What a node knows of documents may be out of date; only [`Ground::put`] finds out.
pub trait Ground: Send + Sync {
    /// Milliseconds since the Unix epoch.
    fn now_ms(&self) -> i64;
    /// Whether all nodes read the YAML that this version reads.
    fn reads_all_yaml(&self) -> bool;
    /// Of the last change of any document. No two changes have the same.
    fn revision(&self) -> u64;
    /// Sleeps until there is a later revision.
    fn changed(&self, since: u64) -> BoxFuture<'_, ()>;
    /// The tenants that may have a file.
    fn tenants(&self) -> Vec<Arc<str>>;
    /// The pairs that have an election, sorted.
    fn pairs(&self, tenant: &str) -> Vec<Arc<str>>;
    /// As this node knows it.
    fn document(&self, tenant: &str, key: Key<'_>) -> Result<Option<Document>, ApiError>;
    /// Changes a document, and waits a while for this node to hear of it. `false`: it has another revision than expected.
    fn put<'a>(&'a self, tenant: &'a str, key: Key<'a>, put: Put) -> BoxFuture<'a, Result<bool, ApiError>>;
    /// Sets how long a tenant's samples are kept.
    fn set_retention(&self, tenant: String, retention_ms: u64) -> BoxFuture<'_, Result<(), ApiError>>;
    /// Whether this node is to aggregate for a tenant. It does no harm if two think so.
    fn aggregates(&self, tenant: &str) -> bool;
    /// Stored samples.
    fn read(&self, caller: Caller, params: RawParams) -> BoxStream<'static, Result<RawPart, ApiError>>;
}

/// What all steps of cleaning work with.
pub(crate) struct Node {
    pub ground: Arc<dyn Ground>,
    pub write: Arc<dyn WriteApi>,
    pub options: CleaningOptions,
    pub metrics: Metrics,
}
