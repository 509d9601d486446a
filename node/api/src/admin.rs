//! Administration of what is stored.

use futures_util::future::BoxFuture;

use crate::{ApiError, Caller};

/// What to delete.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteParams {
    /// PromQL selectors; a series is deleted if it matches any.
    pub matches: Vec<String>,
    /// Milliseconds since the Unix epoch.
    pub start_ms: i64,
    /// Milliseconds since the Unix epoch, inclusive.
    pub end_ms: i64,
}

impl DeleteParams {
    /// Describes the deletion for the audit log.
    pub fn in_words(&self, tenant: &str) -> String {
        let series = self.matches.join(" and ");
        let (start, end) = (self.start_ms, self.end_ms);
        match (start == i64::MIN, end == i64::MAX) {
            (true, true) => format!("delete {series} of tenant {tenant}"),
            _ => format!("delete {series} of tenant {tenant} from {start} to {end} ms"),
        }
    }
}

/// Administration of what is stored.
pub trait AdminApi: Send + Sync {
    /// [`ErrorCode::Disabled`](quorate_proto::ErrorCode::Disabled) unless `enable_admin_api` is set.
    fn check(&self) -> Result<(), ApiError>;
    /// Deletes what is stored of the series that match when each shard gets to it. What is written later
    /// stays. Deleting again after an error is harmless.
    fn delete_series(&self, caller: Caller, params: DeleteParams) -> BoxFuture<'_, Result<(), ApiError>>;
    /// Removes deleted samples from the disks of all nodes, and deletes first what the retention of the caller's tenant
    /// hides. Returns when that is done, with a warning for each node or shard that did not take part.
    fn clean_tombstones(&self, caller: Caller) -> BoxFuture<'_, Result<Vec<String>, ApiError>>;
}
