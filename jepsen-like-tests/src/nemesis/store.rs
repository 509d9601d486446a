//! Faults of the bucket that holds the backups and the archive.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use rand::RngExt as _;
use rand::rngs::StdRng;

use super::claims::Claim;
use super::context::FaultContext;
use super::fault::Fault;
use crate::history::Impairment;
use crate::store::{Condition, Store};

/// The maximum time by which a fault is extended while no request has been affected by it yet.
const MET: Duration = Duration::from_secs(30);

fn store_of(context: &FaultContext<'_>) -> Result<Arc<Store>> {
    context.store.clone().context("the cluster has no store")
}

/// The bucket is slow or loses responses, while other faults go on.
pub(super) struct Flaky {
    store: Arc<Store>,
    condition: Condition,
    disturbed_before: u64,
}

impl Flaky {
    pub(super) fn slow(context: &FaultContext<'_>, rng: &mut StdRng) -> Result<Flaky> {
        Flaky::new(context, Condition::Slow(rng.random_range(200..=4_000)))
    }

    pub(super) fn losing(context: &FaultContext<'_>, rng: &mut StdRng) -> Result<Flaky> {
        Flaky::new(context, Condition::LosesResponses(rng.random_range(2..=8)))
    }

    fn new(context: &FaultContext<'_>, condition: Condition) -> Result<Flaky> {
        Ok(Flaky {
            store: store_of(context)?,
            condition,
            disturbed_before: 0,
        })
    }
}

impl Fault for Flaky {
    fn victims(&self) -> Vec<u64> {
        Vec::new()
    }

    fn detail(&self) -> String {
        format!("{:?}", self.condition)
    }

    fn claims(&self) -> Vec<Claim> {
        vec![Claim::Store]
    }

    fn begin(&mut self, _context: &FaultContext<'_>) -> Result<()> {
        self.disturbed_before = self.store.disturbed();
        self.store.set(self.condition);
        Ok(())
    }

    fn during(&mut self, context: &FaultContext<'_>, hold: Duration) -> Result<()> {
        context.hold(MET, || self.had_effect());
        context.hold(hold, || false);
        Ok(())
    }

    fn had_effect(&self) -> bool {
        self.store.disturbed() > self.disturbed_before
    }

    fn end(&mut self, _context: &FaultContext<'_>) -> Result<()> {
        self.store.set(Condition::Working);
        Ok(())
    }
}

/// The bucket first doesn't respond, and then fails each request. A node is restarted meanwhile, which also empties its
/// cache. No other fault runs at the same time, so [`crate::checker::check_outages`] can blame the store for every
/// stall.
pub(super) struct Outage {
    store: Arc<Store>,
    restarted: u64,
    failure: Condition,
    ids: Vec<u64>,
}

impl Outage {
    pub(super) fn new(context: &FaultContext<'_>, rng: &mut StdRng) -> Result<Outage> {
        let failures = [
            Condition::HangsUp,
            Condition::Refuses(503),
            Condition::Refuses(403),
        ];
        Ok(Outage {
            store: store_of(context)?,
            restarted: context.some_node(rng),
            failure: failures[rng.random_range(0..failures.len())],
            ids: context.ids(),
        })
    }
}

impl Fault for Outage {
    fn victims(&self) -> Vec<u64> {
        vec![self.restarted]
    }

    fn detail(&self) -> String {
        format!("Silent, then {:?}", self.failure)
    }

    /// Returns an empty list, because the outage breaks no link. The list is still recorded in the history, where it
    /// marks the time in which all nodes run without their store.
    fn impairments(&self, _context: &FaultContext<'_>) -> Option<Vec<Impairment>> {
        Some(Vec::new())
    }

    fn claims(&self) -> Vec<Claim> {
        let processes = self.ids.iter().map(|id| Claim::Process(*id));
        processes.chain([Claim::Store, Claim::Cuts]).collect()
    }

    fn begin(&mut self, context: &FaultContext<'_>) -> Result<()> {
        self.store.set(Condition::Silent);
        context.will_be_down(&[self.restarted]);
        context.testbed.kill(self.restarted)?;
        let started = context.start_sound(self.restarted);
        started
            .and_then(|()| context.await_complete(&self.ids))
            .context("while the store is away")
    }

    fn during(&mut self, context: &FaultContext<'_>, hold: Duration) -> Result<()> {
        context.hold(hold * 2 / 3, || false);
        self.store.set(self.failure);
        context.hold(hold / 3, || false);
        Ok(())
    }

    fn end(&mut self, context: &FaultContext<'_>) -> Result<()> {
        self.store.set(Condition::Working);
        context.revive(self.restarted)
    }
}
