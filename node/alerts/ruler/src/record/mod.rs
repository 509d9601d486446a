//! Stores the samples of rules, and finds out which rule's samples were refused.

mod alert_series;
mod shards;

use std::sync::Arc;

pub(crate) use alert_series::{AlertSeries, Problem};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use quorate_api::ApiError;
use quorate_proto::ErrorCode;
pub(crate) use shards::Shards;

use crate::backend::{Recorder, Refusal, Sample};

/// The number of concurrent writes when each rule's samples have to be written separately.
const AT_A_TIME: usize = 32;

/// Whether a write failed for lack of memory or disk space, or because of a rate limit. An immediate retry doesn't help
/// with such errors.
pub(crate) fn is_out_of_capacity(error: &ApiError) -> bool {
    matches!(
        error.code,
        ErrorCode::Overloaded | ErrorCode::DiskReserve | ErrorCode::RateLimited
    )
}

/// Writes the samples of several rules. Returns for each rule how many of its samples were refused and why, or `None`
/// if none were.
pub(crate) async fn write_each(
    recorder: &dyn Recorder,
    tenant: &Arc<str>,
    rules: &[&[Sample]],
) -> Result<Vec<Option<Refusal>>, ApiError> {
    let write = async |rules: &[&[Sample]]| {
        let samples: Vec<&Sample> = rules.iter().copied().flatten().collect();
        let count = samples.len() as u64;
        if count == 0 {
            return Ok(None);
        }
        match recorder.write(tenant, samples).await {
            Err(error) if !error.code.retryable() => Ok(Some(Refusal {
                text: error.message,
                samples: count,
                are_duplicates: false,
            })),
            written => written,
        }
    };
    let refusal = write(rules).await?;
    if refusal.is_none() || rules.len() == 1 {
        return Ok(vec![refusal; rules.len()]);
    }
    // A refusal doesn't say which rule's samples it concerns, so each rule's samples are written again separately. That
    // is safe, because writes are idempotent.
    let alone: Vec<_> = rules.chunks(1).map(&write).collect();
    stream::iter(alone).buffered(AT_A_TIME).try_collect().await
}
