//! The serving side: a batch evaluated over the series of one replica.

use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_api::ApiError;
use quorate_proto::internal::{BatchedResult, EvaluatePartResponse};
use quorate_query::eval_part;
use quorate_query::source::Source;
use quorate_query::value::{Abort, EvalError};
use quorate_storage::SelectLimits;

use super::{BatchPart, MAX_BYTES, memory_bytes};
use crate::activity::until;
use crate::memory::Received;
use crate::parts::message::{self, Writer};
use crate::reader::Reader;
use crate::session::Level;
use crate::tier::Tier;

/// The maximum number of series that a selector of a batched part may match in one shard. A part that exceeds it is
/// left out of the batch. The number of matches is known from the index before any sample is read, so no evaluation is
/// wasted.
pub(super) const MAX_SERIES: u64 = 1_000;

/// Which replica a batch reads, and within which limits.
pub(crate) struct BatchRead {
    pub(crate) shard: u32,
    pub(crate) tenant: Arc<str>,
    pub(crate) level: Level,
    pub(crate) min_applied: u64,
    /// No part reads samples older than this.
    pub(crate) oldest_ms: i64,
    /// The maximum memory that the results may take.
    pub(crate) max_bytes: u64,
    /// How long the caller waits.
    pub(crate) timeout: Duration,
}

/// Evaluates parts over this node's replica, and returns the results that are small enough for a batch. Returns no
/// results if the batch would read the archive. `parts` is consumed on a blocking thread, and yields `None` for a part
/// that this node doesn't understand.
pub(crate) async fn evaluate(
    reader: &Reader,
    read: BatchRead,
    parts: impl Iterator<Item = Option<BatchPart>> + Send + 'static,
) -> Result<Vec<BatchedResult>, ApiError> {
    // The replica stops after half of the caller's timeout, so that the results that it has by then reach the caller in
    // time.
    let deadline = Instant::now() + read.timeout / 2;
    let tier = reader.tier_here(read.shard, Some(read.oldest_ms));
    if tier == Tier::Archive {
        return Ok(Vec::new());
    }
    let tenant = read.tenant.clone();
    let mut source = reader
        .replica_source(read.shard, tenant, tier, read.level, read.min_applied, deadline)
        .await?;
    source.limits = select_limits(source.limits);
    let permit = reader.part_permit(&read.tenant, true, tier, deadline).await?;
    let memory = Received::new(reader.memory(), tier, &read.tenant, deadline);
    let _waiting = source.memory.cancel_on_drop();
    until(deadline, move |abort| {
        let _permit = permit;
        Ok(evaluate_each(&source, parts, read.max_bytes, &memory, abort))
    })
    .await
}

/// Narrows the limits of a selection to those of a batch.
pub(super) fn select_limits(limits: SelectLimits) -> SelectLimits {
    SelectLimits {
        max_series: limits.max_series.min(MAX_SERIES),
        ..limits
    }
}

/// Evaluates one part after another, until the time or the memory is used up.
pub(super) fn evaluate_each(
    source: &dyn Source,
    parts: impl Iterator<Item = Option<BatchPart>>,
    max_bytes: u64,
    memory: &Received,
    abort: &(dyn Fn() -> Option<Abort> + Sync),
) -> Vec<BatchedResult> {
    let mut results = Vec::new();
    for (index, part) in (0..).zip(parts) {
        if abort().is_some() {
            break;
        }
        let Some(response) = part.and_then(|part| evaluate_one(source, &part, abort)) else {
            continue;
        };
        let result = BatchedResult {
            part: index,
            response: Some(response),
        };
        let bytes = memory_bytes(&result);
        // Stop at the first result that doesn't fit. A later result might still fit, but every part whose result
        // doesn't fit is evaluated twice: here, and again when its rule asks for it.
        if memory.bytes() + bytes > max_bytes.min(MAX_BYTES) || memory.add(bytes).is_err() {
            break;
        }
        results.push(result);
    }
    results
}

/// Evaluates one part. Returns `None` if the part fails or its result needs more than one message. The rule then asks
/// for the part separately, and gets any error that way.
fn evaluate_one(
    source: &dyn Source,
    part: &BatchPart,
    abort: &(dyn Fn() -> Option<Abort> + Sync),
) -> Option<EvaluatePartResponse> {
    let mut writer = Writer::default();
    let mut keep = |series| match writer.push(series) {
        None => Ok(()),
        Some(_full) => Err(EvalError::Aborted(Abort::Canceled)),
    };
    match eval_part(&part.query.expr, &part.spec, source, abort, &mut keep).ok()? {
        Some(end) => Some(writer.end(end)),
        None => Some(message::gather()),
    }
}
