//! Faults in which a process runs short of file descriptors, memory or processor time.

use std::time::Duration;

use anyhow::Result;
use rand::RngExt as _;
use rand::rngs::StdRng;

use super::claims::Claim;
use super::context::FaultContext;
use super::fault::{Fault, processes};

/// The time within which a process exits after a flush has failed for lack of a resource.
const AFTERMATH: Duration = Duration::from_secs(3);

/// No more files or connections can be opened.
pub(super) struct NoFiles {
    victim: u64,
    spare: u64,
    claims: Vec<Claim>,
}

impl NoFiles {
    pub(super) fn new(context: &FaultContext<'_>, rng: &mut StdRng) -> NoFiles {
        let victim = context.some_leader(rng);
        NoFiles {
            victim,
            spare: rng.random_range(0..=3),
            claims: processes(&[victim], rng),
        }
    }
}

impl Fault for NoFiles {
    fn victims(&self) -> Vec<u64> {
        vec![self.victim]
    }

    fn detail(&self) -> String {
        format!("{} left", self.spare)
    }

    fn claims(&self) -> Vec<Claim> {
        self.claims.clone()
    }

    fn still_fits(&self, context: &FaultContext<'_>) -> bool {
        context.testbed.is_running(self.victim)
    }

    fn begin(&mut self, context: &FaultContext<'_>) -> Result<()> {
        // Allow the node to exit, which it may do if it can't open a file that it needs for a flush.
        context.will_be_down(&[self.victim]);
        let open = context.testbed.open_files(self.victim)?;
        context.testbed.limit_files(self.victim, open + self.spare)
    }

    fn end(&mut self, context: &FaultContext<'_>) -> Result<()> {
        if context.testbed.is_running(self.victim) {
            context.testbed.unlimit_files(self.victim)?;
        }
        context.revive_after(self.victim, AFTERMATH)
    }
}

/// A process can't allocate more memory.
pub(super) struct NoMemory {
    victim: u64,
    headroom_bytes: u64,
    claims: Vec<Claim>,
}

impl NoMemory {
    pub(super) fn new(context: &FaultContext<'_>, rng: &mut StdRng) -> NoMemory {
        let victim = context.some_leader(rng);
        NoMemory {
            victim,
            headroom_bytes: rng.random_range(0..=8) << 20,
            claims: processes(&[victim], rng),
        }
    }
}

impl Fault for NoMemory {
    fn victims(&self) -> Vec<u64> {
        vec![self.victim]
    }

    fn detail(&self) -> String {
        format!("{} MiB left", self.headroom_bytes >> 20)
    }

    fn claims(&self) -> Vec<Claim> {
        self.claims.clone()
    }

    fn still_fits(&self, context: &FaultContext<'_>) -> bool {
        context.testbed.is_running(self.victim)
    }

    fn begin(&mut self, context: &FaultContext<'_>) -> Result<()> {
        // Allow the node to exit, which it may do if it can't get the memory that it needs.
        context.will_be_down(&[self.victim]);
        context.testbed.limit_memory(self.victim, self.headroom_bytes)
    }

    fn end(&mut self, context: &FaultContext<'_>) -> Result<()> {
        if context.testbed.is_running(self.victim) {
            context.testbed.unlimit_memory(self.victim)?;
        }
        context.revive_after(self.victim, AFTERMATH)
    }
}

/// A process gets a small part of a processor.
pub(super) struct Starved {
    victim: u64,
    percent: u32,
    claims: Vec<Claim>,
}

impl Starved {
    pub(super) fn new(context: &FaultContext<'_>, rng: &mut StdRng) -> Starved {
        let victim = context.some_leader(rng);
        Starved {
            victim,
            percent: rng.random_range(2..=15),
            claims: processes(&[victim], rng),
        }
    }
}

impl Fault for Starved {
    fn victims(&self) -> Vec<u64> {
        vec![self.victim]
    }

    fn detail(&self) -> String {
        format!("{} % of a processor", self.percent)
    }

    fn claims(&self) -> Vec<Claim> {
        self.claims.clone()
    }

    fn still_fits(&self, context: &FaultContext<'_>) -> bool {
        context.testbed.is_running(self.victim)
    }

    fn begin(&mut self, context: &FaultContext<'_>) -> Result<()> {
        context.testbed.starve_cpu(self.victim, self.percent)
    }

    fn end(&mut self, context: &FaultContext<'_>) -> Result<()> {
        context.testbed.restore_cpu(self.victim)
    }
}
