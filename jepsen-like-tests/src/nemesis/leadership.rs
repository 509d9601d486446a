//! A fault that transfers leadership many times a second.

use std::time::Duration;

use anyhow::{Context as _, Result};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::claims::Claim;
use super::context::FaultContext;
use super::fault::Fault;

/// The time between the starts of two transfers.
const PACE: Duration = Duration::from_millis(100);

/// Ten transfers a second, of any shard to any node.
pub(super) struct TransferStorm {
    seed: u64,
    /// The outcome of each transfer. Transfers may fail, because other faults take nodes down and leaders move.
    outcomes: Vec<Result<()>>,
}

impl TransferStorm {
    pub(super) fn new(rng: &mut StdRng) -> TransferStorm {
        TransferStorm {
            seed: rng.random(),
            outcomes: Vec::new(),
        }
    }
}

impl Fault for TransferStorm {
    fn victims(&self) -> Vec<u64> {
        Vec::new()
    }

    fn detail(&self) -> String {
        let done = self.outcomes.iter().flatten().count();
        let counts = format!("{done} of {} transfers", self.outcomes.len());
        match self.outcomes.last() {
            Some(Err(error)) if done == 0 => format!("{counts}; the last error: {error:#}"),
            _ => counts,
        }
    }

    fn claims(&self) -> Vec<Claim> {
        vec![Claim::Leadership]
    }

    fn begin(&mut self, _context: &FaultContext<'_>) -> Result<()> {
        Ok(())
    }

    fn during(&mut self, context: &FaultContext<'_>, hold: Duration) -> Result<()> {
        let count = hold.as_millis().div_ceil(PACE.as_millis()) as u64;
        let pause = || context.hold(PACE, || false);
        let transfer = |number| {
            transfer(
                context,
                &mut StdRng::seed_from_u64(self.seed.wrapping_add(number)),
            )
        };
        self.outcomes = overlapping(count, pause, transfer);
        Ok(())
    }

    fn had_effect(&self) -> bool {
        self.outcomes.iter().any(Result::is_ok)
    }

    fn end(&mut self, _context: &FaultContext<'_>) -> Result<()> {
        Ok(())
    }
}

fn transfer(context: &FaultContext<'_>, rng: &mut StdRng) -> Result<()> {
    let from = context.some_leader(rng);
    let to = context.others(&[from]).choose(rng).copied().unwrap_or(from);
    let led = context.led(from).choose(rng).copied();
    let led = led.context("no node that responds leads a shard")?;
    context.transfer_leader(from, led.shard, to)
}

/// Starts `count` requests with a pause after each, and returns their outcomes. The requests run concurrently, because
/// a request to a paused or partitioned node takes seconds, and waiting for it would use up the time of the storm.
fn overlapping<T: Send>(count: u64, pause: impl Fn(), request: impl Fn(u64) -> T + Sync) -> Vec<T> {
    let request = &request;
    std::thread::scope(|scope| {
        let mut threads = Vec::new();
        for number in 0..count {
            threads.push(scope.spawn(move || request(number)));
            pause();
        }
        let joined = threads.into_iter().map(|thread| thread.join());
        joined
            .map(|outcome| outcome.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect()
    })
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use anyhow::{anyhow, ensure};

    use super::*;
    use crate::wait;

    #[test]
    fn a_request_that_hangs_does_not_delay_the_next() {
        let started = AtomicU64::new(0);
        let hang_until_all_have_started = |_| {
            started.fetch_add(1, Ordering::Relaxed);
            wait::until("all requests to start", Duration::from_secs(30), || {
                ensure!(started.load(Ordering::Relaxed) == 3, "some have not");
                Ok(())
            })
        };
        let outcomes = overlapping(3, || {}, hang_until_all_have_started);
        assert_eq!(outcomes.iter().flatten().count(), 3);
    }

    #[test]
    fn a_storm_without_effect_says_why() {
        let mut storm = TransferStorm::new(&mut StdRng::seed_from_u64(1));
        storm.outcomes.push(Err(anyhow!("no leader")));
        assert!(!storm.had_effect());
        assert_eq!(storm.detail(), "0 of 1 transfers; the last error: no leader");
        storm.outcomes.insert(0, Ok(()));
        assert!(storm.had_effect());
        assert_eq!(storm.detail(), "1 of 2 transfers");
    }
}
