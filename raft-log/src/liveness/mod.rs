//! Runs the timers of all groups of a node, and sends one heartbeat to each peer.
//!
//! A *node heartbeat* has one part for each group that has its leader on this node and a follower on the peer. The part
//! says what that group's own heartbeat would say. The peer compares each part with its replica, and responds with the
//! groups that it can't confirm. Neither side wakes a group to do this, so an idle group is *quiescent*: it has no
//! timer, runs no task, and sends no message. While all groups of a node are quiescent, the same messages are repeated
//! without checking the groups ([`crate::activity`]). They are repeated even if a peer is down. The heartbeat to that
//! peer then only serves to detect its return.
//!
//! The replicas don't negotiate quiescence. A group stays quiescent only for as long as its leader keeps naming it in
//! node heartbeats and its followers keep confirming them. If anything is uncertain, the group falls back to Raft's own
//! heartbeats or to an election (`group/quiescence.rs`).

mod failures;
mod receiver;
mod sender;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use openraft::async_runtime::Select2;
use openraft::{AsyncRuntime, Instant};
use tokio::sync::mpsc;

use crate::activity::{Activity, RECHECK_AFTER, SharedTime, Version};
use crate::beats::Beats;
use crate::group::{Group, GroupInner, NodeHeartbeats, Standing};
use crate::net::frame::GroupHeartbeat;
use crate::net::{Network, Target};
use crate::position::ReplicaId;
use failures::Peer;
pub(crate) use receiver::HeartbeatReceiver;
use sender::{HeartbeatRound, HeartbeatSender, NodeHeartbeat};

/// How long the task sleeps while there is no group.
const WITHOUT_GROUPS: Duration = Duration::from_secs(60);

/// The handle of the task that runs a node's timers. The task ends when the handle and all groups are gone.
pub(crate) struct Liveness<R: AsyncRuntime>(mpsc::UnboundedSender<Weak<GroupInner<R>>>);

impl<R: AsyncRuntime> Liveness<R> {
    pub(crate) fn start(
        network: Arc<dyn Network>,
        activity: Arc<Activity>,
        beats: Beats<R::Instant>,
    ) -> Self {
        let (sender, opened) = mpsc::unbounded_channel();
        let timers = Timers {
            sender: Arc::new(HeartbeatSender::new(network, activity.clone())),
            activity,
            beats,
            groups: Vec::new(),
            idle: None,
        };
        drop(R::spawn(timers.run(opened)));
        Self(sender)
    }

    /// Runs the timers of a group for as long as it exists.
    pub(crate) fn add(&self, group: &Group<R>) {
        // An error can be ignored: the task outlives this handle, so sending fails only if the runtime is stopping.
        let _ = self.0.send(Arc::downgrade(&group.inner));
    }
}

struct Timers<R: AsyncRuntime> {
    sender: Arc<HeartbeatSender<R>>,
    activity: Arc<Activity>,
    beats: Beats<R::Instant>,
    groups: Vec<Weak<GroupInner<R>>>,
    /// Set if all groups were quiescent at the last check.
    idle: Option<Idle<R>>,
}

/// The heartbeats to repeat, and the conditions to watch, while no group changes.
struct Idle<R: AsyncRuntime> {
    version: Version,
    until: R::Instant,
    /// The time between two rounds of heartbeats.
    rest: Duration,
    round: Arc<HeartbeatRound<R>>,
    /// For the groups whose replica on this node is a follower: when their leaders were last heard from, and how long
    /// those leaders may be silent.
    leaders: Vec<(SharedTime<R::Instant>, Duration)>,
}

/// One group's access to the round of heartbeats that is being built, while the group adds its parts.
struct Turn<'a, R: AsyncRuntime> {
    group: &'a Arc<GroupInner<R>>,
    sender: &'a HeartbeatSender<R>,
    down: &'a BTreeSet<Peer>,
    messages: &'a mut BTreeMap<Peer, NodeHeartbeat<R>>,
    confirmed: &'a SharedTime<R::Instant>,
}

impl<R: AsyncRuntime> Turn<'_, R> {
    fn message_to(&mut self, replica: ReplicaId) -> &mut NodeHeartbeat<R> {
        let group = self.group.log.group;
        let target = Target { group, replica };
        let peer = self.sender.peer_of(target);
        let new = || NodeHeartbeat::new(peer, self.down.contains(&peer), target, &self.group.config);
        self.messages.entry(peer).or_insert_with(new)
    }
}

impl<R: AsyncRuntime> NodeHeartbeats<R::Instant> for Turn<'_, R> {
    fn confirmed(&self) -> &SharedTime<R::Instant> {
        self.confirmed
    }

    fn is_down(&mut self, member: ReplicaId) -> bool {
        self.message_to(member).is_down()
    }

    fn add(&mut self, heartbeat: GroupHeartbeat) {
        let group = Arc::downgrade(self.group);
        self.message_to(heartbeat.member).add(heartbeat, group);
    }
}

impl<R: AsyncRuntime> Timers<R> {
    async fn run(mut self, mut opened: mpsc::UnboundedReceiver<Weak<GroupInner<R>>>) {
        let mut is_closed = false;
        while !is_closed || !self.groups.is_empty() {
            let now = R::Instant::now();
            let due = self.repeat(now).unwrap_or_else(|| self.look_at_groups(now));
            let next = async {
                if is_closed {
                    std::future::pending().await
                } else {
                    opened.recv().await
                }
            };
            match R::timeout_at(due, R::select2(next, self.activity.rescheduled())).await {
                Ok(Select2::First(Some(group))) => self.groups.push(group),
                Ok(Select2::First(None)) => is_closed = true,
                Ok(Select2::Second(())) => {}
                Err(_) => continue,
            }
            self.idle = None;
        }
    }

    /// Repeats the last round of heartbeats, and returns the time of the next round. Sends nothing and returns `None`
    /// if the groups have to be checked instead: because a group is active or has changed, the periodic recheck is due,
    /// or a leader could become overdue before the next round.
    fn repeat(&self, now: R::Instant) -> Option<R::Instant> {
        let idle = self.idle.as_ref()?;
        let beat = self.beats.next(now, idle.rest);
        let is_heard = |(heard, silence): &(SharedTime<R::Instant>, Duration)| {
            heard.get().is_some_and(|at| beat <= at + *silence)
        };
        let still_holds =
            now < idle.until && self.activity.is_current(idle.version) && idle.leaders.iter().all(is_heard);
        still_holds.then(|| {
            self.sender.repeat(&idle.round, now);
            beat
        })
    }

    /// Runs the due timers of each group, and returns the time of the next run.
    fn look_at_groups(&mut self, now: R::Instant) -> R::Instant {
        let version = self.activity.version();
        let confirmed = SharedTime::new();
        let mut due = now + WITHOUT_GROUPS;
        let mut rest = WITHOUT_GROUPS;
        let mut is_idle = true;
        let mut messages = BTreeMap::new();
        let mut leaders = Vec::<(SharedTime<_>, Duration)>::new();
        let down = self.sender.down_peers(now);
        self.groups.retain(|weak| {
            let Some(group) = weak.upgrade() else { return false };
            let mut turn = Turn {
                group: &group,
                sender: &self.sender,
                down: &down,
                messages: &mut messages,
                confirmed: &confirmed,
            };
            let (next, standing) = group.run_timers(now, &mut turn);
            due = due.min(next);
            rest = rest.min(group.config.heartbeat_rest());
            match standing {
                Standing::Active => is_idle = false,
                Standing::QuiescentLeader => {}
                Standing::QuiescentFollower(heard) => {
                    let silence = group.config.first_election();
                    if !leaders
                        .iter()
                        .any(|(known, limit)| known.is(&heard) && *limit <= silence)
                    {
                        leaders.push((heard, silence));
                    }
                }
            }
            true
        });
        let round = Arc::new(HeartbeatRound {
            messages: messages.into_values().collect(),
            confirmed,
        });
        self.sender.send(&round, now);
        self.idle = is_idle.then(|| Idle {
            version,
            until: self.beats.next(now, RECHECK_AFTER),
            rest,
            round,
            leaders,
        });
        due
    }
}
