//! The client side: a batch is sent to a replica on another node.

use prost::Message as _;
use quorate_api::ApiError;
use quorate_cluster::Peers;
use quorate_proto::internal::peer_client::PeerClient;
use quorate_proto::internal::{BatchedResult, EvaluateBatchRequest};
use quorate_routing::Target;

use super::{BatchPart, ShardBatch};
use crate::parts::message;
use crate::replica_request::{Head, request_replica};
use crate::session::Session;

/// Asks `target` to evaluate a batch over its replica. A node whose release lacks the method fails the call.
pub(crate) async fn at_node(
    peers: &Peers,
    session: &Session,
    batch: &ShardBatch,
    target: Target,
) -> Result<Vec<BatchedResult>, ApiError> {
    let node = target.node;
    let part = |part: &BatchPart| message::request(&part.query, &part.spec, part.version);
    let request = |head: Head| EvaluateBatchRequest {
        shard: head.shard,
        tenant: head.tenant,
        min_applied: head.min_applied,
        timeout_ms: head.timeout_ms,
        max_staleness_ms: head.max_staleness_ms,
        oldest_ms: batch.oldest_ms,
        max_bytes: batch.max_bytes,
        parts: batch.parts.iter().map(part).collect(),
    };
    let call = |client: PeerClient<_>, request| async move {
        let mut client = client.max_decoding_message_size(batch.max_bytes as usize);
        client.evaluate_batch(request).await
    };
    let (_, response) = request_replica(peers, session, (batch.shard, target), request, call).await?;
    peers.answered(node);
    session.count_received(response.encoded_len());
    Ok(response.results)
}
