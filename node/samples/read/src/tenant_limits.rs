//! The limits that a tenant has on its reads: how many run at once, and how long a time range each may read.

use std::time::Instant;

use quorate_api::ApiError;
use quorate_api::limits::{MAX_CONCURRENT_QUERIES, MAX_QUERY_RANGE};
use quorate_cluster::{CurrentView, View};
use quorate_proto::ErrorCode;
use quorate_query::ast::{DurationValue, Expr};
use quorate_query::parse::DurationContext;
use quorate_runtime::{Bound, FairQueue, Permit};
use quorate_series::show_duration_ms;
use quorate_statistics::history::{POINT_MS, WEEK};

/// A tenant's `max_concurrent_queries` and `max_query_range`.
#[derive(Debug, Clone, Copy)]
pub struct TenantLimits {
    /// The maximum number of reads that a node runs at once for the tenant.
    max_running: Bound,
    max_range_ms: Option<u64>,
}

impl TenantLimits {
    /// No limits, for the node's own reads.
    pub(crate) const NONE: TenantLimits = TenantLimits {
        max_running: Bound::NONE,
        max_range_ms: None,
    };

    /// The limits that are in force.
    pub fn of(view: &View, tenant: &str) -> TenantLimits {
        let value = |limit| Some(view.limit(limit, tenant)).filter(|value| *value > 0);
        let bound = |max| Bound::set_by(MAX_CONCURRENT_QUERIES.name, max as usize);
        TenantLimits {
            max_running: value(&MAX_CONCURRENT_QUERIES).map_or(Bound::NONE, bound),
            max_range_ms: value(&MAX_QUERY_RANGE),
        }
    }

    /// Waits for a permit of `queue` under the tenant's `max_concurrent_queries`. A change of that limit takes effect
    /// during the wait.
    pub async fn slot(
        view: &CurrentView,
        queue: &FairQueue,
        tenant: &str,
        deadline: Instant,
    ) -> Result<Permit, ApiError> {
        let limit = |view: &View| TenantLimits::of(view, tenant).max_running;
        let mut known = limit(&*view.known()?);
        let mut slot = std::pin::pin!(queue.acquire_within(tenant, known, Some(deadline.into())));
        loop {
            known = tokio::select! {
                biased;
                permit = &mut slot => return Ok(permit?),
                changed = view.until(move |view| limit(view) != known) => limit(&changed),
            };
            queue.set_max_running(tenant, known);
        }
    }

    /// Refuses a read whose time range is too long. `range_ms` is called only if there is a limit.
    pub fn check_range(&self, range_ms: impl FnOnce() -> i64) -> Result<(), ApiError> {
        self.check_length(range_ms, "read a shorter range, or have the limit raised")
    }

    /// Like `check_range`, but checks the step of a query that reads whole steps.
    pub fn check_step(&self, step_ms: u64) -> Result<(), ApiError> {
        self.check_length(
            || i64::try_from(step_ms).unwrap_or(i64::MAX),
            "give a shorter step",
        )
    }

    fn check_length(&self, range_ms: impl FnOnce() -> i64, advice: &str) -> Result<(), ApiError> {
        let Some(max_ms) = self.max_range_ms else {
            return Ok(());
        };
        // The range is rounded down to whole seconds, because clients round the end time up to a whole second.
        let range_ms = u64::try_from(range_ms()).unwrap_or(0) / 1_000 * 1_000;
        if range_ms <= max_ms {
            return Ok(());
        }
        let message = format!(
            "the request reads a time range of {}, and this tenant's limit is {}={}; {advice}",
            show_duration_ms(range_ms),
            MAX_QUERY_RANGE.name,
            show_duration_ms(max_ms)
        );
        Err(ApiError::new(ErrorCode::QueryLimit, message))
    }
}

/// Returns the longest time range that one selector of a query reads. An offset moves that range and doesn't lengthen
/// it. `lookback_ms` is the length that an instant selector adds to the range.
pub(crate) fn longest_range_ms(expr: &Expr, query: DurationContext, lookback_ms: i64) -> i64 {
    // A duration that can't be resolved counts as 0 here. The evaluation reports the error.
    let millis = |duration: &DurationValue| duration.resolve_ms(query).unwrap_or(0);
    // With `@`, all steps read the same samples.
    let unless_pinned = |steps_ms: i64, is_pinned: bool| if is_pinned { 0 } else { steps_ms };
    let mut longest_ms = 0;
    let mut left = vec![(expr, query.range_ms)];
    while let Some((expr, mut steps_ms)) = left.pop() {
        match expr {
            Expr::VectorSelector(selector) => {
                let steps_ms = unless_pinned(steps_ms, selector.at.is_some());
                longest_ms = steps_ms.saturating_add(lookback_ms).max(longest_ms);
            }
            Expr::MatrixSelector(matrix) => {
                let steps_ms = unless_pinned(steps_ms, matrix.selector.at.is_some());
                longest_ms = steps_ms.saturating_add(millis(&matrix.range)).max(longest_ms);
            }
            Expr::Subquery(subquery) => {
                steps_ms =
                    unless_pinned(steps_ms, subquery.at.is_some()).saturating_add(millis(&subquery.range));
            }
            // A function with a baseline, such as `anomaly_score`, reads two weeks of history, but is counted as
            // reading one week. Earlier releases read only one week, and limits that were chosen for them must still
            // admit the function.
            Expr::Call(call) if call.func.has_baseline() => {
                steps_ms = steps_ms.saturating_add(WEEK as i64 * POINT_MS);
            }
            _ => {}
        }
        left.extend(expr.children().into_iter().map(|child| (child, steps_ms)));
    }
    longest_ms
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE_MS: i64 = 60_000;

    #[test]
    fn the_range_includes_what_selectors_and_subqueries_reach_back() {
        let hour = DurationContext {
            step_ms: MINUTE_MS,
            range_ms: 60 * MINUTE_MS,
        };
        for (query, minutes) in [
            ("vector(1)", 0),
            ("up", 61),
            ("up - up offset 1w", 61),
            ("rate(a[5m]) / rate(b[10m])", 70),
            ("max_over_time(rate(a[5m])[2h:1m])", 185),
            ("max_over_time(max_over_time(a[1h:])[1h:])", 181),
            ("rate(a[5m] @ end())", 5),
            ("max_over_time(a[2h:] @ 100)", 121),
            ("rate(a[2m * 10])", 80),
            ("anomaly_score(a)", 7 * 24 * 60 + 61),
        ] {
            let expr = quorate_query::parse(query).unwrap();
            assert_eq!(
                longest_range_ms(&expr, hour, MINUTE_MS),
                minutes * MINUTE_MS,
                "{query}"
            );
        }
    }

    #[test]
    fn a_range_may_be_as_long_as_the_limit_in_whole_seconds() {
        let limits = TenantLimits {
            max_range_ms: Some(60_000),
            ..TenantLimits::NONE
        };
        assert_eq!(limits.check_range(|| MINUTE_MS + 999), Ok(()));
        let error = limits.check_range(|| MINUTE_MS + 1_000).unwrap_err();
        assert_eq!(error.code, ErrorCode::QueryLimit);
        assert!(error.message.contains("max_query_range=1m"), "{error}");
        assert_eq!(TenantLimits::NONE.check_range(|| i64::MAX), Ok(()));
    }
}
