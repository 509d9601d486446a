//! Injects faults into a quiescent group, and checks that it reacts in time without the help of a client (RFT-17).
//!
//! The faults come one at a time at the end of a run, because any other fault may break the time bounds. The bounds
//! follow from the default [`GroupConfig`](quorate_raft_log::GroupConfig): a heartbeat every 300 ms, a lease of 450 ms,
//! an election timeout of up to 450 ms, and a quorum timeout of 1 s. A message takes less than 100 ms in every plan.

use std::sync::Arc;
use std::time::Duration;

use quorate_raft_log::{AsyncRuntime, Group, LogPosition, Role};

use crate::content::Order;
use crate::messages::{HEARTBEAT, NODE_HEARTBEAT, PRE_VOTE, TRANSFER_LEADER};
use crate::network::{Address, Conditions};
use crate::random::Random;
use crate::runtime::{Death, NodeJoinHandle, NodeRuntime as R};
use crate::world::World;
use crate::world::node::{self, Running, WriteResponse};

const LOOK: Duration = Duration::from_millis(20);
/// A group counts as quiescent once it has sent nothing but node heartbeats for this long. All of openraft's own
/// timeouts have expired by then.
const QUIET: Duration = Duration::from_secs(3);
/// How many periods of `QUIET` a group may take to become quiescent. A broken stream may be noticed only after 5 s.
const QUIET_TRIES: u32 = 5;
/// The time within which a follower has to request pre-votes. It allows for the last heartbeat's delay, a lease, an
/// election timeout, and openraft's tick.
const REQUEST_WITHIN: Duration = Duration::from_millis(1_200);
/// Like `REQUEST_WITHIN`, but after the leader has begun a leadership transfer whose message is lost. The transfer may
/// wake openraft on the followers, and openraft waits 900 ms longer if it has ever seen a longer log than its own.
const REQUEST_AFTER_OFFER_WITHIN: Duration = Duration::from_millis(2_200);
/// The time within which a leader has to be elected. Votes split by chance, so this leaves room for twenty elections.
const ELECTS_WITHIN: Duration = Duration::from_secs(10);
/// The time within which all replicas have to apply a write. It allows for a spare's lag, a sync, a heartbeat, and the
/// delays of the messages.
const APPLIES_WITHIN: Duration = Duration::from_millis(1_500);
/// The longest pause before a leader opens a broken stream again.
const BACKOFF: Duration = Duration::from_secs(1);
/// The time within which a leader has to report a lost quorum. It allows for the quorum timeout, and a response that
/// was in flight.
const REPORTS_WITHIN: Duration = Duration::from_millis(1_300);
/// The time within which a leader without a quorum has to allow its followers to elect a new leader. It allows for a
/// heartbeat interval, and a probe of the voters that gets no response.
const PAUSES_WITHIN: Duration = Duration::from_millis(600);
/// The time within which a stuck write has to wake the quiescent group. It allows for the time until the write stops
/// making progress, and two heartbeats that find no further progress.
const WAKES_WITHIN: Duration = Duration::from_millis(1_200);
/// The time within which a follower that is cut off counts as absent. It allows for two seconds of failed heartbeats,
/// and an attempt to replicate that was in flight.
const ABSENT_WITHIN: Duration = Duration::from_secs(8);
/// How long a sync hangs. It is less than the stall timeout, so the log's watchdog doesn't help.
const HANGS: Duration = Duration::from_secs(4);

/// Which messages between the leader and a follower are lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lost {
    FromLeader,
    ToLeader,
    Both,
}

/// A fault that is injected into a quiescent group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Trap {
    /// A single write is committed, and no other write follows. This is done twice, and the second time a follower is
    /// cut off right at the commit.
    LastCommit,
    /// The leader is killed, and starts again at once.
    LeaderRestarts,
    /// The leader is cut off from all followers.
    CutLeader(Lost),
    /// One follower is cut off from the leader, and still reaches the others.
    CutFollower(Lost),
    /// One follower misses a write, and stays cut off from the leader until it counts as absent.
    FollowerAbsent,
    /// The leader's disk hangs in a write.
    LeaderDiskHangs,
    /// The disks of all followers hang in a write.
    FollowerDisksHang,
    /// The leader tries to transfer its leadership, and the `TRANSFER_LEADER` message is lost.
    OfferLost,
}

/// Returns the faults to inject into the quiescent group for a seed. Two out of five runs get two such faults, and the
/// others get none.
pub(crate) fn traps(seed: u64) -> Vec<Trap> {
    let mut all = vec![
        Trap::LastCommit,
        Trap::LeaderRestarts,
        Trap::LeaderDiskHangs,
        Trap::FollowerDisksHang,
        Trap::OfferLost,
        Trap::FollowerAbsent,
    ];
    for lost in [Lost::FromLeader, Lost::ToLeader, Lost::Both] {
        all.extend([Trap::CutLeader(lost), Trap::CutFollower(lost)]);
    }
    let mut random = Random::new(seed).fork("quiescence", 0);
    random.shuffle(&mut all);
    all.truncate(if random.permille(400) { 2 } else { 0 });
    all
}

/// A violation: the name of the checker, and the details.
type Broken = (&'static str, String);

/// Lets a healthy group become quiescent, injects the fault, checks what follows, and heals the fault.
pub(crate) async fn spring(world: &Arc<World>, trap: Trap) {
    // Turn off loss and duplication. A late duplicate of a heartbeat would get through a cut, and delay an election.
    world.hub.set_conditions(Conditions {
        loss_permille: 0,
        duplicate_permille: 0,
        ..world.plan.conditions
    });
    let checked = match quiescent(world).await {
        Ok(Some(idle)) => {
            world.trace(format_args!("fault {trap:?} in a quiescent group"));
            world.counts().others += 1;
            idle.spring(trap).await
        }
        Ok(None) => Ok(()),
        Err(broken) => Err(broken),
    };
    if let Err((checker, detail)) = checked {
        world.violate(checker, format!("{trap:?}: {detail}"));
    }
}

/// Waits until the group sends nothing but node heartbeats, and fails if that takes too long. Returns `None` if an
/// earlier fault has left a learner in the group, because that learner may never respond again, which keeps the group
/// from becoming quiescent.
async fn quiescent(world: &Arc<World>) -> Result<Option<Idle>, Broken> {
    let others = || world.hub.messages(|all| all.sent(|kind| kind != NODE_HEARTBEAT));
    for _ in 0..QUIET_TRIES {
        let before = others();
        R::sleep(QUIET).await;
        let Some((leader, running)) = world.leader().and_then(|n| Some((n, world.running(n)?))) else {
            continue;
        };
        let status = running.group.status();
        if !status.learners.is_empty() {
            return Ok(None);
        }
        if others() == before {
            return Ok(Some(Idle {
                world: world.clone(),
                followers: world.nodes().into_iter().filter(|n| *n != leader).collect(),
                leader,
                running,
                term: status.term,
            }));
        }
    }
    let detail = format!(
        "an idle group still sends messages after {:?}",
        QUIET * QUIET_TRIES
    );
    Err(("not_quiescent", detail))
}

/// Whether the condition comes true in time.
async fn within(limit: Duration, condition: impl Fn() -> bool) -> bool {
    let deadline = R::now() + limit;
    while !condition() {
        if R::now() >= deadline {
            return false;
        }
        R::sleep(LOOK).await;
    }
    true
}

fn require(holds: bool, checker: &'static str, otherwise: String) -> Result<(), Broken> {
    if holds { Ok(()) } else { Err((checker, otherwise)) }
}

/// The replicas that are up.
fn groups(world: &World) -> impl Iterator<Item = Group<R>> {
    let nodes = world.nodes().into_iter();
    nodes.filter_map(move |node| Some(world.running(node)?.group))
}

/// Checks that a leader is elected in a term after `term`. The first request for pre-votes has a tight time bound,
/// because unlike the election it can't be delayed by split votes.
async fn fails_over(world: &World, term: u64, request_within: Duration) -> Result<(), Broken> {
    let pre_votes = || world.hub.messages(|all| all.sent(|kind| kind == PRE_VOTE));
    let before = pre_votes();
    let has_campaigned = within(request_within, || pre_votes() > before).await;
    let late = format!("nobody stands for election after {request_within:?}");
    require(has_campaigned, "slow_failover", late)?;
    let has_leader = || {
        let mut all = groups(world).map(|group| group.status());
        all.any(|status| status.role == Role::Leader && status.term > term)
    };
    let elected = within(ELECTS_WITHIN, has_leader).await;
    let late = format!("nobody is elected after {ELECTS_WITHIN:?}");
    require(elected, "slow_failover", late)
}

/// A quiescent group, as it was before the fault.
struct Idle {
    world: Arc<World>,
    leader: Address,
    followers: Vec<Address>,
    /// The leader's running process.
    running: Running,
    term: u64,
}

impl Idle {
    async fn spring(self, trap: Trap) -> Result<(), Broken> {
        let hub = &self.world.hub;
        match trap {
            Trap::LastCommit => self.last_commit().await,
            Trap::LeaderRestarts => {
                self.world
                    .with_node(self.leader, |state| state.set_down(Duration::ZERO));
                let life = self.running.life.clone();
                // Drop these handles, because they would keep the dead process's database open.
                drop(self.running);
                life.kill(Death::Killed);
                fails_over(&self.world, self.term, REQUEST_WITHIN).await
            }
            Trap::CutLeader(lost) => {
                let links = self.links(&self.followers, lost);
                hub.cut(&links);
                let checked = match lost {
                    // The followers still get the leader's messages, so only the leader can notice the cut. It then has
                    // to let them elect a new leader.
                    Lost::ToLeader => {
                        let reported = self
                            .reports_lost_quorum(REPORTS_WITHIN, "quorum_loss_hidden")
                            .await;
                        reported.and(fails_over(&self.world, self.term, PAUSES_WITHIN + REQUEST_WITHIN).await)
                    }
                    Lost::FromLeader | Lost::Both => fails_over(&self.world, self.term, REQUEST_WITHIN).await,
                };
                hub.heal(&links);
                checked
            }
            Trap::CutFollower(lost) => {
                let links = self.links(&self.followers[..1], lost);
                hub.cut(&links);
                R::sleep(3 * REQUEST_WITHIN).await;
                hub.heal(&links);
                self.keeps_leader()
            }
            Trap::FollowerAbsent => self.follower_absent().await,
            Trap::LeaderDiskHangs => {
                self.with_hung_disks(&[self.leader], self.sends_own_heartbeats())
                    .await
            }
            Trap::FollowerDisksHang => {
                let reported = self.reports_lost_quorum(WAKES_WITHIN + REPORTS_WITHIN, "hung_disk_hidden");
                self.with_hung_disks(&self.followers, reported).await
            }
            Trap::OfferLost => {
                hub.messages(|all| all.lost_kind = Some(TRANSFER_LEADER));
                let to = self.world.with_node(self.followers[0], |state| state.replica);
                let group = self.running.group.clone();
                let offer = async move { group.transfer_leader(to, Duration::from_secs(2)).await };
                drop(self.running.life.spawn(offer));
                let checked = fails_over(&self.world, self.term, REQUEST_AFTER_OFFER_WITHIN).await;
                hub.messages(|all| all.lost_kind = None);
                checked
            }
        }
    }

    fn links(&self, followers: &[Address], lost: Lost) -> Vec<(Address, Address)> {
        let mut links = Vec::new();
        for follower in followers {
            if lost != Lost::ToLeader {
                links.push((self.leader, *follower));
            }
            if lost != Lost::FromLeader {
                links.push((*follower, self.leader));
            }
        }
        links
    }

    /// Proposes one entry on the leader.
    fn write(&self) -> NodeJoinHandle<WriteResponse> {
        let world = self.world.clone();
        let group = self.running.group.clone();
        let order = Order::Limits(world.plan.limits);
        self.running
            .life
            .spawn(node::write(world, self.leader, group, order, HANGS))
    }

    async fn last_commit(&self) -> Result<(), Broken> {
        let links = self.links(&self.followers[..1], Lost::FromLeader);
        for is_cut in [false, true] {
            let Ok(WriteResponse::Done(position, ..)) = self.write().await else {
                return Err(("not_live", "a healthy group commits no write".into()));
            };
            let mut limit = APPLIES_WITHIN;
            if is_cut {
                // Cut the links for long enough to lose at least one heartbeat, but not long enough to start an
                // election.
                self.world.hub.cut(&links);
                R::sleep(Duration::from_millis(320)).await;
                self.world.hub.heal(&links);
                limit += BACKOFF;
            }
            self.all_apply(position, limit).await?;
        }
        Ok(())
    }

    async fn follower_absent(&self) -> Result<(), Broken> {
        let hub = &self.world.hub;
        let links = self.links(&self.followers[..1], Lost::Both);
        hub.cut(&links);
        let written = self.write().await;
        // Sleep for all of `ABSENT_WITHIN`. Waiting until the group is quiet wouldn't be enough, because the group may
        // go quiet before the follower counts as absent.
        R::sleep(ABSENT_WITHIN).await;
        let own_heartbeats = || hub.messages(|all| all.sent(|kind| kind == HEARTBEAT));
        let before = own_heartbeats();
        R::sleep(QUIET).await;
        let sent = own_heartbeats() - before;
        hub.heal(&links);
        let Ok(WriteResponse::Done(position, ..)) = written else {
            return Err(("not_live", "a majority commits no write".into()));
        };
        let detail = format!("the group sent {sent} heartbeats of its own while a follower was absent");
        require(sent == 0, "not_quiescent", detail)?;
        self.all_apply(position, APPLIES_WITHIN + BACKOFF).await
    }

    async fn all_apply(&self, position: LogPosition, limit: Duration) -> Result<(), Broken> {
        let is_applied = || groups(&self.world).all(|group| group.applied() >= Some(position));
        let applied = within(limit, is_applied).await;
        let late = format!("a follower has not applied {position} after {limit:?}");
        require(applied, "commit_not_applied", late)
    }

    fn keeps_leader(&self) -> Result<(), Broken> {
        let terms: Vec<u64> = groups(&self.world).map(|group| group.status().term).collect();
        let detail = format!(
            "term {} had a working leader, and the terms are now {terms:?}",
            self.term
        );
        require(
            terms.iter().all(|term| *term == self.term),
            "leader_unseated",
            detail,
        )
    }

    async fn reports_lost_quorum(&self, limit: Duration, checker: &'static str) -> Result<(), Broken> {
        let reported = within(limit, || self.running.group.quorum_lost().is_some()).await;
        let late = format!("the leader reports no lost quorum after {limit:?}");
        require(reported, checker, late)
    }

    /// Checks that the leader's node heartbeats no longer name the group. If openraft hangs, the group's own heartbeats
    /// stop but node heartbeats go on. If those named the group, they would keep the followers from starting an
    /// election.
    async fn sends_own_heartbeats(&self) -> Result<(), Broken> {
        let hub = &self.world.hub;
        let sent = || hub.messages(|all| [all.naming_heartbeats, all.sent(|kind| kind == HEARTBEAT)]);
        R::sleep(WAKES_WITHIN).await;
        let before = sent();
        R::sleep(WAKES_WITHIN).await;
        let of_node = sent()[0] - before[0];
        let own = sent()[1] - before[1];
        let detail = format!("the leader sent {of_node} node heartbeats and {own} of its own");
        require(of_node == 0, "hung_disk_hidden", detail)
    }

    /// Runs a check while a write waits for the disks of these nodes.
    async fn with_hung_disks(
        &self,
        nodes: &[Address],
        check: impl Future<Output = Result<(), Broken>>,
    ) -> Result<(), Broken> {
        let set_syncs = |shortest: Duration, longest: Duration| {
            for node in nodes {
                let disk = self.world.with_node(*node, |state| state.disk.clone());
                disk.set_behaviour(|now| (now.sync_min, now.sync_max) = (shortest, longest));
            }
        };
        set_syncs(HANGS, HANGS);
        drop(self.write());
        let checked = check.await;
        let healthy = self.world.plan.behaviour;
        set_syncs(healthy.sync_min, healthy.sync_max);
        R::sleep(HANGS).await;
        checked
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_seeds_that_try_planted_bugs_have_each_trap_several_times() {
        let mut times = std::collections::BTreeMap::new();
        for trap in (0..200).flat_map(traps) {
            *times.entry(format!("{trap:?}")).or_insert(0) += 1;
        }
        assert!(times.len() == 12 && times.values().all(|n| *n >= 4), "{times:?}");
    }
}
