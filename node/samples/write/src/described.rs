//! Remembers the metric families whose metadata was stored recently. Remote write 2.0 sends metadata with every series,
//! but it is enough to store it occasionally. Remote write 1.0 also sends it only occasionally.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use parking_lot::{RwLock, RwLockReadGuard};

/// A family is forgotten after one to two of these periods. Its metadata is then checked again, and is stored unless
/// this node's replica already has it.
const RECHECK_INTERVAL: Duration = Duration::from_secs(60);
/// The maximum number of families in each half of the set, `young` and `old`.
const MAX_FAMILIES: usize = 100_000;

/// An expiring set of metric families. Each is identified by a hash of its tenant and its name.
pub struct DescribedFamilies {
    state: RwLock<State>,
}

pub(super) struct State {
    young: HashSet<u128>,
    old: HashSet<u128>,
    since: Instant,
}

impl DescribedFamilies {
    /// Creates an empty set at `now`.
    pub fn new(now: Instant) -> DescribedFamilies {
        DescribedFamilies {
            state: RwLock::new(State {
                young: HashSet::new(),
                old: HashSet::new(),
                since: now,
            }),
        }
    }

    /// Returns the remembered families, after expiring those that are too old at `now`.
    pub(super) fn at(&self, now: Instant) -> RwLockReadGuard<'_, State> {
        let state = self.state.read();
        if now.saturating_duration_since(state.since) < RECHECK_INTERVAL {
            return state;
        }
        drop(state);
        let mut state = self.state.write();
        // Another thread may have rotated the halves meanwhile.
        if now.saturating_duration_since(state.since) >= RECHECK_INTERVAL {
            state.turn_over(now);
        }
        parking_lot::RwLockWriteGuard::downgrade(state)
    }

    /// Remembers families whose metadata has been stored.
    pub(super) fn insert(&self, families: HashSet<u128>, now: Instant) {
        if families.is_empty() {
            return;
        }
        let mut state = self.state.write();
        for family in families {
            if state.young.len() >= MAX_FAMILIES {
                state.turn_over(now);
            }
            state.young.insert(family);
        }
    }
}

impl State {
    pub(super) fn contains(&self, family: u128) -> bool {
        self.young.contains(&family) || self.old.contains(&family)
    }

    fn turn_over(&mut self, now: Instant) {
        self.old = std::mem::take(&mut self.young);
        self.since = now;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn families_are_due_again_after_a_while() {
        let start = Instant::now();
        let described = DescribedFamilies::new(start);
        described.insert(HashSet::from([1, 2]), start);
        assert!(described.at(start + RECHECK_INTERVAL / 2).contains(1));
        assert!(!described.at(start + RECHECK_INTERVAL / 2).contains(3));
        assert!(described.at(start + RECHECK_INTERVAL).contains(2));
        described.insert(HashSet::from([1]), start + RECHECK_INTERVAL);
        let later = described.at(start + RECHECK_INTERVAL * 2);
        assert!(later.contains(1) && !later.contains(2));
    }

    #[test]
    fn the_remembered_descriptions_are_limited() {
        let start = Instant::now();
        let described = DescribedFamilies::new(start);
        for from in [0, MAX_FAMILIES as u128, 2 * MAX_FAMILIES as u128] {
            described.insert((from..from + MAX_FAMILIES as u128).collect(), start);
        }
        let state = described.at(start);
        assert!(state.young.len() + state.old.len() <= 2 * MAX_FAMILIES);
        assert!(state.contains(3 * MAX_FAMILIES as u128 - 1) && !state.contains(0));
    }
}
