//! Runs the queries of LogQL rules.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::{ApiError, Caller, ReadOptions, RuleQueryResult};
use quorate_logql::Times;
use quorate_proto::ErrorCode;
use quorate_records_api::LineApi;
use tokio::time::{Instant, timeout};

/// How long to keep waiting for a read after its deadline, so that it can report why it has failed.
const GRACE: Duration = Duration::from_secs(1);

/// Evaluates a metric query. An `Err` means that the cluster can't answer at the moment. Failures of the query itself
/// are returned in the result's `value`.
pub(crate) async fn evaluate(
    lines: &dyn LineApi,
    tenant: &Arc<str>,
    expr: &str,
    time_ms: i64,
    within: Duration,
) -> Result<RuleQueryResult, ApiError> {
    let started = Instant::now();
    let caller = Caller {
        tenant: tenant.clone(),
        deadline: (started + within).into_std(),
    };
    let read = lines.metrics(
        &caller,
        expr.to_owned(),
        Times::Instant(time_ms),
        ReadOptions::default(),
    );
    let value = match timeout(within + GRACE, read).await {
        Ok(Ok((value, _))) => Ok(value),
        Ok(Err(error)) if error.code != ErrorCode::Timeout => {
            if error.code.retryable() || error.code == ErrorCode::Canceled {
                return Err(error);
            }
            Err(error.message)
        }
        // A timeout fails the rule and isn't retried. The scan would time out again, and retrying would block its group
        // for ever.
        _ => Err(format!(
            "the query was stopped after {}s; select fewer streams or a shorter range, or raise both the group's interval and read.timeout",
            started.elapsed().as_secs()
        )),
    };
    Ok(RuleQueryResult {
        value,
        took: started.elapsed(),
    })
}
