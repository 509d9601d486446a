//! The interface through which cleaning uses its node.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use quorate_api::{ApiError, Caller, Change, RawParams, RawPart, WriteApi};

use crate::metrics::Metrics;

/// The memory limits of cleaning on one node.
#[derive(Debug, Clone, Copy)]
pub struct CleaningOptions {
    /// The size of the cache that holds the action for each series.
    pub cache_bytes: usize,
    /// The memory for requests of standby replicas that are held back.
    pub max_held_bytes: u64,
    /// The memory for aggregating one window of one rule.
    pub max_window_bytes: usize,
}

/// A replicated document of a tenant.
#[derive(Debug, Clone, Copy)]
pub enum Key<'a> {
    /// The configuration file.
    File,
    /// The progress of aggregation.
    Progress,
    /// The elected replica of the HA pair with this name.
    Election(&'a str),
}

/// The revision and the content of a document.
pub type Document = (u64, Arc<[u8]>);

/// A change of a document. The default value removes the document.
#[derive(Debug, Default)]
pub struct Put {
    /// The new content.
    pub body: Option<Arc<[u8]>>,
    /// The revision that the document must have, or 0 if it must not exist. `None` makes the change unconditional.
    pub expected: Option<u64>,
    /// The record for the audit log, if a user asked for the change.
    pub record: Option<Change>,
}

/// The cluster, as cleaning uses it. Reads of documents are local and may be stale. A stale read is detected only when
/// [`Backend::put`] finds an unexpected revision.
pub trait Backend: Send + Sync {
    /// Milliseconds since the Unix epoch.
    fn now_ms(&self) -> i64;
    /// Whether the clocks of most nodes agree with `now_ms`.
    fn is_clock_trusted(&self) -> bool;
    /// Whether all nodes can parse every YAML construct that this version can parse.
    fn reads_all_yaml(&self) -> bool;
    /// Whether all nodes know the section `lines` of a cleaning file.
    fn knows_lines(&self) -> bool;
    /// Returns the revision of the last change to any document. Every change gets a revision of its own.
    fn revision(&self) -> u64;
    /// Waits until the revision is later than `since`.
    fn changed(&self, since: u64) -> BoxFuture<'_, ()>;
    /// The tenants that may have a file.
    fn tenants(&self) -> Vec<Arc<str>>;
    /// The HA pairs that have an election, sorted.
    fn ha_pairs(&self, tenant: &str) -> Vec<Arc<str>>;
    /// Reads a document locally.
    fn document(&self, tenant: &str, key: Key<'_>) -> Result<Option<Document>, ApiError>;
    /// Changes a document, and waits briefly until local reads show the change. Returns `false` if the document doesn't
    /// have the expected revision.
    fn put<'a>(&'a self, tenant: &'a str, key: Key<'a>, put: Put) -> BoxFuture<'a, Result<bool, ApiError>>;
    /// Sets how long a tenant's samples are kept.
    fn set_retention(&self, tenant: String, retention_ms: u64) -> BoxFuture<'_, Result<(), ApiError>>;
    /// Whether this node owns a tenant's aggregation. It does no harm if two nodes both consider themselves the owner.
    fn owns_aggregation(&self, tenant: &str) -> bool;
    /// Waits until this node owns a tenant's aggregation.
    fn aggregation_acquired<'a>(&'a self, tenant: &'a str) -> BoxFuture<'a, ()>;
    /// Reads stored samples.
    fn read(&self, caller: Caller, params: RawParams) -> BoxStream<'static, Result<RawPart, ApiError>>;
}

/// The state that all steps of cleaning share on a node.
pub(crate) struct Node {
    pub backend: Arc<dyn Backend>,
    pub write: Arc<dyn WriteApi>,
    pub options: CleaningOptions,
    pub metrics: Metrics,
}
