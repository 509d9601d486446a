//! The leader's side of forwarding: commits the parts that other nodes have received for shards that this node leads.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::BoxStream;
use quorate_api::ApiError;
use quorate_cluster::groups::Replica;
use quorate_cluster::meta::is_shard;
use quorate_cluster::{CurrentView, Leaders};
use quorate_proto::ErrorCode;
use quorate_proto::internal::{ForwardRequest, ForwardResponse};
use quorate_storage::check_part;
use tokio_stream::StreamExt as _;
use tonic::{Status, Streaming};

use super::{Batchers, Committed, Origin};

/// The maximum number of one peer's forwarded parts that are processed concurrently. Further parts wait in the peer's
/// stream.
const FORWARDS_IN_FLIGHT: usize = 512;

/// Commits the parts of a peer's stream. Replies come in any order.
pub fn serve_forwards(
    leaders: Arc<Leaders>,
    batchers: Arc<Batchers>,
    view: Arc<CurrentView>,
    parts: Streaming<ForwardRequest>,
) -> BoxStream<'static, Result<ForwardResponse, Status>> {
    // All parts are polled on one task. A task for each part would cost a wake-up per part, and would separate replies
    // that are ready together.
    let parts = parts.map_while(Result::ok);
    let replies = parts.map(move |part| {
        let leaders = leaders.clone();
        let batchers = batchers.clone();
        let view = view.clone();
        async move { Ok(serve_forwarded(&leaders, &batchers, &view, part).await) }
    });
    Box::pin(futures_util::StreamExt::buffer_unordered(
        replies,
        FORWARDS_IN_FLIGHT,
    ))
}

/// Commits one forwarded part. If that fails, the response has the reason. If this node isn't the leader, the response
/// also names the leader, if it is known.
async fn serve_forwarded(
    leaders: &Leaders,
    batchers: &Batchers,
    view: &CurrentView,
    request: ForwardRequest,
) -> ForwardResponse {
    let sequence = request.sequence;
    let shard = request.shard;
    let result = commit(leaders, batchers, view, request).await;
    let mut response = ForwardResponse {
        sequence,
        ..ForwardResponse::default()
    };
    match result {
        Ok(committed) => {
            let mut outcome = Vec::new();
            committed.outcome.encode(&mut outcome);
            response.outcome = outcome.into();
            response.term = committed.term;
            response.index = committed.index;
        }
        Err(error) => {
            if error.code == ErrorCode::NotLeader {
                response.leader_node = leaders.node(shard);
            }
            response.code = error.code.name().into();
            response.message = error.message;
            response.retry_after_ms = error.retry_after_ms;
        }
    }
    response
}

async fn commit(
    leaders: &Leaders,
    batchers: &Batchers,
    view: &CurrentView,
    request: ForwardRequest,
) -> Result<Committed, ApiError> {
    let shard = shard_of(&request)?;
    let epoch = view.get().map(|v| v.ring.epoch());
    if epoch != Some(request.ring_epoch) {
        let what = format!(
            "shard {shard}: the part is of ring epoch {}, this node is at {epoch:?}",
            request.ring_epoch
        );
        return Err(ApiError::new(ErrorCode::StaleRing, what));
    }
    // Validate the part. If it was corrupted in transit, it must not reach the log, where every replica would fail to
    // apply it.
    check_part(&request.part)
        .map_err(|e| ApiError::new(ErrorCode::Internal, format!("shard {shard}: forwarded part: {e}")))?;
    let replica = leaders.led_here(shard).ok_or_else(|| {
        let what = format!("this node does not lead shard {shard}");
        ApiError::new(ErrorCode::NotLeader, what)
    })?;
    let wait = Duration::from_millis(request.timeout_ms.into());
    let origin = if request.own_metrics {
        Origin::OwnMetrics
    } else {
        Origin::Outside
    };
    commit_here(batchers, &replica, request.part, origin, wait).await
}

/// Returns the shard that a request names, and fails if the group is not a shard. Samples in the log of another kind of
/// group would stop all its replicas permanently.
fn shard_of(request: &ForwardRequest) -> Result<u32, ApiError> {
    if is_shard(request.shard) {
        return Ok(request.shard);
    }
    let what = format!(
        "a part was forwarded to group {}, which is not a shard",
        request.shard
    );
    Err(ApiError::new(ErrorCode::Internal, what))
}

/// Commits a part at this node's replica, which must be the leader.
pub(super) async fn commit_here(
    batchers: &Batchers,
    replica: &Arc<Replica>,
    part: Bytes,
    origin: Origin,
    wait: Duration,
) -> Result<Committed, ApiError> {
    let committed = tokio::time::timeout(wait, batchers.submit(replica, part, origin)).await;
    committed.unwrap_or_else(|_| {
        let what = format!("shard {} did not commit in time", replica.id());
        Err(ApiError::no_quorum(what))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_for_the_meta_group_and_the_rules_group_are_refused() {
        let to = |shard| {
            shard_of(&ForwardRequest {
                shard,
                ..ForwardRequest::default()
            })
        };
        assert_eq!(to(1).unwrap(), 1);
        for group in [0, 65_536] {
            assert!(to(group).unwrap_err().message.contains("not a shard"), "{group}");
        }
    }
}
