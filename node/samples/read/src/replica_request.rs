//! What all read requests to replicas on other nodes share: common fields, errors and the end of a response.

use std::time::Duration;

use quorate_api::{ApiError, ShardRead};
use quorate_cluster::{MAX_MESSAGE_BYTES, Peers, Purpose};
use quorate_proto::internal::peer_client::PeerClient;
use quorate_proto::{ErrorCode, code_of};
use quorate_routing::Target;
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status, Streaming};

use super::session::{Level, Session};

/// The fields that every request has.
pub(super) struct Head {
    pub shard: u32,
    pub tenant: String,
    pub min_applied: u64,
    pub timeout_ms: u32,
    pub max_staleness_ms: Option<u64>,
}

/// The remote replica that a request was sent to.
pub(super) struct RemoteReplica<'a> {
    peers: &'a Peers,
    session: &'a Session,
    level: Level,
    shard: u32,
    target: Target,
}

/// Sends a request to the replica of a shard at `target`. `request` builds the message from the common fields, and
/// `call` sends it.
pub(super) async fn request_replica<'a, Q, A, F: Future<Output = Result<Response<A>, Status>>>(
    peers: &'a Peers,
    session: &'a Session,
    (shard, target): (u32, Target),
    request: impl FnOnce(Head) -> Q,
    call: impl FnOnce(PeerClient<Channel>, Request<Q>) -> F,
) -> Result<(RemoteReplica<'a>, A), ApiError> {
    let node = target.node;
    let remaining = session.remaining()?;
    let level = session.level_of(shard);
    let request = request(Head {
        shard,
        tenant: session.tenant.to_string(),
        min_applied: session.min_applied(shard),
        timeout_ms: u32::try_from(remaining.as_millis()).unwrap_or(u32::MAX),
        max_staleness_ms: match level {
            Level::Bounded(bound) => Some(u64::try_from(bound.as_millis()).unwrap_or(u64::MAX)),
            Level::Linearizable | Level::Local => None,
        },
    });
    let failed = |e: Status| failed(node, &e);
    let channel = peers.channel(node, Purpose::Read).map_err(failed)?;
    let client = PeerClient::new(channel).max_decoding_message_size(MAX_MESSAGE_BYTES);
    let response = call(client, peers.request(request, Some(remaining))).await;
    let replica = RemoteReplica {
        peers,
        session,
        level,
        shard,
        target,
    };
    Ok((replica, response.map_err(failed)?.into_inner()))
}

impl RemoteReplica<'_> {
    /// Returns the next message of a response that is not complete yet. Fails if the stream has ended.
    pub(super) async fn next<M>(&self, response: &mut Streaming<M>) -> Result<M, ApiError> {
        let message = response
            .message()
            .await
            .map_err(|e| failed(self.target.node, &e))?;
        message.inspect(|_| self.target.responds()).ok_or_else(|| {
            let what = format!("node {} broke off its response", self.target.node);
            ApiError::new(ErrorCode::NoLeader, what)
        })
    }

    /// Records a read in the session once the whole response has arrived: the indexes applied before and after the
    /// read, and the replica's age.
    pub(super) fn note(&self, (applied_before, applied_after): (u64, u64), staleness_ms: Option<u64>) {
        self.peers.answered(self.target.node);
        self.session.note(ShardRead {
            shard: self.shard,
            node: self.target.node,
            applied_before,
            applied_after,
            staleness_ms: match self.level {
                Level::Linearizable => Some(0),
                Level::Bounded(_) | Level::Local => staleness_ms,
            },
        });
    }
}

/// Turns the error of a node whose release lacks the method into a response of `None`.
pub(super) fn unless_unimplemented<A>(
    response: Result<Response<A>, Status>,
) -> Result<Response<Option<A>>, Status> {
    match response {
        Err(status) if status.code() == Code::Unimplemented => Ok(Response::new(None)),
        response => response.map(|response| response.map(Some)),
    }
}

/// The read level that a request asks for.
pub(super) fn level_asked(max_staleness_ms: Option<u64>, min_applied: u64) -> Level {
    match (max_staleness_ms, min_applied) {
        (Some(ms), _) => Level::Bounded(Duration::from_millis(ms)),
        (None, 0) => Level::Local,
        (None, _) => Level::Linearizable,
    }
}

/// Converts a peer's status to an error. A query error keeps the text that it would have locally. Any other error names
/// the node.
fn failed(node: u64, status: &Status) -> ApiError {
    let code = match code_of(status) {
        // `NotFound` means that the peer table doesn't have the node, because the node was removed or is new. So this
        // node's view of the cluster is stale.
        ErrorCode::NotFound => ErrorCode::StaleRing,
        code => code,
    };
    let message = match code {
        ErrorCode::Execution | ErrorCode::QueryLimit | ErrorCode::BadData => status.message().to_owned(),
        _ => format!("read at node {node}: {}", status.message()),
    };
    ApiError::new(code, message)
}

#[cfg(test)]
mod tests {
    use quorate_proto::status;

    use super::*;

    #[test]
    fn errors_name_the_node_unless_the_query_is_at_fault() {
        let message = |code| failed(2, &status(code, "why")).message;
        assert_eq!(message(ErrorCode::TooStale), "read at node 2: why");
        assert_eq!(message(ErrorCode::QueryLimit), "why");
        assert_eq!(failed(2, &Status::unavailable("gone")).code, ErrorCode::NoLeader);
        assert!(
            failed(2, &status(ErrorCode::NotFound, "no peer"))
                .code
                .retryable()
        );
    }
}
