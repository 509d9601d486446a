//! What has changed in replicas on other nodes: the asking and the answering side.

use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use quorate_api::ApiError;
use quorate_cluster::Peers;
use quorate_proto::ErrorCode;
use quorate_proto::internal::peer_client::PeerClient;
use quorate_proto::internal::{ReadChangesRequest, ReadChangesResponse};
use quorate_storage::Changed;

use super::ask::{Head, ask_replica, level_asked};
use super::reader::Reader;
use super::session::Session;

/// Asks `node` for what has changed in its replica after an entry.
pub(super) async fn read(
    peers: &Peers,
    session: &Session,
    (shard, entry): (u32, u64),
    window_ms: (i64, i64),
    node: u64,
) -> Result<Changed, ApiError> {
    let question = |head: Head| ReadChangesRequest {
        shard: head.shard,
        tenant: head.tenant,
        min_applied: head.min_applied,
        timeout_ms: head.timeout_ms,
        max_staleness_ms: head.max_staleness_ms,
        entry,
        start_ms: window_ms.0,
        end_ms: window_ms.1,
    };
    let call = |mut client: PeerClient<_>, request| async move { client.read_changes(request).await };
    let (asked, answer) = ask_replica(peers, session, (shard, node), question, call).await?;
    if answer.first_ms.len() != answer.last_ms.len() {
        let message = format!("what changed at node {node}: stretches without an end");
        return Err(ApiError::new(ErrorCode::Internal, message));
    }
    asked.note((answer.applied, answer.applied), answer.staleness_ms);
    Ok(Changed {
        applied: answer.applied,
        cut_ms: answer.cut_ms,
        stretches: answer.first_ms.into_iter().zip(answer.last_ms).collect(),
    })
}

/// Answers a peer.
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
