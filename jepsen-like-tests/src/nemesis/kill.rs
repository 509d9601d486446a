//! Faults that kill, restart and pause processes.

use std::time::Duration;

use anyhow::{Result, ensure};
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;

use super::claims::Claim;
use super::context::FaultContext;
use super::fault::{Fault, processes};
use crate::history::Impairment;

/// How long a graceful shutdown may take: the configured 20 s, and a margin for a busy machine.
const STOP: Duration = Duration::from_secs(40);

/// SIGKILL of one node.
pub(super) struct Kill {
    victim: u64,
    leader: bool,
    claims: Vec<Claim>,
}

impl Kill {
    /// Kills a node that leads shards.
    pub(super) fn leader(context: &FaultContext<'_>, rng: &mut StdRng) -> Kill {
        let victim = context.some_leader(rng);
        Kill {
            victim,
            leader: true,
            claims: processes(&[victim], rng),
        }
    }

    /// Kills any node.
    pub(super) fn any(context: &FaultContext<'_>, rng: &mut StdRng) -> Kill {
        let victim = context.some_node(rng);
        Kill {
            victim,
            leader: false,
            claims: processes(&[victim], rng),
        }
    }
}

impl Fault for Kill {
    fn victims(&self) -> Vec<u64> {
        vec![self.victim]
    }

    fn impairments(&self, _context: &FaultContext<'_>) -> Option<Vec<Impairment>> {
        Some(self.victims().into_iter().map(Impairment::Down).collect())
    }

    fn claims(&self) -> Vec<Claim> {
        self.claims.clone()
    }

    fn still_fits(&self, context: &FaultContext<'_>) -> bool {
        !self.leader || !context.led(self.victim).is_empty()
    }

    fn begin(&mut self, context: &FaultContext<'_>) -> Result<()> {
        context.will_be_down(&[self.victim]);
        context.testbed.kill(self.victim)
    }

    fn end(&mut self, context: &FaultContext<'_>) -> Result<()> {
        context.start_sound(self.victim)
    }
}

/// SIGKILL of all nodes at once.
pub(super) struct KillAll {
    /// The nodes, in the order in which they come back.
    ids: Vec<u64>,
}

impl KillAll {
    pub(super) fn new(context: &FaultContext<'_>, rng: &mut StdRng) -> KillAll {
        let mut ids = context.ids();
        ids.shuffle(rng);
        KillAll { ids }
    }
}

impl Fault for KillAll {
    fn victims(&self) -> Vec<u64> {
        self.ids.clone()
    }

    fn claims(&self) -> Vec<Claim> {
        self.ids.iter().map(|id| Claim::Process(*id)).collect()
    }

    fn begin(&mut self, context: &FaultContext<'_>) -> Result<()> {
        context.will_be_down(&self.ids);
        context.testbed.kill_all()
    }

    fn end(&mut self, context: &FaultContext<'_>) -> Result<()> {
        context.start_all_sound(&self.ids)
    }
}

/// A fault that stops one node after another with SIGTERM. Each node is ready again before the next one is stopped.
pub(super) struct RollingRestart {
    ids: Vec<u64>,
    /// The nodes that could not answer all their requests before they stopped, for example because they couldn't reach
    /// the others.
    timed_out: Vec<u64>,
}

impl RollingRestart {
    pub(super) fn new(context: &FaultContext<'_>, rng: &mut StdRng) -> RollingRestart {
        let mut ids = context.ids();
        ids.shuffle(rng);
        RollingRestart {
            ids,
            timed_out: Vec::new(),
        }
    }
}

impl Fault for RollingRestart {
    fn victims(&self) -> Vec<u64> {
        self.ids.clone()
    }

    fn detail(&self) -> String {
        if self.timed_out.is_empty() {
            String::new()
        } else {
            format!("requests were left unanswered by {:?}", self.timed_out)
        }
    }

    fn claims(&self) -> Vec<Claim> {
        self.ids.iter().map(|id| Claim::Process(*id)).collect()
    }

    fn begin(&mut self, _context: &FaultContext<'_>) -> Result<()> {
        Ok(())
    }

    fn during(&mut self, context: &FaultContext<'_>, hold: Duration) -> Result<()> {
        for id in &self.ids {
            context.will_be_down(&[*id]);
            if let Err(error) = context.testbed.stop_node(*id, STOP) {
                // A node that couldn't answer all requests in time still stops, and reports that with exit status 1.
                let ended = !context.testbed.is_running(*id);
                let exit = context.testbed.exit_of(*id).unwrap_or_default();
                ensure!(ended && exit == "exit status: 1", "{exit}: {error:#}");
                self.timed_out.push(*id);
            }
            context.start_sound(*id)?;
            context.hold(hold, || false);
        }
        Ok(())
    }

    fn end(&mut self, context: &FaultContext<'_>) -> Result<()> {
        for id in &self.ids {
            if !context.testbed.is_running(*id) {
                context.start_sound(*id)?;
            }
        }
        Ok(())
    }
}

/// A process is paused for longer than its lease, and then resumes.
pub(super) struct Pause {
    victim: u64,
    claims: Vec<Claim>,
}

impl Pause {
    pub(super) fn new(context: &FaultContext<'_>, rng: &mut StdRng) -> Pause {
        let victim = context.some_leader(rng);
        Pause {
            victim,
            claims: processes(&[victim], rng),
        }
    }
}

impl Fault for Pause {
    fn victims(&self) -> Vec<u64> {
        vec![self.victim]
    }

    fn claims(&self) -> Vec<Claim> {
        self.claims.clone()
    }

    fn still_fits(&self, context: &FaultContext<'_>) -> bool {
        context.testbed.is_running(self.victim)
    }

    fn begin(&mut self, context: &FaultContext<'_>) -> Result<()> {
        if context.testbed.is_running(self.victim) {
            context.testbed.pause(self.victim)
        } else {
            Ok(())
        }
    }

    fn end(&mut self, context: &FaultContext<'_>) -> Result<()> {
        if context.testbed.is_running(self.victim) {
            context.testbed.resume(self.victim)
        } else {
            // There is nothing to resume. The node has exited, and the process monitor has already recorded that.
            Ok(())
        }
    }
}
