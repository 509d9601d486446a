//! Disks that are full, slow, hang, or can't sync.

use std::time::Duration;

use anyhow::{Result, ensure};
use rand::RngExt as _;
use rand::rngs::StdRng;

use super::claims::Claim;
use super::context::FaultContext;
use super::fault::{Fault, processes};
use crate::testbed::DiskFault;

/// The time within which a process has to exit once its syncs fail. Under load, it syncs many times a second.
const ABORT: Duration = Duration::from_secs(20);

/// The time within which a process exits after a write has failed for lack of space.
const AFTERMATH: Duration = Duration::from_secs(3);

/// A disk without space.
pub(super) struct Full {
    victim: u64,
    /// The number of bytes that are left free. With less than its reserve, a node refuses writes. With no free bytes it
    /// can't write its log, and exits.
    leave_bytes: u64,
    claims: Vec<Claim>,
}

impl Full {
    /// Creates the fault. `reserve_bytes` is what the nodes are configured to keep free.
    pub(super) fn new(context: &FaultContext<'_>, reserve_bytes: u64, rng: &mut StdRng) -> Full {
        let victim = context.some_node(rng);
        let nothing = rng.random_bool(0.5);
        Full {
            victim,
            leave_bytes: if nothing { 0 } else { reserve_bytes / 2 },
            claims: processes(&[victim], rng),
        }
    }
}

impl Fault for Full {
    fn victims(&self) -> Vec<u64> {
        vec![self.victim]
    }

    fn detail(&self) -> String {
        format!("{} bytes left", self.leave_bytes)
    }

    fn claims(&self) -> Vec<Claim> {
        [self.claims.clone(), vec![Claim::Disk(self.victim)]].concat()
    }

    fn begin(&mut self, context: &FaultContext<'_>) -> Result<()> {
        if self.leave_bytes == 0 {
            context.will_be_down(&[self.victim]);
        }
        context.testbed.fill_disk(self.victim, self.leave_bytes)
    }

    fn end(&mut self, context: &FaultContext<'_>) -> Result<()> {
        context.testbed.free_disk(self.victim)?;
        match self.leave_bytes {
            0 => context.revive_after(self.victim, AFTERMATH),
            _ => Ok(()),
        }
    }
}

/// A disk whose syncs are slow, or hang for a while.
pub(super) struct SlowSync {
    victim: u64,
    fault: DiskFault,
    what: String,
    delayed: u64,
    claims: Vec<Claim>,
}

impl SlowSync {
    /// Creates a fault in which every sync takes longer.
    pub(super) fn slow(context: &FaultContext<'_>, rng: &mut StdRng) -> SlowSync {
        let victim = context.some_leader(rng);
        let ms = rng.random_range(20..=400);
        SlowSync {
            victim,
            fault: DiskFault::Slow { ms },
            what: format!("{ms} ms a sync"),
            delayed: 0,
            claims: vec![Claim::Disk(victim)],
        }
    }

    /// Creates a fault in which no sync returns.
    pub(super) fn hung(context: &FaultContext<'_>, rng: &mut StdRng) -> SlowSync {
        let victim = context.some_leader(rng);
        let claims = [processes(&[victim], rng), vec![Claim::Disk(victim)]].concat();
        SlowSync {
            victim,
            fault: DiskFault::Hang,
            what: "no sync ends".to_owned(),
            delayed: 0,
            claims,
        }
    }
}

impl Fault for SlowSync {
    fn victims(&self) -> Vec<u64> {
        vec![self.victim]
    }

    fn detail(&self) -> String {
        match self.delayed {
            0 => self.what.clone(),
            syncs => format!("{}: {syncs} syncs", self.what),
        }
    }

    fn claims(&self) -> Vec<Claim> {
        self.claims.clone()
    }

    fn begin(&mut self, context: &FaultContext<'_>) -> Result<()> {
        self.delayed = context.testbed.faked(self.victim)?.syncs_delayed;
        context.testbed.disk_fault(self.victim, self.fault)
    }

    fn had_effect(&self) -> bool {
        self.delayed > 0
    }

    fn end(&mut self, context: &FaultContext<'_>) -> Result<()> {
        let before = self.delayed;
        self.delayed = context.testbed.faked(self.victim)?.syncs_delayed - before;
        context.testbed.disk_fault(self.victim, DiskFault::None)
    }
}

/// A sync that fails. The kernel may have dropped what was written, so the process has to exit. It must not retry the
/// sync and trust the second result.
pub(super) struct SyncFails {
    victim: u64,
    claims: Vec<Claim>,
}

impl SyncFails {
    pub(super) fn new(context: &FaultContext<'_>, rng: &mut StdRng) -> SyncFails {
        let victim = context.some_leader(rng);
        SyncFails {
            victim,
            claims: processes(&[victim], rng),
        }
    }
}

impl Fault for SyncFails {
    fn victims(&self) -> Vec<u64> {
        vec![self.victim]
    }

    fn claims(&self) -> Vec<Claim> {
        // Keep network cuts from running at the same time, because a node that is cut off has nothing to sync.
        let others = [Claim::Disk(self.victim), Claim::Cuts];
        [self.claims.clone(), others.to_vec()].concat()
    }

    fn still_fits(&self, context: &FaultContext<'_>) -> bool {
        !context.led(self.victim).is_empty()
    }

    fn begin(&mut self, context: &FaultContext<'_>) -> Result<()> {
        context.will_be_down(&[self.victim]);
        context.testbed.disk_fault(self.victim, DiskFault::FsyncEio)
    }

    fn during(&mut self, context: &FaultContext<'_>, hold: Duration) -> Result<()> {
        context.hold(ABORT, || !context.testbed.is_running(self.victim));
        ensure!(
            !context.testbed.is_running(self.victim),
            "node {} goes on although its syncs fail",
            self.victim
        );
        context.hold(hold, || false);
        Ok(())
    }

    fn end(&mut self, context: &FaultContext<'_>) -> Result<()> {
        context.testbed.disk_fault(self.victim, DiskFault::None)?;
        context.revive(self.victim)
    }
}
