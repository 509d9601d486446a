//! The receiving side: handles the messages that a node passes in from its transport.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::BoxStream;
use futures_util::{StreamExt, future};
use openraft::async_runtime::WatchReceiver;
use openraft::raft::{TransferLeaderError, TransferLeaderRequest, VoteRequest};
use openraft::storage::{Snapshot, SnapshotMeta};
use openraft::{AsyncRuntime, Raft};
use quorate_fault::mutant;

use super::frame::{self, Control, TransferCall, TransferReply, VoteCall, VoteReply};
use super::snapshot_frame::{self, Frame, Offer, OfferReply, SnapshotHeader, Total};
use super::transfers::Admitted;
use super::{Contradictions, NetworkError, Peers, snapshot_lane};
use crate::config::GroupConfig;
use crate::contact::Contact;
use crate::log::LogView;
use crate::machine::{Machine, SnapshotBody, SnapshotWriter, StateMachine};
use crate::membership;
use crate::offload;
use crate::position::LogKey;
use crate::type_config::{EntryPayload, TypeConfig, log_id, position};

type C<R> = TypeConfig<R>;

/// A function that says whether this node has room to store commands of a given total size. Entries without a command
/// are always accepted.
pub type Room = Arc<dyn Fn(usize) -> bool + Send + Sync>;

/// Handles the messages of one replica's peers.
pub(crate) struct Server<R: AsyncRuntime> {
    pub(crate) raft: Raft<C<R>, Machine<R>>,
    pub(crate) contact: Arc<Contact<R>>,
    pub(crate) contradictions: Arc<Contradictions>,
    pub(crate) machine: Arc<dyn StateMachine>,
    pub(crate) config: GroupConfig,
    /// The time before which this replica gives no vote, see [`Server::vote`].
    pub(crate) votes_from: Option<R::Instant>,
    /// Held while a snapshot is received, so that only one is received at a time.
    pub(crate) receiving: Arc<tokio::sync::Mutex<()>>,
    pub(crate) log: LogKey,
    pub(crate) view: Arc<LogView>,
    pub(crate) peers: Arc<Peers<R>>,
}

fn refused(error: impl ToString) -> NetworkError {
    NetworkError::Refused(error.to_string())
}

impl<R: AsyncRuntime> Server<R> {
    /// Handles a stream of AppendEntries, each in turn. The stream of responses ends when the group stops, or at the
    /// first message that cannot be decoded, that this node has no room for, or that contradicts this replica's
    /// committed entries.
    pub(crate) fn append(
        &self,
        requests: BoxStream<'static, Bytes>,
        room: Room,
    ) -> BoxStream<'static, Result<Bytes, NetworkError>> {
        let metrics = self.raft.metrics();
        let contact = self.contact.clone();
        let requests = requests
            .map(move |bytes| {
                let request = frame::decode_append::<R>(&bytes)?;
                // Entries count as contact, because a leader that sends entries sends no heartbeats.
                if request.vote >= metrics.borrow_watched().vote {
                    contact.heard_now();
                }
                Ok::<_, frame::FrameError>(request)
            })
            .take_while(|decoded| {
                if let Err(error) = decoded {
                    tracing::warn!(%error, "an AppendEntries message cannot be read, closing its stream");
                }
                future::ready(decoded.is_ok())
            });
        let requests = requests.filter_map(|decoded| future::ready(decoded.ok()));
        let contradictions = self.contradictions.clone();
        let requests = requests.take_while(move |request| {
            let commands = request.entries.iter().filter_map(|entry| match &entry.payload {
                EntryPayload::Normal(command) => Some(command.0.len()),
                EntryPayload::Blank | EntryPayload::Membership(_) => None,
            });
            let bytes: usize = commands.sum();
            future::ready(contradictions.check_append(request).is_ok() && (bytes == 0 || room(bytes)))
        });
        let responses = self.raft.stream_append(Box::pin(requests));
        let responses = responses.map(|response| match response {
            Ok(response) => frame::encode_append_reply::<R>(response).map_err(refused),
            Err(fatal) => Err(refused(fatal)),
        });
        Box::pin(responses)
    }

    pub(crate) async fn heartbeat(&self, payload: Bytes) -> Result<Bytes, NetworkError> {
        let request = frame::decode_append::<R>(&payload).map_err(refused)?;
        self.contradictions.check_append(&request)?;
        // Record the contact on arrival. The response has to wait for the local log to be flushed, and that delay says
        // nothing about the leader.
        if request.vote >= self.raft.metrics().borrow_watched().vote {
            self.contact.heard_now();
        }
        let response = self.raft.append_entries(request).await.map_err(refused)?;
        // Wait for the log before responding, because openraft accepts a heartbeat even while the disk hangs. Without
        // this wait, the leader would keep a quorum that can't commit.
        if response.is_ok() {
            self.view.until_written().await;
        }
        frame::encode_append_reply::<R>(response).map_err(refused)
    }

    /// Handles a vote or pre-vote.
    ///
    /// A restarted replica has forgotten when it last heard from the leader, so for one whole lease it must not help to
    /// elect another. Otherwise a new leader could be elected while the old one still holds a lease that relies on this
    /// replica (RFT-6). An election that the leader itself asked for is exempt.
    pub(crate) async fn vote(&self, kind: Control, payload: Bytes) -> Result<Bytes, NetworkError> {
        let call: VoteCall = frame::decode(&payload).map_err(refused)?;
        let guarded = self
            .votes_from
            .is_some_and(|from| <R::Instant as openraft::Instant>::now() < from);
        if guarded && !call.leadership_transfer {
            return Err(refused(
                "restarted less than an election timeout ago, gives no votes yet",
            ));
        }
        // Refuse the vote during a lease that node heartbeats have renewed. openraft refuses votes during a leader's
        // lease too, but doesn't know of these renewals.
        if let Some(vote) = self.view.vote()
            && self.peers.confirmations.holds_lease(vote.term)
            && !call.leadership_transfer
            && !mutant!("quiescent_voter_ignores_lease")
        {
            let granted = false;
            let last = self.view.bounds().1;
            return frame::encode(&VoteReply { vote, granted, last }).map_err(refused);
        }
        // In a leadership transfer, the message doesn't name the leader that asked for the election. So fill in the
        // leader that this replica follows. This overrides that leader's lease even if another leader asked for the
        // election, which is safe because no read relies on a lease.
        let followed = self.view.vote().map(frame::from_stored);
        let rpc = VoteRequest {
            vote: frame::from_stored(call.vote),
            last_log_id: call.last.map(log_id),
            leadership_transfer_from: followed.filter(|_| call.leadership_transfer),
        };
        let response = match kind {
            Control::PreVote => self.raft.pre_vote(rpc).await,
            _ => self.raft.vote(rpc).await,
        };
        let response = response.map_err(refused)?;
        let response = VoteReply {
            vote: frame::to_stored(&response.vote),
            granted: response.vote_granted,
            last: response.last_log_id.as_ref().map(position),
        };
        frame::encode(&response).map_err(refused)
    }

    pub(crate) async fn transfer_leader(&self, payload: Bytes) -> Result<Bytes, NetworkError> {
        let call: TransferCall = frame::decode(&payload).map_err(refused)?;
        let request =
            TransferLeaderRequest::new(frame::from_stored(call.from), call.to, call.last.map(log_id));
        let response = match self.raft.handle_transfer_leader(request).await.map_err(refused)? {
            Ok(()) => TransferReply::Accepted,
            Err(TransferLeaderError::VoteChanged { actual, .. }) => {
                TransferReply::VoteChanged(frame::to_stored(&actual))
            }
            Err(TransferLeaderError::LogNotFlushed { actual, .. }) => {
                TransferReply::NotFlushed(actual.as_ref().map(position))
            }
        };
        frame::encode(&response).map_err(refused)
    }

    /// Handles the offer of a large snapshot, and reserves a slot and disk space for it.
    pub(crate) async fn snapshot_offer(&self, payload: Bytes) -> Result<Bytes, NetworkError> {
        let offer: Offer = frame::decode(&payload).map_err(refused)?;
        let machine = self.machine.clone();
        let staged = offload::run_blocking(move || machine.staged())
            .await?
            .map_err(refused)?;
        let needed_bytes = offer.disk_bytes.saturating_sub(staged.disk_bytes);
        let begin_timeout = Duration::from_millis(self.config.snapshot_idle_timeout_ms);
        let reserved = self.peers.transfers.as_ref().map_or(Ok(()), |transfers| {
            transfers.reserve(self.log, needed_bytes, offer.is_voter, begin_timeout)
        });
        let response: OfferReply = reserved.map(|()| staged.description);
        frame::encode(&response).map_err(refused)
    }

    /// Handles a sender's request for progress. The response says whether a snapshot is being received or installed.
    pub(crate) fn snapshot_progress(&self) -> Result<Bytes, NetworkError> {
        frame::encode(&self.receiving.try_lock().is_err()).map_err(refused)
    }

    /// Receives a snapshot: stages it, verifies that it is complete, installs it, and responds when it is durable. A
    /// transfer that breaks off changes only the [staged](StateMachine::staged) data.
    pub(crate) async fn snapshot(
        &self,
        header: Bytes,
        mut frames: BoxStream<'static, Result<Bytes, NetworkError>>,
    ) -> Result<Bytes, NetworkError> {
        let header: SnapshotHeader = frame::decode(&header).map_err(refused)?;
        let last_membership = membership::decode_stored(&header.membership).map_err(refused)?;
        let current = self.raft.metrics().borrow_watched().vote;
        if current > frame::from_stored(header.vote) {
            // The sender's vote is outdated, so it no longer leads. Respond with the newer vote, without receiving the
            // snapshot.
            return frame::encode(&frame::to_stored(&current)).map_err(refused);
        }
        self.contradictions.check(header.vote.term, [header.position])?;
        let Ok(_receiving) = self.receiving.try_lock() else {
            return Err(refused("another snapshot is being received"));
        };
        let admitted = self
            .peers
            .transfers
            .as_ref()
            .map(|transfers| transfers.admit(self.log));
        let admitted = admitted.transpose().map_err(refused)?;
        let writer = self.stage(&mut frames, admitted.as_ref()).await?;
        let meta = SnapshotMeta {
            last_log_id: Some(log_id(header.position)),
            last_membership,
        };
        let snapshot = Snapshot {
            meta,
            snapshot: SnapshotBody::Incoming(writer),
        };
        let response = self
            .raft
            .install_full_snapshot(frame::from_stored(header.vote), snapshot)
            .await;
        frame::encode(&frame::to_stored(&response.map_err(refused)?.vote)).map_err(refused)
    }

    /// Passes the chunks of a snapshot to the state machine, up to the end frame.
    async fn stage(
        &self,
        frames: &mut BoxStream<'static, Result<Bytes, NetworkError>>,
        admitted: Option<&Admitted<'_, R>>,
    ) -> Result<Box<dyn SnapshotWriter>, NetworkError> {
        let machine = self.machine.clone();
        let mut writer = offload::run_blocking(move || machine.begin_install())
            .await?
            .map_err(refused)?;
        let idle = Duration::from_millis(self.config.snapshot_idle_timeout_ms);
        let mut total = Total::default();
        let lane = snapshot_lane(admitted.is_some());
        loop {
            let frame = match R::timeout(idle, frames.next()).await {
                Ok(Some(frame)) => frame?,
                Ok(None) => return Err(refused("the snapshot ended before its end frame")),
                Err(_) => return Err(NetworkError::Timeout(idle)),
            };
            match snapshot_frame::decode(&frame).map_err(refused)? {
                Frame::Chunk(chunk) => {
                    total.add(&chunk);
                    if let Some(admitted) = admitted {
                        admitted.receive(chunk.len() as u64).await.map_err(refused)?;
                    }
                    writer = offload::run_in_lane(lane, move || writer.write(chunk).map(|()| writer))
                        .await?
                        .map_err(refused)?;
                }
                Frame::End(expected) if expected == total => return Ok(writer),
                Frame::End(expected) => {
                    return Err(refused(format!(
                        "received {total:?} of a snapshot of {expected:?}"
                    )));
                }
            }
        }
    }
}
