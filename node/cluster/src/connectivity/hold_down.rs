//! Keeps a link or a node that flaps from being used again at once.

use std::time::Duration;

use quorate_backoff::Backoff;
use quorate_fault::mutant;

const TIME: Backoff = Backoff::new(Duration::from_secs(5), Duration::from_secs(160));
/// The time for which a link or node has to work before its earlier relapses are forgotten.
const FORGIVEN_AFTER: Duration = Duration::from_secs(600);

/// Tracks how long a failed link or node has to work before it is trusted again. The time doubles with each relapse. A
/// relapse is a new failure soon after the link or node was trusted again.
#[derive(Debug, Default)]
pub(super) struct HoldDown {
    good_since: Option<Duration>,
    /// Whether the link or node has worked for long enough since its last failure.
    is_trusted: bool,
    relapses: u32,
}

impl HoldDown {
    /// Records whether the link or node works at `now`, and returns whether it is trusted.
    pub(super) fn observe(&mut self, works: bool, now: Duration) -> bool {
        let worked_for = now.saturating_sub(*self.good_since.get_or_insert(now));
        if works {
            self.is_trusted |= worked_for >= TIME.ceiling(self.relapses) || mutant!("leadership_swings_back");
            return self.is_trusted;
        }
        if self.is_trusted {
            let is_relapse = worked_for < FORGIVEN_AFTER;
            self.relapses = if is_relapse { self.relapses + 1 } else { 1 };
        }
        self.is_trusted = false;
        self.good_since = None;
        false
    }
}
