//! Sends parts to the leaders on other nodes. Each peer has one long-lived stream, on which requests are pipelined, and
//! replies arrive in any order.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use quorate_api::ApiError;
use quorate_cluster::groups::CallError;
use quorate_cluster::{Exchanges, MAX_MESSAGE_BYTES, Peers, Purpose};
use quorate_proto::ErrorCode;
use quorate_proto::internal::peer_client::PeerClient;
use quorate_proto::internal::{ForwardRequest, ForwardResponse};
use quorate_storage::PartOutcome;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;

use super::{Committed, Origin};

/// The maximum number of messages that are queued for one peer's stream.
const STREAM_QUEUE: usize = 256;

/// The streams to all peers. Each is opened on first use, and reopened after a failure.
pub struct Forwarder(Exchanges<ForwardRequest, ForwardResponse>);

impl Forwarder {
    /// Creates a forwarder. Streams are opened on first use.
    pub fn new(peers: Arc<Peers>) -> Forwarder {
        Forwarder(Exchanges::new(peers, Purpose::Forward))
    }

    /// Commits a part at `node`. After an error the part may still have been committed. Sending it again is harmless.
    pub async fn send(
        &self,
        node: u64,
        shard: u32,
        ring_epoch: u64,
        part: Bytes,
        origin: Origin,
        deadline: Instant,
    ) -> Result<Committed, CallError> {
        let remaining = deadline.saturating_duration_since(Instant::now());
        let exchange = self.exchange(node, shard, ring_epoch, part, origin, remaining);
        match tokio::time::timeout(remaining, exchange).await {
            Ok(result) => result,
            Err(_) => Err(unavailable(
                ErrorCode::Timeout,
                format!("node {node} did not answer in time"),
            )),
        }
    }

    async fn exchange(
        &self,
        node: u64,
        shard: u32,
        ring_epoch: u64,
        part: Bytes,
        origin: Origin,
        remaining: Duration,
    ) -> Result<Committed, CallError> {
        let open = |peers: &Peers, channel: Channel, parts: ReceiverStream<ForwardRequest>| {
            let request = peers.request(parts, None);
            let mut client = PeerClient::new(channel).max_decoding_message_size(MAX_MESSAGE_BYTES);
            async move { client.forward(request).await }
        };
        let replies = |reply: ForwardResponse| [(reply.sequence, reply)];
        let exchange = self.0.with(node, STREAM_QUEUE, open, replies);
        let exchange = exchange.map_err(|e| {
            let what = format!("node {node}: {}", e.message());
            unavailable(quorate_proto::code_of(&e), what)
        })?;
        let request = |sequence| ForwardRequest {
            sequence,
            shard,
            ring_epoch,
            part,
            timeout_ms: u32::try_from(remaining.as_millis()).unwrap_or(u32::MAX),
            own_metrics: origin == Origin::OwnMetrics,
        };
        let reply = exchange.request(request).await.map_err(|e| {
            let what = format!("the stream to node {node} broke: {e}");
            unavailable(ErrorCode::NoLeader, what)
        })?;
        decode(reply)
    }
}

fn decode(reply: ForwardResponse) -> Result<Committed, CallError> {
    if !reply.code.is_empty() {
        let mut failure = CallError::from_peer(&reply.code, reply.message, reply.leader_node);
        failure.error.retry_after_ms = reply.retry_after_ms;
        return Err(failure);
    }
    match PartOutcome::decode(&reply.outcome) {
        Ok((outcome, _)) => Ok(Committed {
            outcome,
            term: reply.term,
            index: reply.index,
        }),
        Err(e) => Err(unavailable(
            ErrorCode::Internal,
            format!("unreadable outcome from a peer: {e}"),
        )),
    }
}

fn unavailable(code: ErrorCode, message: String) -> CallError {
    ApiError::new(code, message).into()
}
