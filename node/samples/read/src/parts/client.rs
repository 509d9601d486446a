//! The client side: a part is sent to a replica on another node.

use prost::Message as _;
use quorate_api::ApiError;
use quorate_cluster::Peers;
use quorate_proto::ErrorCode;
use quorate_proto::internal::EvaluatePartRequest;
use quorate_proto::internal::peer_client::PeerClient;
use quorate_query::part::PartAnswer;
use quorate_routing::Target;

use super::{PushDown, message};
use crate::columns::Unpacker;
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
    let features = part.query.features.names();
    let node = target.node;
    let request = |head: Head| EvaluatePartRequest {
        shard: head.shard,
        tenant: head.tenant,
        min_applied: head.min_applied,
        timeout_ms: head.timeout_ms,
        max_staleness_ms: head.max_staleness_ms,
        query: part.query.text.clone(),
        features: features.into_iter().map(str::to_owned).collect(),
        version: part.version,
        is_rule: session.is_rule,
        oldest_ms: session.oldest_ms,
        ..message::request(&part.spec)
    };
    let call = |mut client: PeerClient<_>, request| async move {
        unless_unimplemented(client.evaluate_part(request).await)
    };
    let (replica, response) = request_replica(peers, session, (shard, target), request, call).await?;
    let Some(mut response) = response else {
        return Ok(None);
    };
    let malformed = |what: String| {
        let message = format!("a part of a query from node {node}: {what}");
        ApiError::new(ErrorCode::Internal, message)
    };
    let mut unpacker = Unpacker::default();
    let mut room = part.room();
    let mut series = Vec::new();
    loop {
        let message = replica.next(&mut response).await?;
        session.count_received(message.encoded_len());
        if message.gather {
            return Ok(None);
        }
        for sent in &message.series {
            room.take(message::numbers(sent))?;
            series.push(message::unpack(&mut unpacker, sent).map_err(malformed)?);
        }
        if message.last {
            let applied = (message.applied_before, message.applied_after);
            replica.note(applied, message.staleness_ms);
            let end = message::end(message).map_err(malformed)?;
            room.keep();
            return Ok(Some(PartAnswer { series, end }));
        }
    }
}
