//! Accounting of what an evaluation holds in memory.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use quorate_series::Labels;

use crate::source::Reservation;
use crate::value::{EvalError, LimitKind};

/// The memory that all threads of an evaluation currently hold, and its limits. Each buffer holds a [`Charge`] for as
/// long as it lives.
#[derive(Debug)]
pub(super) struct Memory {
    max_bytes: u64,
    max_samples: u64,
    bytes: AtomicU64,
    samples: AtomicU64,
    peak_bytes: AtomicU64,
    peak_samples: AtomicU64,
    /// This evaluation's reservation in the memory that it shares with other evaluations.
    reservation: Option<Arc<dyn Reservation>>,
}

impl Memory {
    pub(super) fn new(max_bytes: u64, max_samples: u64, reservation: Option<Arc<dyn Reservation>>) -> Memory {
        Memory {
            max_bytes,
            max_samples,
            bytes: AtomicU64::new(0),
            samples: AtomicU64::new(0),
            peak_bytes: AtomicU64::new(0),
            peak_samples: AtomicU64::new(0),
            reservation,
        }
    }

    /// Accounts for a buffer that is about to be made.
    pub(super) fn charge(&self, bytes: usize, samples: usize) -> Result<Charge<'_>, EvalError> {
        let mut charge = self.nothing();
        charge.grow(bytes, samples)?;
        Ok(charge)
    }

    /// A charge that begins empty.
    pub(super) fn nothing(&self) -> Charge<'_> {
        Charge {
            memory: self,
            bytes: 0,
            samples: 0,
        }
    }

    /// Returns how many columns of `steps` steps may be computed before they are needed. Together they may take only a
    /// quarter of the limits, so that no query is refused because of the number of its threads.
    pub(super) fn affordable_columns(&self, steps: usize) -> usize {
        let steps = steps.max(1) as u64;
        let by_bytes = self.max_bytes / 4 / (steps * size_of::<f64>() as u64);
        usize::try_from(by_bytes.min(self.max_samples / 4 / steps)).unwrap_or(usize::MAX)
    }

    pub(super) fn peak_bytes(&self) -> u64 {
        self.peak_bytes.load(Relaxed)
    }

    pub(super) fn peak_samples(&self) -> u64 {
        self.peak_samples.load(Relaxed)
    }

    fn add(&self, bytes: u64, samples: u64) -> Result<(), EvalError> {
        let took = take(&self.samples, &self.peak_samples, samples, self.max_samples);
        if !took {
            return Err(EvalError::Limit {
                limit: LimitKind::Samples,
                max: self.max_samples,
            });
        }
        if !take(&self.bytes, &self.peak_bytes, bytes, self.max_bytes) {
            give_back(&self.samples, samples);
            return Err(EvalError::Limit {
                limit: LimitKind::MemoryBytes,
                max: self.max_bytes,
            });
        }
        Ok(())
    }
}

/// Adds `more` to `held` and updates `peak`, unless the total would exceed `max`. Returns whether the amount was added.
fn take(held: &AtomicU64, peak: &AtomicU64, more: u64, max: u64) -> bool {
    if more == 0 {
        return true;
    }
    let total = held.fetch_add(more, Relaxed).saturating_add(more);
    if total > max {
        give_back(held, more);
        return false;
    }
    if total > peak.load(Relaxed) {
        peak.fetch_max(total, Relaxed);
    }
    true
}

fn give_back(held: &AtomicU64, less: u64) {
    if less > 0 {
        held.fetch_sub(less, Relaxed);
    }
}

/// A share of the accounted memory, which is released when the charge is dropped.
#[derive(Debug)]
pub(super) struct Charge<'q> {
    memory: &'q Memory,
    bytes: u64,
    samples: u64,
}

impl Charge<'_> {
    /// Adds bytes and samples to the charge.
    pub(super) fn grow(&mut self, bytes: usize, samples: usize) -> Result<(), EvalError> {
        self.memory.add(bytes as u64, samples as u64)?;
        self.bytes += bytes as u64;
        self.samples += samples as u64;
        match &self.memory.reservation {
            Some(reservation) if bytes > 0 => reservation
                .reserve(self.memory.peak_bytes())
                .map_err(EvalError::Source),
            _ => Ok(()),
        }
    }

    /// Replaces the amounts of this charge with `bytes` and `samples`.
    pub(super) fn replace(&mut self, bytes: usize, samples: usize) -> Result<(), EvalError> {
        if (bytes as u64, samples as u64) == (self.bytes, self.samples) {
            return Ok(());
        }
        self.release();
        self.grow(bytes, samples)
    }

    /// Converts this charge into one that doesn't borrow from the evaluation. The charge must belong to `memory`.
    pub(super) fn held(mut self, memory: &Arc<Memory>) -> Held {
        Held {
            memory: Arc::clone(memory),
            bytes: std::mem::take(&mut self.bytes),
            samples: std::mem::take(&mut self.samples),
        }
    }

    /// Releases all memory of this charge, which is empty afterwards.
    pub(super) fn release(&mut self) {
        give_back(&self.memory.bytes, self.bytes);
        give_back(&self.memory.samples, self.samples);
        self.bytes = 0;
        self.samples = 0;
    }
}

impl Drop for Charge<'_> {
    fn drop(&mut self) {
        self.release();
    }
}

/// A [`Charge`] that doesn't borrow from the evaluation, so that several operators can share it.
#[derive(Debug)]
pub(super) struct Held {
    memory: Arc<Memory>,
    bytes: u64,
    samples: u64,
}

impl Drop for Held {
    fn drop(&mut self) {
        give_back(&self.memory.bytes, self.bytes);
        give_back(&self.memory.samples, self.samples);
    }
}

/// How many bytes label sets take in memory.
pub(super) fn labels_bytes(labels: &[Labels]) -> usize {
    // Each label set also takes its handle, and the reference counts of its shared allocation.
    let overhead = size_of::<Labels>() + 16;
    labels.iter().map(|set| set.as_bytes().len() + overhead).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_charge_is_given_back_and_a_refused_one_costs_nothing() {
        let memory = Memory::new(100, 10, None);
        let first = memory.charge(60, 2).unwrap();
        assert!(matches!(
            memory.charge(60, 0),
            Err(EvalError::Limit {
                limit: LimitKind::MemoryBytes,
                max: 100
            })
        ));
        assert!(matches!(
            memory.charge(0, 9),
            Err(EvalError::Limit {
                limit: LimitKind::Samples,
                max: 10
            })
        ));
        drop(first);
        let mut second = memory.charge(100, 10).unwrap();
        second.replace(40, 4).unwrap();
        assert_eq!(
            (memory.bytes.load(Relaxed), memory.samples.load(Relaxed)),
            (40, 4)
        );
        assert_eq!((memory.peak_bytes(), memory.peak_samples()), (100, 10));
    }
}
