//! The client side: a part is sent to a replica on another node.

use prost::Message as _;
use quorate_api::ApiError;
use quorate_cluster::Peers;
use quorate_proto::internal::EvaluatePartRequest;
use quorate_proto::internal::peer_client::PeerClient;
use quorate_query::part::PartAnswer;
use quorate_routing::Target;

use super::receiver::Receiver;
use super::{PushDown, message};
use crate::replica_request::{Head, request_replica, unless_unimplemented};
use crate::session::Session;

/// Asks `target` to evaluate a part over its replica of `shard`. Returns `None` if that node can't evaluate the part,
/// so that the caller has to read the series and evaluate them itself.
pub(crate) async fn at_node(
    peers: &Peers,
    session: &Session,
    shard: u32,
    part: &PushDown,
    target: Target,
) -> Result<Option<PartAnswer>, ApiError> {
    let node = target.node;
    let request = |head: Head| EvaluatePartRequest {
        shard: head.shard,
        tenant: head.tenant,
        min_applied: head.min_applied,
        timeout_ms: head.timeout_ms,
        max_staleness_ms: head.max_staleness_ms,
        is_rule: session.is_rule,
        oldest_ms: session.oldest_ms,
        ..message::request(&part.query, &part.spec, part.version)
    };
    let call = |mut client: PeerClient<_>, request| async move {
        unless_unimplemented(client.evaluate_part(request).await)
    };
    let (replica, response) = request_replica(peers, session, (shard, target), request, call).await?;
    let Some(mut response) = response else {
        return Ok(None);
    };
    let mut receiver = Receiver::new(part, node);
    loop {
        let message = replica.next(&mut response).await?;
        session.count_received(message.encoded_len());
        if message.gather {
            return Ok(None);
        }
        receiver.add(&message)?;
        if message.last {
            let applied = (message.applied_before, message.applied_after);
            replica.note(applied, message.staleness_ms);
            return receiver.finish(message).map(Some);
        }
    }
}
