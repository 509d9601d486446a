//! Moves a replica to the node that has none, in the steps of a cluster: add a learner, let it catch up, hand leadership
//! over, make one joint change, and erase the old replica. The harness stands in for the meta group.

use std::sync::Arc;
use std::time::Duration;

use quorate_raft_log::{AsyncRuntime, Group, ReplicaId};

use crate::network::{GROUP, Place};
use crate::plan::{MoveCrash, MoveStep, Party, Point, Victim};
use crate::runtime::{Death, NodeRuntime as R};
use crate::world::{Tenure, World};

const LOOK: Duration = Duration::from_millis(50);
/// How long one call to the leader may take.
const CALL_LIMIT: Duration = Duration::from_secs(1);
/// How long a move may take. All other faults are over long before.
const MOVE_LIMIT: Duration = Duration::from_secs(120);
/// A learner has caught up when it lacks at most so many entries.
const MAX_LAG_ENTRIES: u64 = 20;

/// The replicas of a move.
#[derive(Debug, Clone)]
struct Change {
    leaving: ReplicaId,
    joining: ReplicaId,
    /// The voters afterwards.
    voters: Vec<ReplicaId>,
}

struct Move {
    world: Arc<World>,
    source: Place,
    target: Place,
    change: Change,
    /// The crashes that are still to come.
    crashes: Vec<MoveCrash>,
}

/// Carries out one move, after those that began before it.
pub async fn move_replica(world: &Arc<World>, source: Victim, crashes: Vec<MoveCrash>) {
    let _alone = world.one_move.lock().await;
    let mut moving = Move::begin(world, source, crashes);
    world.trace(format_args!(
        "moving from node {} to node {}: {:?}",
        moving.source, moving.target, moving.change
    ));
    world.start(moving.target).await;
    let deadline = R::now() + MOVE_LIMIT;
    for step in MoveStep::ALL {
        moving.arm_crashes(step);
        for attempt in 0.. {
            if moving.try_step(step, attempt).await {
                break;
            }
            if R::now() >= deadline {
                return world.violate("not_live", format!("{:?} is stuck at {step:?}", moving.change));
            }
            R::sleep(LOOK).await;
        }
        world.trace(format_args!("move: {step:?} is done"));
    }
    world.counts().moves += 1;
}

impl Move {
    fn begin(world: &Arc<World>, source: Victim, crashes: Vec<MoveCrash>) -> Move {
        let holders = world.nodes();
        let source = match source {
            Victim::Leader => world.leader().unwrap_or(holders[0]),
            Victim::Node(nth) => holders[nth as usize % holders.len()],
        };
        let mut empty = world
            .all_nodes()
            .into_iter()
            .filter(|node| !holders.contains(node));
        let target = empty.next().expect("a world has one node more than replicas");
        let joining = world.new_replica();
        world.with_slot(target, |slot| slot.assign(joining));
        world.hub.home(joining, target);
        let replica_on = |node| world.with_slot(node, |slot| slot.replica);
        let staying = holders.into_iter().filter(|node| *node != source);
        let change = Change {
            leaving: replica_on(source),
            joining,
            voters: staying.map(replica_on).chain([joining]).collect(),
        };
        Move {
            world: world.clone(),
            source,
            target,
            change,
            crashes,
        }
    }

    /// Lets the processes that are to crash in this step do so within their next polls.
    fn arm_crashes(&mut self, step: MoveStep) {
        let world = &self.world;
        for crash in self.crashes.extract_if(.., |crash| crash.step == step) {
            let node = match crash.party {
                Party::Source => Some(self.source),
                Party::Target => Some(self.target),
                Party::Leader => world.leader(),
            };
            let Some(node) = node else { continue };
            world.with_slot(node, |slot| slot.set_down(crash.down));
            let death = crash.crash.death();
            if (step, crash.party) == (MoveStep::Erase, Party::Source) {
                // Erasing takes only a few polls.
                world.with_slot(node, |slot| slot.crash_near(Point::Erase, crash.polls % 4, death));
            } else if let Some(life) = world.life_of(node) {
                life.kill_after(crash.polls, death);
            } else {
                continue;
            }
            world.counts().move_crashes += 1;
        }
    }

    /// Works on a step, and returns whether it is done.
    async fn try_step(&self, step: MoveStep, attempt: usize) -> bool {
        match step {
            MoveStep::Erase => self.erase().await,
            MoveStep::Switch => {
                self.at_leader(step, attempt).await;
                self.has_left().await
            }
            _ => self.at_leader(step, attempt).await,
        }
    }

    async fn at_leader(&self, step: MoveStep, attempt: usize) -> bool {
        let Some(running) = self.world.leader().and_then(|node| self.world.running(node)) else {
            return false;
        };
        let leading = lead(running.group.clone(), self.change.clone(), step, attempt);
        let led = running.life.spawn(leading);
        drop(running);
        led.await.unwrap_or(false)
    }

    /// Has the source ask whether the group has committed a membership without it.
    async fn has_left(&self) -> bool {
        let Some(running) = self.world.running(self.source) else {
            return false;
        };
        let (log, change) = (running.log.clone(), self.change.clone());
        let asking = async move {
            log.has_left(GROUP, change.leaving, &change.voters, LOOK * 6)
                .await
        };
        let asked = running.life.spawn(asking);
        drop(running);
        asked.await.unwrap_or(false)
    }

    /// Restarts the source, which then finds a replica that has left, and erases it.
    async fn erase(&self) -> bool {
        let (world, node) = (&self.world, self.source);
        if world.with_slot(node, |slot| slot.tenure) == Tenure::Member {
            world.with_slot(node, |slot| slot.tenure = Tenure::Erasing);
            world
                .observer()
                .replicated(|copies| copies.erasing(self.change.leaving));
            if let Some(life) = world.life_of(node) {
                // A process that ends forgets the crashes that were armed for it.
                let armed = world.with_slot(node, |slot| slot.take_crash_near());
                life.kill(Death::Stopped);
                if let Some((point, polls, death)) = armed {
                    world.with_slot(node, |slot| slot.crash_near(point, polls, death));
                }
            }
            world.start(node).await;
        }
        world.with_slot(node, |slot| slot.tenure) == Tenure::Empty
    }
}

/// The leader's part of a step. A new leader may lack the effect of earlier steps, so it repeats them. Failures need no
/// handling, because the caller tries again. Returns whether the step is done.
async fn lead(group: Group<R>, change: Change, step: MoveStep, attempt: usize) -> bool {
    let status = group.status();
    let is_voter = status
        .voters
        .iter()
        .flatten()
        .any(|voter| *voter == change.joining);
    if !is_voter && !status.learners.contains(&change.joining) {
        let _ = group.add_learner(change.joining, LOOK).await;
        return false;
    }
    match step {
        MoveStep::AddLearner | MoveStep::Erase => true,
        MoveStep::CatchUp => {
            let matched = status.matched.get(&change.joining).copied().flatten();
            matched.is_some_and(|matched| Some(matched + MAX_LAG_ENTRIES) >= status.last_log)
        }
        MoveStep::HandOver | MoveStep::Switch if group.replica() == change.leaving => {
            let staying = &change.voters[..change.voters.len() - 1];
            let successor = staying[attempt % staying.len()];
            group.transfer_leader(successor, CALL_LIMIT).await.is_ok()
        }
        MoveStep::HandOver => true,
        MoveStep::Switch if status.is_joint() => group.finish_joint(CALL_LIMIT).await.is_ok(),
        MoveStep::Switch => group.change_membership(&change.voters, CALL_LIMIT).await.is_ok(),
    }
}
