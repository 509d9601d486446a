//! Administration of what is stored.

use futures_util::future::BoxFuture;
use quorate_promql::parse_selector;
use quorate_proto::ErrorCode;
use quorate_series::Matcher;

use crate::{ApiError, Caller};

/// A start or end that is at least this far from 1970 counts as unbounded. The HTTP API and gRPC have different
/// defaults for a missing bound, but both are beyond this value.
const UNBOUNDED_MS: i64 = i64::MAX / 2;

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
    /// Returns the matchers of each selector. Fails if the parameters are invalid.
    pub fn parse(&self) -> Result<Vec<Vec<Matcher>>, ApiError> {
        let bad = |what: String| ApiError::new(ErrorCode::BadData, what);
        if self.matches.is_empty() {
            return Err(bad("no match[] parameter provided".into()));
        }
        if self.end_ms < self.start_ms {
            return Err(bad(
                "invalid parameter \"end\": end timestamp must not be before start timestamp".into(),
            ));
        }
        let parsed = self.matches.iter().map(|selector| parse_selector(selector));
        parsed
            .map(|matchers| matchers.map_err(|e| bad(format!("invalid parameter \"match[]\": {e}"))))
            .collect()
    }

    /// Describes the deletion for the audit log.
    pub fn in_words(&self, tenant: &str) -> String {
        let series = self.matches.join(" and ");
        let start = self.start_ms;
        let end = self.end_ms;
        let range = match (start <= -UNBOUNDED_MS, end >= UNBOUNDED_MS) {
            (true, true) => String::new(),
            (true, false) => format!(" up to {end} ms"),
            (false, true) => format!(" from {start} ms on"),
            (false, false) => format!(" from {start} to {end} ms"),
        };
        format!("delete {series} of tenant {tenant}{range}")
    }
}

/// Administration of what is stored.
pub trait AdminApi: Send + Sync {
    /// Fails with [`ErrorCode::Disabled`] unless `enable_admin_api` is set.
    fn check(&self) -> Result<(), ApiError>;
    /// Deletes the samples of the matching series that each shard has when it processes the deletion. Samples that are
    /// written later stay. Deleting again after an error is harmless.
    fn delete_series(&self, caller: Caller, params: DeleteParams) -> BoxFuture<'_, Result<(), ApiError>>;
    /// Deletes the samples that the retention of the caller's tenant hides, and then removes all deleted samples from
    /// the disks of all nodes. Returns when the removal is done, with a warning for each node or shard that did not
    /// take part.
    fn clean_tombstones(&self, caller: Caller) -> BoxFuture<'_, Result<Vec<String>, ApiError>>;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_audit_log_names_only_the_bounds_that_were_given() {
        let prometheus_max = 9_223_309_901_257_974_999;
        for (start_ms, end_ms, range) in [
            (i64::MIN, i64::MAX, ""),
            (-prometheus_max, prometheus_max, ""),
            (-prometheus_max, 7, " up to 7 ms"),
            (5, prometheus_max, " from 5 ms on"),
            (5, 7, " from 5 to 7 ms"),
        ] {
            let params = DeleteParams {
                matches: vec!["up".into()],
                start_ms,
                end_ms,
            };
            assert_eq!(params.in_words("a"), format!("delete up of tenant a{range}"));
        }
    }
}
