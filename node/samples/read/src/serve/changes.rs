//! Serves another node's request for the changes in a replica.

use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use quorate_api::ApiError;
use quorate_proto::internal::{ReadChangesRequest, ReadChangesResponse};

use crate::reader::Reader;
use crate::replica_request::level_asked;

/// Serves a peer's request for what has changed in a replica.
pub fn serve_changes(
    reader: &Reader,
    request: ReadChangesRequest,
) -> BoxFuture<'_, Result<ReadChangesResponse, ApiError>> {
    Box::pin(async move {
        let deadline = Instant::now() + Duration::from_millis(request.timeout_ms.into());
        let level = level_asked(request.max_staleness_ms, request.min_applied);
        let replica = reader
            .fresh_replica(request.shard, level, request.min_applied, deadline)
            .await?;
        let window_ms = (request.start_ms, request.end_ms);
        let (changed, read) =
            reader.own_changes(&replica, level, &request.tenant, request.entry, window_ms)?;
        let (first_ms, last_ms) = changed.stretches.into_iter().unzip();
        Ok(ReadChangesResponse {
            applied: changed.applied,
            cut_ms: changed.cut_ms,
            first_ms,
            last_ms,
            staleness_ms: read.staleness_ms,
        })
    })
}
