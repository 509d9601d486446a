//! Sends node heartbeats, and passes their responses to the groups.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use openraft::AsyncRuntime;
use parking_lot::Mutex;
use quorate_fault::mutant;

use super::failures::{FailingPeers, Peer};
use crate::activity::{Activity, SharedTime};
use crate::config::GroupConfig;
use crate::group::GroupInner;
use crate::net::frame::{self, FrameError, GroupHeartbeat, Unconfirmed};
use crate::net::{Control, Network, NetworkError, Target};

/// The heartbeats for one peer.
pub(super) struct NodeHeartbeat<R: AsyncRuntime> {
    peer: Peer,
    /// Whether the peer was down when the groups were added. The groups then don't rely on its response.
    is_down: bool,
    /// Any replica on the peer, to address the message.
    target: Target,
    /// If there is no response within this time, the next heartbeat is sent early.
    interval: Duration,
    /// A response counts only if it arrives within this time.
    lease: Duration,
    heartbeats: Vec<GroupHeartbeat>,
    /// The group of each heartbeat.
    groups: Vec<Weak<GroupInner<R>>>,
    payload: OnceLock<Result<Bytes, FrameError>>,
}

impl<R: AsyncRuntime> NodeHeartbeat<R> {
    pub(super) fn new(peer: Peer, is_down: bool, target: Target, config: &GroupConfig) -> Self {
        Self {
            peer,
            is_down,
            target,
            interval: Duration::from_millis(config.heartbeat_interval_ms),
            lease: config.election_timeout_max(),
            heartbeats: Vec::new(),
            groups: Vec::new(),
            payload: OnceLock::new(),
        }
    }

    pub(super) fn is_down(&self) -> bool {
        self.is_down
    }

    pub(super) fn add(&mut self, heartbeat: GroupHeartbeat, group: Weak<GroupInner<R>>) {
        self.heartbeats.push(heartbeat);
        self.groups.push(group);
    }

    fn send(&self, network: &dyn Network) -> BoxFuture<'static, Result<Unconfirmed, NetworkError>> {
        let refused = |error: FrameError| NetworkError::Refused(error.to_string());
        let payload = self
            .payload
            .get_or_init(|| frame::encode(&self.heartbeats))
            .clone();
        let kind = Control::NodeHeartbeat as u32;
        let call = payload.map(|payload| network.control(self.target, kind, payload, self.lease));
        Box::pin(async move { frame::decode(&call.map_err(refused)?.await?).map_err(refused) })
    }

    fn notify_groups(
        &self,
        response: &Result<Unconfirmed, NetworkError>,
        sent: R::Instant,
        may_be_older: bool,
    ) {
        for (position, (group, heartbeat)) in (0..).zip(self.groups.iter().zip(&self.heartbeats)) {
            let Some(group) = group.upgrade() else { continue };
            match response {
                Ok(unconfirmed) if unconfirmed.binary_search(&position).is_err() => {
                    group.note_confirmed(heartbeat, sent);
                }
                Ok(_) => group.send_own_heartbeats(),
                Err(_) if may_be_older => group.send_own_heartbeats(),
                Err(_) => group.peers.note_missed(),
            }
            if self.is_down {
                // The peer has responded although it counted as down. Request an early round of heartbeats, which ends
                // the member's absence (`net/absent.rs`).
                group.peers.note_missed();
            }
        }
    }
}

/// The heartbeats for all peers.
pub(super) struct HeartbeatRound<R: AsyncRuntime> {
    pub(super) messages: Vec<NodeHeartbeat<R>>,
    /// The send time of the last round that every peer confirmed for every group. Peers that are down don't count.
    pub(super) confirmed: SharedTime<R::Instant>,
}

/// The responses that have arrived since a round was sent. Each repetition of the round has its own tally.
#[derive(Default)]
struct Tally {
    responses: usize,
    has_failed: bool,
    /// The indexes of the messages that were confirmed, but whose groups haven't been notified.
    unnotified: Vec<usize>,
}

/// Sends node heartbeats to the peers, and tracks which peers respond.
pub(super) struct HeartbeatSender<R: AsyncRuntime> {
    network: Arc<dyn Network>,
    activity: Arc<Activity>,
    /// The peers whose version is known to support node heartbeats.
    responsive: Mutex<BTreeSet<Peer>>,
    failing: Mutex<FailingPeers<R::Instant>>,
}

impl<R: AsyncRuntime> HeartbeatSender<R> {
    pub(super) fn new(network: Arc<dyn Network>, activity: Arc<Activity>) -> Self {
        Self {
            network,
            activity,
            responsive: Mutex::default(),
            failing: Mutex::new(FailingPeers::new()),
        }
    }

    pub(super) fn down_peers(&self, now: R::Instant) -> BTreeSet<Peer> {
        self.failing.lock().down(now)
    }

    pub(super) fn peer_of(&self, target: Target) -> Peer {
        self.network
            .node(target)
            .map_or(Peer::Replica(target), Peer::Node)
    }

    /// Sends a new round. Every response is passed on to the groups that it concerns.
    pub(super) fn send(self: &Arc<Self>, round: &Arc<HeartbeatRound<R>>, now: R::Instant) {
        self.spawn(round, now, false);
    }

    /// Sends a round again. As long as all peers confirm all groups, only the round's shared time advances. Otherwise
    /// the groups are notified of the responses.
    pub(super) fn repeat(self: &Arc<Self>, round: &Arc<HeartbeatRound<R>>, now: R::Instant) {
        self.spawn(round, now, true);
    }

    fn spawn(self: &Arc<Self>, round: &Arc<HeartbeatRound<R>>, sent: R::Instant, is_repeat: bool) {
        let tally = Arc::new(Mutex::new(Tally::default()));
        for position in 0..round.messages.len() {
            let sender = self.clone();
            let round = round.clone();
            let tally = tally.clone();
            drop(R::spawn(async move {
                let message = &round.messages[position];
                let mut call = message.send(&*sender.network);
                let in_time = R::timeout(message.interval, &mut call).await;
                let is_late = in_time.is_err();
                let response = in_time.unwrap_or(Err(NetworkError::Timeout(message.interval)));
                sender.count(&round, &mut tally.lock(), position, &response, sent, is_repeat);
                if is_late
                    && let Ok(response @ (Ok(_) | Err(NetworkError::Refused(_)))) =
                        R::timeout_at(sent + message.lease, call).await
                    && !mutant!("late_heartbeat_ignored")
                {
                    sender.failing.lock().note_response(message.peer);
                    sender.activity.note_change();
                    message.notify_groups(&response, sent, sender.may_be_older(message.peer, &response));
                }
            }));
        }
    }

    /// Records the response to the message at `position`, or that none came within one interval.
    fn count(
        &self,
        round: &HeartbeatRound<R>,
        tally: &mut Tally,
        position: usize,
        response: &Result<Unconfirmed, NetworkError>,
        sent: R::Instant,
        is_repeat: bool,
    ) {
        let message = &round.messages[position];
        let may_be_older = self.may_be_older(message.peer, response);
        let is_silent = response.is_err() && !may_be_older;
        if is_silent {
            self.failing
                .lock()
                .note_failure(message.peer, sent, message.lease);
        } else {
            self.failing.lock().note_response(message.peer);
        }
        if message.is_down {
            if !is_silent {
                self.activity.note_change();
                message.notify_groups(response, sent, may_be_older);
            }
            return;
        }
        let is_confirmed = response.as_ref().is_ok_and(Vec::is_empty);
        tally.has_failed |= !is_confirmed;
        if is_repeat && !tally.has_failed {
            tally.unnotified.push(position);
        } else {
            // The round's shared time won't advance now. The peers that did confirm may still be a majority, so their
            // groups are notified directly.
            for unnotified in tally.unnotified.drain(..) {
                round.messages[unnotified].notify_groups(&Ok(Vec::new()), sent, false);
            }
            message.notify_groups(response, sent, may_be_older);
        }
        tally.responses += 1;
        if tally.has_failed {
            self.activity.note_change();
        } else if tally.responses == round.messages.iter().filter(|other| !other.is_down).count() {
            round.confirmed.raise(sent);
        }
    }

    /// Returns whether the peer may run a version without node heartbeats. Such a version refuses a node heartbeat as a
    /// whole. A timeout counts too, unless the peer is known to support node heartbeats, because the refusal may have
    /// come too late to be seen.
    fn may_be_older(&self, peer: Peer, response: &Result<Unconfirmed, NetworkError>) -> bool {
        let mut responsive = self.responsive.lock();
        match response {
            Ok(_) => {
                responsive.insert(peer);
                false
            }
            Err(NetworkError::Refused(_)) => {
                responsive.remove(&peer);
                true
            }
            Err(NetworkError::Timeout(_)) => !responsive.contains(&peer),
            Err(NetworkError::Unreachable(_)) => false,
        }
    }
}
