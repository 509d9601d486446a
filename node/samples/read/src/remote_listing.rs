//! The series, label names and label values of replicas on other nodes.

use prost::Message as _;
use quorate_api::{ApiError, matcher_to_proto};
use quorate_cluster::Peers;
use quorate_proto::ErrorCode;
use quorate_proto::internal::peer_client::PeerClient;
use quorate_proto::internal::{ListShardRequest, ListShardResponse, list_shard_request};
use quorate_routing::Target;
use quorate_series::Labels;

use super::listing::{Listed, Listing, Subject};
use super::memory::Received;
use super::replica_request::{Head, request_replica, unless_unimplemented};
use super::session::Session;

/// Asks `target` for a listing from its replica of `shard`. Returns `None` if that node's release doesn't support such
/// requests.
pub(super) async fn read(
    peers: &Peers,
    session: &Session,
    shard: u32,
    listing: Listing<'_>,
    target: Target,
    memory: &Received,
) -> Result<Option<Listed>, ApiError> {
    let node = target.node;
    let subject = match listing.subject {
        Subject::Series => list_shard_request::Subject::Series(true),
        Subject::LabelNames => list_shard_request::Subject::LabelNames(true),
        Subject::LabelValues(name) => list_shard_request::Subject::LabelValues(name.clone()),
    };
    let request = |head: Head| ListShardRequest {
        shard: head.shard,
        tenant: head.tenant,
        min_applied: head.min_applied,
        timeout_ms: head.timeout_ms,
        max_staleness_ms: head.max_staleness_ms,
        matchers: listing.matchers.iter().map(matcher_to_proto).collect(),
        start_ms: listing.window_ms.0,
        end_ms: listing.window_ms.1,
        limit: listing.limit as u64,
        subject: Some(subject),
    };
    let call = |mut client: PeerClient<_>, request| async move {
        unless_unimplemented(client.list_shard(request).await)
    };
    let (replica, response) = request_replica(peers, session, (shard, target), request, call).await?;
    let Some(mut response) = response else {
        return Ok(None);
    };
    let mut listed = Listed::default();
    loop {
        let mut message: ListShardResponse = replica.next(&mut response).await?;
        session.count_received(message.encoded_len());
        let series = message.series.iter().map(|bytes| Labels::from_canonical(bytes));
        let series = series.collect::<Result<_, _>>().map_err(|error| {
            let message = format!("a series from node {node}: {error}");
            ApiError::new(ErrorCode::Internal, message)
        })?;
        let more = Listed {
            series,
            texts: std::mem::take(&mut message.texts),
        };
        memory.add(more.memory_bytes() as u64)?;
        listed.series.extend(more.series);
        listed.texts.extend(more.texts);
        if message.last {
            replica.note(
                (message.applied_before, message.applied_after),
                message.staleness_ms,
            );
            return Ok(Some(listed));
        }
    }
}
