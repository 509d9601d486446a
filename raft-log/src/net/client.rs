//! Implements openraft's network interface on top of the node's transport.

use std::collections::VecDeque;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use openraft::async_runtime::Select2;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption,
};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{AsyncRuntime, Instant, OptionalSend, RaftNetworkFactory, Snapshot};
use parking_lot::Mutex;
use quorate_fault::mutant;
use tokio::sync::Notify;

use super::absent::Attempts;
use super::commits::{COMMIT_WAIT, paced};
use super::conflicts::with_hint;
use super::frame::{self, Control, FrameError, TransferCall, TransferReply, VoteCall, VoteReply};
use super::heartbeats::Heartbeats;
use super::peers::{Peers, unreachable};
use super::snapshot_frame::SnapshotHeader;
use super::snapshot_sender::SnapshotSender;
use super::{NetworkError, Target};
use crate::machine::SnapshotBody;
use crate::membership;
use crate::position::ReplicaId;
use crate::type_config::{
    CommittedLeaderId, Membership, TypeConfig, Vote, log_id, position, random_fraction,
};

type C<R> = TypeConfig<R>;
type Snap = Snapshot<CommittedLeaderId, Membership, SnapshotBody>;
type Responses<'s, R> = BoxStream<'s, Result<AppendResult<C<R>>, RPCError<C<R>>>>;

/// The backoff between attempts to reach an unreachable peer.
const RECONNECT: quorate_backoff::Backoff =
    quorate_backoff::Backoff::new(Duration::from_millis(50), Duration::from_secs(1));

/// Makes a [`Peer`] per member.
pub(crate) struct PeerFactory<R: AsyncRuntime>(pub(crate) Arc<Peers<R>>);

impl<R: AsyncRuntime> PeerFactory<R> {
    fn peer(&self, replica: ReplicaId, heartbeats: bool) -> Peer<R> {
        let Peers {
            group,
            network,
            config,
            transfers,
            ..
        } = &*self.0;
        let target = Target {
            group: *group,
            replica,
        };
        Peer {
            peers: self.0.clone(),
            target,
            snapshots: SnapshotSender::new(network.clone(), target, config.clone(), transfers.clone()),
            attempts: Attempts::default(),
            heartbeats: heartbeats.then(|| Heartbeats::new(self.0.clone(), target)),
        }
    }
}

impl<R: AsyncRuntime> RaftNetworkFactory<C<R>> for PeerFactory<R> {
    type Network = Peer<R>;

    async fn new_client(&mut self, target: ReplicaId, _node: &()) -> Peer<R> {
        self.peer(target, false)
    }

    async fn new_heartbeat_client(&mut self, target: ReplicaId, _node: &()) -> Peer<R> {
        self.peer(target, true)
    }
}

/// The client through which this replica sends to one other member of the group.
pub(crate) struct Peer<R: AsyncRuntime> {
    peers: Arc<Peers<R>>,
    target: Target,
    snapshots: SnapshotSender<R>,
    attempts: Attempts,
    /// Set if openraft uses this client for heartbeats. Such a client sends AppendEntries as control messages, so that
    /// they never wait behind bulk data.
    heartbeats: Option<Arc<Heartbeats<R>>>,
}

impl<R: AsyncRuntime> Peer<R> {
    async fn control<A: serde::de::DeserializeOwned>(
        &self,
        kind: Control,
        request: &impl serde::Serialize,
        option: &RPCOption,
    ) -> Result<A, RPCError<C<R>>> {
        let payload = frame::encode(request).map_err(unreachable)?;
        let timeout = option.hard_ttl();
        let call = self
            .peers
            .network
            .control(self.target, kind as u32, payload, timeout);
        // The transport gets the timeout too, but enforce it here in case the transport ignores it.
        let response = R::timeout(timeout, call)
            .await
            .unwrap_or(Err(NetworkError::Timeout(timeout)));
        frame::decode(&response.map_err(unreachable)?).map_err(unreachable)
    }

    async fn vote_rpc(
        &self,
        kind: Control,
        rpc: VoteRequest<C<R>>,
        option: RPCOption,
    ) -> Result<VoteResponse<C<R>>, RPCError<C<R>>> {
        self.peers.flags.has_campaigned.store(true, Relaxed);
        let call = VoteCall {
            vote: frame::to_stored(&rpc.vote),
            last: rpc.last_log_id.as_ref().map(position),
            leadership_transfer: rpc.leadership_transfer_from.is_some(),
        };
        let response: VoteReply = self.control(kind, &call, &option).await?;
        Ok(VoteResponse {
            vote: frame::from_stored(response.vote),
            vote_granted: response.granted,
            last_log_id: response.last.map(log_id),
        })
    }
}

impl<R: AsyncRuntime> NetBackoff<C<R>> for Peer<R> {
    fn backoff(&self) -> Option<Backoff> {
        let jitter = [(); 8].map(|()| random_fraction::<R>());
        let pauses = (1..).zip(jitter.into_iter().cycle());
        let pauses = pauses.map(|(failures, jitter)| RECONNECT.pause(failures, jitter));
        Some(Backoff::new(pauses))
    }
}

/// The requests of a stream that have no response yet.
struct Unanswered<I> {
    /// When each request was sent.
    sent: Mutex<VecDeque<I>>,
    /// Notified of each request.
    added: Notify,
}

impl<R: AsyncRuntime> NetStreamAppend<C<R>> for Peer<R> {
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<Responses<'s, R>, RPCError<C<R>>>>
    where
        S: futures_util::Stream<Item = AppendEntriesRequest<C<R>>> + OptionalSend + Unpin + 'static,
    {
        if let Some(heartbeats) = self.heartbeats.clone() {
            let responses = input.then(move |request| heartbeats.clone().send(request, option.hard_ttl()));
            return Box::pin(async move { Ok(Box::pin(responses) as Responses<'s, R>) });
        }
        Box::pin(async move {
            // No stream is opened until there is a request to send.
            let mut input = input;
            let Some(first) = input.next().await else {
                return Ok(Box::pin(stream::empty()) as Responses<'s, R>);
            };
            if self.attempts.begin() {
                self.peers.absent.wait_for::<R>(self.target.replica).await;
            }
            if self.peers.is_paused() {
                return Err(unreachable("this leader has no quorum, and sends no entries"));
            }
            let wait = (self.peers.config.spare_lag_ms == 0).then_some(COMMIT_WAIT);
            let later = paced(input, wait, self.peers.spares.clone(), self.target.replica);
            let peers = self.peers.clone();
            let later = later.take_while(move |_| std::future::ready(!peers.is_paused()));
            let input = stream::iter([first]).chain(later);
            let sent = Arc::new(Unanswered {
                sent: Mutex::default(),
                added: Notify::new(),
            });
            let noted = sent.clone();
            let peers = self.peers.clone();
            let requests = input.map(move |request| {
                noted.sent.lock().push_back(R::Instant::now());
                noted.added.notify_one();
                peers
                    .sent_committed
                    .note(request.leader_commit.as_ref().map(position));
                frame::encode_append(request)
            });
            // A request that cannot be encoded ends the stream of requests, and thereby also the stream of responses.
            let requests = requests
                .take_while(|r| std::future::ready(r.is_ok()))
                .filter_map(|r| std::future::ready(r.ok()));
            let Peers { network, config, .. } = &*self.peers;
            let open = network.append_stream(self.target, config.lane, Box::pin(requests));
            let limit = Duration::from_millis(config.append_ack_timeout_ms);
            let responses = match R::timeout(limit, open).await {
                Ok(opened) => opened.map_err(unreachable)?,
                Err(_) => return Err(unreachable(NetworkError::Timeout(limit))),
            };
            let attempts = self.attempts.clone();
            let responses = responses.inspect_ok(move |_| attempts.reset());
            let peers = &*self.peers;
            let member = self.target.replica;
            let responses = with_deadline::<R>(responses.boxed(), sent, limit)
                .and_then(move |response| with_hint(response, peers, member).map(Ok));
            Ok(Box::pin(responses) as Responses<'s, R>)
        })
    }
}

/// Decodes responses, and ends the stream with an error when a request has waited longer than `limit`. A stream without
/// unanswered requests may be silent forever.
///
/// It is also an error if the stream ends before the last response. That happens when the follower can't store the
/// entries, for example because its disk is full. Without the error, openraft would treat the end as a success, keep
/// the entries in flight, and never purge them (FUL-2).
fn with_deadline<R: AsyncRuntime>(
    responses: futures_util::stream::BoxStream<'static, Result<Bytes, NetworkError>>,
    unanswered: Arc<Unanswered<R::Instant>>,
    limit: Duration,
) -> Responses<'static, R> {
    let decoded = stream::unfold(Some((responses, unanswered)), move |state| async move {
        let (mut responses, unanswered) = state?;
        loop {
            let next = match R::timeout(limit, responses.next()).await {
                Ok(next) => next,
                Err(_) => {
                    let oldest = unanswered.sent.lock().front().copied();
                    match oldest {
                        Some(at) if at.elapsed() >= limit => {
                            return Some((Err(unreachable(NetworkError::Timeout(limit))), None));
                        }
                        Some(_) => continue,
                        // An idle stream has no timer, and waits for the next request instead. A busy stream doesn't
                        // get here, so it isn't woken for each request.
                        None => match R::select2(responses.next(), unanswered.added.notified()).await {
                            Select2::First(next) => next,
                            Select2::Second(()) => continue,
                        },
                    }
                }
            };
            let was_awaited = unanswered.sent.lock().pop_front().is_some();
            let Some(next) = next else {
                let failure = unreachable("the stream has ended before its last response");
                let has_failed = was_awaited && !mutant!("refusal_ends_stream_silently");
                return has_failed.then_some((Err(failure), None));
            };
            return match next {
                Ok(bytes) => match frame::decode_append_reply(&bytes) {
                    Ok(response) => Some((Ok(response), Some((responses, unanswered)))),
                    Err(error) => Some((Err(unreachable(error)), None)),
                },
                Err(error) => Some((Err(unreachable(error)), None)),
            };
        }
    });
    Box::pin(decoded)
}

impl<R: AsyncRuntime> NetVote<C<R>> for Peer<R> {
    async fn vote(
        &mut self,
        rpc: VoteRequest<C<R>>,
        option: RPCOption,
    ) -> Result<VoteResponse<C<R>>, RPCError<C<R>>> {
        self.vote_rpc(Control::Vote, rpc, option).await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<C<R>>,
        option: RPCOption,
    ) -> Result<VoteResponse<C<R>>, RPCError<C<R>>> {
        self.vote_rpc(Control::PreVote, rpc, option).await
    }
}

impl<R: AsyncRuntime> NetTransferLeader<C<R>> for Peer<R> {
    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<C<R>>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<C<R>>, RPCError<C<R>>> {
        let is_stepping_down = self.peers.flags.is_stepping_down.load(Relaxed);
        let call = TransferCall {
            from: frame::to_stored(req.from_leader()),
            to: *req.to_node_id(),
            last: req.last_log_id().map(position).filter(|_| !is_stepping_down),
        };
        let response: TransferReply = self.control(Control::TransferLeader, &call, &option).await?;
        Ok(match response {
            TransferReply::Accepted => Ok(()),
            TransferReply::VoteChanged(actual) => Err(TransferLeaderError::VoteChanged {
                expected: *req.from_leader(),
                actual: frame::from_stored(actual),
            }),
            TransferReply::NotFlushed(actual) => Err(TransferLeaderError::LogNotFlushed {
                expected: req.last_log_id().copied(),
                actual: actual.map(log_id),
            }),
        })
    }
}

impl<R: AsyncRuntime> NetSnapshot<C<R>> for Peer<R> {
    type SnapshotData = SnapshotBody;

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snap,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<C<R>>, StreamingError<C<R>>> {
        let (Some(last), SnapshotBody::Outgoing(reader)) = (&snapshot.meta.last_log_id, snapshot.snapshot)
        else {
            return Err(Unreachable::from_string("the local snapshot has no content to send").into());
        };
        if self.attempts.begin() && self.peers.absent.contains(self.target.replica) {
            // Drop the snapshot while the member is absent, because an open snapshot keeps deleted rows on disk.
            // openraft takes a new one for the next attempt.
            drop(reader);
            self.attempts.reset();
            return Err(
                match R::select2(cancel, self.peers.absent.wait_for::<R>(self.target.replica)).await {
                    Select2::First(closed) => closed.into(),
                    Select2::Second(()) => Unreachable::from_string("its node was down").into(),
                },
            );
        }
        let at = position(last);
        let header = SnapshotHeader {
            vote: frame::to_stored(&vote),
            position: at,
            membership: membership::encode_stored(&snapshot.meta.last_membership).to_vec(),
        };
        let header = frame::encode(&header).map_err(|e: FrameError| Unreachable::from_string(e))?;
        let _hold = self.peers.holds.transfer(self.target.replica, at.index);
        let is_voter = snapshot
            .meta
            .last_membership
            .voter_ids()
            .any(|voter| voter == self.target.replica);
        let response = match R::select2(cancel, self.snapshots.send(header, reader, is_voter)).await {
            Select2::First(closed) => return Err(closed.into()),
            Select2::Second(response) => response.map_err(Unreachable::from_string)?,
        };
        self.attempts.reset();
        let vote = frame::decode(&response).map_err(|e: FrameError| Unreachable::from_string(e))?;
        Ok(SnapshotResponse {
            vote: frame::from_stored(vote),
        })
    }
}
