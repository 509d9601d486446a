//! Asks replicas on other nodes which of their samples have changed.

use quorate_api::ApiError;
use quorate_cluster::Peers;
use quorate_proto::ErrorCode;
use quorate_proto::internal::ReadChangesRequest;
use quorate_proto::internal::peer_client::PeerClient;
use quorate_routing::Target;
use quorate_storage::Changed;

use super::replica_request::{Head, request_replica};
use super::session::Session;

/// Asks `target` what has changed in its replica after a log index.
pub(super) async fn read(
    peers: &Peers,
    session: &Session,
    (shard, entry): (u32, u64),
    window_ms: (i64, i64),
    target: Target,
) -> Result<Changed, ApiError> {
    let node = target.node;
    let request = |head: Head| ReadChangesRequest {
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
    let (replica, response) = request_replica(peers, session, (shard, target), request, call).await?;
    if response.first_ms.len() != response.last_ms.len() {
        let message = format!("what changed at node {node}: stretches without an end");
        return Err(ApiError::new(ErrorCode::Internal, message));
    }
    replica.note((response.applied, response.applied), response.staleness_ms);
    Ok(Changed {
        applied: response.applied,
        cut_ms: response.cut_ms,
        stretches: response.first_ms.into_iter().zip(response.last_ms).collect(),
    })
}
