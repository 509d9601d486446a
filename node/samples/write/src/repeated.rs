//! Counts each sample of a request once, although some are sent to their shard twice.
//!
//! An inactive series accepts old samples by its id, but needs its labels for a recent one. The node then sends all the
//! series' samples again, and the shard reports the old ones a second time.

use quorate_storage::PartOutcome;

/// Returns how many samples of a part have no outcome yet: they are neither stored, nor duplicates, nor refused.
pub(super) fn undecided(samples: u64, outcome: &PartOutcome) -> u64 {
    let refused: u64 = outcome.rejections.iter().map(|rejection| rejection.samples).sum();
    samples.saturating_sub(outcome.stored + outcome.duplicates + refused)
}

/// The number of samples that are being sent again although they are counted already.
#[derive(Default)]
pub(super) struct Repeated(u64);

impl Repeated {
    /// Notes that `resent` samples are sent again, of which only `undecided` have no outcome yet.
    pub(super) fn add(&mut self, resent: u64, undecided: u64) {
        self.0 += resent.saturating_sub(undecided);
    }

    /// Deducts the repeated samples from the outcome of a part that was sent again. In that outcome, they appear as
    /// duplicates or as refused.
    pub(super) fn deduct_from(&mut self, outcome: &mut PartOutcome) {
        let refused = outcome
            .rejections
            .iter_mut()
            .map(|rejection| &mut rejection.samples);
        for count in std::iter::once(&mut outcome.duplicates).chain(refused) {
            let twice = self.0.min(*count);
            *count -= twice;
            self.0 -= twice;
        }
        outcome.rejections.retain(|rejection| rejection.samples > 0);
        outcome.histograms = outcome.histograms.min(outcome.stored + outcome.duplicates);
    }
}

#[cfg(test)]
mod tests {
    use quorate_storage::{RejectReason, Rejection};

    use super::*;

    fn outcome(stored: u64, duplicates: u64, too_old: u64) -> PartOutcome {
        let rejection = Rejection {
            reason: RejectReason::TooOld,
            samples: too_old,
            first: String::new(),
        };
        PartOutcome {
            stored,
            duplicates,
            rejections: (too_old > 0).then_some(rejection).into_iter().collect(),
            ..PartOutcome::default()
        }
    }

    #[test]
    fn stored_and_refused_samples_are_not_reported_again() {
        let mut repeated = Repeated::default();
        repeated.add(100, undecided(100, &outcome(70, 0, 20)));
        let mut second = outcome(10, 70, 20);
        repeated.deduct_from(&mut second);
        assert_eq!(second, outcome(10, 0, 0));
    }

    #[test]
    fn real_duplicates_of_an_unknown_id_are_reported() {
        let mut repeated = Repeated::default();
        repeated.add(40, undecided(100, &outcome(60, 0, 0)));
        let mut second = outcome(10, 30, 0);
        repeated.deduct_from(&mut second);
        assert_eq!(second, outcome(10, 30, 0));
    }
}
