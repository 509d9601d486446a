//! Faults that destroy data: a torn log, flipped bits, a new disk.
//!
//! Only one of the three nodes may be without its data at a time. So the victim goes down first, and its data is
//! destroyed only after the other nodes have caught up. The fault holds `Claim::Data` until the victim has caught up
//! again too.

use std::ops::RangeInclusive;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use super::claims::Claim;
use super::context::{FaultContext, Started};
use super::fault::Fault;
use crate::testbed::{Rot, Tear, Wal};

/// The range for the number of bytes that are missing from a torn record.
const TORN_BYTES: RangeInclusive<u64> = 64..=64 << 10;

/// What happens to the data of a node while it is down.
#[derive(Debug, Clone, Copy)]
enum Harm {
    /// The record that was being written lacks some bytes.
    TornTail(Wal, Tear),
    /// Bits are flipped.
    Rot { what: Rot, seed: u64 },
    /// The disk is a new one.
    Wipe,
}

/// A node goes down, loses data, and comes back, by itself or after an operator's repair.
pub(super) struct Damage {
    victim: u64,
    harm: Harm,
    done: String,
    outcome: &'static str,
}

impl Damage {
    pub(super) fn torn_tail(context: &FaultContext<'_>, rng: &mut StdRng) -> Damage {
        let bytes = rng.random_range(TORN_BYTES);
        let tears = [Tear::Short { bytes }, Tear::Zeros { bytes }, Tear::Hole];
        let tear = tears.choose(rng).copied().unwrap_or(Tear::Hole);
        Self::of(context.some_node(rng), Harm::TornTail(some_wal(rng), tear))
    }

    pub(super) fn rot(context: &FaultContext<'_>, rng: &mut StdRng) -> Damage {
        let files = [Rot::Wal(some_wal(rng)), Rot::Sst, Rot::Manifest];
        let what = files[rng.random_range(0..files.len())];
        let seed = rng.random();
        Self::of(context.some_node(rng), Harm::Rot { what, seed })
    }

    pub(super) fn wipe(context: &FaultContext<'_>, rng: &mut StdRng) -> Damage {
        Self::of(context.some_node(rng), Harm::Wipe)
    }

    fn of(victim: u64, harm: Harm) -> Damage {
        Damage {
            victim,
            harm,
            done: String::new(),
            outcome: "",
        }
    }

    /// Damages the data, and describes the damage.
    fn harm(&self, context: &FaultContext<'_>) -> Result<String> {
        match self.harm {
            Harm::TornTail(wal, tear) => context.testbed.tear_log_tail(self.victim, wal, tear),
            Harm::Rot { what, seed } => context.testbed.rot(self.victim, what, seed),
            Harm::Wipe => context
                .testbed
                .wipe(self.victim)
                .map(|()| "empty disk".to_owned()),
        }
    }
}

impl Fault for Damage {
    fn victims(&self) -> Vec<u64> {
        vec![self.victim]
    }

    fn detail(&self) -> String {
        match self.outcome {
            "" => format!("{:?}", self.harm),
            outcome => format!("{}; {outcome}", self.done),
        }
    }

    fn claims(&self) -> Vec<Claim> {
        data_of(self.victim)
    }

    fn begin(&mut self, context: &FaultContext<'_>) -> Result<()> {
        context.will_be_down(&[self.victim]);
        context.testbed.kill(self.victim)?;
        // The victim is down, so every write that is acknowledged from now on is on both other nodes. Wait until they
        // have the earlier writes too.
        context.await_complete(&context.others(&[self.victim]))?;
        if !matches!(self.harm, Harm::Wipe) {
            context.note_damage(self.victim);
        }
        self.done = self.harm(context)?;
        Ok(())
    }

    fn end(&mut self, context: &FaultContext<'_>) -> Result<()> {
        let before = replica_ids(context, self.victim);
        match (context.start(self.victim)?, self.harm) {
            (Started::Ready, Harm::TornTail(..)) => {
                self.outcome = "repaired";
                context.await_complete(&context.ids())?;
                context.forget_damage(self.victim);
            }
            (Started::Ready, Harm::Rot { .. }) => {
                self.outcome = rescan(context, self.victim);
                // The node may not have read all the damaged bytes, so the disk is replaced in any case.
                if context.testbed.is_running(self.victim) {
                    context.will_be_down(&[self.victim]);
                    context.testbed.kill(self.victim)?;
                }
                context.replace_disk(self.victim, "rotten bits")?;
            }
            (Started::Ready, Harm::Wipe) => {
                self.outcome = "joined again";
                context.await_complete(&context.ids())?;
                let after = replica_ids(context, self.victim);
                let kept: Vec<_> = after.iter().filter(|id| before.contains(id)).collect();
                ensure!(
                    kept.is_empty(),
                    "node {} kept its replica ids {kept:?}",
                    self.victim
                );
            }
            (Started::Refused(why), Harm::Wipe) => {
                context.blame_crash(self.victim);
                bail!("node {} does not start on an empty disk: {why}", self.victim);
            }
            (Started::Refused(why), Harm::TornTail(wal, tear)) => {
                context.blame_crash(self.victim);
                bail!(
                    "node {} does not start after a power cut ({wal:?}, {tear:?}): {why}",
                    self.victim
                );
            }
            (Started::Refused(why), _) => {
                self.outcome = "refused to start, new disk";
                context.replace_disk(self.victim, &why)?;
            }
        }
        Ok(())
    }
}

fn some_wal(rng: &mut StdRng) -> Wal {
    if rng.random_bool(0.5) {
        Wal::Journal
    } else {
        Wal::Database
    }
}

/// The claims of a fault that destroys the data of a node.
pub(super) fn data_of(victim: u64) -> Vec<Claim> {
    vec![
        Claim::Data,
        Claim::Process(victim),
        Claim::Majority,
        Claim::Disk(victim),
        // Also claim the cuts. The other nodes have to catch up, so they must reach each other, and the returning node
        // must reach them.
        Claim::Cuts,
    ]
}

/// The replica ids that the cluster has given to a node.
fn replica_ids(context: &FaultContext<'_>, node: u64) -> Vec<u64> {
    let others = context.others(&[node]);
    let status = others.iter().find_map(|id| context.status(*id).ok());
    let groups = status.into_iter().flat_map(|status| status.groups);
    let replicas = groups.flat_map(|group| group.replicas);
    replicas
        .filter(|replica| replica.node == node)
        .map(|replica| replica.replica)
        .collect()
}

/// Makes a node read everything that it stores. Returns a description of whether the node came across the damage.
fn rescan(context: &FaultContext<'_>, id: u64) -> &'static str {
    match context.rescan(id) {
        Ok(()) => "not met when everything was read, new disk",
        Err(_) => "met when everything was read, new disk",
    }
}

/// A fault in which a node with an empty disk is killed while it receives snapshots. When the node receives them again
/// after its restart, the sender is killed.
pub(super) struct InterruptedSnapshot {
    victim: u64,
    others: Vec<u64>,
    seen: Vec<String>,
}

impl InterruptedSnapshot {
    pub(super) fn new(context: &FaultContext<'_>, rng: &mut StdRng) -> InterruptedSnapshot {
        let victim = context.some_node(rng);
        InterruptedSnapshot {
            victim,
            others: context.others(&[victim]),
            seen: Vec::new(),
        }
    }

    /// Starts the empty node, and waits until it has received at least one shard. The aim is to catch it with only some
    /// of its shards, but all shards may have arrived by then.
    fn half_filled(&mut self, context: &FaultContext<'_>) -> Result<()> {
        let source = *self.others.first().context("no other node")?;
        let goal = context.applied(source)?;
        context.testbed.start_node(self.victim)?;
        context.until_quickly("an empty node to be filled in part", || {
            ensure!(context.testbed.is_running(self.victim), "it has ended");
            let own = context.applied(self.victim)?;
            let full = |group: &u32| own.get(group).copied() >= goal.get(group).copied();
            let filled = own.iter().filter(|(_, applied)| **applied > 0).count();
            ensure!(filled > 0, "no shard has come");
            let missing = goal.keys().filter(|group| !full(group)).count();
            self.seen.push(format!("{filled} begun, {missing} missing"));
            Ok(())
        })
    }
}

impl Fault for InterruptedSnapshot {
    fn victims(&self) -> Vec<u64> {
        vec![self.victim]
    }

    fn detail(&self) -> String {
        self.seen.join("; ")
    }

    fn claims(&self) -> Vec<Claim> {
        // Also claim the processes of the other nodes, because a sender of snapshots is killed too.
        let senders = self.others.iter().map(|id| Claim::Process(*id));
        data_of(self.victim).into_iter().chain(senders).collect()
    }

    fn begin(&mut self, context: &FaultContext<'_>) -> Result<()> {
        context.will_be_down(&[self.victim]);
        context.testbed.kill(self.victim)?;
        context.await_complete(&self.others)?;
        context.await_purged(&self.others)?;
        context.testbed.wipe(self.victim)
    }

    fn during(&mut self, context: &FaultContext<'_>, hold: Duration) -> Result<()> {
        self.half_filled(context)?;
        context.testbed.kill(self.victim)?;
        context.hold(hold, || false);
        self.half_filled(context)?;
        let leads = |id: &&u64| !context.led(**id).is_empty();
        let sender = *self.others.iter().find(leads).context("there is no leader")?;
        context.will_be_down(&[sender]);
        context.testbed.kill(sender)?;
        self.seen.push(format!("sender {sender} killed"));
        context.hold(hold, || false);
        context.start_sound(sender)
    }

    fn end(&mut self, context: &FaultContext<'_>) -> Result<()> {
        for id in context.ids() {
            context.revive(id)?;
        }
        context.await_complete(&context.ids())
    }
}
