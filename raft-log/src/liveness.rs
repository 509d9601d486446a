//! The timers of all groups of a node, and one heartbeat for each peer.
//!
//! A *node heartbeat* says, for each group that this node leads and the peer follows, what that group's own heartbeat
//! would say. The peer compares it with its replica, and answers which groups it can't confirm. Neither side wakes a
//! group for that, so an idle group is *quiescent*: it has no timer, runs no task, and sends no message.
//!
//! Nothing is agreed on for this. A group stays quiescent only for as long as its leader goes on naming it and its
//! followers go on confirming. Every doubt ends in Raft's own heartbeats or in an election (`group/quiescence.rs`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use openraft::async_runtime::Select2;
use openraft::{AsyncRuntime, Instant};
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc};

use crate::group::{Group, GroupInner};
use crate::net::frame::{self, GroupHeartbeat, Unconfirmed};
use crate::net::{Control, Network, NetworkError, Target};

/// How long the task sleeps while there is no group.
const WITHOUT_GROUPS: Duration = Duration::from_secs(60);

/// A peer's node. A replica on an unknown node stands for a node of its own.
type Peer = Result<u64, Target>;

/// The way to the peers.
struct Peers {
    network: Arc<dyn Network>,
    /// The peers whose version is known to take node heartbeats.
    answering: Mutex<BTreeSet<Peer>>,
}

/// The handle of the task that runs a node's timers. The task ends when the handle and all groups are gone.
pub(crate) struct Liveness<R: AsyncRuntime> {
    opened: mpsc::UnboundedSender<Weak<GroupInner<R>>>,
    /// Notified when a group's timer may end sooner than it said.
    pub(crate) rescheduled: Arc<Notify>,
}

impl<R: AsyncRuntime> Liveness<R> {
    pub(crate) fn start(network: Arc<dyn Network>) -> Self {
        let (opened, groups) = mpsc::unbounded_channel();
        let rescheduled = Arc::new(Notify::new());
        let answering = Mutex::default();
        drop(R::spawn(run(
            Arc::new(Peers { network, answering }),
            groups,
            rescheduled.clone(),
        )));
        Self { opened, rescheduled }
    }

    /// Runs the timers of a group for as long as it exists.
    pub(crate) fn add(&self, group: &Group<R>) {
        // The task outlives this handle, unless the runtime is stopping.
        let _ = self.opened.send(Arc::downgrade(&group.inner));
    }
}

async fn run<R: AsyncRuntime>(
    peers: Arc<Peers>,
    mut opened: mpsc::UnboundedReceiver<Weak<GroupInner<R>>>,
    rescheduled: Arc<Notify>,
) {
    let (mut groups, mut is_closed) = (Vec::new(), false);
    while !is_closed || !groups.is_empty() {
        let due = run_timers(&peers, &mut groups);
        let next = async {
            match is_closed {
                true => std::future::pending().await,
                false => opened.recv().await,
            }
        };
        match R::timeout_at(due, R::select2(next, rescheduled.notified())).await {
            Ok(Select2::First(Some(group))) => groups.push(group),
            Ok(Select2::First(None)) => is_closed = true,
            Ok(Select2::Second(())) | Err(_) => {}
        }
    }
}

/// Does what is due in each group, and returns when to do so again.
fn run_timers<R: AsyncRuntime>(peers: &Arc<Peers>, groups: &mut Vec<Weak<GroupInner<R>>>) -> R::Instant {
    let now = R::Instant::now();
    let mut due = now + WITHOUT_GROUPS;
    let mut messages: BTreeMap<Peer, NodeHeartbeat<R>> = BTreeMap::new();
    groups.retain(|weak| {
        let Some(group) = weak.upgrade() else { return false };
        let next = group.run_timers(now, |heartbeat| {
            let target = Target {
                group: heartbeat.group,
                replica: heartbeat.member,
            };
            let message = messages.entry(peers.network.node(target).ok_or(target));
            let message = message.or_insert_with(|| NodeHeartbeat {
                target,
                sent: now,
                timeout: Duration::from_millis(group.config.heartbeat_interval_ms),
                heartbeats: Vec::new(),
                groups: Vec::new(),
            });
            message.heartbeats.push(heartbeat);
            message.groups.push(weak.clone());
        });
        due = due.min(next);
        true
    });
    for (peer, message) in messages {
        drop(R::spawn(message.send(peers.clone(), peer)));
    }
    due
}

/// The heartbeats for one peer.
struct NodeHeartbeat<R: AsyncRuntime> {
    /// Any replica on that peer.
    target: Target,
    sent: R::Instant,
    timeout: Duration,
    heartbeats: Vec<GroupHeartbeat>,
    /// The group of each heartbeat.
    groups: Vec<Weak<GroupInner<R>>>,
}

impl<R: AsyncRuntime> NodeHeartbeat<R> {
    async fn send(self, peers: Arc<Peers>, peer: Peer) {
        let answer = self.ask(&*peers.network).await;
        // An older version refuses the message as a whole, and its refusal may come too late to be seen.
        let may_be_older = match &answer {
            Ok(_) => {
                peers.answering.lock().insert(peer);
                false
            }
            Err(NetworkError::Refused(_)) => {
                peers.answering.lock().remove(&peer);
                true
            }
            Err(NetworkError::Timeout(_)) => !peers.answering.lock().contains(&peer),
            Err(NetworkError::Unreachable(_)) => false,
        };
        for (position, (group, heartbeat)) in (0..).zip(self.groups.iter().zip(&self.heartbeats)) {
            let Some(group) = group.upgrade() else { continue };
            match &answer {
                Ok(unconfirmed) if unconfirmed.binary_search(&position).is_err() => {
                    group.note_confirmed(heartbeat, self.sent);
                }
                Ok(_) => group.send_own_heartbeats(),
                Err(_) if may_be_older => group.send_own_heartbeats(),
                Err(_) => group.note_missed(),
            }
        }
    }

    async fn ask(&self, network: &dyn Network) -> Result<Unconfirmed, NetworkError> {
        let refused = |error: frame::FrameError| NetworkError::Refused(error.to_string());
        let payload = frame::encode(&self.heartbeats).map_err(refused)?;
        let call = network.control(self.target, Control::NodeHeartbeat as u32, payload, self.timeout);
        // The transport has the deadline too; this one holds even if the transport forgets it.
        let answer = R::timeout(self.timeout, call).await;
        frame::decode(&answer.map_err(|_| NetworkError::Timeout(self.timeout))??).map_err(refused)
    }
}
