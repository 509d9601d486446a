//! A group's part in [node heartbeats](crate::liveness): when it is quiescent, and what wakes it.
//!
//! - **A leader** is named in node heartbeats while all members have its whole log, or while it makes progress.
//!   Otherwise openraft sends its own heartbeats. Unlike node heartbeats, these stop if openraft hangs on its disk, and
//!   their responses wait for the followers' disks.
//! - **A member whose node is down** is *absent* if the other members are a majority. The leader doesn't wait for an
//!   absent member to confirm heartbeats or to catch up, and sends it only node heartbeats (`net/absent.rs`).
//! - **A follower** confirms a node heartbeat only if it has the vote and the entries that the leader believes it to
//!   have. Otherwise it gets an openraft heartbeat, which repairs the difference. If the node heartbeat has a newer
//!   commit index, the follower passes that to openraft.
//! - **A leader without a quorum** is named in no node heartbeat, and sends no openraft heartbeats (`check_quorum.rs`).
//! - **If a leader is silent** for the lease plus an election timeout, its follower turns openraft's election timer on.
//!   That also happens if the leader's node has restarted and sends node heartbeats again: a restarted node leads no
//!   group, so its node heartbeats name none of the groups that it led before.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use openraft::alias::WatchReceiverOf;
use openraft::async_runtime::WatchReceiver;
use openraft::metrics::RaftMetrics;
use openraft::raft::AppendEntriesRequest;
use openraft::{AsyncRuntime, Instant, ServerState};
use parking_lot::Mutex;
use quorate_fault::mutant;
use rand::Rng;
use tokio::sync::Semaphore;

use super::{GroupInner, Role};
use crate::activity::SharedTime;
use crate::beats::Beats;
use crate::config::GroupConfig;
use crate::confirmations::Source;
use crate::log::StoredVote;
use crate::net::frame::{self, GroupHeartbeat};
use crate::position::{LogPosition, ReplicaId};
use crate::type_config::{TypeConfig, log_id, position, random_fraction};

type Metrics<R> = RaftMetrics<TypeConfig<R>>;

/// What a group needs from the node's timers for as long as its state doesn't change.
pub(crate) enum Standing<I> {
    /// The group has to be checked each time that the timers run.
    Active,
    /// The group's part of the node heartbeats may be repeated.
    QuiescentLeader,
    /// The group needs no check for as long as its leader's node heartbeats keep advancing this shared time.
    QuiescentFollower(SharedTime<I>),
}

/// The interface through which one group adds its part to the node heartbeats that are being built.
pub(crate) trait NodeHeartbeats<I> {
    /// Returns the time that advances whenever all of these heartbeats are confirmed. Heartbeats to nodes that are down
    /// don't have to be confirmed.
    fn confirmed(&self) -> &SharedTime<I>;

    /// Returns whether the node of a member is down. The call also makes sure that the node gets a heartbeat in this
    /// round, even if no group adds a part to that heartbeat.
    fn is_down(&mut self, member: ReplicaId) -> bool;

    fn add(&mut self, heartbeat: GroupHeartbeat);
}

/// A follower's answer to its part of a node heartbeat.
pub(crate) enum Confirmation {
    /// The follower's state matches the leader's heartbeat.
    InStep,
    /// The follower accepts the leader, but its state is behind the heartbeat, so it passes the heartbeat on to
    /// openraft.
    CatchingUp,
    /// The follower can't confirm the heartbeat, so the leader has to send an openraft heartbeat.
    Refused,
}

/// The state that the node's timer task keeps for a group.
pub(super) struct Quiescence<R: AsyncRuntime> {
    metrics: WatchReceiverOf<TypeConfig<R>, Metrics<R>>,
    beats: Beats<R::Instant>,
    timers: Mutex<Timers<R::Instant>>,
    /// The last term in which this replica has offered its leadership to another, or 0 if it has never done so.
    offered_in: AtomicU64,
    /// The task that asks openraft to send a heartbeat holds `sending`, and the task that passes a received heartbeat
    /// to openraft holds `receiving`. So if openraft hangs, the node's timers don't wait for it, and such tasks don't
    /// pile up.
    sending: Arc<Semaphore>,
    receiving: Arc<Semaphore>,
}

struct Timers<I> {
    /// When the next heartbeat is due. `None` unless this replica leads.
    next_heartbeat: Option<I>,
    last_heartbeat: I,
    /// The applied index at the last heartbeat, if the group had unfinished work then. If the index is unchanged at the
    /// next heartbeat, the group counts as stuck.
    busy_at: Option<Option<u64>>,
    /// Whether this replica may campaign at all. This is false for one lease after a restart, and while the replica
    /// waits for another voter to start the first election of a new group.
    are_elections_allowed: bool,
    /// Whether the leader has been silent for so long that openraft has to watch for the election timeout.
    is_leader_overdue: bool,
    /// The random election timeout, which is used instead of openraft's own. openraft doesn't see node heartbeats, so
    /// in a quiescent group openraft's timeout has long since expired.
    election_timeout: Duration,
    /// The time from which this replica may campaign. It is set while the replica hears from no leader.
    campaign_at: Option<I>,
}

fn random_election_timeout<R: AsyncRuntime>(config: &GroupConfig) -> Duration {
    let range_ms = config.election_timeout_max_ms - config.election_timeout_min_ms;
    Duration::from_millis(config.election_timeout_min_ms + R::thread_rng().next_u64() % range_ms)
}

impl<R: AsyncRuntime> Quiescence<R> {
    pub(super) fn new(
        metrics: WatchReceiverOf<TypeConfig<R>, Metrics<R>>,
        config: &GroupConfig,
        beats: Beats<R::Instant>,
    ) -> Self {
        let timers = Timers {
            next_heartbeat: None,
            last_heartbeat: R::Instant::now(),
            busy_at: None,
            are_elections_allowed: false,
            is_leader_overdue: true,
            election_timeout: random_election_timeout::<R>(config),
            campaign_at: None,
        };
        Self {
            metrics,
            beats,
            timers: Mutex::new(timers),
            offered_in: AtomicU64::new(0),
            sending: Arc::new(Semaphore::new(1)),
            receiving: Arc::new(Semaphore::new(1)),
        }
    }
}

impl<R: AsyncRuntime> GroupInner<R> {
    /// Records that this leader has offered its leadership to another replica. The group is then no longer named in
    /// node heartbeats.
    ///
    /// After an offer, openraft's leader steps down permanently and stops its own heartbeats, so that the others elect
    /// a leader even if the offer is lost. Node heartbeats have to stop for the same reason.
    pub(super) fn note_offer(&self, is_stepping_down: bool) {
        self.peers.flags.is_stepping_down.store(is_stepping_down, Relaxed);
        let term = self.quiescence.metrics.borrow_watched().current_term;
        self.quiescence.offered_in.store(term, Relaxed);
        self.activity.note_change();
    }

    /// Whether this replica has offered its leadership to another in `term`, in which it leads.
    pub(super) fn has_offered_in(&self, term: u64) -> bool {
        self.quiescence.offered_in.load(Relaxed) == term
    }

    /// Runs the timers that are due at `now`. Returns the time of the next call, and what the group needs from the
    /// timers until its state changes.
    pub(crate) fn run_timers(
        self: &Arc<Self>,
        now: R::Instant,
        heartbeats: &mut impl NodeHeartbeats<R::Instant>,
    ) -> (R::Instant, Standing<R::Instant>) {
        let beat = self.quiescence.beats.next(now, self.config.heartbeat_rest());
        let timers = &mut *self.quiescence.timers.lock();
        let mut standing = Standing::Active;
        let interval = Duration::from_millis(self.config.heartbeat_interval_ms);
        if self.peers.flags.has_missed.swap(false, Relaxed) {
            // A heartbeat got no response in time, so the next heartbeat is due one interval after the last.
            // `last_heartbeat` isn't updated while node heartbeats are merely repeated, so in that case the next
            // heartbeat is due at once.
            timers.next_heartbeat = timers.next_heartbeat.min(Some(timers.last_heartbeat + interval));
        }
        let due = if self.contact.leads() {
            timers.campaign_at = None;
            self.set_leader_overdue(timers, false);
            if timers.next_heartbeat.is_none_or(|at| at <= now) {
                timers.last_heartbeat = now;
                timers.next_heartbeat = Some(beat);
                if self.check_quorum() {
                    self.peers.absent.set(Vec::new());
                    timers.next_heartbeat = Some(now + interval);
                } else if let Some(named) = self.add_heartbeats(timers, heartbeats) {
                    standing = named;
                } else {
                    self.peers.absent.set(Vec::new());
                    self.send_own_heartbeats();
                }
            }
            timers.next_heartbeat
        } else {
            timers.next_heartbeat = None;
            self.peers.flags.is_paused.store(false, Relaxed);
            self.peers.absent.set(Vec::new());
            let left = self.run_election_timer(timers, now);
            if let Some(heard) = self.contact.shared().filter(|_| timers.campaign_at.is_none()) {
                standing = Standing::QuiescentFollower(heard);
            }
            Some(now + left)
        };
        let quorum_due = self.run_quorum_timer().map(|left| now + left);
        (due.into_iter().chain(quorum_due).fold(beat, Ord::min), standing)
    }

    /// Turns a follower's election timer on if the leader has been silent for so long that an election may be due, and
    /// off otherwise. Returns the time until the next check.
    fn run_election_timer(&self, timers: &mut Timers<R::Instant>, now: R::Instant) -> Duration {
        let interval = Duration::from_millis(self.config.heartbeat_interval_ms);
        let silence = match self.contact.is_by_node_heartbeat() {
            true if mutant!("quiescent_follower_sleeps_on") => Duration::from_secs(3_600),
            true => self.config.election_timeout_max() + timers.election_timeout,
            false => self.config.first_election().saturating_sub(interval),
        };
        let left = self.contact.heard_within(silence).or_else(|| {
            let leader = self.leadership.borrow().leader?;
            self.contact.heard_within(silence + self.peers.allowance(leader))
        });
        let has_campaigned = self.peers.flags.has_campaigned.swap(false, Relaxed);
        let planned = timers.campaign_at.filter(|_| !has_campaigned);
        timers.campaign_at = left
            .is_none()
            .then(|| planned.unwrap_or_else(|| now + self.campaign_pause()));
        self.set_leader_overdue(timers, timers.campaign_at.is_some_and(|at| at <= now));
        left.unwrap_or(interval)
    }

    /// Returns an additional random delay for a campaign. Two campaigns split the vote if they begin less than half a
    /// round trip apart. Between regions, the random part of the election timeout alone is too short to prevent that.
    fn campaign_pause(&self) -> Duration {
        let status = self.status.borrow();
        let rivals = status
            .voters
            .iter()
            .flatten()
            .filter(|voter| Some(**voter) != status.leader);
        let longest = rivals.map(|voter| self.peers.allowance(*voter)).max();
        match longest.filter(|time| !time.is_zero() && !mutant!("campaigns_collide")) {
            Some(longest) => longest.mul_f64(random_fraction::<R>()),
            None => Duration::ZERO,
        }
    }

    /// Lets this replica campaign from now on, whenever its leader is overdue.
    pub(super) fn allow_elections(&self) {
        let timers = &mut *self.quiescence.timers.lock();
        timers.are_elections_allowed = true;
        self.switch_election_timer(timers);
    }

    fn set_leader_overdue(&self, timers: &mut Timers<R::Instant>, is_overdue: bool) {
        if timers.is_leader_overdue == is_overdue {
            return;
        }
        timers.is_leader_overdue = is_overdue;
        timers.election_timeout = random_election_timeout::<R>(&self.config);
        self.switch_election_timer(timers);
        self.activity.note_change();
    }

    fn switch_election_timer(&self, timers: &Timers<R::Instant>) {
        let is_on = timers.are_elections_allowed && timers.is_leader_overdue;
        self.raft.runtime_config().elect(is_on);
    }

    /// Adds a part for each other member to the node heartbeats. Returns `None` if the group has to send openraft's
    /// heartbeats instead, because this replica no longer leads, has offered its leadership, or is stuck.
    fn add_heartbeats(
        &self,
        timers: &mut Timers<R::Instant>,
        heartbeats: &mut impl NodeHeartbeats<R::Instant>,
    ) -> Option<Standing<R::Instant>> {
        let metrics = self.quiescence.metrics.borrow_watched();
        let (ServerState::Leader, Some(members)) = (metrics.state, &metrics.replication) else {
            return None;
        };
        let term = metrics.current_term;
        let own = self.log.replica;
        let others = members.keys().copied().filter(|member| *member != own);
        let down: Vec<ReplicaId> = others.filter(|member| heartbeats.is_down(*member)).collect();
        let mut voters = metrics.membership_config.membership().get_joint_config().iter();
        let has_majority =
            voters.all(|set| set.iter().filter(|id| down.contains(id)).count() * 2 < set.len());
        let absent = if has_majority { down } else { Vec::new() };
        let applied = metrics.last_applied.map(|id| id.index);
        let present = members.iter().filter(|(member, _)| !absent.contains(member));
        let mut reached = present.map(|(_, id)| id.map(|id| id.index)).chain([applied]);
        let is_busy = reached.any(|index| index < metrics.last_log_index)
            || self.inflight.available_permits() < self.config.max_inflight_bytes;
        let before = std::mem::replace(&mut timers.busy_at, is_busy.then_some(applied));
        let is_stuck = (is_busy && before == Some(applied)) || self.is_stalled();
        let has_offered = self.has_offered_in(term) && !mutant!("quiescent_after_offer");
        if has_offered || (is_stuck && !mutant!("quiescent_while_stuck")) {
            return None;
        }
        self.peers.absent.set(absent);
        let commit = metrics.cluster_committed.as_ref().map(position);
        self.peers.sent_committed.note(commit);
        if has_majority {
            self.peers.confirmations.lead(term, heartbeats.confirmed());
            self.contact.share(heartbeats.confirmed());
        }
        for (member, matched) in members.iter().filter(|(member, _)| **member != own) {
            heartbeats.add(GroupHeartbeat {
                group: self.log.group,
                member: *member,
                term,
                leader: own,
                matched: matched.as_ref().map(position),
                commit,
            });
        }
        Some(if has_majority && !is_busy {
            Standing::QuiescentLeader
        } else {
            Standing::Active
        })
    }

    /// Asks openraft to send heartbeats to all members.
    pub(crate) fn send_own_heartbeats(&self) {
        self.peers.confirmations.wake();
        if let Ok(turn) = self.quiescence.sending.clone().try_acquire_owned() {
            let raft = self.raft.clone();
            drop(R::spawn(async move {
                // An error can be ignored: it means that the group has stopped, which its status reports.
                let _ = raft.trigger().heartbeat().await;
                drop(turn);
            }));
        }
    }

    /// Notes that a member has confirmed a heartbeat which was sent at `sent`.
    pub(crate) fn note_confirmed(&self, heartbeat: &GroupHeartbeat, sent: R::Instant) {
        let metrics = self.quiescence.metrics.borrow_watched();
        if (metrics.state, metrics.current_term) != (ServerState::Leader, heartbeat.term) {
            return;
        }
        drop(metrics);
        self.peers
            .note_accepted(heartbeat.term, heartbeat.member, sent, Source::NodeHeartbeat);
    }

    /// Handles this group's part of a node heartbeat on a follower. `heard` advances whenever that heartbeat is
    /// repeated.
    pub(crate) fn confirm(&self, heartbeat: &GroupHeartbeat, heard: &SharedTime<R::Instant>) -> Confirmation {
        let vote = StoredVote {
            term: heartbeat.term,
            voted_for: heartbeat.leader,
            committed: true,
        };
        let request = AppendEntriesRequest::<TypeConfig<R>> {
            vote: frame::from_stored(vote),
            prev_log_id: heartbeat.matched.map(log_id),
            leader_commit: heartbeat.commit.map(log_id),
            entries: Vec::new(),
        };
        let last = self.view.bounds().1;
        let index = |at: Option<LogPosition>| at.map(|at| at.index);
        let follows = self.view.vote() == Some(vote)
            && last >= heartbeat.matched
            && index(last) >= index(heartbeat.matched)
            && self.leadership.borrow().role != Role::Stopped
            && !self.is_stalled()
            && self.server.contradictions.check_append(&request).is_ok();
        if !follows {
            return Confirmation::Refused;
        }
        self.contact.heard_by_node_heartbeat();
        if self.contact.share(heard) {
            // The group now follows a new shared time. An earlier node heartbeat that named this group may still be
            // repeated, but advancing its shared time would no longer reach the group. So note a change, which forces
            // the next heartbeat to be checked in full.
            self.activity.note_change();
        }
        self.peers.confirmations.follow(heartbeat.term, heard);
        let timers = &mut *self.quiescence.timers.lock();
        let lacks_commit = self.view.committed() < heartbeat.commit.min(heartbeat.matched)
            && !mutant!("quiescent_follower_misses_commit");
        // If the leader was overdue, this replica may be asking for pre-votes, and stops only when openraft hears from
        // the leader. So in that case the heartbeat is passed on to openraft too.
        if !lacks_commit && !timers.is_leader_overdue {
            return Confirmation::InStep;
        }
        if let Ok(turn) = self.quiescence.receiving.clone().try_acquire_owned() {
            let raft = self.raft.clone();
            drop(R::spawn(async move {
                // A failure can be ignored, because the next node heartbeat finds the same difference and tries again.
                let _ = raft.append_entries(request).await;
                drop(turn);
            }));
        }
        self.set_leader_overdue(timers, false);
        Confirmation::CatchingUp
    }

    /// Renews openraft's lease if node heartbeats have confirmed the leadership in the meantime. That is needed because
    /// openraft appends nothing without a lease. No message is sent, because the heartbeats for the renewal are
    /// answered from [`Confirmations`](crate::confirmations::Confirmations).
    pub(super) async fn renew_lease(&self) {
        let interval = Duration::from_millis(self.config.heartbeat_interval_ms);
        let oldest = self.config.election_timeout_max().saturating_sub(interval);
        let is_due = |metrics: &Metrics<R>| {
            metrics.state == ServerState::Leader
                && metrics
                    .last_quorum_acked
                    .as_ref()
                    .is_none_or(|at| at.elapsed() > oldest)
                && self.peers.confirmations.holds_lease(metrics.current_term)
        };
        // A replica that is the only voter needs no lease, and nobody would answer its heartbeats.
        if self.contact.is_alone() || !is_due(&self.quiescence.metrics.borrow_watched()) {
            return;
        }
        let mut metrics = self.raft.metrics();
        let renewed = async {
            let mut is_running = self.raft.trigger().heartbeat().await.is_ok();
            while is_running && is_due(&metrics.borrow_and_update()) {
                is_running = metrics.changed().await.is_ok();
            }
        };
        // A timeout is ignored here. If the lease isn't renewed, openraft refuses the next entry, and its error gives
        // the reason.
        let _ = R::timeout(interval, renewed).await;
    }

    /// Returns whether openraft's lease is still valid only because [`renew_lease`](Self::renew_lease) renewed it from
    /// confirmations that have since expired. Without this check, a leader that is cut off would accept entries for two
    /// leases instead of one.
    pub(super) fn is_lease_outdated(&self) -> bool {
        let metrics = self.quiescence.metrics.borrow_watched();
        let confirmations = &self.peers.confirmations;
        let is_renewed_here = |sent| !confirmations.came_from_members(sent);
        metrics
            .last_quorum_acked
            .as_deref()
            .copied()
            .is_some_and(is_renewed_here)
            && !confirmations.holds_lease(metrics.current_term)
            && !self.contact.is_alone()
    }
}
