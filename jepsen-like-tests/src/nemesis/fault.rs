//! The interface of a fault.

use std::time::Duration;

use anyhow::Result;
use rand::RngExt as _;
use rand::rngs::StdRng;

use super::claims::Claim;
use super::context::FaultContext;
use crate::history::Impairment;

/// One fault, with its victims chosen. It begins, lasts, and is undone.
pub(super) trait Fault: Send {
    /// Returns the nodes that the fault hits.
    fn victims(&self) -> Vec<u64>;

    /// Details besides the kind and the victims.
    fn detail(&self) -> String {
        String::new()
    }

    /// Returns everything that the fault breaks while it lasts. With `None`, availability is not checked in that time.
    fn impairments(&self, _context: &FaultContext<'_>) -> Option<Vec<Impairment>> {
        None
    }

    /// Returns the fault's claims, which name the things that no other fault may break meanwhile.
    fn claims(&self) -> Vec<Claim>;

    /// Whether the victims still have the role that they were chosen for, once the claims are granted.
    fn still_fits(&self, _context: &FaultContext<'_>) -> bool {
        true
    }

    /// Injects the fault.
    fn begin(&mut self, context: &FaultContext<'_>) -> Result<()>;

    /// Keeps the fault in effect for the duration `hold`.
    fn during(&mut self, context: &FaultContext<'_>, hold: Duration) -> Result<()> {
        context.hold(hold, || false);
        Ok(())
    }

    /// Whether the fault had a measurable effect. A fault without one doesn't count as injected.
    fn had_effect(&self) -> bool {
        true
    }

    /// Undoes the fault, and waits until what it broke works again. It is called once, even after an error.
    fn end(&mut self, context: &FaultContext<'_>) -> Result<()>;
}

/// Returns the claims of a fault that stops the processes of some nodes. Three times out of four they include
/// `Claim::Majority`, which keeps a majority running. Without that claim, the fault may overlap with other faults that
/// stop processes.
pub(super) fn processes(victims: &[u64], rng: &mut StdRng) -> Vec<Claim> {
    let mut claims: Vec<Claim> = victims.iter().map(|id| Claim::Process(*id)).collect();
    if rng.random_ratio(3, 4) {
        claims.push(Claim::Majority);
    }
    claims
}
